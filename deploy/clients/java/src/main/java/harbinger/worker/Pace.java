package harbinger.worker;

/**
 * Chooses a twin's prefetch for HARBINGER_WORKER_PREFETCH=auto. It is thread-safe, does no I/O, and takes times in nanoseconds.
 *
 * <p>The application's prefetch may be its concurrency, so it stays until the consumer has shown that it runs one job at a time.
 * A handler that settles its job before it returns proves that. Acks in order do not, because equal jobs that run together also
 * end in order. But those all stay equally long, whereas each job in a line stays longer than the one before. That is only
 * evidence, so the prefetch then stays above 1, where one job can still overtake another and disprove it. A line that
 * the subscribing thread works off alone counts as proof.
 */
final class Pace {
    /** Where a job was settled. */
    enum Site {
        /** In its own call of handleDelivery(). */
        HANDLER,
        /** On the thread that subscribed. In Spring, that thread takes the jobs from the consumer's buffer and runs them. */
        LOOP,
        ELSEWHERE
    }

    private static final int HISTORY = 256;
    private static final int ENOUGH_JOBS = 16;
    private static final long SECOND = 1_000_000_000;
    private static final long LONG_JOB = 50_000_000;
    /** A delivery takes longer than the quickest call. */
    private static final double DELIVERY_COST = 500_000;
    private static final double RISE = 1.25;
    /** Nine equal jobs in a line show this many. */
    private static final int RISES_OF_A_LINE = 6;

    private final long[] durations = new long[HISTORY];
    private long jobs;
    private long total;
    private int longJobs;
    private long jobsThatWaited;
    private boolean alwaysInHandler = true;
    private boolean everElsewhere;
    private boolean concurrent;
    private int rises;
    /** From delivery to ack, at the latest rise. */
    private long lastStay = Long.MAX_VALUE;
    private int limit;
    private long changedAt;

    /** 0 leaves the application's prefetch. */
    synchronized int limit() {
        return limit;
    }

    synchronized void noteConcurrency() {
        concurrent = true;
    }

    synchronized void noteJob(long waited, long duration, Site site) {
        int index = (int) (jobs++ % HISTORY);
        total += duration - durations[index];
        longJobs += (duration >= LONG_JOB ? 1 : 0) - (durations[index] >= LONG_JOB ? 1 : 0);
        durations[index] = duration;
        jobsThatWaited += waited > 0 ? 1 : 0;
        alwaysInHandler &= site == Site.HANDLER;
        everElsewhere |= site == Site.ELSEWHERE;
        if (rises == RISES_OF_A_LINE) {
            return;
        }
        long stay = waited + duration;
        if (waited <= 0 || stay < lastStay / RISE) {
            rises = 0;
            lastStay = stay;
        } else if (stay >= lastStay * RISE) {
            rises++;
            lastStay = stay;
        }
    }

    /** Returns whether the limit has changed. */
    synchronized boolean update(long shortestCall, long now) {
        int wanted = wanted(shortestCall + DELIVERY_COST);
        if (wanted == limit || limit != 0 && wanted > limit && now - changedAt < SECOND) {
            return false;
        }
        limit = wanted;
        changedAt = now;
        return true;
    }

    private int wanted(double trip) {
        if (concurrent || jobs < ENOUGH_JOBS || !alwaysInHandler && rises < RISES_OF_A_LINE) {
            return 0;
        }
        // A loop that gathers batches also settles single jobs, but only while no other job waits.
        boolean proved = alwaysInHandler || !everElsewhere && jobsThatWaited >= ENOUGH_JOBS;
        double tripsPerJob = total / trip / Math.min(jobs, HISTORY);
        if (proved && tripsPerJob >= (limit > 1 ? 64 : 50)) {
            return 1;
        }
        return jobs >= 64 && longJobs == 0 && tripsPerJob < (limit == 16 ? 4 : 2) ? 16 : 2;
    }
}
