"""Finds out whether plain Celery's consumers would share one prefetch. `c` is the worker's Consumer.

Celery must ask for a global prefetch, which it does not with quorum queues, or with kombu 5.7 on RabbitMQ 4. And RabbitMQ must
grant it. If deprecated_features.permit.global_qos is false, as it is by default from 4.3 on, RabbitMQ silently gives that
prefetch to each consumer. Only a trial shows the setting, so the worker makes one whenever it connects.

The trial sends two empty messages to a temporary queue. It has a connection of its own, because a resource alarm blocks a
connection that publishes, and with it the acks. It gives no answer during an alarm, at a limit of connections or queues, or if
the user lacks permissions on amq.gen-* or amq.default. _consumers.py then sets limits that hold in both cases.
"""
from __future__ import annotations

import enum
from typing import Any

import amqp

from ._internals import logger

CONFIRM_S = 30.0


class Sharing(enum.Enum):
    GLOBAL = enum.auto()
    EACH = enum.auto()  # each consumer has its own prefetch
    UNKNOWN = enum.auto()  # Celery asks for a global one


def find_sharing(c: Any) -> Sharing:
    if not _asks_for_global_prefetch(c):
        return Sharing.EACH
    connection = c.connection.clone(heartbeat=0)
    try:
        connection.ensure_connection(max_retries=0)
        connection.connection.on_blocked = _give_up
        sharing = _try_global_prefetch(connection.channel())
        connection.release()
        return sharing
    except Exception as error:  # no failure of the trial may stop the worker
        logger.info("Cannot find out whether RabbitMQ grants a global prefetch, so each consumer also gets its own: %r", error)
        connection.collect()
        return Sharing.UNKNOWN


def _asks_for_global_prefetch(c: Any) -> bool:
    """Before 5.5, Celery leaves that to kombu, even beside a quorum queue, which would refuse it."""
    if any((queue.queue_arguments or {}).get("x-queue-type") == "quorum" for queue in c.task_consumer.queues):
        return False
    for step in c.steps:
        if hasattr(step, "qos_global"):
            return bool(step.qos_global(c))
    return not c.connection.qos_semantics_matches_spec


def _give_up(reason: str) -> None:
    raise ConnectionAbortedError(reason)


def _try_global_prefetch(channel: Any) -> Sharing:
    """With a prefetch of 1, two consumers take one message or two."""
    queue = channel.queue_declare(exclusive=True, arguments={"x-queue-type": "classic"}).queue
    for _ in range(2):
        channel.basic_publish_confirm(amqp.Message(b""), routing_key=queue, confirm_timeout=CONFIRM_S)
    if channel.queue_declare(queue, passive=True).message_count != 2:
        raise LookupError("a policy drops the trial's messages")
    channel.basic_qos(0, 1, True)
    for _ in range(2):
        channel.basic_consume(queue, callback=lambda _: None)
    return Sharing.GLOBAL if channel.queue_declare(queue, passive=True).message_count else Sharing.EACH
