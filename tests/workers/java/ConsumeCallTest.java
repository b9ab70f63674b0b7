package harbinger.worker;

import static org.junit.Assert.assertFalse;
import static org.junit.Assert.assertNotNull;
import static org.junit.Assert.assertTrue;

import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Consumer;
import com.rabbitmq.client.DefaultConsumer;
import java.util.Map;
import org.junit.Test;

public class ConsumeCallTest {
    private interface LaterChannel {
        String basicConsume(String queue, int credit, Consumer consumer);
    }

    private static ConsumeCall withArguments(Map<String, Object> arguments) throws NoSuchMethodException {
        return new ConsumeCall(Channel.class.getMethod("basicConsume", String.class, boolean.class, Map.class, Consumer.class),
            new Object[] {"jobs", false, arguments, new DefaultConsumer(null)});
    }

    @Test
    public void onlyKnownOverloadsAreUnderstood() {
        assertTrue(Internals.areRecognised());
        assertFalse(ConsumeCall.understands(LaterChannel.class.getMethods()[0]));
    }

    @Test
    public void aStreamGetsNoTwin() throws Exception {
        assertNotNull(withArguments(Map.of("x-stream-offset", "first")).obstacle());
    }
}
