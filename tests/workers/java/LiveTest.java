package harbinger.worker;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertFalse;
import static org.junit.Assert.assertNull;
import static org.junit.Assert.assertSame;
import static org.junit.Assert.assertTrue;
import static org.junit.Assume.assumeTrue;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Address;
import com.rabbitmq.client.AddressResolver;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.Consumer;
import com.rabbitmq.client.DefaultConsumer;
import com.rabbitmq.client.DeliverCallback;
import com.rabbitmq.client.Delivery;
import com.rabbitmq.client.Envelope;
import com.rabbitmq.client.MetricsCollector;
import com.rabbitmq.client.Recoverable;
import com.rabbitmq.client.RecoveryListener;
import com.rabbitmq.client.impl.ForgivingExceptionHandler;
import java.io.IOException;
import java.lang.reflect.Method;
import java.lang.reflect.Proxy;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.Condition;
import java.util.concurrent.locks.LockSupport;
import org.junit.After;
import org.junit.Before;
import org.junit.Rule;
import org.junit.Test;
import org.junit.rules.Timeout;

/** What is particular to the Java client, against RabbitMQ. The conformance suite covers the contract itself. */
public class LiveTest {
    @Rule
    public final Timeout timeout = Timeout.seconds(60);

    private final String intake = "java." + UUID.randomUUID();
    private final String work = "harbinger.work." + intake;
    private final String other = intake + ".other";
    private final BlockingQueue<Delivery> inbox = new LinkedBlockingQueue<>();
    private final List<Socket> sockets = new CopyOnWriteArrayList<>();
    private final ExecutorService pool = Executors.newFixedThreadPool(4);
    private final Settings settings =
        new Settings(Map.of(Settings.QUEUES, intake, Settings.PREFETCH, "2", Settings.REPORTS, intake));
    private ConnectionFactory factory = new HarbingerConnectionFactory(settings);
    private Channel producer;
    private Connection connection;
    private Channel channel;

    @Before
    public void declare() throws Exception {
        ConnectionFactory plain = new ConnectionFactory();
        for (ConnectionFactory each : List.of(plain, factory)) {
            each.setUri(System.getenv("HARBINGER_TEST_AMQP"));
            each.setVirtualHost("/");
        }
        factory.setNetworkRecoveryInterval(10);
        factory.setSocketConfigurator(socket -> {
            socket.setTcpNoDelay(true);
            sockets.add(socket);
        });
        producer = plain.newConnection().createChannel();
        producer.confirmSelect();
        producer.exchangeDeclare(intake, "fanout");
        for (String queue : List.of(intake, work, other)) {
            producer.queueDeclare(queue, true, false, false, null);
        }
    }

    @After
    public void delete() throws Exception {
        connection.abort();
        pool.shutdown();
        for (String queue : List.of(intake, work, other)) {
            producer.queueDelete(queue);
        }
        producer.exchangeDelete(intake);
        producer.getConnection().close();
    }

    private void connect() throws Exception {
        connection = factory.newConnection();
        channel = connection.createChannel();
        channel.basicQos(10);
    }

    private String consume(String queue, DeliverCallback handler) throws IOException {
        return channel.basicConsume(queue, false, handler, tag -> { });
    }

    private void send(String queue, int count) throws Exception {
        for (int i = 0; i < count; i++) {
            producer.basicPublish("", queue, new AMQP.BasicProperties.Builder().headers(Map.of("x-harbinger-id", "id")).build(),
                (queue + i).getBytes(StandardCharsets.UTF_8));
        }
        producer.waitForConfirmsOrDie();
    }

    private static void waitUntil(Callable<Boolean> condition) throws Exception {
        while (!condition.call()) {
            Thread.sleep(5);
        }
    }

    private static long tagOf(Delivery job) {
        return job.getEnvelope().getDeliveryTag();
    }

    private void expectLeft(int count) throws Exception {
        channel.close();
        waitUntil(() -> producer.consumerCount(intake) + producer.consumerCount(work) == 0);
        waitUntil(() -> producer.messageCount(intake) + producer.messageCount(work) >= count);
        assertEquals(count, producer.messageCount(intake) + producer.messageCount(work));
    }

    /** The handler gets two jobs of the intake, and two of the work queue are held back. */
    private String startWithHeldJobs() throws Exception {
        String consumerTag = consume(intake, (tag, job) -> inbox.add(job));
        send(intake, 2);
        waitUntil(() -> inbox.size() == 2);
        send(work, 2);
        waitUntil(() -> producer.messageCount(work) == 0);
        return consumerTag;
    }

