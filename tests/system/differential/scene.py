"""Runs a scenario twice, on plain RabbitMQ and through the proxy in shadow mode, and compares what the clients see.

A scenario is a function of a Scene. Everything that it receives goes into a transcript. The second run compares each
line with that of the first, and fails at the first difference.

A scenario may treat the two runs differently only through `scene.differs(ROW)`, where ROW names a row of the table
"Differences" in docs/proxy.md.

The proxy runs with `intake.hold: always`, so it holds the jobs although it keeps their order.
"""
import contextlib
import copy
import functools
import os
import pathlib
import re
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
import wire  # noqa: E402
from pika import spec  # noqa: E402

QUEUE, DEAD = "jobs", "jobs.dead"
EXCHANGE, DEAD_EXCHANGE = "jobs.topic", "jobs.dlx"
CLASSIC = {"x-queue-type": "classic", "x-dead-letter-exchange": DEAD_EXCHANGE}
QUORUM = {"x-queue-type": "quorum", "x-dead-letter-exchange": DEAD_EXCHANGE}
SETTINGS = {"backend": "proxy", "mode": "shadow", "intake.hold": "always",
            "proxy.listen": "127.0.0.1:0", "rpc.listen": "127.0.0.1:0",
            "intake.idle_after": "1h"}  # a slow run must not make Harbinger return its jobs


@functools.cache
def documented(row):
    """Fails unless the docs have this difference."""
    table = (harness.ROOT / "docs/proxy.md").read_text(encoding="utf-8").split("\n## Differences\n")[1].split("\n## ")[0]
    assert f"\n| {row} |" in table, f"docs/proxy.md has no row {row!r}"
    return True


def _comparable(event):
    """The two runs happen at different times, so the time of a dead letter cannot agree."""
    event = copy.deepcopy(event)
    headers = event.properties.get("headers", {})
    for death in headers.get("x-death", []):
        death["time"] = type(death["time"]).__name__
    if event.name == "Basic.GetOk" and harness.rabbitmq_major() < 4 and documented("`x-delivery-count`"):
        if headers.get("x-delivery-count") == 0:
            del headers["x-delivery-count"]
        event.properties["headers"] = headers
    return event


class Scene:
    def __init__(self, arguments, port, expected=None, daemon=None):
        self.arguments, self.port, self.expected, self.daemon = arguments, port, expected, daemon
        self.is_quorum = arguments.get("x-queue-type") == "quorum"
        self.network = wire.Network()
        self.transcript = []
        self.n_published = 0
        self.connection = self.connect()
        self.observer = self.connection.channel("observer")
        self.producer = self.connection.channel("producer")
        self.producer.call(spec.Confirm.Select())
        self.dead = self.connection.channel("dead letters")
        self.dead.call(spec.Basic.Consume(queue=DEAD, consumer_tag="dead", no_ack=True))
        self.direct = wire.Connection(self.network, harness.AMQP, harness.amqp_port()).channel("RabbitMQ")

    def connect(self):
        return wire.Connection(self.network, harness.AMQP, self.port)

    def channel(self, name):
        """A channel on a connection of its own."""
        return self.connect().channel(name)

    def differs(self, row):
        """True in the run through the proxy."""
        return documented(row) and self.daemon is not None

    # --- the transcript ---

    def note(self, who, what):
        line = (who, _comparable(what) if isinstance(what, wire.Event) else what)
        if self.expected is not None:
            wanted = self.expected[len(self.transcript)] if len(self.transcript) < len(self.expected) else "nothing more"
            assert line == wanted, f"the runs differ\n  RabbitMQ:  {wanted}\n  Harbinger: {line}"
        self.transcript.append(line)
        return what

    def send(self, channel, method):
        self.note(channel.name, f"> {method.NAME} {vars(method)}")
        channel.send(method)

    def call(self, channel, method):
        self.send(channel, method)
        return self.note(channel.name, channel.reply())

    def take(self, channel, count=1):
        """Waits for so many deliveries or other unsolicited methods, and returns them without noting them."""
        self.network.wait(lambda: len(channel.events) >= count, lambda: f"{count} events on {channel.name}: {channel.events}")
        taken, channel.events[:] = channel.events[:count], channel.events[count:]
        return taken

    def receive(self, channel, count=1):
        return [self.note(channel.name, event) for event in self.take(channel, count)]

    # --- operations ---

    def next_body(self, size=0):
        self.n_published += 1
        return f"{self.n_published}:".encode().ljust(size, b"x")

    def publish(self, count=1, size=0, exchange="", key=QUEUE, **properties):
        """Publishes one by one, and returns how many RabbitMQ has accepted."""
        accepted = 0
        for _ in range(count):
            body = self.next_body(size)
            self.note("producer", f"> publish {body[:8]!r} to {exchange!r} {key!r} {properties}")
            self.producer.send(spec.Basic.Publish(exchange=exchange, routing_key=key), properties, body)
            accepted += self.take(self.producer)[0].name == "Basic.Ack"
        return accepted

    def consume(self, channel, prefetch, tag=None, **options):
        self.call(channel, spec.Basic.Qos(prefetch_count=prefetch))
        return self.call(channel, spec.Basic.Consume(queue=QUEUE, consumer_tag=tag or channel.name, **options))

    def worker(self, name, prefetch, **options):
        channel = self.channel(name)
        self.consume(channel, prefetch, **options)
        return channel

    def ack(self, channel, event, multiple=False):
        self.send(channel, spec.Basic.Ack(event.fields["delivery_tag"], multiple))

    def reject(self, channel, event, requeue):
        self.send(channel, spec.Basic.Reject(event.fields["delivery_tag"], requeue))

    def work(self, channel, count):
        """Receives and acks jobs one by one."""
        for _ in range(count):
            self.ack(channel, self.receive(channel)[0])

    def counts(self, channel=None):
        """The queue's depth and its number of consumers."""
        answer = (channel or self.observer).call(spec.Queue.Declare(queue=QUEUE, passive=True))
        assert answer.name == "Queue.DeclareOk", answer
        return answer.fields["message_count"], answer.fields["consumer_count"]

    def wait_counts(self, depth, consumers):
        self.note("observer", f"> wait for {depth} jobs and {consumers} consumers")
        self.network.wait(lambda: self.counts() == (depth, consumers), lambda: f"these counts; they are {self.counts()}")

    def get(self, channel, no_ack, depth):
        """A basic.get on a queue with this many jobs. The first one wakes Harbinger, which then holds only some of them."""
        method = spec.Basic.Get(queue=QUEUE, no_ack=no_ack)
        wakes = depth > 0 and self.differs("`basic.get`") and self.n_held() < depth
        self.send(channel, method)
        answer = channel.reply()
        if wakes:
            end = time.monotonic() + wire.LIMIT_S
            while answer.name == "Basic.GetEmpty" and time.monotonic() < end:
                answer = channel.call(method)
            assert answer.name == "Basic.GetOk" and answer.fields["message_count"] < depth, answer
            answer.fields["message_count"] = depth - 1
        return self.note(channel.name, answer)

    def n_held(self):
        return self.daemon.status()["broker"]["waiting"]

    def wait_held(self, count):
        """Waits until the jobs have reached Harbinger, so that the scenario tests Harbinger and not RabbitMQ."""
        if self.daemon is not None:
            self.network.wait(lambda: self.n_held() >= count, f"{count} jobs in Harbinger")


