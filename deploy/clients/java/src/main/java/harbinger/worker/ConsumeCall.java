package harbinger.worker;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.CancelCallback;
import com.rabbitmq.client.Consumer;
import com.rabbitmq.client.ConsumerShutdownSignalCallback;
import com.rabbitmq.client.DefaultConsumer;
import com.rabbitmq.client.DeliverCallback;
import com.rabbitmq.client.Delivery;
import com.rabbitmq.client.Envelope;
import com.rabbitmq.client.ShutdownSignalException;
import java.io.IOException;
import java.lang.reflect.Method;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.StringJoiner;
import java.util.regex.Pattern;

/** The arguments of any overload of basicConsume(). After the queue, their types tell them apart. */
final class ConsumeCall {
    private static final Pattern OVERLOADS = Pattern.compile("String( boolean( String( boolean boolean)?)?( Map)?)?"
        + "( Consumer| DeliverCallback( CancelCallback)?( ConsumerShutdownSignalCallback)?)");

    final String queue;
    final boolean autoAck;
    final boolean noLocal;
    final boolean exclusive;
    final String tag;
    /** May be null. */
    final Map<String, Object> arguments;
    final Consumer consumer;

    @SuppressWarnings("unchecked")
    ConsumeCall(Method method, Object[] args) {
        Class<?>[] types = method.getParameterTypes();
        Map<Class<?>, Object> byType = new HashMap<>();
        boolean[] flags = new boolean[3];
        int flagCount = 0;
        for (int i = 1; i < args.length; i++) {
            if (types[i] == boolean.class) {
                flags[flagCount++] = (Boolean) args[i];
            } else {
                byType.put(types[i], args[i]);
            }
        }
        queue = (String) args[0];
        autoAck = flags[0];
        noLocal = flags[1];
        exclusive = flags[2];
        tag = (String) byType.getOrDefault(String.class, "");
        Map<String, Object> given = (Map<String, Object>) byType.get(Map.class);
        arguments = given == null ? null : new LinkedHashMap<>(given);
        consumer = byType.containsKey(Consumer.class) ? (Consumer) byType.get(Consumer.class)
            : combine((DeliverCallback) byType.get(DeliverCallback.class), (CancelCallback) byType.get(CancelCallback.class),
                (ConsumerShutdownSignalCallback) byType.get(ConsumerShutdownSignalCallback.class));
    }

    static boolean understands(Method method) {
        StringJoiner types = new StringJoiner(" ");
        for (Class<?> type : method.getParameterTypes()) {
            types.add(type.getSimpleName());
        }
        return OVERLOADS.matcher(types.toString()).matches();
    }

    /** Returns why this consumer cannot have a twin, or null if it can. */
    String obstacle() {
        if (autoAck) {
            return "its consumer uses automatic acks";
        }
        if (exclusive) {
            return "its consumer is exclusive";
        }
        if (arguments != null && arguments.containsKey("x-stream-offset")) {
            return "it is a stream";
        }
        return null;
    }

    private static Consumer combine(DeliverCallback deliver, CancelCallback cancel, ConsumerShutdownSignalCallback shutdown) {
        return new DefaultConsumer(null) {
            @Override
            public void handleDelivery(String consumerTag, Envelope envelope, AMQP.BasicProperties properties, byte[] body)
                    throws IOException {
                deliver.handle(consumerTag, new Delivery(envelope, properties, body));
            }

            @Override
            public void handleCancel(String consumerTag) throws IOException {
                if (cancel != null) {
                    cancel.handle(consumerTag);
                }
            }

            @Override
            public void handleShutdownSignal(String consumerTag, ShutdownSignalException signal) {
                if (shutdown != null) {
                    shutdown.handleShutdownSignal(consumerTag, signal);
                }
            }
        };
    }
}
