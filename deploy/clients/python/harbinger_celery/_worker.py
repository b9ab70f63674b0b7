"""Sets a worker up for the sidecar, and connects the other modules with its life cycle.

A worker that consumes one of Harbinger's queues from its start sends task events, and narrows its prefetch. A queue
that it gets later, by add_consumer, gets its work queue but causes neither change.

A worker_prefetch_multiplier above Celery's default, or of 0, is the application's choice. It stays as it is, and `harbinger gain`
names it if it costs the gain. With HARBINGER_WORKER_PREFETCH=auto it becomes the upper limit instead, and 0 becomes 16.

task_acks_late is never changed, because it decides whether a killed worker's tasks run again. An idle worker has the same
connections and heartbeats as with Celery's defaults. With another broker, such as Redis or memory://, the worker logs one warning
and runs unchanged.
"""
from __future__ import annotations

import functools
import os
import warnings
from typing import Any, Callable, Iterable

from celery import bootsteps
from harbinger_worker._libraries import is_only_short
from harbinger_worker._role import short_queue_of

from ._chooser import create_chooser
from ._discretion import hide_task_data, turn_events_on
from ._events import add_status, start_events
from ._internals import defer_shutdown, end_socket, is_4_3_or_later, is_short_worker, logger, reconnect_after_timeouts, uses_amqp
from ._pairs import _everywhere, work_queues_of
from ._prefetch import Prefetch
from ._sharing import Sharing, find_sharing
from ._work_queues import WorkQueues

DEFAULT_PREFETCH_MULTIPLIER = 4  # Celery's
MAX_PREFETCH_MULTIPLIER = 16


def prepare_for_work_queues(worker: Any) -> None:
    """Changes the worker and not app.conf, so it does not matter how and when the application loads its settings."""
    worker.harbinger_is_short = is_only_short()
    queues, multiplier = worker.app.amqp.queues, worker.prefetch_multiplier
    works = [work for intake, work in work_queues_of(worker.app).items() if intake in queues.consume_from]
    if not works:
        return
    for work in *works, *map(short_queue_of, works):
        queues.consume_from.pop(work, None)  # if task_queues or -Q name it too
        queues.pop(work, None)
    turn_events_on(worker)  # Harbinger learns the durations from them
    if 0 < multiplier <= DEFAULT_PREFETCH_MULTIPLIER or os.environ.get("HARBINGER_WORKER_PREFETCH", "").strip() == "auto":
        worker.harbinger_may_narrow = True
        worker.prefetch_multiplier = multiplier or MAX_PREFETCH_MULTIPLIER  # 0 means no limit
    elif not 0 < multiplier <= MAX_PREFETCH_MULTIPLIER:
        warnings.warn(f"worker_prefetch_multiplier is {multiplier}, and prefetched tasks cannot be reordered. "
                      "Leave it at its default.", RuntimeWarning)


class ConsumeWorkQueues(bootsteps.StartStopStep):
    """Celery starts and stops this step with each connection. `c` is the worker's Consumer."""

    requires = ("celery.worker.consumer.tasks:Tasks",)

    def __init__(self, c: Any, **options: Any) -> None:
        super().__init__(c, **options)
        self.pairs = work_queues_of(c.app)
        self.work_queues: WorkQueues | None = None  # from the first connection on

    def include_if(self, c: Any) -> bool:
        if uses_amqp(c.app):
            return True
        logger.warning("The broker is not RabbitMQ, so Harbinger does not order the tasks in %s.",
                       ", ".join(map(repr, self.pairs)))
        return False

    def create(self, c: Any) -> None:
        """This step starts too late to change the events' connection, because the first heartbeat can precede it."""
        def start(as_usual: Callable[[Any], None], c: Any) -> None:
            start_events(as_usual, c)
            hide_task_data(c)

        for step in c.steps:
            if step.name == "celery.worker.consumer.events.Events":
                step.start = functools.partial(start, step.start)

    def set_up(self, c: Any, sharing: Sharing) -> WorkQueues:
        def reconnect() -> None:
            self.stop(c)
            end_socket(c)

        _warn_if_unlisted([queue.name for queue in c.task_consumer.queues], self.pairs)
        _warn_if_unheard(c)
        chooser = create_chooser(c, self.pairs, sharing)
        return WorkQueues(c, Prefetch(c, chooser is not None, reconnect), chooser, reconnect)

    def start(self, c: Any) -> None:
        defer_shutdown()
        sharing = find_sharing(c)
        queues = self.work_queues = self.work_queues or self.set_up(c, sharing)
        if is_4_3_or_later(c):
            reconnect_after_timeouts(c.task_consumer.channel)
        queues.prefetch.start(sharing)
        queues.start(c)
        if c.event_dispatcher:  # each connection has a new one
            add_status(c, self.pairs, queues.prefetch.most_held, queues.chooser is not None,
                       queues.is_short if is_short_worker(c) else None)

    def stop(self, c: Any) -> None:
        if self.work_queues:
            self.work_queues.stop()
            self.work_queues.prefetch.stop()

    shutdown = stop


def _warn_if_unheard(c: Any) -> None:
    if is_short_worker(c) and not any(step.name == "celery.worker.consumer.heart.Heart" for step in c.steps):
        logger.warning("HARBINGER_WORKER_ONLY is short, but Harbinger hears of that only in a worker's heartbeats. "
                       "Start this worker without the option --without-heartbeat.")


def _warn_if_unlisted(consumed: list[str], listed: Iterable[str]) -> None:
    """An application's own line serves all of its workers, so only the variable can be wrong for one of them."""
    if _everywhere and set(consumed).isdisjoint(listed):
        logger.warning("This worker consumes %s, but HARBINGER_WORKER_QUEUES lists %s, so Harbinger does not order its tasks.",
                       ", ".join(map(repr, consumed)), ", ".join(map(repr, _everywhere)))