def _prepare(arguments, declare):
    harness.delete_queues(QUEUE, DEAD, exchanges=[EXCHANGE, DEAD_EXCHANGE])
    with harness.connect() as connection:
        channel = connection.channel()
        channel.exchange_declare(EXCHANGE, "topic")
        channel.exchange_declare(DEAD_EXCHANGE, "fanout")
        channel.queue_declare(DEAD, durable=True, arguments={"x-queue-type": "classic"})
        channel.queue_bind(DEAD, DEAD_EXCHANGE)
        if declare is not None:
            channel.queue_declare(QUEUE, durable=True, arguments=arguments, **declare)
            channel.queue_bind(QUEUE, EXCHANGE, "job.#")


def _play(scenario, scene):
    with contextlib.closing(scene.network):
        try:
            scenario(scene)
            scene.note("end", [(c.name, c.events) for connection in scene.network.connections for c in connection.channels
                               if c.events])
        except AssertionError:
            lines = "".join(f"#   {who}: {what}\n" for who, what in scene.transcript[-40:])
            print(f"# {'through the proxy' if scene.daemon else 'on plain RabbitMQ'}, {scene.arguments}, "
                  f"up to line {len(scene.transcript)}:\n{lines}", file=sys.stderr)
            raise
    return scene.transcript


def compare(scenario, arguments, declared=True, settings=None, **flags):
    """Runs the scenario on a queue with these arguments and flags. With declared=False the scenario declares it."""
    declare = flags if declared else None
    _prepare(arguments, declare)
    expected = _play(scenario, Scene(arguments, harness.amqp_port()))
    _prepare(arguments, declare)
    if os.environ.get("HARBINGER_TEST_PLAIN_TWICE"):  # shows whether a scenario is deterministic
        return _play(scenario, Scene(arguments, harness.amqp_port(), expected))
    with harness.Daemon({**SETTINGS, **(settings or {})}, queue=QUEUE, declare=False, wait=False) as daemon:
        daemon.wait_log("event=proxy.up")
        if declared:
            harness.wait_until(lambda: daemon.http("/readyz")[0] == 200, what="the daemon to be ready")
        else:
            daemon.wait_log("event=intake.missing")
        port = int(re.findall(r"event=proxy.up address=\S*:(\d+)", daemon.log())[-1])
        _play(scenario, Scene(arguments, port, expected, daemon))
        harness.equal(daemon.stop(), 0, "the daemon's exit code")
    return expected
