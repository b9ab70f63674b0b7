package harbinger.worker;

import java.util.Collection;
import java.util.LinkedHashSet;
import java.util.Set;
import java.util.concurrent.TimeUnit;

/** Warns if the process consumes none of the listed queues, which a typo or stray quotes in the variable would otherwise hide. */
final class ConsumedQueues {
    static final ConsumedQueues OF_PROCESS = new ConsumedQueues();
    /** An application may start its other consumers first. */
    private static final int DELAY_SECONDS = 10;
    private static final int MAX_NAMES = 20;

    private final Set<String> unlisted = new LinkedHashSet<>();
    private boolean hasListed;

    private ConsumedQueues() { }

    synchronized void add(String queue, Settings settings) {
        hasListed |= settings.workQueues.containsKey(queue);
        if (hasListed || unlisted.size() == MAX_NAMES) {
            return;
        }
        if (unlisted.isEmpty()) {
            Daemons.POOL.execute(() -> checkLater(settings));
        }
        unlisted.add(queue);
    }

    private void checkLater(Settings settings) {
        try {
            TimeUnit.SECONDS.sleep(DELAY_SECONDS);
            check(settings);
        } catch (InterruptedException stop) {
            Thread.currentThread().interrupt();
        }
    }

    private synchronized void check(Settings settings) {
        if (!hasListed) {
            Warnings.once("unlisted", "", "This worker consumes " + quote(unlisted) + ", but " + Settings.QUEUES + " lists only "
                + quote(settings.workQueues.keySet()) + ", so its jobs are not ordered.");
        }
    }

    private static String quote(Collection<String> names) {
        return "'" + String.join("', '", names) + "'";
    }
}
