package harbinger.worker;

import java.util.ArrayDeque;
import java.util.Collections;
import java.util.Deque;
import java.util.concurrent.TimeUnit;

/** The round trip to RabbitMQ, which is the shortest of the latest calls on a channel. It is thread-safe, and does no I/O. */
final class Trip {
    static final int CALLS = 3;
    /** A delivery takes longer than the quickest call. */
    private static final long DELIVERY_COST = 500_000;
    private static final long INTERVAL = TimeUnit.SECONDS.toNanos(1);

    private final Deque<Long> calls = new ArrayDeque<>();
    private long calledAt;
    private boolean pending;

    synchronized long nanos() {
        return (calls.isEmpty() ? 0 : Collections.min(calls)) + DELIVERY_COST;
    }

    /** Returns whether the caller must time a call now. A slow call is confirmed or refuted at once. */
    synchronized boolean claim(long now) {
        boolean due = !pending && !calls.isEmpty() && (calls.getLast() > 4 * nanos() || now - calledAt >= INTERVAL);
        pending |= due;
        return due;
    }

    synchronized void noteCall(long sentAt, long now) {
        if (calls.size() == CALLS) {
            calls.removeFirst();
        }
        calls.add(now - sentAt);
        calledAt = sentAt;
        pending = false;
    }
}
