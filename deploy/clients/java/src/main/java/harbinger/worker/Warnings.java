package harbinger.worker;

import java.util.Arrays;
import java.util.List;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.logging.Level;
import java.util.logging.Logger;

/** Logs each cause once per process. It uses java.util.logging, because SLF4J discards everything unless it has a backend. */
final class Warnings {
    private static final Logger LOGGER = Logger.getLogger("harbinger.worker");
    private static final Set<List<String>> GIVEN = ConcurrentHashMap.newKeySet();

    private Warnings() { }

    static void once(String cause, String name, String message) {
        if (GIVEN.add(Arrays.asList(cause, name))) {
            LOGGER.logp(Level.WARNING, null, null, "harbinger: " + message);
        }
    }

    static void unordered(String queue, String reason) {
        once(reason, queue, "The jobs of '" + queue + "' are not ordered, because " + reason + ".");
    }
}
