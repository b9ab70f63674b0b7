"""Gives each task back what its producer sent. The module is pure, and edits py-amqp's messages.

A task sees the producer's priority, and passes that on to its retries and, with task_inherit_parent_priority, to its children.
request.properties has the producer's expiration, and not what is left of the queue's TTL.
"""
from __future__ import annotations

import re
from typing import Any

from harbinger_worker._deaths import (has_died_in_work_queue, is_way_back, restore_deaths, take_redelivered, undo_ttl,
                                      vouched_origin)

MAX_PRIORITY = 255


def has_come_back(message: Any) -> bool:
    """Whether a work queue has dead-lettered the task to its intake."""
    return is_way_back(message.delivery_info.get("exchange"))


def is_dead_task(message: Any, intake: str) -> bool:
    return has_come_back(message) and has_died_in_work_queue(message.headers or {}, intake)


def restore_unordered_task(message: Any, intake: str, work: str) -> None:
    """A retry loop may have led the task from the work queue back through the intake."""
    _restore_history(message, intake, work, is_forwarded=False)
    message.delivery_info["harbinger_intake"] = intake
    headers = message.headers or {}
    if str(headers.get("x-harbinger-priority")).endswith(f"/{message.properties.get('priority')}"):
        _restore_priority(message.properties, headers)


def restore_task(message: Any, intake: str, work: str) -> None:
    """Celery sends a retry to the address that the task came from. With the original address, it passes Harbinger again."""
    headers = message.headers or {}
    origin = vouched_origin(message.delivery_info.get("exchange"), headers)
    _restore_history(message, intake, work, is_forwarded=True)
    message.delivery_info.update(exchange=origin.get("x-harbinger-exchange", ""),
                                 routing_key=origin.get("x-harbinger-routing-key", intake), harbinger_intake=intake)
    if "x-harbinger-id" in headers:
        _restore_priority(message.properties, headers)


def _restore_priority(properties: dict[str, Any], headers: dict[str, Any]) -> None:
    """Celery passes a task's priority on to its retries and its children, where the work queue's would count as a producer's."""
    match = re.fullmatch(r"([0-9]{1,3})/[0-9]{1,3}", str(headers.get("x-harbinger-priority")))
    if match and int(match[1]) <= MAX_PRIORITY:
        properties["priority"] = int(match[1])
        # A retry carries the header. If it asked for the second number as its priority, the daemon would give it the first.
        headers["x-harbinger-priority"] = f"{match[1]}/{match[1]}"
    elif headers.get("x-harbinger-reason") != "producer_priority":  # for which daemons up to 0.4.0 write no header
        properties.pop("priority", None)


def _restore_history(message: Any, intake: str, work: str, is_forwarded: bool) -> None:
    """A task that is published again with request.properties must not take the rest of the intake's TTL along."""
    headers, is_back = message.headers or {}, has_come_back(message)
    if take_redelivered(headers, is_forwarded, is_back):
        message.delivery_info["redelivered"] = True
    expiration = undo_ttl(message.properties.pop("expiration", None), headers, work, is_back)
    if expiration is not None:
        message.properties["expiration"] = expiration
    restore_deaths(headers, intake, work, is_back)
