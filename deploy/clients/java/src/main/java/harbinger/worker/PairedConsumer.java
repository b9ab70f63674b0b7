package harbinger.worker;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Delivery;
import com.rabbitmq.client.Envelope;
import java.io.IOException;
import java.util.function.LongConsumer;

/** The application's consumer of a listed queue. In each session it has a twin, and gets the jobs of both through the ledger. */
final class PairedConsumer extends SerialConsumer {
    final Loop loop = new Loop();
    private final int firstPrefetch;
    private volatile String consumerTag;
    private volatile Twin twin;
    private boolean cancelRequested;

    PairedConsumer(ChannelState state, ConsumeCall call, Route route, int prefetch) {
        super(state, call, route);
        firstPrefetch = prefetch;
    }

    @Override
    synchronized void subscribed(Session session, String tag) {
        if (twin != null && (twin.session == session || !session.bare.isOpen())) {
            return;
        }
        consumerTag = tag;
        int prefetch = twin == null ? firstPrefetch : state.connection.settings.limit(session.initialPrefetch);
        twin = new Twin(this, route, session, session.ledger.open(route.queue, prefetch));
        if (twin.pacer != null) {
            session.ledger.observe(twin.account, twin.pacer);
        }
        if (!cancelRequested) {
            twin.start();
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
    void cancelUnasked(Session session) throws IOException {
        state.forget(consumerTag, this);
        session.bare.basicCancel(consumerTag);
    }

    /**
     * Cancels the consumer beneath the client, which keeps its callbacks and its record for automatic recovery. The application
     * can still cancel it, because RabbitMQ also confirms that for an unknown tag. The caller holds the control lock.
     */
    void leaveIntake(Session session) throws IOException {
        Internals.call(session.bare, new AMQP.Basic.Cancel.Builder().consumerTag(consumerTag).build());
    }

    /** Undoes leaveIntake(). The client has forgotten the tag if RabbitMQ's own cancel still waits behind a handler. */
    void rejoinIntake(Session session, int prefetch) throws IOException {
        Strays.catchOn(session, state);
        session.usePrefetch(prefetch);
        Internals.call(session.bare, new AMQP.Basic.Consume.Builder().queue(route.queue).consumerTag(consumerTag)
            .noLocal(call.noLocal).arguments(call.arguments).build());
    }

    @Override
    public void handleDelivery(String tag, Envelope envelope, AMQP.BasicProperties properties, byte[] body) {
        if (route.isDead(envelope, properties)) {
            twin.session.rejectDead(this, envelope.getDeliveryTag());
        } else {
            receive(twin, new Facts(), route.fromIntake(envelope, properties, body));
        }
    }

    /** Takes a delivery from either queue. One from a closed channel is dropped, because RabbitMQ has requeued it. */
    void receive(Twin current, Facts facts, Delivery job) {
        Session session = current.session;
        long tag = job.getEnvelope().getDeliveryTag();
        if (session.isEarlier(tag) || !session.bare.isOpen()) {
            return;
        }
        LongConsumer handler = shownTag -> {
            Runnable call = () -> guard(session, consumerTag, "handleDelivery", () -> deliver(consumerTag, shownTag, job));
            if (current.pacer == null) {
                call.run();
            } else {
                current.pacer.handle(shownTag, call);
            }
        };
        AMQP.BasicProperties properties = job.getProperties();
        facts.redelivered = job.getEnvelope().isRedeliver();
        facts.messageId = properties.getMessageId() == null ? properties.getCorrelationId() : properties.getMessageId();
        session.dispatch(() -> {
            session.ledger.arrive(current.account, tag, facts, handler, System.nanoTime());
            if (facts.twinTag == null && current.isShort()) {
                current.shift.followLater();
            }
            current.returns.tend();
            session.refuseUnlessBusy();
            if (current.isCancelled()) {
                session.requeueExcess(current.account);
            }
        });
    }

    @Override
    public void handleCancelOk(String tag) {
        if (twin.hasEndedAsCancelled()) {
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
