"""Reads and restores a job's x-death, expiration, origin and redelivered flag, for every Python library and for Celery. Pure."""
from __future__ import annotations

import re
from typing import Any

from ._role import short_queue_of

MAX_EXPIRATION_MS = 315_360_000_000  # RabbitMQ refuses more than ten years
_BACK_PREFIX = "harbinger.back."  # of the exchange through which a work queue dead-letters to its intake
_ROUTE_PREFIX = "harbinger.to."  # of the exchange through which the sidecar forwards
_ADDRESS = ("x-harbinger-exchange", "x-harbinger-routing-key")
_LIMITS = ("delivery_limit", "maxlen")  # as reasons in x-death
_CARRIED = "x-harbinger-deaths"  # on RabbitMQ 4, the x-death of a job's earlier rounds
_REDELIVERED = "x-harbinger-redelivered"
_DEATH_HEADERS = ("x-death", *(f"x-{end}-death-{part}" for end in ("first", "last") for part in ("exchange", "queue", "reason")))
_TTLS = re.compile(r"([0-9]{0,12})/([0-9]{1,12})")  # the producer's expiration, if any, and Harbinger's


def is_way_back(exchange: object) -> bool:
    return isinstance(exchange, str) and exchange.startswith(_BACK_PREFIX)


def is_work_queue(name: object, work: str) -> bool:
    """The short queue counts as the work queue in every worker, because a job that has died there can reach any of them."""
    return name in (work, short_queue_of(work))


def is_route_to(exchange: object, work: str) -> bool:
    return _is_route(exchange) and is_work_queue(str(exchange).removeprefix(_ROUTE_PREFIX), work)


def vouched_origin(exchange: object, headers: dict[str, Any]) -> dict[str, Any]:
    """Returns those headers about the job's address and user that no producer can have written. Call it before restore_deaths.

    Any producer reaches the work queue through the default exchange, and its job can go on to the way back. RabbitMQ 3 continues
    an x-death that a producer has written, so that is not proof enough for a user.
    """
    deaths = headers.get("x-death")
    names: tuple[str, ...] = ()
    if _is_route(exchange) or (is_way_back(exchange) and "x-death" not in headers):
        names = (*_ADDRESS, "x-harbinger-user-id")
    elif is_way_back(exchange) and isinstance(deaths, list) and any(_is_route(_field(death, "exchange")) for death in deaths):
        names = _ADDRESS
    return {name: headers[name] for name in names if name in headers}


def has_died_in_work_queue(headers: dict[str, Any], queue: str) -> bool:
    """The work queue's limits do not end a job, because the intake's may be higher. A job that last died in the intake, or in
    the way back's own queue, is a dead letter that somebody has replayed."""
    deaths = headers.get("x-death")
    died_in = _field(deaths[0], "queue") if isinstance(deaths, list) and deaths else None
    return died_in not in (None, queue) and not is_way_back(died_in) and not _has_met_limit(headers)


def undo_ttl(expiration: Any, headers: dict[str, Any], work: str, is_back: bool = False) -> Any:
    """Returns the producer's expiration. If dead-lettering has moved Harbinger's into x-death, it is corrected there.

    The header is removed, so that it cannot apply to an expiration that the application gives to a retry.
    """
    match = _TTLS.fullmatch(str(headers.pop("x-harbinger-ttl", "")))
    is_alive = is_back and _has_met_limit(headers)  # so it gets back what dead-lettering has removed
    if not match or int(match[1] or 0) > MAX_EXPIRATION_MS:
        removed = headers["x-death"][0].get("original-expiration") if is_alive else None
        return removed if isinstance(removed, str) else expiration
    if is_alive or expiration == match[2]:
        return match[1] or None
    deaths = headers.get("x-death")
    for death in deaths if isinstance(deaths, list) else ():
        if is_work_queue(_field(death, "queue"), work) and death.get("original-expiration") == match[2]:
            if match[1]:
                death["original-expiration"] = match[1]
            else:
                del death["original-expiration"]
    return expiration


