package harbinger.worker;

import static org.junit.Assert.assertEquals;

import org.junit.Test;

public class PaceTest {
    private static final long MS = 1_000_000;

    private final Pace pace = new Pace();
    private long now;

    private int after(int count, long waitedMs, long ms, Pace.Site site) {
        for (int i = 0; i < count; i++) {
            pace.noteJob(waitedMs * MS, ms * MS, site);
            pace.update(4_500_000, now);
        }
        return pace.limit();
    }

    @Test
    public void theLimitFollowsTheDurations() {
        int[][] steps = {{0, 15, 300, 0}, {0, 1, 300, 1}, {900, 256, 20, 1}, {1000, 1, 20, 2}, {2000, 256, 15, 2},
            {3000, 256, 2, 16}, {4000, 256, 15, 16}, {4000, 1, 50, 2}, {5000, 256, 300, 2}, {6000, 256, 330, 1}};
        for (int[] step : steps) {
            now = step[0] * MS;
            assertEquals("at " + step[0], step[3], after(step[1], 0, step[2], Pace.Site.HANDLER));
        }
    }

    @Test
    public void equalJobsThatRunTogetherKeepTheirPrefetch() {
        after(1, 0, 1000, Pace.Site.ELSEWHERE);
        assertEquals(0, after(100, 1000, 1, Pace.Site.ELSEWHERE));
    }

    @Test
    public void aLineLeavesRoomToBeDisproved() {
        for (int place = 0; place < 16; place++) {
            after(1, 1000 * place, 1000, Pace.Site.ELSEWHERE);
        }
        assertEquals(2, pace.limit());
        pace.noteConcurrency();
        assertEquals(0, after(1, 0, 1000, Pace.Site.ELSEWHERE));
    }

    @Test
    public void aLoopGetsOneJobOnlyAfterItHasLeftOthersWaiting() {
        assertEquals(0, after(100, 0, 1000, Pace.Site.LOOP));
        for (int place = 1; place < 9; place++) {
            after(1, 1000 * place, 1000, Pace.Site.LOOP);
        }
        assertEquals(2, pace.limit());
        assertEquals(1, after(16, 1000, 1000, Pace.Site.LOOP));
    }
}
