package harbinger.worker;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertFalse;
import static org.junit.Assert.assertNotNull;
import static org.junit.Assert.assertNull;
import static org.junit.Assert.assertTrue;

import harbinger.worker.Ledger.Outcome;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Random;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import org.junit.Test;

public class LedgerTest {
    private final Ledger ledger = new Ledger();
    /** RabbitMQ's tags, in the order in which the application got the jobs. */
    private final List<Long> handled = new ArrayList<>();
    private final TreeMap<Long, Long> shownTags = new TreeMap<>();
    private long lastShownTag;

    static Facts facts(String id, String messageId) {
        Facts facts = new Facts();
        facts.twinTag = "twin";
        facts.id = id;
        facts.messageId = messageId;
        return facts;
    }

    private void deliver(Account account, long... tags) {
        for (long tag : tags) {
            ledger.arrive(account, tag, facts("id", null), shownTag -> {
                assertTrue("the tags rise", shownTag > lastShownTag);
                lastShownTag = shownTag;
                shownTags.put(tag, shownTag);
                handled.add(tag);
            }, 0);
        }
        release();
    }

    private void release() {
        while (ledger.hasNext()) {
            ledger.next(0).run();
        }
    }

    private Report ack(long tag, long now) {
        return ledger.settle(tag, false, Outcome.ACK, now).report;
    }

    @Test
    public void aDurationExcludesTheWaitForASlot() {
        deliver(ledger.open("jobs", 0), 1, 2);
        assertEquals(400, ack(1, 400).duration);
        assertEquals(10, ack(2, 410).duration);
    }

    @Test
    public void anAckThatOvertakesAddsASlot() {
        deliver(ledger.open("jobs", 0), 1, 2, 3);
        assertEquals(10, ack(2, 10).duration);
        assertEquals(20, ack(3, 30).duration);
        assertEquals(400, ack(1, 400).duration);
    }

    @Test
    public void anOrdinaryMultipleAckIsNeitherSplitNorReported() {
        deliver(ledger.open("jobs", 2), 1, 2, 3);
        Ledger.Settlement settlement = ledger.settle(2, true, Outcome.ACK, 0);
        assertTrue(settlement.multiple);
        assertNull(settlement.report);
    }

    @Test
    public void aMultipleAckSparesJobsThatTheDispatcherStillHas() {
        deliver(ledger.open("jobs", 1), 1);
        ledger.fetched(3, 0);
        assertEquals(List.of(1L, 3L), ledger.settle(3, true, Outcome.ACK, 0).tags);
        assertEquals(List.of(), ledger.settle(0, true, Outcome.ACK, 0).tags);
    }

    /** Job 3 of another queue overtakes job 2, and then both are at the application. */
    private void overtake() {
        deliver(ledger.open("jobs", 1), 1, 2);
        deliver(ledger.open("other", 1), 3);
        ack(1, 0);
        release();
        assertEquals(List.of(1L, 3L, 2L), handled);
    }

    @Test
    public void theHighestTagOfABatchIsItsLastAndSettlesAllOfIt() {
        overtake();
        assertEquals(shownTags.get(2L), Collections.max(shownTags.values()));
        Ledger.Settlement settlement = ledger.settle(shownTags.get(2L), true, Outcome.ACK, 0);
        assertEquals(List.of(3L, 2L), settlement.tags);
        assertFalse(settlement.multiple);
    }

    @Test
    public void aBatchSparesTheOvertakenJobThatFollowsIt() {
        overtake();
        Ledger.Settlement settlement = ledger.settle(shownTags.get(3L), true, Outcome.DISCARD, 0);
        assertEquals(List.of(3L), settlement.tags);
        assertFalse(settlement.multiple);
    }

    @Test
    public void aSecondAckNeverSettlesAnotherJob() {
        overtake();
        ack(shownTags.get(3L), 0);
        assertEquals(List.of(Long.MAX_VALUE), ledger.settle(shownTags.get(3L), false, Outcome.ACK, 0).tags);
    }

    @Test
    public void aTimeoutTakesBackTheHeldJobsOfTheTwin() {
        Account account = ledger.open("jobs", 1);
        deliver(account, 1, 2);
        ledger.suspectTimeout(account);
        ack(1, 0);
        deliver(account, 3);
        assertEquals(List.of(1L, 3L), handled);
        assertEquals(List.of(2L), ledger.takeParked(account));
        assertFalse(ledger.takeOverdue(account));
    }

    @Test
    public void aJobIsOverdueUntilItsAckIsCommitted() {
        Account account = ledger.open("jobs", 1);
        ledger.beginTransactions();
        deliver(account, 1);
        ledger.suspectTimeout(account);
        ack(1, 0);
        assertTrue(ledger.takeOverdue(account));
    }

    @Test
    public void theHeldJobsOfADeletedWorkQueueStillRun() {
        Account account = ledger.open("jobs", 1);
        deliver(account, 1, 2);
        ledger.suspectTimeout(account);
        ledger.ruleOutTimeout(account);
        assertFalse(ledger.takeOverdue(account));
        ack(1, 0);
        release();
        assertEquals(List.of(1L, 2L), handled);
    }

    @Test
    public void onlyRabbitMq43AndLaterCancelForATimeout() {
        List.of("4.3.0", "4.10.1", "5.0.0-rc.1").forEach(version -> assertTrue(version, Session.cancelsOnTimeout(version)));
        List.of("4.2.6", "3.13.7", "unknown").forEach(version -> assertFalse(version, Session.cancelsOnTimeout(version)));
    }

