"""Sets a Celery worker up for Harbinger, with either backend. It comes with the package harbinger-worker.

With the sidecar, add one line to the application:

    import harbinger_celery; harbinger_celery.use_work_queue(app, queue=["celery"])

With the proxy, the application needs no change. The module brings a worker back after it has fallen back to RabbitMQ:

    celery -A APP -b 'amqp://HARBINGER:5673;amqp://RABBITMQ:5672' worker -E -I harbinger_celery

Celery tries its addresses from the first one whenever it loses its connection, but never leaves a connection that works.
For the proxy, this module adds two things:

- A worker that has just lost the first address waits five seconds for it before it takes tasks from another one. That covers
  a quick restart.
- After that, the worker keeps trying to log in at the first address. When it succeeds, it stops taking tasks, finishes those
  that it has, and reconnects. So the move neither interrupts nor repeats a task.

A long task must not keep the worker's other processes idle. If one still runs HARBINGER_RETURN_TIMEOUT seconds (30) after the
worker has started its last task, the worker stays where it is, and tries again five minutes later.
"""
# mypy: allow-untyped-decorators, allow-subclassing-any
import collections
import contextlib
import contextvars
import functools
import importlib
import importlib.machinery
import importlib.util
import inspect
import itertools
import math
import os
import re
import signal
import socket
import threading
import time
import warnings
import weakref
from typing import Any, Callable, Iterable, Optional, Union

import amqp.exceptions
import amqp.spec
import click
import kombu
import kombu.transport.pyamqp
from celery import bootsteps, concurrency, signals
from celery.app.control import Control
from celery.exceptions import WorkerShutdown
from celery.utils.log import get_logger
from celery.worker import state

TIMEOUT_S = float(os.environ.get("HARBINGER_RETURN_TIMEOUT", "30"))
GRACE_S = 5.0
MIN_PAUSE_S, MAX_PAUSE_S = 2.0, 300.0  # before a move; doubles with each, so that a crash loop cannot keep the worker moving
CALM_S = 60.0  # on the first address, after which the pause is short again
LOGIN_TIMEOUT_S = 1.0
POLL_S = 0.1
GATHER_S = 0.005  # after a task with an ETA, so that one new consumer makes room for several
ANSWER_S = 2.0  # how long the worker waits for an answer about a queue before it goes on without one
REST_S = 10.0  # without a question, after which the connection for questions closes
DEFAULT_PREFETCH_MULTIPLIER = 4  # Celery's
MAX_PREFETCH_MULTIPLIER = 16
MIN_RESERVE_S = 0.2  # of work for the whole pool, because a busy machine delays an ack far beyond the round trip
MAX_LIMITED_S, MAX_LIMITED_TASKS = 180.0, 1000  # bounds on the extra tasks that wait in a worker for their rate limit
SHARED_WORK = "harbinger.work"  # the work queue of a configuration that has intake.queue instead of a list
MAX_NAME_BYTES = 255
MAX_PRIORITY = 255
MAX_EXPIRATION_MS = 315_360_000_000  # RabbitMQ refuses more than ten years
MAX_PURGE_ROUNDS = 10  # a busy producer never lets the work queue stay empty
MAX_COMPARED_TASKS = 256  # of those that wait for a process; thousands can, when their ETA has come
MAX_LISTED_TASKS = 32  # the running tasks that a heartbeat names
_BACK_PREFIX = "harbinger.back."  # of the exchange through which a work queue dead-letters to its intake
_LIMITS = ("delivery_limit", "maxlen")  # as reasons in x-death
_CARRIED = "x-harbinger-deaths"  # on RabbitMQ 4, the x-death of a job's earlier rounds
_DEATH_HEADERS = ("x-death", *(f"x-{end}-death-{part}" for end in ("first", "last") for part in ("exchange", "queue", "reason")))
_TTLS = re.compile(r"([0-9]{0,12})/([0-9]{1,12})")  # the producer's expiration, if any, and Harbinger's

# What the module replaces or reads in Celery and kombu, apart from their documented API. _Chooser checks its own part.
_PURGE_INTERNALS = {"celery.app.control:Control": "purge", "kombu.transport.pyamqp:Channel": "queue_purge"}
_WORKER_INTERNALS = {
    "amqp.abstract_channel:AbstractChannel": "_callbacks",
    "celery.concurrency.base:BasePool": "apply_async num_processes is_green",
    "celery.events.dispatcher:EventDispatcher": "publish",
    "celery.worker.consumer.consumer:Consumer": "_limit_task call_soon connection_for_write controller disable_rate_limits hub "
                                                "initial_prefetch_count prefetch_multiplier task_buckets",
    "celery.worker.consumer.events:Events": "start",
    "celery.worker.consumer.tasks:Tasks": "start",
    "celery.worker:state": "active_requests maybe_shutdown reserved_requests should_stop total_count",
    "kombu.common:QoS": "callback decrement_eventually increment_eventually update value",
    "kombu:Consumer": "_active_tags _basic_consume add_queue cancel_by_queue consume consuming_from",
    "kombu:Queue": "consume",
}

logger = get_logger(__name__)
_everywhere: dict[str, str] = {}  # from use_work_queues_everywhere()
_purging_app: contextvars.ContextVar[Any] = contextvars.ContextVar("purging_app", default=None)  # during app.control.purge()


def _load_turns() -> Any:
    """Returns the optional module that lies beside this file, or None. Its folder need not be on the path."""
    spec = importlib.machinery.PathFinder.find_spec("harbinger_celery_turns", [os.path.dirname(os.path.abspath(__file__))])
    if not spec or not spec.loader:
        return None
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


_turns = _load_turns()


def _has_member(owner: Any, name: str) -> bool:
    """An attribute that the constructor sets counts too."""
    code = getattr(inspect.unwrap(owner.__init__), "__code__", None)
    return hasattr(owner, name) or (code is not None and name in code.co_names)


def _missing(internals: dict[str, str]) -> list[str]:
    missing = []
    for path, names in internals.items():
        module, _, owner_name = path.partition(":")
        try:
            owner = getattr(importlib.import_module(module), owner_name)
            missing += [f"{owner_name}.{name}" for name in names.split() if not _has_member(owner, name)]
        except (ImportError, AttributeError):
            missing.append(path)
    return missing


def use_work_queue(app: Any, queue: Union[str, Iterable[str]] = "celery", work: str = "harbinger.work") -> None:
    """Makes each worker that consumes `queue` consume Harbinger's work queue too, and Celery's purges empty both.

    Producers are not affected, and neither is a worker whose broker is not RabbitMQ.

    Call it with a list of queues, or once for each. The work queues of a list are named `work`.QUEUE, as the daemon names those
    of its own list. For a single name, `work` is the full name. Without `work`, the worker then uses harbinger.work.QUEUE, and
    harbinger.work for as long as that does not exist.
    """
    names = [queue] if isinstance(queue, str) else list(queue)
    if not names or not all(isinstance(name, str) and name for name in (*names, work)):
        raise ValueError(f"use_work_queue: queue and work must be names of queues, not {queue!r} and {work!r}")
    may_share = (isinstance(queue, str) and isinstance(work, _Default) and queue != work
                 and len(f"{work}.{queue}".encode()) <= MAX_NAME_BYTES)
    pairs = dict(getattr(app, "harbinger_work_queues", {}))
    for name in names:
        _add_pair(pairs, name, str(work) if isinstance(queue, str) and not may_share else f"{work}.{name}")
    app.harbinger_work_queues = pairs
    if may_share:
        app.harbinger_sharers = [*_sharers(app), queue]
    _extend_purges()


class _Default(str):
    """Tells an omitted `work` from an explicit "harbinger.work", which means that queue and no other."""


use_work_queue.__defaults__ = ("celery", _Default(SHARED_WORK))


def use_work_queues_everywhere(pairs: dict[str, str]) -> None:
    """Like use_work_queue(), for whichever application starts a worker or purges in this process.

    `pairs` maps each queue to the full name of its work queue. An application's own call wins where the two disagree.
    """
    checked = dict(_everywhere)
    for queue, work in pairs.items():
        if not all(isinstance(name, str) and name for name in (queue, work)):
            raise ValueError(f"use_work_queues_everywhere: {queue!r} and {work!r} must be names of queues")
        _add_pair(checked, queue, work)
    _everywhere.update(checked)
    if _everywhere:
        _extend_purges()


