"""Plays the producers and the workers of a sidecar.

The jobs are those from which release 0.4.0 learned a field: the customer of an export. The statuses are those of 0.5.0.
"""
import contextlib
import json

import pika

import harness
import product
import topology
from oracle import INTAKE, WORK
from release import V0_5

SETTINGS = {"backend": "rabbitmq", "work.limit_without_workers": 0}  # the tests poll the work queue, so it has no consumer
DURATIONS_MS = {"acme": 10, "bolt": 12, "cogs": 8, "dune": 2000}


def take(channel, queue=WORK, auto_ack=True):
    """Waits for the next job: (method, properties, body)."""
    def get():
        delivery = channel.basic_get(queue, auto_ack)
        return delivery[0] and delivery
    return harness.wait_until(get, what=f"a job in {queue}")


def forward_exports(channel, customers, intake=INTAKE):
    """Publishes a job for each customer. Returns (customer, properties) of the forwarded jobs, in the order of publishing."""
    for number, customer in enumerate(customers):
        channel.basic_publish("", intake, json.dumps([[number], {"customer": customer}]),
                              pika.BasicProperties(app_id="shop", type="export"))
    by_number = {json.loads(body)[0][0]: properties for _, properties, body in (take(channel) for _ in customers)}
    return [(customer, by_number[number]) for number, customer in enumerate(customers)]


def run_exports(channel, customers, outcome):
    """Takes a job for each customer, and reports them all in one batch."""
    channel.basic_publish(topology.REPORTS, "", json.dumps([
        {"id": properties.headers["x-harbinger-id"], "duration_ms": DURATIONS_MS[customer], "outcome": outcome}
        for customer, properties in forward_exports(channel, customers)]))


@contextlib.contextmanager
def idle_worker(queue):
    """A consumer for RabbitMQ to count. It settles no job."""
    with harness.connect() as connection:
        connection.channel().basic_consume(queue, lambda *_: None)
        yield


def dead_letter(channel):
    """Waits for the dead letter of topology.with_a_dead_job(), and describes it in the form of expected.json."""
    _, properties, body = take(channel, topology.DEAD)
    deaths = [(death["queue"], death["reason"]) for death in properties.headers["x-death"]]
    return {"dead letter": [properties.message_id, properties.headers["attempt"], body.decode()],
            "rejected by the intake": (INTAKE, "rejected") in deaths}


def send_status(channel, worker, intake=INTAKE, release=V0_5):
    """Publishes the status that a worker of workers.json sent."""
    sent = release.document("workers.json")[worker]
    channel.basic_publish(topology.REPORTS, "", "[]", pika.BasicProperties(
        expiration=sent["expiration"], headers={"x-harbinger-worker": json.dumps(sent["status"]).replace(INTAKE, intake)}))


def listed_workers(daemon):
    """The workers and the running jobs that the daemon lists for its only queue, or None without a worker."""
    queue, = product.http_json(daemon, "/jobs")["queues"]
    if not queue["workers"]:
        return None
    return {"workers": queue["workers"], "running": [[job["name"], job["worker"], job["id"]] for job in queue["running"]]}


def repeat_until_listed(daemon, send):
    """A status expires, so a worker repeats it. Returns listed_workers()."""
    def step():
        send()
        return listed_workers(daemon)
    return harness.wait_until(step, what="a listed worker")
