package harbinger.worker;

import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.LockSupport;

/**
 * The thread that has subscribed a consumer. In Spring, the handler puts each job into a blocking queue, the inbox, from which
 * this thread takes it and runs it. The inbox is recognised as what the thread waits for while the consumer has no job.
 */
final class Loop {
    private final Thread thread = Thread.currentThread();
    private volatile Object inbox;

    boolean isKnown() {
        return inbox != null;
    }

    boolean isCurrent() {
        return Thread.currentThread() == thread;
    }

    boolean isAtInbox() {
        return isKnown() && LockSupport.getBlocker(thread) == inbox;
    }

    /** The consumer has no job. Blocking queues wait for a Condition, whereas latches, futures and locks do not. */
    void noteIdle() {
        Object blocker = isKnown() ? null : LockSupport.getBlocker(thread);
        if (blocker instanceof Condition) {
            inbox = blocker;
        }
    }
}
