"""A quorum intake with its producer, one or two replicas of Harbinger and their workers."""
import collections
import concurrent.futures
import contextlib
import dataclasses
import math
import re
import time

import cluster
import harness
import workers
from clients import Producer
from cluster import HOME, LEADER, NODES, wait_until
from reconnecting import Worker

BACKLOG = 150
WORKERS_PER_REPLICA = 2

QUORUM = {"x-queue-type": "quorum"}


@dataclasses.dataclass(frozen=True)
class Setup:
    """`backend` None is plain RabbitMQ. `delivery_limit` None is RabbitMQ's default, 20.

    The sidecar holds a job only for the moment that it takes to forward it. With `full_work_queue` the work queue gets
    enough jobs for the workers and then refuses all others until the end, so that the replicas hold jobs at every fault.
    """
    name: str
    backend: str | None
    delivery_limit: int | None = None
    full_work_queue: bool = False
    replicas: tuple = (0, 1)  # the numbers of the nodes that they prefer


Result = collections.namedtuple("Result", "confirmed lost dead_lettered parked repeated at_workers")


class Deployment:
    """The first replica and its workers prefer the node LEADER, and the second replica and its workers the node FOLLOWER.

    The sidecar's work queue is a classic priority queue, which lives on one node and is lost with it. It is placed on
    HOME, which is drained but never killed or cut off, so a failure shows Harbinger's behaviour and not the classic queue's.
    """

    def __init__(self, setup, prefix, stack):
        self.setup = setup
        self.intake, self.dead = (f"{prefix}-{setup.name}-{word}" for word in ("intake", "dead"))
        self.work, self.parked, self.reports = (f"harbinger.{role}.{self.intake}" for role in ("work", "parked", "reports"))
        self.consumed = self.work if setup.backend == "sidecar" else self.intake
        self.at_workers = 0
        self.replicas, self.workers = [], []
        stack.callback(self._delete_queues)
        self._declare_queues()
        self.producer = Producer(HOME.uri, self.intake)
        for number in setup.replicas:
            uris = [node.uri for node in NODES[number:] + NODES[:number]]
            if setup.backend:
                self.replicas.append(stack.enter_context(self._start_replica(number, uris)))
            if setup.backend == "proxy":
                uris = [f"amqp://guest:guest@{self.replicas[-1].settings['proxy.listen']}/%2f"]
            self.workers += [Worker(uris, self.consumed) for _ in range(WORKERS_PER_REPLICA)]
        stack.callback(self._stop_workers)

    def _declare_queues(self):
        """A queue is placed on the node at which it is declared."""
        limit = {"x-delivery-limit": self.setup.delivery_limit} if self.setup.delivery_limit else {}
        with harness.connect(LEADER.uri) as connection:
            connection.channel().queue_declare(self.intake, durable=True, arguments={
                **QUORUM, **limit, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": self.dead})
        with harness.connect(HOME.uri) as connection:
            channel = connection.channel()
            channel.queue_declare(self.dead, durable=True)
            channel.queue_declare(self.parked, durable=True)
            if self.setup.backend == "sidecar":
                channel.queue_declare(self.work, durable=True, arguments={"x-max-priority": 2})
        if self.setup.full_work_queue:
            cluster.limit_length(self.work, 2 * BACKLOG)

    def _start_replica(self, number, uris):
        settings = {"backend": self.setup.backend, "instance": f"replica{number}"}
        if self.setup.backend == "proxy":
            settings["proxy.listen"] = workers.free_address()
        return harness.Daemon(settings, uri=f"[{', '.join(uris)}]", wait=False, queue=self.intake, declare=False)

    def _stop_workers(self):
        for worker in self.workers:
            worker.stopping = True

    def _delete_queues(self):
        with harness.connect(HOME.uri) as connection:
            channel = connection.channel()
            for queue in self.intake, self.work, self.dead, self.parked, self.reports:
                channel.queue_delete(queue)

    def held(self):
        """How many of the intake's jobs each replica holds, without those that RabbitMQ has taken back."""
        states = [replica.status()["intake"] for replica in self.replicas]
        return [max(state.get("held", 0) - state.get("unbacked", 0), 0) for state in states]

    def describe(self):
        running = [replica for replica in self.replicas if replica.process.poll() is None]
        states = [replica.status()["intake"] for replica in running]
        obstacles = [re.findall(r"event=queue\.passes .*?obstacle=(\w+)", replica.log()) for replica in running]
        return (f"{self.setup.name}: {cluster.message_count(self.intake)} jobs in the intake; workers have started "
                f"{[len(worker.started) for worker in self.workers]}; obstacles so far: {obstacles}; replicas: {states}")

    def _proxies_serve_all_workers(self):
        """A proxy passes its workers while it starts, and another replica may step aside for them."""
        if not all(worker.subscribed.is_set() for worker in self.workers):
            return False
        states = [replica.status() for replica in self.replicas]
        with harness.connect(HOME.uri) as connection:
            consumers = connection.channel().queue_declare(self.intake, passive=True).method.consumer_count
        return (all(state["hold"]["state"] == "holding" and state["replicas"]["peers"] == len(states) - 1 for state in states)
                and consumers == sum(state["intake"]["consumers"] for state in states))

    def publish_backlog(self):
        if self.setup.backend == "proxy":
            wait_until(self._proxies_serve_all_workers, lambda: f"replicas that hold: {self.describe()}")
        self.producer.publish(BACKLOG)
        if self.setup.full_work_queue:
            wait_until(lambda: cluster.message_count(self.intake) == 0, lambda: f"the backlog is forwarded: {self.describe()}")
            cluster.limit_length(self.work, 1)
            self.producer.publish(BACKLOG // 3)

    def is_loaded(self):
        """Every worker holds a job, and more jobs wait: in each replica, or in RabbitMQ if they were returned."""
        if not all(worker.holds_a_job() for worker in self.workers):
            return False
        if self.setup.backend == "proxy":
            states = [replica.status()["intake"] for replica in self.replicas]
            return all(s["held"] > WORKERS_PER_REPLICA or s["prefetch"] <= WORKERS_PER_REPLICA for s in states)
        return not self.setup.full_work_queue or cluster.message_count(self.intake) > 0

    def allow(self, count):
        """Lets each worker finish `count` jobs."""
        for worker in self.workers:
            worker.allow(count)

    @contextlib.contextmanager
    def counting_jobs_at_workers(self):
        """Counts the jobs that the workers have when a fault closes their connections, or else when the fault begins.

        A worker can have two despite its prefetch of 1: when the proxy passes a busy worker, RabbitMQ does not know of its job.
        """
        before = [(worker, len(worker.deliveries), len(worker.interrupted)) for worker in self.workers]
        yield
        for worker, jobs, losses in before:
            self.at_workers += len(worker.interrupted[losses]) if len(worker.interrupted) > losses else jobs

    def finished_count(self):
        return sum(len(worker.finished) for worker in self.workers)

    def release(self):
        """Lets all jobs run."""
        if self.setup.full_work_queue:
            cluster.lift_limit(self.work)
        self.allow(math.inf)

    def _is_empty(self):
        return cluster.message_count(self.intake) == 0 and cluster.message_count(self.consumed) == 0 and not any(self.held())

    def result(self):
        """Waits until no job is left anywhere, and counts."""
        wait_until(self._is_empty, lambda: f"the end of {self.describe()}")
        starts = collections.Counter(number for worker in self.workers for number in worker.started)
        finished = {number for worker in self.workers for number in worker.finished}
        return Result(confirmed=len(self.producer.confirmed), lost=sorted(self.producer.confirmed - finished),
                      dead_lettered=cluster.message_count(self.dead), parked=cluster.message_count(self.parked),
                      repeated=sum(starts.values()) - len(starts), at_workers=self.at_workers)


@contextlib.contextmanager
def deployments(prefix, setups):
    """One loaded deployment for each setup. They run side by side, so that each slow fault is only needed once."""
    with contextlib.ExitStack() as stack:
        started = [Deployment(setup, prefix, stack) for setup in setups]
        for deployment in started:
            for replica in deployment.replicas:
                replica.wait_log("event=ready", cluster.LIMIT_S)
        with concurrent.futures.ThreadPoolExecutor(len(started)) as pool:  # a producer mostly waits for confirms
            list(pool.map(Deployment.publish_backlog, started))
        settle(started)
        yield started
        for deployment in started:
            for replica in deployment.replicas:
                harness.equal(replica.stop(), 0, f"the exit status of a replica of {deployment.setup.name}")


def intake_states(group):
    return cluster.quorum_states(*(deployment.intake for deployment in group))


def settle(group):
    """Publishes until every deployment is loaded, and then waits until no job moves."""
    def activity():
        return intake_states(group), [(d.held(), [len(worker.started) for worker in d.workers]) for d in group]

    def is_settled():
        unloaded = [deployment for deployment in group if not deployment.is_loaded()]
        for deployment in unloaded:
            deployment.producer.publish(8)
        before = None if unloaded else activity()
        time.sleep(0.2)
        return before is not None and before == activity()
    wait_until(is_settled, lambda: "loaded and quiet deployments:\n" + "\n".join(deployment.describe() for deployment in group))
