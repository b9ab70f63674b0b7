"""A worker that a test moves step by step: it reads its connection and settles a job only when it is told to."""
import contextlib
import socket
import typing

import pika

from harness import wait_until

POLL_S = 0.005


class Delivery(typing.NamedTuple):
    method: pika.spec.Basic.Deliver
    properties: pika.BasicProperties
    body: bytes

    @property
    def tag(self):
        return self.method.delivery_tag


def as_delivered(_queue, _channel, method, properties, body):
    return Delivery(method, properties, body)


class Worker(contextlib.AbstractContextManager):
    """Consumes `queues` on a pika channel. `in_hand` has the jobs that have come and were not taken, oldest first.

    `read` makes a job of a delivery, as `as_delivered` does; a job needs a `tag` and a `body`. `shared` makes the prefetch
    that of the channel, and `options` go to basic_consume. `cancelled` counts the consumers that the server has ended.
    """

    def __init__(self, channel, queues, prefetch=1, shared=False, read=as_delivered, **options):
        self.channel, self.connection, self.prefetch, self.read = channel, channel.connection, prefetch, read
        self.in_hand, self.cancelled = [], 0
        channel.basic_qos(prefetch_count=prefetch, global_qos=shared)
        channel.add_on_cancel_callback(self._on_cancel)
        for queue in queues:
            self.consume(queue, **options)

    def __exit__(self, *_):
        self.close()

    def _on_cancel(self, _frame):
        self.cancelled += 1

    def consume(self, queue, **options):
        self.channel.basic_consume(queue, lambda *delivery: self.in_hand.append(self.read(queue, *delivery)), **options)

    # ---- receiving

    def poll(self):
        self.connection.process_data_events(POLL_S)
        return self.in_hand

    def until(self, condition, what, limit=60):
        """Reads the connection until condition() is true, and returns its value."""
        return wait_until(lambda: (self.poll(), condition())[1], limit, what)

    def gather(self, count, limit=60):
        """Waits until it has at least `count` jobs in hand, and returns all of them."""
        self.until(lambda: len(self.in_hand) >= count, lambda: f"{count} jobs at the worker, not {len(self.in_hand)}", limit)
        return self.in_hand

    def fill(self):
        """Waits until it has exactly as many jobs as its prefetch allows."""
        self.until(lambda: len(self.in_hand) == self.prefetch, lambda: f"{self.prefetch} jobs, not {len(self.in_hand)}")

    def take(self):
        """The next job, unacked."""
        if not self.in_hand:
            self.connection.process_data_events(0.1)  # returns with the first delivery, which is sooner than a poll would
        return (self.in_hand or self.gather(1)).pop(0)

    def take_many(self, count):
        return [self.take() for _ in range(count)]

    def wait_cancelled(self):
        self.until(lambda: self.cancelled, "basic.cancel")

    # ---- settling

    def finish(self, job):
        """Acks a job that was taken, and returns its body."""
        self.channel.basic_ack(job.tag)
        return job.body

    def work(self, count):
        """Takes and finishes so many jobs, one after the other, and returns what `finish` does."""
        return [self.finish(self.take()) for _ in range(count)]

    def work_off(self):
        """Finishes jobs until none comes for a moment."""
        while self.poll():
            self.finish(self.in_hand.pop(0))

    # ---- leaving

    def cut(self):
        """Ends the connection without a word, as if the worker's machine had gone."""
        self.connection._impl._transport._sock.shutdown(socket.SHUT_RDWR)  # pylint: disable=protected-access

    def close(self):
        with contextlib.suppress(pika.exceptions.AMQPError):  # the other side may have been faster
            self.connection.close()
