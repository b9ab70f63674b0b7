"""What the wrappers of pika's and aiormq's channels share. It runs on the channel's thread, and sends nothing."""
from __future__ import annotations

import abc
import functools
import math
import time
import uuid
import weakref
from collections.abc import Callable, Iterator, Mapping
from typing import Any, NamedTuple

from . import _aside, _libraries, _patch, _restore, _rules, _unlisted
from ._ledger import Job, Ledger, Report, Usage, Window
from ._log import warn_once
from ._pace import Pace, Trip
from ._prober import Prober, Watch
from ._reporter import Reporter
from ._service import Origin
from ._settings import Settings
from ._shift import Contact, Shift, can_be_short

_TWIN_PREFIX = "harbinger.twin."
_SHORT_TWIN_PREFIX = _TWIN_PREFIX + "short."
_LOOK_SECONDS = 0.5  # between two looks at a short worker's role, which also changes without news
# A quorum queue would refuse the twin by closing the connection, and a probe does not show the queue's type.
_GLOBAL_PREFETCH = "its channel has a global prefetch"


def is_twin(tag: object) -> bool:
    return isinstance(tag, str) and tag.startswith(_TWIN_PREFIX)


def _is_short_twin(tag: str | None) -> bool:
    return tag is not None and tag.startswith(_SHORT_TWIN_PREFIX)


def warn_unordered(queue: str, reason: str) -> None:
    warn_once(reason, queue, f"the jobs of '{queue}' are not ordered, because {reason}.")


def check_consumers(channel_class: type, settings: Callable[[], Settings]) -> None:
    """Tells of a wrong set-up. The prefetch and the deliveries of a channel that is older than the wrapping are unknown."""
    def check(channel: Any, queue: object = None, *_args: Any, **_kwargs: Any) -> None:
        _libraries.stop_at_mistake()
        if not isinstance(queue, str):
            return
        _unlisted.note_consumer(queue, settings)
        if not hasattr(channel, _patch.WRAPPER) and queue in settings().work_queues:
            warn_unordered(queue, "its channel was opened before the call of instrument()")

    _patch.observe(channel_class, "basic_consume", check)


class Suspicion(NamedTuple):
    """RabbitMQ has cancelled a twin, and a consumer timeout may be the cause."""
    twin_tag: str
    shown_tags: set[int]  # of the twin's jobs that the application had then


class Verdict(NamedTuple):
    ends_consumer: bool  # the application must hear that its consumer is cancelled
    tags_to_requeue: list[int]


class Move(NamedTuple):
    """What a channel must send for one consumer, in this order. The library must not notice the first step or the last."""
    leaves_intake: bool = False
    has_new_twin: bool = False
    old_twin: str | None = None  # to cancel
    rejoins_intake: bool = False


class Consumer(Window):
    """The application's consumer of a listed queue, with its twin."""

    def __init__(self, queue: str, work: str, prefetch: int, handler: Any, arguments: Mapping[str, Any] | None) -> None:
        super().__init__(prefetch, queue)
        self.work, self.handler, self.arguments = work, handler, dict(arguments or {})
        self.tag = ""
        self.source = work  # the queue that `watch` probes, and that the next twin consumes
        self.shift: Shift | None = None  # in a short worker
        self.replaced_tags: list[str] = []  # of earlier twins that the library still knows
        self.watch: Watch | None = None
        self.suspicion: Suspicion | None = None
        self.probed_at = -math.inf
        self.awaits_tick = self.awaits_look = False