    /** As in Spring, the subscribing thread takes the jobs from the inbox. This returns once it waits there. */
    private void startLoop(Callable<?> step) throws Exception {
        factory = new HarbingerConnectionFactory(
            new Settings(Map.of(Settings.QUEUES, intake, Settings.PREFETCH, "auto", Settings.REPORTS, intake)));
        factory.setUri(System.getenv("HARBINGER_TEST_AMQP"));
        factory.setVirtualHost("/");
        connect();
        CompletableFuture<Thread> loop = new CompletableFuture<>();
        pool.submit(() -> {
            consume(intake, (tag, job) -> inbox.add(job));
            loop.complete(Thread.currentThread());
            return step.call();
        });
        waitUntil(() -> producer.consumerCount(work) == 1 && LockSupport.getBlocker(loop.get()) instanceof Condition);
    }

    @Test
    public void autoKeepsALoopNarrowWhileItRunsItsFirstJob() throws Exception {
        CountDownLatch end = new CountDownLatch(1);
        startLoop(() -> {
            inbox.take();
            end.await();
            return null;
        });
        send(work, 10);
        Thread.sleep(1000); // gives a wrong widening the time to show
        waitUntil(() -> !inbox.isEmpty());
        assertEquals(8, producer.messageCount(work));
        end.countDown();
    }

    @Test
    public void autoWidensForALoopThatGathersABatch() throws Exception {
        List<Delivery> batch = new CopyOnWriteArrayList<>();
        startLoop(() -> {
            while (batch.size() < 10) {
                batch.add(inbox.take());
            }
            return null;
        });
        send(work, 10);
        waitUntil(() -> batch.size() == 10);
    }

    @Test
    public void everyOverloadOfBasicConsumeGetsATwin() throws Exception {
        connect();
        BlockingQueue<String> tags = new LinkedBlockingQueue<>();
        Consumer consumer = new DefaultConsumer(channel) {
            @Override
            public void handleDelivery(String tag, Envelope envelope, AMQP.BasicProperties properties, byte[] body) {
                tags.add(tag);
            }
        };
        Map<Class<?>, Object> values = Map.of(String.class, intake, boolean.class, false, Consumer.class, consumer,
            DeliverCallback.class, (DeliverCallback) (tag, job) -> tags.add(tag));
        for (Method method : Channel.class.getMethods()) {
            if (method.getName().equals("basicConsume")) {
                Object tag = method.invoke(channel, Arrays.stream(method.getParameterTypes()).map(values::get).toArray());
                send(work, 1);
                assertEquals(method.toString(), tag, tags.take());
                channel.basicAck(0, true);
                channel.basicCancel((String) tag);
            }
        }
        expectLeft(0);
    }

    @Test
    public void callbacksStaySerialWhileOtherThreadsAcknowledge() throws Exception {
        connect();
        AtomicInteger inside = new AtomicInteger();
        AtomicInteger overlaps = new AtomicInteger();
        CountDownLatch done = new CountDownLatch(900);
        DeliverCallback handler = (tag, job) -> {
            overlaps.addAndGet(inside.getAndIncrement());
            CompletableFuture<Void> acknowledged = new CompletableFuture<>();
            pool.submit(() -> {
                channel.basicAck(tagOf(job), false);
                done.countDown();
                return acknowledged.complete(null);
            });
            if (tagOf(job) % 5 == 0) {
                acknowledged.join();
            }
            inside.decrementAndGet();
        };
        for (String queue : List.of(intake, work, other)) {
            send(queue, 300);
        }
        consume(intake, handler);
        consume(other, handler);
        done.await();
        assertEquals(0, overlaps.get());
        expectLeft(0);
    }

    @Test
    public void aRecoveryKeepsTheLimitAndIgnoresOldTags() throws Exception {
        connect();
        CompletableFuture<Recoverable> recovered = new CompletableFuture<>();
        ((Recoverable) connection).addRecoveryListener(new RecoveryListener() {
            @Override
            public void handleRecoveryStarted(Recoverable recoverable) { }

            @Override
            public void handleRecovery(Recoverable recoverable) {
                recovered.complete(recoverable);
            }
        });
        startWithHeldJobs();
        inbox.take();
        long old = tagOf(inbox.take());
        sockets.get(0).close();
        assertSame(connection, recovered.get());
        waitUntil(() -> inbox.size() == 2);
        send(intake, 3);
        waitUntil(() -> producer.messageCount(intake) == 3);
        for (long tag = old; tag < tagOf(inbox.element()); tag++) {
            channel.basicAck(tag, true);
        }
        for (int i = 0; i < 7; i++) {
            channel.basicAck(tagOf(inbox.take()), true);
        }
        expectLeft(0);
    }

