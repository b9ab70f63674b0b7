package harbinger.worker;

import java.util.ArrayList;
import java.util.Collection;
import java.util.Collections;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.function.LongConsumer;
import java.util.function.Predicate;
import java.util.stream.Stream;

/**
 * The unsettled deliveries of one channel. It is thread-safe, does no I/O, and takes the time as monotonic nanoseconds.
 *
 * <p>RabbitMQ gives a consumer and its twin the full prefetch each. The ledger holds back what exceeds the prefetch of their
 * {@link Account}. {@link Tags} names the jobs for the application, and {@link Slots} infers which of them run.
 *
 * <p>In a transaction, the {@link Refusals} need a commit, which must not include half of the application's work. So they wait
 * while the transaction has any.
 */
final class Ledger {
    /** The slots have had time to grow after this many reports. */
    private static final int REPORTS_BEFORE_HINT = 50;
    private static final int OVERSIZE_FACTOR = 8;
    private static final long UNKNOWN_TAG = Long.MAX_VALUE;

    /** Learns how a consumer's jobs end. It is called on the settling thread, under the ledger's lock. */
    interface Observer {
        void ranAlone(long duration);

        void ranWithOthers();

        /** The application requeues a job that was redelivered. */
        void failedAgain();

        /** Whether only the need to keep the worker busy decides the prefetch. */
        boolean isSerial();
    }

    /** What to send in place of the application's ack, nack or reject. */
    static final class Settlement {
        final List<Long> tags;
        final boolean multiple;
        /** May be null. */
        final Report report;

        private Settlement(List<Long> tags, boolean multiple, Report report) {
            this.tags = tags;
            this.multiple = multiple;
            this.report = report;
        }
    }

    /** How the application settles a job. */
    enum Outcome {
        ACK, DISCARD, REQUEUE, REQUEUE_BY_REJECT;

        boolean requeues() {
            return this == REQUEUE || this == REQUEUE_BY_REJECT;
        }
    }

    final Refusals refusals = new Refusals();
    private final Set<Account> accounts = new HashSet<>();
    /** The accounts that have held or parked jobs. */
    private final Set<Account> holding = new LinkedHashSet<>();
    private final Tags tags = new Tags();
    private final Slots slots;
    /** Settled in the open transaction. RabbitMQ counts them against the prefetch until the commit. */
    private final List<Job> uncommitted = new ArrayList<>();
    private boolean transactional;
    /** The application has published or settled in the open transaction. */
    private boolean openWork;
    private boolean everPaired;
    private long reportCount;

    Ledger() {
        this(1, false);
    }

    private Ledger(int slotCount, boolean transactional) {
        slots = new Slots(slotCount);
        this.transactional = transactional;
    }

    /** Returns an empty ledger for the recovered channel. */
    synchronized Ledger successor() {
        return new Ledger(slots.count(), transactional);
    }

    synchronized Account open(String queue, int prefetch) {
        Account account = new Account(queue, prefetch);
        accounts.add(account);
        refusals.open(account);
        everPaired = true;
        return account;
    }

    synchronized void observe(Account account, Observer observer) {
        account.observer = observer;
    }

    synchronized int slots() {
        return slots.count();
    }

    /** Whether a twin has less than its consumer's prefetch. */
    synchronized boolean isNarrow() {
        return accounts.stream().anyMatch(account -> account.twinPrefetch != account.prefetch);
    }

    synchronized boolean isIdle() {
        return tags.seen().isEmpty() && holding.stream().allMatch(account -> account.held.isEmpty());
    }

    /** Takes the application's tag, like isOnlyJob(). */
    synchronized boolean isUnsettled(long tag) {
        return tags.find(tag) != null;
    }

    synchronized boolean isOnlyJob(long tag) {
        return tags.seen().size() == 1 && isUnsettled(tag);
    }

    /** Whether RabbitMQ still waits for the end of a job that the account has got from the intake. */
    synchronized boolean hasJobFromIntake(Account account) {
        return Stream.of(tags.seen(), uncommitted, account.held).flatMap(Collection::stream)
            .anyMatch(job -> job.account == account && !job.isFromTwin());
    }

    /** Returns for how long the account's oldest job has run, or -1 if it has none. */
    synchronized long oldestAge(Account account, long now) {
        return tags.seen().stream().filter(job -> job.account == account).findFirst()
            .map(job -> Math.max(0, now - job.startedAt)).orElse(-1L);
    }

    synchronized List<Usage> usages(long now) {
        return Usage.of(accounts, slots, now);
    }

    /** In a transaction, a requeue would depend on a commit that may never come, so the consumer gets all its jobs instead. */
    synchronized void cancel(Account account) {
        account.remaining = transactional ? Integer.MAX_VALUE : account.room();
        account.cancelled = true;
        refusals.cancel(account);
    }

