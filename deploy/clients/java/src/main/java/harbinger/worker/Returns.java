package harbinger.worker;

import java.util.concurrent.atomic.AtomicBoolean;

/**
 * Returns the jobs that one consumer has set aside to RabbitMQ, when {@link Aside} says so. It keeps the timer and counts the
 * work queue. An ack must not wait for the control lock, so whatever sends is left to other threads.
 */
final class Returns {
    private static final long TICK_MS = 250;

    private final Twin twin;
    private final Refusals refusals;
    private final AtomicBoolean awaitsTick = new AtomicBoolean();

    Returns(Twin twin) {
        this.twin = twin;
        refusals = twin.session.ledger.refusals;
    }

    /** Call it after each delivery, settlement and commit. */
    void tend() {
        if (!refusals.hasAside(twin.account) || !twin.isWanted()) {
            return;
        }
        refusals.review(twin.account, System.nanoTime());
        twin.session.refuseLater();
        twin.replaceIfBlocked();
        if (twin.account.hasTwin && refusals.beginCount(twin.account, System.nanoTime())) {
            Daemons.POOL.execute(this::count);
        }
        if (awaitsTick.compareAndSet(false, true)) {
            Daemons.later(TICK_MS, this::tick);
        }
    }

    private void count() {
        int waiting = Prober.count(twin.session.bare.getConnection(), twin.route.work);
        refusals.endCount(twin.account, waiting, System.nanoTime());
        tend();
    }

    private void tick() {
        awaitsTick.set(false);
        tend();
    }
}
