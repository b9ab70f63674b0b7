"""When one consumer of a short worker changes its role (CONTRACT.md, rule 13), for every Python library and for Celery.

_role.py says which role the consumer should have. This module adds the probes that a change needs. It runs on the consumer's
thread, and sends nothing there. The caller makes the change, and keeps this order, so that the intake never has more workers
than the work queue: it leaves the intake before it moves the twin, and moves the twin back before it rejoins the intake.
"""
from __future__ import annotations

import math
from collections.abc import Callable
from typing import NamedTuple

from . import _rules
from ._log import warn_once
from ._lookout import Lookout, Post, warn_forbidden
from ._prober import Prober, Watch
from ._role import marker_of, short_queue_of
from ._service import Origin
from ._settings import MAX_NAME_BYTES

PATIENCE_SECONDS = 2  # with a question or a probe, after which the consumer goes on as an ordinary one


class Contact(NamedTuple):
    """How other threads reach the consumer. The functions must not keep a connection alive that the application has dropped."""
    origin: Origin
    is_wanted: Callable[[], bool]
    on_news: Callable[[], object]
    probe_in_place: Callable[[str, Callable[[int], None]], object]


def can_be_short(queue: str, work: str) -> bool:
    fits = len(marker_of(work).encode()) <= MAX_NAME_BYTES
    if not fits:
        warn_once("long", queue, f"'{marker_of(work)}' is too long for a queue, so this worker takes long jobs of '{queue}' too. "
                                 "Give the work queue a shorter name.")
    return fits


class Shift:
    def __init__(self, queue: str, work: str, contact: Contact, now: float) -> None:
        self.queue, self.short = queue, short_queue_of(work)
        self.is_short = False  # the twin belongs on the short queue
        self.has_left = False  # RabbitMQ has no consumer of the intake; that lasts a little longer
        self.delays_twin = True  # a new consumer's first twin would take a long job from a backlog
        self._contact = contact
        self._post = Post(queue, work, contact.is_wanted, contact.on_news)
        self._watches: dict[str, Watch] = {}
        self._began_at, self._ended_at = now, math.inf
        self._doubts = 0

    def start(self) -> None:
        """Call it again if the contact has been unwanted for a while."""
        self._watches.clear()
        Lookout.shared(self._contact.origin).add(self._contact.origin, self._post)

    def follow_role(self, may_leave: bool, now: float) -> bool:
        """Updates the attributes. Returns whether the caller must now leave the intake, and move the twin to the short queue."""
        has_answer = self._post.has_answer  # before the role, because the first answer may come in between
        is_wanted = self._post.role.is_short(now)
        if self.is_short and not is_wanted:
            self.is_short, self._ended_at = False, now
        if not (is_wanted and may_leave) or self.has_left:
            self.end_watch("entry")
            self.delays_twin &= not has_answer and now < self._began_at + PATIENCE_SECONDS
            return False
        entry = self.watch("entry", self.short, self._doubts)
        if entry.code == _rules.FORBIDDEN:
            warn_forbidden(self.queue, self.short)
        if not entry.is_usable:
            self.delays_twin &= not entry.has_failed and now < entry.began_at + PATIENCE_SECONDS
            return False
        self.end_watch("entry")
        self.is_short, self.has_left, self.delays_twin, self._doubts = True, True, False, 0
        return True

    def lose_twin(self, now: float) -> None:
        """RabbitMQ has cancelled the twin of the short queue. If that is being deleted, it can still pass a probe."""
        self._post.role.forget_answers()
        self._doubts = _rules.DOUBTED_PROBES
        if self.is_short:
            self.is_short, self._ended_at = False, now

    @property
    def is_returning(self) -> bool:
        return self.has_left and not self.is_short

    def is_late(self, now: float) -> bool:
        """Whether a returning consumer has waited long enough for its twin."""
        return now >= self._ended_at + PATIENCE_SECONDS

    def finds_intake(self) -> bool:
        """RabbitMQ tells only consumers that a queue is deleted, and a subscription to a missing one would close the channel.

        A forbidden probe shows nothing, because on some versions it needs more permissions than a consumer does.
        """
        return self.watch("return", self.queue).code in (_rules.USABLE, _rules.FORBIDDEN)

    @property
    def has_lost_intake(self) -> bool:
        """Whether the probe of finds_intake() has shown that the queue is gone."""
        return "return" in self._watches and self._watches["return"].code == _rules.MISSING

    def rejoin(self) -> None:
        """The caller is about to consume the intake again."""
        self.end_watch("return")
        self.is_short = self.has_left = False

    def watch(self, purpose: str, queue: str, doubts: int = 0) -> Watch:
        """Returns the probes for this purpose. The first call starts them, and they go on until end_watch()."""
        def is_wanted() -> bool:
            return watches.get(purpose) is watch and contact.is_wanted()

        def probe_in_place() -> None:
            contact.probe_in_place(queue, watch.answer)

        contact, watches = self._contact, self._watches
        if purpose in watches:
            return watches[purpose]
        watch: Watch = Watch(self.queue, queue, is_wanted, contact.on_news, probe_in_place)
        watch.doubts, watch.warns = doubts, False
        watches[purpose] = watch
        Prober.shared(contact.origin).add(contact.origin, watch)
        return watch

    def end_watch(self, purpose: str) -> None:
        self._watches.pop(purpose, None)
