"""Two replicas on a quorum intake lose no job when the cluster or the replicas fail. Runs under with-cluster.

Each scenario is played once, with all setups side by side, and has one test for each backend. The jobs of a scenario are
numbered, and every job that RabbitMQ confirmed must be finished by a worker.
"""
import contextlib
import functools
import pathlib
import signal
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import cluster  # noqa: E402
import harness  # noqa: E402
import modules  # noqa: E402
import workers  # noqa: E402
from clients import Producer  # noqa: E402
from cluster import FOLLOWER, HOME, LEADER, NODES, wait_until  # noqa: E402
from deployment import WORKERS_PER_REPLICA, Setup, deployments, intake_states, settle  # noqa: E402
from harness import equal  # noqa: E402
from reconnecting import Worker  # noqa: E402

SETUPS = [
    Setup("proxy", "proxy"),
    Setup("proxy-limit4", "proxy", delivery_limit=4),
    Setup("sidecar-full", "sidecar", full_work_queue=True),
    Setup("sidecar-full-limit3", "sidecar", delivery_limit=3, full_work_queue=True),
    Setup("sidecar-limit3", "sidecar", delivery_limit=3),
]
PLAIN = Setup("plain", None)
ALONE = Setup("proxy-alone", "proxy", delivery_limit=3, replicas=(1,))

KILLS = 24 if harness.LONG else 8  # more than the default delivery limit, or than a limit of 3 or 4


def _scenario(play):
    """Plays a scenario at most once. Later calls get the same results, or the same failure."""
    @functools.cache
    def outcome():
        try:
            return play(), None
        except Exception as error:
            return None, error

    def results():
        found, error = outcome()
        if error:
            raise error
        return found
    return results


def _finish(group):
    for deployment in group:
        deployment.release()
    results = {deployment.setup: deployment.result() for deployment in group}
    for deployment in group:
        result = results[deployment.setup]
        print(f"# {deployment.intake}: {result.confirmed} jobs, {len(result.lost)} lost, {result.dead_lettered} dead-lettered, "
              f"{result.parked} parked, {result.repeated} repeated", flush=True)
        if result.lost or 0 < deployment.at_workers < result.repeated:  # the daemons are gone by the time a test fails
            print(deployment.describe(), *(worker.started for worker in deployment.workers),
                  *(replica.log() for replica in deployment.replicas), sep="\n", file=sys.stderr)
    return results


def _work(group, count):
    for deployment in group:
        deployment.allow(count)


def _work_and_wait(group, count):
    """Waits for as many jobs as one worker may finish, because a replica may have none for its workers."""
    goals = [deployment.finished_count() + count for deployment in group]
    _work(group, count)
    for deployment, goal in zip(group, goals):
        wait_until(lambda: deployment.finished_count() >= goal, lambda: f"work during the fault: {deployment.describe()}")


def _leaders(group):
    return {state.leader for state in intake_states(group)}


@contextlib.contextmanager
def _traffic(group, count=5):
    """Jobs are published, and each worker finishes `count`, while a fault strikes."""
    equal(_leaders(group), {LEADER.name}, "the intakes' leaders")
    with contextlib.ExitStack() as stack:
        for deployment in group:
            stack.enter_context(deployment.producer.publishing())
        _work(group, count)
        yield


def _wait_for_confirms(group):
    goals = [len(deployment.producer.confirmed) + 5 for deployment in group]
    for deployment, goal in zip(group, goals):
        wait_until(lambda: len(deployment.producer.confirmed) >= goal, f"confirms from {deployment.intake}")


def _wait_for_readyz(replica, status):
    wait_until(lambda: replica.http("/readyz")[0] == status, lambda: f"/readyz with {status}: {replica.status()['hold']}")


@_scenario
def _leader_killed():
    """All jobs are finished while the node is still down."""
    cluster.take_back_at_once("killed", "^killed-.*-intake$")
    with deployments("killed", SETUPS) as group, contextlib.ExitStack() as outage:
        with _traffic(group):
            outage.enter_context(cluster.killed(LEADER))
            wait_until(lambda: LEADER.name not in _leaders(group), "new leaders")
            _wait_for_confirms(group)
        return _finish(group)


