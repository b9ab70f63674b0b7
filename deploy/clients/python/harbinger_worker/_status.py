"""What a worker tells the daemon about itself, and when. Pure: the time is an argument, in seconds."""
from __future__ import annotations

import functools
import heapq
import json
import math
from collections.abc import Sequence
from typing import Any

from ._ledger import MAX_PREFETCH, Usage

HEADER = "x-harbinger-worker"
EXPIRATION_MS = "5000"
MAX_BYTES = 3400  # a message's properties must fit into the smallest frame
MAX_JOBS = 32
MAX_MESSAGE_ID_BYTES = 128
LONG_JOB_SECONDS = 1
INTERVAL_SECONDS, REPEAT_SECONDS = 1, 3.5
REST_SECONDS = 10  # without a job; a trickle of jobs therefore keeps its connection
FIRST_RETRY_SECONDS, LAST_RETRY_SECONDS = 5, 600

_compact = functools.partial(json.dumps, separators=(",", ":"))


def encode(name: str, usages: Sequence[Usage], now: float, rests: bool = False) -> str:
    """Adds up the channels of each queue, and leaves out what does not fit. The result is ASCII."""
    head = {"name": name, "rests": True} if rests else {"name": name}
    room = MAX_BYTES - len(_compact({**head, "queues": []}))

    def take_room(value: object) -> bool:
        nonlocal room
        size = len(_compact(value)) + 1
        if size > room:
            return False
        room -= size
        return True

    queues: dict[str, dict[str, Any]] = {}
    for usage in usages:
        entry = queues.setdefault(usage.queue,
                                  {"queue": usage.queue, "consumers": 0, "slots": 0, "prefetch": 0, "busy": 0, "running": []})
        entry["consumers"] += usage.n_twins
        entry["slots"] += usage.slots
        entry["prefetch"] = min(entry["prefetch"] + usage.prefetch, MAX_PREFETCH)
        entry["busy"] += len(usage.jobs)
        if usage.is_only_short:
            entry["only"] = "short"
    for queue, entry in queues.items():
        if 0 < entry["consumers"] == sum(usage.n_short_twins for usage in usages if usage.queue == queue):
            entry["is_short"] = True
    queues = {queue: entry for queue, entry in queues.items() if take_room(entry)}
    long_jobs = [(job, usage.queue) for usage in usages for job in usage.jobs
                 if job.job_id and usage.queue in queues and now - job.began_at >= LONG_JOB_SECONDS]
    for (job_id, began_at, message_id), queue in heapq.nsmallest(MAX_JOBS, long_jobs, key=lambda each: each[0].began_at):
        job = {"id": job_id, "running_ms": int(1000 * (now - began_at))}
        if isinstance(message_id, str) and 0 < len(message_id.encode()) <= MAX_MESSAGE_ID_BYTES:
            job["message_id"] = message_id
        if take_room(job):
            queues[queue]["running"].append(job)
    return _compact({**head, "queues": list(queues.values())})


class Status:
    def __init__(self, name: str) -> None:
        self.is_listed = False  # the latest status has named a queue
        self._name, self._text = name, ""
        self._taken_at = self._sent_at = self._busy_at = -math.inf
        self._retry_pause = 0

    def note_job(self, now: float) -> None:
        self._busy_at = now

    def is_active(self, now: float) -> bool:
        """Whether the worker has had a job so recently that it should stay connected."""
        return now < self._busy_at + REST_SECONDS

    def is_due(self, now: float) -> bool:
        return now >= self._taken_at + (self._retry_pause or INTERVAL_SECONDS)

    def take(self, usages: Sequence[Usage], now: float) -> str | None:
        """Returns the header to send, or None if the daemon needs none."""
        self._taken_at = now
        if any(usage.jobs or usage.is_only_short for usage in usages):  # a new daemon must hear of a short worker soon
            self.note_job(now)
        rests = bool(usages) and not self.is_active(now)
        text = encode(self._name, usages, now, rests)
        if not (usages or self.is_listed) or (text == self._text and (rests or now < self._sent_at + REPEAT_SECONDS)):
            return None
        self.is_listed, self._text, self._sent_at = bool(usages), text, now
        return text

    def back_off(self, now: float) -> None:
        """Each failure leaves lines in RabbitMQ's log, and an idle worker would otherwise add them for ever."""
        self.is_listed, self._text, self._taken_at = False, "", now
        self._retry_pause = min(4 * self._retry_pause or FIRST_RETRY_SECONDS, LAST_RETRY_SECONDS)

    def resume(self) -> None:
        self._retry_pause = 0

    def renew(self) -> None:
        """There is a new twin. The daemon may have forgotten a resting worker while it had none, so even the same text is due."""
        self._text = ""
        self.resume()
