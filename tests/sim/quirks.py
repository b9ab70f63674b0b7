"""What the tests of RabbitMQ's quirks share."""
import contextlib
import pathlib
import sys

import pika

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import harness  # noqa: E402

QUORUM = {"x-queue-type": "quorum"}


class Queue:
    """A fresh queue, with a channel that publishes to it and asks about it."""

    def __init__(self, stack, name, uri=None, **declaration):
        self.stack, self.name, self.uri = stack, name, uri
        self.channel = self.open_channel()
        self.channel.confirm_delivery()
        self.channel.queue_declare(name, durable=True, **declaration)

    def open_channel(self, uri=None):
        connection = harness.connect(uri or self.uri)
        self.stack.callback(_close, connection)
        return connection.channel()

    def publish(self, *bodies):
        for body in bodies:
            self.channel.basic_publish("", self.name, body)

    def counts(self):
        """The ready messages and the consumers, as a passive declare tells them."""
        answer = self.channel.queue_declare(self.name, passive=True).method
        return answer.message_count, answer.consumer_count

    def wait_for_counts(self, ready, consumers):
        harness.wait_until(lambda: self.counts() == (ready, consumers),
                           what=lambda: f"{ready} ready and {consumers} consumers instead of {self.counts()}")

    def take_all(self):
        return [(body, method.redelivered) for method, _, body in harness.get_all(self.channel, self.name)]


class Consumer:
    def __init__(self, queue, prefetch, channel=None, exclusive=False, arguments=None):
        self.channel = channel or queue.open_channel()
        self.got, self.headers = [], []
        self.channel.basic_qos(prefetch_count=prefetch)
        self.tag = self.channel.basic_consume(queue.name, self._on_delivery, exclusive=exclusive, arguments=arguments)

    def _on_delivery(self, _channel, method, properties, body):
        self.headers.append(properties.headers or {})
        self.got.append((method, body))

    def bodies(self):
        self.channel.connection.process_data_events(0)
        return [body for _, body in self.got]

    def wait_for(self, count):
        harness.wait_until(lambda: len(self.bodies()) >= count, what=f"{count} deliveries")
        return self.bodies()

    def cancel(self):
        self.channel.basic_cancel(self.tag)


def _close(connection):
    with contextlib.suppress(pika.exceptions.AMQPError):
        connection.close()


@contextlib.contextmanager
def queue(name, uri=None, **declaration):
    with contextlib.ExitStack() as stack:
        yield Queue(stack, name, uri, **declaration)


def refusal(action):
    """The code with which RabbitMQ closes the channel, or None."""
    try:
        action()
    except pika.exceptions.ChannelClosedByBroker as error:
        return error.reply_code
    return None
