package harbinger.worker;

import java.nio.charset.StandardCharsets;
import java.util.Deque;
import java.util.StringJoiner;
import java.util.concurrent.TimeUnit;

/** The duration and outcome of one job. Times are monotonic nanoseconds. */
final class Report {
    static final int MAX_BATCH_SIZE = 100;
    /** With one more report of the largest size, a batch stays far below the daemon's limit of 256 KiB. */
    private static final int FULL_BATCH_BYTES = 32 * 1024;

    final String id;
    final long duration;
    final boolean ok;
    private final long endedAt;

    Report(String id, long duration, boolean ok, long endedAt) {
        this.id = id;
        this.duration = duration;
        this.ok = ok;
        this.endedAt = endedAt;
    }

    /** Removes the oldest reports, and returns them as a JSON array. */
    static byte[] takeBatch(Deque<Report> reports, long now) {
        StringJoiner batch = new StringJoiner(",", "[", "]");
        for (int count = 0; count < MAX_BATCH_SIZE && batch.length() < FULL_BATCH_BYTES && !reports.isEmpty(); count++) {
            batch.add(reports.remove().toJson(now));
        }
        return batch.toString().getBytes(StandardCharsets.US_ASCII);
    }

    /** Returns a JSON string in ASCII. */
    static String quote(String text) {
        StringBuilder json = new StringBuilder("\"");
        for (char each : text.toCharArray()) {
            if (each < ' ' || each > '~' || each == '"' || each == '\\') {
                json.append(String.format("\\u%04x", (int) each));
            } else {
                json.append(each);
            }
        }
        return json.append('"').toString();
    }

    private String toJson(long now) {
        return new StringBuilder("{\"id\":").append(quote(id)).append(",\"duration_ms\":").append(milliseconds(duration))
            .append(",\"outcome\":\"").append(ok ? "ok" : "error")
            .append("\",\"ended_ago_ms\":").append(milliseconds(now - endedAt)).append('}').toString();
    }

    private static double milliseconds(long nanoseconds) {
        return TimeUnit.NANOSECONDS.toMicros(nanoseconds) / 1e3;
    }
}
