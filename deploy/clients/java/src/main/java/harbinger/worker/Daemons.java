package harbinger.worker;

import java.util.concurrent.Executor;
import java.util.concurrent.Executors;

/** The package's threads. None of them keeps the process alive. */
final class Daemons {
    static final Executor POOL = Executors.newCachedThreadPool(Daemons::newThread);

    private Daemons() { }

    static Thread newThread(Runnable task) {
        Thread thread = new Thread(task, "harbinger-worker");
        thread.setDaemon(true);
        return thread;
    }
}
