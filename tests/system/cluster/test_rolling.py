"""Two replicas with a list of ten queues lose no job in rolling restarts of the nodes and the replicas. Runs under with-cluster.

Before each restart every worker holds a job, and more jobs wait. The test decides when jobs end.
"""
import collections
import contextlib
import dataclasses
import json
import math
import pathlib
import signal
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import cluster  # noqa: E402
import harness  # noqa: E402
import workers  # noqa: E402
from clients import Producer  # noqa: E402
from cluster import HOME, NODES, wait_until  # noqa: E402
from harness import equal  # noqa: E402
from reconnecting import Worker  # noqa: E402

BACKLOG = 20
DEAD = "dead"


@dataclasses.dataclass(frozen=True)
class Spec:
    kind: str
    backend: str = "proxy"
    delivery_limit: int | None = None


# The queues are placed on the nodes in turn, so each node has a classic queue that is away while it restarts.
SPECS = [*3 * [Spec("classic")], *3 * [Spec("quorum")], *2 * [Spec("quorum", delivery_limit=4)],
         *2 * [Spec("quorum", "sidecar")]]


class Queue:
    """One queue with its producer, and with one worker for each replica."""

    def __init__(self, number, spec):
        self.name, self.spec, self.workers = f"jobs{number}", spec, []
        self.consumed = f"harbinger.work.{self.name}" if spec.backend == "sidecar" else self.name
        self.producer = Producer(HOME.uri, self.name)
        limit = {"x-delivery-limit": spec.delivery_limit} if spec.delivery_limit else {}
        with harness.connect(NODES[number % len(NODES)].uri) as connection:
            connection.channel().queue_declare(self.name, durable=True, arguments={
                "x-queue-type": spec.kind, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": DEAD, **limit})

    def publish(self, count, node=HOME):
        self.producer.uri = node.uri
        self.producer.publish(count)

    def allow(self, count):
        for worker in self.workers:
            worker.allow(count)

    def finished(self):
        return [number for worker in self.workers for number in worker.finished]

    def repeated(self):
        starts = collections.Counter(number for worker in self.workers for number in worker.started)
        return sum(starts.values()) - len(starts)


class System:
    """The first replica prefers the first node, and the second replica the second node."""

    def __init__(self, stack):
        with harness.connect(HOME.uri) as connection:
            connection.channel().queue_declare(DEAD, durable=True, arguments={"x-queue-type": "quorum"})
        self.queues = [Queue(number, spec) for number, spec in enumerate(SPECS)]
        self.quorum_queues = [queue for queue in self.queues if queue.spec.kind == "quorum"]
        config = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()), "harbinger.yaml")
        entries = [{"name": queue.name, "backend": queue.spec.backend} for queue in self.queues]
        config.write_text(f"queues: {json.dumps(entries)}\n", encoding="utf-8")
        self.replicas = [self._start_replica(number, config, stack) for number in range(2)]
        for queue in self.queues:
            queue.publish(BACKLOG)

    def _start_replica(self, number, config, stack):
        uris, address = [node.uri for node in NODES[number:] + NODES[:number]], workers.free_address()
        settings = {"backend": "proxy", "instance": f"replica{number}", "proxy.listen": address,
                    "shutdown.timeout": f"{cluster.LIMIT_S}s"}
        replica = stack.enter_context(harness.Daemon(settings, uri=f"[{', '.join(uris)}]", config=config))
        for queue in self.queues:
            worker = Worker(uris if queue.spec.backend == "sidecar" else [f"amqp://guest:guest@{address}/%2f"], queue.consumed)
            stack.callback(setattr, worker, "stopping", True)
            queue.workers.append(worker)
        return replica

    def summaries(self):
        """{queue name: [what each replica says about it]}"""
        found = collections.defaultdict(list)
        for replica in self.replicas:
            for summary in replica.status()["queues"]:
                found[summary["name"]].append(summary)
        return found

    def _unloaded(self):
        def is_loaded(queue, summaries):
            if not all(worker.holds_a_job() for worker in queue.workers) or not all(one["ready"] for one in summaries):
                return False
            return queue.spec.backend == "sidecar" or (
                not any(one["passed_through"] for one in summaries)
                and any(one["waiting"] or one["backlog"] for one in summaries))
        summaries = self.summaries()
        return [queue for queue in self.queues if not is_loaded(queue, summaries[queue.name])]

    def settle(self):
        """Publishes until every queue is loaded, and waits until no job moves, as deployment.settle does."""
        def activity():
            return cluster.quorum_states(*(queue.name for queue in self.quorum_queues))

        def is_settled():
            unloaded = self._unloaded()
            for queue in unloaded:
                queue.publish(2)
            before = None if unloaded else activity()
            time.sleep(0.2)
            return before is not None and before == activity()
        wait_until(is_settled, lambda: f"loaded and quiet queues: {[self.summaries()[queue.name] for queue in self._unloaded()]}")

    def work(self, queues, node=HOME):
        """Each of the queues gets new jobs, and finishes some."""
        goals = [len(queue.finished()) + 2 for queue in queues]
        for queue in queues:
            queue.publish(4, node)
            queue.allow(2)
        for queue, goal in zip(queues, goals):
            wait_until(lambda: len(queue.finished()) >= goal, f"finished jobs of {queue.name}")

    def restart_node(self, node):
        """The classic queues may be on that node. The proxy's quorum queues must go on meanwhile."""
        self.settle()
        with cluster.stopped(node):
            self.work([queue for queue in self.quorum_queues if queue.spec.backend == "proxy"], node.peers()[0])
        self.work(self.queues)

    def restart_replica(self, number):
        """The replica waits for the jobs that its workers have. The other replica serves every queue meanwhile."""
        self.settle()
        replica = self.replicas[number]
        replica.signal(signal.SIGTERM)
        replica.wait_log("event=stopping")
        for queue in self.queues:
            queue.workers[number].allow(1)
        equal(replica.process.wait(2 * cluster.LIMIT_S), 0, "the replica's exit status")
        assert "event=stopping.late" not in replica.log(), replica.log()[-3000:]
        self.work(self.queues)
        replica.start()

    def finish(self):
        """Lets all jobs run, and waits until RabbitMQ has none left."""
        for queue in self.queues:
            queue.allow(math.inf)
        for queue in self.queues:
            for name in queue.name, queue.consumed:
                wait_until(lambda: cluster.message_count(name) == 0, lambda: f"the end of {name}: {self.summaries()[queue.name]}")


def rolling_restarts_of_nodes_and_replicas_lose_nothing():
    with contextlib.ExitStack() as stack:
        system = System(stack)
        for number, node in enumerate(NODES):
            system.restart_node(node)
            if number < len(system.replicas):
                system.restart_replica(number)
        system.settle()
        system.finish()
        for queue in system.queues:
            print(f"# {queue.name}, {queue.spec}: {len(queue.producer.confirmed)} jobs, {queue.repeated()} repeated", flush=True)
            lost = queue.producer.confirmed - set(queue.finished())
            starts = {number: sum(worker.started.count(number) for worker in queue.workers) for number in sorted(lost)}
            assert not lost, f"lost jobs of {queue.name} and their starts: {starts}; {cluster.message_count(DEAD)} dead letters"
            equal(cluster.message_count(f"harbinger.parked.{queue.name}"), 0, f"parked jobs of {queue.name}")
        equal(cluster.message_count(DEAD), 0, "dead-lettered jobs")
        equal([replica.stop() for replica in system.replicas], [0, 0], "the replicas' exit statuses")


harness.main(globals())
