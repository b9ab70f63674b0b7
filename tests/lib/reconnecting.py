"""A worker in a thread of its own, which connects again whenever it loses its connection or its consumer."""
import collections
import contextlib
import itertools
import threading
import time

import pika.adapters.utils.connection_workflow
import pika.exceptions

import harness

CONNECTION_ERRORS = (pika.exceptions.AMQPError, pika.adapters.utils.connection_workflow.AMQPConnectorException, OSError)


class Worker(threading.Thread):
    """Consumes with prefetch 1, and connects to the next of `uris` when it loses its connection.

    The test decides when jobs end: a worker keeps its job, unacked, until `allow` is called. So the test knows what is at
    the workers during a fault. A job whose connection is lost was started, but not finished.

    `read` turns a body into what `started` and `finished` list. `pauses` has the seconds to wait after each of `uris`.
    """

    def __init__(self, uris, queue, read=int, pauses=None, goal=0):
        super().__init__(daemon=True)
        self.uris, self.queue, self.read, self.pauses = uris, queue, read, pauses or [0.1] * len(uris)
        self.started, self.finished = [], []
        self.interrupted = []  # for each connection that was lost with jobs, those jobs
        self.goal = goal  # it finishes jobs until it has finished this many
        self.deliveries = collections.deque()
        self.stopping = False
        self.subscribed = threading.Event()
        self.start()

    def allow(self, count):
        self.goal = len(self.finished) + count

    def holds_a_job(self):
        """And will keep it."""
        return len(self.finished) >= self.goal and bool(self.deliveries)

    def work(self, job):
        """Runs before the job's ack. Here a job takes no time."""

    def run(self):
        for uri, pause in itertools.cycle(zip(self.uris, self.pauses)):
            with contextlib.suppress(*CONNECTION_ERRORS), harness.connect(uri) as connection:
                self._consume(connection)
            if self.deliveries:
                self.interrupted.append([job for _, job in self.deliveries])
            self.deliveries.clear()
            if self.stopping:
                return
            time.sleep(pause)

    def _on_delivery(self, _channel, method, _properties, body):
        self.started.append(self.read(body))
        self.deliveries.append((method.delivery_tag, self.read(body)))

    def _consume(self, connection):
        channel = connection.channel()
        channel.basic_qos(prefetch_count=1)
        channel.basic_consume(self.queue, self._on_delivery)
        self.subscribed.set()
        while not self.stopping and channel.is_open and channel.consumer_tags:
            if self.deliveries and len(self.finished) < self.goal:
                tag, job = self.deliveries.popleft()
                self.work(job)
                channel.basic_ack(tag)
                self.finished.append(job)
            else:
                connection.process_data_events(0.1)
