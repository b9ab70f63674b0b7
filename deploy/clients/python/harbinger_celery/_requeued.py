"""Sets requeued tasks aside (CONTRACT.md, rule 12). harbinger_worker/_aside.py decides.

The messages are py-amqp's, times are in seconds, and `c` is the worker's Consumer.
"""
from __future__ import annotations

import collections
import math
from typing import Any

import amqp.spec
from harbinger_worker._aside import Aside, Candidate, Delivery

from ._scout import Census


def send_return(channel: Any, is_rejection: bool, tag: int, requeue: bool) -> None:
    """py-amqp has only basic.reject, which RabbitMQ 4.3 counts as a failed delivery."""
    if is_rejection:
        type(channel).basic_reject(channel, tag, requeue)
    else:
        channel.send_method(amqp.spec.Basic.Nack, "Lbb", (tag, False, requeue))


class RequeuedTasks:
    """Lives as long as the channel, whose end returns the tasks. The census outlives it, so that its connection gets closed."""

    def __init__(self, census: Census) -> None:
        self._census = census
        self._asides: dict[str, Aside] = collections.defaultdict(Aside)  # by work queue
        self._candidates: dict[int, tuple[Aside, Candidate]] = {}  # by delivery tag
        self._counted: list[str] = []  # the work queues that the census is asking for

    def __len__(self) -> int:
        return sum(map(len, self._asides.values()))

    def count(self, consumer_tag: str) -> int:
        return sum(aside.count(consumer_tag) for aside in self._asides.values())

    def note_arrival(self, work: str, message: Any, now: float, is_short: bool) -> None:
        """The message must still have Harbinger's priority."""
        aside, info = self._asides[work], message.delivery_info
        job = aside.note_arrival(Delivery(message.delivery_tag, info["consumer_tag"], bool(info.get("redelivered")),
                                          message.properties.get("priority") or 0, message.headers or {}, is_short), now)
        if job:
            self._candidates[job.tag] = aside, job

    def skips(self, tag: int, now: float) -> bool:
        """Takes each delivery. Returns whether the task is set aside instead of running."""
        aside, job = self._candidates.get(tag, (None, None))
        if aside is None or job is None or not aside.add_unseen(job, now):
            return False
        del self._candidates[tag]
        return True

    def keeps(self, tag: int, requeue: bool, now: float) -> bool:
        """Takes each ack and rejection. Returns whether the task is set aside instead."""
        aside, job = self._candidates.pop(tag, (None, None))
        if aside is None or job is None or not (requeue and aside.admits(job)):
            return False
        aside.add_failed(job, now, is_rejection=True)
        return True

    def take_due(self, c: Any, now: float) -> dict[int, bool]:
        """Returns the delivery tags to requeue, and whether with basic.reject. Call it often while there are tasks, and otherwise
        now and then."""
        if not self._census.is_busy():
            self._end_counts(now)
        tags = {tag: True for aside in self._asides.values() for tag in aside.take_rejections()}
        tags.update((tag, False) for aside in self._asides.values() for tag in aside.take_due(now))
        if not (self._counted or self._census.is_busy()):
            self._begin_counts(c, now)
        return tags

    def _end_counts(self, now: float) -> None:
        backlogs = self._census.backlogs() if self._census.has_answer else {}
        for work in self._counted:
            self._asides[work].end_count(backlogs.get(work, math.inf), now)
        self._counted = []

    def _begin_counts(self, c: Any, now: float) -> None:
        self._counted = [work for work, aside in self._asides.items() if aside.begin_count(now)]
        if self._counted:
            self._census.refresh(c, {work: work for work in self._counted})
        self._census.rest()
