"""A producer that counts every job."""
import contextlib
import itertools
import threading

import pika
import pika.exceptions

import harness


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
