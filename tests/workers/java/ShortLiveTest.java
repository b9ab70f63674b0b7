package harbinger.worker;

import static org.junit.Assert.assertEquals;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.DefaultConsumer;
import com.rabbitmq.client.Envelope;
import com.rabbitmq.client.ShutdownSignalException;
import java.net.Socket;
import java.nio.charset.StandardCharsets;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.LinkedBlockingQueue;
import org.junit.After;
import org.junit.Before;
import org.junit.Rule;
import org.junit.Test;
import org.junit.rules.Timeout;

/** What is particular to the Java client in the short role. Deleting the short queue is the quickest way out of that role. */
public class ShortLiveTest {
    @Rule
    public final Timeout timeout = Timeout.seconds(60);

    private final String intake = "java." + UUID.randomUUID();
    private final Route route = new Route(intake, "harbinger.work." + intake);
    /** The names of the application's callbacks, and the bodies of its jobs. */
    private final BlockingQueue<String> heard = new LinkedBlockingQueue<>();
    private final List<Socket> sockets = new CopyOnWriteArrayList<>();
    /** The handler of the job "blocking" waits for this. */
    private final CompletableFuture<Void> gate = new CompletableFuture<>();
    private Channel daemon;
    private Connection connection;
    private Channel channel;

    @Before
    public void connect() throws Exception {
        ConnectionFactory plain = new ConnectionFactory();
        ConnectionFactory factory = new HarbingerConnectionFactory(
            new Settings(Map.of(Settings.QUEUES, intake, Settings.REPORTS, "amq.fanout", Settings.ONLY, "short")));
        for (ConnectionFactory each : List.of(plain, factory)) {
            each.setUri(System.getenv("HARBINGER_TEST_AMQP"));
            each.setVirtualHost("/");
        }
        factory.setNetworkRecoveryInterval(10);
        factory.setSocketConfigurator(socket -> {
            socket.setTcpNoDelay(true);
            sockets.add(socket);
        });
        daemon = plain.newConnection().createChannel();
        daemon.confirmSelect();
        for (String queue : List.of(intake, route.work, route.shortQueue, route.marker)) {
            daemon.queueDeclare(queue, true, false, false, null);
        }
        openMarker();
        connection = factory.newConnection();
        channel = connection.createChannel();
        channel.basicQos(2);
    }

    @After
    public void delete() throws Exception {
        gate.complete(null);
        connection.abort();
        for (String queue : List.of(intake, route.work, route.shortQueue, route.marker)) {
            daemon.queueDelete(queue);
        }
        daemon.getConnection().close();
    }

    private void openMarker() throws Exception {
        daemon.basicConsume(route.marker, false, route.marker, new DefaultConsumer(daemon));
    }

    private void consume() throws Exception {
        channel.basicConsume(intake, false, "mine", new DefaultConsumer(channel) {
            @Override
            public void handleConsumeOk(String tag) {
                heard.add("consume-ok " + tag);
            }

            @Override
            public void handleDelivery(String tag, Envelope envelope, AMQP.BasicProperties properties, byte[] body) {
                String job = new String(body, StandardCharsets.UTF_8);
                heard.add(job + " " + tag);
                if (job.equals("blocking")) {
                    gate.join();
                }
            }

            @Override
            public void handleCancelOk(String tag) {
                heard.add("cancel-ok " + tag);
            }

            @Override
            public void handleCancel(String tag) {
                heard.add("cancel " + tag);
            }

            @Override
            public void handleRecoverOk(String tag) {
                heard.add("recover-ok " + tag);
            }

            @Override
            public void handleShutdownSignal(String tag, ShutdownSignalException signal) {
                heard.add("shutdown " + tag);
            }
        });
        expect("consume-ok");
    }

    private void startShort() throws Exception {
        consume();
        waitForShortRole();
    }

    private void expect(String... callbacks) throws InterruptedException {
        for (String callback : callbacks) {
            assertEquals(callback + " mine", heard.take());
        }
    }

    private void send(String queue, String body) throws Exception {
        daemon.basicPublish("", queue, null, body.getBytes(StandardCharsets.UTF_8));
        daemon.waitForConfirmsOrDie();
    }

    private void run(String queue) throws Exception {
        send(queue, "job");
        expect("job");
        channel.basicAck(0, true);
    }

    private static void waitUntil(Callable<Boolean> condition) throws Exception {
        while (!condition.call()) {
            Thread.sleep(50);
        }
    }

    private void waitForShortRole() throws Exception {
        waitUntil(() -> daemon.consumerCount(route.shortQueue) == 1
            && daemon.consumerCount(intake) + daemon.consumerCount(route.work) == 0);
    }

    @Test
    public void theApplicationHearsOfItsOwnCallsButOfNoChangeOfRole() throws Exception {
        startShort();
        send(route.shortQueue, "job");
        expect("job");
        channel.basicRecover();
        expect("recover-ok", "job");
        channel.basicAck(0, true);
        daemon.queueDelete(route.shortQueue);
        run(intake);
        channel.basicCancel("mine");
        expect("cancel-ok");
        assertEquals(0, daemon.consumerCount(intake) + daemon.consumerCount(route.work));
    }

    @Test
    public void theShortRoleOutlastsARecoveryAndEndsWithACancelOrAClose() throws Exception {
        startShort();
        send(route.work, "long");
        sockets.get(0).close();
        expect("shutdown", "consume-ok");
        run(route.shortQueue);
        waitForShortRole();
        channel.basicCancel("mine");
        expect("cancel-ok");
        assertEquals(0, daemon.consumerCount(route.shortQueue));
        consume();
        waitForShortRole();
        connection.close();
        expect("shutdown");
        waitUntil(() -> sockets.stream().allMatch(Socket::isClosed));
        assertEquals(1, daemon.messageCount(route.work));
    }

    /** A quorum intake counts the cancelled consumer until that job is settled, so the work queue needs its twin. */
    @Test
    public void aJobFromTheIntakeThatHasWaitedBehindTheHandlerBringsTheTwinBack() throws Exception {
        daemon.basicCancel(route.marker);
        consume();
        send(route.work, "blocking");
        expect("blocking");
        send(intake, "unseen");
        waitUntil(() -> daemon.messageCount(intake) == 0);
        openMarker();
        waitForShortRole();
        gate.complete(null);
        expect("unseen");
        waitUntil(() -> daemon.consumerCount(route.work) == 1);
        channel.basicAck(0, true);
        waitForShortRole();
    }
}
