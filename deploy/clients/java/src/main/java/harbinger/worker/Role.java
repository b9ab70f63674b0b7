package harbinger.worker;

import java.util.concurrent.TimeUnit;

/**
 * Decides whether a consumer is in the short role (CONTRACT.md, rule 13). The session's control lock guards it. It does
 * no I/O, and takes the time as monotonic nanoseconds.
 */
final class Role {
    /** What RabbitMQ has said about the short queue and its marker. */
    static final class Answer {
        /** In place of the number of ready jobs, if the short queue is missing or forbidden. */
        static final int REFUSED = -1;

        private final boolean markerOpen;
        private final int ready;
        private final long at;

        Answer(boolean markerOpen, int ready, long at) {
            this.markerOpen = markerOpen;
            this.ready = ready;
            this.at = at;
        }
    }

    private static final long FRESH = TimeUnit.SECONDS.toNanos(5);
    private static final long LONGEST_DRAIN = TimeUnit.SECONDS.toNanos(30);
    /** In this time a daemon can move the jobs of a sick worker. */
    private static final long DRAIN_BREAK = TimeUnit.SECONDS.toNanos(10);

    /** Each of these is null if there is none. */
    private Answer latest;
    private Answer latestOpen;
    private Long drainStart;
    private Long breakStart;

    void note(Answer answer) {
        latest = answer;
        if (answer.markerOpen && answer.ready != Answer.REFUSED) {
            latestOpen = answer;
        }
    }

    /** RabbitMQ has cancelled the short queue's twin, so the earlier answers no longer count. */
    void lose() {
        latest = null;
        latestOpen = null;
    }

    /** A drain and its break begin at the call that finds them due. */
    boolean isShort(long now) {
        boolean open = isFresh(latestOpen, now);
        if (open || breakStart != null && now - breakStart >= DRAIN_BREAK) {
            breakStart = null;
        }
        if (open || breakStart != null || !isFresh(latest, now) || latest.ready <= 0) {
            drainStart = null;
            return open;
        }
        if (drainStart == null) {
            drainStart = now;
        } else if (now - drainStart >= LONGEST_DRAIN) {
            drainStart = null;
            breakStart = now;
        }
        return drainStart != null;
    }

    private static boolean isFresh(Answer answer, long now) {
        return answer != null && now - answer.at < FRESH;
    }
}
