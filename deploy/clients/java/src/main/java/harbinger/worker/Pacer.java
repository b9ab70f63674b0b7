package harbinger.worker;

import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;

/** Watches how a consumer runs its jobs in one session, and tells its {@link Pace}. */
final class Pacer implements Ledger.Observer {
    private static final long LOOK_MS = 50;
    /** By this time, a loop has woken up for its job. */
    private static final long WAKING = TimeUnit.MILLISECONDS.toNanos(20);

    private final Pace pace = new Pace(System.nanoTime());
    private final AtomicBoolean looking = new AtomicBoolean();
    private final Twin twin;
    private final Ledger ledger;
    private final Loop loop;
    private volatile Thread handlerThread;

    Pacer(Twin twin, Loop loop) {
        this.twin = twin;
        this.loop = loop;
        ledger = twin.session.ledger;
    }

    int limit() {
        return pace.limit();
    }

    /** Calls the handler for the job with this shown tag. */
    void handle(long tag, Runnable handler) {
        if (!loop.isKnown() && ledger.isOnlyJob(tag)) {
            loop.noteIdle();
        }
        handlerThread = Thread.currentThread();
        handler.run();
        handlerThread = null;
        if (!pace.isConcurrent() && ledger.isUnsettled(tag)) {
            pace.noteHandOver(loop.isKnown());
            follow();
            lookLater();
        }
    }

    @Override
    public void ranAlone(long duration) {
        if (Thread.currentThread() != handlerThread && !loop.isCurrent()) {
            pace.noteConcurrency();
        }
        pace.noteJob(duration);
        follow();
    }

    @Override
    public void ranWithOthers() {
        pace.noteConcurrency();
        follow();
    }

    @Override
    public void failedAgain() {
        pace.noteRepeatedFailure(System.nanoTime());
        follow();
    }

    @Override
    public boolean isSerial() {
        return pace.isSerial();
    }

    private void lookLater() {
        if (loop.isKnown() && !pace.isConcurrent() && twin.isWanted() && looking.compareAndSet(false, true)) {
            Daemons.later(LOOK_MS, this::look);
        }
    }

    private void look() {
        looking.set(false);
        long age = ledger.oldestAge(twin.account, System.nanoTime());
        pace.noteLook(age >= WAKING && loop.isAtInbox());
        follow();
        if (age >= 0) {
            lookLater();
        }
    }

    private void follow() {
        if (pace.update(twin.session.trip.nanos(), System.nanoTime())) {
            twin.replaceIfNeeded();
        }
    }
}
