package harbinger.worker;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Predicate;

/**
 * The jobs that one consumer has set aside (CONTRACT.md, rule 12). The lock of {@link Refusals} guards it. It does no I/O. It
 * takes the time as monotonic nanoseconds, and reckons in seconds.
 */
final class Aside {
    /** The result of a count that has failed. */
    static final int UNKNOWN = Integer.MAX_VALUE;
    private static final int MAX_JOBS = 256;
    private static final double SHORTEST_HOLD = 2;
    private static final double LONGEST_HOLD = 30;
    private static final double BACKOFF_PER_FAILED_SECOND = 10;
    private static final double COUNT_PAUSE_PER_JOB = 0.01;
    private static final double LONGEST_COUNT_PAUSE = 1;
    private static final double LONG_AGO = Double.NEGATIVE_INFINITY;
    private static final int DEFAULT_LAST_LEVEL = 2;
    private static final int MAX_TURNS = 64;
    private static final int MAX_REPEATS = 10;

    /** A redelivered job that may have overtaken others. */
    static final class Candidate {
        final long tag;
        private final Facts facts;
        private final double arrivedAt;
        /** The application has requeued it with basic.reject. */
        private boolean rejected;

        private Candidate(long tag, Facts facts, double arrivedAt) {
            this.tag = tag;
            this.facts = facts;
            this.arrivedAt = arrivedAt;
        }
    }

    private final Map<Candidate, Double> deadlines = new LinkedHashMap<>();
    /** Up to this sequence, no job waits at this priority or above. */
    private final List<Place> turns = new ArrayList<>();
    /** The places of the jobs that were here when the unanswered count began. */
    private final List<Place> countedFor = new ArrayList<>();
    private int lastLevel = DEFAULT_LAST_LEVEL;
    private int repeats;
    private double firstAddedAt = LONG_AGO;
    private double lastAddedAt = LONG_AGO;
    private double backoffEnd = LONG_AGO;
    private double nextCountAt = LONG_AGO;

    boolean isEmpty() {
        return deadlines.isEmpty();
    }

    /** Returns how much of a twin's prefetch these jobs use up. */
    int count(String twinTag) {
        return (int) deadlines.keySet().stream().filter(job -> job.facts.twinTag.equals(twinTag)).count();
    }

    /** Returns null for a job that is no candidate. */
    Candidate noteArrival(long tag, Facts facts, long now) {
        Place place = facts.place;
        if (place == null) {
            return null;
        }
        lastLevel = Math.max(lastLevel, place.level);
        if (place.priority == 0 || place.level == lastLevel && place.priority != Place.SHORT) {
            noteTurn(place);
            repeats = 0;
            return null;
        }
        repeats = hasHadTurn(place) && !facts.counted ? repeats + 1 : 0;
        if (repeats == MAX_REPEATS) {
            turns.clear();
        }
        return facts.returned ? new Candidate(tag, facts, seconds(now)) : null;
    }

    boolean admits(Candidate job) {
        return deadlines.size() < MAX_JOBS && !hasHadTurn(job.facts.place);
    }

    /** Returns whether a job that has just arrived goes aside instead of to the handler. */
    boolean addUnseen(Candidate job) {
        boolean spared = job.facts.counted && job.arrivedAt < firstAddedAt + LONGEST_HOLD;
        if (job.arrivedAt >= backoffEnd || spared || !admits(job)) {
            return false;
        }
        add(job, job.arrivedAt);
        return true;
    }

    /** Takes a job that admits() has accepted, and the time of the application's nack or reject. */
    void addFailed(Candidate job, long failedAt, boolean rejection) {
        job.rejected = rejection;
        double now = seconds(failedAt);
        double backoff = BACKOFF_PER_FAILED_SECOND * (now - job.arrivedAt);
        backoffEnd = Math.min(Math.max(backoffEnd, now - LONGEST_HOLD) + backoff, now + LONGEST_HOLD);
        add(job, now);
    }

    /** Returns whether to ask RabbitMQ how many jobs wait in the work queue. If so, endCount() must follow. */
    boolean beginCount(long now) {
        if (!countedFor.isEmpty() || isEmpty() || seconds(now) < nextCountAt) {
            return false;
        }
        deadlines.keySet().forEach(job -> countedFor.add(job.facts.place));
        return true;
    }

    void endCount(int waiting, long now) {
        if (waiting == 0) {
            countedFor.forEach(place -> noteTurn(new Place(place.instance, place.sequence, 0, place.level)));
        }
        countedFor.clear();
        nextCountAt = seconds(now) + Math.min(COUNT_PAUSE_PER_JOB * waiting, LONGEST_COUNT_PAUSE);
    }

    /** Returns the delivery tags to requeue with basic.reject. Call it before takeDue(). */
    List<Long> takeRejections() {
        return take(job -> job.rejected && hasHadTurn(job.facts.place));
    }

    /** Like takeAll(), it returns the delivery tags to requeue with basic.nack. */
    List<Long> takeDue(long now) {
        return take(job -> seconds(now) >= deadlines.get(job) || hasHadTurn(job.facts.place));
    }

    List<Long> takeAll() {
        return take(job -> true);
    }

    private List<Long> take(Predicate<Candidate> due) {
        List<Long> tags = new ArrayList<>();
        deadlines.keySet().removeIf(job -> due.test(job) && tags.add(job.tag));
        return tags;
    }

    private void add(Candidate job, double now) {
        if (now > lastAddedAt + 2 * LONGEST_HOLD) {
            firstAddedAt = now;
        }
        lastAddedAt = now;
        double hold = job.facts.counted ? LONGEST_HOLD : Math.max(now - firstAddedAt, SHORTEST_HOLD);
        deadlines.put(job, Math.min(now + hold, job.arrivedAt + LONGEST_HOLD));
    }

    private void noteTurn(Place place) {
        Predicate<Place> same = turn -> turn.instance.equals(place.instance) && turn.priority == place.priority;
        turns.removeIf(same.and(turn -> turn.sequence < place.sequence));
        if (turns.stream().noneMatch(same)) {
            if (turns.size() == MAX_TURNS) {
                turns.clear();
            }
            turns.add(place);
        }
    }

    private boolean hasHadTurn(Place place) {
        return turns.stream().anyMatch(turn -> turn.instance.equals(place.instance) && turn.priority < place.priority
            && turn.sequence >= place.sequence);
    }

    private static double seconds(long nanoseconds) {
        return nanoseconds / 1e9;
    }
}