@_scenario
def _node_cut_off():
    """The second replica stays connected to the minority until it has noticed that. A backlog remains when the partition heals.

    The node is a follower. In RabbitMQ 4.2.5 a leader that was cut off with uncommitted entries sometimes never catches up
    ("term mismatch" in its log), and then delivers nothing to any consumer on its node.
    """
    with deployments("cut", SETUPS) as group:
        holding = [deployment for deployment in group if deployment.setup.backend == "proxy"]
        # Further jobs would end at once, before the replica can notice the partition.
        with _traffic(group, 1), cluster.cut_off(FOLLOWER):
            _wait_for_confirms(group)
            for deployment in holding:
                _wait_for_readyz(deployment.replicas[1], 503)
                deployment.at_workers += len(deployment.workers)
            _work_and_wait(group, 5)
        for deployment in holding:
            _wait_for_readyz(deployment.replicas[1], 200)
        _work(group, 5)
        settle(group)
        return _finish(group)


@_scenario
def _node_cut_off_for_a_second():
    """The queue takes back the jobs of the replica on that node, whose connections stay open. Its workers try to work on.

    Returns the results, and how often each of those replicas has logged the event.
    """
    cluster.take_back_at_once("blip", f"^blip-({ALONE.name}|{SETUPS[1].name})-intake$")
    waiting = [SETUPS[0]] if cluster.waits_for_lost_consumers() else []  # its queue takes nothing back
    with deployments("blip", [ALONE, SETUPS[1], *waiting]) as group:
        with cluster.cut_off(FOLLOWER):
            _work(group, 1)  # further jobs would end at once, before the replica can notice the partition
            wait_until(lambda: all(deployment.replicas[-1].status()["hold"]["paused"] for deployment in group), "the pauses")
            _work(group, 5)
            time.sleep(1)
        for deployment in group:
            deployment.at_workers += len(deployment.workers) + WORKERS_PER_REPLICA  # the jobs that start before the pause
        return _finish(group), [deployment.replicas[-1].log().count("event=intake.taken_back") for deployment in group[:2]]


@_scenario
def _nodes_drained():
    """Every worker holds a job when a node is drained, and works on while the node is in maintenance."""
    with deployments("drained", [*SETUPS, PLAIN]) as group:
        for node in NODES:
            with contextlib.ExitStack() as stack:
                for deployment in group:
                    stack.enter_context(deployment.counting_jobs_at_workers())
                with cluster.drained(node):
                    _work_and_wait(group, 5)
                settle(group)
        return _finish(group)


@_scenario
def _replicas_killed():
    """The replicas are killed in turn, and both at once every fourth time."""
    with deployments("restarted", SETUPS) as group:
        for kill in range(KILLS):
            victims = [replica for deployment in group
                       for replica in (deployment.replicas if kill % 4 == 3 else [deployment.replicas[kill % 2]])]
            for replica in victims:
                replica.kill()
            for replica in victims:
                replica.start(wait=False)
            for replica in victims:
                replica.wait_log("event=ready", cluster.LIMIT_S)
            _work(group, 1)
            settle(group)
        return _finish(group)


def _of_backend(results, backend):
    chosen = {setup.name: result for setup, result in results.items() if setup.backend == backend}
    assert chosen, f"no setup has the backend {backend}"
    return chosen.items()


def _assert_nothing_lost(results, backend):
    for name, result in _of_backend(results, backend):
        assert not result.lost, f"{name}: lost {len(result.lost)} of {result.confirmed} jobs: {result.lost[:20]}"
        equal((result.dead_lettered, result.parked), (0, 0), f"{name}: dead-lettered and parked jobs")


def _assert_few_repeated(results, backend):
    for name, result in _of_backend(results, backend):
        assert result.repeated <= result.at_workers, f"{name}: {result.repeated} repeated runs, {result.at_workers} at workers"


def draining_each_node_loses_nothing_on_plain_rabbitmq():
    _assert_nothing_lost(_nodes_drained(), None)


def draining_each_node_loses_nothing_with_the_proxy():
    _assert_nothing_lost(_nodes_drained(), "proxy")


def draining_each_node_loses_nothing_with_the_sidecar():
    _assert_nothing_lost(_nodes_drained(), "sidecar")


def draining_repeats_no_more_jobs_than_were_at_workers_on_plain_rabbitmq():
    _assert_few_repeated(_nodes_drained(), None)


def draining_repeats_no_more_jobs_than_were_at_workers_with_the_proxy():
    _assert_few_repeated(_nodes_drained(), "proxy")


def draining_repeats_no_more_jobs_than_were_at_workers_with_the_sidecar():
    _assert_few_repeated(_nodes_drained(), "sidecar")


