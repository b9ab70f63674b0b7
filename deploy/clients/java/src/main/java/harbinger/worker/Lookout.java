package harbinger.worker;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Channel;
import java.io.IOException;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Counts the short queue and the short marker of one listed queue, for all its consumers on one connection. It has its own
 * thread, because RabbitMQ can take a minute to answer while a queue's node is down.
 */
final class Lookout {
    private static final long TICK_MS = 1000;
    /** A new consumer waits for no longer. */
    private static final long FIRST_ANSWER_MS = 2000;

    final ProbeLink link;
    private final Route route;
    private final Set<Shift> shifts = ConcurrentHashMap.newKeySet();
    private volatile Role.Answer latest;
    private volatile boolean isNew = true;
    /** When both queues were last counted, or else when it began. */
    private long countedAt = System.nanoTime();
    private boolean started;
    private boolean ended;

    Lookout(ProbeLink link, Route route) {
        this.link = link;
        this.route = route;
    }

    static void warnForbidden(Route route, String name) {
        Warnings.once("forbidden " + name, route.queue, "The queue '" + name + "' " + Prober.Problem.FORBIDDEN.text
            + ". This is an ordinary worker of '" + route.queue + "' until that changes.");
    }

    /** Returns false if it has ended, as it does when it has no consumer left. */
    synchronized boolean add(Shift shift) {
        if (ended) {
            return false;
        }
        shifts.add(shift);
        if (!started) {
            started = true;
            Daemons.POOL.execute(this::run);
            Daemons.later(TICK_MS, this::tick);
            Daemons.later(FIRST_ANSWER_MS, this::endWait);
        }
        return true;
    }

    /** Whether there has been no answer, and the time for the first is not up. */
    boolean isNew() {
        return isNew;
    }

    /** Returns null before the first answer. */
    Role.Answer latest() {
        return latest;
    }

    private synchronized boolean isWanted() {
        shifts.removeIf(shift -> !shift.isWanted());
        ended = shifts.isEmpty();
        return !ended;
    }

    /** Answers age while a question is pending. */
    private void tick() {
        if (isWanted()) {
            Daemons.later(TICK_MS, this::tick);
            shifts.forEach(Shift::followLater);
        }
    }

    private void endWait() {
        isNew = false;
        shifts.forEach(Shift::followLater);
    }

    /** It keeps the connection open between two questions, unless it pauses after a refusal. */
    private void run() {
        try {
            while (isWanted()) {
                askUntilRefused();
            }
        } catch (InterruptedException stop) {
            Thread.currentThread().interrupt();
        }
    }

    private void askUntilRefused() throws InterruptedException {
        link.acquire();
        try {
            while (isWanted() && ask()) {
                countedAt = System.nanoTime();
                Prober.pause(0);
            }
        } finally {
            link.release();
        }
        Prober.pause(System.nanoTime() - countedAt);
    }

    /** Returns whether both queues were counted. */
    private boolean ask() {
        int ready = Role.Answer.REFUSED;
        try {
            Channel channel = Prober.openChannel(link.connection());
            if (channel == null) {
                return false;
            }
            try {
                ready = Prober.declare(channel, route.shortQueue).getMessageCount();
                note(Prober.declare(channel, route.marker).getConsumerCount() > 0, ready);
                return true;
            } finally {
                Prober.close(channel);
            }
        } catch (IOException | RuntimeException error) {
            int code = Prober.replyCode(error);
            if (code == AMQP.ACCESS_REFUSED) {
                warnForbidden(route, ready == Role.Answer.REFUSED ? route.shortQueue : route.marker);
            }
            if (code == AMQP.ACCESS_REFUSED || code == AMQP.NOT_FOUND) {
                note(false, ready);
            }
            return false;
        }
    }

    private void note(boolean markerOpen, int ready) {
        latest = new Role.Answer(markerOpen, ready, System.nanoTime());
        endWait();
    }
}
