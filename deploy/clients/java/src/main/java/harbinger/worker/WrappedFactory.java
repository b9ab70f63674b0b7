package harbinger.worker;

import com.rabbitmq.client.Address;
import com.rabbitmq.client.AddressResolver;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import java.io.IOException;
import java.lang.reflect.Field;
import java.lang.reflect.Modifier;
import java.util.Arrays;
import java.util.List;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.TimeoutException;

/**
 * Connects through the application's factory. ConnectionFactory is a class with few getters, and most releases add setters, which
 * a delegating subclass would miss. So the two factories' fields are reconciled before each connection instead.
 */
final class WrappedFactory extends HarbingerConnectionFactory {
    private final Field[] fields = Arrays.stream(ConnectionFactory.class.getDeclaredFields())
        .filter(field -> !Modifier.isStatic(field.getModifiers())).toArray(Field[]::new);
    private ConnectionFactory target;
    /** Each field's value when the two factories last agreed. */
    private Object[] agreed = new Object[fields.length];

    WrappedFactory(ConnectionFactory target, Settings settings) {
        super(settings);
        this.target = target;
        Field.setAccessible(fields, true);
        for (int i = 0; i < fields.length; i++) {
            copy(i, target, this);
        }
    }

    /** If a setting was changed on both, the wrapper's value wins. */
    private synchronized ConnectionFactory reconcile() {
        for (int i = 0; i < fields.length; i++) {
            if (hasChanged(i, this)) {
                copy(i, this, target);
            } else if (hasChanged(i, target)) {
                copy(i, target, this);
            }
        }
        return target;
    }

    private boolean hasChanged(int index, ConnectionFactory factory) {
        try {
            Object value = fields[index].get(factory);
            return fields[index].getType().isPrimitive() ? !value.equals(agreed[index]) : value != agreed[index];
        } catch (IllegalAccessException error) {
            throw new IllegalStateException(error);
        }
    }

    private void copy(int index, ConnectionFactory from, ConnectionFactory to) {
        try {
            agreed[index] = fields[index].get(from);
            fields[index].set(to, agreed[index]);
        } catch (IllegalAccessException error) {
            throw new IllegalStateException(error);
        }
    }

    @Override
    Connection connectPlainly(ExecutorService executor, AddressResolver addresses, String name)
            throws IOException, TimeoutException {
        return reconcile().newConnection(executor, addresses, name);
    }

    /** The copy gets its own target, so that its settings do not reach the application's factory. */
    @Override
    public synchronized ConnectionFactory clone() {
        reconcile();
        WrappedFactory copy = (WrappedFactory) super.clone();
        copy.target = target.clone();
        copy.agreed = agreed.clone();
        return copy;
    }

    // The client reads settings in the following methods, before a connection gets to connectPlainly().

    @Override
    public String getHost() {
        return reconcile().getHost();
    }

    @Override
    public int getPort() {
        return reconcile().getPort();
    }

    @Override
    protected AddressResolver createAddressResolver(List<Address> addresses) {
        reconcile();
        return super.createAddressResolver(addresses);
    }

    @Override
    public Connection newConnection() throws IOException, TimeoutException {
        reconcile();
        return super.newConnection();
    }

    @Override
    public Connection newConnection(String name) throws IOException, TimeoutException {
        reconcile();
        return super.newConnection(name);
    }

    @Override
    public Connection newConnection(Address[] addresses) throws IOException, TimeoutException {
        reconcile();
        return super.newConnection(addresses);
    }

    @Override
    public Connection newConnection(Address[] addresses, String name) throws IOException, TimeoutException {
        reconcile();
        return super.newConnection(addresses, name);
    }

    @Override
    public Connection newConnection(List<Address> addresses) throws IOException, TimeoutException {
        reconcile();
        return super.newConnection(addresses);
    }

    @Override
    public Connection newConnection(List<Address> addresses, String name) throws IOException, TimeoutException {
        reconcile();
        return super.newConnection(addresses, name);
    }

    @Override
    public Connection newConnection(AddressResolver addresses) throws IOException, TimeoutException {
        reconcile();
        return super.newConnection(addresses);
    }
}
