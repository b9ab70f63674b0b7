"""Chooses how many tasks a worker may prefetch. The module is pure, and times are in seconds.

A prefetched task cannot be overtaken, so the window starts narrow. Nothing predicts whether that is safe. The window widens when
slots have waited because of it, whatever the cause was: a slow link, tiny tasks, or tasks that cannot start yet. After a calm
time it tries a narrower size. If that try fails, the next one comes later.

With every pool, the narrowest window lets one task wait if acks are early, and none beyond the running ones if any task has a
late ack. With --autoscale it is at least the pool's size, and with the chooser at least half of that for each queue.

The window widens once the slots have spent more than 2 % of their time waiting for tasks that RabbitMQ had. It never exceeds
Celery's own prefetch, and goes straight back to that when a task is rejected with `requeue` or a rate limit is reached. After two
calm seconds it tries half its size. Each try that fails doubles that pause, up to about a minute.
"""
from __future__ import annotations

import collections
import math

TOLERATED_SHARE = 0.02  # of the slots' time
WIDENING_WAIT_S = 0.1  # for each slot, beyond the tolerated share
MIN_PATIENCE_S, MAX_PATIENCE_S = 2.0, 64.0  # before a narrower size is tried
DELIVERY_S = 0.02  # on a busy machine, a delivery takes this much longer than a call


def narrowest(slots: int, has_late_acks: bool, autoscales: bool, has_chooser: bool) -> int:
    """A task with a late ack counts while it runs, and the autoscaler needs a waiting task for each slot. The chooser needs short
    tasks at hand when several slots end together. But each long one that waits beside them becomes overdue, and goes first."""
    if has_late_acks or autoscales:
        return slots
    return math.ceil(slots / 2) if has_chooser else 1


class Window:
    def __init__(self, now: float) -> None:
        self.size = 0
        self._waited = 0.0  # for each slot, beyond the tolerated share
        self._noted_at = self._calm_since = now
        self._narrowed_at = -math.inf
        self._patience = MIN_PATIENCE_S

    def note_wait(self, seconds: float, now: float) -> None:
        """`seconds` is the mean of all slots. An infinite wait leads back to the application's own prefetch."""
        self._waited = max(self._waited + seconds - TOLERATED_SHARE * (now - self._noted_at), 0.0)
        self._noted_at = now
        if self._waited > WIDENING_WAIT_S / 4:
            self._calm_since = now

    def give_up(self, now: float) -> None:
        self.note_wait(math.inf, now)

    def is_too_narrow(self) -> bool:
        return self._waited >= WIDENING_WAIT_S

    def resize(self, least: int, slots: int, most: int, now: float) -> None:
        """`most` is the application's prefetch, which wins over `least`."""
        if self.is_too_narrow():
            if self._narrowed_at > -math.inf:
                has_failed = now < self._narrowed_at + 4 * self._patience
                self._patience = min(2 * self._patience, MAX_PATIENCE_S) if has_failed else MIN_PATIENCE_S
            self.size = most if self._waited >= 4 * WIDENING_WAIT_S else max(2 * self.size, slots)
            self._waited, self._narrowed_at = 0.0, -math.inf
        elif self.size > least and now >= self._calm_since + self._patience:
            self.size //= 2
            self._calm_since = self._narrowed_at = now
        self.size = min(max(self.size, least), most)


class Ledger:
    """Knows a channel's unacknowledged tasks, and how long idle slots have waited for a place in its prefetch.

    RabbitMQ counts a task until its ack has arrived, and the next task needs time too. So a place stays taken for a while after
    the ack. If a delivery comes within that while, its task was waiting in RabbitMQ. If none comes, the queue was empty.
    """

    def __init__(self, now: float) -> None:
        self.round_trip = 0.0
        self.consumers: dict[int, str] = {}  # for the delivery tag of each unacknowledged task
        self.held: collections.Counter[str] = collections.Counter()  # for each consumer
        self._acks: collections.deque[tuple[float, str]] = collections.deque()  # the recent ones
        self._acked: collections.Counter[str] = collections.Counter()
        self._noted_at, self._blocked = now, 0

    def note_slots(self, blocked: int, now: float) -> float:
        """`blocked` slots are idle beside a full prefetch from now on. Returns the slots' total wait since the last note."""
        waited = self._blocked * (now - self._noted_at)
        self._noted_at, self._blocked = now, blocked
        return waited

    def note_delivery(self, tag: int, consumer: str, limit: int, is_shared: bool, idle: int, now: float) -> float:
        """`limit` is the prefetch of the consumer, or of the channel if it `is_shared`. Returns the slots' total wait."""
        reach = self._forget_acks(now)
        taken = len(self.consumers) + len(self._acks) if is_shared else self.held[consumer] + self._acked[consumer]
        waited = idle * min(now - self._noted_at, reach) if 0 < limit <= taken else 0.0
        self.consumers[tag] = consumer
        self.held[consumer] += 1
        return max(waited, self.note_slots(0, now))

    def note_ack(self, tag: int, now: float) -> None:
        self._forget_acks(now)
        consumer = self.consumers.pop(tag, None)
        if consumer is not None:
            _count_down(self.held, consumer)
            self._acks.append((now, consumer))
            self._acked[consumer] += 1

    def _forget_acks(self, now: float) -> float:
        reach = 2 * self.round_trip + DELIVERY_S
        while self._acks and self._acks[0][0] < now - reach:
            _count_down(self._acked, self._acks.popleft()[1])
        return reach


def _count_down(counts: collections.Counter[str], consumer: str) -> None:
    counts[consumer] -= 1
    if not counts[consumer]:
        del counts[consumer]
