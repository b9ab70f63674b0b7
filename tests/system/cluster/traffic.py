"""A producer and three kinds of worker that keep a queue busy through any fault, and account for every job."""
import collections
import contextlib
import itertools
import json
import random
import socket
import threading
import time

import pika
import pika.exceptions

import harness
from reconnecting import CONNECTION_ERRORS

DURATIONS_S = {"short": 0.01, "medium": 0.2, "long": 1.5}
LOW, HIGH = 20, 300  # the backlog swings between these


class Ledger:
    """The jobs of one queue. RabbitMQ has confirmed those in `confirmed`, and `runs` counts each completed run."""

    def __init__(self):
        self.confirmed, self.runs, self.lock = set(), collections.Counter(), threading.Lock()

    def confirm(self, number):
        with self.lock:
            self.confirmed.add(number)

    def complete(self, number):
        with self.lock:
            self.runs[number] += 1

    def missing(self):
        with self.lock:
            return self.confirmed - self.runs.keys()

    def backlog(self):
        return len(self.confirmed) - len(self.runs)

    def repeats(self):
        with self.lock:
            return sum(self.runs.values()) - len(self.runs)


class Client(threading.Thread):
    """Runs `serve` on a connection to one of `uris`, and moves on to the next when that fails."""

    def __init__(self, uris, queue, ledger):
        super().__init__(daemon=True)
        self.uris, self.queue, self.ledger = uris, queue, ledger
        self.stopping, self.connection = threading.Event(), None

    def run(self):
        for uri in itertools.cycle(self.uris):
            with contextlib.suppress(*CONNECTION_ERRORS), harness.connect(uri) as self.connection:
                self.serve(self.connection.channel())
            if self.stopping.wait(0.3):
                return

    def serve(self, channel):
        raise NotImplementedError

    def stop(self):
        self.stopping.set()

    def crash(self):
        """Ends the connection without the closing handshake, as the death of the process would."""
        with contextlib.suppress(AttributeError, OSError):  # it is between two connections
            self.connection._impl._transport._sock.shutdown(socket.SHUT_RDWR)


class BurstProducer(Client):
    """Whenever the backlog has fallen to LOW, it publishes until the backlog is HIGH."""

    def __init__(self, uris, queue, ledger, seed):
        super().__init__(uris, queue, ledger)
        self.random, self.numbers, self.in_burst = random.Random(seed), itertools.count(), False
        self.kinds = list(DURATIONS_S)

    def serve(self, channel):
        channel.confirm_delivery()
        while not self.stopping.is_set():
            self.in_burst = self.ledger.backlog() < (HIGH if self.in_burst else LOW)
            if self.in_burst:
                self._publish(channel, next(self.numbers), self.random.choice(self.kinds))
            else:
                self.connection.sleep(0.5)

    def message(self, text, kind):
        return text, pika.BasicProperties(delivery_mode=2, type=kind)

    def _publish(self, channel, number, kind):
        text = f"{number} {kind} ".ljust(self.random.choice([100, 1000, 20_000]))
        try:
            channel.basic_publish("", self.queue, *self.message(text, kind), mandatory=True)
            self.ledger.confirm(number)
        except (pika.exceptions.NackError, pika.exceptions.UnroutableError):
            self.connection.sleep(0.5)


class Worker(Client):
    """Runs up to `concurrency` of the jobs in `inbox` at once. A job is a timer."""
    concurrency = 1

    def serve(self, channel):
        inbox, running = collections.deque(), []
        self.subscribe(channel, inbox)
        while not self.stopping.is_set() and self.is_subscribed(channel):
            for job in [job for job in running if job[0] <= time.monotonic()]:
                running.remove(job)
                self._finish(channel, *job[1:])
            while len(running) < self.concurrency and (delivery := self.take(channel, inbox)):
                method, properties, body = delivery
                number, kind = body.decode().split()
                running.append((time.monotonic() + DURATIONS_S[kind], method.delivery_tag, properties, int(number), kind))
            next_end = min((job[0] for job in running), default=time.monotonic() + 0.3)
            self.connection.process_data_events(max(0, next_end - time.monotonic()))

    def _finish(self, channel, tag, properties, number, kind):
        self.ledger.complete(number)
        job_id = (properties.headers or {}).get("x-harbinger-id")
        if job_id is not None:  # only the sidecar sets it
            report = {"id": job_id, "duration_ms": 1000 * DURATIONS_S[kind], "outcome": "ok"}
            channel.basic_publish(harness.REPORTS_EXCHANGE, "", json.dumps(report))
        channel.basic_ack(tag)

    def subscribe(self, channel, inbox):
        channel.basic_qos(prefetch_count=self.prefetch)
        channel.basic_consume(self.queue, lambda _channel, *delivery: inbox.append(delivery))

    def is_subscribed(self, channel):
        return channel.is_open and channel.consumer_tags

    def take(self, _channel, inbox):
        return inbox.popleft() if inbox else None


class SequentialWorker(Worker):
    prefetch = 1


class PoolWorker(Worker):
    concurrency, prefetch = 4, 16


class PollingWorker(Worker):
    """Asks for each job with basic.get."""

    def subscribe(self, channel, inbox):
        pass

    def is_subscribed(self, channel):
        return channel.is_open

    def take(self, channel, _inbox):
        delivery = channel.basic_get(self.queue)
        return delivery if delivery[0] else None
