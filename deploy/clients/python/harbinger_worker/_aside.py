"""The jobs that one consumer has set aside (docs/protocol.md, rule 12). Pure: times are arguments, in seconds.

A requeued job returns to the head of its priority. If it has overtaken the job that it waits for, it would come back for ever,
or until a quorum queue drops it. So when such a job fails again, its nack is delayed, and other jobs take its place.

Its turn has come once plain RabbitMQ would have delivered it: when a younger job of the last level arrives, or nothing does.
From then on its nacks are passed on. The worker may see neither sign, so the jobs also return at a deadline. That is short at
first, for a passing failure, and then longer, because each return counts towards a delivery limit.

A sign can be wrong: RabbitMQ may have stalled, or another worker may requeue the older job later. So the turns are forgotten when
only jobs that have had theirs keep coming.
"""
from __future__ import annotations

import math
import re
from typing import NamedTuple

TICK_SECONDS = 0.25
MAX_JOBS = 256
_QUIET_TICKS = 4
_FIRST_WAIT, _LAST_WAIT = 2, 30
_DEFAULT_LAST_LEVEL = 2
_MAX_TURNS = 64
_MAX_REPEATS = 10
_ID = re.compile(r"([0-9a-f]{1,16})-([0-9a-f]{1,15})-([0-9a-f]{1,2})-")
_UNORDERED = ("shadow", "producer_priority")


class Place(NamedTuple):
    """Where a job stands in the order of arrival, and in the work queue."""
    instance: str  # of the daemon, whose jobs alone can be compared
    sequence: int
    priority: int


class Entry(NamedTuple):
    tag: int
    place: Place
    twin_tag: str | None
    since: float  # the application's nack


class Aside:
    def __init__(self) -> None:
        self.entries: list[Entry] = []
        self._last_level = _DEFAULT_LAST_LEVEL
        self._turns: dict[tuple[str, int], int] = {}  # by instance and priority: up to this sequence, no job waits there or above
        self._n_quiet_ticks = self._n_repeats = 0
        self._wait = _FIRST_WAIT
        self._deadline: float | None = None
        self._expired_at = -math.inf

    def note_arrival(self, job_id: str | None, priority: int | None, level: object, reason: object) -> Place | None:
        """Takes a delivery of the twin, with Harbinger's priority and headers. Returns its place if it may have overtaken."""
        self._n_quiet_ticks = 0
        match = _ID.match(job_id or "")
        if not match or reason in _UNORDERED:
            return None
        place = Place(match[1], int(match[2], 16), priority or 0)
        level = level if isinstance(level, int) else int(match[3], 16)
        self._last_level = max(self._last_level, level)
        if not place.priority or level == self._last_level:
            self._note_turn(place)
            self._n_repeats = 0
            return None
        self._n_repeats = self._n_repeats + 1 if self._has_had_turn(place) else 0
        if self._n_repeats == _MAX_REPEATS:
            self._turns.clear()
        return place

    def admits(self, place: Place) -> bool:
        return len(self.entries) < MAX_JOBS and not self._has_had_turn(place)

    def add(self, entry: Entry) -> None:
        self.entries.append(entry)
        self._n_quiet_ticks = 0

    def count(self, twin_tag: str | None) -> int:
        """Returns how much of a twin's prefetch these jobs use up."""
        return sum(entry.twin_tag == twin_tag for entry in self.entries)

    def take_due(self) -> list[int]:
        """Like tick() and take_all(), it returns the delivery tags to requeue."""
        due = [entry.tag for entry in self.entries if self._has_had_turn(entry.place)]
        if due:
            self.entries = [entry for entry in self.entries if entry.tag not in due]
        if not self.entries:
            self._deadline = None
        return due

    def tick(self, has_room: bool, now: float) -> list[int]:
        """Needs an entry. Silence is counted in ticks, because a handler that blocks keeps deliveries from being read."""
        self._n_quiet_ticks = self._n_quiet_ticks + 1 if has_room else 0
        if self._n_quiet_ticks >= _QUIET_TICKS:
            for entry in self.entries:
                self._note_turn(entry.place._replace(priority=0))
        if self._deadline is None:
            self._wait = min(4 * self._wait, _LAST_WAIT) if now < self._expired_at + _LAST_WAIT else _FIRST_WAIT
            self._deadline = self.entries[0].since + self._wait
        if now < self._deadline:
            return self.take_due()
        self._expired_at = now
        return self.take_all()

    def take_all(self) -> list[int]:
        tags, self.entries, self._deadline = [entry.tag for entry in self.entries], [], None
        return tags

    def _note_turn(self, place: Place) -> None:
        key = place.instance, place.priority
        if key not in self._turns and len(self._turns) == _MAX_TURNS:
            self._turns.clear()
        self._turns[key] = max(self._turns.get(key, 0), place.sequence)

    def _has_had_turn(self, place: Place) -> bool:
        return any(instance == place.instance and priority < place.priority and sequence >= place.sequence
                   for (instance, priority), sequence in self._turns.items())
