"""An ordinary Celery worker, whose tasks ask the floor through a Unix socket. launch.py starts it.

The first argument is a JSON object with the members that are read below. The others are those of the command `celery worker`.
"""
import json
import sys

SETUP = json.loads(sys.argv[1])
sys.path[:0] = SETUP["path"]
if "--pool=gevent" in sys.argv:
    import gevent.monkey
    gevent.monkey.patch_all()

import socket  # noqa: E402
import struct  # noqa: E402

import billiard.connection  # noqa: E402
import celery  # noqa: E402
import kombu.transport.pyamqp  # noqa: E402
from celery.worker.autoscale import Autoscaler  # noqa: E402
from celery.worker.consumer import Consumer  # noqa: E402


class Grower(Autoscaler):
    """Celery's autoscaler can miss the last task for 30 s, and can lose a task to a process that it is ending."""

    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **{**options, "keepalive": 0.5})

    def scale_down(self, n):
        pass


def send_at_once(connection, data):
    """A large result, such as a failure's, is written in two parts. Celery 5.6 hangs if its shutdown begins between them."""
    connection._send(struct.pack("!i", len(data)) + bytes(data))


def work(task):
    with socket.socket(socket.AF_UNIX) as floor:
        floor.connect(SETUP["floor"])
        floor.sendall(f"{task.request.id}\n".encode())
        outcome = floor.recv(64)
    if outcome == b"requeue":
        raise celery.exceptions.Reject(requeue=True)
    if outcome != b"ack":
        raise ValueError("this task always fails")


app = celery.Celery(broker=SETUP["broker"])
app.conf.update(
    task_queues=[kombu.Queue(name, kombu.Exchange(name), name, queue_arguments=SETUP["arguments"]) for name in SETUP["queues"]],
    task_default_queue=SETUP["queues"][0], task_acks_late=SETUP["acks_late"], worker_prefetch_multiplier=SETUP["multiplier"],
    task_ignore_result=True, worker_autoscaler=Grower, broker_connection_timeout=120,
    control_queue_exclusive=True, event_queue_exclusive=True)  # as RabbitMQ 4.3 demands
for kind, rate_limit in SETUP["rate_limits"].items():
    app.task(work, name=kind, bind=True, rate_limit=rate_limit, throws=(ValueError,))
if not SETUP["asks_for_global_qos"]:
    kombu.transport.pyamqp.Transport.qos_semantics_matches_spec = lambda *_: True
billiard.connection.Connection._send_bytes = send_at_once
# With a direct exchange the worker keeps the tasks that have an ETA, and this step would only declare 28 queues.
Consumer.Blueprint.default_steps.remove("celery.worker.consumer.delayed_delivery:DelayedDelivery")

if __name__ == "__main__":
    app.worker_main(["--quiet", "worker", "--without-mingle", "--without-gossip", *sys.argv[2:]])
