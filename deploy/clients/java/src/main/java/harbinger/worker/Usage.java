package harbinger.worker;

import java.util.ArrayList;
import java.util.List;

/** What a worker, or one of its channels, does for one queue. */
final class Usage {
    /** A running job that has an id. */
    static final class Job {
        final String queue;
        final String id;
        /** The producer's. May be null. */
        final String messageId;
        final long runningMs;

        Job(String queue, String id, String messageId, long runningMs) {
            this.queue = queue;
            this.id = id;
            this.messageId = messageId;
            this.runningMs = runningMs;
        }
    }

    /** It also stands for no limit. */
    static final int MAX_PREFETCH = 65_535;

    final String queue;
    final List<Job> jobs = new ArrayList<>();
    int twins;
    int slots;
    int prefetch;
    int busy;

    Usage(String queue) {
        this.queue = queue;
    }

    void addPrefetch(int count) {
        prefetch = Math.min(prefetch + count, MAX_PREFETCH);
    }

    void add(Usage other) {
        twins += other.twins;
        slots += other.slots;
        addPrefetch(other.prefetch);
        busy += other.busy;
        jobs.addAll(other.jobs);
    }
}