    /** The application is told that its consumer has ended, so any later job is excess. */
    synchronized void close(Account account) {
        account.remaining = 0;
        cancel(account);
        accounts.remove(account);
    }

    /** Forgets the jobs that a cancelled consumer will not get, and returns their tags in order. */
    synchronized List<Long> takeExcess(Account account) {
        return drop(account, account.takeExcess());
    }

    /**
     * RabbitMQ has cancelled the twin, perhaps for a timeout, which requeues jobs without saying which. So its held jobs wait
     * until the reason is known. In a transaction they do not, because their requeue would need a commit.
     */
    synchronized void suspectTimeout(Account account) {
        account.suspects.clear();
        Stream.concat(tags.seen().stream(), uncommitted.stream()).filter(job -> job.account == account && job.isFromTwin())
            .forEach(account.suspects::add);
        if (!transactional) {
            account.park();
        }
    }

    /** The work queue has gone, so the parked jobs may be the only copies. They are held again. */
    synchronized void ruleOutTimeout(Account account) {
        account.suspects.clear();
        account.unpark();
    }

    /** Ends the suspicion, and returns whether the application has yet to settle a job that it had from the cancelled twin. */
    synchronized boolean takeOverdue(Account account) {
        boolean overdue = account.suspects.stream().anyMatch(job -> tags.isSeen(job) || uncommitted.contains(job));
        account.suspects.clear();
        return overdue;
    }

    /** Forgets the parked jobs, and returns their tags, which the caller must requeue. */
    synchronized List<Long> takeParked(Account account) {
        return drop(account, account.takeParked());
    }

    /** Takes a delivery for a pair of consumers. Its handler gets the tag to show, once it has room. */
    synchronized void arrive(Account account, long tag, Facts facts, LongConsumer handler, long now) {
        Job job = new Job(tag, facts);
        job.account = account;
        job.handler = handler;
        if (account.pendingRecovers > 0 || refusals.noteArrival(job, now)) {
            return;
        }
        tags.arrive(job);
        account.held.add(job);
        holding.add(account);
    }

    /** Notes a delivery for a consumer without a twin, and returns the tag to show. */
    synchronized long passed(long tag, long now) {
        Job job = new Job(tag, new Facts());
        tags.arrive(job);
        return show(job, now);
    }

    /** Notes the result of a basic.get, and returns the tag to show. */
    synchronized long fetched(long tag, long now) {
        long shownTag = passed(tag, now);
        tags.find(shownTag).fetched = true;
        return shownTag;
    }

    /** Whether jobs that are set aside leave the twin too little for the slots. No sooner, because a new one takes more. */
    synchronized boolean isBlocked(Account account, String twinTag) {
        int count = refusals.countAside(account, twinTag);
        return count > 0 && account.prefetch - count < slots.count() && account.held.isEmpty();
    }

    synchronized boolean isTransactional() {
        return transactional;
    }

    synchronized void noteWork() {
        openWork = transactional;
    }

    synchronized boolean mayRefuse() {
        return refusals.hasDue() && !openWork;
    }

    synchronized boolean hasNext() {
        return readyAccount() != null;
    }

    /** Returns the handler of a job that has room, which the caller must run, or null. */
    synchronized Runnable next(long now) {
        Account account = readyAccount();
        if (account == null) {
            return null;
        }
        Job job = account.takeNext();
        forgetIfEmpty(account);
        long shownTag = show(job, now);
        LongConsumer handler = job.handler;
        job.handler = null; // it refers to the body
        return () -> handler.accept(shownTag);
    }

    /** Takes the application's tag. An unknown one is passed on, so that RabbitMQ refuses it, but never as another job's. */
    synchronized Settlement settle(long tag, boolean multiple, Outcome outcome, long now) {
        boolean ok = outcome == Outcome.ACK;
        Job named = tags.find(tag);
        if (named == null && !(multiple && tag == 0)) {
            return new Settlement(Collections.singletonList(isInUse(tag) ? UNKNOWN_TAG : tag), multiple, null);
        }
        List<Job> jobs = multiple ? tags.coveredBy(named) : Collections.singletonList(named);
        for (Job job : jobs) {
            job.goesAside = outcome.requeues() && refusals.admits(job);
            job.rejected = outcome == Outcome.REQUEUE_BY_REJECT;
        }
        boolean split = multiple && (!refusals.isEmpty() || everPaired && !brokerAgrees(named)
            || jobs.stream().anyMatch(job -> job.goesAside));
        noteWork();
        if (ok && !multiple) {
            slots.noteAck(named);
        }
        Report report = jobs.size() == 1 ? report(jobs.get(0), ok, now) : null;
        List<Long> singles = new ArrayList<>(jobs.size());
        for (Job job : jobs) {
            if (!job.goesAside) {
                singles.add(job.tag);
            }
            inform(job, outcome, slots.count() == 1 && jobs.size() == 1 && uncommitted.isEmpty(), now);
            job.settledAt = now;
            remove(job);
        }
        slots.fill(now);
        return multiple && !split ? new Settlement(Collections.singletonList(tag), true, report)
            : new Settlement(singles, false, report);
    }

