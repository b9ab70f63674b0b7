#!/usr/bin/python3
"""Sends a backlog of short and long jobs for worker.py, and waits until the workers have taken it.

    send.py AMQP-URI QUEUE [WORK-QUEUE]

WORK-QUEUE is harbinger.work.QUEUE by default.

One worker needs about ten seconds. A producer needs no code for Harbinger: this one looks at the work queue only to know when
the backlog is gone.
"""
import json
import random
import sys
from typing import Any, Optional

import pika

LONGEST_MS = 400
JOBS = [("thumbnail", 10)] * 100 + [("transcode", LONGEST_MS)] * 20  # each job's kind, and the milliseconds that it takes


def length(connection: Any, queue: str) -> Optional[int]:
    """Returns None if the queue does not exist."""
    try:
        with connection.channel() as channel:
            return int(channel.queue_declare(queue, passive=True).method.message_count)
    except pika.exceptions.ChannelClosedByBroker:
        return None


def main(uri: str, queue: str, work: str = "") -> None:
    work = work or f"harbinger.work.{queue}"
    with pika.BlockingConnection(pika.URLParameters(uri)) as connection:
        if length(connection, queue) is None:
            print(f"Waiting for queue '{queue}', which worker.py declares.", flush=True)
            while length(connection, queue) is None:
                connection.sleep(1)
        channel = connection.channel()
        channel.confirm_delivery()
        for kind, ms in random.sample(JOBS, len(JOBS)):
            # Harbinger learns a duration for each value of the property `type`.
            channel.basic_publish("", queue, json.dumps({"ms": ms}).encode(), pika.BasicProperties(type=kind, delivery_mode=2))
        print(f"Sent {len(JOBS)} jobs. Waiting for the workers.", flush=True)
        n_empty = 0
        while n_empty < 3:  # a queue's length omits the jobs that are running
            connection.sleep(LONGEST_MS / 1000)
            n_empty = 0 if length(connection, queue) or length(connection, work) else n_empty + 1
    print("No job is waiting any more.")


if __name__ == "__main__":
    if len(sys.argv) not in (3, 4) or not sys.argv[1].startswith("amqp"):
        sys.exit(__doc__)
    main(*sys.argv[1:])
