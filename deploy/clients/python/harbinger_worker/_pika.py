"""Wraps pika.channel.Channel, which lies under every adapter, including BlockingConnection.

Only public methods are replaced. These private members are used, and checked first: Channel._rpc, Channel._consumers,
Channel._blocking, Channel._send_method, Channel._get_cookie, Connection._channels, Connection._adapter_add_callback_threadsafe,
Connection._adapter_call_later and BlockingChannel._impl. With pika.Connection, which comes after pika 1.4, a channel's
_channel is used if it is there.
"""
from __future__ import annotations

import contextlib
import contextvars
import functools
import math
import sys
import time
from collections.abc import Callable, Iterator
from types import SimpleNamespace
from typing import Any

import pika
from pika.adapters.blocking_connection import BlockingChannel
from pika.channel import Channel
from pika.connection import Connection

from . import _log, _patch, _rules
from ._channel import ChannelWrapper, Consumer, Move, check_consumers, is_twin
from ._pika_link import PikaOrigin, count_waiting, probe
from ._settings import Settings

METHODS = ("add_on_cancel_callback", "basic_ack", "basic_cancel", "basic_consume", "basic_get", "basic_nack", "basic_publish",
           "basic_qos", "basic_recover", "basic_reject", "tx_commit", "tx_rollback", "tx_select")
_REPLACED_TWINS_KEPT = 8


def install(settings: Callable[[], Settings]) -> None:
    """Changes nothing if it raises."""
    if not pika.__version__.startswith("1."):
        raise _patch.Unrecognised(f"version {pika.__version__}")
    _patch.require(Channel, "_rpc", "_send_method", "_get_cookie")
    _patch.require(BlockingChannel, "basic_cancel", "basic_consume", "cancel", "consume")
    _patch.require(Connection, "_adapter_add_callback_threadsafe", "_adapter_call_later")
    plain = _patch.originals(Channel, PikaChannel, METHODS)
    all_tags = Channel.consumer_tags.fget

    BlockingChannel.basic_cancel = _unreported(BlockingChannel.basic_cancel)
    BlockingChannel.cancel = _unreported(BlockingChannel.cancel)
    BlockingChannel.basic_consume = _with_watched_handler(BlockingChannel.basic_consume)
    BlockingChannel.consume = _with_watched_loop(BlockingChannel.consume)
    threaded = getattr(sys.modules.get("pika.adapters.thread_safe_connection"), "Channel", None)
    if threaded and hasattr(threaded, "basic_consume"):
        threaded.basic_consume = _with_watched_thread(threaded.basic_consume)
    Channel.consumer_tags = property(lambda channel: [tag for tag in all_tags(channel) if not is_twin(tag)])
    _patch.route(Channel, plain, lambda channel: PikaChannel(channel, plain, settings()))
    _patch.remember_secrets(Connection)
    check_consumers(Channel, settings)
    _log.silence_own_threads("pika")


def _unreported(cancel: Callable[..., Any]) -> Callable[..., Any]:
    """Before BlockingChannel cancels a consumer, it rejects the jobs that the handler has not seen. Those have not failed."""
    @functools.wraps(cancel)
    def call(channel: Any, *args: Any, **kwargs: Any) -> Any:
        wrapper = getattr(getattr(channel, "_impl", None), _patch.WRAPPER, None)
        if not wrapper:
            return cancel(channel, *args, **kwargs)
        was_reporting, wrapper.is_reporting = wrapper.is_reporting, False
        try:
            return cancel(channel, *args, **kwargs)
        finally:
            wrapper.is_reporting = was_reporting

    return call


def _with_watched_handler(consume: Callable[..., Any]) -> Callable[..., Any]:
    """BlockingChannel buffers deliveries, so its handlers run outside those of the wrapped channel."""
    @functools.wraps(consume)
    def call(channel: Any, queue: Any, on_message_callback: Any, *args: Any, **kwargs: Any) -> Any:
        wrapper = _blocking_wrapper(channel)
        return consume(channel, queue, wrapper.watched(on_message_callback) if wrapper else on_message_callback, *args, **kwargs)

    return call


def _with_watched_loop(consume: Callable[..., Any]) -> Callable[..., Any]:
    """The body of a loop over BlockingChannel.consume() is a handler too."""
    @functools.wraps(consume)
    def call(channel: Any, *args: Any, **kwargs: Any) -> Any:
        wrapper, deliveries = _blocking_wrapper(channel), consume(channel, *args, **kwargs)
        return wrapper.watched_loop(channel, deliveries) if wrapper else deliveries

    return call


