"""Sets aside the tasks that have overtaken others, and then wait for their rate limit.

Harbinger sends short tasks first, even if they have a rate limit. They would fill the prefetch, and slots would idle while the
tasks that plain RabbitMQ delivers meanwhile wait behind them.

A rate limit changes nothing until a task has to wait NOTICEABLE_S for it. The worker then goes back to Celery's own prefetch. If
slots still idle, a worker that has also run other tasks sets the limited ones aside and takes more: at most as many as the limit
lets it start in three minutes, and at most 1,000. A worker that joins later does not get those. Beyond these bounds, longer tasks
can wait beside idle slots, and only a queue and workers of their own for the limited tasks help.

`c` is the worker's Consumer.
"""
from __future__ import annotations

from typing import Any, Callable, Iterable

from celery.worker import state

MAX_LIMITED_S, MAX_LIMITED_TASKS = 180.0, 1000
NOTICEABLE_S = 0.1


def room_for_limited(buckets: Iterable[tuple[int, float]]) -> int:
    """Of the tasks that wait for a rate limit, how many need not count against the prefetch. Each bucket is its number of tasks
    and its rate per second. The bound keeps them from RabbitMQ's consumer timeout, and leaves a long backlog to other workers."""
    return min(sum(min(waiting, int(rate * MAX_LIMITED_S)) for waiting, rate in buckets), MAX_LIMITED_TASKS)


def is_reached(bucket: Any) -> bool:
    """Two tasks that arrive together meet even a generous limit, but only for a moment."""
    return bool(len(bucket.contents) >= max(NOTICEABLE_S * bucket.fill_rate, 1))


class LimitedTasks:
    """A view of the worker's buckets at one moment. The command rate_limit can change them at any time."""

    def __init__(self, c: Any) -> None:
        buckets = {name: bucket for name, bucket in c.task_buckets.items() if bucket and bucket.contents}
        self.requests = [request for bucket in buckets.values() for request, _ in list(bucket.contents)]
        self.room = room_for_limited((len(bucket.contents), bucket.fill_rate) for bucket in buckets.values())
        self.is_reached = any(map(is_reached, buckets.values()))
        # A worker that has never run another task gains nothing from taking more.
        self.block_others = (any(_may_have_overtaken(request.request_dict) for request in self.requests)
                             and any(name not in buckets for name in list(state.total_count))
                             and len(self.requests) - self.room < c.initial_prefetch_count)


def _may_have_overtaken(headers: dict[str, Any]) -> bool:
    return "x-harbinger-id" in headers and headers.get("x-harbinger-reason") != "shadow"


def limit_with_one_timer(limit: Callable[..., None], request: Any, bucket: Any, tokens: int) -> None:
    """Celery starts a repeating timer for each task in a bucket, and its loop sleeps for a second whenever ten timers are due at
    once. A fuller bucket would therefore empty more slowly. The first task's timer serves them all."""
    if bucket.contents:
        bucket.add((request, tokens))
    else:
        limit(request, bucket, tokens)
