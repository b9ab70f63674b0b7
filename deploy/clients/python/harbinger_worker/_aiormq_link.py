"""The package's own connections for a worker that uses aio-pika. _service.py describes the methods.

Each has its own event loop, so the last reports can be sent after the application's loop has ended.
"""
from __future__ import annotations

import asyncio
import contextlib
import math
from collections.abc import Awaitable, Callable, Coroutine, Hashable
from typing import Any

import aiormq

from . import _patch, _rules
from ._service import Count, Link, LinkError

CONNECT_SECONDS = 15
_OPTIONS = "_harbinger_options"


def remember_options(connection: Any, *_args: Any, **options: Any) -> None:
    """Keeps the arguments of Connection() that another connection needs too, such as `server_hostname`."""
    setattr(connection, _OPTIONS, {name: value for name, value in options.items() if name not in ("url", "loop", "sock")})


async def probe(connection: Any, queue: str, on_answer: Callable[[int], None]) -> None:
    try:
        channel = await connection.channel(publisher_confirms=False)
        await channel.queue_declare(queue, passive=True)
        await channel.basic_consume(queue, lambda _: None, arguments=_rules.PROBE_ARGUMENTS)
        await channel.close()  # the server does not check the arguments
        on_answer(_rules.USABLE)
    except aiormq.exceptions.ChannelPreconditionFailed:
        on_answer(_rules.USABLE)
    except aiormq.exceptions.ChannelAccessRefused:
        on_answer(_rules.FORBIDDEN)
    except aiormq.exceptions.ChannelNotFoundEntity:
        on_answer(_rules.MISSING)
    except (Exception, asyncio.CancelledError):
        if connection.is_opened:
            on_answer(_rules.UNANSWERED)


async def count_waiting(connection: Any, queue: str, on_answer: Callable[[float], None]) -> None:
    n_waiting = math.inf
    with contextlib.suppress(Exception, asyncio.CancelledError):  # aiormq cancels the calls of a channel that RabbitMQ closes
        channel = await connection.channel(publisher_confirms=False)
        reply = await channel.queue_declare(queue, passive=True)
        n_waiting = _rules.n_waiting(reply.message_count, reply.consumer_count)
        await channel.close()
    on_answer(n_waiting)


class AiormqOrigin:
    def __init__(self, connection: Any) -> None:
        self._connection = connection

    def key(self) -> Hashable:
        url = self._connection.url
        return "aiormq", url.host, url.port, url.path, url.user

    def new_link(self) -> Link:
        url = self._connection.url.update_query(name="harbinger-worker")
        secret = _patch.login_of(self._connection).secret
        options = {**getattr(self._connection, _OPTIONS, {}), "context": self._connection.ssl_context}
        return AiormqLink(url.with_password(secret) if secret else url, options)


class AiormqLink:
    def __init__(self, url: Any, options: dict[str, Any]) -> None:
        self._url, self._options = url, options
        self._connection: Any = None
        self._publisher: Any = None
        self._counters: dict[str, Any] = {}  # the channel for each queue
        self._tasks: set[asyncio.Task[None]] = set()  # the loop keeps only weak references
        self._loop = _Loop()
        self._loop.set_exception_handler(lambda _loop, _context: None)  # errors show in run() and publish()

    def open(self) -> None:
        self._connection = self._wait(aiormq.connect(self._url, **self._options), CONNECT_SECONDS)

    def run(self, seconds: float) -> None:
        self._wait(asyncio.sleep(seconds))
        if not self._connection.is_opened:
            raise LinkError("the connection was closed")

    def probe(self, queue: str, on_answer: Callable[[int], None]) -> None:
        self._begin(probe(self._connection, queue, on_answer))

    def count(self, queue: str, on_answer: Callable[[Count], None]) -> None:
        self._begin(self._count(queue, on_answer))

    def publish(self, exchange: str, body: bytes, **properties: Any) -> None:
        if not self._publisher:
            self._publisher = self._wait(self._connection.channel(publisher_confirms=False))
        self._wait(self._publisher.basic_publish(body, exchange=exchange, properties=aiormq.spec.Basic.Properties(**properties)))
        self._wait(self._publisher.basic_qos())  # a round trip that, unlike a confirm, waits for no queue

    def close(self) -> None:
        try:
            if self._connection:
                self._wait(self._connection.close(), 0.5)
        finally:
            tasks = asyncio.all_tasks(self._loop)
            for task in tasks:
                task.cancel()
            if tasks:
                self._wait(asyncio.wait(tasks, timeout=0.5))
            self._loop.close()

    def _begin(self, question: Coroutine[Any, Any, None]) -> None:
        task = self._loop.create_task(question)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _count(self, queue: str, on_answer: Callable[[Count], None]) -> None:
        try:
            channel = self._counters.pop(queue, None) or await self._connection.channel(publisher_confirms=False)
            reply = await channel.queue_declare(queue, passive=True)
            self._counters[queue], count = channel, Count(reply.message_count, reply.consumer_count)
        except aiormq.exceptions.ChannelAccessRefused:
            count = Count(refusal=_rules.FORBIDDEN)
        except (Exception, asyncio.CancelledError):  # aiormq cancels the calls of a channel that RabbitMQ closes
            count = Count(refusal=_rules.MISSING)
        if self._connection.is_opened:
            on_answer(count)

    def _wait(self, awaitable: Awaitable[Any], seconds: float | None = None) -> Any:
        try:
            return self._loop.run_until_complete(asyncio.wait_for(awaitable, seconds))
        except asyncio.CancelledError:
            raise LinkError("the connection was closed") from None
        except aiormq.exceptions.AMQPChannelError as error:
            raise LinkError(str(error)) from None


class _Loop(asyncio.SelectorEventLoop):
    """Resolves names on its own thread. An executor would refuse work at the process's exit, and could delay that exit."""

    def run_in_executor(self, executor: Any, func: Callable[..., Any], *args: Any) -> asyncio.Future[Any]:
        future = self.create_future()
        future.set_result(func(*args))
        return future
