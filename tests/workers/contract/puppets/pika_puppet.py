"""The puppet for pika's BlockingConnection. ../puppet.py describes the commands and events."""
import json
import logging
import queue
import ssl
import sys
import threading

import pika


def tell(event, **fields):
    print(json.dumps({"event": event, **fields}, default=str), flush=True)


class Worker:
    def __init__(self):
        self.connection = self.channel = None
        self.tags, self.properties, self.commands = {}, {}, queue.Queue()

    def obey(self, words):
        try:
            tell("answer", result=getattr(self, words[0])(*words[1:]))
        except pika.exceptions.AMQPError as error:
            tell("answer", error=repr(error))

    def connect(self, url, identity=None):
        parameters = pika.URLParameters(url)
        if identity:
            context = ssl.create_default_context(cafile=f"{identity}.pem")
            context.load_cert_chain(f"{identity}.pem", f"{identity}.key")
            parameters.ssl_options = pika.SSLOptions(context, parameters.host)
        self.connection = pika.BlockingConnection(parameters)

    def open_channel(self):
        self.channel = self.connection.channel()
        self.channel.add_on_cancel_callback(lambda frame: tell("cancelled", consumer=frame.method.consumer_tag))

    def close_channel(self):
        self.channel.close()

    def qos(self, count, *flags):
        self.channel.basic_qos(prefetch_count=int(count), global_qos="global" in flags)

    def consume(self, name, *flags):
        def on_job(channel, method, properties, body):
            self.tags[body.decode()], self.properties[body.decode()] = method.delivery_tag, properties
            tell("job", body=body.decode(), consumer=method.consumer_tag, exchange=method.exchange,
                 routing_key=method.routing_key, redelivered=method.redelivered, tag=method.delivery_tag,
                 **{**vars(properties), "headers": properties.headers or {}})
            if "serve" in flags and body.startswith(b"bad"):
                channel.basic_nack(method.delivery_tag)
            elif "serve" in flags:
                channel.basic_ack(method.delivery_tag)
            elif "block" in flags:
                self.obey(self.commands.get())
        return self.channel.basic_consume(name, on_job, auto_ack="auto_ack" in flags, exclusive="exclusive" in flags,
                                          consumer_tag="mine" if "named" in flags else None,
                                          arguments={"x-priority": 5} if "preferred" in flags else None)

    def cancel(self, consumer):
        self.channel.basic_cancel(consumer)

    def ack(self, body, *flags):
        self.channel.basic_ack(self.tags[body], multiple="multiple" in flags)

    def nack(self, body, *flags):
        self.channel.basic_nack(self.tags[body], multiple="multiple" in flags, requeue="requeue" in flags)

    def reject(self, body, *flags):
        self.channel.basic_reject(self.tags[body], requeue="requeue" in flags)

    def publish(self, name, body):
        self.channel.basic_publish("", name, body)

    def move(self, body, name):
        self.channel.basic_publish("", name, body, self.properties[body])
        self.ack(body)

    def tx(self, step):
        getattr(self.channel, f"tx_{step}")()

    def sync(self):
        self.channel.exchange_declare("amq.direct", passive=True)
        self.connection.process_data_events()


def read_commands(commands):
    for line in sys.stdin:
        commands.put(line.split())
    commands.put(None)


def next_command(worker, commands):
    try:
        while worker.connection and commands.empty():
            worker.connection.process_data_events(0.005)
    except pika.exceptions.AMQPConnectionError:
        worker.connection = None
        tell("disconnected")
    return commands.get()


def main():
    logging.basicConfig()
    worker = Worker()
    threading.Thread(target=read_commands, args=(worker.commands,), daemon=True).start()
    while words := next_command(worker, worker.commands):
        worker.obey(words)
    if worker.connection:
        worker.connection.close()


main()
