"""Gives the worker's channel and its consumers their prefetch. `c` is the worker's Consumer.

A channel's prefetch can change at any time, but RabbitMQ fixes a consumer's own when the consumer starts. So a consumer is
replaced when the window changes, and when tasks that cannot start yet take up its places.

Where Celery itself gives each consumer its own prefetch, only the work queues' consumers are replaced. The others keep Celery's,
and so behave as on plain RabbitMQ. A quorum intake needs that: it counts a cancelled consumer until its tasks are acked, and the
daemon would take that consumer for a worker without the package. While such a consumer has a backlog, the work queues get
Celery's prefetch too, because consumers share the slots in proportion to their prefetch. The same holds beside a queue with
x-single-active-consumer or no_declare.

Each consumer has its own prefetch with the chooser, and unless _sharing.py has found a global one. During a replacement the
worker can hold one task more than Celery's prefetch. A task that a quorum queue sends at that moment can be marked as
redelivered.

Tasks that wait for their ETA would fill such a consumer. So it is replaced as soon as none of its other tasks waits, and the
tasks behind them keep coming. That stops at worker_eta_task_limit. A consumer that keeps Celery's prefetch is not replaced, and
fills as on plain RabbitMQ.

If it is unknown whether RabbitMQ grants a global prefetch, both limits are set. The channel's is set again only after a new
consumer has started, which might otherwise get it for its own. A consumer that cannot be replaced starts under the channel's
limit alone, as it does with plain Celery.
"""
from __future__ import annotations

import collections
import dataclasses
import time
from typing import Any

import amqp.spec
from celery.worker import state

from ._pairs import work_queues_of
from ._rate_limits import LimitedTasks
from ._sharing import Sharing
from ._window import Ledger

MAX_PREFETCH = 0xFFFF


def may_have_single_consumer(queue: Any) -> bool:
    """A single active consumer would lose its place if it were replaced. An undeclared queue's arguments are unknown."""
    return bool(queue.no_declare or (queue.queue_arguments or {}).get("x-single-active-consumer"))


@dataclasses.dataclass
class Subscription:
    queue: Any
    limit: int  # 0 for none
    is_replaceable: bool
    predecessor: str = ""  # its tag
    blocked_until: float = 0.0  # by the wall clock: until then, a task that cannot start takes up a place


