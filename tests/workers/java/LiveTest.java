package harbinger.worker;

import static org.junit.Assert.assertEquals;
import static org.junit.Assert.assertSame;
import static org.junit.Assert.assertTrue;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.Consumer;
import com.rabbitmq.client.DefaultConsumer;
import com.rabbitmq.client.DeliverCallback;
import com.rabbitmq.client.Delivery;
import com.rabbitmq.client.Envelope;
import com.rabbitmq.client.Recoverable;
import com.rabbitmq.client.RecoveryListener;
import com.rabbitmq.client.impl.ForgivingExceptionHandler;
import java.io.IOException;
import java.lang.reflect.Method;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.util.Arrays;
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
import java.util.concurrent.atomic.AtomicInteger;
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
    private final ConnectionFactory factory = new HarbingerConnectionFactory(
        new Settings(Map.of(Settings.QUEUES, intake, Settings.PREFETCH, "2", Settings.REPORTS, intake)));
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
}
