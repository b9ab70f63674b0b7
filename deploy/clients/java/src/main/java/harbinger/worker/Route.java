package harbinger.worker;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Delivery;
import com.rabbitmq.client.Envelope;
import com.rabbitmq.client.LongString;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** A listed queue and its work queue. It undoes what the detour has changed in a job, and ignores malformed headers. */
final class Route {
    private static final String ID = "x-harbinger-id";
    /** Begins the name of the exchange through which a work queue dead-letters to its intake. */
    private static final String BACK_PREFIX = "harbinger.back.";
    /** Begins the name of the exchange through which the sidecar forwards. */
    private static final String ROUTE_PREFIX = "harbinger.to.";
    /** On RabbitMQ 4, the x-death of a job's earlier rounds. */
    private static final String CARRIED = "x-harbinger-deaths";
    private static final String REDELIVERED = "x-harbinger-redelivered";
    private static final Pattern DEATH_HEADERS = Pattern.compile("x-death|x-(first|last)-death-(exchange|queue|reason)");
    private static final int MAX_ID_LENGTH = 2048;
    private static final int MAX_PRIORITY = 255;
    private static final Pattern PRIORITIES = Pattern.compile("([0-9]{1,3})/([0-9]{1,3})");
    private static final String TTL = "x-harbinger-ttl";
    /** The producer's expiration, if any, and Harbinger's. */
    private static final Pattern TTLS = Pattern.compile("([0-9]{1,12})?/([0-9]{1,12})");
    /** RabbitMQ refuses more than ten years. */
    private static final long MAX_EXPIRATION_MS = 315_360_000_000L;
    private static final String ORIGINAL_EXPIRATION = "original-expiration";

    final String queue;
    final String work;
    final String shortQueue;
    /** It has a consumer while a daemon is willing to send jobs to the short queue. */
    final String marker;

    Route(String queue, String work) {
        this.queue = queue;
        this.work = work;
        shortQueue = work + ".only-short";
        marker = shortQueue + ".open";
    }

    /** Warns if RabbitMQ cannot have a marker for this work queue. */
    boolean allowsShortRole() {
        boolean fits = marker.getBytes(StandardCharsets.UTF_8).length <= Settings.MAX_NAME_BYTES;
        if (!fits) {
            Warnings.once("long name", queue, "This is an ordinary worker of '" + queue + "', because the name '" + marker
                + "' would exceed " + Settings.MAX_NAME_BYTES + " bytes.");
        }
        return fits;
    }

    /** The short queue is one more work queue. Any worker can get a job that has died there. */
    private boolean isWork(Object name) {
        return work.equals(text(name, null)) || shortQueue.equals(text(name, null));
    }

    /** Returns the id for the job's report, or null. */
    static String id(AMQP.BasicProperties properties) {
        String id = properties.getHeaders() == null ? "" : text(properties.getHeaders().get(ID), "");
        return id.isEmpty() || id.length() > MAX_ID_LENGTH ? null : id;
    }

    /**
     * Whether a delivery from the intake has died in the work queue. The work queue's limits do not end a job, because
     * the intake's may be higher. A job that last died in the intake, or in the way back's own queue, is a dead letter
     * that somebody has replayed.
     */
    boolean isDead(Envelope envelope, AMQP.BasicProperties properties) {
        List<?> deaths = deaths(properties);
        String diedIn = deaths.isEmpty() ? queue : text(field(deaths.get(0), "queue"), queue);
        return isBack(envelope) && !diedIn.equals(queue) && !diedIn.startsWith(BACK_PREFIX) && !hasMetLimit(properties);
    }

    Delivery fromWorkQueue(Envelope envelope, AMQP.BasicProperties delivered, byte[] body) {
        boolean back = isBack(envelope);
        AMQP.BasicProperties properties = withExpirationRestored(delivered, back && hasMetLimit(delivered));
        Map<String, Object> headers = properties.getHeaders() == null ? new HashMap<>() : withDeathsRestored(properties, back);
        boolean forwarded = back || headers.containsKey(ID) || envelope.getExchange().equals(ROUTE_PREFIX + work)
            || envelope.getExchange().equals(ROUTE_PREFIX + shortQueue);
        // A policy can replace the routing key on the way back.
        String routingKey = back || isWork(envelope.getRoutingKey()) ? queue : envelope.getRoutingKey();
        Map<String, Object> address = hasVouchedAddress(envelope, delivered) ? headers : Collections.emptyMap();
        Object user = comesFromSidecar(envelope, delivered) ? headers.get("x-harbinger-user-id") : null;
        boolean redelivered = envelope.isRedeliver() || wasDeliveredEarlier(envelope, delivered);
        headers.remove(REDELIVERED); // so that no retry inherits it
        Envelope original = new Envelope(envelope.getDeliveryTag(), redelivered,
            text(address.get("x-harbinger-exchange"), forwarded ? "" : envelope.getExchange()),
            text(address.get("x-harbinger-routing-key"), routingKey));
        if (headers.get("x-harbinger-cc") instanceof List) {
            headers.put("CC", headers.get("x-harbinger-cc"));
        }
        return new Delivery(original, properties.builder()
            .headers(properties.getHeaders() == null ? null : headers)
            .priority(forwarded ? priority(headers, 1) : properties.getPriority())
            .userId(text(user, properties.getUserId()))
            .build(), body);
    }

