"""The public names that a build shows with RabbitMQ, and the messages that it parks."""
import collections
import contextlib
import functools
import json
import os

import pika

import harness
import parse
import product
from oracle import INTAKE, PARKED, WORK

EXCHANGE, ROUTING_KEY = "compat.jobs", "mail.send"

Names = collections.namedtuple("Names", "metrics label_values status log_fields headers")


def _user():
    return pika.URLParameters(harness.AMQP).credentials.username


def _publish_job(channel, user):
    """A job with all that Harbinger moves into headers of its own."""
    channel.exchange_declare(EXCHANGE, "fanout", auto_delete=True)
    channel.queue_bind(INTAKE, EXCHANGE)
    channel.basic_publish(EXCHANGE, ROUTING_KEY, b"job", pika.BasicProperties(
        type="mail", content_type="text/plain", user_id=user, expiration="86400000", delivery_mode=2,
        headers={"CC": ["audit"], "attempt": 7}))


def connect_worker(daemon):
    if daemon.settings["backend"] == "rabbitmq":
        return harness.connect()
    return harness.connect(port=product.proxy_port(daemon))


@contextlib.contextmanager
def subscribed_worker(daemon, queue):
    """A worker with one slot. It gives its channel, and a function that waits for the next job: (method, properties, body)."""
    with connect_worker(daemon) as connection:
        channel, jobs = connection.channel(), []
        channel.basic_qos(prefetch_count=1)
        channel.basic_consume(queue, lambda _, *delivery: jobs.append(delivery))

        def take():
            harness.wait_until(lambda: jobs or connection.process_data_events(1) or jobs, what="a delivery")
            return jobs.pop(0)
        yield channel, take


def wait_until_holding(daemon, query=""):
    harness.wait_until(lambda: product.http_json(daemon, f"/status?{query}")["hold"]["state"] == "holding", what="holding")


def wait_for_reports(daemon, query=""):
    """A proxy with a list opens its inbox when the first worker comes. Meanwhile it misses reports, and is not ready."""
    harness.wait_until(lambda: product.http_json(daemon, f"/status?{query}")["reports"]["consuming"], what="a way for reports")


def receive(channel, queue):
    """Waits for the next job: (method, properties, body)."""
    delivery = next(channel.consume(queue, inactivity_timeout=60))
    harness.equal(delivery[2], b"job", "the delivery")
    return delivery


def report(channel, **members):
    channel.basic_publish("harbinger.reports", "", json.dumps({"outcome": "ok", **members}))


def typed_headers(headers):
    return {f"{name} {type(value).__name__}" for name, value in headers.items() if name.startswith("x-harbinger-")}


@functools.cache
def names_after_a_job(backend, policy):
    """Starts a daemon, runs one job through it, and stops it."""
    harness.delete_topology()
    with harness.Daemon({**product.listeners(backend), "policy": policy}) as daemon:
        with connect_worker(daemon) as connection:
            channel = connection.channel()
            _publish_job(channel, _user())
            method, properties, _ = receive(channel, WORK)
            if backend == "rabbitmq":
                report(channel, id=properties.headers["x-harbinger-id"], duration_ms=12.5)
                harness.wait_until(lambda: daemon.status()["predictor"]["learned"] == 1, what="the report is learned")
                harness.wait_until(lambda: daemon.status()["work"]["waiting"] is not None, what="the work queue's depth")
            channel.basic_ack(method.delivery_tag)
            metrics, status = daemon.http("/metrics")[1], daemon.status()
        harness.equal(daemon.stop(), 0, "the daemon's exit status")
        return Names(parse.metrics(metrics), parse.label_values(metrics), parse.json_members(status),
                     parse.log_fields(daemon.log()), typed_headers(properties.headers))


def names(kind):
    """One kind of Names for each backend, under either policy, in the form of a list of a release."""
    return {f"{backend} {name}" for backend in ("rabbitmq", "harbinger") for policy in ("sept", "paper")
            for name in getattr(names_after_a_job(backend, policy), kind)}


def harbinger(*words, **options):
    """A command that talks to the test's RabbitMQ."""
    return product.harbinger(*words, "-c", os.devnull, "--set", f"amqp.uri={harness.AMQP}", **options)


def json_of_check():
    """With a finding: the work queue has no priorities."""
    harness.delete_topology()
    with harness.connect() as connection:
        connection.channel().queue_declare(WORK, durable=True)
    return parse.json_members(json.loads(harbinger("check", "--json", statuses=(1,))))


def set_properties(properties):
    return {name: value for name, value in vars(properties).items() if value is not None}


def described(method, properties, body):
    """A delivery as a JSON value."""
    return {"exchange": method.exchange, "routing_key": method.routing_key, "body": body.decode(),
            "properties": set_properties(properties)}


def take_delivery(queue):
    """The queue's only message, with its route."""
    with harness.connect() as connection:
        channel = connection.channel()
        delivery, = harness.wait_until(lambda: harness.get_all(channel, queue), what=f"a message in {queue}")
    return described(*delivery)


def take_message(queue):
    """The queue's only message: its body, and the properties that are set."""
    delivery = take_delivery(queue)
    return {"body": delivery["body"], "properties": delivery["properties"]}


def park_a_failed_job():
    """The message that backend harbinger parks when a worker has failed at a job."""
    harness.delete_topology()
    with harness.Daemon({**product.listeners("harbinger"), "broker.max_attempts": 1}) as daemon:
        with connect_worker(daemon) as connection:
            channel = connection.channel()
            _publish_job(channel, _user())
            channel.basic_nack(receive(channel, WORK)[0].delivery_tag, requeue=True)
            return take_message(PARKED)


def park_a_refused_job():
    """The message that backend rabbitmq parks when RabbitMQ does not let it publish in another user's name."""
    harness.delete_topology()
    vhost = pika.URLParameters(harness.AMQP).virtual_host
    harness.ctl("add_user", "compat", "secret")
    try:
        harness.ctl("set_permissions", "-p", vhost, "compat", ".*", ".*", ".*")
        with harness.Daemon({"work.impersonate": "true"}):
            with harness.connect(credentials=pika.PlainCredentials("compat", "secret")) as connection:
                _publish_job(connection.channel(), "compat")
            return take_message(PARKED)
    finally:
        harness.ctl("delete_user", "compat")


def put_in_parked_queue(message):
    harness.delete_topology()
    with harness.connect() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for queue in INTAKE, PARKED:
            channel.queue_declare(queue, durable=True)
        channel.basic_publish("", PARKED, message["body"], pika.BasicProperties(**message["properties"]), mandatory=True)


def list_and_show():
    return {"list": json.loads(harbinger("parked", "list", "--json")),
            "show": json.loads(harbinger("parked", "show", "1", "--json"))}


def listed(message):
    put_in_parked_queue(message)
    return list_and_show()


def redriven(message):
    put_in_parked_queue(message)
    harbinger("parked", "redrive", "all")
    return take_message(INTAKE)
