"""The true values of `harbinger gain`, from the ledgers of both runs. The module is pure.

`gain` compares "the latest N jobs", and counts the time of an unfinished one until now. So does the truth. After an event, those
can be the jobs that came last or those that started last, so both count.

A busy machine can slow one run more than the other. So the control counts as it ran, and also at the pace of the other run.
"""
import math
import statistics
import typing

from .ledger import Entry
from .pace import at_pace_of
from .record import Answer, Record
from .said import Comparison, Row
from .truth import Range, Truths, hull


class Means(typing.NamedTuple):
    fifo_s: float
    ordered_s: float


def points(means: Means | Row) -> float:
    """The change of the mean latency in percent."""
    return 100 * (means.ordered_s / means.fifo_s - 1) if means.fifo_s else 0


class Latencies:
    """Those for one comparison."""

    def __init__(self, record: Record, answer: Answer, comparison: Comparison) -> None:
        truths = Truths(record, answer)
        self._record, self._comparison, self._lag_s, self._left_by = record, comparison, truths.lag_s, truths.left_by
        self._horizons = answer.asked_at - comparison.age_s - self._lag_s, answer.answered_at - comparison.age_s
        self._events = record.events_before(answer.answered_at)
        controls = record.control, at_pace_of(record.own, record.control, have_callers=record.scenario.producers == "waiting")
        self._readings = [(horizon, sample, self._counterparts(sample, control, horizon)) for horizon in self._horizons
                          for sample in self._samples(horizon) if sample for control in controls]

    def _sent_by(self, entries: list[Entry], horizon: float) -> list[Entry]:
        return [entry for entry in entries if entry.job.queue in self._comparison.queues and entry.sent_at < horizon]

    def _count(self, is_certain: typing.Callable[[Entry], bool], is_possible: typing.Callable[[Entry], bool]) -> Range:
        """An event may begin a new comparison."""
        first, last = (self._sent_by(self._record.own, horizon) for horizon in self._horizons)
        since = self._events[-1].ended_at + self._lag_s if self._events else -math.inf
        return Range(sum(since < entry.sent_at and is_certain(entry) for entry in first), sum(map(is_possible, last)))

    def n_jobs(self) -> Range:
        """A job that fails or expires counts until that is known."""
        return self._count(lambda entry: entry.has_run and not entry.job.fails, lambda _: True)

    def n_failed(self) -> Range:
        first, last = self._horizons
        return self._count(lambda entry: entry.job.fails and entry.ended_at < first,
                           lambda entry: entry.job.fails and entry.ended_at < last)

    def n_expired(self) -> Range:
        first, last = self._horizons
        return self._count(lambda entry: not entry.has_run and self._left_by[entry.job.name] < first,
                           lambda entry: not entry.has_run and entry.expires_at < last)

    def _samples(self, horizon: float) -> list[list[Entry]]:
        sent = [entry for entry in self._sent_by(self._record.own, horizon) if _counts(entry, horizon)]
        if not self._events:
            return [sent]
        n_later = len(self._sent_by(self._record.own, self._horizons[1])) - len(self._sent_by(self._record.own, horizon))
        n_jobs = max(self._comparison.n_jobs - n_later, 1)
        return [sent[-n_jobs:], sorted(sent, key=lambda entry: entry.began_at)[-n_jobs:]]

    def _counterparts(self, sample: list[Entry], control: list[Entry], horizon: float) -> list[Entry]:
        """Callers that wait send other jobs in the control, so there the same time counts."""
        sent = [entry for entry in self._sent_by(control, horizon) if _counts(entry, horizon)]
        if self._record.scenario.producers == "waiting":
            since = min(entry.sent_at for entry in sample)
            return [entry for entry in sent if entry.sent_at >= since]
        names = {entry.job.name for entry in sample}
        return [entry for entry in sent if entry.job.name in names]

    def means(self, row: Row) -> list[Means]:
        """One for each way to read the row. It is empty if the row has no jobs in one of the runs."""
        found = []
        for horizon, *samples in self._readings:
            own, control = (_latencies(sample, row, horizon) for sample in samples)
            if own and control:
                fifo, ordered = (own, control) if self._record.scenario.modes[1] == "shadow" else (control, own)
                found.append(Means(statistics.fmean(fifo), statistics.fmean(ordered)))
        return found


def _counts(entry: Entry, horizon: float) -> bool:
    """A job that has failed or expired has no latency."""
    return entry.ended_at > horizon if entry.job.fails else entry.has_run or entry.expires_at > horizon


def _latencies(entries: list[Entry], row: Row, horizon: float) -> list[float]:
    return [min(entry.ended_at, horizon) - entry.sent_at for entry in entries
            if row.queue in ("", entry.job.queue) and row.kind in ("", entry.job.kind)
            and (entry.job.is_slow_part or not row.is_slow_part)]


def range_of(values: typing.Iterable[float]) -> Range:
    return hull(Range(value, value) for value in values)
