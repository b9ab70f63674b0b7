package harbinger.worker;

import com.rabbitmq.client.AddressResolver;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import java.io.IOException;
import java.util.Objects;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.TimeoutException;

/**
 * A {@link ConnectionFactory} whose consumers get their jobs in the order that Harbinger's sidecar gives them.
 *
 * <p>Use it in place of {@code new ConnectionFactory()}, and configure it in the same way, or {@link #wrap} a factory that
 * a framework has configured. It reads four environment variables:
 *
 * <dl>
 * <dt>{@code HARBINGER_WORKER_QUEUES}</dt>
 * <dd>Comma-separated {@code QUEUE} or {@code QUEUE=WORK}. The default work queue is {@code harbinger.work.QUEUE}.
 *     Without queues, the factory returns plain connections.</dd>
 * <dt>{@code HARBINGER_WORKER_PREFETCH}</dt>
 * <dd>An optional prefetch limit for the consumers of those queues, or {@code auto} for one that follows the jobs.</dd>
 * <dt>{@code HARBINGER_WORKER_REPORTS}</dt>
 * <dd>The exchange for the jobs' durations, by default {@code harbinger.reports}.</dd>
 * <dt>{@code HARBINGER_WORKER_ONLY}</dt>
 * <dd>With the value {@code short}, the worker is kept for the jobs that are predicted to be short.</dd>
 * </dl>
 *
 * <p>Connections and channels implement the same interfaces as the client's own, such as
 * {@link com.rabbitmq.client.Recoverable}, but cannot be cast to the classes in {@code com.rabbitmq.client.impl}.
 * Warnings go to the {@code java.util.logging} logger {@code harbinger.worker}.
 */
public class HarbingerConnectionFactory extends ConnectionFactory {
    /** A twin must not wait for the default of a minute because one of the addresses is dead. */
    private static final int PROBE_CONNECT_TIMEOUT_MS = 3000;

    private final Settings settings;

    /**
     * Creates a factory with the client's defaults, and reads the environment variables.
     *
     * @throws IllegalArgumentException if a variable has an invalid value
     */
    public HarbingerConnectionFactory() {
        this(new Settings(System.getenv()));
    }

    HarbingerConnectionFactory(Settings settings) {
        this.settings = settings;
    }

    /**
     * Returns a factory that connects through the given one, with all its settings, such as TLS and a credentials provider.
     * Later calls of a setter, on either of the two, apply to the next connection.
     *
     * @param factory the configured factory, whose own connections stay plain
     * @return the wrapper, or the factory itself if no queues are listed or it is a {@code HarbingerConnectionFactory}
     * @throws IllegalArgumentException if a variable has an invalid value
     */
    public static ConnectionFactory wrap(ConnectionFactory factory) {
        return wrap(factory, new Settings(System.getenv()));
    }

    static ConnectionFactory wrap(ConnectionFactory factory, Settings settings) {
        Objects.requireNonNull(factory, "factory");
        if (settings.workQueues.isEmpty() || factory instanceof HarbingerConnectionFactory) {
            return factory;
        }
        try {
            return new WrappedFactory(factory, settings);
        } catch (RuntimeException inaccessible) {
            Warnings.unordered(String.join(", ", settings.workQueues.keySet()),
                "the settings of the connection factory cannot be read: " + inaccessible);
            return factory;
        }
    }

    // Every other overload of newConnection() calls this one.
    @Override
    public Connection newConnection(ExecutorService executor, AddressResolver addresses, String name)
            throws IOException, TimeoutException {
        Connection connection = connectPlainly(executor, addresses, name);
        if (settings.workQueues.isEmpty()) {
            return connection;
        }
        if (!Internals.areRecognised()) {
            Warnings.unordered(String.join(", ", settings.workQueues.keySet()), "this version of amqp-client is not supported");
            return connection;
        }
        HarbingerConnectionFactory forReports = (HarbingerConnectionFactory) clone();
        HarbingerConnectionFactory forProbes = (HarbingerConnectionFactory) clone();
        forProbes.setConnectionTimeout(PROBE_CONNECT_TIMEOUT_MS);
        Reporter reporter = new Reporter(settings, () -> forReports.connectQuietly(addresses, "harbinger-reports"));
        return new WrappedConnection(connection, settings, reporter,
            () -> forProbes.connectQuietly(addresses, "harbinger-probes"), executor == null ? Daemons.POOL : executor).proxy();
    }

    /** Called on a copy of the factory. It keeps the login and the transport, because each transport has its own TLS settings. */
    private Connection connectQuietly(AddressResolver addresses, String name) throws IOException, TimeoutException {
        setAutomaticRecoveryEnabled(false);
        setThreadFactory(Daemons::newThread);
        setHeartbeatExecutor(null);
        setShutdownExecutor(null);
        setMetricsCollector(null);
        setChannelRpcTimeout(0); // wait for the end of an alarm instead of reconnecting
        setExceptionHandler(Internals.silentExceptionHandler());
        return connectPlainly(null, addresses, name);
    }

    Connection connectPlainly(ExecutorService executor, AddressResolver addresses, String name)
            throws IOException, TimeoutException {
        return super.newConnection(executor, addresses, name);
    }
}
