"""The Celery application of test_celery.py, told by its environment."""
import json
import os
import signal
import time

import celery
import celery.signals
import kombu

INTAKE = os.environ["HARBINGER_TEST_INTAKE"]
NOTES = os.environ["HARBINGER_TEST_NOTES"]

app = celery.Celery("jobs", broker=os.environ["HARBINGER_TEST_BROKER"], backend="rpc://")
app.conf.update(
    task_queues=[kombu.Queue(INTAKE, kombu.Exchange(""), routing_key=INTAKE)], task_default_queue=INTAKE,
    result_expires=600, broker_heartbeat=20, broker_connection_max_retries=3, worker_pool_restarts=False,
    **json.loads(os.environ.get("HARBINGER_TEST_CELERY", "{}")))


@celery.signals.worker_ready.connect
def _handle_sigterm_in_the_event_loop(sender, **_):
    """Celery 5.2 raises an exception from its signal handler, wherever the worker is. If py-amqp has read a part of a frame,
    it forgets that part, and the shutdown waits for ever for a reply that it cannot parse. That happens with RabbitMQ alone
    too. So the event loop calls Celery's handler, between two reads."""
    readable, writable = os.pipe()
    handler = signal.signal(signal.SIGTERM, lambda *_: os.write(writable, b"!"))
    sender.hub.add_reader(readable, handler)


def _note(*words):
    with open(NOTES, "ab", buffering=0) as notes:
        notes.write(" ".join(map(str, words)).encode() + b"\n")


@app.task(name="double")
def double(number, seconds=0.0):
    _note("begun", number)
    time.sleep(seconds)
    _note("done", number)
    return 2 * number


@app.task(name="held")
def held(number):
    """Runs until the test lets it end."""
    _note("begun", number)
    while not os.path.exists(NOTES + ".end"):
        time.sleep(0.01)
    _note("done", number)


@app.task(name="ignored")
def ignored(number):
    double(number, 0.2)
    raise celery.exceptions.Ignore()


@app.task(name="slow")
def slow(number):
    return double(number, 0.15)


@app.task(name="flaky", bind=True, max_retries=3)
def flaky(self, number):
    _note("begun", number)
    if self.request.retries < 2:
        raise self.retry(countdown=0)
    _note("done", number)
    return self.request.retries
