"""The true values of the backlog's figures, from the ledger. The module is pure.

Workers report once a second, and the daemon counts once a second. So a figure may describe any moment from LAG_S before the
question until its answer, and its truth is the range of the values in that time. If the machine has stalled, that time is longer.
"""
import collections
import math
import typing

from ..workers.scenarios import SLOTS
from .delays import Delays
from .ledger import Entry
from .record import Answer, Record

LAG_S, STEP_S = 2, 0.2


class Range(typing.NamedTuple):
    low: float
    high: float

    def __str__(self) -> str:
        return f"{self.low:.1f} to {self.high:.1f}"


def hull(ranges: typing.Iterable[Range]) -> Range:
    lows, highs = zip(*ranges)
    return Range(min(lows), max(highs))


def _exactly(value: float) -> Range:
    return Range(value, value)


def _left_by(record: Record) -> dict[str, float]:
    """When each job has stopped waiting, at the latest. RabbitMQ counts an expired job until it reaches the queue's head,
    which it has passed when a later job of its kind starts."""
    left_by: dict[str, float] = {}
    last_start = max(entry.began_at for entry in record.own if entry.has_run)
    next_start: dict[tuple[str, str], float] = collections.defaultdict(lambda: last_start)
    for entry in reversed(record.own):
        line = entry.job.queue, entry.job.kind
        if entry.has_run:
            next_start[line] = entry.began_at
        left_by[entry.job.name] = entry.began_at if entry.has_run else max(next_start[line], entry.expires_at)
    return left_by


class Moment:
    """The jobs of a queue, or of one of its kinds, at one time. Each public method is the truth of a figure.

    `_alive` has the jobs that surely wait. `_queued` also has those that a slot is just taking, those that RabbitMQ has not
    confirmed yet, and the expired ones that it may still have.
    """

    def __init__(self, truths: "Truths", entries: list[Entry], now: float) -> None:
        self._record, self._left_by, self._delays, self._delay_s = truths.record, truths.left_by, truths.delays, truths.delay_s
        self._now = now
        self._entries = [entry for entry in entries if entry.sent_at <= now]
        self._queued = [entry for entry in self._entries if now < self._left_by[entry.job.name] and not entry.runs_at(now)]
        self._alive = [entry for entry in self._queued if entry.sent_at + entry.sending_s <= now
                       and (entry.has_run or now < entry.expires_at) and not self._delays.may_run_at(entry, now)]

    def waiting(self) -> Range:
        return Range(len(self._alive), len(self._queued))

    def backlog(self) -> Range:
        """It leaves out the jobs in the worker's prefetch. The package keeps that within two for each slot."""
        return Range(max(len(self._alive) - 2 * SLOTS, 0), len(self._queued))

    def _n_running(self, entries: list[Entry]) -> Range:
        near = [entry for entry in entries if self._delays.may_run_at(entry, self._now)]
        n_sure = sum(entry.runs_at(self._now) for entry in near)
        return Range(n_sure, max(n_sure, min(len(near), SLOTS)))

    def running(self) -> Range:
        return self._n_running(self._entries)

    def busy(self) -> Range:
        return self._n_running(self._record.own)

    def slots(self) -> Range:
        return _exactly(0 if self._record.lacks_worker(self._now, self._now) else SLOTS)

    def oldest(self) -> Range:
        return Range(max((self._now - entry.sent_at - entry.sending_s for entry in self._alive), default=0),
                     max((self._now - entry.sent_at for entry in self._queued), default=0))

    def work(self) -> Range:
        """A job that is going to expire may count or not."""
        return Range(sum(entry.job.seconds for entry in self._alive if entry.has_run),
                     sum(entry.job.seconds + self._delay_s for entry in self._queued))

    def failures(self) -> Range:
        """Since the daemon's start."""
        since = max((event.ended_at for event in self._record.events_before(self._now) if event.name == "restart"), default=0)
        return _exactly(sum(entry.job.fails and since < entry.ended_at <= self._now for entry in self._entries))

    def expired(self) -> Range:
        """In the work queue. After an event the daemon may leave such jobs in the intake, which the ledger does not show."""
        dead = [entry for entry in self._entries if not entry.has_run and entry.expires_at <= self._now]
        n_gone = sum(self._left_by[entry.job.name] <= self._now for entry in dead)
        return Range(0 if self._record.events_before(self._now) else n_gone, len(dead))

    def done_in(self) -> Range:
        """The forecast assumes that no other job arrives, so the time that such jobs have taken may count or not. If an event
        comes first, the ledger does not show what would have happened, and the range has no upper end."""
        if not self._queued:
            return _exactly(0)
        done_at = max(entry.ended_at if entry.has_run else self._left_by[entry.job.name] for entry in self._queued)
        if any(self._now < event.began_at < done_at for event in self._record.events):
            return Range(min(len(self._alive), STEP_S), math.inf)
        last = max((entry for entry in self._alive if entry.has_run), key=lambda entry: entry.ended_at, default=None)
        if not last:
            return Range(0, done_at - self._now)
        ahead = [entry for entry in self._record.own if self._now < entry.ended_at and entry.began_at < last.began_at]
        lost_s = sum(self._delays.of(entry) + entry.job.seconds * (self._now < entry.sent_at) for entry in ahead)
        feared_s = sum(self._delay_s - self._delays.of(entry) for entry in ahead)
        return Range(max(last.began_at - self._now - lost_s / SLOTS, 0) + last.job.seconds,
                     done_at - self._now + max(feared_s, 0) / SLOTS)


class Truths:
    """Those for one answer."""

    def __init__(self, record: Record, answer: Answer) -> None:
        self.record, self.left_by, self.delays = record, _left_by(record), Delays(record)
        self.delay_s = self.delays.per_job(answer.answered_at)
        self.lag_s = LAG_S + self.delays.longest(answer.asked_at - LAG_S, answer.asked_at)
        n_steps = math.ceil((answer.answered_at - answer.asked_at + self.lag_s) / STEP_S)
        self._times = [answer.answered_at - step * STEP_S for step in range(n_steps + 1)]
        # The steps alone would miss the moments between two jobs of a slot.
        self._times += [entry.ended_at for entry in record.own if self._times[-1] < entry.ended_at < answer.answered_at]
        self._moments: dict[tuple[str, str], list[Moment]] = {}

    def of(self, what: str, queue: str, kind: str) -> Range:
        if (queue, kind) not in self._moments:
            entries = [entry for entry in self.record.own if entry.job.queue == queue and kind in ("", entry.job.kind)]
            self._moments[queue, kind] = [Moment(self, entries, now) for now in self._times]
        return hull(getattr(moment, what)() for moment in self._moments[queue, kind])