def killing_replicas_loses_nothing_with_the_proxy():
    _assert_nothing_lost(_replicas_killed(), "proxy")


def killing_replicas_loses_nothing_with_the_sidecar():
    _assert_nothing_lost(_replicas_killed(), "sidecar")


def cutting_off_a_node_loses_nothing_with_the_proxy():
    _assert_nothing_lost(_node_cut_off(), "proxy")


def cutting_off_a_node_repeats_no_more_jobs_than_were_at_workers_with_the_proxy():
    _assert_few_repeated(_node_cut_off(), "proxy")


def cutting_off_a_node_loses_nothing_with_the_sidecar():
    _assert_nothing_lost(_node_cut_off(), "sidecar")


def a_partition_of_a_second_loses_nothing():
    _assert_nothing_lost(_node_cut_off_for_a_second()[0], "proxy")


def a_partition_of_a_second_repeats_no_more_jobs_than_were_at_workers():
    _assert_few_repeated(_node_cut_off_for_a_second()[0], "proxy")


def a_partition_of_a_second_is_logged_once():
    equal(_node_cut_off_for_a_second()[1], [1, 1], "log events of the only replica, and of the second of two")


def killing_the_leader_loses_nothing_with_the_proxy():
    _assert_nothing_lost(_leader_killed(), "proxy")


def killing_the_leader_loses_nothing_with_the_sidecar():
    _assert_nothing_lost(_leader_killed(), "sidecar")


def _run_jobs_before_rabbitmq_refuses(applications):
    """RabbitMQ takes a minute to refuse a request about the dead work queue, so whoever waits for that misses this limit."""
    for application in applications:
        application.send(10)
    harness.wait_until(lambda: all(application.is_done() for application in applications) or time.sleep(0.5), 50,
                       lambda: f"jobs of {[application.describe() for application in applications if not application.is_done()]}")


def the_sidecars_workers_go_on_while_the_work_queues_node_is_down():
    """The daemon of the Node worker loses its connections too. Workers are replaced during the outage."""
    with contextlib.ExitStack() as stack:
        applications = [stack.enter_context(application) for application in modules.applications()]
        for application in applications:
            application.start("quorum" if application.name == "pika" else "classic",
                              [FOLLOWER, HOME] if application.name == "amqplib" else [HOME])
        for application in applications:
            application.wait_until_forwarding()
        with cluster.killed(FOLLOWER):
            _run_jobs_before_rabbitmq_refuses(applications)
            for application in applications:
                equal(application.stop_worker(), 0, f"the exit code of the {application.name} worker")
                application.start_worker()
            _run_jobs_before_rabbitmq_refuses(applications)
            for application in applications:
                wait_until(lambda: application.daemon.status()["health"]["node_down"], application.describe)
                equal(application.daemon.status()["work"]["confirmed"], 0, "jobs that did not go straight to the worker")
        for application in applications:
            application.wait_until_forwarding()
            wait_until(lambda: not application.daemon.status()["health"]["node_down"], application.describe)


def _daemon_at_follower(name, settings, uri=FOLLOWER.uri, config=None):
    """Returns a daemon for a new quorum queue with this name, and the URI of its proxy."""
    address = workers.free_address()
    with harness.connect(HOME.uri) as connection:
        connection.channel().queue_declare(name, durable=True, arguments={"x-queue-type": "quorum"})
    settings = {"backend": "proxy", "proxy.listen": address, **settings}
    return harness.Daemon(settings, uri=uri, config=config, queue=name, declare=False), f"amqp://guest:guest@{address}/%2f"


def _bodies_at_home(queue, count):
    bodies = []
    with harness.connect(HOME.uri) as connection:
        channel = connection.channel()
        wait_until(lambda: bodies.extend(int(body) for _, _, body in harness.get_all(channel, queue)) or len(bodies) >= count,
                   lambda: f"{count} jobs of {queue} at another node, not {len(bodies)}")
    return sorted(bodies)


