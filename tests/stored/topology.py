"""Puts RabbitMQ into the state in which a release left it, and takes the jobs out as a worker does."""
import contextlib
import time

import pika

import harness
from release import OWN, document

INTAKE, WORK, PARKED, REPORTS, DEAD = (f"{OWN}.{role}" for role in ("intake", "work", "parked", "reports", "dead"))
SHORT, SHORT_MARKER = f"{WORK}.only-short", f"{WORK}.only-short.open"
PAUSED_INTAKE, PAUSED_KIND = "compat.paused", "Billing::InvoiceJob.monthly"  # 0.4.0's markers have a hash of this name


@contextlib.contextmanager
def declared(objects):
    """A channel with confirms, after declaring the objects. Afterwards they are deleted, with what a daemon adds to them."""
    queues, exchanges = objects.get("queues", {}), objects.get("exchanges", {})
    try:
        with harness.connect() as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            for name, arguments in queues.items():
                channel.queue_declare(name, durable=True, arguments=arguments)
            for name, flags in exchanges.items():
                channel.exchange_declare(name, **flags)
            for exchange, queue, key in objects.get("bindings", ()):
                channel.queue_bind(queue, exchange, key)
            for source, destination in objects.get("exchange_bindings", ()):
                channel.exchange_bind(destination, source)
            yield channel
    finally:
        harness.delete_queues(*{*queues, WORK, PARKED, REPORTS},
                              exchanges={*exchanges, REPORTS, f"harbinger.to.{WORK}", f"harbinger.back.{INTAKE}"})


def plain_queues(*names):
    return {"queues": dict.fromkeys(names, {})}


def objects_of(release, setup):
    return document(f"rabbitmq/{release}.json")["declared"][setup]


def message_of(release, name):
    return document(f"rabbitmq/{release}.json")["messages"][name]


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
def left_by(release, setup, *message_names):
    """Like declared(), with what the release declared in that set-up, and with some of its messages."""
    with declared(objects_of(release, setup)) as channel:
        for name in message_names:
            publish(channel, message_of(release, name))
        yield channel


def described(method, properties, body):
    """A delivery as a JSON value."""
    return {"exchange": method.exchange, "routing_key": method.routing_key, "body": body.decode(),
            "properties": {name: value for name, value in vars(properties).items() if value is not None}}


@contextlib.contextmanager
def worker(queue, **where):
    """A consumer with one slot. It gives a function that settles the next job with the channel's method of that name."""
    with harness.connect(**where) as connection:
        channel, deliveries = connection.channel(), []
        channel.basic_qos(prefetch_count=1)
        channel.basic_consume(queue, lambda _, *delivery: deliveries.append(delivery))

        def take(settle="basic_ack", **flags):
            harness.wait_until(lambda: connection.process_data_events(0) or deliveries, what=f"a job in {queue}")
            delivery = deliveries.pop(0)
            getattr(channel, settle)(delivery[0].delivery_tag, **flags)
            return described(*delivery)
        yield take


def only_job(channel, queue):
    delivery, = harness.wait_until(lambda: harness.get_all(channel, queue), what=f"a job in {queue}")
    return described(*delivery)


def as_copy(job):
    """In the form of expected.json. What is left of a copy's expiration depends on the clock."""
    properties = job["properties"]
    return {**job, "properties": {**properties, "expiration": "expiration" in properties},
            "has a user_id": "user_id" in properties,
            "left_over": [name for name in properties["headers"] if name.startswith("x-harbinger-copy")]}
