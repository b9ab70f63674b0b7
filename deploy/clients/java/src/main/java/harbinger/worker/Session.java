package harbinger.worker;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.ShutdownSignalException;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.locks.ReentrantLock;
import java.util.function.Supplier;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * A channel from its opening to its end; automatic recovery starts a new session. It carries out what the ledger decides.
 *
 * <p>The locks are taken in the order callbacks, control, settling. An ack needs only the last, so it never waits for a handler.
 * It waits for a reply from RabbitMQ only while a twin is replaced or a transaction ends.
 */
final class Session {
    /** A call of the application or of the client. */
    interface Action {
        void run() throws IOException;
    }

    /** A call that is passed on to the client. */
    interface Call {
        Object run() throws Throwable;
    }

    /** Sends an ack, a nack or a reject. */
    interface Sender {
        void send(long tag, boolean multiple) throws IOException;
    }

    private static final Pattern VERSION = Pattern.compile("(\\d{1,6})\\.(\\d{1,6})");

    final Channel bare;
    /** Whether a consumer timeout can cancel a consumer, and not only close the channel. */
    final boolean cancelsOnTimeout;
    final Ledger ledger;
    final Trip trip = new Trip();
    /** The prefetch with which automatic recovery subscribes the application's consumers. */
    final int initialPrefetch;
    /** Held while consumers or the prefetch change. */
    final ReentrantLock control = new ReentrantLock();
    /** Keeps callbacks serial, although a job that was held back does not come from the client's dispatcher. */
    private final ReentrantLock callbacks = new ReentrantLock();
    /** Sends acks in the ledger's order. Otherwise a multiple ack could overtake a requeue, and lose that job. */
    private final ReentrantLock settling = new ReentrantLock();
    /** Has a consumer once for each recover-ok that it has yet to get. Guarded by the settling lock. */
    private final List<SerialConsumer> recovering = new ArrayList<>();
    private final ChannelState state;
    private final long tagOffset;
    private int sentPrefetch;

    Session(ChannelState state, Channel bare, Ledger ledger, int prefetch) {
        this.state = state;
        this.bare = bare;
        this.ledger = ledger;
        initialPrefetch = prefetch;
        sentPrefetch = prefetch;
        tagOffset = Internals.tagOffset(bare);
        cancelsOnTimeout = cancelsOnTimeout(bare.getConnection().getServerProperties().get("version"));
    }

    /** RabbitMQ does that from 4.3 on. */
    static boolean cancelsOnTimeout(Object version) {
        Matcher numbers = VERSION.matcher(String.valueOf(version));
        if (!numbers.lookingAt()) {
            return false;
        }
        int major = Integer.parseInt(numbers.group(1));
        return major > 4 || major == 4 && Integer.parseInt(numbers.group(2)) >= 3;
    }

    /** RabbitMQ keeps a consumer that has timed out, but basicCancel() sends nothing for a tag that the client forgot. */
    void cancelForgotten(String tag) throws IOException {
        Internals.send(bare, new AMQP.Basic.Cancel.Builder().consumerTag(tag).nowait(true).build());
    }

    /** Whether a delivery came before the recovery that began this session. */
    boolean isEarlier(long tag) {
        return tag <= tagOffset;
    }

    /** Sets the prefetch of the next consumer. Existing consumers keep theirs. */
    void usePrefetch(int count) throws IOException {
        if (sentPrefetch != count) {
            Internals.setPrefetch(bare, count);
            sentPrefetch = count;
        }
    }

    /** Measures the round trip with requests that change nothing. The caller holds the control lock. */
    void timeCalls(int count) throws IOException {
        for (int i = 0; i < count && !state.hasGlobalPrefetch(); i++) {
            long sentAt = System.nanoTime();
            Internals.setPrefetch(bare, sentPrefetch);
            trip.noteCall(sentAt, System.nanoTime());
        }
    }

    /** Measures again when the worker runs out of jobs. A commit would have to wait for that call. */
    private void timeTrip() {
        if (state.connection.settings.autoPrefetch && ledger.isIdle() && ledger.isNarrow() && !ledger.isTransactional()
                && trip.claim(System.nanoTime())) {
            Daemons.POOL.execute(() -> quietly(() -> timeCalls(1)));
        }
    }

    void prefetchSent(int count) {
        sentPrefetch = count;
    }

    /** Makes a call of the package's own, under the control lock. */
    void quietly(Action action) {
        control.lock();
        try {
            action.run();
        } catch (IOException | ShutdownSignalException ignored) {
            // The consumer or the channel is gone. The client tells the application about a closed channel.
        } finally {
            control.unlock();
        }
    }

    /** Makes acks wait. A quorum queue requeues a delivery that crosses a cancel, so none should make room for one. */
    void withoutAcks(Action action) throws IOException {
        settling.lock();
        try {
            action.run();
        } finally {
            settling.unlock();
        }
    }

    void settle(long tag, boolean multiple, Ledger.Outcome outcome, Sender sender) throws IOException {
        if (tag > 0 && isEarlier(tag)) {
            return; // old clients would send the last such tag as 0, which also settles the jobs that are held back
        }
        Ledger.Settlement settlement;
        settling.lock();
        try {
            settlement = ledger.settle(tag, multiple, outcome, System.nanoTime());
            for (long each : settlement.tags) {
                sender.send(each, settlement.multiple);
            }
        } finally {
            settling.unlock();
        }
        if (settlement.report != null) {
            state.connection.reporter.add(settlement.report);
            ledger.takeOversized().forEach(this::suggestLimit);
        }
        tendAside();
        timeTrip();
        releaseLater();
    }