    /** Whether no producer can have written the headers. Any producer reaches the work queue through the default exchange. */
    private static boolean comesFromSidecar(Envelope envelope, AMQP.BasicProperties properties) {
        boolean hasDied = properties.getHeaders() != null && properties.getHeaders().containsKey("x-death");
        return envelope.getExchange().startsWith(ROUTE_PREFIX) || isBack(envelope) && !hasDied;
    }

    /** RabbitMQ 3 continues an x-death that a producer has written, so that is not proof enough for a user. */
    private static boolean hasVouchedAddress(Envelope envelope, AMQP.BasicProperties properties) {
        return comesFromSidecar(envelope, properties) || isBack(envelope)
            && deaths(properties).stream().anyMatch(death -> text(field(death, "exchange"), "").startsWith(ROUTE_PREFIX));
    }

    Delivery fromIntake(Envelope envelope, AMQP.BasicProperties properties, byte[] body) {
        if (isBack(envelope)) {
            return fromWorkQueue(envelope, properties, body);
        }
        // A dead letter keeps the work queue's mark, which is then stale.
        boolean redelivered = envelope.isRedeliver() || hasMark(properties, "intake");
        return new Delivery(new Envelope(envelope.getDeliveryTag(), redelivered, envelope.getExchange(),
            envelope.getRoutingKey()), fromIntake(properties), body);
    }

    /** Whether the job was delivered before it came into the work queue, or before it came back from there. */
    private static boolean wasDeliveredEarlier(Envelope envelope, AMQP.BasicProperties properties) {
        return hasMark(properties, "work") || hasMark(properties, "intake")
            || isBack(envelope) && hasMetLimit(properties) && hasReason(deaths(properties).get(0), "delivery_limit");
    }

    private static boolean hasMark(AMQP.BasicProperties properties, String value) {
        return value.equals(text(field(properties.getHeaders(), REDELIVERED), null));
    }

    /** A job that was dead-lettered from the work queue can return through the intake while the daemon is down. */
    AMQP.BasicProperties fromIntake(AMQP.BasicProperties delivered) {
        AMQP.BasicProperties properties = withExpirationRestored(delivered, false);
        if (properties.getHeaders() == null) {
            return properties;
        }
        Map<String, Object> headers = withDeathsRestored(properties, false);
        headers.remove(REDELIVERED);
        Integer priority = properties.getPriority();
        boolean assigned = priority != null && priority.equals(priority(headers, 2));
        return properties.builder().headers(headers).priority(assigned ? priority(headers, 1) : priority).build();
    }

    /**
     * Gives a job the producer's expiration. If dead-lettering has moved Harbinger's into x-death, it is corrected there.
     * A job that is alive after a limit of the work queue gets back what dead-lettering has removed.
     */
    private AMQP.BasicProperties withExpirationRestored(AMQP.BasicProperties properties, boolean alive) {
        if (!alive && (properties.getHeaders() == null || !properties.getHeaders().containsKey(TTL))) {
            return properties;
        }
        Map<String, Object> headers = new HashMap<>(properties.getHeaders());
        // It is removed, so that it cannot apply to an expiration that the application gives to a retry.
        Matcher matcher = TTLS.matcher(text(headers.remove(TTL), ""));
        String expiration = properties.getExpiration();
        boolean valid = matcher.matches() && (matcher.group(1) == null || Long.parseLong(matcher.group(1)) <= MAX_EXPIRATION_MS);
        if (valid && (alive || matcher.group(2).equals(expiration))) {
            expiration = matcher.group(1);
        } else if (alive) {
            expiration = text(field(deaths(properties).get(0), ORIGINAL_EXPIRATION), expiration);
        } else if (valid && !deaths(properties).isEmpty()) {
            List<Object> deaths = new ArrayList<>(deaths(properties));
            deaths.replaceAll(death -> withOriginalExpiration(death, matcher.group(1), matcher.group(2)));
            headers.put("x-death", deaths);
        }
        return properties.builder().headers(headers).expiration(expiration).build();
    }

    private Object withOriginalExpiration(Object death, String producer, String given) {
        if (!diedInWork(death) || !given.equals(text(field(death, ORIGINAL_EXPIRATION), null))) {
            return death;
        }
        Map<Object, Object> entry = new HashMap<>((Map<?, ?>) death);
        entry.compute(ORIGINAL_EXPIRATION, (key, value) -> producer == null ? null : Internals.longString(producer));
        return entry;
    }

