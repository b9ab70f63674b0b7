package harbinger.worker;

import com.rabbitmq.client.AMQP;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** Where a job stands in the order of arrival, and in the work queue. */
final class Place {
    /** Stands for the priority of a job from the short queue, which has overtaken the whole work queue. */
    static final int SHORT = Integer.MAX_VALUE;
    private static final Pattern ID = Pattern.compile("([0-9a-f]{1,16})-([0-9a-f]{1,15})-([0-9a-f]{1,2})-");

    /** Of the daemon, whose jobs alone can be compared. */
    final String instance;
    final long sequence;
    final int priority;
    final int level;

    Place(String instance, long sequence, int priority, int level) {
        this.instance = instance;
        this.sequence = sequence;
        this.priority = priority;
        this.level = level;
    }

    /** Takes the properties before they are restored. Returns null for a job that the daemon has not ordered. */
    static Place of(AMQP.BasicProperties properties, boolean isShort) {
        String id = Route.id(properties);
        Matcher parts = ID.matcher(id == null ? "" : id);
        if (!parts.lookingAt()) {
            return null;
        }
        String reason = String.valueOf(properties.getHeaders().get("x-harbinger-reason"));
        if (!isShort && (reason.equals("shadow") || reason.equals("producer_priority"))) {
            return null;
        }
        Object level = properties.getHeaders().get("x-harbinger-level");
        int priority = properties.getPriority() == null ? 0 : properties.getPriority();
        return new Place(parts.group(1), Long.parseLong(parts.group(2), 16), isShort ? SHORT : priority,
            level instanceof Number ? ((Number) level).intValue() : Integer.parseInt(parts.group(3), 16));
    }
}