    @Test
    public void aCancelledConsumerGetsOnlyWhatOnePrefetchHadOnItsWay() {
        Account account = ledger.open("jobs", 2);
        deliver(account, 1);
        ledger.cancel(account);
        ack(1, 0);
        deliver(account, 2, 3, 4);
        assertEquals(List.of(1L, 2L), handled);
        assertEquals(List.of(3L, 4L), ledger.takeExcess(account));
    }

    @Test
    public void onlyACommitMakesRoom() {
        ledger.beginTransactions();
        deliver(ledger.open("jobs", 1), 1, 2);
        ack(1, 0);
        ledger.rollback();
        ledger.commit();
        assertNull(ack(1, 0));
        assertFalse(ledger.hasNext());
        ledger.commit();
        assertTrue(ledger.hasNext());
    }

    @Test
    public void aRecoverDropsEveryJobUntilItsReply() {
        Account account = ledger.open("jobs", 1);
        deliver(account, 1, 2);
        ledger.recoverRequested();
        deliver(account, 3);
        ledger.resume(account);
        deliver(account, 4, 5);
        assertEquals(List.of(1L, 4L), handled);
    }

    @Test
    public void onlyALargePrefetchIsOversizedAndOnlyAfterFiftyJobs() {
        ledger.open("modest", 4);
        Account account = ledger.open("jobs", 250);
        for (long tag = 1; tag <= 50; tag++) {
            assertEquals(List.of(), ledger.takeOversized());
            deliver(account, tag);
            ack(tag, 0);
        }
        assertEquals(List.of("jobs"), ledger.takeOversized());
    }

    private void redeliver(Account account, long tag, long now) {
        Facts facts = facts("id", null);
        facts.place = new Place("a", 5, 8, 0);
        facts.returned = true;
        ledger.arrive(account, tag, facts, shownTag -> { }, now);
        ledger.next(now);
    }

    @Test
    public void aTwinIsBlockedOnceTooLittleIsLeftAndNoAckReachesTheJobsThatAreSetAside() {
        Account account = ledger.open("jobs", 2);
        for (long tag = 1; tag <= 2; tag++) {
            assertFalse(ledger.isBlocked(account, "twin"));
            redeliver(account, tag, 0);
            assertEquals(List.of(), ledger.settle(tag, true, Outcome.REQUEUE, 0).tags);
        }
        assertTrue(ledger.isBlocked(account, "twin"));
        assertEquals(List.of(Long.MAX_VALUE), ledger.settle(1, false, Outcome.ACK, 0).tags);
        redeliver(account, 3, 0);
        assertFalse(ledger.settle(3, true, Outcome.ACK, 0).multiple);
        ledger.cancel(account);
        assertEquals(List.of(1L, 2L), ledger.refusals.takeReturning());
    }

    @Test
    public void aJobThatGoesAsideUnseenTakesNoPlaceAndNoAckReachesIt() {
        Account account = ledger.open("jobs", 1);
        long later = 10_000_000_000L;
        redeliver(account, 1, 0);
        ledger.settle(1, false, Outcome.REQUEUE, later);
        redeliver(account, 2, later);
        deliver(account, 3);
        assertEquals(List.of(3L), handled);
        assertEquals(List.of(Long.MAX_VALUE), ledger.settle(2, false, Outcome.ACK, later).tags);
        assertFalse(ledger.settle(3, true, Outcome.ACK, later).multiple);
        ledger.cancel(account);
        assertEquals(List.of(1L, 2L), ledger.refusals.takeReturning());
    }

    /** RabbitMQ is modelled as the unsettled tags, each with its consumer. */
    @Test
    public void randomHistoriesSettleExactlyWhatTheApplicationMeans() {
        Random random = new Random(1);
        TreeMap<Long, Account> broker = new TreeMap<>();
        Account[] accounts = {ledger.open("jobs", 1), ledger.open("jobs", 2), ledger.open("jobs", 3)};
        for (long step = 1; step < 20_000; step++) {
            int index = random.nextInt(accounts.length);
            int choice = random.nextInt(20);
            if (choice == 0) {
                ledger.cancel(accounts[index]);
                ledger.takeExcess(accounts[index]).forEach(tag -> assertNotNull(broker.remove(tag)));
                ledger.close(accounts[index]);
                accounts[index] = ledger.open("jobs", 1 + random.nextInt(3));
            } else if (choice < 14) {
                broker.put(step, accounts[index]);
                deliver(accounts[index], step);
            } else if (!handled.isEmpty()) {
                settleAtRandom(random, broker);
            }
            assertTrue(broker.keySet().containsAll(handled));
            for (Account account : accounts) {
                assertEquals(Math.min(account.prefetch, Collections.frequency(broker.values(), account)),
                    handled.stream().filter(tag -> broker.get(tag) == account).count());
            }
        }
    }

    private void settleAtRandom(Random random, TreeMap<Long, Account> broker) {
        int last = random.nextInt(handled.size());
        boolean multiple = random.nextBoolean();
        List<Long> meant = handled.subList(multiple ? 0 : last, last + 1);
        Set<Long> expected = new TreeSet<>(broker.keySet());
        expected.removeAll(meant);
        Ledger.Settlement settlement = ledger.settle(shownTags.get(handled.get(last)), multiple,
            random.nextBoolean() ? Outcome.ACK : Outcome.DISCARD, 0);
        for (long tag : settlement.tags) {
            assertNotNull(broker.remove(tag));
            broker.headMap(settlement.multiple ? tag : 0).clear();
        }
        assertEquals(expected, broker.keySet());
        meant.clear();
        release();
    }
}
