"""Sets a Celery worker up for Harbinger, with either backend. It comes with the package harbinger-worker.

With the sidecar, install the wheel and set HARBINGER_WORKER_QUEUES=celery. Without the variable, add one line to the
application:

    import harbinger_celery; harbinger_celery.use_work_queue(app, queue=["celery"])

With the proxy, the application needs no change. The module brings a worker back after it has fallen back to RabbitMQ:

    celery -A APP -b 'amqp://HARBINGER:5673;amqp://RABBITMQ:5672' worker -E -I harbinger_celery

The package keeps the four promises of the worker contract (CONTRACT.md). Each of its modules explains one part:

    _worker.py                 what changes when a worker starts, and when the prefetch is left alone
    _work_queues.py            consuming a work queue beside its intake
    _short.py, _link.py        the short worker, with HARBINGER_WORKER_ONLY=short
    _deliveries.py             giving a task back what its producer sent
    _prefetch.py, _window.py   the size of the prefetch
    _sharing.py                whether the prefetch is global
    _consumers.py              changing the prefetch, and tasks with an ETA
    _rate_limits.py            tasks that wait for a rate limit
    _requeued.py               tasks that are requeued again and again
    _chooser.py, _turns.py     sharing a worker's time between its queues
    _events.py                 the worker's status
    _discretion.py             events without a task's data
    _purge.py                  purges
    _return.py                 the return to the proxy
"""
# mypy: allow-untyped-decorators
from __future__ import annotations

import warnings
from typing import Any, Iterable

from celery import signals

from ._internals import WORKER_INTERNALS, missing_internals, uses_amqp
from ._pairs import WORK_PREFIX, add_pair, _everywhere, work_queues_of
from ._purge import extend_purges
from ._return import ReturnToFirstAddress
from ._worker import ConsumeWorkQueues, prepare_for_work_queues

__all__ = ["use_work_queue", "use_work_queues_everywhere"]


def use_work_queue(app: Any, queue: str | Iterable[str] = "celery", work: str | None = None) -> None:
    """Makes each worker that consumes `queue` consume Harbinger's work queue too, and Celery's purges empty both.

    Producers are not affected, and neither is a worker whose broker is not RabbitMQ.

    Call it with a list of queues, or once for each. A work queue is named harbinger.work.QUEUE, as the daemon names it. For a
    list, `work` replaces the prefix harbinger.work. For a single name, `work` is the work queue's full name.
    """
    names = [queue] if isinstance(queue, str) else list(queue)
    prefix = WORK_PREFIX if work is None else work
    if not names or not all(isinstance(name, str) and name for name in (*names, prefix)):
        raise ValueError(f"use_work_queue: queue and work must be names of queues, not {queue!r} and {work!r}")
    pairs = dict(getattr(app, "harbinger_work_queues", {}))
    for name in names:
        add_pair(pairs, name, work if work and isinstance(queue, str) else f"{prefix}.{name}")
    app.harbinger_work_queues = pairs
    extend_purges()


def use_work_queues_everywhere(pairs: dict[str, str]) -> None:
    """Like use_work_queue(), for whichever application starts a worker or purges in this process.

    `pairs` maps each queue to the full name of its work queue. An application's own call wins where the two disagree.
    """
    checked = dict(_everywhere)
    for queue, work in pairs.items():
        if not all(isinstance(name, str) and name for name in (queue, work)):
            raise ValueError(f"use_work_queues_everywhere: {queue!r} and {work!r} must be names of queues")
        add_pair(checked, queue, work)
    _everywhere.update(checked)
    if _everywhere:
        extend_purges()


@signals.worker_init.connect
def _install(sender: Any, **_: Any) -> None:
    missing = missing_internals(WORKER_INTERNALS)
    if missing:
        # Celery has not set logging up yet.
        warnings.warn(f"This version of Celery is not recognised (it lacks {', '.join(missing)}), so Harbinger leaves the "
                      "worker alone, and the sidecar does not order its tasks.", RuntimeWarning)
    elif work_queues_of(sender.app):
        sender.app.steps["consumer"].add(ConsumeWorkQueues)
        if uses_amqp(sender.app):
            prepare_for_work_queues(sender)
    elif uses_amqp(sender.app):
        sender.app.steps["consumer"].add(ReturnToFirstAddress)
