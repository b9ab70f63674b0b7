"""What the package uses of Celery and kombu beyond their documented API. `c` is the worker's Consumer."""
from __future__ import annotations

import functools
import importlib
import inspect
import os
import signal
import socket
import threading
from typing import Any, Callable

import amqp.exceptions
import amqp.spec
from celery.exceptions import WorkerShutdown
from celery.utils.log import get_logger
from celery.worker import state

POLL_S = 0.1

# The chooser checks its own part.
PURGE_INTERNALS = {"celery.app.control:Control": "purge", "kombu.transport.pyamqp:Channel": "queue_purge"}
WORKER_INTERNALS = {
    "amqp.abstract_channel:AbstractChannel": "_callbacks send_method",
    "amqp.channel:Channel": "callbacks no_ack_consumers",
    "celery.concurrency.base:BasePool": "num_processes is_green",
    "celery.events.dispatcher:EventDispatcher": "send",
    "celery.worker.consumer.consumer:Consumer": "_limit_task add_task_queue call_soon cancel_task_queue connection_for_write "
                                                "controller hub initial_prefetch_count prefetch_multiplier task_buckets",
    "celery.worker.consumer.events:Events": "start",
    "celery.worker.consumer.tasks:Tasks": "start",
    "celery.worker.control:Panel": "data",
    "celery.worker:state": "active_requests maybe_shutdown reserved_requests should_stop total_count",
    "kombu.asynchronous.hub:Hub": "fire_timers",
    "kombu.common:QoS": "callback value",
    "kombu:Connection": "qos_semantics_matches_spec",
    "kombu:Consumer": "_active_tags _basic_consume _receive_callback add_queue cancel_by_queue consume consuming_from",
    "kombu:Queue": "consume",
}

logger = get_logger("harbinger_celery")


def missing_internals(internals: dict[str, str]) -> list[str]:
    missing = []
    for path, names in internals.items():
        module, _, owner_name = path.partition(":")
        try:
            owner = getattr(importlib.import_module(module), owner_name)
            missing += [f"{owner_name}.{name}" for name in names.split() if not _has_member(owner, name)]
        except (ImportError, AttributeError):
            missing.append(path)
    return missing


def _has_member(owner: Any, name: str) -> bool:
    """An attribute that the constructor sets counts too."""
    code = getattr(inspect.unwrap(owner.__init__), "__code__", None)
    return hasattr(owner, name) or (code is not None and name in code.co_names)


def uses_amqp(app: Any) -> bool:
    return bool(app.connection_for_read().transport.driver_type == "amqp")


def is_short_worker(c: Any) -> bool:
    return bool(getattr(c.controller, "harbinger_is_short", False))


def has_late_acks(app: Any) -> bool:
    return any(task.acks_late for task in app.tasks.values())


def pool_size(c: Any) -> int:
    """A pool of greenlets counts only the busy ones as its processes."""
    return int(c.pool.limit if c.pool.is_green else c.pool.num_processes)


def is_4_3_or_later(c: Any) -> bool:
    version = str(c.connection.connection.server_properties.get("version", "")).split(".")[:2]
    return [int(part) for part in version if part.isdigit()] >= [4, 3]


def end_socket(c: Any) -> None:
    """Celery has no call to reconnect, but with every pool it recovers from the end of its socket."""
    with socket.socket(fileno=os.dup(c.connection.connection.sock.fileno())) as plain:  # a duplicate leaves a TLS wrapper intact
        plain.shutdown(socket.SHUT_RDWR)


def reconnect_after_timeouts(channel: Any) -> None:
    """At a consumer timeout, RabbitMQ 4.3 cancels the consumer, and Celery reconnects. If this package has replaced that
    consumer, RabbitMQ closes the channel instead, which would end the worker."""
    def on_close(code: int, text: str, *method: int) -> None:
        if code == amqp.exceptions.PreconditionFailed.code and "timed out" in text:
            raise amqp.exceptions.RecoverableConnectionError(text)
        as_usual(code, text, *method)

    as_usual, channel._callbacks[amqp.spec.Channel.Close] = channel._callbacks[amqp.spec.Channel.Close], on_close


@functools.lru_cache(maxsize=None)  # once, and not for each connection
def defer_shutdown() -> None:
    """Makes SIGTERM take effect at the next turn of the event loop, as it does in Celery 5.6.

    Celery 5.2 raises WorkerShutdown wherever the signal finds the worker. In one of this package's calls to RabbitMQ, that can
    leave a frame half read, or another exception can replace it. Either way the worker would never exit.
    """
    handler = signal.getsignal(signal.SIGTERM)
    if not callable(handler) or threading.current_thread() is not threading.main_thread():
        return
    signal.signal(signal.SIGTERM, functools.partial(_on_sigterm, handler))


def _on_sigterm(handler: Callable[..., object], *arguments: Any) -> None:
    try:
        handler(*arguments)
    except WorkerShutdown as shutdown:
        state.should_stop = shutdown.code or 0