    @Test
    public void basicRecoverReturnsHeldJobsToo() throws Exception {
        connect();
        startWithHeldJobs();
        inbox.clear();
        channel.basicRecover();
        for (int i = 0; i < 4; i++) {
            channel.basicAck(tagOf(inbox.take()), false);
        }
        expectLeft(0);
    }

    @Test
    public void aCancelledTransactionalConsumerGetsItsHeldJobs() throws Exception {
        connect();
        channel.txSelect();
        channel.basicCancel(startWithHeldJobs());
        waitUntil(() -> inbox.size() == 4);
        channel.basicAck(0, true);
        channel.txCommit();
        expectLeft(0);
    }

    @Test
    public void anExceptionHandlerCanRejectJobs() throws Exception {
        CountDownLatch rejected = new CountDownLatch(6);
        factory.setExceptionHandler(new ForgivingExceptionHandler() {
            @Override
            public void handleConsumerException(Channel given, Throwable error, Consumer consumer, String tag, String method) {
                pool.submit(() -> {
                    given.basicReject(Long.parseLong(error.getMessage()), false);
                    rejected.countDown();
                    return null;
                });
            }
        });
        connect();
        send(intake, 3);
        send(work, 3);
        consume(intake, (tag, job) -> {
            throw new IOException(Long.toString(tagOf(job)));
        });
        rejected.await();
        expectLeft(0);
    }

    @Test
    public void closingAChannelWhileItsTwinSubscribesLeavesNoConsumer() throws Exception {
        connect();
        for (int i = 0; i < 60; i++) {
            channel = connection.createChannel();
            consume(intake, (tag, job) -> { });
            for (int roundTrips = i % 6; roundTrips > 0; roundTrips--) {
                producer.messageCount(work);
            }
            expectLeft(0);
        }
    }

    @Test
    public void theConnectionsForProbesAndReportsEndWithTheWorkers() throws Exception {
        for (int round = 1; round <= 3; round++) {
            connect();
            consume(intake, (tag, job) -> inbox.add(job));
            send(work, 1);
            channel.basicAck(tagOf(inbox.take()), false);
            int least = 3 * round;
            waitUntil(() -> sockets.size() >= least);
            expectLeft(0);
            connection.close();
        }
        waitUntil(() -> sockets.stream().allMatch(Socket::isClosed));
    }

    @Test
    public void reportsWorkWithNio() throws Exception {
        factory.useNio();
        connect();
        runUntilReported();
    }

    private void runUntilReported() throws Exception {
        producer.queueBind(other, intake, "");
        consume(intake, (tag, job) -> inbox.add(job));
        send(work, 1);
        channel.basicAck(tagOf(inbox.take()), false);
        producer.basicConsume(other, true, (tag, message) -> inbox.add(message), tag -> { });
        String body;
        do {
            body = new String(inbox.take().getBody(), StandardCharsets.UTF_8);
        } while (body.equals("[]")); // a status
        assertTrue(body.startsWith("[{\"id\":\"id\""));
    }

    private List<String> collectMetrics() {
        List<String> calls = new CopyOnWriteArrayList<>();
        factory.setMetricsCollector((MetricsCollector) Proxy.newProxyInstance(getClass().getClassLoader(),
            new Class<?>[] {MetricsCollector.class}, (self, method, args) -> calls.add(method.getName())));
        return calls;
    }

    @Test
    public void theCollectorSeesOnlyTheApplicationsMessages() throws Exception {
        List<String> calls = collectMetrics();
        connect();
        runUntilReported();
        channel.basicPublish("", intake + ".nowhere", null, new byte[0]);
        for (String call : List.of("newConnection", "newChannel", "consumedMessage", "basicAck", "basicPublish")) {
            assertEquals(call, 1, Collections.frequency(calls, call));
        }
    }

