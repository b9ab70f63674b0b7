package harbinger.worker;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Consumer;
import com.rabbitmq.client.DefaultConsumer;
import com.rabbitmq.client.Envelope;
import java.io.IOException;

/**
 * The default consumer of a channel with a twin, on a RabbitMQ that cancels for a timeout. The client forgets the tag at once,
 * but RabbitMQ delivers to it again when the overdue job is settled. That can be before the twin hears of the cancel, which
 * waits for the handler. Without a default consumer, the client would close the connection. A channel also gets one when its
 * consumer rejoins the intake.
 */
final class Strays extends DefaultConsumer {
    private final Session session;
    private final ChannelState state;
    /** May be null. */
    private volatile Consumer applications;

    private Strays(Session session, ChannelState state) {
        super(session.bare);
        this.session = session;
        this.state = state;
        applications = session.bare.getDefaultConsumer();
    }

    /** The caller holds the session's control lock, as for setApplicationsDefault(). */
    static void catchOn(Session session, ChannelState state) {
        if (!(session.bare.getDefaultConsumer() instanceof Strays)) {
            session.bare.setDefaultConsumer(new Strays(session, state));
        }
    }

    static Consumer applicationsDefault(Channel channel) {
        Consumer current = channel.getDefaultConsumer();
        return current instanceof Strays ? ((Strays) current).applications : current;
    }

    static void setApplicationsDefault(Channel channel, Consumer consumer) {
        Consumer current = channel.getDefaultConsumer();
        if (current instanceof Strays) {
            ((Strays) current).applications = consumer;
        } else {
            channel.setDefaultConsumer(consumer);
        }
    }

    @Override
    public void handleDelivery(String tag, Envelope envelope, AMQP.BasicProperties properties, byte[] body) throws IOException {
        for (SerialConsumer consumer : state.consumers()) {
            Twin twin = consumer instanceof PairedConsumer ? ((PairedConsumer) consumer).twin() : null;
            if (twin != null && twin.hasLost(tag)) {
                twin.handleDelivery(tag, envelope, properties, body);
                return;
            }
        }
        Consumer own = applications;
        if (own == null || tag.startsWith(Twin.TAG_PREFIX)) {
            requeue(tag, envelope.getDeliveryTag());
        } else {
            long shownTag = session.ledger.passed(envelope.getDeliveryTag(), System.nanoTime());
            own.handleDelivery(tag, SerialConsumer.withTag(envelope, shownTag), properties, body);
        }
    }

    /** Its consumer has ended. In a transaction, only the end of the channel requeues a job without the application's commit. */
    private void requeue(String tag, long deliveryTag) {
        session.quietly(() -> {
            if (session.ledger.isTransactional()) {
                session.bare.abort(AMQP.REPLY_SUCCESS, "Unsolicited delivery");
            } else {
                session.cancelForgotten(tag);
                session.bare.basicReject(deliveryTag, true);
            }
        });
    }

    @Override
    public void handleCancel(String tag) throws IOException {
        Consumer own = applications;
        if (own != null && !tag.startsWith(Twin.TAG_PREFIX)) {
            own.handleCancel(tag);
        }
    }
}
