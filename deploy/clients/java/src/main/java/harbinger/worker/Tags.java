package harbinger.worker;

import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.function.Predicate;

/**
 * The delivery tags that the application sees (CONTRACT.md, rule 5). The ledger's lock guards it.
 *
 * <p>Another consumer's job can overtake a held one. Some applications end a batch with its highest tag and others with its last,
 * so the two must be the same: each job is shown under the lowest tag that has arrived and has not been shown. That is its own
 * tag, unless it overtakes or was overtaken.
 */
final class Tags {
    /** One tag for each held or parked job. */
    private final TreeSet<Long> unshown = new TreeSet<>();
    /** The unsettled jobs that the application has seen, by its tags. */
    private final TreeMap<Long, Job> seen = new TreeMap<>();
    /** Those of them that were shown under another's tag. */
    private final Set<Job> renumbered = new HashSet<>();

    Collection<Job> seen() {
        return seen.values();
    }

    /** Returns null if the application has no unsettled job under this tag. */
    Job find(long shownTag) {
        return seen.get(shownTag);
    }

    boolean isSeen(Job job) {
        return seen.get(job.shownTag) == job;
    }

    /** Returns the jobs that the application means by a multiple ack. Null stands for tag 0, which means all. */
    List<Job> coveredBy(Job last) {
        return new ArrayList<>((last == null ? seen : seen.headMap(last.shownTag, true)).values());
    }

    boolean hasRenumbered() {
        return !renumbered.isEmpty();
    }

    /** Takes RabbitMQ's tag. */
    boolean isRenumbered(long tag) {
        return renumbered.stream().anyMatch(job -> job.tag == tag);
    }

    void arrive(Job job) {
        unshown.add(job.tag);
    }

    void show(Job job) {
        job.shownTag = unshown.pollFirst();
        restore(job);
    }

    /** The job is unsettled, under the tag that it was shown with. */
    void restore(Job job) {
        seen.put(job.shownTag, job);
        if (job.shownTag != job.tag) {
            renumbered.add(job);
        }
    }

    /** Returns RabbitMQ's tags of jobs that will never be shown, in order. Each takes its own tag with it, or else the lowest. */
    List<Long> drop(List<Job> jobs) {
        List<Long> tags = new ArrayList<>();
        for (Job job : jobs) {
            if (!unshown.remove(job.tag)) {
                unshown.pollFirst();
            }
            tags.add(job.tag);
        }
        Collections.sort(tags);
        return tags;
    }

    void remove(Job job) {
        seen.remove(job.shownTag);
        renumbered.remove(job);
    }

    void removeIf(Predicate<Job> gone) {
        seen.values().removeIf(gone);
        renumbered.removeIf(gone);
    }

    void clear() {
        unshown.clear();
        removeIf(job -> true);
    }
}
