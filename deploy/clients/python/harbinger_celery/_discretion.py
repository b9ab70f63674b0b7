"""Keeps a task's data out of the events that only this package has turned on. `c` is the worker's Consumer.

Everybody who may read the exchange celeryev gets the events, and the daemon needs only their ids, times and outcomes. So they
lose the arguments, the result and the traceback, and an exception is reduced to its class.

The events are whole wherever plain Celery would send them: with -E or worker_send_task_events, and from the command
enable_events, which Flower sends, until disable_events.
"""
from __future__ import annotations

import functools
import re
from typing import Any, Callable

from celery.worker.control import Panel

PRIVATE_FIELDS = ("args", "kwargs", "result", "traceback")


def turn_events_on(worker: Any) -> None:
    if not worker.task_events:
        worker.task_events = worker.harbinger_hides_data = True
        _follow_commands()


def hide_task_data(c: Any) -> None:
    """Each connection has a new dispatcher. Call this before the step Tasks starts, which keeps the method."""
    def send(type: str, *arguments: Any, **fields: Any) -> Any:
        is_hidden = c.controller.harbinger_hides_data and type.startswith("task-")
        return as_usual(type, *arguments, **(without_data(fields) if is_hidden else fields))

    if hasattr(c.controller, "harbinger_hides_data"):
        as_usual, c.event_dispatcher.send = c.event_dispatcher.send, send


def without_data(fields: dict[str, Any]) -> dict[str, Any]:
    kept = {name: value for name, value in fields.items() if name not in PRIVATE_FIELDS}
    if "exception" in kept:
        kept["exception"] = _class_of(str(kept["exception"]))
    return kept


def _class_of(exception: str) -> str:
    """Takes a repr(). The daemon knows a task that polls by the exception None, which some pools wrap in the Retry."""
    if exception == "None" or exception.startswith("Retry(Retry(...), None,"):
        return "None"
    match = re.match(r"\w+(?=\()", exception)
    return f"{match[0] if match else 'Exception'}()"


@functools.lru_cache(maxsize=None)  # once
def _follow_commands() -> None:
    for name, hides_data in ("enable_events", False), ("disable_events", True):
        Panel.data[name] = functools.partial(_switch, Panel.data[name], hides_data)


def _switch(as_usual: Callable[..., Any], hides_data: bool, state: Any) -> Any:
    """The replies are those of plain Celery, whose events would be off while the data is hidden."""
    worker = state.consumer.controller
    if not hasattr(worker, "harbinger_hides_data"):
        return as_usual(state)
    already = "already " if worker.harbinger_hides_data == hides_data else ""
    worker.harbinger_hides_data = hides_data
    return {"ok": f"task events {already}{'disabled' if hides_data else 'enabled'}"}
