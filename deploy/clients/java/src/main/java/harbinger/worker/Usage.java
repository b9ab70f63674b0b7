package harbinger.worker;

import java.util.ArrayList;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.TimeUnit;

/** What a worker, or one of its channels, does for one queue. */
final class Usage {
    /** A running job that has an id. */
    static final class Running {
        final String queue;
        final String id;
        /** The producer's. May be null. */
        final String messageId;
        final long runningMs;

        Running(String queue, String id, String messageId, long runningMs) {
            this.queue = queue;
            this.id = id;
            this.messageId = messageId;
            this.runningMs = runningMs;
        }
    }

    /** It also stands for no limit. */
    static final int MAX_PREFETCH = 65_535;

    final String queue;
    final List<Running> jobs = new ArrayList<>();
    int twins;
    /** Those of them that consume the short queue. */
    int shortTwins;
    int slots;
    int prefetch;
    int busy;

    Usage(String queue) {
        this.queue = queue;
    }

    /** Takes the state of a ledger. A cancelled consumer counts until its jobs have ended. */
    static List<Usage> of(Collection<Account> accounts, Slots slots, long now) {
        Map<String, Usage> usages = new TreeMap<>();
        for (Account account : accounts) {
            Usage usage = usages.computeIfAbsent(account.queue, Usage::new);
            usage.twins += account.hasTwin ? 1 : 0;
            usage.shortTwins += account.isShort ? 1 : 0;
            usage.addPrefetch(account.twinPrefetch == 0 ? MAX_PREFETCH : account.twinPrefetch);
            usage.slots = account.prefetch == 0 ? slots.count() : Math.min(usage.slots + account.prefetch, slots.count());
        }
        for (Job job : slots.running()) {
            if (job.account != null) {
                usages.computeIfAbsent(job.account.queue, Usage::new).addRunning(job, now);
            }
        }
        return new ArrayList<>(usages.values());
    }

    private void addRunning(Job job, long now) {
        busy++;
        slots = Math.max(slots, busy);
        prefetch = Math.max(prefetch, busy);
        if (job.facts.id != null) {
            jobs.add(new Running(queue, job.facts.id, job.facts.messageId, TimeUnit.NANOSECONDS.toMillis(now - job.startedAt)));
        }
    }

    void addPrefetch(int count) {
        prefetch = Math.min(prefetch + count, MAX_PREFETCH);
    }

    void add(Usage other) {
        twins += other.twins;
        shortTwins += other.shortTwins;
        slots += other.slots;
        addPrefetch(other.prefetch);
        busy += other.busy;
        jobs.addAll(other.jobs);
    }
}
