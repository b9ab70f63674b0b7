"""Stands in for the channel of pika.Connection, which pika 1.4 lacks. Like that, it wraps the channel of a SelectConnection, runs
the handlers in one thread, and passes their acks to the I/O loop. Import it before pika."""
import concurrent.futures
import sys

sys.modules["pika.adapters.thread_safe_connection"] = sys.modules[__name__]


class Channel:
    def __init__(self, channel):
        self._channel, self._thread = channel, concurrent.futures.ThreadPoolExecutor(1)
        self.n_held = self.most_held = 0

    def basic_consume(self, queue, on_message_callback):
        def pass_on(_channel, *delivery):
            self.n_held += 1
            self.most_held = max(self.most_held, self.n_held)
            self._thread.submit(on_message_callback, self, *delivery)

        return self._channel.basic_consume(queue, on_message_callback=pass_on)

    def basic_ack(self, delivery_tag):
        def ack():
            self.n_held -= 1
            self._channel.basic_ack(delivery_tag)

        self._channel.connection.ioloop.add_callback_threadsafe(ack)
