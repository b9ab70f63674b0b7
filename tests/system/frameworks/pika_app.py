"""pika_app.py work|produce: pika's BlockingConnection, as in RabbitMQ's tutorial. The kind is the property `type`."""
import os
import sys
import time

import pika

QUEUE = "jobs"


def note(event, number):
    os.write(1, f"{event} {number}\n".encode())


def work(channel):
    channel.basic_qos(prefetch_count=1)
    for delivery, _, body in channel.consume(QUEUE):
        number, milliseconds = body.decode().split()
        note("begun", number)
        time.sleep(int(milliseconds) / 1000)
        note("done", number)
        channel.basic_ack(delivery.delivery_tag)


def produce(channel):
    for line in sys.stdin:
        kind, number, milliseconds = line.split()
        note("sent", number)
        channel.basic_publish("", QUEUE, f"{number} {milliseconds}", pika.BasicProperties(type=kind))


# The producer blocks on its input, and could not answer heartbeats.
with pika.BlockingConnection(pika.URLParameters(os.environ["JOBS_BROKER"] + "?heartbeat=0")) as connection:
    {"work": work, "produce": produce}[sys.argv[1]](connection.channel())
