package harbinger.worker;

import java.nio.charset.StandardCharsets;
import java.util.Collections;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.Map;
import java.util.Set;

/** The validated environment variables. */
final class Settings {
    static final String QUEUES = "HARBINGER_WORKER_QUEUES";
    static final String PREFETCH = "HARBINGER_WORKER_PREFETCH";
    static final String REPORTS = "HARBINGER_WORKER_REPORTS";
    static final String ONLY = "HARBINGER_WORKER_ONLY";
    static final int MAX_NAME_BYTES = 255;
    private static final int MAX_PREFETCH = 65_535;

    /** The work queue of each listed queue. */
    final Map<String, String> workQueues;
    /** The prefetch limit, or 0 for none. */
    final int prefetch;
    /** Whether the twins' prefetch follows the jobs. */
    final boolean autoPrefetch;
    final String reports;
    /** Whether the worker is kept for short jobs. */
    final boolean onlyShort;

    Settings(Map<String, String> environment) {
        workQueues = parseQueues(environment.getOrDefault(QUEUES, ""));
        String limit = environment.getOrDefault(PREFETCH, "").trim();
        autoPrefetch = "auto".equals(limit);
        prefetch = autoPrefetch ? 0 : parsePrefetch(limit);
        String exchange = environment.getOrDefault(REPORTS, "").trim();
        checkLength(REPORTS, exchange, exchange);
        reports = exchange.isEmpty() ? "harbinger.reports" : exchange;
        String only = environment.getOrDefault(ONLY, "").trim();
        onlyShort = "short".equals(only);
        if (!onlyShort && !only.isEmpty()) {
            throw invalid(ONLY, only, "use short, or unset it.");
        }
    }

    /** Returns the prefetch for a listed queue, given the application's. In both, 0 means unlimited. */
    int limit(int asked) {
        return limit(asked, prefetch);
    }

    static int limit(int asked, int limit) {
        return limit == 0 || asked == 0 ? Math.max(limit, asked) : Math.min(limit, asked);
    }

    private static Map<String, String> parseQueues(String value) {
        Map<String, String> pairs = new LinkedHashMap<>();
        for (String entry : value.split(",")) {
            if (entry.trim().isEmpty()) {
                continue;
            }
            String[] names = entry.split("=", 2);
            String queue = names[0].trim();
            String work = names.length == 2 ? names[1].trim() : "harbinger.work." + queue;
            if (queue.isEmpty() || work.isEmpty()) {
                throw invalid(QUEUES, value, "'" + entry.trim() + "' has an empty name. Write QUEUE or QUEUE=WORK.");
            }
            checkLength(QUEUES, value, queue);
            checkLength(QUEUES, value, work);
            if (!work.equals(pairs.getOrDefault(queue, work))) {
                throw invalid(QUEUES, value, "'" + queue + "' has two work queues. List it once.");
            }
            pairs.put(queue, work);
        }
        Set<String> seen = new HashSet<>();
        for (String work : pairs.values()) {
            if (pairs.containsKey(work)) {
                throw invalid(QUEUES, value, "'" + work + "' is both a queue and a work queue. List only the producers' queues.");
            }
            if (!seen.add(work)) {
                throw invalid(QUEUES, value, "two queues share the work queue '" + work + "'. Give each its own.");
            }
        }
        return Collections.unmodifiableMap(pairs);
    }

    private static int parsePrefetch(String value) {
        if (value.isEmpty()) {
            return 0;
        }
        if (!value.matches("0*[1-9][0-9]{0,4}") || Integer.parseInt(value) > MAX_PREFETCH) {
            throw invalid(PREFETCH, value, "use auto or a whole number from 1 to " + MAX_PREFETCH + ", or unset it.");
        }
        return Integer.parseInt(value);
    }

    private static void checkLength(String variable, String value, String name) {
        if (name.getBytes(StandardCharsets.UTF_8).length > MAX_NAME_BYTES) {
            throw invalid(variable, value, "'" + name + "' is too long. Use a name of at most " + MAX_NAME_BYTES + " bytes.");
        }
    }

    private static IllegalArgumentException invalid(String variable, String value, String advice) {
        return new IllegalArgumentException(variable + "='" + value + "' is invalid: " + advice);
    }
}
