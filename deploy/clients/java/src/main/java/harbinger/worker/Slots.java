package harbinger.worker;

import java.util.Collection;
import java.util.TreeMap;
import java.util.function.Predicate;

/**
 * Infers which of a channel's jobs run (CONTRACT.md, rule 7). The ledger's lock guards it.
 *
 * <p>Jobs that the application has seen may still wait in a queue of its own. So a job counts as running once it is among the
 * {@code count} oldest. An ack for a younger job shows that there are more slots.
 */
final class Slots {
    /** Both are by rank. */
    private final TreeMap<Long, Job> running = new TreeMap<>();
    private final TreeMap<Long, Job> waiting = new TreeMap<>();
    private int count;
    private long lastRank;

    Slots(int count) {
        this.count = count;
    }

    int count() {
        return count;
    }

    Collection<Job> running() {
        return running.values();
    }

    boolean isRunning(Job job) {
        return running.containsKey(job.rank);
    }

    void add(Job job, long now) {
        job.rank = ++lastRank;
        job.startedAt = now;
        (running.size() < count ? running : waiting).put(job.rank, job);
    }

    /** A rollback has made the job unsettled again. */
    void restore(Job job) {
        running.put(job.rank, job);
    }

    /** The application acks this job alone, so it and all older ones have started. */
    void noteAck(Job job) {
        while (waiting.containsKey(job.rank)) {
            startOldest();
            count = Math.max(count, running.size());
        }
    }

    void remove(Job job) {
        running.remove(job.rank);
        waiting.remove(job.rank);
    }

    void removeIf(Predicate<Job> gone) {
        running.values().removeIf(gone);
        waiting.values().removeIf(gone);
    }

    void fill(long now) {
        while (running.size() < count && !waiting.isEmpty()) {
            startOldest().startedAt = now;
        }
    }

    private Job startOldest() {
        Job job = waiting.pollFirstEntry().getValue();
        running.put(job.rank, job);
        return job;
    }
}