    /** Returns the producer's priority (part 1) or the work queue's (part 2), or null. */
    private static Integer priority(Map<String, Object> headers, int part) {
        Matcher matcher = PRIORITIES.matcher(text(headers.get("x-harbinger-priority"), ""));
        Integer priority = matcher.matches() ? Integer.valueOf(matcher.group(part)) : null;
        return priority == null || priority > MAX_PRIORITY ? null : priority;
    }

    /** Returns the headers with the x-death that the job would have without the work queue. */
    private Map<String, Object> withDeathsRestored(AMQP.BasicProperties properties, boolean back) {
        Map<String, Object> headers = new HashMap<>(properties.getHeaders());
        List<?> given = deaths(properties);
        if (!given.isEmpty()) {
            List<Object> deaths = new ArrayList<>(given.subList(back && hasMetLimit(properties) ? 1 : 0, given.size()));
            removeRepeats(deaths, queue.equals(text(headers.get("x-first-death-queue"), null)));
            if (field(given.get(0), "x-harbinger-carried") == null && headers.get(CARRIED) instanceof List) {
                deaths.addAll((List<?>) headers.remove(CARRIED)); // removed, so that it is never added twice
            }
            headers.put("x-death", renamedAndMerged(deaths));
            if (deaths.isEmpty()) {
                headers.keySet().removeIf(name -> DEATH_HEADERS.matcher(name).matches());
            }
        }
        headers.computeIfPresent("x-first-death-queue", (key, name) -> rename(name));
        headers.computeIfPresent("x-last-death-queue", (key, name) -> rename(name));
        return headers;
    }

    /**
     * A job that came back from the work queue was rejected in the intake too, so each such death is listed twice.
     *
     * <p>The intake's entry then names the exchange of the way back, unless the job had died there before. The order of the
     * entries shows nothing, because RabbitMQ 3 shuffles all but the first.
     */
    private void removeRepeats(List<Object> deaths, boolean beganInIntake) {
        Object repeat = deaths.stream().filter(death -> diedIn(death, queue) && hasReason(death, "rejected"))
            .findFirst().orElse(null);
        if (repeat == null || !(beganInIntake || text(field(repeat, "exchange"), "").startsWith(BACK_PREFIX))) {
            return;
        }
        deaths.removeIf(death -> diedInWork(death) && (hasReason(death, "rejected") || isByLimit(death)));
        // The others, such as expiries, are no rejections.
        long others = deaths.stream().filter(this::diedInWork).mapToLong(Route::count).sum();
        if (others >= count(repeat)) {
            deaths.remove(repeat);
        } else if (others > 0) {
            Map<Object, Object> entry = new HashMap<>((Map<?, ?>) repeat);
            entry.put("count", count(repeat) - others);
            deaths.set(deaths.indexOf(repeat), entry);
        }
    }

    private boolean diedInWork(Object death) {
        return diedIn(death, work) || diedIn(death, shortQueue);
    }

    private static boolean diedIn(Object death, String name) {
        return name.equals(text(field(death, "queue"), null)) && field(death, "count") instanceof Number;
    }

    private static boolean hasReason(Object death, String reason) {
        return reason.equals(text(field(death, "reason"), null));
    }

    private static long count(Object death) {
        return ((Number) field(death, "count")).longValue();
    }

    /** RabbitMQ keeps one entry for each queue and reason, with the total count, and the time and address of the first death. */
    private List<Object> renamedAndMerged(List<Object> deaths) {
        Map<Object, Object> merged = new LinkedHashMap<>();
        for (Object death : deaths) {
            if (!(death instanceof Map)) {
                merged.put(new Object(), death);
                continue;
            }
            Map<Object, Object> entry = new HashMap<>((Map<?, ?>) death);
            entry.computeIfPresent("queue", (key, name) -> rename(name));
            List<String> names = Arrays.asList(text(entry.get("queue"), null), text(entry.get("reason"), null));
            boolean countable = entry.get("count") instanceof Number && !names.contains(null);
            Object newer = merged.put(countable ? names : new Object(), entry);
            if (newer != null) {
                entry.put("count", count(newer) + count(entry));
            }
        }
        return new ArrayList<>(merged.values());
    }

    private static boolean isBack(Envelope envelope) {
        return envelope.getExchange().startsWith(BACK_PREFIX);
    }

    private static boolean hasMetLimit(AMQP.BasicProperties properties) {
        List<?> deaths = deaths(properties);
        return !deaths.isEmpty() && isByLimit(deaths.get(0));
    }

    private static boolean isByLimit(Object death) {
        return hasReason(death, "delivery_limit") || hasReason(death, "maxlen");
    }

    private static List<?> deaths(AMQP.BasicProperties properties) {
        Object deaths = field(properties.getHeaders(), "x-death");
        return deaths instanceof List ? (List<?>) deaths : Collections.emptyList();
    }

    private static Object field(Object table, String name) {
        return table instanceof Map ? ((Map<?, ?>) table).get(name) : null;
    }

    private Object rename(Object name) {
        return isWork(name) ? Internals.longString(queue) : name;
    }

    private static String text(Object value, String fallback) {
        return value instanceof LongString || value instanceof String ? value.toString() : fallback;
    }
}
