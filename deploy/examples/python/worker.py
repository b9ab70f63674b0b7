#!/usr/bin/python3
"""An ordinary pika worker, which runs the jobs that send.py sends. It has no code for Harbinger.

    HARBINGER_WORKER_QUEUES=jobs worker.py [AMQP-URI [QUEUE]]

The variable connects it to the sidecar, if the wheel harbinger-worker is installed. QUEUE is `jobs` by default.
SIGTERM stops it after the current job. A lost connection or queue ends it, and its supervisor starts it again.
"""
import json
import signal
import sys
import threading
import time
import traceback
from typing import Any

import pika


def handle(body: bytes) -> None:
    """The work itself: yours goes here. These jobs carry the milliseconds to sleep."""
    time.sleep(json.loads(body)["ms"] / 1000)


def declare(connection: Any, queue: str) -> None:
    """Creates the application's queue, unless it exists, perhaps with other arguments."""
    try:
        with connection.channel() as channel:
            channel.queue_declare(queue, passive=True)
    except pika.exceptions.ChannelClosedByBroker:
        with connection.channel() as channel:
            channel.queue_declare(queue, durable=True)


def main(uri: str = "amqp://guest:guest@127.0.0.1:5672/%2f", queue: str = "jobs") -> None:
    stopping = threading.Event()

    def on_job(channel: Any, method: Any, _properties: Any, body: bytes) -> None:
        if stopping.is_set():
            return  # RabbitMQ requeues the job when the connection closes
        try:
            handle(body)
        except Exception:
            traceback.print_exc()
            channel.basic_reject(method.delivery_tag, requeue=False)  # without a dead-letter exchange, RabbitMQ drops the job
        else:
            channel.basic_ack(method.delivery_tag)

    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    with pika.BlockingConnection(pika.URLParameters(uri)) as connection:
        declare(connection, queue)
        channel = connection.channel()
        channel.basic_qos(prefetch_count=1)
        channel.basic_consume(queue, on_job)
        while not stopping.is_set():
            connection.process_data_events(0.2)
            if not (channel.is_open and channel.consumer_tags):
                sys.exit(f"RabbitMQ has ended the subscription to '{queue}'.")


if __name__ == "__main__":
    main(*sys.argv[1:])