    /** The methods of Channel that tracing agents instrument are the ones that tell the collector. */
    @Test
    public void aMessageOfThePackageGoesBeneathTheChannelsMethods() throws Exception {
        List<String> calls = collectMetrics();
        factory.setAutomaticRecoveryEnabled(false);
        connection = ((HarbingerConnectionFactory) factory).connectPlainly(null,
            () -> List.of(new Address(factory.getHost(), factory.getPort())), null);
        producer.queueBind(other, intake, "");
        Internals.publish(connection.createChannel(), intake, new AMQP.BasicProperties(), new byte[1]);
        waitUntil(() -> producer.messageCount(other) == 1);
        assertFalse(calls.contains("basicPublish"));
    }

    @Test
    public void aWrappedFactoryKeepsItsClassAndTheLaterSettingsOfBoth() throws Exception {
        List<String> names = new CopyOnWriteArrayList<>();
        ConnectionFactory given = new ConnectionFactory() {
            @Override
            public Connection newConnection(ExecutorService executor, AddressResolver addresses, String name)
                    throws IOException, TimeoutException {
                names.add(name);
                return super.newConnection(executor, addresses, name);
            }
        };
        given.setSocketConfigurator(sockets::add);
        factory = HarbingerConnectionFactory.wrap(given, settings);
        given.setUri(System.getenv("HARBINGER_TEST_AMQP"));
        given.setVirtualHost("/");
        factory.setRequestedChannelMax(77);
        connect();
        runUntilReported();
        assertEquals(77, connection.getChannelMax());
        assertTrue(names.containsAll(Arrays.asList(null, "harbinger-probes", "harbinger-reports")));
        assertTrue(sockets.size() >= 3);
        assertTrue("the settings for reports stay in their copy", given.isAutomaticRecoveryEnabled());
        assertSame(factory, HarbingerConnectionFactory.wrap(factory, settings));
        assertSame(given, HarbingerConnectionFactory.wrap(given, new Settings(Map.of())));
        given.useSslProtocol();
        assertTrue(HarbingerConnectionFactory.wrap(given, settings).isSSL());
    }

    /** Spring's SimpleMessageListenerContainer consumes its queues on one channel, and acks the highest tag of a batch. */
    @Test
    public void theHighestTagOfABatchSettlesTheJobsThatWereOvertaken() throws Exception {
        connect();
        startWithHeldJobs();
        consume(other, (tag, job) -> inbox.add(job));
        send(other, 1);
        waitUntil(() -> inbox.size() == 3);
        inbox.take();
        channel.basicAck(tagOf(inbox.take()), true);
        channel.basicAck(Math.max(tagOf(inbox.take()), tagOf(inbox.take())), true);
        inbox.take();
        expectLeft(1);
        assertEquals(0, producer.messageCount(other));
    }

    private void useConsumerTimeout() throws IOException {
        assumeTrue(Session.cancelsOnTimeout(connection.getServerProperties().get("version")));
        producer.queueDelete(work);
        producer.queueDeclare(work, true, false, false, Map.of("x-queue-type", "quorum", "x-consumer-timeout", 1000));
    }

    @Test
    public void aHeldJobThatTimedOutRunsOnlyAsItsRedelivery() throws Exception {
        List<String> calls = collectMetrics();
        connect();
        useConsumerTimeout();
        consume(intake, (tag, job) -> inbox.add(job));
        send(intake, 2);
        waitUntil(() -> inbox.size() == 2);
        send(work, 1);
        waitUntil(() -> Collections.frequency(calls, "basicConsume") >= 3); // the consumer, its twin, and the twin again
        inbox.take();
        channel.basicAck(tagOf(inbox.take()), true);
        assertTrue(inbox.take().getEnvelope().isRedeliver());
    }

    /** The handler blocks the dispatcher, so its ack revives the twin at RabbitMQ before the package hears of the cancel. */
    @Test
    public void aHandlerThatOutlastsTheConsumerTimeoutKeepsItsConnection() throws Exception {
        List<String> calls = collectMetrics();
        factory.setAutomaticRecoveryEnabled(false);
        connect();
        useConsumerTimeout();
        CompletableFuture<Void> mayReturn = new CompletableFuture<>();
        consume(intake, (tag, job) -> {
            inbox.add(job);
            mayReturn.join();
        });
        try {
            send(work, 1);
            long overdue = tagOf(inbox.take());
            waitUntil(() -> producer.messageCount(work) == 1);
            channel.basicAck(overdue, false);
            waitUntil(() -> Collections.frequency(calls, "consumedMessage") >= 2 || !channel.isOpen());
        } finally {
            mayReturn.complete(null);
        }
        assertTrue(channel.isOpen());
        assertTrue(inbox.take().getEnvelope().isRedeliver());
        assertNull(channel.getDefaultConsumer());
    }
}