def _add_pair(pairs: dict[str, str], queue: str, work: str) -> None:
    if len(work.encode()) > MAX_NAME_BYTES:
        raise ValueError(f"use_work_queue: '{work}' is too long for a queue. Use the call that `harbinger init` prints.")
    if pairs.setdefault(queue, work) != work:
        raise ValueError(f"use_work_queue: queue '{queue}' already has the work queue '{pairs[queue]}'. Remove one call.")
    if work in pairs or queue in pairs.values() or list(pairs.values()).count(work) > 1:
        raise ValueError(f"use_work_queue: '{work}' cannot be the work queue of '{queue}', because each queue needs its "
                         "own. Name the application's queue in `queue`, and the daemon's work.queue for it in `work`.")


def _sharers(app: Any) -> list[str]:
    """The intakes that may fall back to SHARED_WORK, in the order of the calls."""
    return [] if SHARED_WORK in _work_queues(app).values() else getattr(app, "harbinger_sharers", [])


def _work_queues(app: Any) -> dict[str, str]:
    """Maps each of the application's queues, an intake, to its work queue."""
    own: dict[str, str] = getattr(app, "harbinger_work_queues", {})
    taken = {*own, *own.values()}
    return {**own, **{queue: work for queue, work in _everywhere.items() if taken.isdisjoint((queue, work))}}


@functools.lru_cache(maxsize=None)  # once
def _extend_purges() -> None:
    """Celery has no hook for a purge, and its command and its API have only the channel's method in common. Wrapping that leaves
    the choice of queues, the prompt and the total to Celery. Other callers of the method purge only the queue that they name."""
    if _missing(_PURGE_INTERNALS):
        warnings.warn("This version of Celery is not recognised, so a purge misses Harbinger's work queues.", RuntimeWarning)
        return
    purge_app, purge_queue = Control.purge, kombu.transport.pyamqp.Channel.queue_purge

    @functools.wraps(purge_app)
    def purge(control: Any, *arguments: Any, **options: Any) -> Any:
        token = _purging_app.set(control.app)
        try:
            return purge_app(control, *arguments, **options)
        finally:
            _purging_app.reset(token)

    @functools.wraps(purge_queue)
    def queue_purge(channel: Any, queue: str = "", *arguments: Any, **options: Any) -> Any:
        count = purge_queue(channel, queue, *arguments, **options)  # first, because the intake would refill the work queue
        app = _purging_app.get() or _app_of_purge_command()
        if app is None or queue not in _work_queues(app):
            return count
        return (count or 0) + _purge_work_queue(app, channel.connection, queue)

    Control.purge = Control.discard_all = purge
    kombu.transport.pyamqp.Channel.queue_purge = queue_purge


def _app_of_purge_command() -> Any:
    context = click.get_current_context(silent=True)
    return context.obj.app if context and getattr(context.command.callback, "__module__", None) == "celery.bin.purge" else None


def _purge_work_queue(app: Any, connection: Any, intake: str) -> int:
    """The tasks that the daemon is forwarding are in neither queue, so the purge is repeated until it finds no more."""
    pairs, total = _work_queues(app), 0
    work = pairs[intake]
    if intake in _sharers(app) and intake == next((name for name in _sharers(app) if _is_missing(connection, pairs[name])), None):
        work = SHARED_WORK
    with connection.channel() as channel:  # a refusal closes the channel
        try:
            total = channel.queue_purge(work)
            for _ in range(MAX_PURGE_ROUNDS):
                time.sleep(POLL_S)
                late = channel.queue_purge(work)
                if not late:
                    break
                total += late
        except amqp.exceptions.ChannelError as error:
            if not _says_missing(error):  # `celery purge` does not set logging up
                warnings.warn(f"The tasks in Harbinger's work queue '{work}' were not purged: {error}", RuntimeWarning)
    return total


def _is_missing(connection: Any, queue: str) -> bool:
    with connection.channel() as channel:
        try:
            channel.queue_declare(queue, passive=True)
            return False
        except amqp.exceptions.ChannelError as error:
            return _says_missing(error)


def _says_missing(error: Exception) -> bool:
    """RabbitMQ also answers 404 for a queue whose node is down."""
    return isinstance(error, amqp.exceptions.NotFound) and "- no queue" in str(error)


class _Scout:
    """Asks for a queue's length from another thread, and on a connection of its own.

    RabbitMQ 4 takes a minute to refuse a request about a classic queue whose node is down. In the event loop, that would stop
    the worker. A missing queue is refused at once, so polling for one needs neither the thread nor the connection.
    """

    def __init__(self, queue: str) -> None:
        self.queue = queue
        self.thread: Optional[threading.Thread] = None
        self.connection: Any = None
        self.answer: Optional[int] = None
        self.has_answer = self.is_missing = self.is_down = False
        self.asked_at = 0.0

    def is_asking(self) -> bool:
        return self.thread is not None

    def length(self, c: Any, will_repeat: bool = False) -> Optional[int]:
        """Returns the number of waiting tasks, or None after a refusal and while the answer is outstanding."""
        self.asked_at = time.monotonic()
        if self.thread is None:
            if self.is_missing:
                return self.ask(c.connection)
            wait_s, self.has_answer = 0 if self.is_down else ANSWER_S, False
            self.thread = threading.Thread(target=self.run, args=(c.connection, will_repeat), name="harbinger-scout", daemon=True)
            self.thread.start()
            self.thread.join(wait_s)
        if self.thread.is_alive():
            return None
        self.thread = None
        return self.answer if self.has_answer else self.ask(c.connection)  # the user may be at a limit of connections

    def run(self, template: Any, stays_connected: bool) -> None:
        for _ in range(3):  # a load balancer may still lead to the dead node
            try:
                self.connection = self.connection or template.clone(heartbeat=0)
                self.connection.ensure_connection(max_retries=0)
                self.answer, self.has_answer = self.ask(self.connection), True
                break
            except Exception as error:  # each layer has its own exceptions
                logger.debug("Cannot ask for queue '%s': %r", self.queue, error)
                self.disconnect()
        if not stays_connected:
            self.disconnect()

    def disconnect(self) -> None:
        connection, self.connection = self.connection, None
        _release(connection)

    def rest(self) -> None:
        """Closes a connection that was kept for further questions, if none has come. Its node may be dead, so a thread waits."""
        if self.connection and time.monotonic() > self.asked_at + REST_S and not (self.thread and self.thread.is_alive()):
            connection, self.connection = self.connection, None
            threading.Thread(target=_release, args=(connection,), name="harbinger-scout", daemon=True).start()

    def ask(self, connection: Any) -> Optional[int]:
        """A refusal closes the channel, so each question has its own."""
        self.is_missing = self.is_down = False
        with connection.channel() as channel:
            try:
                return channel.queue_declare(self.queue, passive=True).message_count
            except amqp.exceptions.ChannelError as error:
                self.is_down = isinstance(error, amqp.exceptions.NotFound) and not _says_missing(error)
                self.is_missing = not self.is_down
                return None


def _release(connection: Any) -> None:
    with contextlib.suppress(Exception):
        connection.release()


class _Census(_Scout):
    """Keeps the backlogs of several queues up to date. The event loop never waits for it, because that would hold up the acks."""

    def __init__(self) -> None:
        super().__init__("each work queue")
        self.queues: dict[str, str] = {}  # the work queue of each intake
        self.counted: tuple[float, dict[str, float]] = (-math.inf, {})

    def backlogs(self) -> dict[str, float]:
        """For each intake, the waiting tasks for each consumer of its work queue. Outdated numbers are left out."""
        counted_at, backlogs = self.counted
        return backlogs if time.monotonic() < counted_at + ANSWER_S + 1 else {}

    def refresh(self, c: Any, queues: dict[str, str]) -> None:
        has_failed = not self.has_answer and time.monotonic() < self.asked_at + REST_S
        if self.thread and (self.thread.is_alive() or has_failed):
            return
        self.queues, self.asked_at, self.has_answer = queues, time.monotonic(), False
        self.thread = threading.Thread(target=self.run, args=(c.connection, True), name="harbinger-scout", daemon=True)
        self.thread.start()

    def ask(self, connection: Any) -> None:
        backlogs = {}
        for intake, work in self.queues.items():
            with connection.channel() as channel, contextlib.suppress(amqp.exceptions.ChannelError):
                _, tasks, consumers = channel.queue_declare(work, passive=True)
                backlogs[intake] = tasks / max(consumers, 1)
        self.counted = (time.monotonic(), backlogs)


