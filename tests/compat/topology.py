"""Puts RabbitMQ into the state in which a release left it: its queues, its exchanges and its messages."""
import contextlib
import time

import pika

import harness
from oracle import INTAKE, PARKED, WORK
from release import V0_2, V0_3, V0_4, V0_6

REPORTS = "harbinger.reports"
JOBS = "harbinger.jobs"  # the producers' exchange
DEAD = "compat.dead"  # the application's queue for dead letters
OTHER = "harbinger.other"  # a second intake
RECORDED_INTAKE = "compat.0000000.peers"  # the queue that the messages in replicas.json of 0.3.0 and 0.4.0 are about
# The queues that the messages in replicas.json of 0.5.0 are about. A bulletin has a hash of the reports queue's name.
SIDECAR_QUEUES = {"intake.queue": "compat.peers", "work.queue": "compat.peers.work", "reports.queue": "compat.peers.reports"}
LONG_INTAKE = "compat." + "long." * 48  # the name of its bypass marker ends in a hash
BYPASS = V0_3.document("rabbitmq.json")["bypass"]
PAUSED_INTAKE, PAUSED_KIND = "compat.paused", "Billing::InvoiceJob.monthly"  # what release 0.4.0 has paused
PAUSE_MARKERS = {name: flags for name, flags in V0_4.document("rabbitmq.json")["declared"]["pause"]["exchanges"].items()
                 if name.startswith("harbinger.bypass")}


def _delete():
    of_a_list = [f"{name}.{intake}" for name in (WORK, PARKED, REPORTS) for intake in (INTAKE, OTHER)]
    harness.delete_queues(INTAKE, WORK, PARKED, REPORTS, OTHER, *of_a_list, RECORDED_INTAKE, LONG_INTAKE,
                          *SIDECAR_QUEUES.values(), DEAD,
                          *harness.spill_queues(INTAKE), *harness.crowd_queues(INTAKE), *harness.pause_queues(INTAKE),
                          *harness.pause_queues(RECORDED_INTAKE), PAUSED_INTAKE, *harness.pause_queues(PAUSED_INTAKE),
                          exchanges=[REPORTS, JOBS, f"harbinger.to.{WORK}", f"harbinger.copies.{INTAKE}", *BYPASS["exchanges"],
                                     *PAUSE_MARKERS, f"harbinger.back.{INTAKE}"])


@contextlib.contextmanager
def empty():
    """A channel with confirms. Nothing that a daemon declares exists before, and nothing remains afterwards."""
    _delete()
    try:
        with harness.connect() as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            yield channel
    finally:
        _delete()


def _declare(channel, objects):
    for name, arguments in objects["queues"].items():
        channel.queue_declare(name, durable=True, arguments=arguments)
    for name, flags in objects["exchanges"].items():
        channel.exchange_declare(name, **flags)
    for exchange, queue, key in objects["bindings"]:
        channel.queue_bind(queue, exchange, key)
    for source, destination in objects.get("exchange_bindings", ()):
        channel.exchange_bind(destination, source)


def _header(value):
    """{"int64": N} is a header of that type. "now" stands for the time in milliseconds, so that the job has not expired."""
    if not isinstance(value, dict):
        return value
    return pika.compat.long(time.time() * 1000 if value["int64"] == "now" else value["int64"])


def publish(channel, message):
    properties = pika.BasicProperties(**message["properties"])
    properties.headers = {name: _header(value) for name, value in properties.headers.items()}
    channel.basic_publish(message["exchange"], message["routing_key"], message["body"], properties, mandatory=True)


@contextlib.contextmanager
def left_by_release(setup, *message_names, release=V0_2):
    """Like empty(), but with what the release declared in a set-up of rabbitmq.json, and with some of its messages."""
    stored = release.document("rabbitmq.json")
    with empty() as channel:
        _declare(channel, stored["declared"][setup])
        for name in message_names:
            publish(channel, stored["messages"][name])
        yield channel


@contextlib.contextmanager
def with_a_dead_job(setup):
    """The objects of release 0.6.0, after a worker has rejected its forwarded job and the job has taken the way back.

    The intake dead-letters to DEAD. These arguments stand for a policy that was added after the work queue's creation.
    """
    stored = V0_6.document("rabbitmq.json")
    objects = stored["declared"][setup]
    objects["queues"][INTAKE] |= {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": DEAD}
    with empty() as channel:
        channel.queue_declare(DEAD, durable=True)
        _declare(channel, objects)
        publish(channel, stored["messages"]["forwarded"])
        method = harness.wait_until(lambda: channel.basic_get(WORK)[0], what="the job in the work queue")
        channel.basic_reject(method.delivery_tag, requeue=False)
        harness.wait_until(lambda: harness.ready_count(channel, INTAKE), what="the dead job in the intake")
        yield channel


def assert_exchanges_exist(channel, exchanges):
    """RabbitMQ refuses the first declaration if an exchange is missing, and the second if it has other flags or arguments."""
    for name, flags in exchanges.items():
        channel.exchange_declare(name, passive=True)
        channel.exchange_declare(name, **flags)


def mark_as_bypassed(channel):
    """Declares the markers with which release 0.3.0 has bypassed INTAKE and LONG_INTAKE."""
    for name, flags in BYPASS["exchanges"].items():
        channel.exchange_declare(name, **flags)
    for source, destination in BYPASS["bindings"]:
        channel.exchange_bind(destination, source)


def is_marked_as_bypassed(queue):
    """Asks as release 0.3.0 does: RabbitMQ refuses to delete the marker while it has a binding."""
    marker = next(name for name in BYPASS["exchanges"] if name.startswith(f"harbinger.bypass.{queue}"[:100]))
    with harness.connect() as connection:
        try:
            connection.channel().exchange_delete(marker, if_unused=True)
        except pika.exceptions.ChannelClosedByBroker:
            return True
    return False
