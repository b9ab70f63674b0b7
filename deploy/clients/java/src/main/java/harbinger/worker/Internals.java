package harbinger.worker;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.ExceptionHandler;
import com.rabbitmq.client.LongString;
import com.rabbitmq.client.Method;
import com.rabbitmq.client.impl.AMQChannel;
import com.rabbitmq.client.impl.AMQCommand;
import com.rabbitmq.client.impl.ForgivingExceptionHandler;
import com.rabbitmq.client.impl.LongStringHelper;
import com.rabbitmq.client.impl.recovery.AutorecoveringChannel;
import com.rabbitmq.client.impl.recovery.RecoveryAwareChannelN;
import java.io.IOException;
import java.lang.reflect.Constructor;
import java.nio.ByteBuffer;
import java.util.Arrays;

/** Everything that the package uses from com.rabbitmq.client.impl. These members are public, but may change in any release. */
final class Internals {
    private Internals() { }

    /** Whether the other methods will work, and every overload of basicConsume() is understood. */
    static boolean areRecognised() {
        try {
            longString("");
            silentExceptionHandler();
            AMQChannel.class.getMethod("transmit", Method.class);
            AMQChannel.class.getMethod("transmit", AMQCommand.class);
            AMQChannel.class.getMethod("exnWrappingRpc", Method.class);
            return AutorecoveringChannel.class.getMethod("getDelegate").getReturnType() == Channel.class
                && RecoveryAwareChannelN.class.getMethod("getActiveDeliveryTagOffset").getReturnType() == long.class
                && Arrays.stream(Channel.class.getMethods()).filter(method -> method.getName().equals("basicConsume"))
                    .allMatch(ConsumeCall::understands);
        } catch (NoSuchMethodException | LinkageError unknown) {
            return false;
        }
    }

    /** Returns the channel beneath automatic recovery. Calls on it are not recorded, and each recovery replaces it. */
    static Channel bare(Channel channel) {
        return channel instanceof AutorecoveringChannel ? ((AutorecoveringChannel) channel).getDelegate() : channel;
    }

    /** Returns the highest delivery tag of the bare channel's predecessors, or 0. */
    static long tagOffset(Channel bare) {
        return bare instanceof RecoveryAwareChannelN ? ((RecoveryAwareChannelN) bare).getActiveDeliveryTagOffset() : 0;
    }

    /**
     * Makes a request of the package's own, and returns the reply. Tracing agents instrument the classes that implement Channel,
     * which also call the client's collectors. AMQChannel is beneath them. A wrapped factory's other kinds of channel get the
     * ordinary call.
     */
    static Method call(Channel channel, Method request) throws IOException {
        Channel bare = bare(channel);
        return (bare instanceof AMQChannel ? ((AMQChannel) bare).exnWrappingRpc(request) : bare.rpc(request)).getMethod();
    }

    /** Like call(), for a method without a reply. */
    static void send(Channel bare, Method method) throws IOException {
        if (bare instanceof AMQChannel) {
            ((AMQChannel) bare).transmit(method);
        } else {
            bare.asyncRpc(method);
        }
    }

    /** Like call(), for basic.qos. */
    static void setPrefetch(Channel bare, int count) throws IOException {
        call(bare, new AMQP.Basic.Qos.Builder().prefetchCount(count).build());
    }

    /** Like call(), for a message. */
    static void publish(Channel bare, String exchange, AMQP.BasicProperties properties, byte[] body) throws IOException {
        AMQCommand command = command(new AMQP.Basic.Publish.Builder().exchange(exchange).build(), properties, body);
        if (bare instanceof AMQChannel && command != null) {
            ((AMQChannel) bare).transmit(command);
        } else {
            bare.basicPublish(exchange, "", properties, body);
        }
    }

    /** Older clients take the body as an array, and newer ones as a buffer. Returns null if this one takes neither. */
    private static AMQCommand command(Method method, AMQP.BasicProperties properties, byte[] body) {
        for (Constructor<?> constructor : AMQCommand.class.getConstructors()) {
            Class<?>[] types = constructor.getParameterTypes();
            if (types.length == 3) {
                Object content = types[2] == byte[].class ? body : ByteBuffer.wrap(body);
                try {
                    return (AMQCommand) constructor.newInstance(method, properties, content);
                } catch (ReflectiveOperationException | IllegalArgumentException unknown) {
                    return null;
                }
            }
        }
        return null;
    }

    /** Returns the text in the type that the client gives to a received header. */
    static LongString longString(String text) {
        return LongStringHelper.asLongString(text);
    }

    static ExceptionHandler silentExceptionHandler() {
        return new ForgivingExceptionHandler() {
            @Override
            protected void log(String message, Throwable error) { }
        };
    }
}
