"""pika_worker.py URI QUEUE: a worker that knows nothing of Harbinger. It rejects the jobs of the kind `bad`."""
import contextlib
import json
import sys
import time

import pika

import job


def handle(channel, method, properties, body):
    job.run(*json.loads(body)[0])
    if properties.headers["task"] == "bad":
        channel.basic_reject(method.delivery_tag, requeue=False)
    else:
        channel.basic_ack(method.delivery_tag)


uri, queue = sys.argv[1:]
while True:  # a proxy that is replaced closes the connection
    with contextlib.suppress(pika.exceptions.AMQPConnectionError):
        consuming = pika.BlockingConnection(pika.URLParameters(uri)).channel()
        consuming.basic_qos(prefetch_count=1)
        consuming.basic_consume(queue, handle)
        consuming.start_consuming()
    time.sleep(0.05)
