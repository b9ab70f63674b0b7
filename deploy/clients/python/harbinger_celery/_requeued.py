"""Delays the rejection of a task that has overtaken others and is requeued again and again. The module is pure.

Such a task may wait for an older one, which it would keep from running. harbinger_worker/_aside.py has the rule, which all
packages share. The messages are py-amqp's, and times are in seconds.
"""
from __future__ import annotations

import collections
import math
from typing import Any, Callable

from harbinger_worker._aside import TICK_SECONDS, Aside, Entry, Place


class RequeuedTasks:
    """Lives as long as the channel, whose end returns the tasks."""

    def __init__(self) -> None:
        self._asides: dict[str, Aside] = collections.defaultdict(Aside)  # by work queue
        self._candidates: dict[int, tuple[Aside, Place]] = {}  # by delivery tag
        self._ticked_at = -math.inf

    def __len__(self) -> int:
        return sum(len(aside.entries) for aside in self._asides.values())

    def note_arrival(self, work: str, message: Any) -> None:
        """The message must still have Harbinger's priority."""
        aside, headers = self._asides[work], message.headers or {}
        job_id = headers.get("x-harbinger-id")
        place = aside.note_arrival(job_id if isinstance(job_id, str) else None, message.properties.get("priority"),
                                   headers.get("x-harbinger-level"), headers.get("x-harbinger-reason"))
        if place and message.delivery_info.get("redelivered"):
            self._candidates[message.delivery_tag] = aside, place

    def keeps(self, tag: int, requeue: bool, now: float) -> bool:
        """Takes each ack and rejection. Returns whether the task is set aside instead."""
        aside, place = self._candidates.pop(tag, (None, None))
        if not (requeue and aside and place and aside.admits(place)):
            return False
        aside.add(Entry(tag, place, None, now))
        return True

    def take_due(self, has_room: Callable[[str], bool], now: float) -> list[int]:
        """Returns the delivery tags to requeue. `has_room` says whether a work queue could deliver a task."""
        is_tick = now >= self._ticked_at + TICK_SECONDS
        if is_tick:
            self._ticked_at = now
        return [tag for work, aside in self._asides.items() if aside.entries
                for tag in (aside.tick(has_room(work), now) if is_tick else aside.take_due())]
