package harbinger.worker;

import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Recoverable;
import com.rabbitmq.client.RecoveryListener;
import java.io.IOException;
import java.util.Collection;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/** What outlasts the automatic recovery of a channel: its consumers, and the prefetch that the application asked for. */
final class ChannelState implements RecoveryListener {
    final WrappedConnection connection;
    private final Channel channel;
    private final Map<String, SerialConsumer> consumers = new ConcurrentHashMap<>();
    private volatile int askedPrefetch;
    private volatile boolean globalPrefetch;
    private Session session;

    ChannelState(WrappedConnection connection, Channel channel) {
        this.connection = connection;
        this.channel = channel;
        session = new Session(this, Internals.bare(channel), new Ledger(), 0);
        if (channel instanceof Recoverable) {
            ((Recoverable) channel).addRecoveryListener(this);
        }
    }

    synchronized Session session() {
        Channel bare = Internals.bare(channel);
        if (session.bare != bare) {
            session = new Session(this, bare, session.ledger.successor(), askedPrefetch);
        }
        return session;
    }

    /** The caller holds the session's control lock, as for cancel() and setPrefetch(). */
    String consume(Session current, ConsumeCall call) throws IOException {
        String work = connection.settings.workQueues.get(call.queue);
        boolean paired = work != null && allowsTwin(call);
        int prefetch = paired ? connection.settings.limit(askedPrefetch) : askedPrefetch;
        Route route = work == null ? null : new Route(call.queue, work);
        SerialConsumer consumer = paired
            ? new PairedConsumer(this, call, route, prefetch) : new SerialConsumer(this, call, route);
        current.usePrefetch(prefetch);
        String tag = channel.basicConsume(call.queue, call.autoAck, call.tag, call.noLocal, call.exclusive,
            call.arguments, consumer);
        consumers.put(tag, consumer);
        ConsumedQueues.OF_PROCESS.add(call.queue, connection.settings);
        consumer.subscribed(current, tag);
        return tag;
    }

    void cancel(String tag) throws IOException {
        SerialConsumer consumer = tag == null ? null : consumers.remove(tag);
        if (consumer == null) {
            channel.basicCancel(tag);
            return;
        }
        consumer.beforeCancel();
        channel.basicCancel(tag);
        consumer.afterCancel();
    }

    boolean hasGlobalPrefetch() {
        return globalPrefetch;
    }

    Collection<SerialConsumer> consumers() {
        return consumers.values();
    }

    void forget(String tag, SerialConsumer consumer) {
        consumers.remove(tag, consumer);
    }

    void setPrefetch(Session current, int size, int count, boolean global) throws IOException {
        if (global) {
            if (count != 0) {
                endShortRoles(current);
            }
            current.usePrefetch(askedPrefetch); // restoring it later would make RabbitMQ lift the global prefetch
            channel.basicQos(size, count, true);
            globalPrefetch = count != 0;
        } else {
            channel.basicQos(size, count, false);
            askedPrefetch = count;
            current.prefetchSent(count);
        }
    }

    private void endShortRoles(Session current) {
        for (SerialConsumer consumer : consumers.values()) {
            Twin twin = consumer instanceof PairedConsumer ? ((PairedConsumer) consumer).twin() : null;
            if (twin != null && twin.shift != null && twin.session == current) {
                current.quietly(twin.shift::giveUp);
            }
        }
    }

    /** A quorum queue refuses a consumer under a global prefetch by closing the connection, and a probe cannot foresee that. */
    boolean allowsTwin(ConsumeCall call) {
        String obstacle = globalPrefetch ? "its channel has a global prefetch" : call.obstacle();
        if (obstacle != null) {
            Warnings.unordered(call.queue, obstacle);
        }
        return obstacle == null;
    }

    @Override
    public void handleRecoveryStarted(Recoverable recoverable) {
        session();
    }

    /**
     * The client is about to recover all consumers with one prefetch. It can be the limit only if that applies to all of them.
     * Otherwise the ledger still holds back what the intake delivers beyond the limit.
     */
    @Override
    public void handleRecovery(Recoverable recoverable) {
        if (globalPrefetch || consumers.isEmpty() || !consumers.values().stream().allMatch(PairedConsumer.class::isInstance)) {
            return;
        }
        Session current = session();
        current.quietly(() -> current.usePrefetch(connection.settings.limit(askedPrefetch)));
    }
}
