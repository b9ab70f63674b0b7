"""worker.py URL QUEUE WORK REPORTS: takes one job through the worker package, and prints it as the handler gets it."""
import json
import sys

import harbinger_worker
import pika

from topology import described

url, queue, work, reports = sys.argv[1:]
harbinger_worker.instrument([f"{queue}={work}"], reports=reports)


def handle(channel, method, properties, body):
    print(json.dumps(described(method, properties, body), default=str))
    channel.basic_ack(method.delivery_tag)
    channel.stop_consuming()


with pika.BlockingConnection(pika.URLParameters(url)) as connection:
    consumer = connection.channel()
    consumer.basic_qos(prefetch_count=1)
    consumer.basic_consume(queue, handle)
    consumer.start_consuming()