class _Search:
    """Looks for one work queue. The attempts become rarer, because each miss leaves a line in RabbitMQ's log."""

    def __init__(self, queue: str) -> None:
        self.scout = _Scout(queue)
        self.has_existed = False
        self.exists = False  # until the worker subscribes; from then on its consumer tells
        self.misses = 0
        self.missed_at = 0.0

    def finds(self, c: Any, is_urgent: bool) -> bool:
        if is_urgent:
            pause_s = 0.5 if self.misses < 60 else 10.0
        else:
            pause_s = min(0.5 * 1.5 ** min(self.misses, 20), 300.0)
        if not self.exists and (self.misses == 0 or time.monotonic() >= self.missed_at + pause_s):
            self.exists = self.scout.length(c) is not None
            if self.scout.is_asking():
                return False
            self.has_existed |= self.exists
            self.misses, self.missed_at = 0 if self.exists else self.misses + 1, time.monotonic()
        return self.exists


class _PrefetchRule:
    """Chooses the prefetch multiplier from the durations of the latest tasks. It is pure, and times are in seconds.

    A prefetched task cannot be overtaken, but without one a process idles for a round trip after each task. So the multiplier is
    1 while that costs at most 2 %. The limits for narrowing are higher than those for widening, so that it does not flap.
    """

    def __init__(self, most: int) -> None:
        self.most = most
        self.durations: collections.deque[float] = collections.deque(maxlen=256)
        self.changed_at = -math.inf

    def choose(self, current: int, round_trip: float, now: float) -> int:
        count = len(self.durations)
        trips = sum(self.durations) / max(count, 1) / (round_trip + 0.0005)
        if count < 16 or trips >= (64 if current > 1 else 50):
            wanted = 1
        elif count >= 64 and trips < (4 if current > 2 else 2) and max(self.durations) < 0.05:
            wanted = self.most
        else:
            wanted = min(2, self.most)
        if wanted == current or (wanted > current and now < self.changed_at + 1):
            return current
        self.changed_at = now
        return wanted

    def reserve(self, current: int, processes: int, round_trip: float) -> int:
        """With early acks, running tasks do not count against the prefetch, so all of it waits where nothing can overtake it.
        Returns how many tasks should wait: as many as the pool finishes in MIN_RESERVE_S or in 50 trips, and at most one for each
        process. Powers of two, and a margin for narrowing, make changes rare."""
        def rounded(tasks: float) -> int:
            return min(1 << (max(math.ceil(tasks), 1) - 1).bit_length(), processes)

        if len(self.durations) < 16:
            return processes
        mean = max(sum(self.durations) / len(self.durations), 1e-6)
        needed = processes * max(MIN_RESERVE_S, 50 * (round_trip + 0.0005)) / mean
        return max(rounded(needed), min(current, rounded(1.25 * needed)))


def _room_for_limited(buckets: Iterable[tuple[int, float]]) -> int:
    """Of the tasks that wait for a rate limit, how many need not count against the prefetch. Each bucket is its number of tasks
    and its rate per second. The bound keeps them from RabbitMQ's consumer timeout, and leaves a long backlog to other workers."""
    return min(sum(min(waiting, int(rate * MAX_LIMITED_S)) for waiting, rate in buckets), MAX_LIMITED_TASKS)


