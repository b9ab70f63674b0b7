"""Wraps aiormq.Channel, which lies under aio-pika. Only public members are used.

After a reconnect, aio-pika consumes again on a new channel, which gives the consumer a new twin.
"""
from __future__ import annotations

import asyncio
import contextlib
import contextvars
import functools
import time
from collections.abc import AsyncIterator, Awaitable, Callable
from types import SimpleNamespace
from typing import Any, TypeVar

import aiormq
from aiormq.tools import awaitable

from . import _log, _patch
from ._aiormq_link import AiormqOrigin, count_waiting, probe, remember_options
from ._channel import ChannelWrapper, Consumer, Move, check_consumers, is_twin
from ._settings import Settings

METHODS = ("basic_ack", "basic_cancel", "basic_consume", "basic_get", "basic_nack", "basic_publish", "basic_qos", "basic_recover",
           "basic_reject", "rpc", "tx_commit", "tx_rollback", "tx_select")
T = TypeVar("T")


def install(settings: Callable[[], Settings]) -> None:
    """Changes nothing if it raises. It checks members and signatures, because newer releases have no __version__."""
    _patch.require(aiormq.Channel, "create_task", "is_closed")
    plain = _patch.originals(aiormq.Channel, AiormqChannel, METHODS)

    _patch.route(aiormq.Channel, plain, lambda channel: AiormqChannel(channel, plain, settings()))
    _patch.observe(aiormq.Connection, "__init__", remember_options)
    _patch.remember_secrets(aiormq.Connection)
    check_consumers(aiormq.Channel, settings)
    _log.silence_own_threads("aiormq")


class _ObservedConsumers(dict[str, Any]):
    """Replaces Channel.consumers. When RabbitMQ cancels a consumer, aiormq only removes it from there."""

    on_removed: Callable[[str], None]

    def pop(self, tag: str, *default: Any) -> Any:
        handler = super().pop(tag, *default)
        self.on_removed(tag)
        return handler


