"""Brings a worker back to the proxy after it has fallen back to RabbitMQ.

Celery tries its addresses from the first one whenever it loses its connection, but never leaves a connection that works.
This module adds two things:

- A worker that has just lost the first address waits five seconds for it before it takes tasks from another one. That covers
  a quick restart.
- After that, the worker keeps trying to log in at the first address. When it succeeds, it stops taking tasks, finishes those
  that it has, and reconnects. So the move neither interrupts nor repeats a task.

A long task must not keep the worker's other processes idle. If one still runs HARBINGER_RETURN_TIMEOUT seconds (30) after the
worker has started its last task, the worker stays where it is, and tries again five minutes later.

The worker tries the first address every 2 s, or every 50 s if that address is silent. Celery logs each move as a lost connection,
and an auto-delete queue disappears if the worker was its only consumer. With gevent, which the tests of this module do not cover,
worker_enable_prefetch_count_reduction is turned off to avoid a fault of Celery 5.6.
"""
from __future__ import annotations

import os
import time
from typing import Any, Callable

from celery import bootsteps
from celery.worker import state

from ._internals import POLL_S, end_socket, logger

TIMEOUT_S = float(os.environ.get("HARBINGER_RETURN_TIMEOUT", "30"))
GRACE_S = 5.0
MIN_PAUSE_S, MAX_PAUSE_S = 2.0, 300.0  # before a move; doubles with each, so that a crash loop cannot keep the worker moving
CALM_S = 60.0  # on the first address, after which the pause is short again
LOGIN_TIMEOUT_S = 1.0


class ReturnToFirstAddress(bootsteps.StartStopStep):
    """Celery starts and stops this step with each connection. `c` is the worker's Consumer."""

    requires = ("celery.worker.consumer.tasks:Tasks",)

    def __init__(self, c: Any, **options: Any) -> None:
        super().__init__(c, **options)
        self.pause_s = MIN_PAUSE_S
        self.was_on_first = False
        self.timer: Any = None
        self.watchdog: Any = None
        if c.pool.is_green:
            # After a reconnect, Celery 5.6 restores the prefetch from a task's greenlet. That fails, and can lose the task.
            c.app.conf.worker_enable_prefetch_count_reduction = False

    def start(self, c: Any) -> None:
        if c.pool.is_green:
            self.watchdog = c.timer.call_repeatedly(MIN_PAUSE_S, c.call_soon, (self.watch, c))
        # Each connection falls back by itself, and Harbinger learns the durations from the one for events.
        events = c.event_dispatcher.connection if c.event_dispatcher else None
        had_first = self.was_on_first
        self.was_on_first = _is_at(c.connection, c.app.connection_for_read()) and _is_at(events, c.app.connection_for_write())
        if self.was_on_first:
            self.later(c, CALM_S, self.calm_down)
        elif had_first and _wait_for_first_address(c.app):
            raise ConnectionAbortedError("returning to the first address")  # Celery reconnects; no task has been taken yet
        else:
            self.later(c, self.pause_s, self.probe)

    def stop(self, c: Any) -> None:
        for timer in self.timer, self.watchdog:
            if timer is not None:
                timer.cancel()
        self.timer = self.watchdog = None

    shutdown = stop

    def watch(self, c: Any) -> None:
        """With gevent, if an ack is the first to notice a lost connection, kombu opens a new one that has no consumer."""
        if c.task_consumer.channel.connection is not c.connection.connection:
            end_socket(c)

    def later(self, c: Any, seconds: float, action: Callable[..., None], *arguments: Any) -> None:
        """With gevent or eventlet, timers run in other greenlets. call_soon() leads back to the one that owns the connection."""
        def act() -> None:
            if self.timer is timer:  # otherwise the connection has been replaced meanwhile
                action(c, *arguments)
        timer = self.timer = c.timer.call_after(seconds, c.call_soon, (act,))

    def calm_down(self, _: Any) -> None:
        self.pause_s = MIN_PAUSE_S

    def probe(self, c: Any) -> None:
        began = time.monotonic()
        if not _first_address_answers(c.app):
            # The attempt blocks the worker's event loop. If the address is silent, this keeps that to 2 % of the time.
            self.later(c, max(MIN_PAUSE_S, 50 * (time.monotonic() - began)), self.probe)
            return
        logger.warning("%s answers again. Finishing the tasks at hand, and then reconnecting.", c.app.connection_for_read().host)
        self.pause_s = min(2 * self.pause_s, MAX_PAUSE_S)
        c.task_consumer.cancel()
        self.finish_tasks(c, time.monotonic() + TIMEOUT_S, False)

    def finish_tasks(self, c: Any, deadline: float, was_idle: bool) -> None:
        """Celery sends a late ack a moment after the task has ended, so the worker must be idle at two polls in a row."""
        running = set(state.active_requests)
        waiting = set(state.reserved_requests) - running
        is_idle = not running and not waiting
        if waiting:
            deadline = time.monotonic() + TIMEOUT_S  # no process is idle yet
        if is_idle and was_idle:
            c.task_consumer.channel.close()  # RabbitMQ answers after it has processed the acks
            end_socket(c)
        elif is_idle or time.monotonic() <= deadline:
            self.later(c, POLL_S, self.finish_tasks, deadline, is_idle)
        else:
            logger.warning("Tasks are still running. Staying on %s for %d s.", c.connection.host, MAX_PAUSE_S)
            c.task_consumer.consume()
            self.later(c, MAX_PAUSE_S, self.probe)


def _is_at(connection: Any, fresh: Any) -> bool:
    """A connection that has not been opened yet, `fresh`, has the first address."""
    return connection is None or bool(connection.host == fresh.host)


def _wait_for_first_address(app: Any) -> bool:
    deadline = time.monotonic() + GRACE_S
    while not _first_address_answers(app):
        if time.monotonic() > deadline:
            return False
        state.maybe_shutdown()
        time.sleep(0.5)
    return True


def _first_address_answers(app: Any) -> bool:
    """Logs in, because an open port does not show that the proxy is alive and can reach RabbitMQ."""
    connection = app.connection_for_read(connect_timeout=LOGIN_TIMEOUT_S)
    try:
        connection.ensure_connection(max_retries=0)
        connection.release()
        return True
    except Exception as error:  # no failure of the probe may stop the worker
        logger.debug("%s does not answer: %r", connection.host, error)
        connection.collect()
        return False
