"""Asks RabbitMQ for the short queues and their markers, once a second. Only a short worker has this thread and its connection.

It never falls back to the application's connection, because a worker that gets no answer is simply an ordinary one.
"""
from __future__ import annotations

import contextlib
import functools
import math
import time
from collections.abc import Callable

from . import _rules
from ._log import warn_once
from ._role import Role, marker_of, short_queue_of
from ._service import AskingService, Count, Link, Origin, describe

ROUND_SECONDS = 0.1
INTERVAL_SECONDS = 1
FAILURES_TO_WARN = 10  # in a row; after fewer, the application's connection has probably failed too
SILENCE_SECONDS = 90  # RabbitMQ answers within a minute even if a queue's node is down, so the connection must be dead


def warn_forbidden(queue: str, name: str) -> None:
    warn_once("short", queue, f"'{name}' is forbidden: the worker's user needs the permission to read it. Until that changes, "
                              f"this worker takes long jobs of '{queue}' too.")


class Post:
    """A consumer's interest in the answers. Its functions may be called from any thread."""

    def __init__(self, queue: str, work: str, is_wanted: Callable[[], bool], on_news: Callable[[], object]) -> None:
        self.queue, self.work, self.is_wanted, self._on_news = queue, work, is_wanted, on_news
        self.role = Role()
        self.has_answer = False
        self.n_failures = 0  # of the connection, since the last answer
        self.due_at = -math.inf
        self._latest: tuple[bool, bool] | None = None
        self._refused_since = math.inf

    def record(self, short: Count | None, marker: Count | None) -> None:
        """Takes None for a question that was not asked."""
        now = time.monotonic()
        is_open = bool(marker and marker.n_consumers)
        n_ready = short.n_ready if short and not short.refusal else None
        self.role.note_answer(is_open, n_ready, now)
        self.has_answer = True
        self.n_failures = 0 if short else self.n_failures + 1
        self._refused_since = math.inf if marker and not marker.refusal else min(self._refused_since, now)
        self.due_at = now + (INTERVAL_SECONDS if self._refused_since > now else _rules.probe_pause(now - self._refused_since))
        for name, count in (short_queue_of(self.work), short), (marker_of(self.work), marker):
            if count and count.refusal == _rules.FORBIDDEN:
                warn_forbidden(self.queue, name)
        before, self._latest = self._latest, (is_open, bool(n_ready))
        if before != self._latest:
            with contextlib.suppress(Exception):  # the application may just have closed its event loop
                self._on_news()


class Lookout(AskingService[Post]):
    def __init__(self, origin: Origin) -> None:
        super().__init__(origin)
        self._asked_at: dict[str, float] = {}  # by work queue, while its questions are unanswered
        self._has_answered = False  # the present connection

    def _work(self) -> None:
        posts = self._keep_wanted()
        now = time.monotonic()
        try:
            if min(self._asked_at.values(), default=now) < now - SILENCE_SECONDS:
                self._disconnect()
            for work in {post.work for post in posts if post.due_at <= now} - self._asked_at.keys():
                link = self._connect()
                self._asked_at[work] = now
                link.count(short_queue_of(work), functools.partial(self._on_short_queue, link, work))
            if self._link:
                self._link.run(ROUND_SECONDS)
            else:
                time.sleep(ROUND_SECONDS)
        except Exception as error:
            # A connection that has worked may have broken unnoticed, so a new one gets the question at once. A failure would
            # count as a new consumer's first answer, and that consumer would take long jobs.
            failed = [] if self._has_answered else posts
            self._disconnect()
            for post in failed:
                self._note_failure(post, error)

    @staticmethod
    def _note_failure(post: Post, error: Exception) -> None:
        post.record(None, None)
        if post.n_failures >= FAILURES_TO_WARN and post.is_wanted():
            warn_once("lookout", post.queue, f"cannot ask for '{marker_of(post.work)}' ({describe(error)}). Until that changes, "
                                             f"this worker takes long jobs of '{post.queue}' too.")

    def _on_short_queue(self, link: Link, work: str, short: Count) -> None:
        """Without the short queue the marker means nothing, and RabbitMQ would log a second refusal."""
        if short.refusal:
            self._on_answer(work, short, None)
        else:
            link.count(marker_of(work), functools.partial(self._on_answer, work, short))

    def _on_answer(self, work: str, short: Count, marker: Count | None) -> None:
        self._asked_at.pop(work, None)
        self._has_answered = True
        with self._lock:
            posts = [post for post in self._listeners if post.work == work]
        for post in posts:
            post.record(short, marker)

    def _disconnect(self) -> None:
        super()._disconnect()
        self._asked_at.clear()
        self._has_answered = False