class AiormqChannel(ChannelWrapper):
    has_synchronous_handlers = False

    def __init__(self, channel: Any, plain: SimpleNamespace, settings: Settings) -> None:
        super().__init__(AiormqOrigin(channel.connection), settings)
        self._channel, self._plain = channel, plain
        self._lock = asyncio.Lock()  # keeps the frames of one operation together, such as a basic.qos and its basic.consume
        self._is_closing = False
        self._ending_twins: set[str] = set()  # that RabbitMQ has cancelled, until it has answered the package's cancel
        self._leaving: dict[str, Any] = {}  # the handler of each consumer that is leaving its intake, by its tag
        self._context = contextvars.copy_context()  # the one in which aiormq starts this channel's handlers

    async def rpc(self, frame: Any, *args: Any, **options: Any) -> Any:
        """A frame after channel.close makes RabbitMQ close the whole connection, and aiormq does not always prevent that."""
        if isinstance(frame, aiormq.spec.Channel.Close):
            async with self._lock:
                self._is_closing = True
        return await self._plain.rpc(self._channel, frame, *args, **options)

    async def basic_qos(self, *, prefetch_count: int | None = None, global_: bool = False, **options: Any) -> Any:
        async with self._lock:
            for move, consumer in self._moves_before_qos(prefetch_count or 0, global_):
                await self._make(move, consumer)
            reply = await self._plain.basic_qos(self._channel, prefetch_count=prefetch_count, global_=global_, **options)
            self._note_qos(prefetch_count or 0, global_)
            return reply

    async def basic_consume(self, queue: str, consumer_callback: Any, *, no_ack: bool = False, exclusive: bool = False,
                            arguments: Any = None, **options: Any) -> Any:
        consume = functools.partial(self._plain.basic_consume, self._channel, queue,
                                    no_ack=no_ack, exclusive=exclusive, arguments=arguments, **options)
        handler = awaitable(consumer_callback)
        async with self._lock:
            consumer = self._new_consumer(queue, handler, arguments, auto_ack=no_ack, exclusive=exclusive)
            if not consumer:
                return await consume(self._screening(queue, handler if no_ack else self._noting(handler), no_ack))
            self._observe_cancels()
            # Restoring the prefetch delays the return, and FastStream never settles a job that comes before it.
            consumer.is_paused = consumer.limit != self._prefetch
            try:
                async with self._next_prefetch(consumer.limit):
                    reply = await consume(self._screening(queue, self._receiver(consumer)))
                    if reply.consumer_tag in self._channel.consumers:
                        self._register(consumer, reply.consumer_tag)
            finally:
                consumer.is_paused = False
                self._release_soon()
            return reply

    async def basic_get(self, queue: str = "", no_ack: bool = False, *args: Any, **options: Any) -> Any:
        message = await self._plain.basic_get(self._channel, queue, no_ack, *args, **options)
        if not no_ack and isinstance(message.delivery, aiormq.spec.Basic.GetOk):
            self._note_other_delivery(message.delivery)
        return message

    async def basic_cancel(self, consumer_tag: str, **options: Any) -> Any:
        async with self._lock:
            consumer = self._consumers.pop(consumer_tag, None)
            if not consumer:
                return await self._plain.basic_cancel(self._channel, consumer_tag, **options)
            consumer.is_open = False
            try:
                await self._cancel_twin(consumer, options.get("timeout"))
                reply = await self._plain.basic_cancel(self._channel, consumer_tag, **options)
            except BaseException:
                self._on_cancel_interrupted(consumer)
                raise
            await asyncio.shield(self._requeue_held(consumer))
            return reply

    async def basic_publish(self, *args: Any, **options: Any) -> Any:
        if not self._ledger.is_transactional:
            return await self._plain.basic_publish(self._channel, *args, **options)
        async with self._lock:
            self._ledger.note_work()
            return await self._plain.basic_publish(self._channel, *args, **options)

    async def basic_ack(self, delivery_tag: int, multiple: bool = False, *args: Any, **options: Any) -> None:
        await self._send(self._settle(delivery_tag, multiple, is_ok=True),
                         lambda *frame: self._plain.basic_ack(self._channel, *frame, *args, **options))

    async def basic_nack(self, delivery_tag: int, multiple: bool = False, requeue: bool = True, *args: Any,
                         **options: Any) -> None:
        await self._send(self._settle(delivery_tag, multiple, is_ok=False, requeue=requeue),
                         lambda *frame: self._plain.basic_nack(self._channel, *frame, requeue, *args, **options))

    async def basic_reject(self, delivery_tag: int, **options: Any) -> None:
        await self._send(self._settle(delivery_tag, False, is_ok=False, requeue=options.get("requeue", True), is_rejection=True),
                         lambda tag, _multiple: self._plain.basic_reject(self._channel, tag, **options))

    async def basic_recover(self, **options: Any) -> Any:
        self._ledger.recover()  # not after the reply, because the first redeliveries can overtake it inside aiormq
        return await self._plain.basic_recover(self._channel, **options)

    async def tx_select(self, *args: Any, **options: Any) -> Any:
        async with self._lock:
            self._ledger.is_transactional = True
            return await self._plain.tx_select(self._channel, *args, **options)

    async def tx_commit(self, *args: Any, **options: Any) -> Any:
        async with self._lock:
            await self._send_refusals()
            reply = await self._plain.tx_commit(self._channel, *args, **options)
            self._ledger.commit()
        self._tend_aside()
        self._release_soon()
        return reply

    async def tx_rollback(self, *args: Any, **options: Any) -> Any:
        async with self._lock:
            self._ledger.roll_back(time.monotonic())
            reply = await self._plain.tx_rollback(self._channel, *args, **options)
        await self._refuse()
        return reply

    def _is_open(self) -> bool:
        return not (self._is_closing or self._channel.is_closed or self._channel.loop.is_closed())

    def _obstacle(self) -> str | None:
        has_address = all(hasattr(self._channel.connection, name) for name in ("url", "ssl_context"))
        if has_address and type(getattr(self._channel, "consumers", None)) in (dict, _ObservedConsumers):
            return None
        return "this version of aiormq is not recognised"

    def _screening(self, queue: str, handler: Any, auto_ack: bool = False) -> Any:
        async def on_message(message: Any) -> None:
            if self._admits(queue, message.delivery, message.header.properties, auto_ack=auto_ack):
                await handler(message)
            else:
                await self._refuse()

        return on_message

    async def _refuse(self) -> None:
        """In a transaction, the application's publishes and acks take the lock too, so none can slip into this commit."""
        with contextlib.suppress(Exception):  # the channel has closed, and aiormq tells the application
            async with self._lock:
                if self._ledger.refusals and not self._ledger.has_open_work:
                    await self._send_refusals()
                    if self._ledger.is_transactional and self._is_open():
                        await self._plain.tx_commit(self._channel)

    async def _send_refusals(self) -> None:
        """The caller holds the lock."""
        while self._ledger.refusals and self._is_open():
            tag, requeue, is_rejection = self._ledger.refusals.popleft()
            await (self._plain.basic_reject(self._channel, tag, requeue=requeue) if is_rejection else self._return_job(tag))

    def _refuse_soon(self) -> None:
        if self._is_open():
            self._channel.create_task(self._refuse())

    def _call_later(self, seconds: float, function: Callable[[], None]) -> None:
        self._channel.loop.call_later(seconds, function, context=self._context.copy())

    def _noting(self, handler: Any) -> Any:
        async def on_message(message: Any) -> None:
            self._note_other_delivery(message.delivery)
            await handler(message)

        return on_message

    def _receiver(self, consumer: Consumer) -> Any:
        async def on_message(message: Any) -> None:
            self._arrive(consumer, message.delivery, message.header.properties, message)
            if consumer.is_open:
                await self._release(consumer)
            elif not {consumer.tag, consumer.twin_tag} & self._channel.consumers.keys():  # else the cancel will requeue it
                await self._requeue_held(consumer)

        return on_message

    @contextlib.asynccontextmanager
    async def _next_prefetch(self, count: int) -> AsyncIterator[None]:
        """RabbitMQ gives a new consumer the channel's latest prefetch. The caller holds the lock."""
        if count == self._prefetch:
            yield
            return
        await self._plain.basic_qos(self._channel, prefetch_count=count)
        try:
            yield
        finally:
            with contextlib.suppress(Exception):  # a closed channel must not hide why the consumer was refused
                await self._plain.basic_qos(self._channel, prefetch_count=self._prefetch)

    def _in_background(self, action: Callable[[T], Awaitable[None]], subject: T) -> None:
        async def run() -> None:
            with contextlib.suppress(Exception):  # the channel has closed, and aiormq tells the application
                await action(subject)

        if self._is_open():
            self._channel.create_task(run())

    def _probe_soon(self, work: str, on_answer: Callable[[int], None]) -> None:
        def start() -> None:
            if self._is_open():  # the task is the connection's, so that closing this channel does not interrupt it
                self._channel.connection.create_task(probe(self._channel.connection, work, on_answer))

        self._channel.loop.call_soon_threadsafe(start)

    def _count(self, work: str, on_answer: Callable[[float], None]) -> None:
        connection = self._channel.connection
        self._context.copy().run(connection.create_task, count_waiting(connection, work, on_answer))

    def _subscribe_soon(self, consumer: Consumer) -> None:
        self._channel.loop.call_soon_threadsafe(self._in_background, self._subscribe, consumer)

    async def _subscribe(self, consumer: Consumer) -> None:
        verdict = self._judge_cancel(consumer)
        self._release_soon()
        for tag in verdict.tags_to_requeue:
            await self._return_job(tag)
        if verdict.ends_consumer:  # aiormq tells the application of a cancel only by forgetting the consumer
            await self.basic_cancel(consumer.tag)
            return
        async with self._lock:
            move = self._next_move(consumer)
            self._is_replacing = move.old_twin is not None
            try:
                await self._make(move, consumer)
            finally:
                self._is_replacing = False

    async def _make(self, move: Move, consumer: Consumer) -> None:
        """The caller holds the lock."""
        if move.leaves_intake:
            await self._leave_intake(consumer.tag)
        if move.has_new_twin:
            async with self._next_prefetch(consumer.twin_prefetch):
                await self._plain.basic_consume(self._channel, consumer.source, self._receiver(consumer),
                                                consumer_tag=consumer.twin_tag, arguments=consumer.arguments)
        if move.old_twin in self._channel.consumers:
            await self._plain.basic_cancel(self._channel, move.old_twin)
        if move.rejoins_intake:  # basic_consume() would refuse the tag, which aiormq still knows
            async with self._next_prefetch(consumer.limit):
                await self._plain.rpc(self._channel, aiormq.spec.Basic.Consume(queue=consumer.queue, consumer_tag=consumer.tag,
                                                                               arguments=consumer.arguments))

    async def _leave_intake(self, tag: str) -> None:
        """aiormq forgets the consumer at RabbitMQ's answer, and _on_cancelled() puts it back."""
        if tag in self._channel.consumers:
            self._leaving[tag] = self._channel.consumers[tag]
            try:
                await self._plain.basic_cancel(self._channel, tag)
            finally:
                del self._leaving[tag]

    async def _send(self, frames: list[tuple[int, bool]], send: Callable[..., Awaitable[None]]) -> None:
        async def send_all() -> None:
            try:
                for frame in frames:
                    await send(*frame)
            finally:
                self._tend_aside()
                self._release_soon()

        async def send_together() -> None:
            async with self._lock:
                self._ledger.note_work()
                await send_all()

        # The parts of a multiple ack are all sent, even if the application cancels its task or closes the channel.
        needs_lock = len(frames) > 1 or self._is_replacing or self._ledger.is_transactional
        await (asyncio.shield(send_together()) if needs_lock else send_all())

    def _release_soon(self) -> None:
        """A held job must not inherit the context variables, such as a tenant or a trace, of the job that made room."""
        for consumer in self._ledger.ready_windows():
            if isinstance(consumer, Consumer) and self._is_open():
                self._context.copy().run(self._channel.create_task, self._release(consumer))

    async def _release(self, consumer: Consumer) -> None:
        """Runs one job, because aiormq gives each its own task. Taking it only here keeps the ledger in the handlers' order."""
        message = self._take(consumer)
        if consumer.is_ready:
            self._channel.create_task(self._release(consumer))
        if message is not None:
            await consumer.handler(message)

    def _observe_cancels(self) -> None:
        if not isinstance(self._channel.consumers, _ObservedConsumers):
            self._channel.consumers = _ObservedConsumers(self._channel.consumers)
            self._channel.consumers.on_removed = self._on_cancelled

    def _on_cancelled(self, tag: str) -> None:
        if tag in self._leaving:
            self._channel.consumers[tag] = self._leaving[tag]
        elif tag in self._consumers:
            self._in_background(self._retire, self._consumers.pop(tag))
        elif is_twin(tag) and self._on_twin_cancelled(tag, self._channel.connection):
            self._ending_twins.add(tag)
            self._in_background(self._end_twin, tag)
        if tag in self._ending_twins:  # a late ack revives a twin that timed out, and aiormq would drop its deliveries
            self._channel.consumers[tag] = lambda message: self._return_job(message.delivery.delivery_tag)

    async def _end_twin(self, tag: str) -> None:
        try:
            async with self._lock:
                if self._is_open():
                    await self._plain.basic_cancel(self._channel, tag)
        finally:
            self._ending_twins.discard(tag)
            self._channel.consumers.pop(tag, None)

    async def _return_job(self, tag: int) -> None:
        """Unlike a reject, a nack does not count as a failed delivery."""
        if self._is_open():
            await self._plain.basic_nack(self._channel, tag, requeue=True)

    def _on_cancel_interrupted(self, consumer: Consumer) -> None:
        """A cancel that times out or is itself cancelled while it waits for its turn leaves the consumer subscribed."""
        if not self._is_open():
            return
        if consumer.tag not in self._channel.consumers:
            self._in_background(self._retire, consumer)
            return
        consumer.is_open = True
        self._consumers[consumer.tag] = consumer
        self._start_shift(consumer)
        if consumer.twin_tag not in self._channel.consumers:
            self._seek_twin(consumer)
        self._release_soon()

    async def _retire(self, consumer: Consumer) -> None:
        consumer.is_open = False
        async with self._lock:
            await self._cancel_twin(consumer, None)
        await self._requeue_held(consumer)

    async def _cancel_twin(self, consumer: Consumer, timeout: float | None) -> None:
        """The caller holds the lock."""
        if consumer.twin_tag in self._channel.consumers and self._is_open():
            await self._plain.basic_cancel(self._channel, consumer.twin_tag, timeout=timeout)

    async def _requeue_held(self, consumer: Consumer) -> None:
        for tag in self._ledger.close(consumer):
            if self._is_open():
                await self._plain.basic_reject(self._channel, tag, requeue=True)
        if self._ledger.refusals:
            self._refuse_soon()  # the caller may hold the lock
