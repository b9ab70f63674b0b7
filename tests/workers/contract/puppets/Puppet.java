import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.DefaultConsumer;
import com.rabbitmq.client.Envelope;
import com.rabbitmq.client.Recoverable;
import com.rabbitmq.client.RecoveryListener;
import com.rabbitmq.client.ShutdownSignalException;
import java.io.BufferedReader;
import java.io.File;
import java.io.IOException;
import java.io.InputStreamReader;
import java.security.KeyStore;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.StringJoiner;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Semaphore;
import javax.net.ssl.KeyManagerFactory;
import javax.net.ssl.SSLContext;
import javax.net.ssl.TrustManagerFactory;

/**
 * The puppet for RabbitMQ's Java client, with automatic recovery. Its argument is the class of the connection factory.
 * ../puppet.py describes the commands and events.
 */
public final class Puppet implements RecoveryListener {
    private final Map<String, Long> tags = new ConcurrentHashMap<>();
    private final Map<String, AMQP.BasicProperties> propertiesOfJobs = new ConcurrentHashMap<>();
    private final Semaphore settlements = new Semaphore(0);
    private final ConnectionFactory factory;
    private Connection connection;
    private Channel channel;

    private Puppet(ConnectionFactory factory) {
        this.factory = factory;
    }

    public static void main(String[] arguments) throws Exception {
        Puppet puppet = new Puppet((ConnectionFactory) Class.forName(arguments[0]).getConstructor().newInstance());
        BufferedReader commands = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = commands.readLine()) != null;) {
            try {
                tell("answer", "result", puppet.run(List.of(line.split(" "))));
            } catch (IOException | ShutdownSignalException error) {
                tell("answer", "error", error + ": " + error.getCause());
            }
        }
        if (puppet.connection != null) {
            puppet.connection.close();
        }
    }

    private String run(List<String> words) throws Exception {
        String subject = words.size() > 1 ? words.get(1) : null;
        switch (words.get(0)) {
            case "consume" -> {
                return consume(subject, words);
            }
            case "connect" -> connect(subject, words.size() > 2 ? words.get(2) : null);
            case "open_channel" -> channel = connection.createChannel();
            case "close_channel" -> channel.close();
            case "qos" -> channel.basicQos(Integer.parseInt(subject), words.contains("global"));
            case "cancel" -> channel.basicCancel(subject);
            case "ack" -> channel.basicAck(tags.get(subject), words.contains("multiple"));
            case "nack" -> channel.basicNack(tags.get(subject), words.contains("multiple"), words.contains("requeue"));
            case "reject" -> channel.basicReject(tags.get(subject), words.contains("requeue"));
            case "publish" -> channel.basicPublish("", subject, null, words.get(2).getBytes());
            case "move" -> move(subject, words.get(2));
            case "tx" -> transact(subject);
            case "sync" -> channel.exchangeDeclarePassive("amq.direct");
            default -> throw new IllegalArgumentException(words.get(0));
        }
        if (List.of("ack", "reject").contains(words.get(0))) {
            settlements.release();
        }
        return null;
    }

    private void move(String body, String queue) throws IOException {
        channel.basicPublish("", queue, propertiesOfJobs.get(body), body.getBytes());
        channel.basicAck(tags.get(body), false);
    }

    private void transact(String step) throws IOException {
        switch (step) {
            case "select" -> channel.txSelect();
            case "commit" -> channel.txCommit();
            case "rollback" -> channel.txRollback();
            default -> throw new IllegalArgumentException(step);
        }
    }

    private void connect(String url, String identity) throws Exception {
        factory.setUri(url);
        factory.setNetworkRecoveryInterval(100);
        factory.setHandshakeTimeout(120_000); // the default gives a busy machine 5 s to greet, and then decides the test
        if (identity != null) {
            factory.useSslProtocol(tlsContext(identity));
        }
        connection = factory.newConnection();
        ((Recoverable) connection).addRecoveryListener(this);
    }

    private static SSLContext tlsContext(String identity) throws Exception {
        char[] password = "puppet".toCharArray();
        KeyStore store = KeyStore.getInstance(new File(identity + ".p12"), password);
        KeyManagerFactory keys = KeyManagerFactory.getInstance("SunX509");
        keys.init(store, password);
        TrustManagerFactory trust = TrustManagerFactory.getInstance("SunX509");
        trust.init(store);
        SSLContext context = SSLContext.getInstance("TLS");
        context.init(keys.getKeyManagers(), trust.getTrustManagers(), null);
        return context;
    }

    private String consume(String queue, List<String> flags) throws IOException {
        DefaultConsumer consumer = new DefaultConsumer(channel) {
            @Override
            public void handleDelivery(String tag, Envelope envelope, AMQP.BasicProperties properties, byte[] body)
                    throws IOException {
                tags.put(new String(body), envelope.getDeliveryTag());
                propertiesOfJobs.put(new String(body), properties);
                tell("job", "body", new String(body), "consumer", tag, "exchange", envelope.getExchange(),
                    "tag", envelope.getDeliveryTag(),
                    "routing_key", envelope.getRoutingKey(), "redelivered", envelope.isRedeliver(),
                    "priority", properties.getPriority(), "user_id", properties.getUserId(),
                    "expiration", properties.getExpiration(), "content_type", properties.getContentType(),
                    "delivery_mode", properties.getDeliveryMode(), "correlation_id", properties.getCorrelationId(),
                    "reply_to", properties.getReplyTo(), "message_id", properties.getMessageId(),
                    "type", properties.getType(), "app_id", properties.getAppId(),
                    "headers", properties.getHeaders() == null ? Map.of() : properties.getHeaders());
                if (flags.contains("serve") && new String(body).startsWith("bad")) {
                    getChannel().basicNack(envelope.getDeliveryTag(), false, true);
                } else if (flags.contains("serve")) {
                    getChannel().basicAck(envelope.getDeliveryTag(), false);
                } else if (flags.contains("block")) {
                    settlements.acquireUninterruptibly();
                }
            }

            @Override
            public void handleCancel(String tag) {
                tell("cancelled", "consumer", tag);
            }
        };
        return channel.basicConsume(queue, flags.contains("auto_ack"), flags.contains("named") ? "mine" : "", false,
            flags.contains("exclusive"), flags.contains("preferred") ? Map.of("x-priority", 5) : null, consumer);
    }

    @Override
    public void handleRecovery(Recoverable recovered) {
        tell("recovered");
    }

    @Override
    public void handleRecoveryStarted(Recoverable recovering) {
    }

    private static void tell(String event, Object... namesAndValues) {
        Map<Object, Object> fields = new HashMap<>(Map.of("event", event));
        for (int i = 0; i < namesAndValues.length; i += 2) {
            fields.put(namesAndValues[i], namesAndValues[i + 1]);
        }
        System.out.println(json(fields));
    }

    private static String json(Object value) {
        if (value instanceof Map<?, ?> map) {
            StringJoiner members = new StringJoiner(",", "{", "}");
            map.forEach((name, member) -> members.add(json(name) + ":" + json(member)));
            return members.toString();
        }
        if (value instanceof List<?> list) {
            return list.stream().map(Puppet::json).toList().toString();
        }
        if (value == null || value instanceof Number || value instanceof Boolean) {
            return String.valueOf(value);
        }
        return '"' + value.toString().replaceAll("[\\\\\"]", "\\\\$0").replaceAll("[^ -~]", "?") + '"';
    }
}
