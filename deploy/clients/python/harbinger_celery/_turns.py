"""Chooses the queue whose task a Celery worker's free process gets.

RabbitMQ gives a worker one task of each queue in turn, so short tasks wait for another queue's long ones. This rule gives each
queue the same time instead of the same number of tasks. That alone would starve a queue which needs more than an equal share, and
which gets it from RabbitMQ because its tasks are longer. Two limits prevent that:

- Queues whose tasks are within a factor of two take turns, as they do on RabbitMQ.
- A queue of longer tasks cedes only a budget of time to shorter ones. After that it gets what turns would give it, until it has
  emptied: the shorter queues together may use the time of one task each between two of its own.

The budget is two thirds of this worker's share of the queue's backlog, and at least six of its tasks for each process. So it
grows again when the backlog does. Within it, a queue of longer tasks can wait longer than on plain RabbitMQ.

A task that waits in the worker is unacknowledged, so RabbitMQ's consumer timeout runs. Once the oldest is overdue, it goes first.
It is overdue when it has waited as long as Celery's own prefetch could have kept it there, or for 5 s if that is longer. With
Celery's defaults that is the time of three of the longest tasks. So a flood does not bring it closer to the consumer timeout.

The rule is pure: it has no clock, socket or file. Times are estimates in seconds. `harbinger gain` replays it with a copy,
src/core/gain/turns.c, so change both together.
"""
import re
from typing import Any, Collection, Mapping, Optional

SIMILAR = 2  # tasks are similar if the longer one takes at most this many times as long
BUDGET_OF_BACKLOG = 2 / 3
MIN_BUDGET_TASKS = 6  # for each process
MIN_OVERDUE_S = 5.0  # far below any consumer timeout
_ID_WITH_ESTIMATE = re.compile(r"[0-9a-f]+-[0-9a-f]+-[0-9a-f]+-([0-9a-f]{1,16})(?:/|$)")  # the last number, in microseconds
_NOT_BY_ESTIMATE = ("shadow", "static", "producer_priority")


def estimate(headers: Mapping[str, Any]) -> Optional[float]:
    """Returns a task's expected duration, or None if Harbinger has no estimate or does not order the task by it."""
    match = _ID_WITH_ESTIMATE.match(str(headers.get("x-harbinger-id")))
    if not match or headers.get("x-harbinger-reason") in _NOT_BY_ESTIMATE:
        return None
    return max(int(match[1], 16), 1) / 1e6


def is_overdue(waited: float, longest: float, depth: int) -> bool:
    """With the application's own prefetch, a task waits while each process runs up to `depth` others. The last of those is left
    out here, because an overdue task must still wait for a process."""
    return waited > max((depth - 1) * longest, MIN_OVERDUE_S)


class Turns:
    """The accounts of one worker's queues. Each starts again when its queue has been empty."""

    def __init__(self) -> None:
        self._had: dict[str, float] = {}  # the time of the queue's own tasks
        self._ceded: dict[str, float] = {}  # the time that much shorter tasks have had beyond their turns, while the queue waited
        self._recent: list[str] = []  # the waiting queues that have had a turn, the latest one last

    def forget_empty(self, waiting: Collection[str], backlogs: Mapping[str, float]) -> None:
        """A queue is empty if none of its tasks waits in the worker or in RabbitMQ."""
        for queue in list(self._had):
            if queue not in waiting and not backlogs.get(queue):
                del self._had[queue], self._ceded[queue]

    def choose(self, heads: Mapping[str, float], backlogs: Mapping[str, float], processes: int) -> str:
        """`heads` has the estimate of each queue's first task in the worker, in the order of delivery, and must not be empty.
        `backlogs` has this worker's share of the tasks that wait in RabbitMQ, where that is known."""
        self.forget_empty(heads, backlogs)
        had = {queue: self._had.get(queue, 0.0) for queue in heads}
        for queue, cost in heads.items():
            self._had[queue] = min(had[queue], *(had[other] + _lead(cost, theirs, processes) for other, theirs in heads.items()))
            self._ceded.setdefault(queue, 0.0)

        best = heads[min(heads, key=lambda queue: self._had[queue] + heads[queue])]
        claims = [cost for queue, cost in heads.items()
                  if cost > SIMILAR * best and self._ceded[queue] >= cost * _budget(backlogs.get(queue, 0), processes)]
        if claims:
            # A similar queue cedes nothing to a claimant, so it would never get a claim of its own.
            chosen = self._take_turn([queue for queue, cost in heads.items()
                                      if any(claim / SIMILAR <= cost <= SIMILAR * claim for claim in claims)], heads)
        else:
            chosen = self._take_turn([queue for queue, cost in heads.items() if best <= cost <= SIMILAR * best], heads)

        self._had[chosen] += heads[chosen]
        for queue, cost in heads.items():
            if cost > SIMILAR * heads[chosen]:
                self._ceded[queue] += heads[chosen]
        their_turns = sum(cost for cost in heads.values() if heads[chosen] > SIMILAR * cost)
        self._ceded[chosen] = max(self._ceded[chosen] - their_turns, 0.0)
        return chosen

    def rotate(self, waiting: Collection[str]) -> str:
        """Returns the queue whose turn it would be on RabbitMQ."""
        return self._take_turn(waiting, waiting)

    def _take_turn(self, candidates: Collection[str], waiting: Collection[str]) -> str:
        chosen = min(candidates, key=lambda queue: self._recent.index(queue) if queue in self._recent else -1)
        self._recent = [*(queue for queue in self._recent if queue in waiting and queue != chosen), chosen]
        return chosen


def _lead(cost: float, theirs: float, processes: int) -> float:
    """How much more time than another queue a queue is held to have had. The other's account starts at 0 whenever it has been
    empty, so without this bound a busy queue would wait behind each of its bursts. Only much shorter tasks may pass like that."""
    return MIN_BUDGET_TASKS * processes * cost if cost > SIMILAR * theirs else theirs


def _budget(backlog: float, processes: int) -> float:
    """How much time a queue may cede, as a number of its own tasks."""
    return max(BUDGET_OF_BACKLOG * backlog, MIN_BUDGET_TASKS * processes)
