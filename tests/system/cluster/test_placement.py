"""A classic work queue is on its intake's node, so the failure of no other node can lose jobs. Runs under with-cluster."""
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from cluster import FOLLOWER, HOME, NODES, wait_until  # noqa: E402
from harness import equal  # noqa: E402


def _declare(node, queue, **arguments):
    """The queue is placed on that node."""
    with harness.connect(node.uri) as connection:
        connection.channel().queue_declare(queue, durable=True, arguments={"x-queue-leader-locator": "client-local", **arguments})


def _node_of(queue):
    return HOME.evaluate(f'{{ok, Q}} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"{queue}">>)), '
                         "node(amqqueue:get_pid(Q)).").strip("'")


def _daemon_at_follower(intake):
    return harness.Daemon({"management.uri": FOLLOWER.management_uri}, uri=FOLLOWER.uri, queue=intake, declare=False)


def _route_of_a_job(daemon, intake, obstacle):
    """Returns the exchange through which a worker of both queues gets a job, once the daemon has that obstacle."""
    exchanges = []
    with harness.connect(HOME.uri) as connection:
        channel = connection.channel()
        for queue in intake, f"harbinger.work.{intake}":
            channel.basic_consume(queue, lambda _channel, method, *_: exchanges.append(method.exchange), auto_ack=True)

        def has_decided():
            n_consumers = channel.queue_declare(intake, passive=True).method.consumer_count
            return daemon.status()["work"]["obstacle"] == obstacle and (n_consumers == 1) == bool(obstacle)
        wait_until(has_decided, daemon.status)
        channel.basic_publish("", intake, b"job")
        return wait_until(lambda: connection.process_data_events(0.05) or exchanges, "the job")[0]


def a_new_work_queue_is_created_on_the_intakes_node():
    for locator in "balanced", "client-local":
        for node in NODES:
            node.evaluate(f'application:set_env(rabbit, queue_leader_locator, <<"{locator}">>).')
        _declare(HOME, locator)
        with _daemon_at_follower(locator) as daemon:
            equal(_node_of(f"harbinger.work.{locator}"), HOME.name)
            equal(_route_of_a_job(daemon, locator, ""), f"harbinger.to.harbinger.work.{locator}")


def a_work_queue_on_another_node_gets_no_job():
    _declare(HOME, "apart")
    _declare(FOLLOWER, "harbinger.work.apart", **{"x-max-priority": 2})
    with _daemon_at_follower("apart") as daemon:
        equal(_route_of_a_job(daemon, "apart", "work_queue_drops"), "")
        equal(daemon.status()["work"]["loss"], "node")


harness.main(globals())
