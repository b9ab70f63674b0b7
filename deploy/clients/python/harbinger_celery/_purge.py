"""Makes Celery's purges empty the work queues too.

`celery purge`, `celery worker --purge` and app.control.purge() also empty the work queue and the short queue of each queue that
they purge, and count their tasks. If one is forbidden or down, they warn and go on. The purging process must know the work
queues: Celery's command line gets them from HARBINGER_WORKER_QUEUES, and an application can call use_work_queue().
"""
from __future__ import annotations

import contextvars
import functools
import time
import warnings
from typing import Any

import amqp.exceptions
import click
import kombu.transport.pyamqp
from celery.app.control import Control
from harbinger_worker._role import short_queue_of

from ._internals import POLL_S, PURGE_INTERNALS, missing_internals
from ._pairs import MAX_NAME_BYTES, work_queues_of
from ._scout import says_missing

MAX_PURGE_ROUNDS = 10  # a busy producer never lets the work queue stay empty

_purging_app: contextvars.ContextVar[Any] = contextvars.ContextVar("purging_app", default=None)  # during app.control.purge()


@functools.lru_cache(maxsize=None)  # once
def extend_purges() -> None:
    """Celery has no hook for a purge, and its command and its API have only the channel's method in common. Wrapping that leaves
    the choice of queues, the prompt and the total to Celery. Other callers of the method purge only the queue that they name."""
    if missing_internals(PURGE_INTERNALS):
        warnings.warn("This version of Celery is not recognised, so a purge misses Harbinger's work queues.", RuntimeWarning)
        return
    purge_app, purge_queue = Control.purge, kombu.transport.pyamqp.Channel.queue_purge

    @functools.wraps(purge_app)
    def purge(control: Any, *arguments: Any, **options: Any) -> Any:
        token = _purging_app.set(control.app)
        try:
            return purge_app(control, *arguments, **options)
        finally:
            _purging_app.reset(token)

    @functools.wraps(purge_queue)
    def queue_purge(channel: Any, queue: str = "", *arguments: Any, **options: Any) -> Any:
        count = purge_queue(channel, queue, *arguments, **options)  # first, because the intake would refill the work queue
        app = _purging_app.get() or _app_of_purge_command()
        if app is None or queue not in work_queues_of(app):
            return count
        work = work_queues_of(app)[queue]
        # The short queue comes first, because the daemon can move its tasks to the work queue.
        return (count or 0) + _purge_short_queue(channel.connection, work) + _purge_work_queue(channel.connection, work)

    Control.purge = Control.discard_all = purge
    kombu.transport.pyamqp.Channel.queue_purge = queue_purge


def _app_of_purge_command() -> Any:
    context = click.get_current_context(silent=True)
    return context.obj.app if context and getattr(context.command.callback, "__module__", None) == "celery.bin.purge" else None


def _purge_short_queue(connection: Any, work: str) -> int:
    """Most set-ups have no short queue, and need no permission for it. So it may be forbidden to ask, without a warning."""
    short = short_queue_of(work)
    if len(short.encode()) > MAX_NAME_BYTES:
        return 0
    with connection.channel() as channel:
        try:
            channel.queue_declare(short, passive=True)
        except amqp.exceptions.ChannelError as error:
            if isinstance(error, amqp.exceptions.AccessRefused) or says_missing(error):
                return 0
    return _purge_work_queue(connection, short)


def _purge_work_queue(connection: Any, work: str) -> int:
    """The tasks that the daemon is forwarding are in neither queue, so the purge is repeated until it finds no more."""
    total = 0
    with connection.channel() as channel:  # a refusal closes the channel
        try:
            total = channel.queue_purge(work)
            for _ in range(MAX_PURGE_ROUNDS):
                time.sleep(POLL_S)
                late = channel.queue_purge(work)
                if not late:
                    break
                total += late
        except amqp.exceptions.ChannelError as error:
            if not says_missing(error):  # `celery purge` does not set logging up
                warnings.warn(f"The tasks in Harbinger's work queue '{work}' were not purged: {error}", RuntimeWarning)
    return total