    synchronized void beginTransactions() {
        transactional = true;
    }

    synchronized void commit() {
        uncommitted.forEach(this::end);
        uncommitted.clear();
        openWork = false;
    }

    /** The jobs are unsettled again, but are not reported twice. */
    synchronized void rollback() {
        for (Job job : uncommitted) {
            job.facts.id = null;
            tags.restore(job);
            slots.restore(job);
        }
        uncommitted.clear();
        openWork = false;
    }

    /** A basic.recover requeues every job, including those that arrive until resume() is called at the recover-ok. */
    synchronized void recoverRequested() {
        accounts.forEach(account -> account.pendingRecovers++);
        for (Account account : holding) {
            account.held.clear();
            account.parked.clear();
        }
        holding.clear();
        refusals.clear();
        uncommitted.forEach(job -> job.goesAside = false);
        tags.seen().forEach(Ledger::refund);
        tags.clear();
        slots.removeIf(job -> true);
    }

    /** Forgets the jobs that consumers without a twin got between the basic.recover and its recover-ok. */
    synchronized void recovered() {
        Predicate<Job> gone = job -> job.account == null && !job.fetched;
        tags.removeIf(gone);
        slots.removeIf(gone);
    }

    synchronized void resume(Account account) {
        account.pendingRecovers = Math.max(0, account.pendingRecovers - 1);
    }

    /** Returns the queues whose prefetch far exceeds the slots. It looks only after enough new reports. */
    synchronized List<String> takeOversized() {
        List<String> queues = new ArrayList<>();
        if (reportCount >= REPORTS_BEFORE_HINT) {
            reportCount = 0;
            accounts.stream().filter(account -> account.prefetch == 0 || account.prefetch > OVERSIZE_FACTOR * slots.count())
                .filter(account -> account.observer == null || !account.observer.isSerial())
                .forEach(account -> queues.add(account.queue));
        }
        return queues;
    }

    private Account readyAccount() {
        for (Account account : holding) {
            if (!account.held.isEmpty() && account.room() > 0) {
                return account;
            }
        }
        return null;
    }

    private List<Long> drop(Account account, List<Job> jobs) {
        forgetIfEmpty(account);
        return tags.drop(jobs);
    }

    private void forgetIfEmpty(Account account) {
        if (account.held.isEmpty() && account.parked.isEmpty()) {
            holding.remove(account);
        }
    }

    private long show(Job job, long now) {
        tags.show(job);
        slots.add(job, now);
        return job.shownTag;
    }

    /** Whether RabbitMQ knows a job under this tag that the application does not. */
    private boolean isInUse(long tag) {
        return refusals.mayHide(tag) || tags.isRenumbered(tag) || holding.stream()
            .flatMap(account -> Stream.concat(account.held.stream(), account.parked.stream())).anyMatch(job -> job.tag == tag);
    }

    /** Whether RabbitMQ would settle the same jobs. Tag 0 and a fetched job's tag may cover jobs that have yet to arrive. */
    private boolean brokerAgrees(Job last) {
        return last != null && !last.fetched && !tags.hasRenumbered() && uncommitted.stream().noneMatch(job -> job.goesAside)
            && holding.stream().allMatch(account -> account.parked.isEmpty() && account.held.element().tag > last.tag);
    }

    private void inform(Job job, Outcome outcome, boolean alone, long now) {
        if (job.account == null || job.account.observer == null) {
            return;
        }
        if (job.facts.redelivered && outcome.requeues()) {
            job.account.observer.failedAgain();
        } else if (!alone) {
            job.account.observer.ranWithOthers();
        } else if (slots.isRunning(job)) {
            job.account.observer.ranAlone(Math.max(0, now - job.startedAt));
        }
    }

    private Report report(Job job, boolean ok, long now) {
        if (job.facts.id == null || !slots.isRunning(job)) {
            return null;
        }
        reportCount++;
        return new Report(job.facts.id, Math.max(0, now - job.startedAt), ok, now);
    }

    private void remove(Job job) {
        tags.remove(job);
        slots.remove(job);
        if (transactional) {
            uncommitted.add(job);
        } else {
            end(job);
        }
    }

    private void end(Job job) {
        refund(job);
        if (job.goesAside) {
            refusals.setAside(job);
        }
    }

    private static void refund(Job job) {
        if (job.account != null) {
            job.account.used--;
        }
    }
}
