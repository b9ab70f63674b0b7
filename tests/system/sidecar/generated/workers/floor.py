"""Decides when and how each job ends, and keeps the record of a run.

Every handler asks the floor, which records an end before the handler can act on it. The tap records a delivery before the worker
can read it. So the record never shows a worker with more jobs than it had, however busy the machine is.
"""
import collections
import threading
import time
import typing

from .jobs import KINDS, ROUND_OF_PAUSES_S, Job

STALLED_AFTER = 60 + ROUND_OF_PAUSES_S  # seconds without progress; only a failing run waits so long


class Event(typing.NamedTuple):
    """`what` is one of these:

    take      RabbitMQ has delivered the job; `queue` is where it came from, and `consumer` is the tag
    start     a handler has it
    end       the handler has succeeded or failed
    requeue   the handler sends it back
    release   RabbitMQ gets it back, whether from the handler or from the package
    """
    what: str
    worker: int
    job: Job
    queue: str = ""
    consumer: str = ""


class Floor:
    """While the gate is closed, no job ends, so the handlers keep their slots. Jobs that are requeued do not stop at it."""

    def __init__(self):
        self.record = []
        self._changed = threading.Condition()
        self._jobs, self._holders, self._started, self._ended = {}, {}, set(), set()
        self._at_gate, self._requeues = collections.Counter(), collections.Counter()
        self._is_open, self._is_poison_cured, self._progress_at = True, False, time.monotonic()

    def expect(self, job):
        self._jobs[job.name] = job

    def note(self, what, worker, name, *source):
        with self._changed:
            if name not in self._jobs:  # Celery's remote control
                return
            event = Event(what, worker, self._jobs[name], *source)
            self.record.append(event)
            if what == "take":
                self._holders[name] = event
            elif what == "release":
                self._holders.pop(name, None)
            elif what == "start":
                self._started.add(name)
            elif what == "requeue":
                self._requeues[name] += 1
            elif what == "end":
                self._ended.add(name)
                self._progress_at = time.monotonic()
            self._changed.notify_all()

    def perform(self, worker, name):
        """A handler calls this. Returns "ack", "fail" or "requeue" when the job is over."""
        job = self._jobs[name]
        self.note("start", worker, name)
        time.sleep(KINDS[job.kind].seconds)
        if self._must_wait(worker, job):
            time.sleep(KINDS[job.kind].pause if self._requeues[name] else 0)
            self.note("requeue", worker, name)
            return "requeue"
        with self._changed:
            self._at_gate[worker] += 1
            self._changed.notify_all()
            self._changed.wait_for(lambda: self._is_open)
            self._at_gate[worker] -= 1
            self.note("end", worker, name)
        return "fail" if job.kind == "broken" else "ack"

    def _must_wait(self, worker, job):
        """An update does not wait for a job that another worker has. On plain RabbitMQ, it could otherwise reach the delivery
        limit, depending on that worker's speed."""
        if job.older:
            with self._changed:
                holder = self._holders.get(job.older)
                return job.older not in self._started and (not holder or holder.worker == worker)
        return (job.kind == "poison" and not self._is_poison_cured) or (job.kind == "text" and worker == 0)

    def set_gate(self, is_open):
        with self._changed:
            self._is_open = is_open
            self._changed.notify_all()

    def cure_poison(self):
        self._is_poison_cured = True

    def n_at_gate(self, worker):
        return self._at_gate[worker]

    def n_started(self, jobs):
        return sum(job.name in self._started for job in jobs)

    def n_requeues(self, job):
        return self._requeues[job.name]

    def unfinished(self, jobs):
        return [job for job in jobs if job.name not in self._ended]

    def n_taken_from(self, queues):
        """The jobs that workers have taken from these queues, and have neither finished nor given back."""
        with self._changed:
            return sum(event.queue in queues and name not in self._ended for name, event in self._holders.items())

    def wait(self, condition):
        """Returns whether condition() has become true. It gives up when no job has ended for a long time."""
        with self._changed:
            self._progress_at = time.monotonic()
            while not condition() and (left := self._progress_at + STALLED_AFTER - time.monotonic()) > 0:
                self._changed.wait(left)
            return condition()
