"""Puts RabbitMQ into the state in which release 0.2.0 left it: its queues, its exchanges and its messages."""
import contextlib
import time

import pika

import harness
from oracle import INTAKE, PARKED, WORK
from release import V0_2

REPORTS = "harbinger.reports"
JOBS = "harbinger.jobs"  # the producers' exchange
OTHER = "harbinger.other"  # a second intake


def _delete():
    of_a_list = [f"{name}.{intake}" for name in (WORK, PARKED, REPORTS) for intake in (INTAKE, OTHER)]
    harness.delete_queues(INTAKE, WORK, PARKED, REPORTS, OTHER, *of_a_list, *harness.spill_queues(INTAKE),
                          exchanges=[REPORTS, JOBS, f"harbinger.to.{WORK}", f"harbinger.copies.{INTAKE}"])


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
def left_by_release(setup, message_name):
    """Like empty(), but with what the release declared in a set-up of rabbitmq.json, and with one of its messages."""
    stored = V0_2.document("rabbitmq.json")
    with empty() as channel:
        _declare(channel, stored["declared"][setup])
        publish(channel, stored["messages"][message_name])
        yield channel
