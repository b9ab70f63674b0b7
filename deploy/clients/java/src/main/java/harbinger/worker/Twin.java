package harbinger.worker;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.DefaultConsumer;
import com.rabbitmq.client.Envelope;
import java.io.IOException;
import java.util.UUID;

/**
 * The hidden consumer of a work queue or its short queue, for one session. It uses the bare channel, so automatic recovery does
 * not record it: recovering it while the queue is missing would close the application's channel.
 */
final class Twin extends DefaultConsumer implements Search.Seeker {
    static final String TAG_PREFIX = "harbinger.";
    private static final String SHORT_TAG_PREFIX = TAG_PREFIX + "short.";

    final Route route;
    final Session session;
    final Account account;
    /** Null unless the prefetch is automatic. */
    final Pacer pacer;
    final Returns returns;
    final Search work;
    final Search shortQueue;
    /** Null unless the worker may take the short role. */
    final Shift shift;
    private final PairedConsumer owner;
    private volatile boolean cancelled;
    private volatile boolean endedAsCancelled;
    /** The search whose probes tell why RabbitMQ has cancelled the twin, or null. */
    private volatile Search suspect;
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
        work = new Search(route.work, this, this);
        shortQueue = new Search(route.shortQueue, this, this);
        shift = owner.state.connection.settings.onlyShort && route.allowsShortRole() ? new Shift(this, owner) : null;
    }

    /** Subscribes it in the background, as soon as a queue is usable. */
    void start() {
        if (shift == null) {
            work.start();
        } else {
            shift.start();
        }
    }

    void probeLater(Search search) {
        owner.state.connection.probeLater(search);
    }

    boolean isShort() {
        return isShortTag(subscribedTag);
    }

    boolean isOnWork() {
        String tag = subscribedTag;
        return tag != null && !isShortTag(tag);
    }

    private static boolean isShortTag(String tag) {
        return tag != null && tag.startsWith(SHORT_TAG_PREFIX);
    }

    boolean isCancelled() {
        return cancelled;
    }

    boolean isWanted() {
        return !cancelled && session.bare.isOpen();
    }

    boolean hasEndedAsCancelled() {
        return endedAsCancelled;
    }

    boolean hasLost(String tag) {
        return tag.equals(lostTag);
    }

    @Override
    public void usable(Search search) {
        if (suspect == search && !search.isDoubting()) {
            // The queue was there all along, so an overdue job made RabbitMQ cancel the twin.
            suspect = null;
            session.requeueParked(account);
            if (session.ledger.takeOverdue(account)) {
                endAsCancelled();
            }
        }
        session.quietly(() -> {
            if (!search.isDoubting() && (search == work ? shift == null || shift.allowsWork() : isShort())) {
                subscribe(search);
            }
        });
        tellShift();
    }

    @Override
    public void refused(Search search, Prober.Problem problem) {
        if (suspect == search) {
            suspect = null;
            session.ledger.ruleOutTimeout(account);
            session.releaseLater();
        }
        if (search == work) {
            Warnings.once(problem.text, route.queue, "The work queue '" + route.work + "' " + problem.text + ". The jobs of '"
                + route.queue + "' are not ordered until that changes.");
        } else if (problem == Prober.Problem.FORBIDDEN) { // older RabbitMQs check no permission for a passive declare
            Lookout.warnForbidden(route, search.queue);
        }
        tellShift();
    }

    private void tellShift() {
        if (shift != null) {
            shift.followLater();
        }
    }

    /** Ends the application's consumer, and tells it as if RabbitMQ had done so. */
    void endAsCancelled() {
        session.quietly(() -> {
            if (isWanted()) {
                endedAsCancelled = true;
                cancel();
                owner.cancelUnasked(session);
            }
        });
    }

    /** A new prefetch needs a new subscription. The old one serves until a probe has succeeded. */
    void replaceIfNeeded() {
        Daemons.POOL.execute(() -> session.quietly(() -> {
            if (subscribedTag == null || !isOutdated()) {
                return;
            }
            Search search = isShort() ? shortQueue : work;
            if (search.isFresh()) {
                subscribe(search);
            } else {
                search.start();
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

    /** Takes a search whose probe has succeeded. The caller holds the control lock, as for unsubscribe(). */
    void subscribe(Search search) throws IOException {
        String oldTag = subscribedTag;
        int prefetch = prefetch();
        boolean isReplacement = search == work ? isOnWork() : isShort();
        if (!isWanted() || isReplacement && !isOutdated() || !owner.state.allowsTwin(owner.call)) {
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
            consume(search);
        } else {
            session.withoutAcks(() -> {
                consume(search);
                session.bare.basicCancel(oldTag);
            });
        }
        if (!isReplacement) {
            owner.state.connection.reporter.watch(session);
        }
    }

    private void consume(Search search) {
        String tag = (search == work ? TAG_PREFIX : SHORT_TAG_PREFIX) + UUID.randomUUID();
        try {
            setTag(session.bare.basicConsume(search.queue, false, tag, false, false, owner.call.arguments, this));
        } catch (IOException error) {
            if (session.bare.getConnection().isOpen()) {
                Warnings.once("refused", route.queue, "Cannot consume the work queue '" + search.queue
                    + "', although its probe succeeded. The cause is: " + error.getCause());
            }
        }
    }

    private void setTag(String tag) {
        subscribedTag = tag;
        account.hasTwin = tag != null;
        account.isShort = isShortTag(tag);
    }

    void cancel() {
        cancelled = true;
        session.quietly(this::unsubscribe);
    }

    void unsubscribe() throws IOException {
        String tag = subscribedTag;
        setTag(null);
        if (tag != null) {
            session.bare.basicCancel(tag);
        }
    }

    @Override
    public void handleDelivery(String tag, Envelope envelope, AMQP.BasicProperties properties, byte[] body) {
        Facts facts = Facts.ofTwin(tag, envelope, properties, isShortTag(tag));
        owner.receive(this, facts, route.fromWorkQueue(envelope, properties, body));
    }

    /** The queue was deleted, its node is down, or a job is overdue. The next probes tell which. */
    @Override
    public void handleCancel(String tag) {
        lostTag = tag;
        Search search = isShortTag(tag) ? shortQueue : work;
        if (session.cancelsOnTimeout) {
            session.ledger.suspectTimeout(account);
        }
        search.doubt();
        suspect = search;
        session.quietly(() -> {
            if (search == shortQueue) {
                shift.lose();
            }
            setTag(tag.equals(subscribedTag) ? null : subscribedTag);
            session.cancelForgotten(tag);
        });
        tellShift();
    }
}
