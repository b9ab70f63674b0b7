package harbinger.worker;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertFalse;
import static org.junit.Assert.assertNull;
import static org.junit.Assert.assertTrue;

import com.rabbitmq.client.AMQP;
import harbinger.worker.Ledger.Outcome;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.junit.Test;

public class AsideTest {
    private static final long TICK = 1_000_000 * Aside.TICK_MS;
    private static final Place SHORT = new Place("a", 5, 8, 0);

    private final Aside aside = new Aside();

    private static Place place(int priority, Map<String, Object> headers) {
        return Place.of(new AMQP.BasicProperties.Builder().priority(priority).headers(headers).build());
    }

    private static void deliver(Ledger ledger, Ledger.Account account, long tag) {
        Ledger.Facts facts = LedgerTest.facts("id", null);
        facts.place = SHORT;
        facts.redelivered = true;
        ledger.arrive(account, tag, facts, shownTag -> { });
        ledger.next(0);
    }

    @Test
    public void onlyAnOrderedJobAboveTheLastLevelMayHaveOvertaken() {
        assertTrue(aside.noteArrival(place(1, Map.of("x-harbinger-id", "a-1-1-x/key"))));
        assertFalse(aside.noteArrival(place(0, Map.of("x-harbinger-id", "a-1-0-x"))));
        assertFalse(aside.noteArrival(place(6, Map.of("x-harbinger-id", "a-1-0-x", "x-harbinger-level", 2))));
        assertNull(place(1, Map.of("x-harbinger-id", "a-1-0-x", "x-harbinger-reason", "shadow")));
        assertNull(place(1, Map.of("x-harbinger-id", "other")));
    }

    @Test
    public void aTurnComesWithAYoungerJobOfTheLastLevelAndALowerPriority() {
        aside.add(1, SHORT, "twin", 0);
        List.of(new Place("a", 4, 6, 2), new Place("b", 9, 6, 2), new Place("a", 9, 7, 1), new Place("a", 9, 9, 2))
            .forEach(aside::noteArrival);
        assertEquals(List.of(), aside.takeDue());
        aside.noteArrival(new Place("a", 6, 6, 2));
        assertEquals(List.of(1L), aside.takeDue());
        assertFalse(aside.admits(SHORT));
    }

    @Test
    public void silenceEndsTheWaitAndOtherwiseEverLaterDeadlinesDo() {
        List<Integer> returns = new ArrayList<>();
        for (int tick = 0; tick < 300; tick++) {
            if (aside.isEmpty() && aside.admits(SHORT)) {
                aside.add(1, SHORT, "twin", tick * TICK);
            }
            if (!aside.isEmpty() && !aside.tick(tick >= 290, tick * TICK).isEmpty()) {
                returns.add(tick);
            }
        }
        assertEquals(List.of(8, 41, 162, 283, 293), returns);
    }

    @Test
    public void aHandlerThatBlocksDoesNotPutOffTheDeadline() {
        aside.add(1, SHORT, "twin", 0);
        assertEquals(List.of(1L), aside.tick(false, 2400 * TICK));
    }

    @Test
    public void aTurnIsForgottenIfOnlyJobsThatHaveHadItKeepComing() {
        aside.noteArrival(new Place("a", 6, 6, 2));
        for (int arrival = 1; arrival <= 10; arrival++) {
            aside.noteArrival(SHORT);
            assertEquals(arrival == 10, aside.admits(SHORT));
        }
    }

    @Test
    public void theirNumberIsBounded() {
        for (int tag = 1; aside.admits(SHORT); tag++) {
            aside.add(tag, SHORT, "twin", 0);
        }
        assertEquals(Aside.MAX_JOBS, aside.takeAll().size());
    }

    @Test
    public void aTwinIsBlockedOnceTooLittleIsLeftAndNoAckReachesTheJobs() {
        Ledger ledger = new Ledger();
        Ledger.Account account = ledger.open("jobs", 2);
        for (long tag = 1; tag <= 2; tag++) {
            assertFalse(ledger.isBlocked(account, "twin"));
            deliver(ledger, account, tag);
            assertEquals(List.of(), ledger.settle(tag, true, Outcome.REQUEUE, 0).tags);
        }
        assertTrue(ledger.isBlocked(account, "twin"));
        assertEquals(List.of(Long.MAX_VALUE), ledger.settle(1, false, Outcome.ACK, 0).tags);
        deliver(ledger, account, 3);
        assertFalse(ledger.settle(3, true, Outcome.ACK, 0).multiple);
        ledger.cancel(account);
        assertEquals(List.of(1L, 2L), ledger.takeReturning());
    }
}
