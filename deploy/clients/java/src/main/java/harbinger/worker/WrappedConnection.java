package harbinger.worker;

import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.Recoverable;
import com.rabbitmq.client.RecoveryListener;
import java.lang.reflect.Method;
import java.util.HashMap;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.Callable;
import java.util.concurrent.Executor;

/** One of the application's connections. It wraps new channels, and holds what they share. */
final class WrappedConnection extends Wrapper<Connection> implements RecoveryListener {
    final Settings settings;
    final Reporter reporter;
    /** Runs the handler for a job that was held back. It is the application's own, if it has given the client one. */
    final Executor executor;
    private final Map<String, Prober> probers = new HashMap<>();
    private final Map<String, Lookout> lookouts = new HashMap<>();
    private final Callable<Connection> probeConnector;
    private ProbeLink link;
    private boolean recovering;

    WrappedConnection(Connection connection, Settings settings, Reporter reporter, Callable<Connection> probeConnector,
            Executor executor) {
        super(Connection.class, connection);
        this.settings = settings;
        this.reporter = reporter;
        this.probeConnector = probeConnector;
        this.executor = executor;
        connection.addShutdownListener(cause -> reporter.finish());
        if (connection instanceof Recoverable) {
            ((Recoverable) connection).addRecoveryListener(this);
        }
    }

    @Override
    Object intercept(Method method, Object[] args) throws Throwable {
        Object result = forward(method, args);
        switch (method.getName()) {
            case "createChannel":
                return result == null ? null : wrap(result);
            case "openChannel":
                return ((Optional<?>) result).map(this::wrap);
            case "close":
            case "abort":
                reporter.flushIfExiting();
                return result;
            default:
                return result;
        }
    }

    private Channel wrap(Object channel) {
        return new WrappedChannel((Channel) channel, new ChannelState(this, (Channel) channel)).proxy();
    }

    /** Probes in the background, until the search's queue is usable. */
    synchronized void probeLater(Search search) {
        if (!linkFor(search.twin)) {
            return;
        }
        Prober prober = probers.compute(search.queue,
            (queue, known) -> known != null && known.link == link ? known : new Prober(link, queue));
        prober.add(search);
        if (!recovering) {
            prober.start();
        }
    }

    /** Returns the lookout that informs the shift from now on, or null if the twin's connection has closed. */
    synchronized Lookout watch(Shift shift, Twin twin) {
        if (!linkFor(twin)) {
            return null;
        }
        Lookout lookout = lookouts.get(twin.route.queue);
        if (lookout == null || lookout.link != link || !lookout.add(shift)) {
            lookout = new Lookout(link, twin.route);
            lookout.add(shift);
            lookouts.put(twin.route.queue, lookout);
        }
        return lookout;
    }

    /** Makes the link serve the twin's connection, and returns false if that has closed. */
    private boolean linkFor(Twin twin) {
        Connection bare = twin.session.bare.getConnection();
        if (!bare.isOpen()) {
            return false;
        }
        if (link == null || link.served != bare) {
            link = new ProbeLink(bare, probeConnector);
        }
        return true;
    }

    /** Twins wait for the end of a recovery, because a consumer that is recovered meanwhile could get a twin's prefetch. */
    @Override
    public synchronized void handleRecoveryStarted(Recoverable recoverable) {
        recovering = true;
    }

    @Override
    public synchronized void handleRecovery(Recoverable recoverable) {
        recovering = false;
        reporter.resume();
        probers.values().forEach(Prober::start);
    }
}
