package harbinger.worker;

import static org.junit.Assert.assertEquals;

import java.util.List;
import org.junit.Test;

public class PaceTest {
    private static final long MS = 1_000_000;

    private final Pace pace = new Pace(0);

    private int after(long second, long tripMs, int count, long ms) {
        for (int i = 0; i < count; i++) {
            pace.noteJob(ms * MS);
        }
        pace.update(tripMs * MS, 1000 * second * MS);
        return pace.limit();
    }

    @Test
    public void itStartsNarrowWidensAtOnceAndNarrowsSlowly() {
        int[][] steps = {{0, 5, 15, 1, 2}, {0, 5, 1, 9000, 1}, {1, 5, 256, 260, 1}, {2, 5, 256, 240, 2}, {3, 5, 256, 2, 4},
            {4, 200, 256, 100, 4}, {5, 200, 256, 20, 16}, {9, 5, 256, 400, 16}, {10, 5, 256, 300, 2}, {11, 5, 256, 330, 1},
            {12, 5, 256, 0, 1 << 15}};
        for (int[] step : steps) {
            assertEquals("at " + step[0], step[4], after(step[0], step[1], step[2], step[3]));
        }
    }

    @Test
    public void concurrencyRestoresThePrefetchForGoodAndARepeatedFailureForAMinute() {
        pace.noteRepeatedFailure(0);
        assertEquals(List.of(0, 1), List.of(after(59, 1, 16, 300), after(60, 1, 16, 300)));
        pace.noteConcurrency();
        assertEquals(0, after(1000, 1, 256, 300));
    }

    @Test
    public void aJobThatIsHandedOverNeedsALoopThatLeavesItsInbox() {
        pace.noteHandOver(false);
        assertEquals(0, after(0, 1, 16, 300));
        pace.noteHandOver(true);
        List.of(true, true, false, true, true).forEach(pace::noteLook);
        assertEquals(1, after(1, 1, 16, 300));
        pace.noteLook(true);
        assertEquals(0, after(2, 1, 16, 300));
    }

    @Test
    public void theTripRisesWithThreeSlowCalls() {
        Trip trip = new Trip();
        trip.noteCall(0, MS);
        assertEquals(false, trip.claim(900 * MS));
        for (long now = 1000 * MS; now <= 1400 * MS; now += 200 * MS) {
            assertEquals(List.of(1_500_000L, true, false), List.of(trip.nanos(), trip.claim(now), trip.claim(now)));
            trip.noteCall(now, now + 200 * MS);
        }
        assertEquals(List.of(200_500_000L, false), List.of(trip.nanos(), trip.claim(1600 * MS)));
    }
}