def _with_watched_thread(consume: Callable[..., Any]) -> Callable[..., Any]:
    """pika.Connection runs a channel's handlers one at a time, in a thread beside the I/O loop."""
    @functools.wraps(consume)
    def call(channel: Any, queue: Any, on_message_callback: Any, *args: Any, **kwargs: Any) -> Any:
        wrapper = getattr(getattr(channel, "_channel", None), _patch.WRAPPER, None)
        if wrapper:
            wrapper.is_threaded = True
        return consume(channel, queue, wrapper.watched(on_message_callback) if wrapper else on_message_callback, *args, **kwargs)

    return call


def _blocking_wrapper(channel: Any) -> PikaChannel | None:
    wrapper = getattr(getattr(channel, "_impl", None), _patch.WRAPPER, None)
    if wrapper:
        wrapper.is_blocking = True
    return wrapper


class PikaChannel(ChannelWrapper):
    _origin: PikaOrigin

    def __init__(self, channel: Any, plain: SimpleNamespace, settings: Settings) -> None:
        super().__init__(PikaOrigin(channel.connection), settings)
        self._channel, self._plain = channel, plain
        self.is_blocking = False  # its handlers only fill the buffer of a BlockingChannel
        self.is_threaded = False  # its handlers only pass the jobs to the thread of a pika.Connection
        self._n_recovers = 0  # that RabbitMQ has not answered
        self._awaits_turn = False  # to send the refusals
        self._context = contextvars.Context()  # the one in which pika has last delivered a job
        plain.add_on_cancel_callback(channel, self._on_cancelled_by_broker)

    def watched(self, handler: Any) -> Any:
        """Lets the pace see whether the handler settles its job before it returns."""
        def on_message(channel: Any, method: Any, properties: Any, body: bytes) -> None:
            self._before_handler(channel)
            try:
                handler(channel, method, properties, body)
            finally:
                self._after_acks(functools.partial(self._after_handler, method.delivery_tag))

        return on_message if callable(handler) and self._settings.prefetch == "auto" else handler

    def watched_loop(self, channel: Any, deliveries: Iterator[Any]) -> Iterator[Any]:
        def watch() -> Iterator[Any]:
            for delivery in deliveries:
                self._before_handler(channel)
                try:
                    yield delivery
                finally:
                    self._after_handler(getattr(delivery[0], "delivery_tag", 0))  # it has none at a timeout

        return watch() if self._settings.prefetch == "auto" else deliveries

    def _before_handler(self, channel: Any) -> None:
        if self._is_replacing and self.is_blocking and channel.is_open and not self._global_prefetch:
            channel.basic_qos(prefetch_count=self._prefetch)  # waits for the requests before it

    def _after_acks(self, action: Callable[[], None]) -> None:
        """An ack from the thread of a pika.Connection is still on its way to the I/O loop."""
        if not self.is_threaded:
            action()
        elif self._is_open():
            self._channel.connection._adapter_add_callback_threadsafe(action)

    def _after_handler(self, tag: int) -> None:
        consumer = self._ledger.window_of(tag)
        if isinstance(consumer, Consumer) and consumer.pace and self._is_open():
            consumer.pace.is_concurrent = True
            self._follow_pace(consumer, consumer.pace)

    def add_on_cancel_callback(self, callback: Any) -> None:
        def unless_twin(frame: Any) -> None:
            if not is_twin(frame.method.consumer_tag):
                callback(frame)

        self._plain.add_on_cancel_callback(self._channel, unless_twin)

    def basic_qos(self, prefetch_size: int = 0, prefetch_count: int = 0, global_qos: bool = False, callback: Any = None) -> None:
        for move, consumer in self._moves_before_qos(prefetch_count, global_qos):
            self._make(move, consumer)
        self._plain.basic_qos(self._channel, prefetch_size, prefetch_count, global_qos, callback)
        self._note_qos(prefetch_count, global_qos)

    def basic_consume(self, queue: str, on_message_callback: Any, auto_ack: bool = False, exclusive: bool = False,
                      consumer_tag: str | None = None, arguments: Any = None, callback: Any = None) -> str:
        def consume(handler: Any) -> str:
            return self._plain.basic_consume(self._channel, queue, handler, auto_ack, exclusive, consumer_tag, arguments,
                                             callback)

        handler = on_message_callback if self.is_blocking or self.is_threaded else self.watched(on_message_callback)
        consumer = self._new_consumer(queue, handler, arguments, auto_ack=auto_ack, exclusive=exclusive)
        if not consumer or not callable(on_message_callback):
            return consume(self._screening(queue, self._noting(on_message_callback, auto_ack), auto_ack))
        if consumer.pace:
            self._time_calls(3)  # before a job can delay a reply
        with self._next_prefetch(consumer.limit):
            tag = consume(self._screening(queue, functools.partial(self._on_message, consumer)))
        self._register(consumer, tag)
        return tag

    def basic_get(self, queue: str, callback: Any, auto_ack: bool = False) -> None:
        self._plain.basic_get(self._channel, queue, self._noting(callback, auto_ack), auto_ack)

    def basic_cancel(self, consumer_tag: str = "", callback: Any = None) -> None:
        self._cancel_twin(consumer_tag)  # first, so that the application's cancel-ok covers both
        self._plain.basic_cancel(self._channel, consumer_tag, callback)
        self._retire(consumer_tag)

    def basic_publish(self, *args: Any, **kwargs: Any) -> None:
        self._plain.basic_publish(self._channel, *args, **kwargs)
        self._ledger.note_work()

    def basic_ack(self, delivery_tag: int = 0, multiple: bool = False) -> None:
        frames = self._settle(delivery_tag, multiple, is_ok=True)
        self._time_trip()
        for frame in frames:
            self._plain.basic_ack(self._channel, *frame)
        self._tend_aside()
        self._release_soon()

    def basic_nack(self, delivery_tag: int = 0, multiple: bool = False, requeue: bool = True) -> None:
        for frame in self._settle(delivery_tag, multiple, is_ok=False, requeue=requeue):
            self._plain.basic_nack(self._channel, *frame, requeue)
        self._tend_aside()
        self._release_soon()

    def basic_reject(self, delivery_tag: int = 0, requeue: bool = True) -> None:
        """pika itself calls this for a delivery that crosses a cancel. That tag is new, so the ledger passes it on."""
        for tag, _multiple in self._settle(delivery_tag, False, is_ok=False, requeue=requeue, is_rejection=True):
            self._plain.basic_reject(self._channel, tag, requeue)
        self._tend_aside()
        self._release_soon()

    def basic_recover(self, requeue: bool = False, callback: Any = None) -> None:
        def on_recovered(frame: Any) -> None:
            self._n_recovers -= 1
            self._ledger.recover()
            if callback:
                callback(frame)

        self._plain.basic_recover(self._channel, requeue, on_recovered)
        self._n_recovers += 1

    def tx_select(self, callback: Any = None) -> None:
        self._plain.tx_select(self._channel, callback)
        self._ledger.is_transactional = True

    def tx_commit(self, callback: Any = None) -> None:
        if not self._is_waiting():
            self._send_refusals()
        self._plain.tx_commit(self._channel, callback)
        self._ledger.commit()
        self._tend_aside()
        self._release_soon()

    def tx_rollback(self, callback: Any = None) -> None:
        self._plain.tx_rollback(self._channel, callback)
        self._ledger.roll_back(time.monotonic())
        self._refuse_soon()

    def _is_open(self) -> bool:
        return self._channel.is_open

    def _obstacle(self) -> str | None:
        tables = getattr(self._channel, "_consumers", None), getattr(self._channel.connection, "_channels", None)
        if not all(isinstance(table, dict) for table in tables) or not hasattr(self._channel, "_blocking"):
            return "this version of pika is not recognised"
        return self._origin.obstacle()

    def _screening(self, queue: str, handler: Any, auto_ack: bool = False) -> Any:
        def on_message(channel: Any, method: Any, properties: Any, body: bytes) -> None:
            if self._admits(queue, method, properties, auto_ack=auto_ack):
                handler(channel, method, properties, body)
            else:
                self._refuse_soon()

        return on_message if callable(handler) else handler

    def _is_waiting(self) -> bool:
        """While a reply is outstanding, pika queues further requests, and lets publishes and acks overtake them."""
        return bool(getattr(self._channel, "_blocking", None))

    def _refuse_soon(self) -> None:
        def on_turn(_frame: Any) -> None:
            self._awaits_turn = False
            self._refuse_soon()

        if not self._ledger.refusals or self._ledger.has_open_work or self._awaits_turn or not self._is_open():
            return
        if not self._ledger.is_transactional:
            self._send_refusals()
        elif self._is_waiting():
            self._awaits_turn = True
            self._plain.tx_select(self._channel, on_turn)  # changes nothing, and is answered after the earlier requests
        else:
            self._send_refusals()
            self._plain.tx_commit(self._channel)

    def _send_refusals(self) -> None:
        """A pending basic.recover requeues the jobs, after which RabbitMQ does not know their tags."""
        while self._ledger.refusals and not self._n_recovers and self._is_open():
            tag, requeue, is_rejection = self._ledger.refusals.popleft()
            if is_rejection:
                self._plain.basic_reject(self._channel, tag, requeue)
            else:
                self._plain.basic_nack(self._channel, tag, False, True)

    def _noting(self, handler: Any, auto_ack: bool) -> Any:
        def on_message(channel: Any, method: Any, properties: Any, body: bytes) -> None:
            self._note_other_delivery(method)
            handler(channel, method, properties, body)

        return on_message if callable(handler) and not auto_ack else handler

    @contextlib.contextmanager
    def _next_prefetch(self, count: int) -> Iterator[None]:
        """RabbitMQ gives a new consumer the channel's latest prefetch. pika queues the requests, so nothing waits here."""
        if count == self._prefetch:
            yield
            return
        self._plain.basic_qos(self._channel, prefetch_count=count)
        try:
            yield
        finally:
            self._plain.basic_qos(self._channel, prefetch_count=self._prefetch)

    def _time_calls(self, count: int) -> None:
        """The requests change nothing. pika sends each when the last has been answered."""
        def on_reply(is_last: bool, _frame: Any) -> None:
            self._trip.end(time.monotonic())
            if not is_last:
                self._trip.begin(time.monotonic())

        self._trip.begin(time.monotonic())
        for number in range(1, count + 1):
            self._plain.basic_qos(self._channel, prefetch_count=self._prefetch,
                                  callback=functools.partial(on_reply, number == count))

    def _time_trip(self) -> None:
        """Measures again when the worker runs out of jobs. The request precedes the ack, so its reply precedes the next job."""
        if not (self._ledger.is_idle and self._trip.is_due(time.monotonic())):
            return
        is_narrow = any(consumer.pace and consumer.pace.limit for consumer in self._consumers.values())
        if is_narrow and self._is_open() and not (self._ledger.is_transactional or self._global_prefetch or self._is_waiting()):
            self._time_calls(1)

    def _call_soon(self, function: Callable[..., None], *arguments: object) -> None:
        self._channel.connection._adapter_add_callback_threadsafe(functools.partial(function, *arguments))

    def _call_later(self, seconds: float, function: Callable[[], None]) -> None:
        self._channel.connection._adapter_call_later(seconds, function)

    def _probe_soon(self, work: str, on_answer: Callable[[int], None]) -> None:
        self._call_soon(self._probe_in_place, work, on_answer)

    def _probe_in_place(self, work: str, on_answer: Callable[[int], None]) -> None:
        if not self._ask_in_place(probe, work, on_answer):
            on_answer(_rules.UNANSWERED)

    def _count(self, work: str, on_answer: Callable[[float], None]) -> None:
        if not self._ask_in_place(count_waiting, work, on_answer):
            on_answer(math.inf)

    def _ask_in_place(self, ask: Callable[..., Any], work: str, on_answer: Callable[..., None]) -> bool:
        """Returns whether a channel was free. It takes the highest, to stay clear of an application that numbers its own."""
        connection = self._channel.connection
        numbers = range(connection.params.channel_max or pika.channel.MAX_CHANNELS, 0, -1)
        number = next((each for each in numbers if each not in connection._channels), None)
        if number is None or not connection.is_open:
            return False
        channel = ask(connection, work, on_answer, number)
        # BlockingConnection.close() takes the cookie for a BlockingChannel, even if this channel has closed and dropped it since.
        channel._get_cookie = lambda: SimpleNamespace(is_open=False)
        setattr(channel, _log.PROBE_MARK, True)
        return True

    def _subscribe_soon(self, consumer: Consumer) -> None:
        self._call_soon(self._subscribe, consumer)

    def _subscribe(self, consumer: Consumer) -> None:
        verdict = self._judge_cancel(consumer)
        for tag in verdict.tags_to_requeue:
            self._plain.basic_nack(self._channel, tag, False, True)  # unlike a reject, it does not count as a failed delivery
        if verdict.ends_consumer:
            self._end_as_cancelled(consumer)
        self._release_soon()
        self._make(self._next_move(consumer), consumer)

    def _make(self, move: Move, consumer: Consumer) -> None:
        if move.leaves_intake:  # pika keeps the tag, so it passes on the deliveries that are on their way
            self._channel._rpc(pika.spec.Basic.Cancel(consumer_tag=consumer.tag, nowait=True))
        if move.has_new_twin:
            self._channel._consumers[consumer.twin_tag] = functools.partial(self._on_message, consumer)
            self._consume_unseen(consumer.source, consumer.twin_tag, consumer.twin_prefetch, consumer.arguments)
        if move.old_twin:
            self._cancel_replaced(consumer, move.old_twin)
        if move.rejoins_intake:
            self._consume_unseen(consumer.queue, consumer.tag, consumer.limit, consumer.arguments)

    def _consume_unseen(self, queue: str, tag: str | None, prefetch: int, arguments: dict[str, Any]) -> None:
        """basic_consume() cannot set nowait, and BlockingChannel would mistake the reply for that of its own next consumer."""
        with self._next_prefetch(prefetch):
            self._channel._rpc(pika.spec.Basic.Consume(queue=queue, consumer_tag=tag, nowait=True, arguments=arguments))

    def _end_as_cancelled(self, consumer: Consumer) -> None:
        """Ends the consumer at RabbitMQ, and then hands pika the frame with which RabbitMQ cancels one."""
        channel, cancel = self._channel, pika.spec.Basic.Cancel

        def on_cancelled(_frame: Any) -> None:
            if self._consumers.get(consumer.tag) is consumer and self._is_open():
                frame = pika.frame.Method(channel.channel_number, cancel(consumer.tag, nowait=True))
                channel.callbacks.process(channel.channel_number, frame.method, channel.connection, frame)

        channel._rpc(cancel(consumer.tag), on_cancelled, [(pika.spec.Basic.CancelOk, {"consumer_tag": consumer.tag})])

    def _cancel_replaced(self, consumer: Consumer, tag: str) -> None:
        """basic_cancel() would requeue the deliveries that are on their way. So pika learns of the cancel only much later."""
        def on_subscribed(_frame: Any) -> None:
            self._is_replacing = False

        self._is_replacing = True
        self._plain.basic_qos(self._channel, prefetch_count=self._prefetch, callback=on_subscribed)
        self._channel._rpc(pika.spec.Basic.Cancel(consumer_tag=tag, nowait=True))
        consumer.replaced_tags.append(tag)
        if len(consumer.replaced_tags) > _REPLACED_TWINS_KEPT:
            self._channel._consumers.pop(consumer.replaced_tags.pop(0), None)

    def _on_message(self, consumer: Consumer, _channel: Any, method: Any, properties: Any, body: bytes) -> None:
        self._context = contextvars.copy_context()
        self._trip.note_delivery(time.monotonic())
        self._arrive(consumer, method, properties, (method, properties, body))
        self._release(consumer)

    def _release_soon(self) -> None:
        """A handler must not be called from inside an ack. Nor may asyncio give it the context variables of the acking job."""
        for consumer in self._ledger.ready_windows():
            self._context.copy().run(self._call_soon, self._release, consumer)

    def _release(self, consumer: Consumer) -> None:
        while consumer.is_ready and self._is_open():
            consumer.handler(self._channel, *self._take(consumer))

    def _on_cancelled_by_broker(self, frame: Any) -> None:
        tag = frame.method.consumer_tag
        if not is_twin(tag):
            self._cancel_twin(tag)
            self._retire(tag)
        elif self._on_twin_cancelled(tag, self._channel.connection) and self._is_open():
            # A late ack revives a twin that timed out. pika requeues the deliveries that cross this cancel, if it knows the tag.
            self._channel._consumers.setdefault(tag, None)
            self._plain.basic_cancel(self._channel, tag)

    def _cancel_twin(self, tag: str) -> None:
        """pika requeues the deliveries that cross the cancel."""
        consumer = self._consumers.get(tag)
        if consumer and self._is_open():
            for twin_tag in (*consumer.replaced_tags, consumer.twin_tag):
                if twin_tag in self._channel._consumers:
                    self._plain.basic_cancel(self._channel, twin_tag)

    def _retire(self, tag: str) -> None:
        consumer = self._consumers.pop(tag, None)
        if consumer and self._is_open():
            for delivery_tag in self._ledger.close(consumer):
                self._plain.basic_reject(self._channel, delivery_tag, True)
            self._refuse_soon()
