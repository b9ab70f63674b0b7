"""cancels.py LIBRARY EVENT URL QUEUE: a worker with a prefetch of 1 whose twin RabbitMQ cancels. It prints what it sees next.

overdue       It never acks the job z from the work queue.
held_overdue  z times out while it is held behind the job a from the intake.
held_deleted  The work queue is deleted while z is held.
"""
import asyncio
import functools
import os
import sys

import aiormq
import pika
from harbinger_worker import _rules
from harbinger_worker._channel import ChannelWrapper

LIBRARY, EVENT, URL, QUEUE = sys.argv[1:]
WORK = f"harbinger.work.{QUEUE}"
acks = []


def elsewhere(method, *arguments):
    with pika.BlockingConnection(pika.URLParameters(URL)) as connection:
        getattr(connection.channel(), method)(*arguments)


def after(name, action):
    """An application cannot see a held job or the twin's cancel, so the worker takes its cues from the package."""
    def call(*arguments):
        result = method(*arguments)
        action(*arguments)
        return result

    method = getattr(ChannelWrapper, name)
    setattr(ChannelWrapper, name, call)


def end(*words):
    print(*words, flush=True)
    os._exit(0)


def on_job(body, is_redelivered, ack):
    if body == b"a":
        acks.append(ack)
        elsewhere("basic_publish", "", WORK, "z")
    elif EVENT != "overdue":
        end(body.decode(), "again" if is_redelivered else "first")


def with_pika():
    def on_message(channel, method, _properties, body):
        ack = functools.partial(channel.basic_ack, method.delivery_tag)
        on_job(body, method.redelivered, lambda: connection.ioloop.call_later(0, ack))

    def on_channel(channel):
        def on_cancel(frame):
            channel.queue_declare(QUEUE, passive=True, callback=lambda reply: end(
                frame.method.consumer_tag, "cancelled", channel.consumer_tags, reply.method.consumer_count))

        channel.add_on_cancel_callback(on_cancel)
        channel.basic_qos(prefetch_count=1)
        channel.basic_consume(QUEUE, on_message, consumer_tag="mine")

    connection = pika.SelectConnection(pika.URLParameters(URL), lambda _: connection.channel(on_open_callback=on_channel))
    connection.ioloop.start()


async def with_aiormq():
    async def on_message(message):
        ack = functools.partial(channel.basic_ack, message.delivery.delivery_tag)
        on_job(message.body, message.delivery.redelivered, lambda: channel.create_task(ack()))

    channel = await (await aiormq.connect(URL)).channel()
    await channel.basic_qos(prefetch_count=1)
    await channel.basic_consume(QUEUE, on_message, consumer_tag="mine")
    while "mine" in channel.consumers:
        await asyncio.sleep(0.01)
    end("mine cancelled", list(channel.consumers), (await channel.queue_declare(QUEUE, passive=True)).consumer_count)


_rules.probe_pause = lambda _: 0
after("_on_twin_cancelled", lambda *_: acks and acks.pop()())
if EVENT == "held_deleted":
    after("_arrive", lambda _self, _consumer, method, *_: method.delivery_tag == 2 and elsewhere("queue_delete", WORK))
elsewhere("basic_publish", "", *((WORK, "z") if EVENT == "overdue" else (QUEUE, "a")))
if LIBRARY == "pika":
    with_pika()
else:
    asyncio.run(with_aiormq())
