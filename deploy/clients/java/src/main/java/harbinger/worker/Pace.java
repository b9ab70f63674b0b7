package harbinger.worker;

import java.util.Arrays;
import java.util.concurrent.TimeUnit;

/**
 * Chooses a twin's prefetch for HARBINGER_WORKER_PREFETCH=auto. It is thread-safe, does no I/O, and takes times in nanoseconds.
 *
 * <p>A consumer starts narrow, because a wide one would take a whole burst from its narrow peers. It stays narrow only while it
 * is seen to run one job at a time. Acks in order do not show that, because equal jobs that run together also end in order. So
 * each job must be settled by its own handler, or by a {@link Loop} that leaves its inbox to run it.
 *
 * <p>With a prefetch of n, an ack's replacement arrives a trip later, and the other n - 1 jobs have to fill that time. The queue
 * is sorted, so they are about as long as this one. What they leave is idle time, which n jobs share. The limit is the lowest
 * power of two that would have kept this idle time negligible for the latest jobs.
 */
final class Pace {
    private static final int FIRST_LIMIT = 2;
    private static final int MAX_LIMIT = 1 << 15;
    private static final int HISTORY = 256;
    private static final int ENOUGH_JOBS = 16;
    private static final double IDLE_SHARE = 0.02;
    /** A narrower limit must also do for a trip that is so much longer. */
    private static final double MARGIN = 1.3;
    private static final long REVIEW = TimeUnit.MILLISECONDS.toNanos(250);
    private static final long WIDE = TimeUnit.SECONDS.toNanos(5);
    private static final long FAILURE = TimeUnit.SECONDS.toNanos(60);
    /** One look can fall between a delivery and the waking of the loop. */
    private static final int LOOKS_OF_A_WAIT = 3;

    private final long[] durations = new long[HISTORY];
    private long jobs;
    private boolean concurrent;
    private boolean inDoubt;
    private int waitingLooks;
    private int limit = FIRST_LIMIT;
    private long reviewedAt;
    private long widenedAt;
    private long failedAt;

    Pace(long now) {
        reviewedAt = now - REVIEW;
        widenedAt = now - WIDE;
        failedAt = now - FAILURE;
    }

    /** 0 leaves the application's prefetch. */
    synchronized int limit() {
        return limit;
    }

    synchronized boolean isConcurrent() {
        return concurrent;
    }

    synchronized boolean isSerial() {
        return !concurrent && !inDoubt;
    }

    synchronized void noteConcurrency() {
        concurrent = true;
    }

    /** A handler has returned before its job was settled. Unless a loop is known, nothing shows who runs the job. */
    synchronized void noteHandOver(boolean toLoop) {
        inDoubt = !toLoop;
    }

    /** A loop that waits at its inbox although it has jobs gathers a batch, or has passed them on to other threads. */
    synchronized void noteLook(boolean waitsWithJobs) {
        waitingLooks = waitsWithJobs ? waitingLooks + 1 : 0;
        concurrent |= waitingLooks >= LOOKS_OF_A_WAIT;
    }

    synchronized void noteJob(long duration) {
        durations[(int) (jobs++ % HISTORY)] = duration;
    }

    /** A requeued job returns to the head of the queue, so a few of them would fill a narrow prefetch for ever. */
    synchronized void noteRepeatedFailure(long now) {
        failedAt = now;
    }

    /** Returns whether the limit has changed. */
    synchronized boolean update(long trip, long now) {
        int before = limit;
        if (concurrent || inDoubt || now - failedAt < FAILURE) {
            limit = 0;
        } else if (jobs >= ENOUGH_JOBS && now - reviewedAt >= REVIEW) {
            reviewedAt = now;
            int needed = needed(trip);
            if (limit > 0 && limit < needed) {
                limit = needed;
                widenedAt = now;
            } else if (now - widenedAt >= WIDE) {
                limit = Math.min(limit == 0 ? MAX_LIMIT : limit, needed(MARGIN * trip));
            }
        }
        return limit != before;
    }

    private int needed(double trip) {
        double allowed = IDLE_SHARE * Arrays.stream(durations).sum();
        int needed = 1;
        while (needed < MAX_LIMIT && idle(needed, trip) > allowed) {
            needed *= 2;
        }
        return needed;
    }

    private double idle(int prefetch, double trip) {
        double idle = 0;
        for (int i = 0; i < Math.min(jobs, HISTORY); i++) {
            idle += Math.max(0, trip - (prefetch - 1.0) * durations[i]);
        }
        return idle / prefetch;
    }
}
