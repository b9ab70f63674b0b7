import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Connection;
import com.rabbitmq.client.ConnectionFactory;
import com.rabbitmq.client.DefaultConsumer;
import com.rabbitmq.client.Envelope;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.BlockingQueue;
import java.util.concurrent.LinkedBlockingQueue;

/**
 * SpringPattern work|produce: RabbitMQ's Java client, used as Spring AMQP uses it.
 *
 * <p>This imitates Spring AMQP, which Debian does not package. Its default listener container has a prefetch of 250, hands
 * deliveries to one thread, and acknowledges each with `multiple` set. Its JSON converter names the class in `__TypeId__`.
 */
public final class SpringPattern {
    private static final String QUEUE = "jobs";
    private static final Map<String, String> CLASSES = Map.of("short", "com.example.ShortJob", "long", "com.example.LongJob");

    private record Delivery(long tag, String body) {}

    public static void main(String[] arguments) throws Exception {
        ConnectionFactory factory = new ConnectionFactory();
        factory.setUri(System.getenv("JOBS_BROKER"));
        try (Connection connection = factory.newConnection()) {
            if (arguments[0].equals("work")) {
                work(connection.createChannel());
            } else {
                produce(connection.createChannel());
            }
        }
    }

    private static void work(Channel channel) throws Exception {
        BlockingQueue<Delivery> deliveries = new LinkedBlockingQueue<>();
        channel.queueDeclarePassive(QUEUE);
        channel.basicQos(250);
        channel.basicConsume(QUEUE, false, new DefaultConsumer(channel) {
            @Override
            public void handleDelivery(String consumer, Envelope envelope, AMQP.BasicProperties properties, byte[] body) {
                deliveries.add(new Delivery(envelope.getDeliveryTag(), new String(body, StandardCharsets.UTF_8)));
            }
        });
        while (true) {
            Delivery delivery = deliveries.take();
            Scanner numbers = new Scanner(delivery.body()).useDelimiter("\\D+");
            int number = numbers.nextInt();
            System.out.println("begun " + number);
            Thread.sleep(numbers.nextInt());
            System.out.println("done " + number);
            channel.basicAck(delivery.tag(), true);
        }
    }

    private static void produce(Channel channel) throws Exception {
        BufferedReader input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split(" ");
            AMQP.BasicProperties properties = new AMQP.BasicProperties.Builder()
                .contentType("application/json").contentEncoding("UTF-8").deliveryMode(2).priority(0)
                .headers(Map.of("__TypeId__", CLASSES.get(words[0]))).build();
            String body = "{\"number\":" + words[1] + ",\"milliseconds\":" + words[2] + "}";
            System.out.println("sent " + words[1]);
            channel.basicPublish("", QUEUE, properties, body.getBytes(StandardCharsets.UTF_8));
        }
    }
}