    private void tendAside() {
        refuseLater();
        if (!ledger.refusals.hasAside()) {
            return;
        }
        for (SerialConsumer consumer : state.consumers()) {
            if (consumer instanceof PairedConsumer) {
                ((PairedConsumer) consumer).twin().returns.tend();
            }
        }
    }

    /** An ack must not wait for the control lock, so the work is left to another thread. */
    void refuseLater() {
        if (ledger.mayRefuse()) {
            Daemons.POOL.execute(this::refuseUnlessBusy);
        }
    }

    private void suggestLimit(String queue) {
        Settings settings = state.connection.settings;
        boolean serial = ledger.slots() == 1 && !settings.autoPrefetch;
        if (settings.prefetch == 0) {
            Warnings.once("prefetch", queue, "The consumer of '" + queue + "' prefetches far more jobs than it runs at once,"
                + " and those cannot be reordered. Unless it gathers batches, set " + Settings.PREFETCH
                + (serial ? " to auto." : " to the number that it runs at once."));
        }
    }

    /** In a transaction, a publish takes the settling lock, so that it cannot slip into the commit for a dead job. */
    Object publish(Call publish) throws Throwable {
        if (!ledger.isTransactional()) {
            return publish.run();
        }
        settling.lock();
        try {
            ledger.noteWork();
            return publish.run();
        } finally {
            settling.unlock();
        }
    }

    AMQP.Tx.CommitOk commit() throws IOException {
        settling.lock();
        try {
            sendRefusals();
            AMQP.Tx.CommitOk reply = bare.txCommit();
            ledger.commit();
            return reply;
        } finally {
            settling.unlock();
            tendAside();
            releaseLater();
        }
    }

    AMQP.Tx.RollbackOk rollback() throws IOException {
        AMQP.Tx.RollbackOk reply;
        settling.lock();
        try {
            ledger.rollback();
            reply = bare.txRollback();
        } finally {
            settling.unlock();
        }
        refuseUnlessBusy();
        return reply;
    }

    void recoverRequested() {
        settling.lock();
        try {
            ledger.recoverRequested();
            recovering.addAll(state.consumers());
        } finally {
            settling.unlock();
        }
    }

    void recovered(SerialConsumer consumer) {
        settling.lock();
        try {
            ledger.recovered();
            recovering.remove(consumer);
        } finally {
            settling.unlock();
        }
    }

    /** A pending basic.recover or a closed channel requeues the job instead, after which RabbitMQ does not know its tag. */
    void rejectDead(SerialConsumer consumer, long tag) {
        settling.lock();
        try {
            if (!isEarlier(tag) && !recovering.contains(consumer)) {
                ledger.refusals.noteDead(tag);
            }
        } finally {
            settling.unlock();
        }
        refuseUnlessBusy();
    }

    /** Rejects the dead jobs, and requeues those that are no longer set aside. */
    void refuseUnlessBusy() {
        if (!ledger.mayRefuse()) {
            return;
        }
        quietly(() -> withoutAcks(() -> {
            if (ledger.mayRefuse()) {
                sendRefusals();
                if (ledger.isTransactional()) {
                    bare.txCommit();
                }
            }
        }));
    }

    /** The caller holds the settling lock. */
    private void sendRefusals() throws IOException {
        for (long tag : ledger.refusals.takeDead()) {
            bare.basicReject(tag, false);
        }
        for (long tag : ledger.refusals.takeRejections()) {
            bare.basicReject(tag, true);
        }
        for (long tag : ledger.refusals.takeReturning()) {
            bare.basicNack(tag, false, true);
        }
    }

    /** Requeues the jobs that a cancelled consumer will not get. */
    void requeueExcess(Account account) {
        requeue(() -> ledger.takeExcess(account));
        refuseUnlessBusy();
    }

    /** RabbitMQ ignores this for a job that a timeout has already requeued. */
    void requeueParked(Account account) {
        requeue(() -> ledger.takeParked(account));
    }

    private void requeue(Supplier<List<Long>> tags) {
        settling.lock();
        try {
            for (long tag : tags.get()) {
                bare.basicReject(tag, true);
            }
        } catch (IOException | ShutdownSignalException ignored) {
            // RabbitMQ requeues the jobs of a closed channel itself.
        } finally {
            settling.unlock();
        }
    }

    /** Runs a task for the client's dispatcher, when no other callback is running, and then every job that has room. */
    void dispatch(Runnable task) {
        callbacks.lock();
        try {
            task.run();
            runReadyJobs();
        } finally {
            callbacks.unlock();
            release();
        }
    }

    /** The caller holds the callbacks lock. */
    private void runReadyJobs() {
        while (bare.isOpen()) {
            Runnable job = ledger.next(System.nanoTime());
            if (job == null) {
                return;
            }
            job.run();
        }
    }

    /** Never waits for the lock, because whoever holds it looks for ready jobs again after unlocking. */
    private void release() {
        while (ledger.hasNext() && bare.isOpen() && callbacks.tryLock()) {
            try {
                runReadyJobs();
            } finally {
                callbacks.unlock();
            }
        }
    }

    /** A handler must not run inside the application's call of basicAck(). */
    void releaseLater() {
        if (callbacks.isLocked() || !ledger.hasNext()) {
            return;
        }
        try {
            state.connection.executor.execute(this::release);
        } catch (RejectedExecutionException full) {
            Daemons.POOL.execute(this::release);
        }
    }
}
