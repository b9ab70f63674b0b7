package harbinger.worker;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Delivery;
import com.rabbitmq.client.Envelope;
import com.rabbitmq.client.LongString;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** A listed queue and its work queue. It undoes what the detour has changed in a job, and ignores malformed headers. */
final class Route {
    private static final String ID = "x-harbinger-id";
    private static final int MAX_ID_LENGTH = 2048;
    private static final int MAX_PRIORITY = 255;
    private static final Pattern PRIORITIES = Pattern.compile("([0-9]{1,3})/([0-9]{1,3})");

    final String queue;
    final String work;

    Route(String queue, String work) {
        this.queue = queue;
        this.work = work;
    }

    /** Returns the id for the job's report, or null. */
    static String id(AMQP.BasicProperties properties) {
        String id = properties.getHeaders() == null ? "" : text(properties.getHeaders().get(ID), "");
        return id.isEmpty() || id.length() > MAX_ID_LENGTH ? null : id;
    }

    Delivery fromWorkQueue(Envelope envelope, AMQP.BasicProperties properties, byte[] body) {
        Map<String, Object> headers = properties.getHeaders() == null ? new HashMap<>() : withDeathsRenamed(properties);
        boolean forwarded = headers.containsKey(ID) || envelope.getExchange().equals("harbinger.to." + work);
        String routingKey = work.equals(envelope.getRoutingKey()) ? queue : envelope.getRoutingKey();
        Envelope original = new Envelope(envelope.getDeliveryTag(), envelope.isRedeliver(),
            text(headers.get("x-harbinger-exchange"), forwarded ? "" : envelope.getExchange()),
            text(headers.get("x-harbinger-routing-key"), routingKey));
        if (headers.get("x-harbinger-cc") instanceof List) {
            headers.put("CC", headers.get("x-harbinger-cc"));
        }
        return new Delivery(original, properties.builder()
            .headers(properties.getHeaders() == null ? null : headers)
            .priority(forwarded ? priority(headers, 1) : properties.getPriority())
            .userId(text(headers.get("x-harbinger-user-id"), properties.getUserId()))
            .build(), body);
    }

    /** A job that was dead-lettered from the work queue can return through the intake while the daemon is down. */
    AMQP.BasicProperties fromIntake(AMQP.BasicProperties properties) {
        if (properties.getHeaders() == null) {
            return properties;
        }
        Map<String, Object> headers = withDeathsRenamed(properties);
        Integer priority = properties.getPriority();
        boolean assigned = priority != null && priority.equals(priority(headers, 2));
        return properties.builder().headers(headers).priority(assigned ? priority(headers, 1) : priority).build();
    }

    /** Returns the producer's priority (part 1) or the work queue's (part 2), or null. */
    private static Integer priority(Map<String, Object> headers, int part) {
        Matcher matcher = PRIORITIES.matcher(text(headers.get("x-harbinger-priority"), ""));
        Integer priority = matcher.matches() ? Integer.valueOf(matcher.group(part)) : null;
        return priority == null || priority > MAX_PRIORITY ? null : priority;
    }

    private Map<String, Object> withDeathsRenamed(AMQP.BasicProperties properties) {
        Map<String, Object> headers = new HashMap<>(properties.getHeaders());
        headers.computeIfPresent("x-first-death-queue", (key, name) -> rename(name));
        headers.computeIfPresent("x-last-death-queue", (key, name) -> rename(name));
        if (headers.get("x-death") instanceof List) {
            headers.put("x-death", renameDeaths((List<?>) headers.get("x-death")));
        }
        return headers;
    }

    /** RabbitMQ keeps one entry for each queue and reason, so deaths in both queues are added up in the newer entry. */
    private List<Object> renameDeaths(List<?> deaths) {
        List<Object> result = new ArrayList<>();
        Map<String, Map<Object, Object>> byReason = new HashMap<>();
        for (Object death : deaths) {
            Object name = death instanceof Map ? rename(((Map<?, ?>) death).get("queue")) : null;
            if (!queue.equals(text(name, null))) {
                result.add(death);
                continue;
            }
            Map<Object, Object> entry = new HashMap<>((Map<?, ?>) death);
            entry.put("queue", name);
            Map<Object, Object> newer = byReason.putIfAbsent(text(entry.get("reason"), ""), entry);
            if (newer != null && newer.get("count") instanceof Number && entry.get("count") instanceof Number) {
                newer.put("count", ((Number) newer.get("count")).longValue() + ((Number) entry.get("count")).longValue());
            } else {
                result.add(entry);
            }
        }
        return result;
    }

    private Object rename(Object name) {
        return work.equals(text(name, null)) ? Internals.longString(queue) : name;
    }

    private static String text(Object value, String fallback) {
        return value instanceof LongString || value instanceof String ? value.toString() : fallback;
    }
}
