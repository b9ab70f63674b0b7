"""Whether a short worker takes only short jobs at present (CONTRACT.md, rule 13). Pure: the time is an argument, in seconds."""
from __future__ import annotations

import math

_FRESH_SECONDS = 5
_DRAIN_SECONDS = 30
_PAUSE_SECONDS = 10  # between two drains, so that a daemon can move the jobs of a sick worker


def short_queue_of(work: str) -> str:
    return f"{work}.only-short"


def marker_of(work: str) -> str:
    return f"{work}.only-short.open"


class Role:
    """One thread may note the answers while another uses the rest."""

    def __init__(self) -> None:
        self._open_until = self._has_jobs_until = self._pause_end = -math.inf
        self._drain_end = math.inf

    def note_answer(self, is_open: bool, n_ready: int | None, now: float) -> None:
        """`is_open` says whether the marker has a consumer. `n_ready` is None if RabbitMQ has refused the short queue."""
        if is_open and n_ready is not None:
            self._open_until = now + _FRESH_SECONDS
        self._has_jobs_until = now + _FRESH_SECONDS if n_ready else -math.inf

    def forget_answers(self) -> None:
        self._open_until = self._has_jobs_until = -math.inf

    def is_short(self, now: float) -> bool:
        """A drain and its pause begin at the call that first sees them, so call it often."""
        if now <= self._open_until:
            self._drain_end, self._pause_end = math.inf, -math.inf
            return True
        if now >= self._drain_end:
            self._pause_end = now + _PAUSE_SECONDS
        drains = self._pause_end <= now <= self._has_jobs_until
        self._drain_end = min(self._drain_end, now + _DRAIN_SECONDS) if drains else math.inf
        return drains
