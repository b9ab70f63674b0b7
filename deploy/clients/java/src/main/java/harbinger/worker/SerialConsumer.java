package harbinger.worker;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Consumer;
import com.rabbitmq.client.Delivery;
import com.rabbitmq.client.Envelope;
import com.rabbitmq.client.ShutdownSignalException;
import java.io.IOException;

/**
 * Passes a consumer's callbacks on. Even a consumer without a twin needs this, because a listed queue may share its
 * channel: the callbacks of both must stay serial, and a multiple ack covers the jobs of both.
 */
class SerialConsumer implements Consumer {
    final ChannelState state;
    final ConsumeCall call;
    /** Null unless the queue is listed. */
    final Route route;

    SerialConsumer(ChannelState state, ConsumeCall call, Route route) {
        this.state = state;
        this.call = call;
        this.route = route;
    }

    /** RabbitMQ has accepted the consumer. This may be called twice for one session. */
    void subscribed(Session session, String tag) { }

    void beforeCancel() { }

    void afterCancel() { }

    @Override
    public void handleConsumeOk(String tag) {
        subscribed(state.session(), tag);
        dispatch(tag, "handleConsumeOk", () -> call.consumer.handleConsumeOk(tag));
    }

    @Override
    public void handleDelivery(String tag, Envelope envelope, AMQP.BasicProperties properties, byte[] body) throws IOException {
        Session session = state.session();
        // A dead job that was acked automatically cannot be rejected. Hiding it would lose it, so the application gets it.
        if (route != null && !call.autoAck && route.isDead(envelope, properties)) {
            session.rejectDead(this, envelope.getDeliveryTag());
            return;
        }
        Delivery job = route == null ? new Delivery(envelope, properties, body) : route.fromIntake(envelope, properties, body);
        long deliveryTag = envelope.getDeliveryTag();
        if (session.isEarlier(deliveryTag)) {
            deliver(tag, deliveryTag, job);
            return;
        }
        session.dispatch(() -> {
            long shownTag = call.autoAck ? deliveryTag : session.ledger.passed(deliveryTag, System.nanoTime());
            guard(session, tag, "handleDelivery", () -> deliver(tag, shownTag, job));
        });
    }

    final void deliver(String tag, long shownTag, Delivery job) throws IOException {
        call.consumer.handleDelivery(tag, withTag(job.getEnvelope(), shownTag), job.getProperties(), job.getBody());
    }

    static Envelope withTag(Envelope envelope, long tag) {
        return tag == envelope.getDeliveryTag() ? envelope
            : new Envelope(tag, envelope.isRedeliver(), envelope.getExchange(), envelope.getRoutingKey());
    }

    @Override
    public void handleCancelOk(String tag) {
        dispatch(tag, "handleCancelOk", () -> call.consumer.handleCancelOk(tag));
    }

    @Override
    public void handleCancel(String tag) {
        state.forget(tag, this);
        dispatch(tag, "handleCancel", () -> call.consumer.handleCancel(tag));
    }

    @Override
    public void handleRecoverOk(String tag) {
        state.session().recovered(this);
        dispatch(tag, "handleRecoverOk", () -> call.consumer.handleRecoverOk(tag));
    }

    @Override
    public void handleShutdownSignal(String tag, ShutdownSignalException signal) {
        dispatch(tag, "handleShutdownSignal", () -> call.consumer.handleShutdownSignal(tag, signal));
    }

    private void dispatch(String tag, String name, Session.Action callback) {
        Session session = state.session();
        session.dispatch(() -> guard(session, tag, name, callback));
    }

    /** Treats an exception as the client does. The channel is wrapped, because an exception handler may reject the job. */
    final void guard(Session session, String tag, String name, Session.Action callback) {
        try {
            callback.run();
        } catch (Throwable error) {
            Channel channel = new WrappedChannel(session.bare, state).proxy();
            session.bare.getConnection().getExceptionHandler().handleConsumerException(channel, error, call.consumer, tag, name);
        }
    }
}
