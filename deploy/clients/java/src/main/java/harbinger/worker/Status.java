package harbinger.worker;

import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;
import java.util.TreeMap;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;

/** What a worker tells the daemon about itself, and when. It does no I/O, and takes the time as monotonic nanoseconds. */
final class Status {
    /** A message's properties must fit into the smallest frame. */
    private static final int MAX_BYTES = 3400;
    private static final int MAX_JOBS = 32;
    private static final int MAX_MESSAGE_ID_BYTES = 128;
    private static final int LONG_JOB_MS = 1000;
    private static final long INTERVAL = TimeUnit.SECONDS.toNanos(1);
    private static final long REPEAT = TimeUnit.MILLISECONDS.toNanos(3500);
    /** Without a job. A trickle of jobs therefore keeps its connection. */
    private static final long REST = TimeUnit.SECONDS.toNanos(10);
    private static final long FIRST_RETRY = TimeUnit.SECONDS.toNanos(5);
    private static final long LAST_RETRY = TimeUnit.MINUTES.toNanos(10);

    private final String name;
    /** Such a worker never rests, so that a new daemon soon hears of it. */
    private final boolean onlyShort;
    /** The latest status has named a queue. */
    private boolean listed;
    private String sent = "";
    private long sentAt;
    private long takenAt;
    private long busyAt;
    private long retryPause;

    Status(String name, boolean onlyShort, long now) {
        this.name = name;
        this.onlyShort = onlyShort;
        takenAt = now - INTERVAL;
        busyAt = now - REST;
    }

    boolean isListed() {
        return listed;
    }

    void noteJob(long now) {
        busyAt = now;
    }

    /** Whether the worker should stay connected, as it does for a while after a job. */
    boolean isActive(long now) {
        return now - busyAt < REST || onlyShort && listed;
    }

    boolean isDue(long now) {
        return now - takenAt >= Math.max(INTERVAL, retryPause);
    }

    /** Returns the header to send, or null if the daemon needs none. */
    String take(List<Usage> usages, long now) {
        takenAt = now;
        if (usages.stream().anyMatch(usage -> usage.busy > 0)) {
            noteJob(now);
        }
        boolean rests = !usages.isEmpty() && !onlyShort && !isActive(now);
        String text = encode(usages, rests);
        if (usages.isEmpty() && !listed || text.equals(sent) && (rests || now - sentAt < REPEAT)) {
            return null;
        }
        listed = !usages.isEmpty();
        sent = text;
        sentAt = now;
        return text;
    }

    /** Each failure leaves lines in RabbitMQ's log, and an idle worker would otherwise add them for ever. */
    void backOff(long now) {
        listed = false;
        sent = "";
        takenAt = now;
        retryPause = Math.min(Math.max(4 * retryPause, FIRST_RETRY), LAST_RETRY);
    }

    void resume() {
        retryPause = 0;
    }

    /** There is a new twin. The daemon may have forgotten a resting worker while it had none, so even the same text is due. */
    void renew() {
        sent = "";
        resume();
    }

    private static String encode(Usage.Running job) {
        int idBytes = job.messageId == null ? 0 : job.messageId.getBytes(StandardCharsets.UTF_8).length;
        return "{\"id\":" + Report.quote(job.id) + ",\"running_ms\":" + job.runningMs
            + (idBytes > 0 && idBytes <= MAX_MESSAGE_ID_BYTES ? ",\"message_id\":" + Report.quote(job.messageId) : "") + "}";
    }

    private String encodeRole(Usage total) {
        boolean isShort = total.twins > 0 && total.shortTwins == total.twins;
        return (onlyShort ? ",\"only\":\"short\"" : "") + (isShort ? ",\"is_short\":true" : "");
    }

    /** Adds up the channels of each queue, and leaves out what does not fit. The result is ASCII. */
    private String encode(List<Usage> usages, boolean rests) {
        Map<String, Usage> totals = new TreeMap<>();
        usages.forEach(usage -> totals.computeIfAbsent(usage.queue, Usage::new).add(usage));
        String head = "{\"name\":" + Report.quote(name) + (rests ? ",\"rests\":true" : "") + ",\"queues\":[";
        int room = MAX_BYTES - head.length() - "]}".length();
        Map<String, StringJoiner> entries = new TreeMap<>();
        List<Usage.Running> jobs = new ArrayList<>();
        for (Usage total : totals.values()) {
            StringJoiner entry = new StringJoiner(",", "{\"queue\":" + Report.quote(total.queue) + encodeRole(total)
                + ",\"consumers\":" + total.twins + ",\"slots\":" + total.slots + ",\"prefetch\":" + total.prefetch
                + ",\"busy\":" + total.busy + ",\"running\":[", "]}");
            if (entry.length() < room) {
                room -= entry.length() + 1;
                entries.put(total.queue, entry);
                jobs.addAll(total.jobs);
            }
        }
        jobs.removeIf(job -> job.runningMs < LONG_JOB_MS);
        jobs.sort((a, b) -> Long.compare(b.runningMs, a.runningMs));
        for (Usage.Running job : jobs.subList(0, Math.min(jobs.size(), MAX_JOBS))) {
            String text = encode(job);
            if (text.length() < room) {
                room -= text.length() + 1;
                entries.get(job.queue).add(text);
            }
        }
        return entries.values().stream().map(StringJoiner::toString).collect(Collectors.joining(",", head, "]}"));
    }
}
