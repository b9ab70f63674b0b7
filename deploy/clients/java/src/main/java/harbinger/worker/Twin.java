package harbinger.worker;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.DefaultConsumer;
import com.rabbitmq.client.Envelope;
import java.io.IOException;
import java.util.UUID;
import java.util.concurrent.TimeUnit;

/**
 * The hidden consumer of a work queue, for one session. It uses the bare channel, so automatic recovery does not record it:
 * recovering it while the work queue is missing would close the application's channel.
 */
final class Twin extends DefaultConsumer {
    static final String TAG_PREFIX = "harbinger.";
    /**
     * A quorum queue cancels its consumers before its deletion is complete. Until then it passes a probe, but a real consumer
     * would close the connection. So after such a cancel, this many successful probes are ignored, unless one fails first.
     */
    private static final int DOUBTED_PROBES = 5;
    /** A twin that RabbitMQ has not cancelled is replaced without a new probe, if the last one is no older than this. */
    private static final long FRESH_PROBE = TimeUnit.SECONDS.toNanos(5);

    final Route route;
    final Session session;
    final Account account;
    /** Null unless the prefetch is automatic. */
    final Pacer pacer;
    final Returns returns;
    private final PairedConsumer owner;
    private volatile long probedAt;
    private volatile boolean cancelled;
    private volatile int doubts;
    private volatile boolean timedOut;
    /** The tag that RabbitMQ cancelled last, or null. */
    private volatile String lostTag;
    /** Null unless it is subscribed. Changed only under the session's control lock. */
    private volatile String subscribedTag;

    Twin(PairedConsumer owner, Route route, Session session, Account account) {
        super(session.bare);
        this.owner = owner;
        this.route = route;
        this.session = session;
        this.account = account;
        pacer = owner.state.connection.settings.autoPrefetch ? new Pacer(this, owner.loop) : null;
        returns = new Returns(this);
    }

    boolean isCancelled() {
        return cancelled;
    }

    boolean isWanted() {
        return !cancelled && session.bare.isOpen();
    }

    boolean hasTimedOut() {
        return timedOut;
    }

    boolean hasLost(String tag) {
        return tag.equals(lostTag);
    }

    /** Returns false if the twin needs another probe. */
    boolean probeSucceeded() {
        if (doubts > 0) {
            doubts--;
            return false;
        }
        probedAt = System.nanoTime();
        session.requeueParked(account);
        if (session.ledger.takeOverdue(account)) {
            timeOut();
        } else {
            subscribe();
        }
        return true;
    }

    void probeFailed() {
        doubts = 0;
        session.ledger.ruleOutTimeout(account);
        session.releaseLater();
    }

    /** The work queue was there all along, so an overdue job made RabbitMQ cancel the twin. */
    private void timeOut() {
        session.quietly(() -> {
            if (isWanted()) {
                timedOut = true;
                cancel();
                owner.cancelForTimeout(session);
            }
        });
    }

    /** A new prefetch needs a new subscription. The old one serves until a probe has succeeded. */
    void replaceIfNeeded() {
        Daemons.POOL.execute(() -> session.quietly(() -> {
            if (subscribedTag == null || !isOutdated()) {
                return;
            }
            if (doubts == 0 && System.nanoTime() - probedAt < FRESH_PROBE) {
                subscribe();
            } else {
                owner.state.connection.subscribeLater(this);
            }
        }));
    }

    /** A new subscription frees the prefetch of the jobs that are set aside. */
    void replaceIfBlocked() {
        if (session.ledger.isBlocked(account, subscribedTag)) {
            replaceIfNeeded();
        }
    }

    private boolean isOutdated() {
        return prefetch() != account.twinPrefetch || session.ledger.isBlocked(account, subscribedTag);
    }

    private int prefetch() {
        return Settings.limit(account.prefetch, pacer == null ? 0 : pacer.limit());
    }

    private void subscribe() {
        session.quietly(() -> {
            String oldTag = subscribedTag;
            int prefetch = prefetch();
            if (!isWanted() || oldTag != null && !isOutdated() || !owner.state.allowsTwin(owner.call)) {
                return;
            }
            if (oldTag == null && pacer != null) {
                session.timeCalls(Trip.CALLS);
            }
            if (session.cancelsOnTimeout) {
                Strays.catchOn(session, owner.state);
            }
            session.usePrefetch(prefetch);
            account.twinPrefetch = prefetch;
            if (oldTag == null) {
                consume();
                owner.state.connection.reporter.watch(session);
                return;
            }
            session.withoutAcks(() -> {
                consume();
                session.bare.basicCancel(oldTag);
            });
        });
    }

    private void consume() {
        try {
            setTag(session.bare.basicConsume(route.work, false, TAG_PREFIX + UUID.randomUUID(), false, false,
                owner.call.arguments, this));
        } catch (IOException error) {
            if (session.bare.getConnection().isOpen()) {
                Warnings.once("refused", route.queue, "Cannot consume the work queue '" + route.work
                    + "', although its probe succeeded. The cause is: " + error.getCause());
            }
        }
    }

    private void setTag(String tag) {
        subscribedTag = tag;
        account.hasTwin = tag != null;
    }

    void cancel() {
        cancelled = true;
        session.quietly(() -> {
            String tag = subscribedTag;
            setTag(null);
            if (tag != null) {
                session.bare.basicCancel(tag);
            }
        });
    }

    @Override
    public void handleDelivery(String tag, Envelope envelope, AMQP.BasicProperties properties, byte[] body) {
        owner.receive(this, Facts.ofTwin(tag, envelope, properties), route.fromWorkQueue(envelope, properties, body));
    }

    /** The work queue was deleted, its node is down, or a job is overdue. The next probes tell which. */
    @Override
    public void handleCancel(String tag) {
        lostTag = tag;
        doubts = DOUBTED_PROBES;
        if (session.cancelsOnTimeout) {
            session.ledger.suspectTimeout(account);
        }
        session.quietly(() -> {
            setTag(tag.equals(subscribedTag) ? null : subscribedTag);
            session.cancelForgotten(tag);
        });
        owner.state.connection.subscribeLater(this);
    }
}
