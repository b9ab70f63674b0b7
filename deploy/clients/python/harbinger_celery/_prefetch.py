"""Watches the worker's deliveries and acks, and keeps its prefetch at the size that _window.py chooses.

Celery's own count is never changed. It is the upper limit, and Celery goes on adding the tasks that wait for their ETA to it.
`celery inspect stats` therefore shows Celery's count, and `harbinger jobs` the present one.

The prefetch applies to each queue unless it is global (_sharing.py). A quorum work queue behind a classic intake refuses a global
prefetch, so the worker reconnects once without it.

With threads, gevent and eventlet, each ack is sent within WAKE_S. Celery alone can delay it by 2 s, which a narrow prefetch would
turn into idle time.

Everything here runs in the worker's event loop, with every pool. `c` is the worker's Consumer.
"""
from __future__ import annotations

import functools
import math
import time
from typing import Any, Callable

import amqp.exceptions
from celery import bootsteps, concurrency, signals
from celery.worker import state

from ._consumers import MAX_PREFETCH, Consumers
from ._internals import POLL_S, has_late_acks, pool_size
from ._rate_limits import LimitedTasks, is_reached, limit_with_one_timer
from ._requeued import RequeuedTasks, send_return
from ._scout import Census
from ._sharing import Sharing
from ._window import Ledger, Window, narrowest

GATHER_S = 0.005  # before a change, so that one new consumer makes room for several tasks with an ETA
TICK_S = 1.0
WAKE_S = 0.02  # the longest that an ack from a thread or a greenlet waits for the event loop


