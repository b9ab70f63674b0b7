"""A pika worker in the style of RabbitMQ's tutorial. It prints each job's kind, and finishes it after a line of input."""
import os

import pika


def handle(channel, method, properties, body):
    print(properties.type, flush=True)
    input()
    channel.basic_ack(method.delivery_tag)


channel = pika.BlockingConnection(pika.URLParameters(os.environ["URL"])).channel()
channel.queue_declare("jobs", durable=True)
channel.basic_qos(prefetch_count=1)
channel.basic_consume("jobs", handle)
channel.start_consuming()
