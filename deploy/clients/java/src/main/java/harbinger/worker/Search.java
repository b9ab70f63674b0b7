package harbinger.worker;

import java.util.concurrent.TimeUnit;

/** One consumer's wait for a queue to be usable. The queue's {@link Prober} tells it the result of each probe. */
final class Search {
    /** Is told the results on the prober's thread. */
    interface Seeker {
        void usable(Search search);

        void refused(Search search, Prober.Problem problem);
    }

    /**
     * A quorum queue cancels its consumers before its deletion is complete. Until then it passes a probe, but a real consumer
     * would close the connection. So after such a cancel, this many successful probes are ignored, unless one fails first.
     */
    private static final int DOUBTED_PROBES = 5;
    /** A twin that RabbitMQ has not cancelled is replaced or moved without a new probe, if the last one is no older than this. */
    private static final long FRESH_PROBE = TimeUnit.SECONDS.toNanos(5);

    final String queue;
    final Twin twin;
    private final Seeker seeker;
    private long probedAt = System.nanoTime() - FRESH_PROBE;
    private boolean running;
    private int doubts;
    private boolean doubting;
    private boolean refused;

    Search(String queue, Twin twin, Seeker seeker) {
        this.queue = queue;
        this.twin = twin;
        this.seeker = seeker;
    }

    synchronized boolean isWanted() {
        return running && twin.isWanted();
    }

    /** RabbitMQ has cancelled a consumer of the queue, and the probes have yet to tell why. */
    synchronized boolean isDoubting() {
        return doubting;
    }

    /** Whether it is running, and its latest probe has failed. */
    synchronized boolean isRefused() {
        return refused;
    }

    synchronized boolean isFresh() {
        return System.nanoTime() - probedAt < FRESH_PROBE;
    }

    /** Does nothing while it is running. */
    void start() {
        synchronized (this) {
            if (running) {
                return;
            }
            running = true;
        }
        twin.probeLater(this);
    }

    /** Starts it for a consumer that RabbitMQ has cancelled. */
    void doubt() {
        synchronized (this) {
            doubts = DOUBTED_PROBES;
            doubting = true;
            probedAt = System.nanoTime() - FRESH_PROBE;
        }
        start();
    }

    /** Does nothing while it is doubting, because held jobs may wait for the result. */
    synchronized void stop() {
        if (!doubting) {
            running = false;
            refused = false;
        }
    }

    /** Returns false if it needs another probe. */
    boolean probeSucceeded() {
        synchronized (this) {
            if (!running) {
                return true;
            }
            if (doubts > 0) {
                doubts--;
                return false;
            }
            probedAt = System.nanoTime();
            doubting = false;
            stop();
        }
        seeker.usable(this);
        return true;
    }

    void probeFailed(Prober.Problem problem) {
        synchronized (this) {
            if (!isWanted()) {
                return;
            }
            probedAt = System.nanoTime() - FRESH_PROBE;
            doubts = 0;
            doubting = false;
            refused = true;
        }
        seeker.refused(this, problem);
    }
}
