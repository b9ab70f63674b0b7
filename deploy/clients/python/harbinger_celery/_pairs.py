"""Which work queue belongs to each of an application's queues, its intakes. The module is pure."""
from __future__ import annotations

from typing import Any

MAX_NAME_BYTES = 255
WORK_PREFIX = "harbinger.work"  # the daemon's default

_everywhere: dict[str, str] = {}  # from use_work_queues_everywhere(); harbinger_worker knows it by this name


def add_pair(pairs: dict[str, str], queue: str, work: str) -> None:
    if len(work.encode()) > MAX_NAME_BYTES:
        raise ValueError(f"use_work_queue: '{work}' is too long for a queue. Use the call that `harbinger init` prints.")
    if pairs.setdefault(queue, work) != work:
        raise ValueError(f"use_work_queue: queue '{queue}' already has the work queue '{pairs[queue]}'. Remove one call.")
    if work in pairs or queue in pairs.values() or list(pairs.values()).count(work) > 1:
        raise ValueError(f"use_work_queue: '{work}' cannot be the work queue of '{queue}', because each queue needs its "
                         "own. Name the application's queue in `queue`, and the daemon's work.queue for it in `work`.")


def work_queues_of(app: Any) -> dict[str, str]:
    """Maps each of the application's queues, an intake, to its work queue."""
    own: dict[str, str] = getattr(app, "harbinger_work_queues", {})
    taken = {*own, *own.values()}
    return {**own, **{queue: work for queue, work in _everywhere.items() if taken.isdisjoint((queue, work))}}