class Prefetch:
    """All queues share the worker's slots, so they share one window too."""

    def __init__(self, c: Any, has_chooser: bool, reconnect: Callable[[], None]) -> None:
        self.c, self.has_chooser, self.reconnect = c, has_chooser, reconnect
        self.may_narrow = getattr(c.controller, "harbinger_may_narrow", False)
        self.has_late_acks = has_late_acks(c.app)
        self.has_quorum_work = False  # which refuses a prefetch for the whole channel
        self.window = Window(time.monotonic())
        self.census = Census()
        self.timer: Any = None
        self.due_at = math.inf
        self.is_running = False
        c._limit_task = functools.partial(self.limit_task, c._limit_task)
        signals.task_received.connect(self.note_task, sender=c, weak=False)

    def start(self, sharing: Sharing) -> None:
        c, channel = self.c, self.c.task_consumer.channel
        self.ledger = Ledger(time.monotonic())
        self.consumers = Consumers(c, self.ledger, sharing, self.has_quorum_work, self.has_chooser)
        self.requeued = RequeuedTasks(self.census)
        self.extra = 0  # places in the channel's prefetch for tasks that wait for their rate limit
        self.has_idled = False  # whether a delivery has found an idle slot since the round trip was timed
        self.timed_at = -math.inf
        c.task_consumer._receive_callback = functools.partial(self.receive, c.task_consumer._receive_callback)
        channel.basic_ack = functools.partial(self.settle, self.ledger, channel.basic_ack)
        channel.basic_reject = functools.partial(self.settle, self.ledger, channel.basic_reject)
        c.qos.callback = lambda prefetch_count: self.limit_channel()
        if self.may_narrow and not isinstance(c.pool, tuple(map(concurrency.get_implementation, ("prefork", "solo")))):
            self.wake_for_acks()
        self.is_running = True
        self.resize()
        self.adjust_after(TICK_S)

    def stop(self) -> None:
        self.is_running = False
        self.cancel_timer()

    def most_held(self) -> int:
        """How many tasks of one queue the worker takes at present. With early acks, the running ones are beyond the prefetch."""
        size = self.window.size or MAX_PREFETCH
        return min(size if self.has_late_acks else size + pool_size(self.c), MAX_PREFETCH)

    def slots(self) -> int:
        """Those of a pool that can still grow count too, because the autoscaler follows the number of reserved tasks."""
        return max(pool_size(self.c), self.c.initial_prefetch_count // (self.c.prefetch_multiplier or 1), 1)

    def idle_slots(self) -> int:
        return max(self.slots() - len(state.reserved_requests), 0)

    def wake_for_acks(self) -> None:
        """With a full prefetch, the loop would sleep for a second or two before it sends an ack for a thread or a greenlet."""
        def shortened(seconds: float) -> float:
            return min(seconds, WAKE_S) if self.ledger.consumers else seconds

        hub, drain = self.c.hub, self.c.connection.drain_events
        if hub:  # it outlives the connection
            hub.fire_timers = lambda *arguments, **options: shortened(type(hub).fire_timers(hub, *arguments, **options))
        else:
            self.c.connection.drain_events = lambda timeout=None, **more: drain(timeout=timeout and shortened(timeout), **more)

    def receive(self, deliver: Callable[[Any], None], message: Any) -> None:
        consumers, tag, now = self.consumers, message.delivery_info["consumer_tag"], time.monotonic()
        if tag not in consumers.channel.no_ack_consumers:
            idle, limit = self.idle_slots(), consumers.limit_of(tag)
            waited = self.ledger.note_delivery(message.delivery_tag, tag, limit, not consumers.limits_each, idle, now)
            # Consumers share the slots in proportion to their prefetch, so none stays narrow beside a busy one that cannot be.
            is_outdone = consumers.is_fixed(tag) and self.ledger.held[tag] > self.window.size
            self.window.note_wait(math.inf if is_outdone else waited / self.slots(), now)
            self.has_idled |= idle > 0
        if self.requeued.skips(message.delivery_tag, now):
            self.make_room(tag)
        else:
            deliver(message)
        consumers.note_pause(time.monotonic() - now)
        self.observe()

    def settle(self, ledger: Ledger, send: Callable[..., Any], tag: int, *arguments: Any, **options: Any) -> Any:
        requeue, now = bool(options.get("requeue")), time.monotonic()
        if ledger is self.ledger and self.requeued.keeps(tag, requeue, now):
            self.make_room(ledger.consumers.get(tag, ""))
            return None
        ledger.note_ack(tag, now)
        if requeue:  # the same few tasks may go round and round
            self.window.give_up(now)
        if self.is_running:  # a warm shutdown sends its last acks when the pool has gone
            self.observe()
        return send(tag, *arguments, **options)

    def make_room(self, consumer_tag: str) -> None:
        """A task that is set aside takes up one of this consumer's places. A wide one is not replaced for that, because its
        successor would begin with a prefetch of 1, and leave a burst to the other workers."""
        if self.consumers.limit_of(consumer_tag) - self.requeued.count(consumer_tag) < self.slots():
            self.consumers.note_blocked(consumer_tag, math.inf)
        self.adjust_after(GATHER_S)

    def limit_task(self, limit: Callable[..., None], request: Any, bucket: Any, tokens: int) -> None:
        limit_with_one_timer(limit, request, bucket, tokens)
        if is_reached(bucket):
            self.window.give_up(time.monotonic())

    def note_task(self, request: Any, **_: Any) -> None:
        if request.eta:
            self.consumers.note_blocked(request.message.delivery_info.get("consumer_tag"), request.eta.timestamp())

    def observe(self) -> None:
        self.note_slots()
        if (self.window.is_too_narrow() and self.window.size < self.c.initial_prefetch_count) or self.consumers.is_outdated():
            self.adjust_after(GATHER_S)
        elif self.consumers.is_full():
            self.adjust_after(POLL_S)

    def note_slots(self) -> None:
        now = time.monotonic()
        waited = self.ledger.note_slots(self.idle_slots() if self.consumers.is_full() else 0, now)
        self.window.note_wait(waited / self.slots(), now)

    def cancel_timer(self) -> None:
        if self.timer is not None:
            self.timer.cancel()
        self.timer, self.due_at = None, math.inf

    def adjust_after(self, seconds: float) -> None:
        """The hub can sleep for a second before it runs a call_soon(). With gevent or eventlet there is no hub, and timers run in
        other greenlets, which must not use the connection."""
        c, due_at = self.c, time.monotonic() + seconds
        if self.is_running and due_at < self.due_at:
            self.cancel_timer()
            self.timer = c.timer.call_after(seconds, self.adjust if c.hub else functools.partial(c.call_soon, self.adjust))
            self.due_at = due_at

    def adjust(self) -> None:
        self.cancel_timer()
        if not self.is_running or self.c.blueprint.state != bootsteps.RUN:
            self.adjust_after(TICK_S)
            return
        is_urgent = False
        try:
            is_urgent = self.apply()
        except (amqp.exceptions.AccessRefused, amqp.exceptions.NotFound):  # RabbitMQ has closed the channel
            self.reconnect()
        finally:
            self.cancel_timer()  # one that has become due meanwhile would keep the loop from reading
            is_outdated = self.consumers.is_outdated()
            self.adjust_after(GATHER_S if is_urgent else POLL_S if is_outdated or self.extra or self.requeued else TICK_S)

    def apply(self) -> bool:
        """Returns whether consumers were replaced."""
        self.note_slots()
        for tag, is_rejection in self.requeued.take_due(self.c, time.monotonic()).items():
            self.settle(self.ledger, functools.partial(send_return, self.consumers.channel, is_rejection), tag, requeue=True)
        limited = LimitedTasks(self.c)
        if limited.is_reached:
            self.window.give_up(time.monotonic())
        is_held_up = limited.block_others and self.idle_slots() > 0 and self.window.size == self.c.initial_prefetch_count
        # Small steps share the tasks among the workers, each of which has its own rate limit.
        self.extra = min(self.extra + (self.slots() if is_held_up else 0), limited.room)
        self.resize()
        if self.may_narrow and self.has_idled and time.monotonic() >= self.timed_at + TICK_S:
            self.has_idled, self.timed_at = False, time.monotonic()
            self.consumers.time_round_trip()
        has_replaced = self.consumers.renew(limited, is_held_up, self.idle_slots() > 0)
        self.note_slots()
        return has_replaced and not is_held_up

    def resize(self) -> None:
        c, slots = self.c, self.slots()
        most = c.initial_prefetch_count
        least = narrowest(slots, self.has_late_acks, bool(c.controller.max_concurrency), self.has_chooser)
        self.window.resize(least if self.may_narrow else most, slots, most, time.monotonic())
        self.consumers.size = self.window.size
        self.limit_channel()

    def limit_channel(self) -> None:
        c = self.c
        unused = 0 if self.consumers.limits_each else max(c.initial_prefetch_count - self.window.size, 0)
        count = max(c.qos.value - unused + self.extra + len(self.requeued), 1)
        self.consumers.limit_channel(count if c.qos.value else 0)  # 0 means no limit
