"""Gives a free process of the prefork pool the task that _turns.py chooses.

Reserved tasks wait in a semaphore, which has no public way to change their order. If its internals are not as expected, the tasks
start in the order of delivery, as they do without this module, and the worker logs one warning.

The chooser serves a worker that starts with two or more of Harbinger's queues. It leaves the turns to RabbitMQ in these cases:

- The multiplier is above 4 or is 0, without HARBINGER_WORKER_PREFETCH=auto. The worker leaves that prefetch alone.
- The multiplier is 1, or 2 with late acks. An overtaken task would wait longer in the worker than that prefetch allows.
- The worker has --autoscale, or a queue with x-single-active-consumer or no_declare. They depend on a prefetch that can change
  while a consumer runs.

RabbitMQ's turns also apply while a queue's next task has no estimate, has a producer's priority, or comes from a queue that
Harbinger does not serve. So they apply in shadow and static mode, and while the daemon is down.

While tasks wait in the worker, it asks for the work queues' lengths once a second, on one more connection. `c` is the worker's
Consumer.
"""
from __future__ import annotations

import collections
import itertools
import time
from typing import Any, Collection

from celery import signals

from ._consumers import may_have_single_consumer
from ._internals import has_late_acks, logger
from ._scout import Census
from ._sharing import Sharing
from ._turns import Turns, estimate, is_overdue

MAX_COMPARED_TASKS = 256  # of those that wait for a process; thousands can, when their ETA has come


def create_chooser(c: Any, intakes: Collection[str], sharing: Sharing) -> Chooser | None:
    """Each queue needs a prefetch of its own, or the long tasks that are held back would fill the worker's. So a consumer that
    cannot be replaced rules the choice out. So does a prefetch that lets no task wait for longer than one other."""
    worker = c.controller
    if not getattr(worker, "harbinger_may_narrow", False) or sum(queue.name in intakes for queue in c.task_consumer.queues) < 2:
        return None
    if not (c.hub and c.pool.uses_semaphore and worker.pool_putlocks) or worker.max_concurrency:
        return None
    depth = c.prefetch_multiplier - has_late_acks(c.app)
    if depth < 2 or any(map(may_have_single_consumer, c.app.amqp.queues.values())):
        return None
    try:
        # With late acks, a prefetch for each queue delivers more short tasks than the turns of a global prefetch would.
        return Chooser(c, depth, rotates=sharing is not Sharing.EACH and has_late_acks(c.app))
    except (AttributeError, TypeError) as error:
        _warn_of_turns(error)
        return None


class Chooser:
    def __init__(self, c: Any, depth: int, rotates: bool) -> None:
        self.c, self.semaphore = c, c.controller.semaphore
        self.depth = depth  # how many tasks the application's prefetch lets wait for each process
        self.rotates = rotates  # whether tasks without an estimate take turns, instead of starting in the order of delivery
        self.rule, self.census = Turns(), Census()
        self.waiting = self.semaphore._waiting
        if not isinstance(self.waiting, collections.deque) or self.semaphore._pop_waiter != self.waiting.popleft:
            raise TypeError("the pool's semaphore is not a plain queue")
        self.semaphore._pop_waiter = self.pop
        signals.task_received.connect(_note_arrival, sender=c, weak=False)

    def count_backlogs(self, queues: dict[str, str]) -> None:
        """An idle worker asks nothing, and closes the connection for it."""
        if self.waiting and queues and self.semaphore._pop_waiter == self.pop:
            self.census.refresh(self.c, queues)
        self.census.rest()

    def pop(self) -> Any:
        try:
            place = self.choose()
        except Exception as error:  # no surprise in Celery's internals may lose a task
            _warn_of_turns(error)
            self.semaphore._pop_waiter, place = self.waiting.popleft, 0
        entry = self.waiting[place]  # the semaphore expects an IndexError if no task waits
        del self.waiting[place]
        return entry

    def choose(self) -> int:
        """Returns the place of the next task. Within a queue, the order stays."""
        places: dict[str, int] = {}
        estimates: dict[str, float | None] = {}
        for place, (_, (request,), _) in enumerate(itertools.islice(self.waiting, MAX_COMPARED_TASKS)):
            delivery = request.message.delivery_info
            queue = delivery.get("harbinger_intake") or delivery["consumer_tag"]
            if queue not in places:
                places[queue] = place
                estimates[queue] = estimate(request.request_dict) if "harbinger_intake" in delivery else None
        known = {queue: seconds for queue, seconds in estimates.items() if seconds is not None}
        if places and len(known) == len(places):
            _, (oldest,), _ = self.waiting[0]
            if is_overdue(time.monotonic() - oldest.harbinger_ready_at, max(known.values()), self.depth):
                return 0
            return places[self.rule.choose(known, self.census.backlogs(), self.c.pool.num_processes)]
        self.rule.forget_empty(places, self.census.backlogs())
        return places[self.rule.rotate(places)] if places and self.rotates else 0


def _note_arrival(request: Any, **_: Any) -> None:
    request.harbinger_ready_at = time.monotonic() + (max(request.eta.timestamp() - time.time(), 0) if request.eta else 0)


def _warn_of_turns(error: Exception) -> None:
    logger.warning("This version of Celery is not recognised (%r), so short tasks do not overtake those of other queues.", error)
