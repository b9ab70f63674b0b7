package harbinger.worker;

import java.util.concurrent.Executor;
import java.util.concurrent.Executors;
import java.util.concurrent.ScheduledThreadPoolExecutor;
import java.util.concurrent.TimeUnit;

/** The package's threads. None of them keeps the process alive. */
final class Daemons {
    static final Executor POOL = Executors.newCachedThreadPool(Daemons::newThread);
    private static final ScheduledThreadPoolExecutor TIMER = new ScheduledThreadPoolExecutor(1, Daemons::newThread);

    static {
        TIMER.setKeepAliveTime(10, TimeUnit.SECONDS);
        TIMER.allowCoreThreadTimeOut(true);
    }

    private Daemons() { }

    /** The task may block. */
    static void later(long milliseconds, Runnable task) {
        TIMER.schedule(() -> POOL.execute(task), milliseconds, TimeUnit.MILLISECONDS);
    }

    static Thread newThread(Runnable task) {
        Thread thread = new Thread(task, "harbinger-worker");
        thread.setDaemon(true);
        return thread;
    }
}
