"""Chooses a twin's prefetch for HARBINGER_WORKER_PREFETCH=auto. Pure: times are arguments, in seconds.

The application's prefetch may be its concurrency, so it stays until the consumer has shown that it runs one job at a time. A
handler that settles its job before it returns proves that. Acks in order do not, because equal jobs that run together also end in
order. But those all stay equally long, whereas each job in a line stays longer than the one before. That is only evidence, so the
prefetch then stays above 1, where one job can still overtake another and disprove it.
"""
from __future__ import annotations

import math
from collections import deque

_HISTORY = 256
_LONG_JOB = 0.05
_DELIVERY_COST = 0.0005  # a delivery takes longer than the quickest call
_RISE, _RISES_OF_A_LINE = 1.25, 6  # nine equal jobs in a line show this many


class Pace:
    def __init__(self) -> None:
        self.limit = 0  # 0 leaves the application's prefetch
        self.is_concurrent = False
        self._durations: deque[float] = deque()
        self._total = 0.0
        self._n_long = 0
        self._is_always_inline = True
        self._n_rises = 0
        self._stay = math.inf  # from delivery to ack, at the latest rise
        self._changed_at = -math.inf

    def note_job(self, waited: float, duration: float, *, is_inline: bool) -> None:
        oldest = self._durations.popleft() if len(self._durations) == _HISTORY else 0
        self._durations.append(duration)
        self._total += duration - oldest
        self._n_long += (duration >= _LONG_JOB) - (oldest >= _LONG_JOB)
        self._is_always_inline &= is_inline
        if self._n_rises == _RISES_OF_A_LINE:
            return
        stay = waited + duration
        if not waited or stay < self._stay / _RISE:
            self._n_rises, self._stay = 0, stay
        elif stay >= self._stay * _RISE:
            self._n_rises, self._stay = self._n_rises + 1, stay

    def update(self, shortest_call: float, now: float) -> None:
        wanted = self._wanted(shortest_call + _DELIVERY_COST)
        if wanted != self.limit and (wanted < self.limit or now >= self._changed_at + 1):
            self.limit, self._changed_at = wanted, now

    def _wanted(self, trip: float) -> int:
        n_jobs = len(self._durations)
        if self.is_concurrent or n_jobs < 16 or not (self._is_always_inline or self._n_rises == _RISES_OF_A_LINE):
            return 0
        trips_per_job = self._total / n_jobs / trip
        if self._is_always_inline and trips_per_job >= (64 if self.limit > 1 else 50):
            return 1
        return 16 if n_jobs >= 64 and not self._n_long and trips_per_job < (4 if self.limit == 16 else 2) else 2
