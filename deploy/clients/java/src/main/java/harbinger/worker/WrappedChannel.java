package harbinger.worker;

import com.rabbitmq.client.Channel;
import com.rabbitmq.client.Consumer;
import com.rabbitmq.client.GetResponse;
import harbinger.worker.Ledger.Outcome;
import java.io.IOException;
import java.lang.reflect.Method;

/** Sorts the application's calls on a channel into those that concern the package, and those that are only passed on. */
final class WrappedChannel extends Wrapper<Channel> {
    private final ChannelState state;

    WrappedChannel(Channel channel, ChannelState state) {
        super(Channel.class, channel);
        this.state = state;
    }

    @Override
    Object intercept(Method method, Object[] args) throws Throwable {
        switch (method.getName()) {
            case "basicAck":
                state.session().settle((Long) args[0], (Boolean) args[1], Outcome.ACK, target::basicAck);
                return null;
            case "basicNack":
                state.session().settle((Long) args[0], (Boolean) args[1], (Boolean) args[2] ? Outcome.REQUEUE : Outcome.DISCARD,
                    (tag, multiple) -> target.basicNack(tag, multiple, (Boolean) args[2]));
                return null;
            case "basicReject":
                state.session().settle((Long) args[0], false, (Boolean) args[1] ? Outcome.REQUEUE_BY_REJECT : Outcome.DISCARD,
                    (tag, multiple) -> target.basicReject(tag, (Boolean) args[1]));
                return null;
            case "basicGet":
                return get((String) args[0], (Boolean) args[1]);
            case "txCommit":
                return state.session().commit();
            case "txRollback":
                return state.session().rollback();
            case "basicPublish":
                return state.session().publish(() -> forward(method, args));
            case "getDefaultConsumer":
                return Strays.applicationsDefault(target);
            case "getConnection":
                return state.connection.proxy();
            case "close":
            case "abort":
                return target.isOpen() ? control(method, args) : forward(method, args);
            case "basicConsume":
            case "basicCancel":
            case "basicQos":
            case "basicRecover":
            case "setDefaultConsumer":
            case "txSelect":
                return control(method, args);
            default:
                return forward(method, args);
        }
    }

    /**
     * Makes a call that must not overlap with the subscription of a twin. That includes close(): the client ignores replies once
     * it has begun to close a channel, and would wait for the twin's forever.
     */
    private Object control(Method method, Object[] args) throws Throwable {
        Session session = state.session();
        session.control.lock();
        try {
            switch (method.getName()) {
                case "basicConsume":
                    return state.consume(session, new ConsumeCall(method, args));
                case "basicCancel":
                    state.cancel((String) args[0]);
                    return null;
                case "basicQos":
                    boolean hasSize = args.length == 3; // the overloads are ([size,] count, global) and (count)
                    state.setPrefetch(session, hasSize ? (Integer) args[0] : 0, (Integer) args[hasSize ? 1 : 0],
                        args[args.length - 1].equals(true));
                    return null;
                case "basicRecover":
                    session.recoverRequested();
                    return forward(method, args);
                case "setDefaultConsumer":
                    Strays.setApplicationsDefault(target, (Consumer) args[0]);
                    return null;
                case "txSelect":
                    session.ledger.beginTransactions();
                    return forward(method, args);
                default:
                    return forward(method, args);
            }
        } finally {
            session.control.unlock();
        }
    }

    private GetResponse get(String queue, boolean autoAck) throws IOException {
        Session session = state.session();
        GetResponse response = target.basicGet(queue, autoAck);
        if (response == null || autoAck) {
            return response;
        }
        long shownTag = session.ledger.fetched(response.getEnvelope().getDeliveryTag(), System.nanoTime());
        return new GetResponse(SerialConsumer.withTag(response.getEnvelope(), shownTag), response.getProps(), response.getBody(),
            response.getMessageCount());
    }
}
