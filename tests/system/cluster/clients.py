"""A producer and workers that survive the cluster's faults, and count every job."""
import collections
import contextlib
import itertools
import threading
import time

import pika
import pika.adapters.utils.connection_workflow
import pika.exceptions

import harness

CONNECTION_ERRORS = (pika.exceptions.AMQPError, pika.adapters.utils.connection_workflow.AMQPConnectorException, OSError)


class Producer:
    """Publishes numbered jobs. `confirmed` has those for which RabbitMQ took responsibility."""

    def __init__(self, uri, queue):
        self.uri, self.queue = uri, queue
        self.numbers = itertools.count()
        self.confirmed = set()

    def _publish_while(self, condition):
        with harness.connect(self.uri) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            while condition():
                number = next(self.numbers)
                properties = pika.BasicProperties(delivery_mode=2, type=f"kind{number % 3}")
                with contextlib.suppress(pika.exceptions.NackError):
                    channel.basic_publish("", self.queue, str(number), properties, mandatory=True)
                    self.confirmed.add(number)

    def publish(self, count):
        goal = len(self.confirmed) + count
        self._publish_while(lambda: len(self.confirmed) < goal)

    @contextlib.contextmanager
    def publishing(self):
        """Publishes up to 20 jobs a second in the background."""
        stopping = threading.Event()
        thread = threading.Thread(target=self._publish_while, args=(lambda: not stopping.wait(0.05),), daemon=True)
        thread.start()
        try:
            yield
            assert thread.is_alive(), "the producer has failed"
        finally:
            stopping.set()
            thread.join(60)


class Worker(threading.Thread):
    """Consumes with prefetch 1, and connects to the next of `uris` when it loses its connection.

    The test decides when jobs end: a worker keeps its job, unacked, until `allow` is called. So the test knows what is at
    the workers during a fault. A job whose connection is lost was started, but not finished.
    """

    def __init__(self, uris, queue):
        super().__init__(daemon=True)
        self.uris, self.queue = uris, queue
        self.started, self.finished = [], []
        self.goal = 0  # it finishes jobs until it has finished this many
        self.deliveries = collections.deque()
        self.stopping = False
        self.subscribed = threading.Event()
        self.start()

    def allow(self, count):
        self.goal = len(self.finished) + count

    def holds_a_job(self):
        """And will keep it."""
        return len(self.finished) >= self.goal and bool(self.deliveries)

    def run(self):
        for uri in itertools.cycle(self.uris):
            with contextlib.suppress(*CONNECTION_ERRORS), harness.connect(uri) as connection:
                self._consume(connection)
            self.deliveries.clear()
            if self.stopping:
                return
            time.sleep(0.1)

    def _on_delivery(self, _channel, method, _properties, body):
        self.started.append(int(body))
        self.deliveries.append((method.delivery_tag, int(body)))

    def _consume(self, connection):
        channel = connection.channel()
        channel.basic_qos(prefetch_count=1)
        channel.basic_consume(self.queue, self._on_delivery)
        self.subscribed.set()
        while not self.stopping and channel.is_open and channel.consumer_tags:
            if self.deliveries and len(self.finished) < self.goal:
                tag, number = self.deliveries.popleft()
                channel.basic_ack(tag)
                self.finished.append(number)
            else:
                connection.process_data_events(0.1)
