"""Adds the worker's status to its heartbeats, and keeps its events from blocking it. `c` is the worker's Consumer.

The status (docs/protocol.md, "Worker status") is the heartbeat's field `harbinger`. A worker of several queues appears in each
with all its slots, and a task only in its own queue. The daemon then shows the worker's slots and tasks, also after its own
restart. It drops the worker after 15 s of silence, or after three heartbeats if that is longer. It knows less of other workers:

- A worker without this status appears after its first task, and its slots are the most tasks that a heartbeat has counted. Only
  the tasks that this daemon remembers are listed. If the worker also runs others, none is called overdue. The number of running
  tasks stays an estimate, which is too high if queues share the worker.
- A worker with --without-heartbeat is not listed, and counts as an unlisted consumer.
- The solo pool sends nothing during a task. So its tasks are not listed, and a long one takes the worker off the list.

Events are published without confirms, whereas confirm_publish still applies to tasks and results.
"""
from __future__ import annotations

import collections
import time
from typing import Any, Callable, Iterable

from celery import concurrency
from celery.worker import state

from ._internals import logger, pool_size

MAX_LISTED_TASKS = 32  # the running tasks that a heartbeat names


def add_status(c: Any, intakes: Iterable[str], prefetch: Callable[[], int], shares_time: bool,
               is_short: Callable[[str], bool] | None = None) -> None:
    """Celery's heartbeat names neither the queues nor the pool's size. A status in it needs no connection or permission.

    Only a short worker has `is_short`, which says whether it has the short role for an intake.
    """
    def send(type: str, *arguments: Any, **fields: Any) -> Any:
        if type == "worker-heartbeat":
            try:
                fields["harbinger"] = _worker_status(c, intakes, prefetch(), shares_time, is_short)
            except Exception as error:  # a pool's threads can change the set of tasks meanwhile
                logger.debug("This heartbeat has no status: %r", error)
        return as_usual(type, *arguments, **fields)

    as_usual, c.event_dispatcher.send = c.event_dispatcher.send, send


def _worker_status(c: Any, intakes: Iterable[str], prefetch: int, shares_time: bool,
                   is_short: Callable[[str], bool] | None) -> dict[str, Any]:
    """What the daemon shows of this worker. All queues share the pool, so each of them is told all of its slots."""
    tasks = [(request.message.delivery_info.get("harbinger_intake"), request)
             for request in sorted(state.active_requests, key=lambda request: request.time_start)]
    busy = collections.Counter(intake for intake, _ in tasks)
    entries: dict[str, dict[str, Any]] = {
        intake: {"queue": intake, "slots": pool_size(c), "prefetch": prefetch, "running": []}
        for intake in intakes if busy[intake] or c.task_consumer.consuming_from(intake)}
    if not isinstance(c.pool, concurrency.get_implementation("solo")):  # whose heartbeats all fall between its tasks
        for intake, entry in entries.items():
            entry["busy"] = busy[intake]
    if shares_time:
        for entry in entries.values():
            entry["shares_time"] = True
    if is_short:
        for intake, entry in entries.items():
            entry.update({"only": "short", "is_short": True} if is_short(intake) else {"only": "short"})
    forwarded = [(intake, request) for intake, request in tasks if intake in entries and "x-harbinger-id" in request.request_dict]
    for intake, request in forwarded[:MAX_LISTED_TASKS]:
        entries[intake]["running"].append({"id": str(request.request_dict["x-harbinger-id"]), "message_id": str(request.id),
                                           "running_ms": max(round(1000 * (time.time() - request.time_start)), 0)})
    return {"name": c.hostname, "queues": list(entries.values())}


def start_events(start: Callable[[Any], None], c: Any) -> None:
    """Turns `confirm_publish` off on the connection for the worker's events, which carries nothing else.

    RabbitMQ nacks every event while the node of the daemon's queue for them is down. Celery would retry a heartbeat for ever, in
    its event loop.
    """
    def connect(*arguments: Any, **options: Any) -> Any:
        connection = connect_as_usual(*arguments, **options)
        connection.connection.confirm_publish = False  # it has no channel yet
        # For kombu's reconnects. The dictionary is the application's, so it is copied.
        connection.transport_options = {**connection.transport_options, "confirm_publish": False}
        return connection

    connect_as_usual, c.connection_for_write = c.connection_for_write, connect
    try:
        start(c)
    finally:
        c.connection_for_write = connect_as_usual
