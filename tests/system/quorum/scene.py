"""What the quorum tests share: an intake with a dead-letter queue, numbered jobs, daemons, workers, and the final count."""
import collections
import contextlib
import json
import pathlib
import re
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
import pika  # noqa: E402
import rpc  # noqa: E402
import scripted  # noqa: E402
import workers as fleet  # noqa: E402
from harness import equal, wait_until  # noqa: E402

INTAKE, DEAD, WORK, PARKED = harness.INTAKE, "jobs.dead", harness.WORK, harness.PARKED
QUORUM = {"x-queue-type": "quorum"}
TO_DEAD = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": DEAD}
OWN_COUNT = {"broker.max_attempts": 9}  # no worker's return reaches RabbitMQ, so even a single job's count is Harbinger's doing
WITH_GRPC = {"rpc.listen": "127.0.0.1:0"}
HOLD_ALL = {"intake.idle_after": "0"}  # even without workers
# A daemon without the management API meets this policy as any daemon does before it has read it: by RabbitMQ's nacks.
FULL_WORK_QUEUE = {"max-length": 1, "overflow": "reject-publish"}


class CountedWorker(scripted.Worker):
    """Its deliveries and runs go into the scene's counts."""

    def __init__(self, scene, uri, queue, prefetch):
        self.scene = scene
        super().__init__(harness.connect(uri).channel(), [queue], prefetch, read=self._count)

    def _count(self, _queue, _channel, *delivery):
        self.scene.deliveries[delivery[2][:8]] += 1
        return scripted.Delivery(*delivery)

    def finish(self, job):
        """Returns the job's number."""
        number = int(job.body[:8])
        self.scene.runs[number] += 1
        super().finish(job)
        return number

    def fill_with_unseen(self):
        """Fills its prefetch with jobs that no worker has had before, and finishes the others.

        A job that is at a worker during one fault after another uses up its deliveries on plain RabbitMQ too.
        """
        self.fill()
        while seen := [job for job in self.in_hand if self.scene.deliveries[job[2][:8]] > 1]:
            for job in seen:
                self.in_hand.remove(job)
                self.finish(job)
            self.fill()

    def close(self):
        with contextlib.suppress(pika.exceptions.AMQPError, ValueError):  # pika raises ValueError on a closed connection
            self.poll()
        super().close()


class Scene(contextlib.ExitStack):
    """An empty intake with these arguments. A quorum queue's delivery `limit` must be 2 above the number of proxies."""

    def __init__(self, arguments=None, limit=3, **flags):
        super().__init__()
        self.published, self.runs, self.deliveries = 0, collections.Counter(), collections.Counter()
        harness.delete_topology()
        harness.delete_queues(INTAKE, DEAD)
        self.channel = self.enter_context(harness.connect()).channel()
        self.channel.confirm_delivery()
        self.channel.queue_declare(DEAD, durable=True)
        arguments = {**QUORUM, **TO_DEAD} if arguments is None else arguments
        if limit is not None and arguments.get("x-queue-type") == "quorum":
            arguments = {**arguments, "x-delivery-limit": limit}
        self.channel.queue_declare(INTAKE, durable=True, arguments=arguments, **flags)

    def set_policy(self, queue, definition):
        harness.evaluate(f'ok = rabbit_policy:parse_set(<<"/">>, <<"{queue}">>, <<"^{queue}$">>, '
                         f'<<{json.dumps(json.dumps(definition))}>>, <<"0">>, <<"queues">>, <<"test">>).')
        self.callback(self.clear_policy, queue)

    @staticmethod
    def clear_policy(queue):
        harness.evaluate(f'rabbit_policy:delete(<<"/">>, <<"{queue}">>, <<"test">>).')

    def user(self, name, configure, write, read):
        """Adds a user, or changes its permissions; returns its URI."""
        harness.evaluate(f'catch rabbit_auth_backend_internal:add_user(<<"{name}">>, <<"secret">>, <<"test">>), '
                         f'ok = rabbit_auth_backend_internal:set_permissions(<<"{name}">>, <<"/">>, <<"{configure}">>, '
                         f'<<"{write}">>, <<"{read}">>, <<"test">>).')
        self.callback(harness.evaluate, f'catch rabbit_auth_backend_internal:delete_user(<<"{name}">>, <<"test">>).')
        return harness.AMQP.replace("guest:guest", f"{name}:secret")

    def publish(self, count, size=0, exchange="", key=INTAKE, channel=None, **properties):
        for _ in range(count):
            (channel or self.channel).basic_publish(exchange, key, b"%08d" % self.published + bytes(size),
                                                    pika.BasicProperties(delivery_mode=2, **properties))
            self.published += 1

    def wear(self, times):
        """Returns every job in the intake so often, as crashes of the daemon would."""
        for _ in range(times):
            count = wait_until(lambda: self.ready() == self.outstanding() and self.ready(), what="all jobs in the intake")
            worker = CountedWorker(self, harness.AMQP, INTAKE, count)
            worker.fill()
            worker.close()

    def daemon(self, backend="proxy", settings=None, **options):
        own = {"proxy.listen": fleet.free_address(), "rpc.listen": "", "intake.idle_after": "100ms"}
        return self.enter_context(harness.Daemon({"backend": backend, "shutdown.timeout": "60s",
                                                  **(own if backend == "proxy" else {}), **(settings or {})}, **options))

    @staticmethod
    def address(daemon):
        """The URI and the queue for this daemon's workers."""
        if daemon.settings["backend"] == "sidecar":
            return harness.AMQP, WORK
        return f"amqp://guest:guest@{daemon.settings['proxy.listen']}/%2f", INTAKE

    def worker(self, daemon, prefetch=1):
        """At the proxy, its trial of its permissions takes one job straight from RabbitMQ if any is ready there."""
        worker = CountedWorker(self, *self.address(daemon), prefetch)
        self.callback(worker.close)
        return worker

    def pull_one(self, daemon):
        """Runs one job over gRPC, and returns its number."""
        rpc.need_grpc()
        with rpc.Client(re.search(r"event=rpc.up address=(\S+)", daemon.log())[1]).register() as client:
            job = client.pull()
            client.ack(job)
        self.runs[int(job.payload)] += 1
        return int(job.payload)

    def ready(self, queue=INTAKE):
        return harness.ready_count(self.channel, queue)

    def wait_unsettled(self, count):
        """Waits until RabbitMQ has applied the acks of all but `count` jobs."""
        wait_until(lambda: harness.message_count(INTAKE, must_be_up=True) == count,
                   what=lambda: f"{count} ready or unacked jobs, not {harness.message_count(INTAKE)}")

    def outstanding(self):
        return self.published - len(self.runs)

    def take_all(self, count):
        """Takes `count` jobs out of the intake, as a consumer at RabbitMQ sees them."""
        wait_until(lambda: self.ready() == count, what=lambda: f"{count} jobs in the intake, not {self.ready()}")
        return harness.get_all(self.channel, INTAKE)

    def finish_all(self, daemon, at_most_twice=0):
        """Runs all that is left, and checks that every job has run and none was dead-lettered or parked."""
        worker = self.worker(daemon, 50)

        def all_ran():
            worker.work_off()
            equal((self.ready(DEAD), self.ready(PARKED)), (0, 0), "dead-lettered and parked jobs")
            # The daemon waits in vain for a redelivery that went to the worker's trial.
            return self.outstanding() == 0 and (s := intake(daemon))["held"] <= s["unbacked"] and self.ready() == 0
        wait_until(all_ran, 120, lambda: f"{self.outstanding()} of {self.published} jobs have not run: {intake(daemon)}")
        worker.close()
        twice = sum(self.runs.values()) - self.published
        assert twice <= at_most_twice, f"{twice} runs too many, {at_most_twice} allowed"


