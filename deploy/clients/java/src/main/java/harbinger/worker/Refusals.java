package harbinger.worker;

import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

/**
 * The deliveries of one channel that the package must refuse itself: dead jobs, and jobs that are {@link Aside set aside}. They
 * take no slot, and no ack of the application may reach them.
 *
 * <p>It is thread-safe and does no I/O. The ledger calls it under its own lock, so it never calls the ledger.
 */
final class Refusals {
    /** Of the accounts that are not cancelled. */
    private final Map<Account, Aside> asides = new HashMap<>();
    /** The tags that are still to be rejected. */
    private final List<Long> dead = new ArrayList<>();
    /** The tags of jobs that were set aside, and are still to be requeued. */
    private final List<Long> returning = new ArrayList<>();
    /** Likewise, with basic.reject. */
    private final List<Long> rejections = new ArrayList<>();
    private long highestAsideTag;

    synchronized void open(Account account) {
        if (account.prefetch > 0) { // without a limit, every job is delivered anyway
            asides.put(account, new Aside());
        }
    }

    synchronized void cancel(Account account) {
        Aside aside = asides.remove(account);
        if (aside != null) {
            returning.addAll(aside.takeAll());
        }
    }

    /** A basic.recover has requeued all jobs. */
    synchronized void clear() {
        asides.values().forEach(Aside::takeAll);
        dead.clear();
        returning.clear();
        rejections.clear();
    }

    synchronized void noteDead(long tag) {
        dead.add(tag);
    }

    /** Returns whether the job goes aside unseen. */
    synchronized boolean noteArrival(Job job, long now) {
        Aside aside = asides.get(job.account);
        job.candidate = aside == null ? null : aside.noteArrival(job.tag, job.facts, now);
        if (job.candidate == null || !aside.addUnseen(job.candidate)) {
            return false;
        }
        highestAsideTag = Math.max(highestAsideTag, job.tag);
        return true;
    }

    /** Whether a job that the application requeues may go aside. */
    synchronized boolean admits(Job job) {
        return job.candidate != null && asides.containsKey(job.account) && asides.get(job.account).admits(job.candidate);
    }

    /** Takes a job that admits() has accepted. That may have changed since, above all in a transaction. */
    synchronized void setAside(Job job) {
        highestAsideTag = Math.max(highestAsideTag, job.tag);
        if (admits(job)) {
            asides.get(job.account).addFailed(job.candidate, job.settledAt, job.rejected);
        } else {
            (job.rejected ? rejections : returning).add(job.tag);
        }
    }

    /** Whether the tag may be that of a job that is set aside. */
    synchronized boolean mayHide(long tag) {
        return tag > 0 && tag <= highestAsideTag;
    }

    synchronized boolean isEmpty() {
        return !hasDue() && !hasAside();
    }

    synchronized boolean hasAside() {
        return !asides.values().stream().allMatch(Aside::isEmpty);
    }

    synchronized boolean hasAside(Account account) {
        return asides.containsKey(account) && !asides.get(account).isEmpty();
    }

    /** Returns how much of a twin's prefetch its jobs use up while they are set aside. */
    synchronized int countAside(Account account, String twinTag) {
        return hasAside(account) ? asides.get(account).count(twinTag) : 0;
    }

    synchronized boolean beginCount(Account account, long now) {
        return hasAside(account) && asides.get(account).beginCount(now);
    }

    synchronized void endCount(Account account, int waiting, long now) {
        if (asides.containsKey(account)) {
            asides.get(account).endCount(waiting, now);
        }
    }

    /** The jobs that need not stay aside any longer become due. */
    synchronized void review(Account account, long now) {
        if (hasAside(account)) {
            rejections.addAll(asides.get(account).takeRejections());
            returning.addAll(asides.get(account).takeDue(now));
        }
    }

    synchronized boolean hasDue() {
        return !(dead.isEmpty() && returning.isEmpty() && rejections.isEmpty());
    }

    /** Returns the dead jobs' tags, which the caller must reject. */
    synchronized List<Long> takeDead() {
        return takeAll(dead);
    }

    /** Returns the tags that are no longer set aside, which the caller must requeue with basic.nack. */
    synchronized List<Long> takeReturning() {
        return takeAll(returning);
    }

    /** Likewise, with basic.reject. */
    synchronized List<Long> takeRejections() {
        return takeAll(rejections);
    }

    private static List<Long> takeAll(List<Long> from) {
        List<Long> tags = new ArrayList<>(from);
        from.clear();
        return tags;
    }
}
