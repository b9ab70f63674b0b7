package harbinger.worker;

import com.rabbitmq.client.Connection;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;

/**
 * The connection that the probes for one of the application's connections share, while one is unanswered or a
 * {@link Lookout} counts. RabbitMQ closes a connection only after it has answered its probes, so on the application's own they
 * could delay close() by a minute.
 */
final class ProbeLink {
    private static final long RECONNECT_DELAY_NANOS = TimeUnit.SECONDS.toNanos(10);
    private static final int CLOSE_LIMIT_MS = 500;

    /** The application's connection, beneath automatic recovery. */
    final Connection served;
    private final Callable<Connection> connector;
    private volatile Connection own;
    private long reconnectAt = System.nanoTime();
    private int users;

    ProbeLink(Connection served, Callable<Connection> connector) {
        this.served = served;
        this.connector = connector;
        served.addShutdownListener(cause -> Daemons.POOL.execute(this::disconnect));
    }

    synchronized void acquire() {
        users++;
    }

    synchronized void release() {
        if (--users == 0) {
            disconnect();
        }
    }

    /** Returns the application's connection if another is refused, or if that one has closed and so ends the probe. */
    synchronized Connection connection() {
        if (!isConnected() && served.isOpen() && System.nanoTime() - reconnectAt >= 0) {
            try {
                own = connector.call();
            } catch (Exception refused) {
                reconnectAt = System.nanoTime() + RECONNECT_DELAY_NANOS;
            }
        }
        return isConnected() && served.isOpen() ? own : served;
    }

    private boolean isConnected() {
        return own != null && own.isOpen();
    }

    private void disconnect() {
        if (isConnected()) {
            own.abort(CLOSE_LIMIT_MS);
        }
    }
}