class _Pacer:
    """Adapts the prefetch of a worker with the prefork or the solo pool, whose callbacks all run in the event loop.

    All queues share the worker's processes, so they share one history and one multiplier too.
    """

    def __init__(self, c: Any, step: "ConsumeWorkQueues", most: int) -> None:
        self.c, self.step, self.most = c, step, most
        self.rule = _PrefetchRule(min(most, MAX_PREFETCH_MULTIPLIER))
        self.round_trip = math.inf
        self.timer: Any = None
        self.buckets: dict[str, Any] = {}  # of the tasks that have a rate limit
        self.extra = 0  # the part of a global prefetch that is for the tasks in those buckets
        self.surplus: set[Any] = set()  # the requests that wider consumers have left, and that have not started
        self.may_reserve_less = False
        self.reserve: Optional[int] = None  # the prefetch, while it is less than one task for each process
        c.pool.apply_async = functools.partial(self.apply_timed, c.pool.apply_async)
        c._limit_task = functools.partial(_limit_task, c._limit_task)

    def start(self) -> None:
        c = self.c
        self.round_trip, self.extra, self.surplus = math.inf, 0, set()
        # A task with a late ack counts while it runs, and the autoscaler grows the pool by the number of reserved tasks.
        # Between queues, the choice needs a waiting task for each process that can become free at once.
        self.may_reserve_less = not (_has_late_acks(c.app) or c.controller.max_concurrency or self.step.chooser)
        if not self.step.per_consumer:
            c.qos.callback = functools.partial(self.set_global_prefetch, c.qos.callback)
        for _ in range(3):
            began = time.monotonic()
            c.qos.callback(prefetch_count=min(c.qos.value, 0xFFFF))
            self.round_trip = min(self.round_trip, time.monotonic() - began)
        self.find_buckets()
        self.timer = c.timer.call_repeatedly(POLL_S if self.buckets else 1.0, c.call_soon, (self.tick,))

    def stop(self) -> None:
        if self.timer is not None:
            self.timer.cancel()
        self.timer = None

    def window(self) -> int:
        """The prefetch without the tasks that wait for their ETA or a rate limit."""
        return min(self.c.initial_prefetch_count, self.reserve or self.c.initial_prefetch_count)

    def set_global_prefetch(self, qos: Callable[..., Any], prefetch_count: int) -> Any:
        """Celery's own count stays as it is, because Celery recomputes it when the pool grows and after a reconnect."""
        unused = self.c.initial_prefetch_count - self.window()
        return qos(prefetch_count=max(prefetch_count - unused, 1) if prefetch_count else 0)  # 0 means no limit

    def apply_timed(self, apply: Callable[..., Any], *arguments: Any, **options: Any) -> Any:
        """Celery's signals for the end of a task fire in the child process, so the pool's callbacks time it instead."""
        if not all(options.get(name) for name in ("accept_callback", "callback", "error_callback")):
            return apply(*arguments, **options)
        began = time.monotonic()

        def accepted(pid: int, at: float) -> Any:
            nonlocal began
            began = at
            return options["accept_callback"](pid, at)

        def ended(name: str, *outcome: Any, **details: Any) -> Any:
            self.rule.durations.append(time.monotonic() - began)
            self.c.call_soon(self.adapt)
            self.step.renewer.renew_after(GATHER_S)
            return options[name](*outcome, **details)

        return apply(*arguments, **{**options, "accept_callback": accepted, "callback": functools.partial(ended, "callback"),
                                    "error_callback": functools.partial(ended, "error_callback")})

    def is_running(self) -> bool:
        return self.timer is not None and self.c.blueprint.state == bootsteps.RUN

    def find_buckets(self) -> None:
        """The command rate_limit can change them at any time."""
        if not self.c.disable_rate_limits:
            self.buckets = {name: bucket for name, bucket in self.c.task_buckets.items() if bucket}

    def tick(self) -> None:
        if not self.is_running():
            return
        self.find_buckets()
        self.adapt()
        if not self.step.per_consumer:
            # Small steps share the tasks among the workers, each of which has its own rate limit.
            growth = self.c.pool.num_processes if self.is_held_up() else 0
            extra = min(self.extra + growth, _room_for_limited(self.limited().values()))
            self.change_count(extra - self.extra)
            self.extra = extra

    def limited(self) -> dict[str, tuple[int, float]]:
        return {name: (len(bucket.contents), bucket.fill_rate) for name, bucket in self.buckets.items() if bucket.contents}

    def is_held_up(self) -> bool:
        """Harbinger sends all short tasks first, even if they have a rate limit. They then fill the prefetch, and processes idle
        while other tasks wait behind them. A worker that has never run another task gains nothing from taking more."""
        limited = self.limited()
        counted = sum(waiting for waiting, _ in limited.values()) - _room_for_limited(limited.values())
        return (any("x-harbinger-id" in self.buckets[name].contents[-1][0].request_dict for name in limited)
                and any(name not in limited for name in state.total_count)
                and counted < self.c.initial_prefetch_count and len(state.reserved_requests) < self.c.pool.num_processes)

    def change_count(self, difference: int) -> None:
        """Celery also counts the tasks that wait for their ETA in there."""
        if difference:
            qos = self.c.qos
            (qos.increment_eventually if difference > 0 else qos.decrement_eventually)(abs(difference))
            qos.update()

    def adapt(self) -> None:
        if not self.is_running():
            return
        c, old, old_window = self.c, self.c.prefetch_multiplier, self.window()
        new = self.most if self.buckets else self.rule.choose(old, self.round_trip, time.monotonic())
        self.reserve = self.choose_reserve() if new == 1 and self.may_reserve_less and not self.buckets else None
        if new != old:
            before = c.initial_prefetch_count
            c.prefetch_multiplier, c.initial_prefetch_count = new, max(before // old, 1) * new
            self.surplus = _waiting_requests() if new < old and self.step.per_consumer and not self.step.chooser else set()
            self.change_count(c.initial_prefetch_count - before)
        elif self.window() != old_window:
            self.surplus = _waiting_requests() if self.window() < old_window and self.step.per_consumer else set()
            c.qos.callback(prefetch_count=c.qos.value if c.qos.value <= 0xFFFF else 0)
        elif self.surplus and self.surplus.isdisjoint(_waiting_requests()):
            self.surplus = set()
        elif not self.step.chooser:
            return
        if self.step.chooser:
            self.step.renewer.resize(self.window())
        elif self.step.per_consumer:
            self.step.replace_consumers(c, self.step.prefetch_of_new_consumer(c))

    def choose_reserve(self) -> Optional[int]:
        processes = self.c.pool.num_processes
        reserve = self.rule.reserve(self.reserve or processes, processes, self.round_trip)
        return reserve if reserve < processes else None


def _limit_task(limit: Callable[..., None], request: Any, bucket: Any, tokens: int) -> None:
    """Celery starts a repeating timer for each task in a bucket, and its loop sleeps for a second whenever ten timers are due at
    once. A fuller bucket would therefore empty more slowly. The first task's timer serves them all."""
    if bucket.contents:
        bucket.add((request, tokens))
    else:
        limit(request, bucket, tokens)


def _waiting_requests() -> set[Any]:
    return set(state.reserved_requests) - set(state.active_requests)


def _tags_with_waiting_tasks(c: Any) -> set[str]:
    """The consumers that have delivered a task which waits for a process or for its rate limit."""
    limited = [request for bucket in c.task_buckets.values() if bucket for request, _ in bucket.contents]
    return {request.message.delivery_info.get("consumer_tag") for request in (*_waiting_requests(), *limited)}


class _Renewer:
    """Replaces the consumers whose own prefetch is taken up by tasks that wait for their ETA.

    Celery raises its prefetch for each such task, but RabbitMQ fixes a consumer's own prefetch when the consumer starts. Only a
    new one makes room. It gets its whole prefetch, so it starts when no other task of the old one waits in the worker.

    If the worker chooses between its queues, it also replaces them after a change of the prefetch. Long tasks can then wait in
    the worker for a while, and each change would add to them. So a consumer stays until its predecessor's tasks have started.
    """

    def __init__(self, c: Any, step: "ConsumeWorkQueues") -> None:
        self.c, self.step = c, step
        self.last_eta: dict[str, float] = {}  # for each consumer's tag
        self.window = 0
        self.outdated: set[str] = set()  # the queues whose consumer has another prefetch than `window`
        self.old_tags: dict[str, str] = {}  # of each queue's previous consumer
        self.timer: Any = None
        self.due_at = math.inf

    def start(self, window: int) -> None:
        self.window, self.last_eta, self.outdated, self.old_tags = window, {}, set(), {}

    def resize(self, window: int) -> None:
        if window != self.window:
            self.window, self.outdated = window, set(self.c.task_consumer._active_tags)
            self.renew_after(0)

    def stop(self) -> None:
        if self.timer is not None:
            self.timer.cancel()
        self.timer, self.due_at = None, math.inf

    def note_task(self, request: Any) -> None:
        if request.eta and self.step.per_consumer:
            tag = request.message.delivery_info.get("consumer_tag")
            self.last_eta[tag] = max(self.last_eta.get(tag, 0.0), request.eta.timestamp())
            self.renew_after(GATHER_S)

    def renew_after(self, seconds: float) -> None:
        """Celery's loop can sleep for a second before it runs a call_soon(), so this uses a timer. With gevent or eventlet there
        is no such loop, and timers must not use the connection. Those pools rely on follow_intakes()."""
        due_at = time.monotonic() + seconds
        if self.c.hub and (self.last_eta or self.outdated) and due_at < self.due_at:
            self.stop()
            self.timer, self.due_at = self.c.timer.call_after(seconds, self.renew), due_at

    def renew(self) -> None:
        self.stop()
        c = self.c
        if self.step.timer is None or c.blueprint.state != bootsteps.RUN or not (self.last_eta or self.outdated):
            return
        tags = dict(c.task_consumer._active_tags)
        # A task that is due counts like any other. Otherwise the worker would take a whole backlog of them.
        self.last_eta = {tag: eta for tag, eta in self.last_eta.items() if eta > time.time() and tag in tags.values()}
        try:
            busy = _tags_with_waiting_tasks(c)
        except RuntimeError:  # a pool's threads have changed the set of tasks meanwhile
            busy = set(tags.values())
        may_hold_more = c.qos.value < (getattr(c.qos, "max_prefetch", None) or math.inf)  # worker_eta_task_limit
        names: set[str] = set()
        for name, tag in tags.items():
            group = self.step.with_work_queue(name) & tags.keys()
            if tag in self.last_eta and may_hold_more and busy.isdisjoint(tags[member] for member in group):
                names |= group
            elif name in self.outdated and busy.isdisjoint(self.old_tags.get(member, "") for member in group):
                names |= group
        if names:
            self.step.replace_consumers(c, self.step.prefetch_of_new_consumer(c), names)
        for name in names:
            self.last_eta.pop(tags[name], None)
            self.old_tags[name] = tags[name]
        self.outdated &= tags.keys() - names
        self.stop()  # a timer that has become due meanwhile would keep the loop from reading
        self.renew_after(GATHER_S if names else POLL_S)


class _Chooser:
    """Gives a free process of the prefork pool the task that harbinger_celery_turns.py chooses.

    Reserved tasks wait in a semaphore, which has no public way to change their order. If its internals are not as expected, the
    tasks start in the order of delivery, as they do without this class.
    """

    def __init__(self, c: Any, rotates: bool) -> None:
        self.c, self.semaphore = c, c.controller.semaphore
        self.rotates = rotates  # whether tasks without an estimate take turns, instead of starting in the order of delivery
        self.rule, self.census = _turns.Turns(), _Census()
        self.waiting = self.semaphore._waiting
        if not isinstance(self.waiting, collections.deque) or self.semaphore._pop_waiter != self.waiting.popleft:
            raise TypeError("the pool's semaphore is not a plain queue")
        self.semaphore._pop_waiter = self.pop

    def count_backlogs(self, queues: dict[str, str]) -> None:
        """An idle worker asks nothing, and closes the connection for it."""
        if self.waiting and queues and self.semaphore._pop_waiter == self.pop:
            self.census.refresh(self.c, queues)
        self.census.rest()

    def pop(self) -> Any:
        try:
            place = self.choose()
        except Exception as error:  # no surprise in Celery's internals may lose a task
            _warn_of_turns(error)
            self.semaphore._pop_waiter, place = self.waiting.popleft, 0
        entry = self.waiting[place]  # the semaphore expects an IndexError if no task waits
        del self.waiting[place]
        return entry

    def choose(self) -> int:
        """Returns the place of the next task. Within a queue, the order stays."""
        places: dict[str, int] = {}
        estimates: dict[str, Optional[float]] = {}
        for place, (_, (request,), _) in enumerate(itertools.islice(self.waiting, MAX_COMPARED_TASKS)):
            delivery = request.message.delivery_info
            queue = delivery.get("harbinger_intake") or delivery["consumer_tag"]
            if queue not in places:
                places[queue] = place
                estimates[queue] = _turns.estimate(request.request_dict) if "harbinger_intake" in delivery else None
        if places and None not in estimates.values():
            return places[self.rule.choose(estimates, self.census.backlogs(), self.c.pool.num_processes)]
        self.rule.forget_empty(places, self.census.backlogs())
        return places[self.rule.rotate(places)] if places and self.rotates else 0


def _warn_of_turns(error: Exception) -> None:
    logger.warning("This version of Celery is not recognised (%r), so short tasks do not overtake those of other queues.", error)


def _has_late_acks(app: Any) -> bool:
    return any(task.acks_late for task in app.tasks.values())


def _status(c: Any, intakes: Iterable[str], shares_time: bool = False) -> dict[str, Any]:
    """What the daemon shows of this worker. All queues share the pool, so each of them is told all of its slots."""
    slots = c.pool.limit if c.pool.is_green else c.pool.num_processes
    tasks = [(request.message.delivery_info.get("harbinger_intake"), request)
             for request in sorted(state.active_requests, key=lambda request: request.time_start)]
    busy = collections.Counter(intake for intake, _ in tasks)
    entries: dict[str, dict[str, Any]] = {
        intake: {"queue": intake, "slots": slots, "running": []}
        for intake in intakes if busy[intake] or c.task_consumer.consuming_from(intake)}
    if not isinstance(c.pool, concurrency.get_implementation("solo")):  # whose heartbeats all fall between its tasks
        for intake, entry in entries.items():
            entry["busy"] = busy[intake]
    if shares_time:
        for entry in entries.values():
            entry["shares_time"] = True
    forwarded = [(intake, request) for intake, request in tasks if intake in entries and "x-harbinger-id" in request.request_dict]
    for intake, request in forwarded[:MAX_LISTED_TASKS]:
        entries[intake]["running"].append({"id": str(request.request_dict["x-harbinger-id"]), "message_id": str(request.id),
                                           "running_ms": max(round(1000 * (time.time() - request.time_start)), 0)})
    return {"name": c.hostname, "queues": list(entries.values())}


class ConsumeWorkQueues(bootsteps.StartStopStep):
    """Consumes a work queue whenever it exists and the worker consumes its intake. `c` is the worker's Consumer.

    The work queues stay out of `task_queues`. Celery would bind each queue in there to an exchange, for delayed delivery even
    with `no_declare`, and a task would then reach both queues. It would also fail to start while the work queue is missing.
    """

    requires = ("celery.worker.consumer.tasks:Tasks",)

    def __init__(self, c: Any, **options: Any) -> None:
        super().__init__(c, **options)
        self.pairs = _work_queues(c.app)
        self.timer: Any = None
        self.per_consumer = False  # whether the prefetch applies to each consumer, and not to the channel
        self.forbidden: set[str] = set()
        self.cancelled: dict[str, str] = {}  # by work queue, the consumer that RabbitMQ may have ended for a timeout
        self.requests: weakref.WeakSet[Any] = weakref.WeakSet()  # Celery's own sets lack the tasks that wait for their ETA
        self.searches = {work: _Search(work) for work in (*self.pairs.values(), SHARED_WORK)}
        self.sharers = _sharers(c.app)
        self.sharer: Optional[str] = None  # the intake whose tasks are expected in SHARED_WORK
        self.unordered_at = 0.0  # when a task last came straight from an intake
        self.warned: set[str] = set()  # the intakes whose missing work queue has been logged
        self.prefetch: dict[str, int] = {}  # for each work queue, the worker's prefetch when its consumer was started
        most = getattr(c.controller, "harbinger_max_multiplier", None)
        self.pacer = _Pacer(c, self, most) if most else None
        self.renewer = _Renewer(c, self)
        self.chooser: Optional[_Chooser] = None
        self.has_started = False

    def include_if(self, c: Any) -> bool:
        if _uses_amqp(c.app):
            return True
        logger.warning("The broker is not RabbitMQ, so Harbinger does not order the tasks in %s.",
                       ", ".join(map(repr, self.pairs)))
        return False

    def create(self, c: Any) -> None:
        """This step starts too late to change the events' connection, because the first heartbeat can precede it."""
        for step in c.steps:
            if step.name == "celery.worker.consumer.events.Events":
                step.start = functools.partial(_start_events, step.start)
        signals.task_received.connect(self.note_task, sender=c, weak=False)

    def note_task(self, request: Any, **_: Any) -> None:
        self.requests.add(request)
        self.renewer.note_task(request)

    def has_unacknowledged(self, tag: str) -> bool:
        return any(not request.acknowledged and request.message.delivery_info.get("consumer_tag") == tag
                   for request in list(self.requests))

    def start(self, c: Any) -> None:
        _defer_shutdown()
        consumer = c.task_consumer
        self.per_consumer = self.per_consumer or not _has_global_prefetch(c)
        if not self.has_started and self.may_choose_queues(c):
            self.install_chooser(c)
        if not self.has_started:
            _warn_if_unlisted([queue.name for queue in consumer.queues], self.pairs)
        self.has_started = True
        self.cancelled.clear()
        if _is_4_3_or_later(c):
            handlers, closed = consumer.channel._callbacks, amqp.spec.Channel.Close
            handlers[closed] = functools.partial(_reconnect_after_timeout, handlers[closed])
        self.renewer.start(self.window(c))
        if self.per_consumer:
            # Celery adds the tasks that wait for their ETA to the count. A new consumer must not get that many.
            c.qos.callback = lambda prefetch_count: consumer.qos(prefetch_count=self.window(c), apply_global=False)
            c.qos.update()
        if self.pacer:
            self.pacer.start()
        for queue in consumer.queues:
            self.screen_intake(queue)
        consumer.add_queue = functools.partial(self.add_queue, c, consumer.add_queue)
        consumer.cancel_by_queue = functools.partial(self.cancel_by_queue, consumer.cancel_by_queue)
        # With gevent or eventlet, timers run in other greenlets. call_soon() leads back to the one that owns the connection.
        self.timer = c.timer.call_repeatedly(1.0, c.call_soon, (self.follow_intakes, c))
        consumer.consume = functools.partial(self.first_consume, c, consumer.consume)
        if c.event_dispatcher:  # each connection has a new one
            c.event_dispatcher.publish = functools.partial(self.publish_event, c, c.event_dispatcher.publish)

    def may_choose_queues(self, c: Any) -> bool:
        """Each queue needs a prefetch of its own for that, or the long tasks that are held back would fill the worker's. Unlike
        a global one, it can only be changed by replacing the consumer. So whatever needs frequent changes, or a consumer that
        stays, rules it out."""
        worker = c.controller
        if not (_turns and self.pacer and sum(queue.name in self.pairs for queue in c.task_consumer.queues) > 1):
            return False
        if not (c.hub and c.pool.uses_semaphore and worker.pool_putlocks) or worker.max_concurrency or _has_rate_limits(worker):
            return False
        # With late acks and a multiplier of 1, no task may wait in a worker, because another worker may become free first.
        forbids_waiting = self.pacer.most == 1 and _has_late_acks(c.app) and not self.per_consumer
        return not forbids_waiting and not any(map(_may_have_single_consumer, c.app.amqp.queues.values()))

    def install_chooser(self, c: Any) -> None:
        try:
            # With late acks, a prefetch for each queue delivers more short tasks than the turns of a global prefetch would.
            self.chooser = _Chooser(c, rotates=not self.per_consumer and _has_late_acks(c.app))
            self.per_consumer = True
        except (AttributeError, TypeError) as error:
            _warn_of_turns(error)

    def publish_event(self, c: Any, publish: Callable[..., Any], type: str, fields: dict[str, Any], *arguments: Any,
                      **options: Any) -> Any:
        """Celery's heartbeat names neither the queues nor the pool's size. A status in it needs no connection or permission."""
        if type == "worker-heartbeat":
            try:
                fields = {**fields, "harbinger": _status(c, self.pairs, self.chooser is not None)}
            except Exception as error:  # a pool's threads can change the set of tasks meanwhile
                logger.debug("This heartbeat has no status: %r", error)
        return publish(type, fields, *arguments, **options)

    def first_consume(self, c: Any, consume: Callable[[], None]) -> None:
        """Celery's event loop begins with this call. The solo pool is blocked by its first task, so the work queues are found
        before one can arrive, and get their consumers together with the intakes."""
        c.task_consumer.consume = consume
        for search in self.searches.values():
            search.exists, search.missed_at, search.scout.is_missing = False, 0.0, False
        intakes = [queue.name for queue in c.task_consumer.queues if queue.name in self.pairs]
        found = [(intake, self.pairs[intake]) for intake in intakes if self.finds(c, self.pairs[intake])]
        if any(intake in self.sharers for intake in intakes):
            self.choose_sharer(c)
            if self.sharer in intakes and self.finds(c, SHARED_WORK):
                found.append((self.sharer, SHARED_WORK))
        consume()
        for intake, work in found:
            self.follow(c, intake, work)

    def stop(self, c: Any) -> None:
        if self.timer is not None:
            self.timer.cancel()
        self.timer = None
        self.renewer.stop()
        if self.pacer:
            self.pacer.stop()

    shutdown = stop

    def screen_intake(self, queue: Any) -> None:
        """The worker gets the tasks that Harbinger does not take, among them those that come back from the work queue."""
        if queue.name in self.pairs:
            queue.consume = functools.partial(self.consume_intake, queue)

    def consume_intake(self, queue: Any, tag: str, callback: Callable[[Any], None], **options: Any) -> Any:
        def deliver(message: Any) -> None:
            headers = message.headers or {}
            work = SHARED_WORK if queue.name == self.sharer else self.pairs[queue.name]
            if not str(message.delivery_info.get("exchange")).startswith(_BACK_PREFIX):
                self.unordered_at = time.monotonic()
                message.delivery_info["harbinger_intake"] = queue.name
                _restore_expiration(message.properties, headers, work)
                _restore_deaths(headers, queue.name, work)
            elif no_ack or not _has_died_in_work_queue(headers, queue.name):  # without acks it cannot be rejected
                _restore_task(message, queue.name, work)
            else:  # the intake's rules decide where it goes
                queue.channel.basic_reject(message.delivery_tag, requeue=False)
                return
            callback(message)

        no_ack = queue.no_ack if options.get("no_ack") is None else options["no_ack"]
        return type(queue).consume(queue, tag, deliver, **options)

    def add_queue(self, c: Any, add: Callable[[Any], Any], queue: Any) -> Any:
        """The command add_consumer leads here."""
        added = add(queue)
        if added.name in self.pairs:
            self.screen_intake(added)
            c.call_soon(self.follow_intakes, c)
        return added

    def cancel_by_queue(self, cancel: Callable[[str], None], queue: Any) -> None:
        """The command cancel_consumer leads here."""
        name = getattr(queue, "name", queue)
        cancel(name)
        if name in self.pairs:
            cancel(self.pairs[name])
        if name == self.sharer:
            cancel(SHARED_WORK)

    def follow_intakes(self, c: Any) -> None:
        consumer = c.task_consumer
        if self.timer is None:
            return
        self.renewer.renew()
        for search in self.searches.values():
            search.scout.rest()
        intakes = [intake for intake in self.pairs if consumer.consuming_from(intake)]
        served = {intake for intake in intakes if self.follow(c, intake, self.pairs[intake])}
        if self.timer is not None and any(intake in self.sharers for intake in intakes):
            self.choose_sharer(c)
            if self.sharer is not None and self.sharer in intakes and self.follow(c, self.sharer, SHARED_WORK):
                served.add(self.sharer)
        if self.timer is None:  # the worker is about to reconnect
            return
        unserved = {intake for intake in set(intakes) - served if intake in self.warned or not self.awaits_answer(intake)}
        for intake in unserved - self.warned:
            logger.warning("The work queue '%s' is missing, forbidden or down. Tasks are not ordered until it is there.",
                           self.pairs[intake])
        self.warned = unserved
        if self.chooser:
            self.chooser.count_backlogs({intake: SHARED_WORK if intake == self.sharer else self.pairs[intake]
                                         for intake in served})

    def awaits_answer(self, intake: str) -> bool:
        """A slow answer about a work queue does not show that anything is wrong with it."""
        works = (self.pairs[intake], SHARED_WORK) if intake == self.sharer else (self.pairs[intake],)
        return any(self.searches[work].scout.is_asking() for work in works)

    def follow(self, c: Any, intake: str, work: str) -> bool:
        """Returns whether the worker now consumes `work`."""
        consumer = c.task_consumer
        if self.timer is None or work in self.forbidden:
            return False
        if consumer.consuming_from(work):
            if self.is_starved(c, work):
                consumer.cancel_by_queue(work)
                self.subscribe(c, intake, work)
        elif not self.finds(c, work):
            self.cancelled.pop(work, None)
        elif work in self.cancelled and self.has_unacknowledged(self.cancelled.pop(work)):
            # The queue is still there, so it has taken an overdue task back. Plain Celery reconnects then, and forgets the tasks
            # that wait for their ETA. Otherwise those would be received again, and run twice.
            logger.warning("RabbitMQ has cancelled the consumer of '%s', as it does at a consumer timeout. Reconnecting.", work)
            self.stop(c)
            _end_socket(c)
        else:
            self.searches[work].exists = False
            if intake != self.sharer or not consumer.consuming_from(SHARED_WORK) or self.may_move_to(c, work):
                self.subscribe(c, intake, work)
        return bool(consumer.consuming_from(work))

    def finds(self, c: Any, work: str) -> bool:
        """A queue that SHARED_WORK stands in for may never appear. There is no hurry unless tasks bypass Harbinger."""
        search = self.searches[work]
        has_stand_in = (self.sharer is not None and self.pairs[self.sharer] == work
                        and (c.task_consumer.consuming_from(SHARED_WORK) or not c.task_consumer.consuming_from(self.sharer)))
        return search.finds(c, is_urgent=not has_stand_in or self.unordered_at > search.missed_at)

    def choose_sharer(self, c: Any) -> None:
        """Only one intake can feed SHARED_WORK: the first that has never had a work queue of its own. A worker does not go back
        when its own queue disappears, because SHARED_WORK may belong to another application."""
        def has_own(intake: str) -> bool:
            work = self.pairs[intake]
            search = self.searches[work]
            return work not in self.forbidden and (search.has_existed or self.finds(c, work) or search.scout.is_down
                                                   or (search.scout.is_asking() and intake != self.sharer))

        sharer = next((intake for intake in self.sharers if not has_own(intake)), None)
        if sharer == self.sharer:
            return
        # The daemon no longer looks after the queue that the worker leaves, so the worker empties it first.
        shared = self.searches[SHARED_WORK]
        if sharer is None and shared.has_existed and (shared.scout.length(c, will_repeat=True) or shared.scout.is_asking()):
            return
        c.task_consumer.cancel_by_queue(SHARED_WORK)
        self.sharer = sharer

    def may_move_to(self, c: Any, work: str) -> bool:
        """Tries the permission on a spare channel. A refusal on the main one would repeat the unacknowledged tasks."""
        with c.connection.channel() as channel:
            try:
                channel.basic_qos(0, 1, False)
                channel.basic_consume(work, callback=lambda _: None, arguments={"x-priority": -1})
                return True
            except amqp.exceptions.ChannelError as error:
                self.note_refusal(work, error)
                return False

    def note_refusal(self, work: str, error: Exception) -> None:
        if isinstance(error, amqp.exceptions.AccessRefused):
            logger.error("Give the worker's user read permission on '%s', and restart the worker: %s", work, error)
            self.forbidden.add(work)

    def is_starved(self, c: Any, work: str) -> bool:
        """RabbitMQ fixes a consumer's own prefetch when it starts. Tasks that wait for their ETA or a rate limit can fill it,
        and a pool can outgrow it. Processes then idle beside waiting tasks, until a new consumer makes room."""
        is_outdated = (c.qos.value > c.initial_prefetch_count or self.prefetch.get(work, 0) < c.initial_prefetch_count
                       or (self.pacer is not None and self.pacer.is_held_up()))
        has_room = len(state.reserved_requests) < c.pool.num_processes
        return self.per_consumer and is_outdated and has_room and bool(self.searches[work].scout.length(c, will_repeat=True))

    def window(self, c: Any) -> int:
        return self.pacer.window() if self.pacer else c.initial_prefetch_count

    def prefetch_of_new_consumer(self, c: Any) -> int:
        """A new consumer gets its whole prefetch beside the tasks of a wider one, so it gets 1 until those have started."""
        return 1 if self.pacer and self.pacer.surplus else self.window(c)

    def with_work_queue(self, name: str) -> set[str]:
        """The queues whose consumers are replaced together with that of `name`. See replace_consumers()."""
        return {name, self.pairs.get(name, name), SHARED_WORK if name == self.sharer else name}

    def replace_consumers(self, c: Any, prefetch: int, only: Optional[set[str]] = None) -> None:
        """Each new consumer starts before the old one ends, so no queue is ever without one. The work queues are the first to get
        a second consumer and the last to lose it, because the daemon steps aside if an intake has more workers than they do."""
        consumer, tags = c.task_consumer, c.task_consumer._active_tags
        fixed = {queue.name for queue in consumer.queues if queue.name not in self.prefetch and _may_have_single_consumer(queue)}
        fixed |= {work for intake, work in (*self.pairs.items(), (self.sharer, SHARED_WORK)) if intake in fixed}
        names = set(tags) if only is None else only & set(tags)
        queues = [queue for queue in consumer.queues if queue.name in names - fixed]
        self.prefetch.update(dict.fromkeys(names & set(self.prefetch), c.initial_prefetch_count))
        consumer.qos(prefetch_count=prefetch, apply_global=False)
        old_tags = []
        for queue in sorted(queues, key=lambda queue: queue.name not in self.prefetch):
            old_tags.append(tags.pop(queue.name))
            try:
                consumer._basic_consume(queue, no_ack=consumer.no_ack, nowait=False)
            except (amqp.exceptions.AccessRefused, amqp.exceptions.NotFound):
                self.stop(c)
                _end_socket(c)  # RabbitMQ has closed the channel
                return
        for tag in reversed(old_tags):
            consumer.channel.basic_cancel(tag)

    def subscribe(self, c: Any, intake: str, work: str) -> None:
        queue = c.task_consumer.add_queue(kombu.Queue(work, no_declare=True))
        queue.consume = functools.partial(_consume, c, intake, work, self.cancelled)
        self.prefetch[work] = c.initial_prefetch_count
        try:
            c.task_consumer.consume()
        except amqp.exceptions.AMQPNotImplementedError:
            self.per_consumer = True  # the work queue is a quorum queue, which refuses a global prefetch
            raise  # RabbitMQ has closed the connection, and Celery reconnects
        except (amqp.exceptions.AccessRefused, amqp.exceptions.NotFound) as error:
            self.note_refusal(work, error)
            self.stop(c)
            _end_socket(c)  # RabbitMQ has closed the channel, and with it the other consumers


def _warn_if_unlisted(consumed: list[str], listed: Iterable[str]) -> None:
    """An application's own line serves all of its workers, so only the variable can be wrong for one of them."""
    if _everywhere and set(consumed).isdisjoint(listed):
        logger.warning("This worker consumes %s, but HARBINGER_WORKER_QUEUES lists %s, so Harbinger does not order its tasks.",
                       ", ".join(map(repr, consumed)), ", ".join(map(repr, _everywhere)))


def _start_events(start: Callable[[Any], None], c: Any) -> None:
    """Turns `confirm_publish` off on the connection for the worker's events, which carries nothing else.

    RabbitMQ nacks every event while the node of the daemon's queue for them is down. Celery would retry a heartbeat for ever, in
    its event loop.
    """
    def connect(*arguments: Any, **options: Any) -> Any:
        connection = connect_as_usual(*arguments, **options)
        connection.connection.confirm_publish = False  # it has no channel yet
        # For kombu's reconnects. The dictionary is the application's, so it is copied.
        connection.transport_options = {**connection.transport_options, "confirm_publish": False}
        return connection

    connect_as_usual, c.connection_for_write = c.connection_for_write, connect
    try:
        start(c)
    finally:
        c.connection_for_write = connect_as_usual


@functools.lru_cache(maxsize=None)  # once, and not for each connection
def _defer_shutdown() -> None:
    """Makes SIGTERM take effect at the next turn of the event loop, as it does in Celery 5.6.

    Celery 5.2 raises WorkerShutdown wherever the signal finds the worker. In one of this module's calls to RabbitMQ, that can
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


def _may_have_single_consumer(queue: Any) -> bool:
    """A single active consumer would lose its place if it were replaced. An undeclared queue's arguments are unknown."""
    return bool(queue.no_declare or (queue.queue_arguments or {}).get("x-single-active-consumer"))


def _is_4_3_or_later(c: Any) -> bool:
    version = str(c.connection.connection.server_properties.get("version", "")).split(".")[:2]
    return [int(part) for part in version if part.isdigit()] >= [4, 3]


def _reconnect_after_timeout(on_close: Callable[..., None], code: int, text: str, *method: int) -> None:
    """At a consumer timeout, RabbitMQ 4.3 cancels the consumer, and Celery reconnects. If this module has replaced that consumer,
    RabbitMQ closes the channel instead, which would end the worker."""
    if code == amqp.exceptions.PreconditionFailed.code and "timed out" in text:
        raise amqp.exceptions.RecoverableConnectionError(text)
    on_close(code, text, *method)


def _has_global_prefetch(c: Any) -> bool:
    """Quorum queues refuse a prefetch for the whole channel, and RabbitMQ 4.3 applies it to each consumer."""
    if _is_4_3_or_later(c):
        return False
    return not any((queue.queue_arguments or {}).get("x-queue-type") == "quorum" for queue in c.app.amqp.queues.values())


def _consume(c: Any, intake: str, work: str, cancelled: dict[str, str], tag: str, callback: Callable[[Any], None],
             **options: Any) -> None:
    """Replaces kombu's Queue.consume() for a work queue."""
    consumer = c.task_consumer

    def deliver(message: Any) -> None:
        _restore_task(message, intake, work)
        callback(message)

    def forget() -> None:
        if c.task_consumer is consumer and consumer.channel.is_open:
            consumer.cancel_by_queue(work)
            if _is_4_3_or_later(c):  # earlier versions close the channel at a timeout
                cancelled[work] = tag

    # Without on_cancel, Celery reconnects when the work queue is deleted or its node fails, and repeats unacknowledged tasks.
    consumer.channel.basic_consume(work, tag, callback=deliver, on_cancel=lambda _: c.call_soon(forget), **options)


def _restore_task(message: Any, intake: str, work: str) -> None:
    """Celery sends a retry to the address that the task came from. With the original address, it passes Harbinger again."""
    headers = message.headers or {}
    is_back = str(message.delivery_info.get("exchange")).startswith(_BACK_PREFIX)
    _restore_expiration(message.properties, headers, work, is_back)
    _restore_deaths(headers, intake, work, is_back)
    message.delivery_info.update(exchange=headers.get("x-harbinger-exchange", ""),
                                 routing_key=headers.get("x-harbinger-routing-key", intake), harbinger_intake=intake)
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


def _restore_expiration(properties: dict[str, Any], headers: dict[str, Any], work: str, is_back: bool = False) -> None:
    """A task that is published again with request.properties must not take the rest of the intake's TTL along."""
    expiration = _undo_ttl(properties.pop("expiration", None), headers, work, is_back)
    if expiration is not None:
        properties["expiration"] = expiration


def _undo_ttl(expiration: Any, headers: dict[str, Any], work: str, is_back: bool = False) -> Any:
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
        if _field(death, "queue") == work and death.get("original-expiration") == match[2]:
            if match[1]:
                death["original-expiration"] = match[1]
            else:
                del death["original-expiration"]
    return expiration


def _restore_deaths(headers: dict[str, Any], queue: str, work: str, is_back: bool = False) -> None:
    """Gives a job the x-death that it would have without the work queue."""
    deaths = headers.get("x-death")
    if isinstance(deaths, list) and deaths:
        is_complete = _field(deaths[0], "x-harbinger-carried") is not None or not isinstance(headers.get(_CARRIED), list)
        earlier = [] if is_complete else headers.pop(_CARRIED)  # removed, so that it is never added twice
        if is_back and _has_met_limit(headers):
            deaths = deaths[1:]
        deaths = _without_repeats(deaths, queue, work, headers.get("x-first-death-queue") == queue)
        headers["x-death"] = _merged([{**death, "queue": queue} if _field(death, "queue") == work else death
                                      for death in deaths + earlier])
        if not headers["x-death"]:
            for name in _DEATH_HEADERS:
                headers.pop(name, None)
    for name in "x-first-death-queue", "x-last-death-queue":
        if headers.get(name) == work:
            headers[name] = queue


def _field(death: object, name: str) -> Any:
    return death.get(name) if isinstance(death, dict) else None


def _has_met_limit(headers: dict[str, Any]) -> bool:
    deaths = headers.get("x-death")
    return isinstance(deaths, list) and bool(deaths) and _field(deaths[0], "reason") in _LIMITS


def _has_died_in_work_queue(headers: dict[str, Any], intake: str) -> bool:
    """The work queue's limits do not end a task, because the intake's may be higher. A task that last died in
    the intake is a dead letter that somebody has replayed."""
    deaths = headers.get("x-death")
    died_in = _field(deaths[0], "queue") if isinstance(deaths, list) and deaths else None
    return died_in not in (None, intake) and not _has_met_limit(headers)


def _without_repeats(deaths: list[Any], queue: str, work: str, began_in_intake: bool) -> list[Any]:
    """A job that came back from the work queue was rejected in the intake too, so each such death is listed twice.

    The intake's entry then names the exchange of the way back, unless the job had died there before. The order of the entries
    shows nothing, because RabbitMQ 3 shuffles all but the first.
    """
    counted = [death for death in deaths if isinstance(_field(death, "count"), int)]
    repeat = next((death for death in counted if (death.get("queue"), death.get("reason")) == (queue, "rejected")), None)
    if repeat is None or not (began_in_intake or str(repeat.get("exchange")).startswith(_BACK_PREFIX)):
        return deaths
    in_work = [death for death in counted if death.get("queue") == work]
    gone = [death for death in in_work if death.get("reason") in ("rejected", *_LIMITS)]
    n_other = sum(death["count"] for death in in_work if death not in gone)  # such as expiries, which are no rejections
    if n_other >= repeat["count"]:
        gone.append(repeat)
    else:
        repeat["count"] -= n_other
    return [death for death in deaths if death not in gone]


def _merged(deaths: list[Any]) -> list[Any]:
    """RabbitMQ keeps one entry for each queue and reason, with the total count, and the time and address of the first death."""
    merged: dict[object, Any] = {}
    for place, death in enumerate(deaths):
        queue, reason, count = (_field(death, name) for name in ("queue", "reason", "count"))
        key = (queue, reason) if isinstance(queue, str) and isinstance(reason, str) and isinstance(count, int) else place
        merged[key] = {**death, "count": count + merged[key]["count"]} if key in merged else death
    return list(merged.values())


def _uses_amqp(app: Any) -> bool:
    return bool(app.connection_for_read().transport.driver_type == "amqp")


def _acks_promptly(worker: Any) -> bool:
    """An ack from a thread or a greenlet waits until the worker's loop wakes up, which takes a second or two when the prefetch is
    full. So the throughput of such a pool is proportional to its prefetch."""
    prompt = tuple(concurrency.get_implementation(name) for name in ("prefork", "solo"))
    return issubclass(concurrency.get_implementation(worker.pool_cls), prompt)


def _has_rate_limits(worker: Any) -> bool:
    """Tasks that wait for their rate limit take up prefetch, and the pool idles once they fill it."""
    return not worker.disable_rate_limits and any(task.rate_limit for task in worker.app.tasks.values())


def _prepare_for_work_queues(worker: Any) -> None:
    """Changes the worker and not app.conf, so it does not matter how and when the application loads its settings."""
    queues, own = worker.app.amqp.queues, worker.prefetch_multiplier
    may_adapt = own == DEFAULT_PREFETCH_MULTIPLIER or os.environ.get("HARBINGER_WORKER_PREFETCH", "").strip() == "auto"
    may_adapt |= own == 1 and not _has_rate_limits(worker)  # the multiplier stays 1, but the worker may reserve less
    for intake, work in _work_queues(worker.app).items():
        if intake in queues.consume_from:
            for name in (work, SHARED_WORK) if intake in _sharers(worker.app) else (work,):
                queues.consume_from.pop(name, None)  # if task_queues or -Q name it too
                queues.pop(name, None)
            worker.task_events = True  # Harbinger learns the durations from them
            if may_adapt and _acks_promptly(worker):
                worker.harbinger_max_multiplier = own or MAX_PREFETCH_MULTIPLIER  # 0 means no limit
                worker.prefetch_multiplier = worker.harbinger_max_multiplier if _has_rate_limits(worker) else 1
    is_ordered = any(intake in queues.consume_from for intake in _work_queues(worker.app))
    if is_ordered and not 0 < worker.prefetch_multiplier <= MAX_PREFETCH_MULTIPLIER:
        warnings.warn(f"worker_prefetch_multiplier is {worker.prefetch_multiplier}, and prefetched tasks cannot be reordered. "
                      "Leave it at its default.", RuntimeWarning)


class ReturnToFirstAddress(bootsteps.StartStopStep):
    """Celery starts and stops this step with each connection. `c` is the worker's Consumer."""

    requires = ("celery.worker.consumer.tasks:Tasks",)

    def __init__(self, c: Any, **options: Any) -> None:
        super().__init__(c, **options)
        self.pause_s = MIN_PAUSE_S
        self.was_on_first = False
        self.timer: Any = None
        self.watchdog: Any = None
        if c.pool.is_green:
            # After a reconnect, Celery 5.6 restores the prefetch from a task's greenlet. That fails, and can lose the task.
            c.app.conf.worker_enable_prefetch_count_reduction = False

    def start(self, c: Any) -> None:
        if c.pool.is_green:
            self.watchdog = c.timer.call_repeatedly(MIN_PAUSE_S, c.call_soon, (self.watch, c))
        # Each connection falls back by itself, and Harbinger learns the durations from the one for events.
        events = c.event_dispatcher.connection if c.event_dispatcher else None
        had_first = self.was_on_first
        self.was_on_first = _is_at(c.connection, c.app.connection_for_read()) and _is_at(events, c.app.connection_for_write())
        if self.was_on_first:
            self.later(c, CALM_S, self.calm_down)
        elif had_first and _wait_for_first_address(c.app):
            raise ConnectionAbortedError("returning to the first address")  # Celery reconnects; no task has been taken yet
        else:
            self.later(c, self.pause_s, self.probe)

    def stop(self, c: Any) -> None:
        for timer in self.timer, self.watchdog:
            if timer is not None:
                timer.cancel()
        self.timer = self.watchdog = None

    shutdown = stop

    def watch(self, c: Any) -> None:
        """With gevent, if an ack is the first to notice a lost connection, kombu opens a new one that has no consumer."""
        if c.task_consumer.channel.connection is not c.connection.connection:
            _end_socket(c)

    def later(self, c: Any, seconds: float, action: Callable[..., None], *arguments: Any) -> None:
        """With gevent or eventlet, timers run in other greenlets. call_soon() leads back to the one that owns the connection."""
        def act() -> None:
            if self.timer is timer:  # otherwise the connection has been replaced meanwhile
                action(c, *arguments)
        timer = self.timer = c.timer.call_after(seconds, c.call_soon, (act,))

    def calm_down(self, _: Any) -> None:
        self.pause_s = MIN_PAUSE_S

    def probe(self, c: Any) -> None:
        began = time.monotonic()
        if not _first_address_answers(c.app):
            # The attempt blocks the worker's event loop. If the address is silent, this keeps that to 2 % of the time.
            self.later(c, max(MIN_PAUSE_S, 50 * (time.monotonic() - began)), self.probe)
            return
        logger.warning("%s answers again. Finishing the tasks at hand, and then reconnecting.", c.app.connection_for_read().host)
        self.pause_s = min(2 * self.pause_s, MAX_PAUSE_S)
        c.task_consumer.cancel()
        self.finish_tasks(c, time.monotonic() + TIMEOUT_S, False)

    def finish_tasks(self, c: Any, deadline: float, was_idle: bool) -> None:
        """Celery sends a late ack a moment after the task has ended, so the worker must be idle at two polls in a row."""
        running = set(state.active_requests)
        waiting = set(state.reserved_requests) - running
        is_idle = not running and not waiting
        if waiting:
            deadline = time.monotonic() + TIMEOUT_S  # no process is idle yet
        if is_idle and was_idle:
            c.task_consumer.channel.close()  # RabbitMQ answers after it has processed the acks
            _end_socket(c)
        elif is_idle or time.monotonic() <= deadline:
            self.later(c, POLL_S, self.finish_tasks, deadline, is_idle)
        else:
            logger.warning("Tasks are still running. Staying on %s for %d s.", c.connection.host, MAX_PAUSE_S)
            c.task_consumer.consume()
            self.later(c, MAX_PAUSE_S, self.probe)


def _is_at(connection: Any, fresh: Any) -> bool:
    """A connection that has not been opened yet, `fresh`, has the first address."""
    return connection is None or bool(connection.host == fresh.host)


def _wait_for_first_address(app: Any) -> bool:
    deadline = time.monotonic() + GRACE_S
    while not _first_address_answers(app):
        if time.monotonic() > deadline:
            return False
        state.maybe_shutdown()
        time.sleep(0.5)
    return True


def _first_address_answers(app: Any) -> bool:
    """Logs in, because an open port does not show that the proxy is alive and can reach RabbitMQ."""
    connection = app.connection_for_read(connect_timeout=LOGIN_TIMEOUT_S)
    try:
        connection.ensure_connection(max_retries=0)
        connection.release()
        return True
    except Exception as error:  # no failure of the probe may stop the worker
        logger.debug("%s does not answer: %r", connection.host, error)
        connection.collect()
        return False


def _end_socket(c: Any) -> None:
    """Celery has no call to reconnect, but with every pool it recovers from the end of its socket."""
    with socket.socket(fileno=os.dup(c.connection.connection.sock.fileno())) as plain:  # a duplicate leaves a TLS wrapper intact
        plain.shutdown(socket.SHUT_RDWR)


@signals.worker_init.connect
def _install(sender: Any, **_: Any) -> None:
    missing = _missing(_WORKER_INTERNALS)
    if missing:
        # Celery has not set logging up yet.
        warnings.warn(f"This version of Celery is not recognised (it lacks {', '.join(missing)}), so Harbinger leaves the "
                      "worker alone, and the sidecar does not order its tasks.", RuntimeWarning)
    elif _work_queues(sender.app):
        sender.app.steps["consumer"].add(ConsumeWorkQueues)
        if _uses_amqp(sender.app):
            _prepare_for_work_queues(sender)
    elif _uses_amqp(sender.app):
        sender.app.steps["consumer"].add(ReturnToFirstAddress)
