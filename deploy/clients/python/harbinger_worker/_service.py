"""The base of the prober, the reporter and the lookout: a daemon thread with its own connection, which runs while it has work.

They avoid the application's connection. An alarm blocks a connection that publishes, a probe that hangs would delay its close,
and a channel beyond the user's limit would end it. Only a probe goes there, and only if a second connection is refused.
"""
from __future__ import annotations

import abc
import contextlib
import os
import sys
import threading
from collections.abc import Callable, Hashable
from typing import Any, Generic, NamedTuple, Protocol, TypeVar

from ._log import THREAD_PREFIX, warn_once


class LinkError(Exception):
    """Its text is safe to log."""


class Count(NamedTuple):
    """RabbitMQ's answer to a passive declare."""
    n_ready: int = 0
    n_consumers: int = 0
    refusal: int = 0  # its reply code, if there was one


class Link(Protocol):
    """A connection that belongs to one thread. After an exception, only close() may be called."""

    def open(self) -> None:
        """Waits until it is connected."""

    def run(self, seconds: float) -> None:
        """Handles answers and heartbeats."""

    def probe(self, queue: str, on_answer: Callable[[int], None]) -> None:
        """Starts a probe on a new channel. run() passes RabbitMQ's reply code to `on_answer`."""

    def count(self, queue: str, on_answer: Callable[[Count], None]) -> None:
        """Starts a passive declare on the queue's own channel, which stays open. The answer comes by the end of a run()."""

    def publish(self, exchange: str, body: bytes, **properties: Any) -> None:
        """Waits until RabbitMQ has read the message, so that nothing piles up during an alarm."""

    def close(self) -> None:
        """Waits for a second at most."""


class Origin(Protocol):
    """One of the application's connections."""

    def key(self) -> Hashable:
        """Equal for connections with the same server, virtual host and user."""

    def new_link(self) -> Link:
        """Returns an unopened link with the same settings."""


def describe(error: BaseException) -> str:
    """A library's own text might contain the URL, and so the password."""
    return str(error) if isinstance(error, LinkError) else type(error).__name__


S = TypeVar("S", bound="Service")
_services: dict[Hashable, Any] = {}


class Service(abc.ABC):
    def __init__(self, origin: Origin) -> None:
        self._origin = origin
        self._link: Link | None = None
        self._greenlet: Any = None
        self._lock = threading.Lock()
        self._stopped = threading.Event()
        self._stopped.set()

    @classmethod
    def shared(cls: type[S], origin: Origin, *arguments: Any) -> S:
        """Returns this process's service. A forked child gets its own, and never touches its parent's locks or sockets."""
        key = os.getpid(), cls, origin.key(), arguments
        return _services.get(key) or _services.setdefault(key, cls(origin, *arguments))

    @abc.abstractmethod
    def _has_work(self) -> bool:
        """Whether the thread must go on."""

    @abc.abstractmethod
    def _work(self) -> None:
        """Does one round, and handles its errors."""

    def _start(self, origin: Origin) -> None:
        """Call it after adding work. The latest origin has the freshest login."""
        with self._lock:
            self._origin = origin
            if not self._stopped.is_set():
                return
            self._stopped.clear()
        monkey = sys.modules.get("gevent.monkey")
        if monkey and monkey.is_module_patched("threading"):
            # Thread.start() waits, which gevent forbids in its hub, where pika's adapter runs the application's callbacks.
            self._greenlet = sys.modules["gevent"].spawn(self._run)
        else:
            self._start_thread()

    def _start_thread(self) -> None:
        try:
            threading.Thread(target=self._run, daemon=True).start()
        except RuntimeError as error:
            self._stopped.set()
            warn_once("thread", "", f"cannot start a thread ({error}), so jobs may not be ordered.")

    def _run(self) -> None:
        threading.current_thread().name = THREAD_PREFIX + type(self).__name__.lower()
        while True:
            while self._has_work():
                self._work()
            self._disconnect()
            with self._lock:
                if not self._has_work():
                    self._stopped.set()
                    return

    def _connect(self) -> Link:
        if not self._link:
            self._link = self._origin.new_link()
            self._link.open()
        return self._link

    def _disconnect(self) -> None:
        link, self._link = self._link, None
        if link:
            with contextlib.suppress(Exception):
                link.close()


class Listener(Protocol):
    @property
    def is_wanted(self) -> Callable[[], bool]: ...


L = TypeVar("L", bound=Listener)


class AskingService(Service, Generic[L]):
    """Runs while a listener wants RabbitMQ's answers."""

    def __init__(self, origin: Origin) -> None:
        super().__init__(origin)
        self._listeners: list[L] = []

    def add(self, origin: Origin, listener: L) -> None:
        with self._lock:
            if listener not in self._listeners:
                self._listeners.append(listener)
        self._start(origin)

    def _has_work(self) -> bool:
        return bool(self._listeners)

    def _keep_wanted(self) -> list[L]:
        """Forgets the listeners that are no longer wanted, and returns the others."""
        with self._lock:
            self._listeners = [listener for listener in self._listeners if listener.is_wanted()]
            return self._listeners.copy()


def _end_inherited_greenlets() -> None:
    """Unlike a thread, a greenlet survives a fork, and would go on using the parent's socket."""
    for service in _services.values():
        if service._greenlet is not None:
            service._greenlet.kill(block=False)


if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_end_inherited_greenlets)
