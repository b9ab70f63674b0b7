"""Sends a run's jobs as its plan says. Run produce() in a thread."""
import threading
import time
import typing

from .jobs import N_CALLERS, Job, Plan
from .ledger import Entry

TICK_S = 0.02


class Producer:
    """send(job) publishes a job, and returns its entry in the ledger."""

    def __init__(self, plan: Plan, send: typing.Callable[[Job], Entry]) -> None:
        self._plan, self._send = plan, send
        self._may_send = threading.Event()
        self._may_send.set()
        self._began_at, self._is_stopped = 0.0, False

    def pause(self) -> None:
        self._may_send.clear()

    def resume(self) -> None:
        self._may_send.set()

    def stop(self) -> None:
        self._is_stopped = True
        self.resume()

    def _now(self) -> float:
        """The plan's time. It returns only when no pause lasts."""
        asked_at = time.monotonic()
        self._may_send.wait()
        self._began_at += time.monotonic() - asked_at
        return time.monotonic() - self._began_at

    def produce(self) -> None:
        self._began_at = time.monotonic()
        for due_at, job in self._plan.timed:
            while (early_s := due_at - self._now()) > 0 and not self._is_stopped:
                time.sleep(min(early_s, 1))
            self._send(job)
        if self._plan.of_callers:
            self._call(self._plan.of_callers)

    def _call(self, jobs: typing.Iterator[Job]) -> None:
        """A caller gives up when its job expires."""
        awaited: list[Entry] = []
        while self._now() < self._plan.ends_at and not self._is_stopped:
            awaited = [entry for entry in awaited if not entry.has_run and time.monotonic() < entry.expires_at]
            awaited += [self._send(next(jobs)) for _ in range(N_CALLERS - len(awaited))]
            time.sleep(TICK_S)
