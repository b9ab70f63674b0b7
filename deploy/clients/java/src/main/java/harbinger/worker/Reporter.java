package harbinger.worker;

import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import java.io.IOException;
import java.util.ArrayDeque;
import java.util.Deque;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;

/**
 * Sends the reports of one connection over a second one, because RabbitMQ stops reading a publisher's acks during an alarm.
 * Its thread and connection start with the first report, and end with the application's connection.
 */
final class Reporter {
    private static final int CAPACITY = 10_000;
    private static final int BATCH_DELAY_MS = 200;
    private static final int RETRY_DELAY_MS = 2000;
    private static final int FLUSH_LIMIT_MS = 1000;

    private final String exchange;
    private final Callable<Connection> connector;
    private final Deque<Report> buffer = new ArrayDeque<>();
    /** Null before the first report, and after finish(). */
    private Run run;
    private boolean finished;
    private boolean sending;
    private boolean exiting;

    Reporter(String exchange, Callable<Connection> connector) {
        this.exchange = exchange;
        this.connector = connector;
    }

    /** Never waits for the network. A full buffer drops its oldest report. */
    synchronized void add(Report report) {
        if (buffer.size() == CAPACITY) {
            buffer.remove();
        }
        buffer.add(report);
        if (run == null && !finished) {
            run = new Run();
            run.start();
        } else if (buffer.size() == 1) {
            notifyAll();
        }
    }

    /** The application's connection has closed. Sends the last reports and disconnects, in the background. */
    synchronized void finish() {
        finished = true;
        if (run != null) {
            Daemons.POOL.execute(run::stop);
            run = null;
            notifyAll();
        }
    }

    /** The application's connection has recovered. */
    synchronized void resume() {
        finished = false;
    }

    /** An application may finish its jobs in a shutdown hook, after the reporter's own hook has ended. */
    synchronized void flushIfExiting() {
        if (exiting) {
            flush();
        }
    }

    private synchronized void exit() {
        exiting = true;
        notifyAll();
        flush();
    }

    private void flush() {
        await(() -> buffer.isEmpty() && !sending, FLUSH_LIMIT_MS);
    }

    private synchronized void await(BooleanSupplier condition, int limitMs) {
        long deadline = System.nanoTime() + TimeUnit.MILLISECONDS.toNanos(limitMs);
        try {
            while (!condition.getAsBoolean() && deadline - System.nanoTime() > 0) {
                TimeUnit.NANOSECONDS.timedWait(this, deadline - System.nanoTime());
            }
        } catch (InterruptedException interrupt) {
            Thread.currentThread().interrupt();
        }
    }

    synchronized int backlog() {
        return buffer.size();
    }

    private synchronized byte[] takeBatch() {
        sending = !buffer.isEmpty();
        return sending ? Report.takeBatch(buffer, System.nanoTime()) : null;
    }

    private synchronized void batchDone() {
        sending = false;
        notifyAll();
    }

    /** The sending thread, with its connection and its shutdown hook. */
    private final class Run {
        private final Thread hook = Daemons.newThread(Reporter.this::exit);
        private volatile boolean stopped;
        private volatile Connection connection;
        private Channel channel;

        void start() {
            try {
                Runtime.getRuntime().addShutdownHook(hook);
            } catch (IllegalStateException alreadyExiting) {
                exiting = true;
            }
            Daemons.POOL.execute(this::loop);
        }

        /** Runs on another thread than loop(), which an alarm may have blocked. */
        void stop() {
            flush();
            stopped = true;
            batchDone();
            disconnect();
            try {
                Runtime.getRuntime().removeShutdownHook(hook);
            } catch (IllegalStateException ignored) {
                // The hook is already running.
            }
        }

        private void loop() {
            while (!stopped && !Thread.currentThread().isInterrupted()) {
                try {
                    connect();
                    await(() -> run != this || exiting || backlog() >= Report.MAX_BATCH_SIZE, BATCH_DELAY_MS);
                    sendBatch();
                } catch (Exception error) {
                    warn(error.getCause() == null ? error : error.getCause());
                    await(() -> stopped, RETRY_DELAY_MS);
                }
                await(() -> stopped || backlog() > 0, Integer.MAX_VALUE);
            }
            disconnect();
        }

        private void connect() throws Exception {
            if (connection == null || !connection.isOpen()) {
                connection = connector.call();
                connection.addBlockedListener(reason -> warn("RabbitMQ blocks publishers: " + reason), () -> { });
            }
            if (channel == null || !channel.isOpen()) {
                channel = connection.createChannel();
            }
        }

        /**
         * The round trip after a batch reveals a refusal. It also keeps the socket from filling during an alarm, which would
         * stall the I/O thread that NIO connections share.
         */
        private void sendBatch() throws IOException {
            byte[] batch = takeBatch();
            try {
                if (batch != null) {
                    channel.basicPublish(exchange, "", null, batch);
                    channel.basicQos(0);
                }
            } finally {
                batchDone();
            }
        }

        private void disconnect() {
            Connection current = connection;
            if (current != null && current.isOpen()) {
                current.abort(FLUSH_LIMIT_MS);
            }
        }

        private void warn(Object reason) {
            if (!stopped) {
                Warnings.once("reports", exchange, "Cannot send reports to the exchange '" + exchange
                    + "', and will keep trying. Jobs are not affected. The cause is: " + reason);
            }
        }
    }
}
