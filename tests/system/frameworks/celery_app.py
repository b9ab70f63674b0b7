"""A Celery application. `celery -A celery_app worker` is the worker; run as a program, this file is the producer."""
import os
import sys
import time

import celery
import kombu

QUEUES = os.environ.get("JOBS_QUEUES", "celery").split(",")  # they get the jobs in turn
SORTED = bool(os.environ.get("JOBS_SORTED"))  # the first queue then gets the short jobs, and the others get the rest

app = celery.Celery("jobs", broker=os.environ["JOBS_BROKER"])
if os.environ.get("JOBS_ACKS_LATE"):
    app.conf.task_acks_late = True
if os.environ.get("JOBS_QUORUM"):  # needs Celery 5.5
    app.conf.task_queues = [kombu.Queue(name, queue_arguments={"x-queue-type": "quorum"}) for name in QUEUES]


def note(event, number):
    os.write(1, f"{event} {number}\n".encode())  # a worker redirects sys.stdout to its log


def run(number, milliseconds):
    note("begun", number)
    time.sleep(milliseconds / 1000)
    note("done", number)


@app.task(name="jobs.short")
def short(number, milliseconds):
    run(number, milliseconds)


@app.task(name="jobs.long")
def long(number, milliseconds):
    run(number, milliseconds)


# With a rate limit, a worker leaves the turns between its queues to RabbitMQ.
@app.task(name="jobs.limited", rate_limit=None if SORTED else "4/s")
def limited(number, milliseconds):
    run(number, milliseconds)


def produce():
    for line in sys.stdin:
        kind, number, milliseconds = line.split()
        note("sent", number)
        queues = (QUEUES[:1] if kind == "short" else QUEUES[1:]) if SORTED else QUEUES
        app.tasks[f"jobs.{kind}"].apply_async((int(number), int(milliseconds)), queue=queues[int(number) % len(queues)])


if __name__ == "__main__":
    produce()
