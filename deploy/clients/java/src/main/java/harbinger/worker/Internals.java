package harbinger.worker;

import com.rabbitmq.client.Channel;
import com.rabbitmq.client.ExceptionHandler;
import com.rabbitmq.client.LongString;
import com.rabbitmq.client.impl.ForgivingExceptionHandler;
import com.rabbitmq.client.impl.LongStringHelper;
import com.rabbitmq.client.impl.recovery.AutorecoveringChannel;
import com.rabbitmq.client.impl.recovery.RecoveryAwareChannelN;
import java.util.Arrays;

/** Everything that the package uses from com.rabbitmq.client.impl. These members are public, but may change in any release. */
final class Internals {
    private Internals() { }

    /** Whether the other methods will work, and every overload of basicConsume() is understood. */
    static boolean areRecognised() {
        try {
            longString("");
            silentExceptionHandler();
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
