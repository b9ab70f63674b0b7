package harbinger.worker;

import com.rabbitmq.client.AMQP;
import com.rabbitmq.client.Envelope;

/** What is known about a delivery for a pair of consumers. */
final class Facts {
    /** The tag of the twin that received it, or null. */
    String twinTag;
    /** The ids may be null. */
    String id;
    String messageId;
    /** As the application sees it. */
    boolean redelivered;
    /** The work queue has delivered it before. */
    boolean returned;
    /** Its returns count towards a delivery limit. */
    boolean counted;
    /** Null unless the daemon has ordered it. */
    Place place;

    /** Takes a delivery before it is restored. */
    static Facts ofTwin(String twinTag, Envelope envelope, AMQP.BasicProperties properties, boolean isShort) {
        Facts facts = new Facts();
        Object returns = properties.getHeaders() == null ? null : properties.getHeaders().get("x-delivery-count");
        facts.twinTag = twinTag;
        facts.id = Route.id(properties);
        facts.returned = envelope.isRedeliver();
        facts.counted = returns instanceof Number && ((Number) returns).longValue() > 0;
        facts.place = Place.of(properties, isShort);
        return facts;
    }
}
