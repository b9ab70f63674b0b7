import com.rabbitmq.client.Channel;
import com.rabbitmq.client.ConnectionFactory;

/** The Java counterpart of worker.py. Only the factory is Harbinger's. */
public class Worker {
    public static void main(String[] arguments) throws Exception {
        ConnectionFactory factory = new harbinger.worker.HarbingerConnectionFactory();
        factory.setUri(System.getenv("URL"));
        Channel channel = factory.newConnection().createChannel();
        channel.queueDeclare("jobs", true, false, false, null);
        channel.basicQos(1);
        channel.basicConsume("jobs", false, (tag, delivery) -> {
            System.out.println(delivery.getProperties().getType());
            System.in.read();
            channel.basicAck(delivery.getEnvelope().getDeliveryTag(), false);
        }, tag -> { });
    }
}
