"""What the tests of a queue's rules share: an intake, its dead-letter queue, and workers that the test moves step by step.

A test that is marked with `everywhere` runs on plain RabbitMQ first. That is the control: it shows that the test expects
what RabbitMQ does.
"""
import contextlib
import functools
import itertools
import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
import pika  # noqa: E402
import workers as fleet  # noqa: E402
from harness import equal, wait_until  # noqa: E402
from scripted import Worker  # noqa: E402

CLASSIC, QUORUM = "classic", "quorum"

_numbers = itertools.count()


class Job:
    def __init__(self, channel, method, properties, body):
        self.channel, self.tag, self.redelivered = channel, method.delivery_tag, method.redelivered
        self.headers, self.body = properties.headers or {}, body.decode()

    def ack(self):
        self.channel.basic_ack(self.tag)
        return self.body

    def requeue(self):
        self.channel.basic_reject(self.tag, requeue=True)  # from RabbitMQ 4.3 on, a nack does not count as a delivery


class Stage(contextlib.ExitStack):
    """Queues with names of their own, and a daemon unless `plain` is set."""

    def __init__(self, kind=CLASSIC, plain=False):
        super().__init__()
        self.kind, self.plain, self.daemon, self.uri = kind, plain, None, harness.AMQP
        self.has_ttl = False
        prefix = f"rules{next(_numbers)}"
        self.intake, self.dead = f"{prefix}.jobs", f"{prefix}.dead"
        self.work, self.parked, self.reports = (f"harbinger.{role}.{self.intake}" for role in ("work", "parked", "reports"))
        self.callback(harness.delete_queues, self.intake, self.dead, self.work, self.parked, self.reports)
        self.direct = self.channel(harness.AMQP)
        self.direct.confirm_delivery()
        self.direct.queue_declare(self.dead, durable=True)

    # ---- setting up

    def declare(self, arguments=None, channel=None, **flags):
        self.has_ttl = "x-message-ttl" in (arguments or {})
        (channel or self.direct).queue_declare(self.intake, durable=True, **flags, arguments={
            "x-queue-type": self.kind, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": self.dead, **(arguments or {})})

    def set_policy(self, definition):
        harness.evaluate(f'ok = rabbit_policy:parse_set(<<"/">>, <<"{self.intake}">>, <<"^{self.intake}$">>, '
                         f'<<{json.dumps(json.dumps(definition))}>>, <<"0">>, <<"queues">>, <<"test">>).')
        self.callback(harness.ctl, "clear_policy", self.intake)

    def start(self, settings=None, **options):
        if self.plain:
            return
        address = fleet.free_address()
        self.uri = f"amqp://guest:guest@{address}/%2f"
        self.daemon = self.enter_context(harness.Daemon({"backend": "proxy", "proxy.listen": address, "rpc.listen": "",
                                                         **(settings or {})}, queue=self.intake, declare=False, **options))

    def user(self, name, read):
        """Adds a user who may only read, and only this queue. Returns the URI for its workers."""
        harness.ctl("add_user", name, "secret")
        self.callback(harness.ctl, "delete_user", name)
        self.allow(name, read)
        return self.uri.replace("guest:guest", f"{name}:secret")

    @staticmethod
    def allow(name, read):
        harness.ctl("set_permissions", "-p", "/", name, "^$", "^$", f"^{read}$")

    # ---- clients

    def channel(self, uri=None):
        """A channel on a new connection, by default to the address that workers use."""
        connection = harness.connect(uri or self.uri)
        self.callback(_close, connection)
        return connection.channel()

    def worker(self, prefetch=1, queue=None, uri=None, channel=None):
        return Worker(channel or self.channel(uri), [queue or self.intake], prefetch, read=lambda _, *delivery: Job(*delivery))

    def busy_worker(self):
        """Returns a worker and the job that it has. If the queue has a TTL, the job's way is free before it is published."""
        worker = self.worker()
        if self.daemon and self.has_ttl:
            self.daemon.wait_serving()
        self.publish(["first"])
        return worker, worker.take()

    def publish(self, bodies, **properties):
        """Returns how many jobs RabbitMQ accepted."""
        accepted = 0
        for body in bodies:
            with contextlib.suppress(pika.exceptions.NackError):
                self.direct.basic_publish("", self.intake, str(body), pika.BasicProperties(**properties))
                accepted += 1
        return accepted

    # ---- looking

    def ready(self, queue=None):
        return harness.ready_count(self.direct, queue or self.intake)

    def held(self):
        """The jobs that wait in the daemon."""
        return self.daemon.status()["broker"]["waiting"] if self.daemon else 0

    def wait_held(self, count):
        """A rule is put to the test only by jobs that have left RabbitMQ's ready state."""
        if self.daemon:
            wait_until(lambda: self.held() >= count, what=lambda: f"{count} jobs in the daemon: {self.daemon.status()['intake']}")

    def dead_letters(self, count):
        """Waits for this many dead letters, and returns {body: reason}."""
        found = {}

        def enough():
            for _, properties, body in harness.get_all(self.direct, self.dead):
                found[body.decode()] = properties.headers["x-death"][0]["reason"]
            return len(found) >= count
        wait_until(enough, what=lambda: f"{count} dead letters: {found}")
        return found

    def unsettled(self, queue=None):
        """The ready and unacked jobs. A classic queue may be missing or down."""
        return harness.message_count(queue or self.intake, must_be_up=self.kind != CLASSIC)

    def expect_empty(self):
        """No job is left in the intake, ready or unacked, and none was parked."""
        wait_until(lambda: self.unsettled() == 0, what=lambda: f"an empty intake, not {self.unsettled()} jobs")
        if self.daemon:
            equal(self.ready(self.parked), 0, "parked jobs")

    def wait_readyz(self, status, text="", of_queue=False):
        """A proxy stays ready for the workers who will declare a missing queue, so only the queue's own answer tells of that."""
        path = f"/readyz?queue={self.intake}" if of_queue else "/readyz"

        def answers():
            code, body = self.daemon.http(path)
            return code == status and text in body
        wait_until(answers, what=lambda: f"/readyz with {status} {text!r}: {self.daemon.http(path)}")


def _close(connection):
    with contextlib.suppress(pika.exceptions.AMQPError):
        connection.close()


def refusal(action):
    """Returns the code and the text with which the action's channel is closed."""
    try:
        action()
    except pika.exceptions.ChannelClosedByBroker as closed:
        return closed.reply_code, closed.reply_text
    raise AssertionError("the request was not refused")


def _on_stages(kinds, arms):
    def decorate(test):
        @functools.wraps(test)
        def run():
            for kind, plain in itertools.product(kinds or (CLASSIC, QUORUM), arms):
                try:
                    with Stage(kind, plain) as stage:
                        test(stage)
                except Exception:
                    print(f"# with a {kind} queue, {'on plain RabbitMQ' if plain else 'through the proxy'}:", file=sys.stderr)
                    raise
        return run
    return decorate


def everywhere(*kinds):
    """Runs test(stage) on plain RabbitMQ and through the proxy, for these queue types or for both."""
    return _on_stages(kinds, (True, False))


def proxied(*kinds):
    """Runs test(stage) through the proxy only."""
    return _on_stages(kinds, (False,))
