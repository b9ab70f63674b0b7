package harbinger.worker;

import com.rabbitmq.client.RecoveryListener;
import java.lang.reflect.InvocationHandler;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.util.Collections;
import java.util.LinkedHashSet;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/** The base of the dynamic proxies. Unlike a delegating class, a proxy also has the methods that later clients add. */
abstract class Wrapper<T> implements InvocationHandler {
    final T target;
    private final T proxy;
    private final Map<RecoveryListener, RecoveryListener> listeners = new ConcurrentHashMap<>();

    /** The proxy gets all interfaces of the target, because applications cast to Recoverable. */
    Wrapper(Class<T> type, T target) {
        this(type, target, interfacesOf(target));
    }

    private Wrapper(Class<T> type, T target, Class<?>... interfaces) {
        this.target = target;
        proxy = type.cast(Proxy.newProxyInstance(target.getClass().getClassLoader(), interfaces, this));
    }

    private static Class<?>[] interfacesOf(Object object) {
        Set<Class<?>> interfaces = new LinkedHashSet<>();
        for (Class<?> each = object.getClass(); each != null; each = each.getSuperclass()) {
            Collections.addAll(interfaces, each.getInterfaces());
        }
        return interfaces.toArray(new Class<?>[0]);
    }

    final T proxy() {
        return proxy;
    }

    abstract Object intercept(Method method, Object[] args) throws Throwable;

    @Override
    public final Object invoke(Object self, Method method, Object[] args) throws Throwable {
        switch (method.getName()) {
            case "equals":
                return self == args[0];
            case "addRecoveryListener":
                Object added = listeners.computeIfAbsent((RecoveryListener) args[0], own -> new Listener(own).proxy());
                return forward(method, new Object[] {added});
            case "removeRecoveryListener":
                return forward(method, new Object[] {args[0] == null ? null : listeners.remove(args[0])});
            default:
                return intercept(method, args);
        }
    }

    final Object forward(Method method, Object[] args) throws Throwable {
        try {
            return method.invoke(target, args);
        } catch (InvocationTargetException error) {
            throw error.getCause();
        }
    }

    /** Shows a recovery listener the proxy, so that what it consumes or acknowledges goes through the package too. */
    private final class Listener extends Wrapper<RecoveryListener> {
        Listener(RecoveryListener listener) {
            super(RecoveryListener.class, listener, RecoveryListener.class);
        }

        @Override
        Object intercept(Method method, Object[] args) throws Throwable {
            boolean showsTarget = args != null && args.length == 1 && args[0] == Wrapper.this.target;
            return forward(method, showsTarget ? new Object[] {Wrapper.this.proxy()} : args);
        }
    }
}