class Consumers:
    """Lives as long as the channel. Nothing here waits for basic.qos, because that would stop the worker for a round trip."""

    def __init__(self, c: Any, ledger: Ledger, sharing: Sharing, has_quorum_work: bool, has_chooser: bool) -> None:
        self.c, self.ledger, self.consumer, self.channel = c, ledger, c.task_consumer, c.task_consumer.channel
        self.limits_channel = sharing is not Sharing.EACH and not has_quorum_work
        self.is_in_doubt = self.limits_channel and sharing is Sharing.UNKNOWN
        self.limits_each = has_chooser or self.is_in_doubt or not self.limits_channel
        self.intakes = work_queues_of(c.app).keys()
        self.replaces_all = sharing is not Sharing.EACH
        self.subscriptions: dict[str, Subscription] = {}  # by tag
        self.size = 0  # the prefetch of a replaceable consumer
        self.shared = 0  # the channel's prefetch
        self.next_limit: int | None = None  # what RabbitMQ gives the next consumer
        self.asked_at: collections.deque[float] = collections.deque()  # for each unanswered basic.qos
        self.channel._callbacks[amqp.spec.Basic.QosOk] = self.note_answer
        self.basic_consume = self.consumer._basic_consume
        self.consumer._basic_consume = self.subscribe

    def send_qos(self, count: int, is_global: bool) -> None:
        self.asked_at.append(time.monotonic())
        self.channel.send_method(amqp.spec.Basic.Qos, "lBb", (0, count if count <= MAX_PREFETCH else 0, is_global))

    def note_answer(self) -> None:
        if self.asked_at:
            self.ledger.round_trip = max(time.monotonic() - self.asked_at.popleft(), 0.0)

    def note_pause(self, seconds: float) -> None:
        """The solo pool runs its task in the event loop, which reads no answer meanwhile."""
        self.asked_at = collections.deque(at + seconds for at in self.asked_at)

    def time_round_trip(self) -> None:
        if not self.asked_at:
            self.send_qos(self.shared if self.limits_channel else self.next_limit or 0, self.limits_channel)

    def limit_channel(self, count: int) -> None:
        if self.limits_channel and count != self.shared:
            self.shared = count
            self.send_qos(count, True)

    def limit_next(self, count: int) -> None:
        """RabbitMQ drops the channel's limit at this."""
        if self.limits_each and (count != self.next_limit or self.is_in_doubt):
            self.next_limit, self.shared = count, 0
            self.send_qos(count, False)

    def subscribe(self, queue: Any, *arguments: Any, limit: int | None = None, **options: Any) -> str:
        """Replaces kombu's method, which returns the tag of a queue that already has a consumer."""
        if queue.name in self.consumer._active_tags:
            return str(self.consumer._active_tags[queue.name])
        is_replaceable = hasattr(queue, "is_harbinger_work") or (self.replaces_all and not may_have_single_consumer(queue))
        limit = limit or (self.size if is_replaceable else 0 if self.is_in_doubt else self.c.initial_prefetch_count)
        shared = self.shared
        self.limit_next(limit)
        if not (self.is_in_doubt and is_replaceable):
            self.limit_channel(shared)
        tag: str = self.basic_consume(queue, *arguments, **options)
        self.limit_channel(self.shared or shared)
        self.subscriptions[tag] = Subscription(queue, limit if self.limits_each else 0, self.limits_each and is_replaceable)
        return tag

    def limit_of(self, tag: str) -> int:
        if not self.limits_each:
            return self.shared
        return self.subscriptions[tag].limit if tag in self.subscriptions else 0

    def is_fixed(self, tag: str) -> bool:
        return self.limits_each and tag in self.subscriptions and not self.subscriptions[tag].is_replaceable

    def is_full(self) -> bool:
        return any(map(self.is_filled, self.subscriptions))

    def is_filled(self, tag: str) -> bool:
        return 0 < self.shared <= len(self.ledger.consumers) or 0 < self.subscriptions[tag].limit <= self.ledger.held[tag]

    def note_blocked(self, tag: str, until: float) -> None:
        if tag in self.subscriptions:
            self.subscriptions[tag].blocked_until = max(self.subscriptions[tag].blocked_until, until)

    def is_outdated(self) -> bool:
        """A task that is due counts like any other. Otherwise the worker would take a whole backlog of them."""
        return any(one.is_replaceable and (one.limit != self.size or one.blocked_until > time.time())
                   for one in self.subscriptions.values())

    def renew(self, limited: LimitedTasks, is_held_up: bool, has_idle_slot: bool) -> bool:
        """A new consumer gets its whole prefetch beside the tasks of the old one. So it starts when those no longer wait, or it
        gets a prefetch of 1 until then. The old one's free places may have been filled unseen, until RabbitMQ has answered the
        cancel. The new one also leaves room in Celery's prefetch for the tasks that run with a late ack.
        Returns whether any consumer was replaced."""
        active = set(self.consumer._active_tags.values())
        self.subscriptions = {tag: one for tag, one in self.subscriptions.items() if tag in active}
        if not (self.is_outdated() or is_held_up):
            return False
        try:
            reserved, running = set(state.reserved_requests), set(state.active_requests)
        except RuntimeError:  # a pool's threads have changed the set of tasks meanwhile
            return False
        runnable = set(map(_consumer_of, reserved - running))
        room = max(self.c.initial_prefetch_count - sum(not request.acknowledged for request in running), 1)
        size = min(self.size, room)
        waiting = runnable | set(map(_consumer_of, limited.requests))
        may_hold_etas = self.c.qos.value < (getattr(self.c.qos, "max_prefetch", None) or float("inf"))  # worker_eta_task_limit

        def is_due(tag: str, one: Subscription) -> bool:
            is_filled = 0 < one.limit <= self.ledger.held[tag]
            is_too_narrow = one.limit < (self.size if is_filled and has_idle_slot else size)
            follows_closely = one.predecessor in waiting or one.predecessor in self.channel.callbacks
            return (one.limit > self.size or (is_too_narrow and not follows_closely)
                    or (one.blocked_until > time.time() and may_hold_etas and tag not in waiting)
                    or (is_held_up and is_filled and tag not in runnable))

        due = {tag: one for tag, one in self.subscriptions.items() if one.is_replaceable and is_due(tag, one)}
        for tag, one in due.items():
            n_unseen = one.limit - self.ledger.held[tag]
            may_overflow = tag in runnable or n_unseen + size > room + 1
            self.replace(tag, 1 if may_overflow and one.limit > 1 else size)
        return bool(due)

    def replace(self, tag: str, limit: int) -> None:
        """The daemon steps aside if an intake has more workers than its work queue. So an intake's old consumer ends first,
        unless that would delete the queue. Any other queue is never without a consumer."""
        queue = self.subscriptions.pop(tag).queue
        del self.consumer._active_tags[queue.name]
        ends_first = queue.name in self.intakes and not queue.auto_delete
        if ends_first:
            self.cancel(tag)
        self.subscriptions[self.subscribe(queue, no_ack=self.consumer.no_ack, nowait=False, limit=limit)].predecessor = tag
        if not ends_first:
            self.cancel(tag)

    def cancel(self, tag: str) -> None:
        """py-amqp passes on the deliveries that cross this, until the answer comes."""
        self.channel.send_method(amqp.spec.Basic.Cancel, "sb", (tag, False))


def _consumer_of(request: Any) -> str:
    return str(request.message.delivery_info.get("consumer_tag"))
