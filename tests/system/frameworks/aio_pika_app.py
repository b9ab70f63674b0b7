"""aio_pika_app.py work|produce: aio-pika with prefetch 10, as in its quick start. The kind is the JSON body's `type`."""
import asyncio
import json
import os
import sys

import aio_pika

QUEUE = "jobs"


def note(event, number):
    os.write(1, f"{event} {number}\n".encode())


async def handle(message):
    async with message.process():
        job = json.loads(message.body)
        note("begun", job["number"])
        await asyncio.sleep(job["milliseconds"] / 1000)
        note("done", job["number"])


async def work(channel):
    await channel.set_qos(prefetch_count=10)
    queue = await channel.declare_queue(QUEUE, durable=True)
    await queue.consume(handle)
    await asyncio.Future()


async def produce(channel):
    async def publish(kind, number, milliseconds):
        body = json.dumps({"type": kind, "number": int(number), "milliseconds": int(milliseconds)})
        note("sent", number)
        await channel.default_exchange.publish(aio_pika.Message(body.encode(), content_type="application/json"), QUEUE)

    lines = asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(lines), sys.stdin)
    async with asyncio.TaskGroup() as publishes:  # each waits for its confirm, but not for the previous one's
        async for line in lines:
            publishes.create_task(publish(*line.decode().split()))


async def main(role):
    async with await aio_pika.connect_robust(os.environ["JOBS_BROKER"]) as connection:
        run = work if role == "work" else produce
        await run(await connection.channel())


asyncio.run(main(sys.argv[1]))
