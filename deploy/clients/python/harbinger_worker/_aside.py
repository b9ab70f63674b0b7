"""The jobs that one consumer has set aside (CONTRACT.md, rule 12). Pure: times are arguments, in seconds."""
from __future__ import annotations

import math
import re
from collections.abc import Mapping
from typing import NamedTuple

TICK_SECONDS = 0.25
MAX_JOBS = 256
_SHORTEST_HOLD, _LONGEST_HOLD = 2, 30
_BACKOFF_PER_FAILED_SECOND = 10
_COUNT_PAUSE_PER_JOB, _LONGEST_COUNT_PAUSE = 0.01, 1
_DEFAULT_LAST_LEVEL = 2
_SHORT_PRIORITY = 256  # a job in the short queue has overtaken those of every priority
_MAX_TURNS = 64
_MAX_REPEATS = 10
_ID = re.compile(r"([0-9a-f]{1,16})-([0-9a-f]{1,15})-([0-9a-f]{1,2})-")
_UNORDERED = ("shadow", "producer_priority")


class Place(NamedTuple):
    """Where a job stands in the order of arrival, and in the work queue."""
    instance: str  # of the daemon, whose jobs alone can be compared
    sequence: int
    priority: int


class Delivery(NamedTuple):
    """What a twin has received, before it is restored."""
    tag: int
    twin_tag: str
    is_redelivered: bool
    priority: int
    headers: Mapping[str, object]
    is_short: bool = False  # it comes from the short queue


class Candidate(NamedTuple):
    """A redelivered job that may have overtaken others."""
    tag: int
    twin_tag: str
    place: Place
    arrived_at: float
    is_counted: bool  # its returns count towards a delivery limit


class Aside:
    def __init__(self) -> None:
        self._deadlines: dict[Candidate, float] = {}
        self._rejected: set[Candidate] = set()  # those that the application has requeued with basic.reject
        self._last_level = _DEFAULT_LAST_LEVEL
        self._turns: dict[tuple[str, int], int] = {}  # by instance and priority: up to this sequence, no job waits there or above
        self._n_repeats = 0
        self._first_added_at = self._last_added_at = self._backoff_end = -math.inf
        self._counted_for: list[Candidate] = []  # those that were here when the unanswered count began
        self._next_count_at = -math.inf

    def __len__(self) -> int:
        return len(self._deadlines)

    def count(self, twin_tag: str | None) -> int:
        """Returns how much of a twin's prefetch these jobs use up."""
        return sum(job.twin_tag == twin_tag for job in self._deadlines)

    def note_arrival(self, delivery: Delivery, now: float) -> Candidate | None:
        headers = delivery.headers
        job_id, level = headers.get("x-harbinger-id"), headers.get("x-harbinger-level")
        match = _ID.match(job_id) if isinstance(job_id, str) else None
        if not match or (headers.get("x-harbinger-reason") in _UNORDERED and not delivery.is_short):
            return None
        place = Place(match[1], int(match[2], 16), _SHORT_PRIORITY if delivery.is_short else delivery.priority)
        level = level if isinstance(level, int) else int(match[3], 16)
        self._last_level = max(self._last_level, level)
        if not place.priority or (level == self._last_level and not delivery.is_short):
            self._note_turn(place)
            self._n_repeats = 0
            return None
        is_counted = bool(headers.get("x-delivery-count"))
        self._n_repeats = self._n_repeats + 1 if self._has_had_turn(place) and not is_counted else 0
        if self._n_repeats == _MAX_REPEATS:
            self._turns.clear()
        if not delivery.is_redelivered:
            return None
        return Candidate(delivery.tag, delivery.twin_tag, place, now, is_counted)

    def admits(self, job: Candidate) -> bool:
        return len(self) < MAX_JOBS and not self._has_had_turn(job.place)

    def add_unseen(self, job: Candidate, now: float) -> bool:
        """Returns whether a job that has just arrived goes aside instead of to the handler."""
        is_spared = job.is_counted and now < self._first_added_at + _LONGEST_HOLD
        if now >= self._backoff_end or is_spared or not self.admits(job):
            return False
        self._add(job, now)
        return True

    def add_failed(self, job: Candidate, now: float, is_rejection: bool) -> None:
        """Takes a job that admits() has accepted, at the time of the application's nack or reject."""
        if is_rejection:
            self._rejected.add(job)
        backoff = _BACKOFF_PER_FAILED_SECOND * (now - job.arrived_at)
        self._backoff_end = min(max(self._backoff_end, now - _LONGEST_HOLD) + backoff, now + _LONGEST_HOLD)
        self._add(job, now)

    def begin_count(self, now: float) -> bool:
        """Returns whether to ask RabbitMQ how many jobs wait in the work queue. If so, end_count() must follow."""
        if self._counted_for or not self or now < self._next_count_at:
            return False
        self._counted_for = list(self._deadlines)
        return True

    def end_count(self, n_waiting: float, now: float) -> None:
        """Takes infinity if RabbitMQ could not be asked."""
        if n_waiting == 0:
            for job in self._counted_for:
                self._note_turn(job.place._replace(priority=0))
        self._counted_for = []
        self._next_count_at = now + min(_COUNT_PAUSE_PER_JOB * n_waiting, _LONGEST_COUNT_PAUSE)

    def take_rejections(self) -> list[int]:
        """Returns the delivery tags to requeue with basic.reject. Call it before take_due()."""
        return self._take([job for job in self._deadlines if job in self._rejected and self._has_had_turn(job.place)])

    def take_due(self, now: float) -> list[int]:
        """Like take_all(), it returns the delivery tags to requeue with basic.nack."""
        return self._take([job for job, deadline in self._deadlines.items() if now >= deadline or self._has_had_turn(job.place)])

    def take_all(self) -> list[int]:
        return self.take_due(math.inf)

    def _take(self, jobs: list[Candidate]) -> list[int]:
        for job in jobs:
            del self._deadlines[job]
        self._rejected.difference_update(jobs)
        return [job.tag for job in jobs]

    def _add(self, job: Candidate, now: float) -> None:
        if now > self._last_added_at + 2 * _LONGEST_HOLD:
            self._first_added_at = now
        self._last_added_at = now
        hold = _LONGEST_HOLD if job.is_counted else max(now - self._first_added_at, _SHORTEST_HOLD)
        self._deadlines[job] = min(now + hold, job.arrived_at + _LONGEST_HOLD)

    def _note_turn(self, place: Place) -> None:
        key = place.instance, place.priority
        if key not in self._turns and len(self._turns) == _MAX_TURNS:
            self._turns.clear()
        self._turns[key] = max(self._turns.get(key, 0), place.sequence)

    def _has_had_turn(self, place: Place) -> bool:
        return any(instance == place.instance and priority < place.priority and sequence >= place.sequence
                   for (instance, priority), sequence in self._turns.items())
