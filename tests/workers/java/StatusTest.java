package harbinger.worker;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertFalse;
import static org.junit.Assert.assertTrue;

import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import org.junit.Test;

public class StatusTest {
    private static final long SECOND = 1_000_000_000;

    private final Status status = new Status("w", false, 0);

    /** A channel whose only job has run for so long. */
    private static Usage usage(String queue, String id, long seconds) {
        Ledger ledger = new Ledger();
        ledger.arrive(ledger.open(queue, 0), 1, LedgerTest.facts(id, "m".repeat(129)), shownTag -> { }, 0);
        ledger.next(0);
        return ledger.usages(seconds * SECOND).get(0);
    }

    private static String slotsAndBusy(Ledger ledger) {
        return ledger.usages(0).stream().map(each -> each.queue + each.slots + each.busy + " ").reduce("", String::concat);
    }

    @Test
    public void aWorkerForShortJobsNeverRestsAndIsShortOnlyWhileAllItsTwinsAre() {
        Status kept = new Status("w", true, 0);
        List<Usage> usages = List.of(new Usage("q"), new Usage("q"));
        usages.forEach(usage -> usage.twins = 1);
        usages.get(0).shortTwins = 1;
        String head = "{'name':'w','queues':[{'queue':'q','only':'short',";
        String tail = "'consumers':2,'slots':0,'prefetch':0,'busy':0,'running':[]}]}";
        assertEquals(head + tail, kept.take(usages, 0).replace('"', '\''));
        usages.get(1).shortTwins = 1;
        for (long now : List.of(SECOND, 60 * SECOND)) {
            assertEquals(head + "'is_short':true," + tail, kept.take(usages, now).replace('"', '\''));
            assertEquals(true, kept.isActive(now));
        }
        kept.take(List.of(), 61 * SECOND);
        assertEquals(false, kept.isActive(61 * SECOND));
    }

    @Test
    public void aQueuesSlotsKeepToItsPrefetchAndOutlastACancel() {
        Ledger ledger = new Ledger();
        Account narrow = ledger.open("narrow", 1);
        Account wide = ledger.open("wide", 0);
        ledger.passed(1, 0);
        for (long tag = 2; tag <= 5; tag++) {
            ledger.arrive(tag == 2 ? narrow : wide, tag, LedgerTest.facts(null, null), shownTag -> { }, 0);
            ledger.next(0);
        }
        ledger.settle(3, false, Ledger.Outcome.ACK, 0);
        assertEquals("narrow11 wide31 ", slotsAndBusy(ledger));
        ledger.settle(2, false, Ledger.Outcome.ACK, 0);
        List.of(narrow, wide).forEach(ledger::close);
        assertEquals("wide22 ", slotsAndBusy(ledger));
    }

    @Test
    public void itAddsUpChannelsAndListsTheLongestJobsThatFit() {
        List<Usage> usages = new ArrayList<>(List.of(usage("q", "young", 0), usage("q", null, 9), usage("q", "b", 1),
            usage("q", "\n".repeat(2000), 9), usage("q", "\"", 8)));
        assertEquals("{'name':'w','queues':[{'queue':'q','consumers':0,'slots':5,'prefetch':65535,'busy':5,'running':"
            + "[{'id':'\\u0022','running_ms':8000},{'id':'b','running_ms':1000}]}]}", status.take(usages, 0).replace('"', '\''));
        assertEquals(32, status.take(Collections.nCopies(40, usage("q", "a", 1)), 0).split("running_ms").length - 1);
        for (int i = 0; i < 200; i++) {
            usages.add(usage("q" + i, "a", 1));
        }
        int size = status.take(usages, 0).length();
        assertTrue(size > 3000 && size < 3500);
    }

    @Test
    public void itIsSentOnAChangeThenRepeatedAndWithdrawnOnce() {
        int[] channels = {0, 1, 2, 2, 2, 2, 2, 0, 0, 0, 0, 0, 0};
        List<Integer> sent = new ArrayList<>();
        for (int i = 0; i < channels.length; i++) {
            if (status.take(Collections.nCopies(channels[i], usage("q", null, 0)), i * SECOND) != null) {
                sent.add(i);
            }
        }
        assertEquals(List.of(1, 2, 6, 7), sent);
        assertFalse(status.isDue(13 * SECOND - 1));
        assertTrue(status.isDue(13 * SECOND));
    }

    @Test
    public void aWorkerRestsFromItsStartAndTenSecondsAfterAJob() {
        List<Integer> resting = new ArrayList<>();
        List<Integer> active = new ArrayList<>();
        for (int i = 0; i < 100; i++) {
            if (i == 50) {
                status.noteJob(i * SECOND);
            } else if (i == 90) {
                status.renew();
            }
            Usage usage = new Usage("q");
            usage.busy = i == 20 ? 1 : 0;
            String text = status.take(List.of(usage), i * SECOND);
            if (text != null) {
                (text.contains("\"rests\":true") ? resting : active).add(i);
            }
        }
        assertEquals(List.of(0, 30, 60, 90), resting);
        assertEquals(List.of(20, 21, 25, 29, 50, 54, 58), active);
    }

    @Test
    public void aRefusedOneIsTriedEverMoreRarely() {
        List<Integer> attempts = new ArrayList<>();
        for (int i = 0; i < 2000; i++) {
            if (status.isDue(i * SECOND) && status.take(List.of(usage("q", null, 0)), i * SECOND) != null) {
                attempts.add(i);
                status.backOff(i * SECOND);
            }
        }
        assertEquals(List.of(0, 5, 25, 105, 425, 1025, 1625), attempts);
        status.resume();
        assertTrue(status.isDue(2000 * SECOND));
    }
}
