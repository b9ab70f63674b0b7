package harbinger.worker;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertNotNull;
import static org.junit.Assert.assertNull;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Delivery;
import com.rabbitmq.client.Envelope;
import java.util.Arrays;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import org.junit.Test;

public class RouteTest {
    private final Route route = new Route("jobs", "work");

    private static AMQP.BasicProperties properties(int priority, Map<String, Object> headers) {
        return new AMQP.BasicProperties.Builder().priority(priority).headers(headers).build();
    }

    private Delivery restore(String exchange, Map<String, Object> headers) {
        return route.fromWorkQueue(new Envelope(1, false, exchange, "work"), properties(5, headers), new byte[0]);
    }

    @Test
    public void deathsNameTheIntakeInTheClientsOwnStringType() {
        Object deaths = List.of(Map.of("queue", Internals.longString("work")), Map.of("queue", "b"));
        Delivery job = restore("", Map.of("x-death", deaths));
        assertEquals(List.of(Map.of("queue", Internals.longString("jobs")), Map.of("queue", "b")),
            job.getProperties().getHeaders().get("x-death"));
    }

    @Test
    public void onlyAForwardedJobLosesItsPriority() {
        assertNull(restore("", Map.of("x-harbinger-id", "1")).getProperties().getPriority());
        assertNull(restore("harbinger.to.work", null).getProperties().getPriority());
        assertEquals(5, (int) restore("", null).getProperties().getPriority());
    }

    @Test
    public void aRetryThroughTheIntakeGetsItsPriorityBackUnlessItHasANewOne() {
        Map<String, Object> headers = Map.of("x-harbinger-id", "1", "x-harbinger-priority", "1/5");
        assertEquals(1, (int) route.fromIntake(properties(5, headers)).getPriority());
        assertEquals(7, (int) route.fromIntake(properties(7, headers)).getPriority());
    }

    @Test
    public void randomHeadersGiveAValidJob() {
        Random random = new Random(1);
        Object[] values = {null, 7, "", "/", "1/5", "256/1", "-1/2", new byte[1], Arrays.asList(null, Map.of("queue", 3))};
        for (int round = 0; round < 2000; round++) {
            Map<String, Object> headers = new HashMap<>();
            for (String name : List.of("death", "first-death-queue", "harbinger-id", "harbinger-priority", "harbinger-cc",
                    "harbinger-exchange", "harbinger-routing-key", "harbinger-user-id")) {
                headers.put("x-" + name, values[random.nextInt(values.length)]);
            }
            Delivery job = restore(round % 2 == 0 ? "" : "harbinger.to.work", headers);
            assertNotNull(job.getEnvelope().getExchange());
            assertNotNull(job.getEnvelope().getRoutingKey());
            assertEquals("1/5".equals(headers.get("x-harbinger-priority")) ? 1 : null, job.getProperties().getPriority());
        }
    }
}
