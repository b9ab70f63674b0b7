"""Undoes what the sidecar changed in a job. Pure. pika and pamqp use the same names for the fields."""
from __future__ import annotations

import re
from typing import Any

MAX_ID_LENGTH = 2048
_PRIORITIES = re.compile(r"([0-9]{1,3})/([0-9]{1,3})")


def restore_forwarded(method: Any, properties: Any, queue: str, work: str) -> str | None:
    """Edits a delivery from the work queue, and returns the id for its report, if it has one."""
    headers = properties.headers or {}
    # A job whose header frame is full gets Harbinger's priority, but none of its headers.
    if "x-harbinger-id" in headers or "x-harbinger-priority" in headers or method.exchange == f"harbinger.to.{work}":
        properties.priority, _ = _priorities(headers)
    method.exchange = _text(headers, "x-harbinger-exchange", "")
    method.routing_key = _text(headers, "x-harbinger-routing-key", queue if method.routing_key == work else method.routing_key)
    properties.user_id = _text(headers, "x-harbinger-user-id", properties.user_id)
    if isinstance(headers.get("x-harbinger-cc"), list):
        headers["CC"] = headers["x-harbinger-cc"]
    _rename_deaths(headers, queue, work)
    job_id = headers.get("x-harbinger-id")
    return job_id if isinstance(job_id, str) and 0 < len(job_id) <= MAX_ID_LENGTH else None


def restore_returned(properties: Any, queue: str, work: str) -> None:
    """Edits a delivery from the intake, which a retry loop may have dead-lettered out of the work queue."""
    headers = properties.headers or {}
    original, assigned = _priorities(headers)
    if assigned is not None and properties.priority == assigned:
        properties.priority = original
    _rename_deaths(headers, queue, work)


def _text(headers: dict[str, Any], name: str, default: str) -> str:
    """Returns the header if it is one of AMQP's short strings."""
    value = headers.get(name)
    return value if isinstance(value, str) and len(value.encode(errors="replace")) <= 255 else default


def _priorities(headers: dict[str, Any]) -> tuple[int | None, int | None]:
    """Returns the producer's priority and Harbinger's."""
    match = _PRIORITIES.fullmatch(_text(headers, "x-harbinger-priority", ""))
    return (int(match[1]), int(match[2])) if match and int(match[1]) <= 255 else (None, None)


def _rename_deaths(headers: dict[str, Any], queue: str, work: str) -> None:
    deaths = headers.get("x-death")
    if isinstance(deaths, list) and any(_died_in(death, work) for death in deaths):
        headers["x-death"] = _merged([{**death, "queue": queue} if _died_in(death, work) else death for death in deaths], queue)
    for name in "x-first-death-queue", "x-last-death-queue":
        if headers.get(name) == work:
            headers[name] = queue


def _died_in(death: object, queue: str) -> bool:
    return isinstance(death, dict) and death.get("queue") == queue


def _merged(deaths: list[Any], queue: str) -> list[Any]:
    """RabbitMQ keeps one entry for each queue and reason, so the counts of a job that died in both queues are added up."""
    merged = []
    by_reason: dict[str, Any] = {}
    for death in deaths:
        is_countable = _died_in(death, queue) and isinstance(death.get("reason"), str) and isinstance(death.get("count"), int)
        latest = by_reason.setdefault(death["reason"], death) if is_countable else death
        if latest is death:
            merged.append(death)
        else:
            latest["count"] = type(latest["count"])(latest["count"] + death["count"])  # pika's type keeps the field's width
    return merged
