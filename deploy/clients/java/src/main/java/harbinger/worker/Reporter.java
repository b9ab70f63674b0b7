package harbinger.worker;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import java.io.IOException;
import java.lang.management.ManagementFactory;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Collections;
import java.util.Deque;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.Callable;
import java.util.concurrent.TimeUnit;
import java.util.function.BooleanSupplier;

/**
 * Sends the reports of one connection over a second one, because RabbitMQ stops reading a publisher's acks during an alarm.
 * It also sends the worker's status. It starts with the first twin, and ends with the application's connection.
 * It is connected only while there are jobs or news, or the worker is kept for short jobs.
 */
final class Reporter {
    private static final int CAPACITY = 10_000;
    private static final int BATCH_DELAY_MS = 200;
    private static final int FIRST_RETRY_MS = 5000;
    private static final int LAST_RETRY_MS = 60_000;
    private static final int FLUSH_LIMIT_MS = 1000;
    private static final int STATUS_POLL_MS = 250;
    private static final String STATUS_EXPIRATION_MS = "5000";

    private final String exchange;
    private final boolean onlyShort;
    private final Callable<Connection> connector;
    private final Deque<Report> buffer = new ArrayDeque<>();
    private final Set<Session> sessions = new HashSet<>();
    /** The runs that have yet to tell the daemon of their end. */
    private final Set<Run> listed = new HashSet<>();
    /** Null before the first twin, and after finish(). */
    private Run run;
    private boolean finished;
    private boolean sending;
    private boolean exiting;
    /** Until then, an alarm costs no report and gets no warning. */
    private volatile boolean hasReported;

    Reporter(Settings settings, Callable<Connection> connector) {
        exchange = settings.reports;
        onlyShort = settings.onlyShort;
        this.connector = connector;
    }

    /** Never waits for the network. A full buffer drops its oldest report. */
    synchronized void add(Report report) {
        if (buffer.size() == CAPACITY) {
            buffer.remove();
        }
        buffer.add(report);
        hasReported = true;
        start();
        if (buffer.size() == 1) {
            notifyAll();
        }
    }

    /** Includes a channel in the status until it closes. */
    synchronized void watch(Session session) {
        sessions.removeIf(each -> !each.bare.isOpen());
        sessions.add(session);
        start();
        if (run != null) {
            run.hasNewTwin = true;
        }
    }

    private void start() {
        if (run == null && !finished) {
            run = new Run();
            run.start();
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
        await(() -> buffer.isEmpty() && !sending && listed.stream().noneMatch(Run::isLeaving), FLUSH_LIMIT_MS);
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

    /** After a failure, so that an idle worker does not retry for ever. */
    private synchronized void dropReports() {
        buffer.clear();
        notifyAll();
    }

    private synchronized void batchDone() {
        sending = false;
        notifyAll();
    }

    private synchronized List<Usage> usages(long now) {
        List<Usage> usages = new ArrayList<>();
        sessions.removeIf(session -> !session.bare.isOpen());
        sessions.forEach(session -> usages.addAll(session.ledger.usages(now)));
        return usages;
    }

    private synchronized void setListed(Run which, boolean isListed) {
        if (isListed) {
            listed.add(which);
        } else if (listed.remove(which)) {
            notifyAll();
        }
    }

    /** May wait for a name server. The suffix is random, because containers can share both a host name and a process id. */
    private static String workerName() {
        String suffix = "/" + UUID.randomUUID().toString().substring(0, 6);
        try {
            return ManagementFactory.getRuntimeMXBean().getName().replaceFirst("^(\\d+)@(.{0,64}).*", "$2:$1") + suffix;
        } catch (LinkageError | SecurityException unavailable) {
            return "java" + suffix;
        }
    }

    /** The sending thread, with its connection and its shutdown hook. */
    private final class Run {
        private final Thread hook = Daemons.newThread(Reporter.this::exit);
        private volatile boolean stopped;
        private volatile boolean hasNewTwin;
        private volatile Connection connection;
        private Channel channel;
        private int retryPauseMs;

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
            Status status = new Status(workerName(), onlyShort, System.nanoTime());
            await(() -> backlog() > 0 || isLeaving(), BATCH_DELAY_MS); // a worker that starts into a backlog does not rest
            while (!stopped && !Thread.currentThread().isInterrupted()) {
                if (hasNewTwin) {
                    hasNewTwin = false;
                    status.renew();
                }
                if (backlog() > 0) {
                    sendReports(status);
                }
                sendStatus(status);
                await(() -> stopped || backlog() > 0 || isLeaving() && status.isListed(), STATUS_POLL_MS);
            }
            setListed(this, false);
            disconnect();
        }

        private boolean isLeaving() {
            synchronized (Reporter.this) {
                return run != this || exiting;
            }
        }

        private void sendReports(Status status) {
            status.noteJob(System.nanoTime());
            try {
                connect();
                await(() -> isLeaving() || backlog() >= Report.MAX_BATCH_SIZE, BATCH_DELAY_MS);
                sendBatch();
                status.resume();
                retryPauseMs = 0;
            } catch (Exception error) {
                status.backOff(System.nanoTime());
                setListed(this, false);
                warn(error.getCause() == null ? error : error.getCause());
                dropReports();
                disconnect();
                retryPauseMs = Math.min(Math.max(2 * retryPauseMs, FIRST_RETRY_MS), LAST_RETRY_MS);
                await(() -> stopped, retryPauseMs);
            }
        }

        private void sendStatus(Status status) {
            long now = System.nanoTime();
            boolean leaving = isLeaving();
            if (!leaving && !status.isDue(now)) {
                return;
            }
            String text = status.take(leaving ? Collections.emptyList() : usages(now), now);
            if (text != null) {
                publishStatus(status, text);
            }
            if (!status.isActive(now) && backlog() == 0) {
                disconnect();
            }
        }

        /** A failure gets no warning, because the first report that meets it gives one. */
        private void publishStatus(Status status, String text) {
            setListed(this, true);
            try {
                connect();
                publish(new AMQP.BasicProperties.Builder().headers(Collections.singletonMap("x-harbinger-worker", text))
                    .expiration(STATUS_EXPIRATION_MS).build(), new byte[] {'[', ']'});
                status.resume();
            } catch (Exception error) {
                status.backOff(System.nanoTime());
                disconnect();
            }
            setListed(this, status.isListed());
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
         * The round trip after a message reveals a refusal. It also keeps the socket from filling during an alarm, which would
         * stall the I/O thread that NIO connections share.
         */
        private void publish(AMQP.BasicProperties properties, byte[] body) throws IOException {
            Internals.publish(channel, exchange, properties, body);
            Internals.setPrefetch(channel, 0);
        }

        private void sendBatch() throws IOException {
            byte[] batch = takeBatch();
            try {
                if (batch != null) {
                    publish(new AMQP.BasicProperties(), batch);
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
            if (!stopped && hasReported) {
                Warnings.once("reports", exchange, "Cannot send reports to the exchange '" + exchange
                    + "', and will keep trying. Jobs are not affected. The cause is: " + reason);
            }
        }
    }
}
