"""The package's own connections for a worker that uses pika. _service.py describes the methods."""
from __future__ import annotations

import copy
import math
import socket
import time
import weakref
from collections.abc import Callable, Hashable
from typing import Any

import pika
from pika.adapters.select_connection import IOLoop
from pika.adapters.utils.selector_ioloop_adapter import SelectorIOServicesAdapter

from . import _patch, _rules
from ._service import Count, Link, LinkError


def probe(connection: Any, queue: str, on_answer: Callable[[int], None], number: int | None = None) -> Any:
    """Starts a probe, and returns its channel. The connection may be the application's, which can close at any time."""
    def on_open(_channel: Any) -> None:
        if channel.is_open:
            channel.queue_declare(queue, passive=True, callback=on_declared)

    def on_declared(_frame: Any) -> None:
        if channel.is_open:
            channel.basic_consume(queue, lambda *_: None, arguments=_rules.PROBE_ARGUMENTS, callback=on_accepted)

    def on_close(_channel: Any, reason: Exception) -> None:
        if isinstance(reason, pika.exceptions.ChannelClosedByBroker):
            on_answer(reason.reply_code)

    def on_accepted(_frame: Any) -> None:  # by a server that does not check the arguments
        if channel.is_open:
            channel.close()
        on_answer(_rules.USABLE)

    channel = connection.channel(number, on_open_callback=on_open)
    channel.add_on_close_callback(on_close)
    return channel


def count_waiting(connection: Any, queue: str, on_answer: Callable[[float], None], number: int) -> Any:
    """Starts to ask for the queue's length, and returns the channel for that. The answer comes when that has closed."""
    n_waiting = math.inf

    def on_open(_channel: Any) -> None:
        if channel.is_open:
            channel.queue_declare(queue, passive=True, callback=on_declared)

    def on_declared(frame: Any) -> None:
        nonlocal n_waiting
        n_waiting = _rules.n_waiting(frame.method.message_count, frame.method.consumer_count)
        if channel.is_open:
            channel.close()

    channel = connection.channel(number, on_open_callback=on_open)
    channel.add_on_close_callback(lambda _channel, _reason: on_answer(n_waiting))
    return channel


class PikaOrigin:
    """The services outlive the connection, and must not keep its socket open once the application has dropped it."""

    def __init__(self, connection: Any) -> None:
        self._connection = weakref.ref(connection)
        self._parameters, self._login = connection.params, _patch.login_of(connection)
        self._peer: tuple[str, int] | None = None

    def obstacle(self) -> str | None:
        """Returns the reason why no second connection can be made, if there is one. Call it before the other methods."""
        connection: Any = self._connection()
        parameters = self._parameters
        if getattr(parameters.credentials, "erase_on_connect", False):
            return "erase_on_connect leaves no login for a second connection"
        if isinstance(connection, pika.BaseConnection):
            return None
        # With Twisted, the application opens the socket, so the parameters need not describe it.
        try:
            transport = connection._transport
            self._peer = transport.getPeer().host, transport.getPeer().port
        except AttributeError:
            return "its pika adapter is not recognised"
        if hasattr(transport, "getPeerCertificate") and not parameters.ssl_options:
            return "its connection uses TLS, but its parameters have no ssl_options for a second connection"
        return None

    def key(self) -> Hashable:
        parameters = self._parameters
        return "pika", self._address(), parameters.virtual_host, getattr(parameters.credentials, "username", None)

    def new_link(self) -> Link:
        parameters = copy.copy(self._parameters)
        parameters.host, parameters.port = self._address()
        parameters.connection_attempts = 1
        parameters.blocked_connection_timeout = None
        parameters.client_properties = {"connection_name": "harbinger-worker"}
        secret = self._login.secret
        if secret and isinstance(parameters.credentials, pika.PlainCredentials):
            parameters.credentials = pika.PlainCredentials(parameters.credentials.username, secret)
        return PikaLink(parameters)

    def _address(self) -> tuple[str, int]:
        return self._peer or (self._parameters.host, self._parameters.port)


class _IOServices(SelectorIOServicesAdapter):
    """Looks up an address in the link's own thread.

    pika would start another thread. Under gevent that one survives a fork, and fails in the child.
    """

    def getaddrinfo(self, host: str, port: int, on_done: Callable[[object], None],
                    family: int = 0, socktype: int = 0, proto: int = 0, flags: int = 0) -> Any:
        result: object
        try:
            result = socket.getaddrinfo(host, port, family, socktype, proto, flags)
        except (OSError, UnicodeError) as error:
            result = error
        return self.call_later(0, lambda: on_done(result))


class PikaLink:
    def __init__(self, parameters: Any) -> None:
        self._error: Exception | None = None
        self._publisher: Any = None
        self._counters: dict[str, Any] = {}  # the channel for each queue
        self._on_counts: dict[str, Callable[[Count], None]] = {}
        self._connection = pika.SelectConnection(parameters, self._resume, self._fail, self._fail, _IOServices(IOLoop()))
        self._loop = self._connection.ioloop

    def open(self) -> None:
        self._wait()

    def run(self, seconds: float) -> None:
        self._loop.call_later(seconds, self._resume)
        self._wait()

    def probe(self, queue: str, on_answer: Callable[[int], None]) -> None:
        probe(self._connection, queue, on_answer)

    def count(self, queue: str, on_answer: Callable[[Count], None]) -> None:
        def answer(count: Count) -> None:
            if queue in self._on_counts and self._connection.is_open:
                self._on_counts.pop(queue)(count)

        def ask(channel: Any) -> None:
            if channel.is_open:
                channel.queue_declare(queue, passive=True, callback=on_declared)

        def on_declared(frame: Any) -> None:
            answer(Count(frame.method.message_count, frame.method.consumer_count))

        def on_close(_channel: Any, reason: Exception) -> None:
            del self._counters[queue]
            if isinstance(reason, pika.exceptions.ChannelClosedByBroker):
                answer(Count(refusal=reason.reply_code))

        self._on_counts[queue] = on_answer
        if queue in self._counters:
            ask(self._counters[queue])
        else:
            self._counters[queue] = self._connection.channel(on_open_callback=ask)
            self._counters[queue].add_on_close_callback(on_close)

    def publish(self, exchange: str, body: bytes, **properties: Any) -> None:
        if not self._publisher:
            self._publisher = self._connection.channel(on_open_callback=self._resume)
            self._publisher.add_on_close_callback(self._fail)
            self._wait()
        # Tracing agents wrap basic_publish(), of the class or of each channel.
        self._publisher._send_method(pika.spec.Basic.Publish(exchange=exchange), (pika.BasicProperties(**properties), body))
        self._publisher.basic_qos(callback=self._resume)  # a round trip that, unlike a confirm, waits for no queue
        self._wait()

    def close(self) -> None:
        try:
            if self._connection.is_open:
                self._connection.close()
            deadline = time.monotonic() + 1
            while not self._connection.is_closed and time.monotonic() < deadline:
                self._loop.call_later(0.1, self._resume)
                self._loop.start()
        finally:
            self._loop.close()

    def _resume(self, *_: object) -> None:
        self._loop.stop()

    def _fail(self, _source: object, error: Exception) -> None:
        self._error = LinkError(error.reply_text) if isinstance(error, pika.exceptions.ChannelClosedByBroker) else error
        self._loop.stop()

    def _wait(self) -> None:
        self._loop.start()
        if self._error:
            raise self._error
