"""The puppet for aio-pika, with a robust connection. ../puppet.py describes the commands and events."""
import asyncio
import json
import logging
import sys

import aio_pika


def tell(event, **fields):
    print(json.dumps({"event": event, **fields}, default=str), flush=True)


class Worker:
    def __init__(self):
        self.connection = self.channel = self.transaction = None
        self.messages, self.queues = {}, {}

    async def connect(self, url, identity=None):
        tls = f"&cafile={identity}.pem&certfile={identity}.pem&keyfile={identity}.key" if identity else ""
        self.connection = await aio_pika.connect_robust(f"{url}?reconnect_interval=0.1{tls}")
        self.connection.reconnect_interval = 0.1  # aio-pika 8 ignores the URL's
        self.connection.reconnect_callbacks.add(lambda *_: tell("recovered"))

    async def open_channel(self):
        self.channel = await self.connection.channel(publisher_confirms=False)

    async def close_channel(self):
        await self.channel.close()

    async def qos(self, count, *flags):
        await self.channel.set_qos(int(count), global_="global" in flags)

    async def consume(self, name, *flags):
        async def on_job(message):
            self.messages[message.body.decode()] = message
            tell("job", body=message.body.decode(), consumer=message.consumer_tag, exchange=message.exchange,
                 routing_key=message.routing_key, redelivered=message.redelivered, priority=message.priority,
                 user_id=message.user_id, headers=dict(message.headers), tag=message.delivery_tag,
                 expiration=message.properties.expiration, content_type=message.content_type, type=message.type,
                 delivery_mode=message.delivery_mode, correlation_id=message.correlation_id, reply_to=message.reply_to,
                 message_id=message.message_id, app_id=message.app_id)
            if "serve" in flags:
                await (message.nack() if message.body.startswith(b"bad") else message.ack())
        queue = await self.channel.get_queue(name)
        consumer = await queue.consume(on_job, no_ack="auto_ack" in flags, exclusive="exclusive" in flags,
                                       consumer_tag="mine" if "named" in flags else None,
                                       arguments={"x-priority": 5} if "preferred" in flags else None)
        self.queues[consumer] = queue
        return consumer

    async def cancel(self, consumer):
        await self.queues[consumer].cancel(consumer)

    async def ack(self, body, *flags):
        message = self.messages[body]
        if message.processed:  # a message refuses a second ack, even after a rollback
            await message.channel.basic_ack(message.delivery_tag, multiple="multiple" in flags)
        else:
            await message.ack(multiple="multiple" in flags)

    async def nack(self, body, *flags):
        await self.messages[body].nack(multiple="multiple" in flags, requeue="requeue" in flags)

    async def reject(self, body, *flags):
        await self.messages[body].reject(requeue="requeue" in flags)

    async def publish(self, name, body):
        await self.channel.default_exchange.publish(aio_pika.Message(body.encode()), name)

    async def move(self, body, name):
        await self.channel.default_exchange.publish(self.messages[body], name)
        await self.ack(body)

    async def tx(self, step):
        self.transaction = self.transaction or self.channel.transaction()
        await getattr(self.transaction, step)()

    async def sync(self):
        await self.channel.declare_exchange("amq.direct", passive=True, robust=False)


async def main():
    logging.basicConfig()
    worker, commands = Worker(), asyncio.StreamReader()
    await asyncio.get_running_loop().connect_read_pipe(lambda: asyncio.StreamReaderProtocol(commands), sys.stdin)
    async for line in commands:
        command, *words = line.decode().split()
        try:
            tell("answer", result=await getattr(worker, command)(*words))
        except aio_pika.exceptions.AMQPError as error:
            tell("answer", error=repr(error))
    if worker.connection:
        await worker.connection.close()


asyncio.run(main())
