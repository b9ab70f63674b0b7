"""A consumer that never has room for a job. A sidecar counts it as a worker and forwards, and every job stays ready."""
import contextlib
import threading

import pika


class IdleWorker(threading.Thread):
    """Consumes a classic queue whenever that exists, also after a restart of the node, until stop().

    `connect` returns a connection. Within `permit_global_qos()`, RabbitMQ must accept a prefetch for a whole channel.
    """

    def __init__(self, connect, queue, permit_global_qos):
        super().__init__(daemon=True)
        self.connect, self.queue, self.permit_global_qos = connect, queue, permit_global_qos
        self.is_stopped = threading.Event()
        self.start()

    def run(self):
        while not self.is_stopped.is_set():
            with contextlib.suppress(pika.exceptions.AMQPError, OSError), self.connect() as connection:
                while not self.is_stopped.wait(0.05):
                    with contextlib.suppress(pika.exceptions.ChannelClosedByBroker), connection.channel() as channel:
                        channel.queue_declare(self.queue, passive=True)
                        self._consume(channel)
            self.is_stopped.wait(0.2)

    def _consume(self, channel):
        """A message from a queue of its own fills the channel's prefetch."""
        with self.permit_global_qos():
            channel.basic_qos(prefetch_count=1, global_qos=True)
        own = channel.queue_declare("", exclusive=True, auto_delete=True).method.queue
        channel.basic_publish("", own, b"")
        next(channel.consume(own))
        tag = channel.basic_consume(self.queue, lambda *_: None)
        while tag in channel.consumer_tags and not self.is_stopped.is_set():
            channel.connection.process_data_events(0.1)

    def stop(self):
        self.is_stopped.set()
        self.join(10)
