#!/usr/bin/python3
"""A pika worker for Harbinger's sidecar. It runs the jobs that send.py sends.

    worker.py [AMQP-URI [QUEUE [WORK-QUEUE]]]

It needs harbinger_pika.py in the same folder. SIGTERM stops it after the current job.
"""
import json
import sys
import time

import pika

import harbinger_pika


def handle(body: bytes) -> None:
    """The work itself: yours goes here. These jobs carry the milliseconds to sleep."""
    time.sleep(json.loads(body)["ms"] / 1000)


def declare(uri: str, queue: str) -> None:
    """Creates the application's queue, unless it exists, perhaps with other arguments."""
    with pika.BlockingConnection(pika.URLParameters(uri)) as connection:
        try:
            connection.channel().queue_declare(queue, passive=True)
        except pika.exceptions.ChannelClosedByBroker:
            connection.channel().queue_declare(queue, durable=True)


def main(uri: str = "amqp://guest:guest@127.0.0.1:5672/%2f", queue: str = "harbinger.intake",
         work: str = "") -> None:
    if not queue.startswith("harbinger."):  # the daemon declares its own queues
        declare(uri, queue)
    if work:
        harbinger_pika.consume(uri, queue, handle, work=work)
    else:
        harbinger_pika.consume(uri, queue, handle)


if __name__ == "__main__":
    main(*sys.argv[1:])
