package harbinger.worker;

import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.Deque;
import java.util.List;

/** The prefetch that a consumer shares with its twin, and the jobs that exceed it. The ledger's lock guards it. */
final class Account {
    final String queue;
    /** 0 means unlimited. */
    final int prefetch;
    final Deque<Job> held = new ArrayDeque<>();
    /** Held jobs of cancelled twins, which RabbitMQ may have requeued. */
    final List<Job> parked = new ArrayList<>();
    /** The twin's jobs that the application had when RabbitMQ cancelled the twin. */
    final List<Job> suspects = new ArrayList<>();
    volatile boolean hasTwin;
    /** The twin consumes the short queue. */
    volatile boolean isShort;
    /** As at the latest subscription. */
    volatile int twinPrefetch;
    Ledger.Observer observer;
    int used;
    int pendingRecovers;
    boolean cancelled;
    /** After a cancel, how many more jobs a single consumer could have had on their way. */
    int remaining;

    Account(String queue, int prefetch) {
        this.queue = queue;
        this.prefetch = prefetch;
        twinPrefetch = prefetch;
    }

    int room() {
        if (cancelled) {
            return remaining;
        }
        return prefetch == 0 ? Integer.MAX_VALUE : prefetch - used;
    }

    /** Needs a held job, and room for it. */
    Job takeNext() {
        used++;
        if (cancelled) {
            remaining--;
        }
        return held.remove();
    }

    /** Returns the jobs that a cancelled consumer will not get. */
    List<Job> takeExcess() {
        List<Job> jobs = new ArrayList<>();
        while (cancelled && held.size() > remaining) {
            jobs.add(held.removeLast());
        }
        if (cancelled) {
            jobs.addAll(takeParked());
        }
        return jobs;
    }

    void park() {
        held.stream().filter(Job::isFromTwin).forEach(parked::add);
        held.removeIf(Job::isFromTwin);
    }

    /** The parked jobs get their places back. */
    void unpark() {
        List<Job> jobs = takeParked();
        jobs.addAll(held);
        jobs.sort(Comparator.comparingLong(job -> job.tag));
        held.clear();
        held.addAll(jobs);
    }

    List<Job> takeParked() {
        List<Job> jobs = new ArrayList<>(parked);
        parked.clear();
        return jobs;
    }
}
