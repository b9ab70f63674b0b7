package harbinger.worker;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Delivery;
import com.rabbitmq.client.Envelope;
import java.io.IOException;
import java.util.function.LongConsumer;

/** The application's consumer of a listed queue. In each session it has a twin, and gets the jobs of both through the ledger. */
final class PairedConsumer extends SerialConsumer {
    private final int firstPrefetch;
    private final Thread subscriber = Thread.currentThread();
    private volatile Thread handlerThread;
    private volatile long handledTag;
    private volatile String consumerTag;
    private volatile Twin twin;
    private boolean cancelRequested;

    PairedConsumer(ChannelState state, ConsumeCall call, Route route, int prefetch) {
        super(state, call, route);
        firstPrefetch = prefetch;
    }

    /** Returns where the calling thread is settling this job. */
    Pace.Site site(long tag) {
        if (Thread.currentThread() == handlerThread && tag == handledTag) {
            return Pace.Site.HANDLER;
        }
        return Thread.currentThread() == subscriber ? Pace.Site.LOOP : Pace.Site.ELSEWHERE;
    }

    @Override
    synchronized void subscribed(Session session, String tag) {
        if (twin != null && (twin.session == session || !session.bare.isOpen())) {
            return;
        }
        consumerTag = tag;
        int prefetch = twin == null ? firstPrefetch : state.connection.settings.limit(session.initialPrefetch);
        twin = new Twin(this, route, session, session.ledger.open(route.queue, prefetch));
        if (state.connection.settings.autoPrefetch) {
            session.ledger.observe(twin.account, twin);
        }
        if (!cancelRequested) {
            state.connection.subscribeLater(twin);
        }
    }

    /** The twin goes first, so that its last deliveries precede the application's cancel-ok. */
    @Override
    void beforeCancel() {
        synchronized (this) {
            cancelRequested = true;
        }
        twin.cancel();
    }

    @Override
    void afterCancel() {
        Twin current = twin;
        current.session.ledger.cancel(current.account);
        current.session.requeueExcess(current.account);
    }

    Twin twin() {
        return twin;
    }

    /** Automatic recovery keeps its record of the consumer, as after a cancel by RabbitMQ. The caller holds the control lock. */
    void cancelForTimeout(Session session) throws IOException {
        state.forget(consumerTag, this);
        session.bare.basicCancel(consumerTag);
    }

    @Override
    public void handleDelivery(String tag, Envelope envelope, AMQP.BasicProperties properties, byte[] body) {
        if (route.isDead(envelope, properties)) {
            twin.session.rejectDead(this, envelope.getDeliveryTag());
        } else {
            receive(twin, false, null, route.fromIntake(envelope, properties, body));
        }
    }

    /** Takes a delivery from either queue. One from a closed channel is dropped, because RabbitMQ has requeued it. */
    void receive(Twin current, boolean fromTwin, String id, Delivery job) {
        Session session = current.session;
        long tag = job.getEnvelope().getDeliveryTag();
        if (session.isEarlier(tag) || !session.bare.isOpen()) {
            return;
        }
        LongConsumer handler = shownTag -> {
            handledTag = tag;
            handlerThread = Thread.currentThread();
            guard(session, consumerTag, "handleDelivery", () -> deliver(consumerTag, shownTag, job));
            handlerThread = null;
        };
        AMQP.BasicProperties properties = job.getProperties();
        String messageId = properties.getMessageId() == null ? properties.getCorrelationId() : properties.getMessageId();
        session.dispatch(() -> {
            session.ledger.arrive(current.account, tag, fromTwin, id, messageId, handler);
            if (current.isCancelled()) {
                session.requeueExcess(current.account);
            }
        });
    }

    @Override
    public void handleCancelOk(String tag) {
        if (twin.hasTimedOut()) {
            handleCancel(tag);
            return;
        }
        end();
        super.handleCancelOk(tag);
    }

    @Override
    public void handleCancel(String tag) {
        end();
        super.handleCancel(tag);
    }

    @Override
    public void handleRecoverOk(String tag) {
        Twin current = twin;
        current.session.ledger.resume(current.account);
        super.handleRecoverOk(tag);
    }

    /** Hands over or requeues every job, before the application learns that its consumer has ended. */
    private void end() {
        Twin current = twin;
        current.cancel();
        current.session.dispatch(this::afterCancel);
        current.session.ledger.close(current.account);
    }
}
