package harbinger.worker;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.DefaultConsumer;
import com.rabbitmq.client.ShutdownSignalException;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.TimeUnit;

/**
 * Waits until a work queue is usable, and then subscribes the twins of one connection. A refused consumer closes its channel, so
 * the probe has its own. It also has its own thread, because RabbitMQ can take a minute to answer while the queue's node is down.
 */
final class Prober {
    /** RabbitMQ checks the permission (403) and the queue (404) before the arguments (406), so a probe never takes a job. */
    private static final Map<String, Object> INVALID_ARGUMENTS = Collections.singletonMap("x-priority", "harbinger-probe");
    /** Probes become rarer, because each takes a connection and leaves lines in RabbitMQ's log. */
    private static final int WAIT_PER_PAUSE = 6;
    private static final long MIN_PAUSE = TimeUnit.SECONDS.toNanos(1);
    private static final long MAX_PAUSE = TimeUnit.SECONDS.toNanos(30);
    private static final int MAX_CHANNEL = 65_535;

    final ProbeLink link;
    private final Route route;
    private final Set<Twin> waiting = new LinkedHashSet<>();
    private boolean running;

    Prober(ProbeLink link, Route route) {
        this.link = link;
        this.route = route;
    }

    synchronized void add(Twin twin) {
        waiting.add(twin);
    }

    synchronized void start() {
        if (!running) {
            running = true;
            Daemons.POOL.execute(this::run);
        }
    }

    /** A probe counts only for the twins that waited before it began: a later one may have seen the queue vanish. */
    private synchronized List<Twin> takeWaiting() {
        List<Twin> twins = new ArrayList<>(waiting);
        waiting.clear();
        twins.removeIf(twin -> !twin.isWanted());
        running = !twins.isEmpty();
        return twins;
    }

    private void run() {
        long failingSince = System.nanoTime();
        for (List<Twin> twins = takeWaiting(); !twins.isEmpty(); twins = takeWaiting()) {
            String problem = probeFor(twins);
            if (problem == null) {
                failingSince = System.nanoTime();
            }
            if (twins.isEmpty()) {
                continue;
            }
            twins.forEach(this::add);
            if (problem != null && link.served.isOpen()) {
                Warnings.once(problem, route.queue, "The work queue '" + route.work + "' " + problem + ". The jobs of '"
                    + route.queue + "' are not ordered until that changes.");
            }
            try {
                long pause = (System.nanoTime() - failingSince) / WAIT_PER_PAUSE;
                TimeUnit.NANOSECONDS.sleep(Math.min(Math.max(pause, MIN_PAUSE), MAX_PAUSE));
            } catch (InterruptedException stop) {
                Thread.currentThread().interrupt();
                return;
            }
        }
    }

    /** Removes the twins that need no further probe, and returns the result of probe(). */
    private String probeFor(List<Twin> twins) {
        link.acquire();
        try {
            String problem = probe();
            if (problem == null) {
                twins.removeIf(Twin::probeSucceeded);
            } else {
                twins.forEach(Twin::probeFailed);
            }
            return problem;
        } finally {
            link.release();
        }
    }

    /** Returns what is wrong with the work queue, or null if it is usable. */
    private String probe() {
        try {
            Channel channel = openChannel(link.connection());
            if (channel == null) {
                return "cannot be probed, because the connection has no free channel";
            }
            try {
                channel.setDefaultConsumer(new DefaultConsumer(channel)); // in case a broker accepts the consumer
                // Only the declare asks the queue, and so notices that its node is down.
                declare(channel, route.work);
                Internals.call(channel, new AMQP.Basic.Consume.Builder().queue(route.work).arguments(INVALID_ARGUMENTS).build());
                return null;
            } finally {
                close(channel);
            }
        } catch (IOException | RuntimeException error) {
            switch (replyCode(error)) {
                case AMQP.PRECONDITION_FAILED:
                    return null;
                case AMQP.ACCESS_REFUSED:
                    return "is forbidden: the user needs permission to read it";
                default:
                    return "is missing or unavailable";
            }
        }
    }

    /** Returns how many jobs wait in the queue, or {@link Aside#UNKNOWN}. It blocks, and takes a spare channel. */
    static int count(Connection connection, String queue) {
        try {
            Channel channel = openChannel(connection);
            if (channel == null) {
                return Aside.UNKNOWN;
            }
            try {
                AMQP.Queue.DeclareOk reply = declare(channel, queue); // a busy quorum queue answers with zeros
                return reply.getConsumerCount() > 0 ? reply.getMessageCount() : Aside.UNKNOWN;
            } finally {
                close(channel);
            }
        } catch (IOException | RuntimeException refused) {
            return Aside.UNKNOWN;
        }
    }

    private static AMQP.Queue.DeclareOk declare(Channel channel, String queue) throws IOException {
        return (AMQP.Queue.DeclareOk) Internals.call(channel, new AMQP.Queue.Declare.Builder().queue(queue).passive().build());
    }

    private static void close(Channel channel) throws IOException {
        if (channel.isOpen()) {
            channel.abort();
        }
    }

    /** Takes the highest free number, to stay clear of an application that numbers its channels itself. */
    private static Channel openChannel(Connection connection) throws IOException {
        Channel channel = null;
        int highest = connection.getChannelMax() == 0 ? MAX_CHANNEL : connection.getChannelMax();
        for (int number = highest; channel == null && number > 0; number--) {
            channel = connection.createChannel(number);
        }
        return channel;
    }

    private static int replyCode(Exception error) {
        Throwable cause = error.getCause();
        Object reason = cause instanceof ShutdownSignalException ? ((ShutdownSignalException) cause).getReason() : null;
        return reason instanceof AMQP.Channel.Close ? ((AMQP.Channel.Close) reason).getReplyCode() : 0;
    }
}
