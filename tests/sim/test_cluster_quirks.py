"""A real cluster has the quirks of the model in rabbit.c that one node cannot show. Runs under with-cluster."""
import pathlib
import sys
import time

from quirks import QUORUM, Consumer, harness, queue

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "system/cluster"))
import cluster  # noqa: E402
from cluster import FOLLOWER, HOME, LEADER  # noqa: E402


def _needs_rabbitmq_4():
    with harness.connect(HOME.uri) as connection:
        if connection._impl.server_properties["version"].startswith("3."):
            raise harness.Skip("it needs RabbitMQ 4")


def a_dead_node_strands_the_jobs_of_a_cancelled_consumer():
    """The job of an active consumer on the same node comes back, so the queue has seen the node die."""
    _needs_rabbitmq_4()
    with queue("stranded", LEADER.uri, arguments=QUORUM) as q:
        q.channel = q.open_channel(HOME.uri)
        q.channel.confirm_delivery()
        q.publish(b"cancelled", b"active")
        cancelled = Consumer(q, 1, q.open_channel(FOLLOWER.uri))
        cancelled.wait_for(1)
        cancelled.cancel()
        Consumer(q, 1, q.open_channel(FOLLOWER.uri)).wait_for(1)
        with cluster.killed(FOLLOWER):
            cluster.wait_until(lambda: q.counts()[0] > 0, "the return of a job")
            harness.equal(q.take_all(), [(b"active", True)])
        harness.equal(q.counts(), (0, 1), "the cancelled consumer after the node's return")
        with cluster.drained(LEADER):
            cluster.wait_until(lambda: q.counts()[0] > 0, "the stranded job after an election")
        harness.equal(q.take_all(), [(b"cancelled", True)])


def a_dead_nodes_consumers_count_until_it_is_back():
    _needs_rabbitmq_4()
    with queue("counted", LEADER.uri, arguments=QUORUM) as q:
        q.publish(b"1")
        Consumer(q, 1, q.open_channel(FOLLOWER.uri)).wait_for(1)
        with cluster.killed(FOLLOWER):
            cluster.wait_until(lambda: q.counts() == (1, 1), "the return of the job, with its consumer still counted")
        cluster.wait_until(lambda: q.counts() == (1, 0), "the end of the consumer")


def an_unreachable_quorum_queue_answers_with_zeros():
    """The queue's only member is on the node that dies."""
    _needs_rabbitmq_4()
    with queue("unreachable", LEADER.uri, arguments={"x-quorum-initial-group-size": 1, **QUORUM}) as q:
        q.publish(b"1", b"2")
        q.channel = q.open_channel(HOME.uri)
        Consumer(q, 1, q.open_channel(HOME.uri)).wait_for(1)
        harness.equal(q.counts(), (1, 1))
        with cluster.killed(LEADER):
            harness.equal(q.counts(), (0, 0))


def a_partition_returns_jobs_without_telling_their_consumer():
    """The consumer's node answers with zeros meanwhile. Afterwards the consumer gets the job beside its first delivery."""
    _needs_rabbitmq_4()
    with queue("parted", HOME.uri, arguments=QUORUM) as q:
        q.publish(b"1")
        consumer = Consumer(q, 1, q.open_channel(FOLLOWER.uri))
        consumer.wait_for(1)
        asking = q.open_channel(FOLLOWER.uri)
        with cluster.cut_off(FOLLOWER):
            cluster.wait_until(lambda: q.counts()[0] == 1, "the return of the job")
            answer = asking.queue_declare(q.name, passive=True).method
            harness.equal((answer.message_count, answer.consumer_count), (0, 0), "the answer of the parted node")
        consumer.wait_for(2)


def a_partition_swallows_the_requeue_of_a_cancelled_consumer():
    """The job comes back when the channel closes, but only if the channel has subscribed since. A later requeue shows that the
    queue hears the channels again."""
    _needs_rabbitmq_4()
    with queue("swallowed", HOME.uri, arguments=QUORUM) as q:
        consumers = []
        for bodies in ([b"stranded"], [b"during", b"after"]):
            q.publish(*bodies)
            consumers.append(Consumer(q, len(bodies), q.open_channel(FOLLOWER.uri)))
            consumers[-1].wait_for(len(bodies))
            consumers[-1].cancel()
        with cluster.cut_off(FOLLOWER):
            for consumer in consumers:
                consumer.channel.basic_nack(consumer.got[0][0].delivery_tag)
                consumer.channel.basic_qos(prefetch_count=1)
            time.sleep(1)
        asleep, awake = consumers
        asleep.channel.close()
        awake.channel.basic_nack(awake.got[1][0].delivery_tag)
        cluster.wait_until(lambda: q.counts()[0] > 0, "the second requeue")
        harness.equal(q.take_all(), [(b"after", True)])
        Consumer(q, 1, awake.channel).cancel()
        awake.channel.close()
        cluster.wait_until(lambda: q.counts()[0] > 0, "the end of the channel")
        harness.equal(q.take_all(), [(b"during", True)])


if __name__ == "__main__":
    harness.main(globals())
