"""Undoes what the sidecar changed in a job. Pure. pika and pamqp use the same names for the fields."""
from __future__ import annotations

import re
from typing import Any

MAX_ID_LENGTH = 2048
_PRIORITIES = re.compile(r"([0-9]{1,3})/[0-9]{1,3}")


def restore_forwarded(method: Any, properties: Any, queue: str, work: str) -> str | None:
    """Edits a delivery from the work queue, and returns the id for its report, if it has one."""
    headers = properties.headers or {}
    # A job whose header frame is full gets Harbinger's priority, but none of its headers.
    if "x-harbinger-id" in headers or "x-harbinger-priority" in headers or method.exchange == f"harbinger.to.{work}":
        properties.priority = _producers_priority(headers)
    method.exchange = _text(headers, "x-harbinger-exchange", "")
    method.routing_key = _text(headers, "x-harbinger-routing-key", queue if method.routing_key == work else method.routing_key)
    properties.user_id = _text(headers, "x-harbinger-user-id", properties.user_id)
    if isinstance(headers.get("x-harbinger-cc"), list):
        headers["CC"] = headers["x-harbinger-cc"]
    _rename_deaths(headers, queue, work)
    job_id = headers.get("x-harbinger-id")
    return job_id if isinstance(job_id, str) and 0 < len(job_id) <= MAX_ID_LENGTH else None


def _text(headers: dict[str, Any], name: str, default: str) -> str:
    """Returns the header if it is one of AMQP's short strings."""
    value = headers.get(name)
    return value if isinstance(value, str) and len(value.encode(errors="replace")) <= 255 else default


def _producers_priority(headers: dict[str, Any]) -> int | None:
    match = _PRIORITIES.fullmatch(_text(headers, "x-harbinger-priority", ""))
    return int(match[1]) if match and int(match[1]) <= 255 else None


def _rename_deaths(headers: dict[str, Any], queue: str, work: str) -> None:
    deaths = headers.get("x-death")
    for death in deaths if isinstance(deaths, list) else ():
        if isinstance(death, dict) and death.get("queue") == work:
            death["queue"] = queue
    for name in "x-first-death-queue", "x-last-death-queue":
        if headers.get(name) == work:
            headers[name] = queue
