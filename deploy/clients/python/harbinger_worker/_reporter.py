"""Sends the jobs' durations in batches, and the worker's status. It is connected only while there are jobs or news.

When the buffer is full, the oldest reports are dropped. After a failure all are, so that an idle worker does not retry for ever.
"""
from __future__ import annotations

import atexit
import os
import socket
import sys
import threading
import time
import weakref
from collections import deque
from collections.abc import Callable

from . import _rules, _status
from ._ledger import Report, Usage
from ._log import warn_once
from ._service import Origin, Service, describe

MAX_REPORTS = 10_000
BATCH_SECONDS = 0.2
FIRST_RETRY_SECONDS, LAST_RETRY_SECONDS = 5, 60
FLUSH_SECONDS = 1


class Reporter(Service):
    def __init__(self, origin: Origin, exchange: str) -> None:
        super().__init__(origin)
        self._exchange = exchange
        self._reports: deque[Report] = deque(maxlen=MAX_REPORTS)
        self._retry_pause = 0
        self._pid = os.getpid()
        self._channels: set[weakref.WeakMethod[Callable[[], list[Usage] | None]]] = set()
        # Containers can share both a host name and a process id.
        self._status = _status.Status(f"{socket.gethostname()[:64]}:{self._pid}/{os.urandom(3).hex()}")
        self._exiting = threading.Event()
        atexit.register(self.flush)
        if "multiprocessing.util" in sys.modules:  # its children, such as Dramatiq's workers, skip atexit
            sys.modules["multiprocessing.util"].Finalize(None, self.flush, exitpriority=0)

    def add(self, origin: Origin, report: Report) -> None:
        self._reports.append(report)
        self._status.note_job(report.ended_at)
        self._start(origin)

    def watch(self, origin: Origin, usages: Callable[[], list[Usage] | None]) -> None:
        """Includes a channel in the status, until its method `usages` returns None or the application drops it."""
        self._channels.add(weakref.WeakMethod(usages))
        self._status.renew()
        self._start(origin)

    def flush(self) -> None:
        """Gives the last reports a moment before the process ends."""
        if self._pid != os.getpid() or self._exiting.is_set():
            return
        self._exiting.set()
        self._stopped.wait(FLUSH_SECONDS)

    def _has_work(self) -> bool:
        return bool(self._reports or self._status.is_listed or ((self._channels or self._link) and not self._exiting.is_set()))

    def _work(self) -> None:
        self._exiting.wait(BATCH_SECONDS)
        self._keep_alive()
        now = time.monotonic()
        try:
            while self._reports and self._reports[0].ended_at <= now:  # later ones wait for the next batch
                self._connect().publish(self._exchange, _rules.take_batch(self._reports, time.monotonic()))
                self._status.resume()
                self._retry_pause = 0
        except Exception as error:
            warn_once("reports", self._exchange, f"cannot send reports to the exchange '{self._exchange}' ({describe(error)}). "
                                                 "Jobs still run, but their durations are not learned until that changes.")
            self._disconnect()
            self._status.back_off(time.monotonic())
            self._reports.clear()
            self._retry_pause = min(2 * self._retry_pause or FIRST_RETRY_SECONDS, LAST_RETRY_SECONDS)
            self._exiting.wait(self._retry_pause)
        else:
            self._send_status()

    def _send_status(self) -> None:
        """A failure gets no warning, because the first report that meets it gives one."""
        now, is_exiting = time.monotonic(), self._exiting.is_set()
        if not (is_exiting or self._status.is_due(now)):
            return
        try:
            text = self._status.take([] if is_exiting else self._usages(), now)
            if text:
                self._connect().publish(self._exchange, b"[]", headers={_status.HEADER: text}, expiration=_status.EXPIRATION_MS)
                self._status.resume()
        except Exception:
            self._disconnect()
            self._status.back_off(time.monotonic())
        if not self._status.is_active(now):
            self._disconnect()

    def _usages(self) -> list[Usage]:
        found = []
        for channel in self._channels.copy():
            method = channel()
            usages = method() if method else None
            if usages is None:
                self._channels.discard(channel)
            else:
                found += usages
        return found

    def _keep_alive(self) -> None:
        """Losing an idle connection costs no report, so it gets no warning."""
        try:
            if self._link:
                self._link.run(0.001)
        except Exception:
            self._disconnect()