class ChannelWrapper(abc.ABC):
    has_synchronous_handlers = True  # only those can show that they run one job at a time

    def __init__(self, origin: Origin, settings: Settings) -> None:
        self.is_reporting = True
        self._origin, self._settings = origin, settings
        self._ledger = Ledger()
        self._consumers: dict[str, Consumer] = {}
        self._others = Window()
        self._prefetch = self._global_prefetch = 0  # as the application has set them
        self._n_reports = 0
        self._trip = Trip()
        # A quorum queue requeues a delivery that crosses a cancel, so no ack should make room for one while a twin is replaced.
        self._is_replacing = False

    @abc.abstractmethod
    def _is_open(self) -> bool:
        """May be called from any thread."""

    @abc.abstractmethod
    def _subscribe_soon(self, consumer: Consumer) -> None:
        """Asks the channel's thread to act on the probes' news. May be called from any thread."""

    @abc.abstractmethod
    def _probe_soon(self, work: str, on_answer: Callable[[int], None]) -> None:
        """Asks the channel's thread to probe on a spare channel of its connection. May be called from any thread."""

    @abc.abstractmethod
    def _count(self, work: str, on_answer: Callable[[float], None]) -> None:
        """Asks for the number of waiting jobs on a spare channel of its connection. A refusal counts as infinity."""

    @abc.abstractmethod
    def _call_later(self, seconds: float, function: Callable[[], None]) -> None:
        """Calls it on the channel's thread."""

    @abc.abstractmethod
    def _refuse_soon(self) -> None:
        """Sends the ledger's refusals, as soon as the application's transaction allows it."""

    @abc.abstractmethod
    def _obstacle(self) -> str | None:
        """Returns the library's reason why this channel cannot have twins, if there is one."""

    @functools.cached_property
    def _reporter(self) -> Reporter:
        return Reporter.shared(self._origin, self._settings.reports)

    def _usages(self) -> list[Usage] | None:
        """Runs on the reporter's thread, so a handler that blocks does not silence the worker."""
        if not self._is_open():
            return None
        consumers = self._consumers.copy().values()
        short = [consumer.queue for consumer in consumers if _is_short_twin(consumer.twin_tag)]
        return [usage._replace(is_only_short=self._settings.is_only_short, n_short_twins=short.count(usage.queue))
                for usage in self._ledger.usages(consumers)]

    def _note_qos(self, prefetch: int, is_global: bool) -> None:
        if is_global:
            self._global_prefetch = prefetch
        else:
            self._prefetch = prefetch

    def _new_consumer(self, queue: str, handler: Any, arguments: Any, *, auto_ack: bool, exclusive: bool) -> Consumer | None:
        """Returns None for a consumer that must be left alone."""
        if not isinstance(queue, str) or queue not in self._settings.work_queues:
            return None
        reason = self._obstacle()
        if auto_ack:
            reason = "its consumer uses automatic acks"
        elif exclusive:
            reason = "its consumer is exclusive"
        elif self._global_prefetch:
            reason = _GLOBAL_PREFETCH
        if reason:
            warn_unordered(queue, reason)
            return None
        consumer = Consumer(queue, self._settings.work_queues[queue], self._prefetch, handler, arguments)
        if isinstance(self._settings.prefetch, int):
            consumer.limit = _rules.limited_prefetch(self._prefetch, self._settings.prefetch)
        elif self._settings.prefetch == "auto":
            consumer.pace = Pace()
            consumer.pace.is_concurrent = not self.has_synchronous_handlers
            consumer.pace.update(self._trip.seconds, time.monotonic())
        return consumer

    def _register(self, consumer: Consumer, tag: str) -> None:
        consumer.tag = tag
        self._consumers[tag] = consumer
        self._ledger.has_twins = True
        if self._settings.is_only_short and can_be_short(consumer.queue, consumer.work):
            consumer.shift = Shift(consumer.queue, consumer.work, self._contact(consumer), time.monotonic())
        self._start_shift(consumer)
        self._seek_twin(consumer)

    def _start_shift(self, consumer: Consumer) -> None:
        def look() -> None:
            consumer.awaits_look = consumer.is_open and self._is_open()
            if consumer.awaits_look:
                self._subscribe_soon(consumer)
                self._call_later(_LOOK_SECONDS, look)

        if consumer.shift:
            consumer.shift.start()
            if not consumer.awaits_look:
                look()

    def _seek_twin(self, consumer: Consumer, doubts: int = 0) -> None:
        if consumer.shift and _is_short_twin(consumer.twin_tag):
            consumer.shift.lose_twin(time.monotonic())
            self._subscribe_soon(consumer)
        consumer.twin_tag = None
        self._probe(consumer, doubts)

    def _contact(self, consumer: Consumer) -> Contact:
        """The services must not keep a dropped connection alive, because RabbitMQ requeues its jobs when it is collected."""
        weak_self: ChannelWrapper = weakref.proxy(self)
        weak_consumer = weakref.ref(consumer)

        def is_wanted() -> bool:
            asker = weak_consumer()
            try:
                return asker is not None and asker.is_open and weak_self._is_open()
            except ReferenceError:
                return False

        def on_news() -> None:
            asker = weak_consumer()
            if asker is not None:  # else it ended while the probe was under way
                weak_self._subscribe_soon(asker)

        return Contact(self._origin, is_wanted, on_news, lambda queue, on_answer: weak_self._probe_soon(queue, on_answer))

    def _probe(self, consumer: Consumer, doubts: int = 0) -> None:
        contact, weak_consumer = self._contact(consumer), weakref.ref(consumer)

        def is_wanted() -> bool:
            return getattr(weak_consumer(), "watch", None) is watch and contact.is_wanted()

        def probe_in_place() -> None:
            contact.probe_in_place(watch.work, watch.answer)

        watch: Watch = Watch(consumer.queue, consumer.source, is_wanted, contact.on_news, probe_in_place)
        watch.doubts, watch.warns = doubts, consumer.source == consumer.work
        consumer.watch = watch
        if consumer.twin_tag and watch.began_at < consumer.probed_at + _rules.FRESH_PROBE_SECONDS:
            watch.record(True)
        else:
            consumer.probed_at = watch.began_at
        Prober.shared(self._origin).add(self._origin, watch)

    def _next_move(self, consumer: Consumer) -> Move:
        """The caller must make the move before it asks for another."""
        shift, old_tag, now = consumer.shift, consumer.twin_tag, time.monotonic()
        if shift:
            if consumer.is_paused or not (consumer.is_open and self._is_open()):
                return Move()
            if shift.follow_role(self._may_leave(consumer), now):
                consumer.source, consumer.watch, consumer.probed_at = shift.short, None, now
                self._name_twin(consumer)
                return Move(leaves_intake=True, has_new_twin=True, old_twin=old_tag)
            if shift.delays_twin:
                return Move()
            if not shift.is_short and consumer.source != consumer.work and not consumer.suspicion:
                consumer.source, consumer.probed_at = consumer.work, -math.inf
                self._probe(consumer)
        has_new_twin = self._claim_twin(consumer)
        rejoins = shift is not None and shift.is_returning and self._ends_return(consumer, shift, now)
        return Move(False, has_new_twin, old_tag if old_tag != consumer.twin_tag else None, rejoins)

    def _moves_before_qos(self, prefetch: int, is_global: bool) -> Iterator[tuple[Move, Consumer]]:
        """A global prefetch ends the short role at once, because a quorum intake would refuse the consumer afterwards."""
        for consumer in list(self._consumers.values()) if is_global and prefetch and self._is_open() else ():
            if consumer.shift and consumer.shift.has_left and consumer.is_open and not consumer.is_paused:
                consumer.shift.rejoin()
                old_tag = None
                if _is_short_twin(consumer.twin_tag):
                    old_tag, consumer.twin_tag = consumer.twin_tag, None
                yield Move(old_twin=old_tag, rejoins_intake=True), consumer

    def _may_leave(self, consumer: Consumer) -> bool:
        """A quorum intake counts a cancelled consumer until its jobs are settled, and so would have one worker too many."""
        return not (self._global_prefetch or consumer.suspicion or self._ledger.has_intake_jobs(consumer))

    @staticmethod
    def _ends_return(consumer: Consumer, shift: Shift, now: float) -> bool:
        """Returns whether to rejoin the intake. That waits for the twin of the work queue, unless the queue is unusable."""
        has_intake, watch = shift.finds_intake(), consumer.watch
        if not consumer.twin_tag or _is_short_twin(consumer.twin_tag):
            if watch and not (watch.work == consumer.work and watch.has_failed) and not shift.is_late(now):
                return False
            consumer.twin_tag = None
        if has_intake:
            shift.rejoin()
        return has_intake

    def _claim_twin(self, consumer: Consumer) -> bool:
        """Returns whether to subscribe the twin now. If so, it has a new tag."""
        if consumer.suspicion or not (consumer.watch and consumer.watch.is_usable and consumer.watch.is_wanted()):
            return False
        consumer.watch = None
        if self._global_prefetch:
            warn_unordered(consumer.queue, _GLOBAL_PREFETCH)
            return False
        self._name_twin(consumer)
        return True

    def _name_twin(self, consumer: Consumer) -> None:
        consumer.twin_tag = (_TWIN_PREFIX if consumer.source == consumer.work else _SHORT_TWIN_PREFIX) + uuid.uuid4().hex
        self._reporter.watch(self._origin, self._usages)

    def _on_twin_cancelled(self, tag: str, connection: object) -> bool:
        """Returns whether the twin was in use. The caller must then cancel it too, because RabbitMQ keeps one that timed out."""
        consumer = next((each for each in self._consumers.values() if each.twin_tag == tag), None)
        if not consumer:
            return False
        if _rules.cancels_at_timeout(getattr(connection, "server_properties", None)):
            consumer.suspicion = Suspicion(tag, self._ledger.shown_by(tag))
            self._ledger.park(consumer, tag)
        self._seek_twin(consumer, _rules.DOUBTED_PROBES)
        return True

    def _judge_cancel(self, consumer: Consumer) -> Verdict:
        """Nothing in a cancel says why it came. It was a timeout if the work queue has been there all along.

        A consumer in the short role has missed the cancel of its deleted intake, so that ends it too.
        """
        if consumer.shift and consumer.shift.has_lost_intake and consumer.is_open and self._is_open():
            consumer.shift.end_watch("return")
            return self._end(consumer)
        suspicion, watch = consumer.suspicion, consumer.watch
        if not (suspicion and watch and watch.is_wanted() and (watch.has_failed or watch.is_usable)):
            return Verdict(False, [])
        consumer.suspicion = None
        if watch.has_failed:
            self._ledger.unpark(consumer)
            return Verdict(False, [])
        if suspicion.shown_tags & self._ledger.shown_by(suspicion.twin_tag):
            return self._end(consumer)
        return Verdict(False, self._ledger.drop_parked(consumer))

    def _end(self, consumer: Consumer) -> Verdict:
        consumer.watch, consumer.pace, consumer.is_paused = None, None, True  # it gets no further twin or job
        return Verdict(True, self._ledger.drop_parked(consumer))

    def _admits(self, queue: object, method: Any, properties: Any, *, auto_ack: bool = False) -> bool:
        """Restores a delivery from an intake, or notes that it is dead and returns False. The caller must then reject it.

        A dead job that was acked automatically cannot be rejected. Hiding it would lose it, so the application gets it.
        """
        if not isinstance(queue, str) or queue not in self._settings.work_queues or is_twin(method.consumer_tag):
            return True
        if not auto_ack and _restore.is_dead(method, properties, queue):
            self._ledger.note_dead(method.delivery_tag)
            return False
        _restore.restore_from_intake(method, properties, queue, self._settings.work_queues[queue])
        return True

    def _arrive(self, consumer: Consumer, method: Any, properties: Any, message: object) -> None:
        job_id = twin_tag = candidate = None
        if is_twin(method.consumer_tag):
            twin_tag, method.consumer_tag = method.consumer_tag, consumer.tag
            delivery = _aside.Delivery(method.delivery_tag, twin_tag, method.redelivered, properties.priority or 0,
                                       properties.headers or {}, _is_short_twin(twin_tag))
            candidate = consumer.aside.note_arrival(delivery, time.monotonic())
            job_id = _restore.restore_forwarded(method, properties, consumer.queue, consumer.work)
        message_id = properties.message_id or properties.correlation_id
        job = Job(consumer, method.delivery_tag, job_id, (method, message), message_id)
        job.twin_tag, job.is_redelivered, job.candidate = twin_tag, method.redelivered, candidate
        self._ledger.arrive(job)
        self._tend_aside()

    def _note_other_delivery(self, method: Any) -> None:
        """Any unsettled delivery of the channel takes up a slot, and may be part of a multiple ack."""
        self._ledger.arrive(Job(self._others, method.delivery_tag, None, (method, None)))
        self._take(self._others)

    def _take(self, window: Window) -> Any:
        """Returns the next message that the application may see, with the tag that it must see, or None."""
        taken = self._ledger.take(window, time.monotonic())
        if not taken:
            return None
        tag, (method, message) = taken
        method.delivery_tag = tag
        return message

    def _settle(self, tag: int, multiple: bool, *, is_ok: bool, requeue: bool = False,
                is_rejection: bool = False) -> list[tuple[int, bool]]:
        """Takes the application's tag. Returns RabbitMQ's tag and the flag `multiple` of each frame to send."""
        frames, jobs, report = self._ledger.settle(tag, multiple, is_ok, time.monotonic(), requeue, is_rejection)
        if not self._is_open():  # the library raises its usual error, though aiormq may still send while it is closing
            return frames or [(tag, multiple)]
        if report and self.is_reporting:
            self._report(report, jobs[0].window)
        for job in jobs:
            if job.window.pace and isinstance(job.window, Consumer):
                self._follow_pace(job.window, job.window.pace)
        return frames

    def _follow_pace(self, consumer: Consumer, pace: Pace) -> None:
        """A new prefetch needs a new twin. The old one serves until a probe has succeeded."""
        before = consumer.twin_prefetch
        pace.update(self._trip.seconds, time.monotonic())
        if consumer.twin_prefetch != before and not consumer.watch:
            self._probe(consumer)

    def _tend_aside(self) -> None:
        """Call it after a delivery, and after the frames of a settlement or a commit."""
        for consumer in self._consumers.values():
            if consumer.aside and self._is_open():
                self._ledger.return_due(consumer, time.monotonic())
                self._wait_for_turns(consumer)
        if self._ledger.refusals:
            self._refuse_soon()

    def _wait_for_turns(self, consumer: Consumer) -> None:
        def on_count(n_waiting: float) -> None:
            consumer.aside.end_count(n_waiting, time.monotonic())
            self._tend_aside()

        def on_tick() -> None:
            consumer.awaits_tick = False
            self._tend_aside()

        if self._ledger.is_blocked(consumer) and not consumer.watch:
            self._probe(consumer)  # a new twin frees the prefetch of the jobs that are set aside
        if consumer.aside and not consumer.awaits_tick:
            consumer.awaits_tick = True
            self._call_later(_aside.TICK_SECONDS, on_tick)
        if consumer.twin_tag and consumer.aside.begin_count(time.monotonic()):
            self._count(consumer.work, on_count)

    def _report(self, report: Report, window: Window) -> None:
        self._reporter.add(self._origin, report)
        self._n_reports += 1
        is_limited = not window.pace.is_concurrent if window.pace else self._settings.prefetch
        if self._n_reports % _rules.JOBS_TO_LEARN_SLOTS or is_limited:
            return
        if _rules.is_prefetch_excessive(window.limit, self._ledger.slots):
            is_serial = self.has_synchronous_handlers and not window.pace and self._ledger.slots == 1
            value = "auto" if is_serial else "the number of jobs that it should run at once"
            warn_once("prefetch", window.queue,
                      f"the consumer of '{window.queue}' prefetches {window.limit or 'all'} jobs, and prefetched jobs cannot be "
                      f"reordered. Unless it gathers batches, set HARBINGER_WORKER_PREFETCH to {value}.")
