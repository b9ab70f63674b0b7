package harbinger.worker;

import java.io.IOException;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * Moves one consumer between the short role and the ordinary one, for one session. The session's control lock guards it.
 *
 * <p>The daemon stops forwarding while the intake has more workers than the work queue. So the consumer leaves the intake before
 * its twin leaves the work queue, and rejoins it after the twin is back.
 *
 * <p>Both steps towards the short role wait until no job from the intake is unsettled. Until then a quorum queue counts a
 * cancelled consumer, and on RabbitMQ 3.10 it would deliver those jobs once more to a consumer that rejoins with the same tag.
 * The client can keep such a job out of sight behind a running handler. When it appears, the twin returns to the work queue.
 */
final class Shift implements Search.Seeker {
    /** RabbitMQ can take a minute to answer while the work queue's node is down. */
    private static final long WORK_PROBE_LIMIT = TimeUnit.SECONDS.toNanos(3);

    private final Twin twin;
    private final PairedConsumer owner;
    private final Search intake;
    private final Role role = new Role();
    private final AtomicBoolean awaitsFollow = new AtomicBoolean();
    private volatile Lookout lookout;
    private Role.Answer noted;
    private boolean onIntake = true;
    /** Since when the consumer has been away from the intake without a reason, or null. */
    private Long lateSince;

    Shift(Twin twin, PairedConsumer owner) {
        this.twin = twin;
        this.owner = owner;
        intake = new Search(twin.route.queue, twin, this);
    }

    void start() {
        lookout = owner.state.connection.watch(this, twin);
        followLater();
    }

    boolean isWanted() {
        return twin.isWanted();
    }

    /** Call it whenever something may have changed. It never waits, because the application may hold the control lock. */
    void followLater() {
        if (awaitsFollow.compareAndSet(false, true)) {
            Daemons.POOL.execute(() -> twin.session.quietly(() -> {
                awaitsFollow.set(false);
                follow();
            }));
        }
    }

    /** Takes the next step if it needs no probe. It starts the probes that a step needs, and stops the others. */
    private void follow() throws IOException {
        if (lookout == null || lookout.isNew() || !isWanted() || !twin.isOnWork() && !owner.state.allowsTwin(owner.call)) {
            return;
        }
        noteAnswer();
        if (!seeksShort()) {
            twin.shortQueue.stop();
        } else if (!twin.isShort()) {
            approach();
        }
        if (seeksShort() && !twin.shortQueue.isRefused()) {
            if (twin.isShort()) {
                twin.work.stop();
            }
            intake.stop();
            lateSince = null;
            return;
        }
        if (!twin.isOnWork()) {
            twin.work.start();
        }
        if (!onIntake) {
            retreat();
        }
    }

    private void noteAnswer() {
        Role.Answer latest = lookout.latest();
        if (latest != noted) {
            role.note(latest);
            noted = latest;
        }
    }

    /** After RabbitMQ has cancelled a twin, the worker is ordinary until the probes have told why. */
    private boolean seeksShort() {
        return role.isShort(System.nanoTime()) && !twin.work.isDoubting() && !twin.shortQueue.isDoubting()
            && !owner.state.hasGlobalPrefetch() && !(twin.isShort() && twin.session.ledger.hasJobFromIntake(twin.account));
    }

    private void approach() throws IOException {
        if (twin.session.ledger.hasJobFromIntake(twin.account)) {
            if (!twin.isOnWork()) {
                twin.work.start();
            }
        } else if (!twin.shortQueue.isFresh()) {
            twin.shortQueue.start();
        } else if (onIntake) {
            twin.session.withoutAcks(() -> owner.leaveIntake(twin.session));
            onIntake = false;
            followLater(); // a delivery may have crossed the cancel
        } else {
            twin.subscribe(twin.shortQueue);
        }
    }

    /** The intake needs a probe too, because no cancel has told of its deletion, and a refusal would close the channel. */
    private void retreat() throws IOException {
        if (lateSince == null) {
            lateSince = System.nanoTime();
        }
        if (twin.isOnWork() || twin.work.isRefused() || System.nanoTime() - lateSince >= WORK_PROBE_LIMIT) {
            intake.start();
            if (twin.isShort()) {
                twin.unsubscribe();
            }
        }
    }

    /** Whether the twin should take a place on the work queue, whose probe has succeeded. The caller holds the control lock. */
    boolean allowsWork() {
        return !twin.isShort() || !seeksShort() || twin.shortQueue.isRefused();
    }

    /** RabbitMQ has cancelled the short queue's twin. The caller holds the control lock. */
    void lose() {
        role.lose();
    }

    /** Call it under the control lock before a global prefetch is sent, after which a quorum intake would refuse the consumer. */
    void giveUp() throws IOException {
        if (isWanted()) {
            rejoin();
            if (twin.isShort()) {
                twin.unsubscribe();
            }
        }
    }

    private void rejoin() throws IOException {
        if (!onIntake) {
            onIntake = true;
            lateSince = null;
            owner.rejoinIntake(twin.session, twin.account.prefetch);
        }
    }

    @Override
    public void usable(Search search) {
        twin.session.quietly(() -> {
            if (isWanted() && lateSince != null) {
                rejoin();
            }
        });
    }

    /** A forbidden probe shows nothing, because on some versions it needs more permissions than a consumer does. */
    @Override
    public void refused(Search search, Prober.Problem problem) {
        if (problem == Prober.Problem.MISSING) {
            twin.endAsCancelled();
        } else if (problem == Prober.Problem.FORBIDDEN) {
            search.stop();
            usable(search);
        } else {
            Warnings.once("rejoin", search.queue, "Cannot consume the queue '" + search.queue
                + "' again after the short role, and will keep trying. It " + problem.text + ".");
        }
    }
}
