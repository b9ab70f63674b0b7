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
 * Probes one queue until it is usable, for the searches of one connection. A refused consumer closes its channel, so the probe
 * has its own. It also has its own thread, because RabbitMQ can take a minute to answer while the queue's node is down.
 */
final class Prober {
    /** Why a queue is not usable. */
    enum Problem {
        MISSING("is missing or unavailable"),
        /** The probe has ended without RabbitMQ's answer. */
        UNANSWERED(MISSING.text),
        FORBIDDEN("is forbidden: the user needs permission to read it"),
        NO_CHANNEL("cannot be probed, because the connection has no free channel");

        final String text;

        Problem(String text) {
            this.text = text;
        }
    }

    /** RabbitMQ checks the permission (403) and the queue (404) before the arguments (406), so a probe never takes a job. */
    private static final Map<String, Object> INVALID_ARGUMENTS = Collections.singletonMap("x-priority", "harbinger-probe");
    /** Probes become rarer, because each takes a connection and leaves lines in RabbitMQ's log. */
    private static final int WAIT_PER_PAUSE = 6;
    private static final long MIN_PAUSE = TimeUnit.SECONDS.toNanos(1);
    private static final long MAX_PAUSE = TimeUnit.SECONDS.toNanos(30);
    private static final int MAX_CHANNEL = 65_535;

    final ProbeLink link;
    private final String queue;
    private final Set<Search> waiting = new LinkedHashSet<>();
    private boolean running;

    Prober(ProbeLink link, String queue) {
        this.link = link;
        this.queue = queue;
    }

    synchronized void add(Search search) {
        waiting.add(search);
    }

    synchronized void start() {
        if (!running) {
            running = true;
            Daemons.POOL.execute(this::run);
        }
    }

    /** A probe counts only for the searches that waited before it began: a later one may have seen the queue vanish. */
    private synchronized List<Search> takeWaiting() {
        List<Search> searches = new ArrayList<>(waiting);
        waiting.clear();
        searches.removeIf(search -> !search.isWanted());
        running = !searches.isEmpty();
        return searches;
    }

    private void run() {
        long failingSince = System.nanoTime();
        for (List<Search> searches = takeWaiting(); !searches.isEmpty(); searches = takeWaiting()) {
            if (probeFor(searches)) {
                failingSince = System.nanoTime();
            }
            if (searches.isEmpty()) {
                continue;
            }
            searches.forEach(this::add);
            try {
                pause(System.nanoTime() - failingSince);
            } catch (InterruptedException stop) {
                Thread.currentThread().interrupt();
                return;
            }
        }
    }

    /** Sleeps between two questions to RabbitMQ. It takes the nanoseconds for which they have been refused. */
    static void pause(long waited) throws InterruptedException {
        TimeUnit.NANOSECONDS.sleep(Math.min(Math.max(waited / WAIT_PER_PAUSE, MIN_PAUSE), MAX_PAUSE));
    }

    /** Removes the searches that need no further probe, and returns whether the queue is usable. */
    private boolean probeFor(List<Search> searches) {
        link.acquire();
        try {
            Problem problem = probe();
            if (problem == null) {
                searches.removeIf(Search::probeSucceeded);
            } else if (link.served.isOpen()) {
                searches.forEach(search -> search.probeFailed(problem));
            }
            return problem == null;
        } finally {
            link.release();
        }
    }

    /** Returns null if the queue is usable. */
    private Problem probe() {
        try {
            Channel channel = openChannel(link.connection());
            if (channel == null) {
                return Problem.NO_CHANNEL;
            }
            try {
                channel.setDefaultConsumer(new DefaultConsumer(channel)); // in case a broker accepts the consumer
                // Only the declare asks the queue, and so notices that its node is down.
                declare(channel, queue);
                Internals.call(channel, new AMQP.Basic.Consume.Builder().queue(queue).arguments(INVALID_ARGUMENTS).build());
                return null;
            } finally {
                close(channel);
            }
        } catch (IOException | RuntimeException error) {
            switch (replyCode(error)) {
                case AMQP.PRECONDITION_FAILED:
                    return null;
                case AMQP.ACCESS_REFUSED:
                    return Problem.FORBIDDEN;
                case AMQP.NOT_FOUND:
                    return Problem.MISSING;
                default:
                    return Problem.UNANSWERED;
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

    static AMQP.Queue.DeclareOk declare(Channel channel, String queue) throws IOException {
        return (AMQP.Queue.DeclareOk) Internals.call(channel, new AMQP.Queue.Declare.Builder().queue(queue).passive().build());
    }

    static void close(Channel channel) throws IOException {
        if (channel.isOpen()) {
            channel.abort();
        }
    }

    /** Takes the highest free number, to stay clear of an application that numbers its channels itself. */
    static Channel openChannel(Connection connection) throws IOException {
        Channel channel = null;
        int highest = connection.getChannelMax() == 0 ? MAX_CHANNEL : connection.getChannelMax();
        for (int number = highest; channel == null && number > 0; number--) {
            channel = connection.createChannel(number);
        }
        return channel;
    }

    static int replyCode(Exception error) {
        Throwable cause = error.getCause();
        Object reason = cause instanceof ShutdownSignalException ? ((ShutdownSignalException) cause).getReason() : null;
        return reason instanceof AMQP.Channel.Close ? ((AMQP.Channel.Close) reason).getReplyCode() : 0;
    }
}
