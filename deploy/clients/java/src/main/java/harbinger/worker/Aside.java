package harbinger.worker;

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.function.Predicate;

/**
 * The jobs that one consumer has set aside. The ledger's lock guards it. It does no I/O, and takes times in nanoseconds.
 *
 * <p>A requeued job returns to the head of its priority. If it has overtaken the job that it waits for, it would come back for
 * ever, or until a quorum queue drops it. So when such a job fails again, its nack is delayed, and other jobs take its place.
 *
 * <p>Its turn has come once plain RabbitMQ would have delivered it: when a younger job of the last level arrives, or nothing
 * does. From then on its nacks are passed on. The worker may see neither sign, so the jobs also return at a deadline. That is
 * short at first, for a passing failure, and then longer, because each return counts towards a delivery limit.
 *
 * <p>A sign can be wrong: RabbitMQ may have stalled, or another worker may requeue the older job later. So the turns are
 * forgotten when only jobs that have had theirs keep coming.
 */
final class Aside {
    static final long TICK_MS = 250;
    static final int MAX_JOBS = 256;
    private static final int QUIET_TICKS = 4;
    private static final long FIRST_WAIT = TimeUnit.SECONDS.toNanos(2);
    private static final long LAST_WAIT = TimeUnit.SECONDS.toNanos(30);
    private static final int DEFAULT_LAST_LEVEL = 2;
    private static final int MAX_TURNS = 64;
    private static final int MAX_REPEATS = 10;

    private static final class Entry {
        private final long tag;
        private final Place place;
        private final String twinTag;
        /** The time of the application's nack. */
        private final long since;

        private Entry(long tag, Place place, String twinTag, long since) {
            this.tag = tag;
            this.place = place;
            this.twinTag = twinTag;
            this.since = since;
        }
    }

    private final List<Entry> entries = new ArrayList<>();
    /** Up to this sequence, no job waits at this priority or above. */
    private final List<Place> turns = new ArrayList<>();
    private int lastLevel = DEFAULT_LAST_LEVEL;
    private int quietTicks;
    private int repeats;
    private long wait;
    /** Both may be null. */
    private Long deadline;
    private Long expiredAt;

    /** Takes the place of a twin's delivery, which may be null, and returns whether the job may have overtaken. */
    boolean noteArrival(Place place) {
        quietTicks = 0;
        if (place == null) {
            return false;
        }
        lastLevel = Math.max(lastLevel, place.level);
        if (place.priority == 0 || place.level == lastLevel) {
            noteTurn(place);
            repeats = 0;
            return false;
        }
        repeats = hasHadTurn(place) ? repeats + 1 : 0;
        if (repeats == MAX_REPEATS) {
            turns.clear();
        }
        return true;
    }

    boolean admits(Place place) {
        return entries.size() < MAX_JOBS && !hasHadTurn(place);
    }

    void add(long tag, Place place, String twinTag, long since) {
        entries.add(new Entry(tag, place, twinTag, since));
        quietTicks = 0;
    }

    boolean isEmpty() {
        return entries.isEmpty();
    }

    /** Returns how much of a twin's prefetch these jobs use up. */
    int count(String twinTag) {
        return (int) entries.stream().filter(entry -> entry.twinTag.equals(twinTag)).count();
    }

    /** Like tick() and takeAll(), it returns the delivery tags to requeue. */
    List<Long> takeDue() {
        return take(entry -> hasHadTurn(entry.place));
    }

    /** Needs an entry. Silence is counted in ticks, because a handler that blocks keeps deliveries from being read. */
    List<Long> tick(boolean hasRoom, long now) {
        quietTicks = hasRoom ? quietTicks + 1 : 0;
        if (quietTicks >= QUIET_TICKS) {
            entries.forEach(entry -> noteTurn(new Place(entry.place.instance, entry.place.sequence, 0, entry.place.level)));
        }
        if (deadline == null) {
            wait = expiredAt != null && now - expiredAt < LAST_WAIT ? Math.min(4 * wait, LAST_WAIT) : FIRST_WAIT;
            deadline = entries.get(0).since + wait;
        }
        if (now - deadline < 0) {
            return takeDue();
        }
        expiredAt = now;
        return takeAll();
    }

    List<Long> takeAll() {
        return take(entry -> true);
    }

    private List<Long> take(Predicate<Entry> due) {
        List<Long> tags = new ArrayList<>();
        entries.removeIf(entry -> due.test(entry) && tags.add(entry.tag));
        if (entries.isEmpty()) {
            deadline = null;
        }
        return tags;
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
}
