"""Finds out when a work queue can be consumed. Probes of different queues overlap, because one can take a minute.

It is connected only while a probe is unanswered.
"""
from __future__ import annotations

import contextlib
import functools
import math
import time
from collections.abc import Callable

from . import _rules
from ._log import warn_once
from ._service import AskingService, Link, Origin

ROUND_SECONDS = 0.05
RECONNECT_SECONDS = 10  # after a refused connection


class Watch:
    """A consumer's wait for its work queue. Its functions may be called from any thread.

    A blocking worker reacts to `on_news` only after its current job. So the probes go on for as long as `is_wanted()`, and
    `is_usable` is the latest answer. News is a success that is not doubted, or the first failure. `probe_in_place` probes on
    the application's connection, and calls answer().
    """

    def __init__(self, queue: str, work: str, is_wanted: Callable[[], bool], on_news: Callable[[], object],
                 probe_in_place: Callable[[], object]) -> None:
        self.queue, self.work, self.is_wanted, self.on_news = queue, work, is_wanted, on_news
        self.probe_in_place = probe_in_place
        self.is_usable = self.has_failed = False
        self.code: int | None = None  # of RabbitMQ's latest answer
        self.warns = True  # of a refusal; that suits only a work queue
        self.doubts = 0  # how many successful probes to ignore
        self.began_at = self.due_at = time.monotonic()

    def record(self, is_usable: bool) -> None:
        now = time.monotonic()
        self.is_usable = is_usable and self.doubts == 0
        self.doubts = max(self.doubts - 1, 0) if is_usable else 0
        self.due_at = now + _rules.probe_pause(now - self.began_at)
        is_first_failure = not (is_usable or self.has_failed)
        self.has_failed |= is_first_failure
        if self.is_usable or is_first_failure:
            with contextlib.suppress(Exception):  # the application may just have closed its event loop
                self.on_news()

    def answer(self, code: int) -> None:
        self.code = code
        if code == _rules.USABLE:
            self.record(True)
        elif code == _rules.FORBIDDEN:
            self._fail("forbidden", "is forbidden: the worker's user needs the permission to read it")
        else:
            self._fail("missing", "is missing or unavailable: check that the sidecar runs and uses this name")

    def _fail(self, cause: str, state: str) -> None:
        self.record(False)
        if self.warns and self.is_wanted():
            warn_once(cause, self.queue, f"the work queue '{self.work}' {state}. Until that changes, the jobs of "
                                         f"'{self.queue}' run as on plain RabbitMQ.")


class Prober(AskingService[Watch]):
    def __init__(self, origin: Origin) -> None:
        super().__init__(origin)
        self._unanswered: set[str] = set()
        self._reconnect_at = -math.inf

    def _work(self) -> None:
        watches = self._keep_wanted()
        now = time.monotonic()
        try:
            for work in {watch.work for watch in watches if watch.due_at <= now} - self._unanswered:
                self._probe(work, [watch for watch in watches if watch.work == work and watch.due_at < math.inf])
            if self._link and self._unanswered:
                self._link.run(ROUND_SECONDS)
            else:
                self._disconnect()
                time.sleep(ROUND_SECONDS)
        except Exception:
            self._disconnect()
            for watch in watches:
                watch.record(False)

    def _probe(self, work: str, watches: list[Watch]) -> None:
        link = self._try_to_connect()
        if link:
            self._unanswered.add(work)
            link.probe(work, functools.partial(self._on_answer, work, watches))
            return
        for watch in watches:
            watch.due_at = math.inf  # until the answer
            with contextlib.suppress(Exception):  # the application may just have closed its connection
                watch.probe_in_place()

    def _try_to_connect(self) -> Link | None:
        if time.monotonic() < self._reconnect_at:
            return None
        try:
            return self._connect()
        except Exception:
            self._disconnect()
            self._reconnect_at = time.monotonic() + RECONNECT_SECONDS
            return None

    def _disconnect(self) -> None:
        super()._disconnect()
        self._unanswered.clear()

    def _on_answer(self, work: str, watches: list[Watch], code: int) -> None:
        self._unanswered.discard(work)
        for watch in watches:
            watch.answer(code)