def take_redelivered(headers: dict[str, Any], is_forwarded: bool, is_back: bool = False) -> bool:
    """Whether the job was delivered before it came into this queue. Call it before restore_deaths.

    A dead letter keeps its headers, so the work queue's mark is stale once a retry loop has led the job to the intake. The header
    is removed, so that no retry inherits it.
    """
    mark, deaths = headers.pop(_REDELIVERED, None), headers.get("x-death")
    if is_back and isinstance(deaths, list) and deaths and _field(deaths[0], "reason") == "delivery_limit":
        return True
    return mark in (("work", "intake") if is_forwarded else ("intake",))


def restore_deaths(headers: dict[str, Any], queue: str, work: str, is_back: bool = False) -> None:
    """Gives a job the x-death that it would have without the work queue."""
    deaths = headers.get("x-death")
    if isinstance(deaths, list) and deaths:
        is_complete = _field(deaths[0], "x-harbinger-carried") is not None or not isinstance(headers.get(_CARRIED), list)
        earlier = [] if is_complete else headers.pop(_CARRIED)  # removed, so that it is never added twice
        if is_back and _has_met_limit(headers):
            deaths = deaths[1:]
        deaths = _without_repeats(deaths, queue, work, headers.get("x-first-death-queue") == queue)
        headers["x-death"] = _merged([{**death, "queue": queue} if is_work_queue(_field(death, "queue"), work) else death
                                      for death in deaths + earlier])
        if not headers["x-death"]:
            for name in _DEATH_HEADERS:
                headers.pop(name, None)
    for name in "x-first-death-queue", "x-last-death-queue":
        if is_work_queue(headers.get(name), work):
            headers[name] = queue


def _is_route(exchange: object) -> bool:
    return isinstance(exchange, str) and exchange.startswith(_ROUTE_PREFIX)


def _field(death: object, name: str) -> Any:
    return death.get(name) if isinstance(death, dict) else None


def _has_met_limit(headers: dict[str, Any]) -> bool:
    deaths = headers.get("x-death")
    return isinstance(deaths, list) and bool(deaths) and _field(deaths[0], "reason") in _LIMITS


def _without_repeats(deaths: list[Any], queue: str, work: str, began_in_intake: bool) -> list[Any]:
    """A job that came back from the work queue was rejected in the intake too, so each such death is listed twice.

    The intake's entry then names the exchange of the way back, unless the job had died there before. The order of the entries
    shows nothing, because RabbitMQ 3 shuffles all but the first.
    """
    counted = [death for death in deaths if isinstance(_field(death, "count"), int)]
    repeat = next((death for death in counted if (death.get("queue"), death.get("reason")) == (queue, "rejected")), None)
    if repeat is None or not (began_in_intake or is_way_back(repeat.get("exchange"))):
        return deaths
    in_work = [death for death in counted if is_work_queue(death.get("queue"), work)]
    gone = [death for death in in_work if death.get("reason") in ("rejected", *_LIMITS)]
    n_other = sum(death["count"] for death in in_work if death not in gone)  # such as expiries, which are no rejections
    if n_other >= repeat["count"]:
        gone.append(repeat)
    else:
        repeat["count"] = type(repeat["count"])(repeat["count"] - n_other)
    return [death for death in deaths if death not in gone]


def _merged(deaths: list[Any]) -> list[Any]:
    """RabbitMQ keeps one entry for each queue and reason, with the total count, and the time and address of the first death."""
    merged: dict[object, Any] = {}
    for place, death in enumerate(deaths):
        queue, reason, count = (_field(death, name) for name in ("queue", "reason", "count"))
        key = (queue, reason) if isinstance(queue, str) and isinstance(reason, str) and isinstance(count, int) else place
        # pika's type keeps the field's width.
        merged[key] = {**death, "count": type(count)(count + merged[key]["count"])} if key in merged else death
    return list(merged.values())
