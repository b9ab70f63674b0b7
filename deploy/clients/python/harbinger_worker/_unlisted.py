"""Warns if a process consumes only queues that are not listed, which a mistyped variable causes."""
from __future__ import annotations

import contextlib
import os
import sys
import threading
from collections.abc import Callable
from typing import Any

from ._log import THREAD_PREFIX, warn_once
from ._settings import Settings

PATIENCE_SECONDS = 10
MAX_NAMES = 20  # a client of remote calls may consume a new queue for each


class _Process:
    def __init__(self, settings: Callable[[], Settings]) -> None:
        self._settings, self._pid = settings, os.getpid()
        self._queues: dict[str, None] = {}  # an ordered set
        self._has_listed = False
        self._timer: Any = None

    def note(self, queue: str) -> None:
        if queue in self._settings().work_queues:
            self._has_listed = True
        elif not self._has_listed and len(self._queues) < MAX_NAMES:
            self._queues[queue] = None
            if self._timer is None:
                self._start_timer()

    def _start_timer(self) -> None:
        monkey = sys.modules.get("gevent.monkey")
        if monkey and monkey.is_module_patched("threading"):  # Thread.start() waits, which gevent forbids in its hub
            gevent = sys.modules["gevent"]
            self._timer = gevent.get_hub().loop.timer(PATIENCE_SECONDS, ref=False)
            self._timer.start(gevent.spawn, self._judge, update=True)
            return
        self._timer = threading.Timer(PATIENCE_SECONDS, self._judge)
        self._timer.name, self._timer.daemon = THREAD_PREFIX + "timer", True
        with contextlib.suppress(RuntimeError):  # a process without a spare thread does without the advice
            self._timer.start()

    def _judge(self) -> None:
        """gevent's timer survives a fork. A Celery worker has its own warning, and its tasks may consume whatever they like."""
        listed = self._settings().work_queues
        if self._has_listed or not listed or self._pid != os.getpid() or "celery.apps.worker" in sys.modules:
            return
        warn_once("unlisted", "", f"this process consumes {', '.join(map(repr, self._queues.copy()))}, but "
                                  f"HARBINGER_WORKER_QUEUES (or the call of instrument()) lists {', '.join(map(repr, listed))}, "
                                  "so its jobs are not ordered.")


_processes: dict[int, _Process] = {}  # a forked child is judged by its own consumers


def note_consumer(queue: str, settings: Callable[[], Settings]) -> None:
    _processes.setdefault(os.getpid(), _Process(settings)).note(queue)