def intake(daemon):
    return daemon.status()["intake"]


def wait_for(daemon, what, condition):
    """Waits until condition(the intake's status) holds."""
    wait_until(lambda: condition(intake(daemon)), what=lambda: f"{what}: {intake(daemon)}")


def only_failures_count():
    """From RabbitMQ 4.3 on, a nack or a consumer timeout costs a job no delivery."""
    return harness.rabbitmq_version() >= (4, 3)


def count_of(delivery):
    return (delivery[1].headers or {}).get("x-delivery-count", 0)


def managed():
    return {"management.uri": f"http://127.0.0.1:{harness.management_port()}"}


def worker_for_held(scene, daemon, count, prefetch=1):
    """Adds a worker once the daemon holds all `count` jobs, so that it gets none straight from RabbitMQ."""
    wait_for(daemon, f"{count} jobs held", lambda s: s["held"] == count and s["republishing"] == 0 and scene.ready() == 0)
    wait_calm(daemon)
    return scene.worker(daemon, prefetch)


def hold_and_stop(scene, count, settings=None, **options):
    """Starts a daemon, and stops it when it holds `count` jobs. Returns the daemon."""
    daemon = scene.daemon(settings={**HOLD_ALL, **(settings or {})}, **options)
    wait_for(daemon, f"{count} jobs held", lambda s: s["held"] == count)
    equal(daemon.stop(), 0, "exit code")
    return daemon


def wait_calm(daemon):
    """Waits until nothing arrives and no copy is under way."""
    def calm():
        before = intake(daemon)
        time.sleep(0.1)
        now = intake(daemon)
        return now["received"] == before["received"] and now["republishing"] == 0 and now["state"] not in ("down", "opening")
    wait_until(calm, what=lambda: f"a calm intake: {intake(daemon)}")


def wait_asleep(daemon):
    wait_for(daemon, "a sleeping intake", lambda s: s["state"] == "sleeping" and s["republishing"] == 0 and s["held"] == 0)


def cut(daemon, proxy):
    """Resets the daemon's connections, and waits until it has new ones."""
    def losses():
        return daemon.status()["links"]["consume"]["losses"]
    before = losses()
    for number in proxy.connections():
        proxy(f"close {number} rst")
    wait_until(lambda: losses() > before and all(link["state"] == "up" for link in daemon.status()["links"].values()),
               what="new connections")


@contextlib.contextmanager
def alarm():
    """A disk alarm: RabbitMQ stops reading from connections that publish."""
    harness.evaluate("rabbit_alarm:set_alarm({{resource_limit, disk, node()}, []}), rabbit_alarm:get_alarms().")
    try:
        yield
    finally:
        harness.evaluate("rabbit_alarm:clear_alarm({resource_limit, disk, node()}), rabbit_alarm:get_alarms().")
