"""Chooses a twin's prefetch for HARBINGER_WORKER_PREFETCH=auto. Pure: times are arguments, in seconds.

A consumer starts narrow, because a wide one would take a whole burst from its narrow peers. It stays narrow only while it is seen
to run one job at a time. Acks in order do not show that, because equal jobs that run together also end in order. So one handler
that returns before its job is settled gives the consumer the application's prefetch for good.

With a prefetch of n, an ack's replacement arrives a trip later, and the other n - 1 jobs have to fill that time. The queue is
sorted, so they are about as long as this one. What they leave is idle time, which n jobs share. The limit is the lowest power of
two that would have kept this idle time negligible for the latest jobs.
"""
from __future__ import annotations

import math
from collections import deque

_FIRST_LIMIT = 2
_MAX_LIMIT = 2 ** 15
_HISTORY, _ENOUGH_JOBS = 256, 16
_IDLE_SHARE = 0.02
_DELIVERY_COST = 0.0005  # a delivery takes longer than the quickest call
_MARGIN = 1.3  # a narrower limit must also do for a trip that is so much longer
_REVIEW_SECONDS, _WIDE_SECONDS, _FAILURE_SECONDS = 0.25, 5, 60
_CALLS, _CALL_SECONDS = 3, 1


class Trip:
    """The round trip to RabbitMQ, which is the shortest of the latest calls on a channel."""

    def __init__(self) -> None:
        self._calls: deque[float] = deque(maxlen=_CALLS)
        self._began_at = -math.inf
        self._is_pending = False
        self._longest = math.inf  # that the pending call can count for

    @property
    def seconds(self) -> float:
        return min(self._calls, default=0) + _DELIVERY_COST

    def is_due(self, now: float) -> bool:
        """A slow call is confirmed or refuted at once."""
        is_slow = bool(self._calls) and self._calls[-1] > 4 * self.seconds
        return not self._is_pending and (is_slow or now >= self._began_at + _CALL_SECONDS)

    def begin(self, now: float) -> None:
        self._began_at, self._is_pending, self._longest = now, True, math.inf

    def note_delivery(self, now: float) -> None:
        """A job that comes before the reply keeps it from being read. That is a slow link only if the job was long in coming."""
        if self._is_pending and self._calls:
            self._longest = min(self._longest, max(10 * (now - self._began_at), min(self._calls)))

    def end(self, now: float) -> None:
        self._calls.append(min(now - self._began_at, self._longest))
        self._is_pending = False


class Pace:
    def __init__(self) -> None:
        self.limit = _FIRST_LIMIT  # 0 leaves the application's prefetch
        self.is_concurrent = False
        self._durations: deque[float] = deque(maxlen=_HISTORY)
        self._reviewed_at = self._widened_at = self._failed_at = -math.inf

    def note_job(self, duration: float) -> None:
        self._durations.append(duration)

    def note_repeated_failure(self, now: float) -> None:
        """A requeued job returns to the head of the queue, so a few of them would fill a narrow prefetch for ever."""
        self._failed_at = now

    def update(self, trip: float, now: float) -> None:
        if self.is_concurrent or now < self._failed_at + _FAILURE_SECONDS:
            self.limit = 0
        elif len(self._durations) >= _ENOUGH_JOBS and now >= self._reviewed_at + _REVIEW_SECONDS:
            self._reviewed_at = now
            needed = self._needed(trip)
            if 0 < self.limit < needed:
                self.limit, self._widened_at = needed, now
            elif now >= self._widened_at + _WIDE_SECONDS:
                self.limit = min(self.limit or _MAX_LIMIT, self._needed(_MARGIN * trip))

    def _needed(self, trip: float) -> int:
        limit, allowed = 1, _IDLE_SHARE * sum(self._durations)
        while limit < _MAX_LIMIT and sum(max(0, trip - (limit - 1) * each) for each in self._durations) / limit > allowed:
            limit *= 2
        return limit
