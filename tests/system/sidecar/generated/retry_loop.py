"""A retry loop in which the run decides when a job's delay is over.

    the intake ─ rejected ─► a dead-letter exchange ─► the delay queue ─ expired ─► the intake

The delay queue's TTL is 0, so a job expires as soon as this consumer requeues it.
"""
from .jobs import DELAY
from .rules import DEAD_EXCHANGES


class RetryLoop:
    """Jobs return to the intake by `exchange` and `key`."""

    def __init__(self, vhost, exchange, key):
        self._channel, self._tags = vhost.connection.channel(), {}
        vhost.declare(DELAY, {"x-message-ttl": 0, "x-dead-letter-exchange": exchange, "x-dead-letter-routing-key": key})
        self._channel.basic_consume(DELAY, lambda _, method, properties, __: self._hold(properties.message_id, method))

    def begin(self):
        """The dead-letter exchanges must exist."""
        for exchange in DEAD_EXCHANGES:
            self._channel.queue_bind(DELAY, exchange, arguments={"loops": "yes"})

    def _hold(self, name, method):
        self._tags.setdefault(name, []).append(method.delivery_tag)

    def _catch_up(self):
        """The queue answers a basic.get only after all that it has got before."""
        self._channel.basic_get(DELAY)
        self._channel.connection.process_data_events()

    def waiting(self):
        """The names of the jobs in the delay queue."""
        self._catch_up()
        return sorted(name for name, tags in self._tags.items() if tags)

    def release(self, name):
        self._channel.basic_reject(self._tags[name].pop(), requeue=True)
        self._catch_up()
