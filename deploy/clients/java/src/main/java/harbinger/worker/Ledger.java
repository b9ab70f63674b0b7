package harbinger.worker;

import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.Comparator;
import java.util.Deque;
import java.util.HashSet;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeMap;
import java.util.TreeSet;
import java.util.concurrent.TimeUnit;
import java.util.function.LongConsumer;

/**
 * The unsettled deliveries of one channel. It is thread-safe, does no I/O, and takes the time as monotonic nanoseconds.
 *
 * <p>RabbitMQ gives a consumer and its twin the full prefetch each. The ledger holds back what exceeds one prefetch. Another
 * consumer's job can then overtake a held one. Some applications end a batch with its highest tag and others with its last, so
 * the two must be the same: each job is shown under the lowest tag that has arrived and has not been shown. That is its own tag,
 * unless it overtakes or was overtaken.
 *
 * <p>Jobs that the application has seen may still wait in a queue of its own. So a job counts as running once it is among the
 * {@code slots} oldest. An ack for a younger job shows that there are more slots.
 *
 * <p>Dead jobs belong to no account and take no slot. In a transaction, their rejection needs a commit, which must not include
 * half of the application's work. So they wait while the transaction has any. So does the nack of a job that was
 * {@link Aside set aside}.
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

    /** The prefetch that a consumer shares with its twin. */
    static final class Account {
        /** 0 means unlimited. */
        final int prefetch;
        volatile boolean hasTwin;
        /** As at the latest subscription. */
        volatile int twinPrefetch;
        private final String queue;
        private final Deque<Job> held = new ArrayDeque<>();
        /** The twin's jobs that the application had when RabbitMQ cancelled the twin. */
        private final List<Job> suspects = new ArrayList<>();
        private final Aside aside = new Aside();
        private Observer observer;
        private int used;
        private int pendingRecovers;
        private boolean cancelled;
        /** After a cancel, how many more jobs a single consumer could have had on their way. */
        private int remaining;

        private Account(String queue, int prefetch) {
            this.queue = queue;
            this.prefetch = prefetch;
            twinPrefetch = prefetch;
        }

        private int room() {
            if (cancelled) {
                return remaining;
            }
            return prefetch == 0 ? Integer.MAX_VALUE : prefetch - used;
        }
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

    /** What is known about a delivery for a pair of consumers. */
    static final class Facts {
        /** The tag of the twin that received it, or null. */
        String twinTag;
        /** The ids may be null. */
        String id;
        String messageId;
        boolean redelivered;
        /** Null unless the daemon has ordered it. */
        Place place;
    }

    /** How the application settles a job. */
    enum Outcome { ACK, DISCARD, REQUEUE }

    private static final class Job {
        /** RabbitMQ's tag. */
        private final long tag;
        /** The application's tag. */
        private long shownTag;
        private Account account;
        private final Facts facts;
        private LongConsumer handler;
        private boolean fetched;
        private boolean mayHaveOvertaken;
        private boolean goesAside;
        /** Its place in the order in which the application saw the jobs. */
        private long place;
        private long startedAt;
        private long settledAt;

        private Job(long tag, Facts facts) {
            this.tag = tag;
            this.facts = facts;
        }

        private boolean isFromTwin() {
            return facts.twinTag != null;
        }
    }

    private final Set<Account> accounts = new HashSet<>();
    private final Set<Account> holding = new LinkedHashSet<>();
    /** Held jobs of cancelled twins, which RabbitMQ may have requeued. */
    private final List<Job> parked = new ArrayList<>();
    /** One tag for each held or parked job. */
    private final TreeSet<Long> unshownTags = new TreeSet<>();
    /** The unsettled jobs that were shown under another's tag. */
    private final Set<Job> renumbered = new HashSet<>();
    /** The jobs that the application has seen, by its tags. Each is also in running or in waiting, by place. */
    private final TreeMap<Long, Job> seen = new TreeMap<>();
    private final TreeMap<Long, Job> running = new TreeMap<>();
    private final TreeMap<Long, Job> waiting = new TreeMap<>();
    /** Settled in the open transaction. RabbitMQ counts them against the prefetch until the commit. */
    private final List<Job> uncommitted = new ArrayList<>();
    /** The tags that are still to be rejected. */
    private final List<Long> dead = new ArrayList<>();
    /** The tags of jobs that were set aside, and are still to be requeued. */
    private final List<Long> returning = new ArrayList<>();
    /** Up to here, an unknown tag may be that of a job that is set aside. */
    private long highestAsideTag;
    private boolean transactional;
    /** The application has published or settled in the open transaction. */
    private boolean openWork;
    private boolean everPaired;
    private int slots = 1;
    private long lastPlace;
    private long reportCount;

    /** Returns an empty ledger for the recovered channel. */
    synchronized Ledger successor() {
        Ledger next = new Ledger();
        next.slots = slots;
        next.transactional = transactional;
        return next;
    }

    synchronized Account open(String queue, int prefetch) {
        Account account = new Account(queue, prefetch);
        accounts.add(account);
        everPaired = true;
        return account;
    }

    synchronized void observe(Account account, Observer observer) {
        account.observer = observer;
    }

    synchronized int slots() {
        return slots;
    }

    /** Whether a twin has less than its consumer's prefetch. */
    synchronized boolean isNarrow() {
        return accounts.stream().anyMatch(account -> account.twinPrefetch != account.prefetch);
    }

    synchronized boolean isIdle() {
        return seen.isEmpty() && holding.isEmpty();
    }

    /** Takes the application's tag, like isOnlyJob(). */
    synchronized boolean isUnsettled(long tag) {
        return seen.containsKey(tag);
    }

    synchronized boolean isOnlyJob(long tag) {
        return seen.size() == 1 && isUnsettled(tag);
    }

    /** Returns for how long the account's oldest job has run, or -1 if it has none. */
    synchronized long oldestAge(Account account, long now) {
        return seen.values().stream().filter(job -> job.account == account).findFirst()
            .map(job -> Math.max(0, now - job.startedAt)).orElse(-1L);
    }

    /** A cancelled consumer counts until its jobs have ended. */
    synchronized List<Usage> usages(long now) {
        Map<String, Usage> usages = new TreeMap<>();
        for (Account account : accounts) {
            Usage usage = usages.computeIfAbsent(account.queue, Usage::new);
            usage.twins += account.hasTwin ? 1 : 0;
            usage.addPrefetch(account.twinPrefetch == 0 ? Usage.MAX_PREFETCH : account.twinPrefetch);
            usage.slots = account.prefetch == 0 ? slots : Math.min(usage.slots + account.prefetch, slots);
        }
        for (Job job : running.values()) {
            if (job.account == null) {
                continue;
            }
            Usage usage = usages.computeIfAbsent(job.account.queue, Usage::new);
            usage.busy++;
            usage.slots = Math.max(usage.slots, usage.busy);
            usage.prefetch = Math.max(usage.prefetch, usage.busy);
            if (job.facts.id != null) {
                long runningMs = TimeUnit.NANOSECONDS.toMillis(now - job.startedAt);
                usage.jobs.add(new Usage.Job(usage.queue, job.facts.id, job.facts.messageId, runningMs));
            }
        }
        return new ArrayList<>(usages.values());
    }

    /** In a transaction, a requeue would depend on a commit that may never come, so the consumer gets all its jobs instead. */
    synchronized void cancel(Account account) {
        account.remaining = transactional ? Integer.MAX_VALUE : account.room();
        account.cancelled = true;
        returning.addAll(account.aside.takeAll());
    }

    /** The application is told that its consumer has ended, so any later job is excess. */
    synchronized void close(Account account) {
        account.remaining = 0;
        cancel(account);
        accounts.remove(account);
    }

    /** Forgets the jobs that a cancelled consumer will not get, and returns their tags in order. */
    synchronized List<Long> takeExcess(Account account) {
        List<Long> tags = new ArrayList<>();
        while (account.cancelled && account.held.size() > account.remaining) {
            tags.add(drop(account.held.removeLast()));
        }
        if (account.held.isEmpty()) {
            holding.remove(account);
        }
        if (account.cancelled) {
            tags.addAll(takeParked(account));
        }
        Collections.sort(tags);
        return tags;
    }

    /**
     * RabbitMQ has cancelled the twin, perhaps for a timeout, which requeues jobs without saying which. So its held jobs wait
     * until the reason is known. In a transaction they do not, because their requeue would need a commit.
     */
    synchronized void suspectTimeout(Account account) {
        account.suspects.clear();
        for (Iterable<Job> jobs : Arrays.asList(seen.values(), uncommitted)) {
            for (Job job : jobs) {
                if (job.account == account && job.isFromTwin()) {
                    account.suspects.add(job);
                }
            }
        }
        if (!transactional) {
            account.held.stream().filter(Job::isFromTwin).forEach(parked::add);
            account.held.removeIf(Job::isFromTwin);
        }
        if (account.held.isEmpty()) {
            holding.remove(account);
        }
    }

    /** The work queue has gone, so the parked jobs may be the only copies. They are held again. */
    synchronized void ruleOutTimeout(Account account) {
        account.suspects.clear();
        List<Job> jobs = unpark(account);
        if (!jobs.isEmpty()) {
            jobs.addAll(account.held);
            jobs.sort(Comparator.comparingLong(job -> job.tag));
            account.held.clear();
            account.held.addAll(jobs);
            holding.add(account);
        }
    }

    /** Ends the suspicion, and returns whether the application has yet to settle a job that it had from the cancelled twin. */
    synchronized boolean takeOverdue(Account account) {
        boolean overdue = account.suspects.stream().anyMatch(job -> seen.get(job.shownTag) == job || uncommitted.contains(job));
        account.suspects.clear();
        return overdue;
    }

    /** Forgets the parked jobs, and returns their tags, which the caller must requeue. */
    synchronized List<Long> takeParked(Account account) {
        List<Long> tags = new ArrayList<>();
        unpark(account).forEach(job -> tags.add(drop(job)));
        return tags;
    }

    private List<Job> unpark(Account account) {
        List<Job> jobs = new ArrayList<>(parked);
        jobs.removeIf(job -> job.account != account);
        parked.removeIf(job -> job.account == account);
        return jobs;
    }

    /** Returns RabbitMQ's tag of a job that will never be shown. */
    private long drop(Job job) {
        if (!unshownTags.remove(job.tag)) {
            unshownTags.pollFirst();
        }
        return job.tag;
    }

    /** Takes a delivery for a pair of consumers. Its handler gets the tag to show, once it has room. */
    synchronized void arrive(Account account, long tag, Facts facts, LongConsumer handler) {
        if (account.pendingRecovers > 0) {
            return;
        }
        Job job = new Job(tag, facts);
        job.account = account;
        job.handler = handler;
        job.mayHaveOvertaken = job.isFromTwin() && account.aside.noteArrival(facts.place);
        returning.addAll(account.aside.takeDue());
        unshownTags.add(tag);
        account.held.add(job);
        holding.add(account);
    }

    /** Notes a delivery for a consumer without a twin, and returns the tag to show. */
    synchronized long passed(long tag, long now) {
        unshownTags.add(tag);
        return show(new Job(tag, new Facts()), now);
    }

    /** Notes the result of a basic.get, and returns the tag to show. */
    synchronized long fetched(long tag, long now) {
        Job job = new Job(tag, new Facts());
        job.fetched = true;
        unshownTags.add(tag);
        return show(job, now);
    }

    synchronized void noteDead(long tag) {
        dead.add(tag);
    }

    /** Returns the dead jobs' tags, which the caller must reject. */
    synchronized List<Long> takeDead() {
        List<Long> tags = new ArrayList<>(dead);
        dead.clear();
        return tags;
    }

    /** Returns the tags that are no longer set aside, which the caller must requeue. */
    synchronized List<Long> takeReturning() {
        List<Long> tags = new ArrayList<>(returning);
        returning.clear();
        return tags;
    }

    synchronized boolean hasAside() {
        return accounts.stream().anyMatch(this::hasAside);
    }

    synchronized boolean hasAside(Account account) {
        return !account.aside.isEmpty();
    }

    /** Whether jobs that are set aside leave the twin too little for the slots. No sooner, because a new one takes more. */
    synchronized boolean isBlocked(Account account, String twinTag) {
        int count = account.aside.count(twinTag);
        return count > 0 && account.prefetch - count < slots && account.held.isEmpty();
    }

    /** Call it at each tick while the account has jobs set aside. The tag is null if no delivery could arrive now. */
    synchronized void tick(Account account, String twinTag, long now) {
        if (hasAside(account)) {
            int used = account.used + account.held.size() + account.aside.count(twinTag);
            returning.addAll(account.aside.tick(twinTag != null && used < account.prefetch, now));
        }
    }

    synchronized boolean isTransactional() {
        return transactional;
    }

    synchronized void noteWork() {
        openWork = transactional;
    }

    synchronized boolean mayRefuse() {
        return !(dead.isEmpty() && returning.isEmpty()) && !openWork;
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
        Job job = account.held.remove();
        if (account.held.isEmpty()) {
            holding.remove(account);
        }
        account.used++;
        if (account.cancelled) {
            account.remaining--;
        }
        long shownTag = show(job, now);
        LongConsumer handler = job.handler;
        job.handler = null; // it refers to the body
        return () -> handler.accept(shownTag);
    }

    /** Takes the application's tag. An unknown one is passed on, so that RabbitMQ refuses it, but never as another job's. */
    synchronized Settlement settle(long tag, boolean multiple, Outcome outcome, long now) {
        boolean ok = outcome == Outcome.ACK;
        Job named = seen.get(tag);
        if (named == null && !(multiple && tag == 0)) {
            return new Settlement(Collections.singletonList(isInUse(tag) ? UNKNOWN_TAG : tag), multiple, null);
        }
        List<Job> jobs = multiple ? coveredBy(named) : Collections.singletonList(named);
        jobs.forEach(job -> job.goesAside = outcome == Outcome.REQUEUE && mayGoAside(job));
        boolean split = multiple && (!dead.isEmpty() || everPaired && !brokerAgrees(named)
            || jobs.stream().anyMatch(job -> job.goesAside));
        noteWork();
        while (ok && !multiple && waiting.containsKey(named.place)) {
            startOldest();
            slots = Math.max(slots, running.size());
        }
        Report report = jobs.size() == 1 ? report(jobs.get(0), ok, now) : null;
        List<Long> tags = new ArrayList<>(jobs.size());
        for (Job job : jobs) {
            if (!job.goesAside) {
                tags.add(job.tag);
            }
            inform(job, outcome, slots == 1 && jobs.size() == 1 && uncommitted.isEmpty(), now);
            job.settledAt = now;
            remove(job);
        }
        while (running.size() < slots && !waiting.isEmpty()) {
            startOldest().startedAt = now;
        }
        return multiple && !split ? new Settlement(Collections.singletonList(tag), true, report)
            : new Settlement(tags, false, report);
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
            markSeen(job);
            running.put(job.place, job);
        }
        uncommitted.clear();
        openWork = false;
    }

    /** A basic.recover requeues every job, including those that arrive until resume() is called at the recover-ok. */
    synchronized void recoverRequested() {
        accounts.forEach(account -> account.pendingRecovers++);
        holding.forEach(account -> account.held.clear());
        holding.clear();
        parked.clear();
        unshownTags.clear();
        renumbered.clear();
        dead.clear();
        returning.clear();
        accounts.forEach(account -> account.aside.takeAll());
        uncommitted.forEach(job -> job.goesAside = false);
        seen.values().forEach(Ledger::refund);
        seen.clear();
        running.clear();
        waiting.clear();
    }

    /** Forgets the jobs that consumers without a twin got between the basic.recover and its recover-ok. */
    synchronized void recovered() {
        for (Map<Long, Job> jobs : Arrays.asList(seen, running, waiting)) {
            jobs.values().removeIf(job -> job.account == null && !job.fetched);
        }
        renumbered.removeIf(job -> seen.get(job.shownTag) != job);
    }

    synchronized void resume(Account account) {
        account.pendingRecovers = Math.max(0, account.pendingRecovers - 1);
    }

    /** Returns the queues whose prefetch far exceeds the slots. It looks only after enough new reports. */
    synchronized List<String> takeOversized() {
        List<String> queues = new ArrayList<>();
        if (reportCount >= REPORTS_BEFORE_HINT) {
            reportCount = 0;
            accounts.stream().filter(account -> account.prefetch == 0 || account.prefetch > OVERSIZE_FACTOR * slots)
                .filter(account -> account.observer == null || !account.observer.isSerial())
                .forEach(account -> queues.add(account.queue));
        }
        return queues;
    }

    private Account readyAccount() {
        for (Account account : holding) {
            if (account.room() > 0) {
                return account;
            }
        }
        return null;
    }

    private long show(Job job, long now) {
        job.shownTag = unshownTags.pollFirst();
        job.place = ++lastPlace;
        job.startedAt = now;
        markSeen(job);
        (running.size() < slots ? running : waiting).put(job.place, job);
        return job.shownTag;
    }

    private void markSeen(Job job) {
        seen.put(job.shownTag, job);
        if (job.shownTag != job.tag) {
            renumbered.add(job);
        }
    }

    /** Whether RabbitMQ knows a job under this tag that the application does not. */
    private boolean isInUse(long tag) {
        List<Job> jobs = new ArrayList<>(renumbered);
        jobs.addAll(parked);
        holding.forEach(account -> jobs.addAll(account.held));
        return tag > 0 && tag <= highestAsideTag || jobs.stream().anyMatch(job -> job.tag == tag);
    }

    /** Returns the jobs that the application means by a multiple ack. Null stands for tag 0, which means all. */
    private List<Job> coveredBy(Job last) {
        return new ArrayList<>((last == null ? seen : seen.headMap(last.shownTag, true)).values());
    }

    /** Whether RabbitMQ would settle the same jobs. Tag 0 and a fetched job's tag may cover jobs that have yet to arrive. */
    private boolean brokerAgrees(Job last) {
        return last != null && !last.fetched && renumbered.isEmpty() && parked.isEmpty() && returning.isEmpty()
            && !hasAside() && uncommitted.stream().noneMatch(job -> job.goesAside)
            && holding.stream().allMatch(account -> account.held.element().tag > last.tag);
    }

    private void inform(Job job, Outcome outcome, boolean alone, long now) {
        if (job.account == null || job.account.observer == null) {
            return;
        }
        if (job.facts.redelivered && outcome == Outcome.REQUEUE) {
            job.account.observer.failedAgain();
        } else if (!alone) {
            job.account.observer.ranWithOthers();
        } else if (running.containsKey(job.place)) {
            job.account.observer.ranAlone(Math.max(0, now - job.startedAt));
        }
    }

    private Report report(Job job, boolean ok, long now) {
        if (job.facts.id == null || !running.containsKey(job.place)) {
            return null;
        }
        reportCount++;
        return new Report(job.facts.id, Math.max(0, now - job.startedAt), ok, now);
    }

    private Job startOldest() {
        Job job = waiting.pollFirstEntry().getValue();
        running.put(job.place, job);
        return job;
    }

    private void remove(Job job) {
        seen.remove(job.shownTag);
        renumbered.remove(job);
        running.remove(job.place);
        waiting.remove(job.place);
        if (transactional) {
            uncommitted.add(job);
        } else {
            end(job);
        }
    }

    /** Without a limit, every job is delivered anyway. */
    private static boolean mayGoAside(Job job) {
        return job.mayHaveOvertaken && job.facts.redelivered && job.account.prefetch > 0 && !job.account.cancelled
            && job.account.aside.admits(job.facts.place);
    }

    private void end(Job job) {
        refund(job);
        if (!job.goesAside) {
            return;
        }
        highestAsideTag = Math.max(highestAsideTag, job.tag);
        if (mayGoAside(job)) {
            job.account.aside.add(job.tag, job.facts.place, job.facts.twinTag, job.settledAt);
        } else { // that has changed since the application's nack
            returning.add(job.tag);
        }
    }

    private static void refund(Job job) {
        if (job.account != null) {
            job.account.used--;
        }
    }
}
