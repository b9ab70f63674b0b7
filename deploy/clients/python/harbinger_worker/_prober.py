"""Finds out when a work queue can be consumed. Probes of different queues overlap, because one can take a minute."""
from __future__ import annotations

import contextlib
import functools
import time
from collections.abc import Callable

from . import _rules
from ._log import warn_once
from ._service import Origin, Service, describe

ROUND_SECONDS = 0.05
LINGER_SECONDS = 2  # consumers that start one after another share the connection


class Watch:
    """A consumer's wait for its work queue. Both functions are called on the prober's thread.

    A blocking worker reacts to `on_usable` only after its current job. So the probes go on for as long as `is_wanted()`, and
    `is_usable` is the latest answer.
    """

    def __init__(self, queue: str, work: str, is_wanted: Callable[[], bool], on_usable: Callable[[], object]) -> None:
        self.queue, self.work, self.is_wanted, self.on_usable = queue, work, is_wanted, on_usable
        self.is_usable = False
        self.doubts = 0  # how many successful probes to ignore
        self.began_at = self.due_at = time.monotonic()

    def record(self, is_usable: bool) -> None:
        now = time.monotonic()
        self.is_usable = is_usable and self.doubts == 0
        self.doubts = max(self.doubts - 1, 0) if is_usable else 0
        self.due_at = now + _rules.probe_pause(now - self.began_at)

    def fail(self, cause: str, state: str) -> None:
        self.record(False)
        if self.is_wanted():
            warn_once(cause, self.queue, f"the work queue '{self.work}' {state}. Until that changes, the jobs of "
                                         f"'{self.queue}' run as on plain RabbitMQ.")


class Prober(Service):
    def __init__(self, origin: Origin) -> None:
        super().__init__(origin)
        self._watches: list[Watch] = []
        self._unanswered: set[str] = set()
        self._needed_at = 0.0

    def add(self, origin: Origin, watch: Watch) -> None:
        with self._lock:
            self._watches.append(watch)
        self._start(origin)

    def _has_work(self) -> bool:
        return bool(self._watches) or time.monotonic() < self._needed_at + LINGER_SECONDS

    def _work(self) -> None:
        with self._lock:
            watches = [watch for watch in self._watches if watch.is_wanted()]
            self._watches = watches.copy()
        now = time.monotonic()
        if watches:
            self._needed_at = now
        was_connected = self._link is not None
        try:
            for work in {watch.work for watch in watches if watch.due_at <= now} - self._unanswered:
                self._unanswered.add(work)
                askers = [watch for watch in watches if watch.work == work]
                self._connect().probe(work, functools.partial(self._on_answer, work, askers))
            if self._link:
                self._link.run(ROUND_SECONDS)
            else:
                time.sleep(ROUND_SECONDS)
        except Exception as error:
            self._disconnect()
            for watch in watches:
                if was_connected:
                    watch.record(False)
                else:
                    watch.fail("probe", f"cannot be checked, because a second connection fails ({describe(error)})")

    def _disconnect(self) -> None:
        super()._disconnect()
        self._unanswered.clear()

    def _on_answer(self, work: str, watches: list[Watch], code: int) -> None:
        self._unanswered.discard(work)
        for watch in watches:
            if code == _rules.USABLE:
                watch.record(True)
                with contextlib.suppress(Exception):  # the application may just have closed its event loop
                    if watch.is_usable:
                        watch.on_usable()
            elif code == _rules.FORBIDDEN:
                watch.fail("forbidden", "is forbidden: the worker's user needs the permission to read it")
            else:
                watch.fail("missing", "is missing or unavailable: check that the sidecar runs and uses this name")
