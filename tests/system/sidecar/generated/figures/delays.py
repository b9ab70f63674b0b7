"""Measures in the ledger by how much a busy machine has delayed the jobs. The module is pure.

A job can sleep too long, and a slot takes time to get from one job to the next. The worker counts that time as a part of its
jobs, so an estimate may have it or not. On an idle machine it is a few milliseconds.
"""
import statistics

from ..workers.scenarios import SLOTS
from .ledger import Entry
from .record import Record

N_RECENT = 20  # jobs, which can make up an estimate


class Delays:
    def __init__(self, record: Record) -> None:
        self._ran = sorted((entry for entry in record.own if entry.has_run), key=lambda entry: entry.began_at)
        self._could_begin_at: dict[str, float] = {}
        self._settled_by: dict[str, float] = {}
        self._cut_short: dict[str, tuple[float, float]] = {}  # a slot was on its way to the job until the worker left
        for previous, entry in zip(sorted(self._ran, key=lambda entry: entry.ended_at), self._ran[SLOTS:]):
            since = max(previous.ended_at, entry.sent_at)
            if record.lacks_worker(since, entry.began_at):
                self._cut_short[entry.job.name] = since, record.has_worker_until(since)
            elif since < entry.began_at:
                self._could_begin_at[entry.job.name] = since
                self._settled_by[previous.job.name] = previous.ended_at + entry.began_at - since

    def may_run_at(self, entry: Entry, moment: float) -> bool:
        """Whether the job runs, or its slot is on the way to it or from it."""
        name = entry.job.name
        since, until = self._cut_short.get(name, (0, 0))
        return (self._could_begin_at.get(name, entry.began_at) <= moment < self._settled_by.get(name, entry.ended_at)
                or since <= moment < until or entry.runs_at(moment))

    def of(self, entry: Entry) -> float:
        """The job must have run."""
        return entry.ended_at - self._could_begin_at.get(entry.job.name, entry.began_at) - entry.job.seconds

    def longest(self, since: float, until: float) -> float:
        return max((self.of(entry) for entry in self._ran
                    if since < entry.ended_at and entry.ended_at - entry.job.seconds - self.of(entry) < until), default=0)

    def per_job(self, until: float) -> float:
        """The mean delay in the worst time so far."""
        delays = [self.of(entry) for entry in self._ran if entry.began_at < until]
        return max((statistics.fmean(delays[first:first + N_RECENT]) for first in range(len(delays) - N_RECENT + 1)), default=0)