def a_node_that_dies_after_workers_have_left_strands_no_job():
    """RabbitMQ does not return the jobs of a cancelled subscription when its node dies. All workers have left one daemon, after
    a job had failed there. Three of four have left the other, so it needs only a quarter of its prefetch."""
    cluster.take_back_at_once("left", "^(asleep|fewer)$")
    asleep, asleep_uri = _daemon_at_follower("asleep", {"intake.idle_after": "100ms"})
    fewer, fewer_uri = _daemon_at_follower("fewer", {"intake.per_worker": 10, "intake.window": 10, "intake.channels": 4})
    with asleep, fewer:
        Producer(HOME.uri, "asleep").publish(1)
        with harness.connect(asleep_uri) as worker:
            channel = worker.channel()
            channel.basic_reject(wait_until(lambda: channel.basic_get("asleep")[0], "the job").delivery_tag, requeue=True)
            wait_until(lambda: asleep.status()["hold"]["state"] == "passing", "a daemon that holds nothing")

        connections = [harness.connect(fewer_uri) for _ in range(4)]
        for connection in connections:
            channel = connection.channel()
            channel.basic_qos(prefetch_count=1)
            channel.basic_consume("fewer", lambda *_: None)
        Producer(HOME.uri, "fewer").publish(40)  # only now, or a worker's trial would get one of them
        wait_until(lambda: fewer.status()["intake"]["held"] == 40, "all jobs in the daemon")
        for connection in connections[1:]:
            connection.close()
        left_at = fewer.status()["uptime_s"]
        wait_until(lambda: fewer.status()["uptime_s"] > left_at + 2, "two reviews of the limit")

        with cluster.killed(FOLLOWER):
            equal(_bodies_at_home("asleep", 1), [0], "the job that had failed")
            equal(_bodies_at_home("fewer", 40), list(range(40)), "the jobs that were held")


def _wait_for_counts(daemon):
    """A foreign consumer would be found in this time."""
    since = daemon.status()["uptime_s"]
    wait_until(lambda: daemon.status()["uptime_s"] > since + 3, "three counts of the consumers")


def a_node_that_dies_during_the_only_job_does_not_strand_it():
    """The intake's second subscription gets nothing, just as it would behind a single active consumer."""
    cluster.take_back_at_once("lone", "^lone$")
    daemon, uri = _daemon_at_follower("lone", {})
    with daemon, contextlib.ExitStack() as stack:
        worker = Worker([uri], "lone")
        stack.callback(setattr, worker, "stopping", True)
        wait_until(lambda: worker.subscribed.is_set() and daemon.status()["hold"]["state"] == "holding", "a held queue")
        Producer(HOME.uri, "lone").publish(1)
        wait_until(worker.holds_a_job, "the job at the worker")
        _wait_for_counts(daemon)
        with cluster.killed(FOLLOWER):
            equal(_bodies_at_home("lone", 1), [0], "the job")


def a_node_that_dies_after_workers_have_moved_strands_no_job_and_ordering_goes_on():
    """Each worker still has a job from RabbitMQ when the node dies. One replica is connected to that node, and one is not."""
    cluster.take_back_at_once("moved", "^moved$")
    with tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        config = pathlib.Path(folder, "harbinger.yaml")
        config.write_text("mode: shadow\n", encoding="ascii")
        replicas, fleet = [], []

        def start_worker(uri):
            fleet.append(Worker([uri], "moved"))
            stack.callback(setattr, fleet[-1], "stopping", True)

        def wait_for_hold(**wanted):
            wait_until(lambda: all(wanted.items() <= replica.status()["hold"].items() for replica in replicas),
                       lambda: f"{wanted}: {[replica.status()['hold'] for replica in replicas]}")

        for name, uri in ("struck", f"[{FOLLOWER.uri}, {HOME.uri}]"), ("spared", HOME.uri):
            daemon, proxy = _daemon_at_follower("moved", {"instance": name}, uri, config)
            replicas.append(stack.enter_context(daemon))
            start_worker(proxy)
        Producer(HOME.uri, "moved").publish(20)
        wait_until(lambda: all(worker.holds_a_job() for worker in fleet), "a job at each worker")
        config.write_text("mode: predictive\n", encoding="ascii")
        for replica in replicas:
            replica.signal(signal.SIGHUP)
        wait_for_hold(state="holding")
        _wait_for_counts(replicas[0])

        with cluster.killed(FOLLOWER):
            wait_until(lambda: fleet[0].interrupted and fleet[0].holds_a_job(), "a new job at the worker that was cut off")
            for worker in fleet:
                worker.allow(40)
            wait_until(lambda: {job for worker in fleet for job in worker.finished} == set(range(20)), "all jobs finished")
            _wait_for_counts(replicas[0])
            wait_for_hold(state="holding", foreign_consumers=0)
            start_worker(HOME.uri)
            wait_for_hold(state="passing", obstacle="foreign")


harness.main(globals())
