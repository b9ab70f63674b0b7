"""Runs a pika worker for Harbinger's sidecar. Copy this file beside your worker, and call:

    harbinger_pika.consume("amqp://guest:guest@127.0.0.1:5672/", "jobs", handle)

The worker takes its jobs from the work queue, and from your own queue while Harbinger is down. It tells Harbinger how long each
job took, and what runs now. It declares nothing, so the worker and the daemon can start in either order.

For an existing worker, use the package harbinger-worker instead (share/harbinger/clients/python). It keeps the worker's own
connection, acks and error handling, whereas this module drops or dead-letters every job whose handler raises an exception.
"""
import collections
import contextlib
import functools
import inspect
import json
import logging
import math
import os
import signal
import socket
import threading
import time
import types
from typing import Any, Callable, Iterator, NamedTuple, Optional

import pika
import pika.exceptions

BATCH_DELAY_S = 0.2  # how long a report waits for others to join it
BATCH_SIZE, MAX_ID_LENGTH = 100, 2048  # together they keep a batch below the daemon's limit of 256 KiB
MAX_WAITING_REPORTS = 10_000
FLUSH_TIMEOUT_S = 5.0
MAX_STATUS_BYTES = 3400  # a message's properties must fit into the smallest frame
REST_S = 10.0  # without a job, after which the worker sends no more statuses and closes their connection
POLL_S = 0.25
QUIET_S = 1.0  # how long a queue must be empty before the worker leaves it
ANSWER_S = 2.0  # how long the worker waits for an answer about a queue before it goes on without one
MAX_NAME_BYTES = 255
EXTRA_PREFETCH = 1, 14  # of a queue's extra consumers, which raise the worker's prefetch from 1 to 2 and to 16

logger = logging.getLogger("harbinger")


def consume(url: str, queue: str, handle: Callable[..., object], work: str = "harbinger.work",
            reports: str = "harbinger.reports", stop: Optional[threading.Event] = None) -> None:
    """Calls `handle(body)` for one job at a time. A handler with a parameter named `properties` also gets pika's properties.

    A job is acknowledged when the handler returns, and rejected without requeue when it raises an exception. The call reconnects
    after a lost connection, and waits for a queue that is missing. It raises pika's exception if RabbitMQ refuses the first
    login, and TypeError for a handler that cannot run a job. When `stop` is set, or without `stop` on SIGTERM, it cancels its
    consumers, requeues the jobs that it has not started, finishes the current one and returns.

    The prefetch is 1, and rises to 2 or 16 while the jobs are short compared with the round trip to RabbitMQ.

    Heartbeats are off unless the URL asks for them, as with ?heartbeat=30. Another thread sends them during a job.

    Without `work`, the work queue is harbinger.work.QUEUE, and harbinger.work for as long as that is missing or forbidden.
    """
    _check_handler(handle)
    if not queue or not work:
        raise ValueError("queue and work must name the application's queue and Harbinger's work queue")
    if not url.startswith(("amqp://", "amqps://")):
        raise ValueError("url must start with amqp:// or amqps://")
    parameters = pika.URLParameters(url)
    # A job that holds the GIL stops the heartbeats, so by default TCP's keepalive has to find a dead peer.
    parameters.heartbeat = parameters.heartbeat or 0
    parameters.tcp_options = parameters.tcp_options or {"TCP_KEEPIDLE": 60, "TCP_KEEPINTVL": 10, "TCP_KEEPCNT": 6}
    queues = _Queues(parameters, queue, work)
    with _stop_condition(stop) as is_stopping, contextlib.closing(_Reporter(parameters, reports, _Status(queues))) as reporter:
        run = _job_runner(handle, reporter, queues.pace)
        for connection in _connections(parameters, is_stopping):
            try:
                _serve(connection, queues, run, is_stopping)
            except (pika.exceptions.AMQPError, OSError) as error:
                logger.warning("Lost the connection to RabbitMQ, reconnecting: %r", error)
            finally:
                _close(connection)  # a job that has not been started goes back to its queue


class _Default(str):
    """Tells an omitted `work` from an explicit "harbinger.work", which means that queue and no other."""


consume.__defaults__ = (_Default("harbinger.work"), "harbinger.reports", None)


def _wants_properties(handle: Callable[..., object]) -> bool:
    try:
        return "properties" in inspect.signature(handle).parameters
    except ValueError:  # some built-in functions have no signature
        return False


def _is_python_function(function: Any) -> bool:
    return issubclass(type(function), types.FunctionType)  # isinstance() would believe a proxy, such as wrapt's


def _check_handler(handle: Callable[..., object]) -> None:
    """Refuses a handler with which every job would be rejected, or acknowledged without having run.

    A decorator may supply arguments or run a coroutine, so only the outermost function counts, and not the one that it wraps.
    """
    if not callable(handle):
        raise TypeError(f"handle must be a function that takes a job's body, not {handle!r}")
    function: Any = handle
    while type(function) in (functools.partial, types.MethodType):
        function = function.func if isinstance(function, functools.partial) else function.__func__
    if not _is_python_function(function):
        if hasattr(function, "__wrapped__") or hasattr(function, "__signature__"):
            return
        function = type(function).__call__
    if not _is_python_function(function) or hasattr(function, "__signature__"):
        return  # its real parameters are unknown
    if function.__code__.co_flags & (inspect.CO_COROUTINE | inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR):
        raise TypeError(f"handle must run the job when it is called, but {handle!r} only returns a coroutine or a generator. "
                        "Pass a plain function, or use aio-pika with the package harbinger-worker.")
    try:
        inspect.signature(handle, follow_wrapped=False).bind(b"", **({"properties": None} if _wants_properties(handle) else {}))
    except (TypeError, ValueError) as error:
        raise TypeError(f"handle must take (body) or (body, properties), but {handle!r} does not: {error}. "
                        "To keep a pika callback as it is, use the package harbinger-worker.") from None


@contextlib.contextmanager
def _stop_condition(stop: Optional[threading.Event]) -> Iterator[Callable[[], bool]]:
    if stop is not None or threading.current_thread() is not threading.main_thread():
        yield (stop or threading.Event()).is_set
        return
    received: list[int] = []  # a signal handler must not take an Event's lock
    before = signal.signal(signal.SIGTERM, lambda number, _: received.append(number))
    try:
        yield lambda: bool(received)
    finally:
        signal.signal(signal.SIGTERM, before)


def _close(connection: Any) -> None:
    with contextlib.suppress(pika.exceptions.AMQPError, OSError):
        if connection is not None and connection.is_open:
            connection.close()


class _Retry:
    """Spaces attempts by a second, and by ten after a minute of failures, because each one leaves a line in RabbitMQ's log."""

    def __init__(self) -> None:
        self.failures = 0
        self.due_at = 0.0

    def is_due(self) -> bool:
        return time.monotonic() >= self.due_at

    def fail(self, what: str, error: Exception) -> None:
        if self.failures == 0:
            logger.warning("%s, and will keep trying: %r", what, error)
        self.failures += 1
        self.due_at = time.monotonic() + (1 if self.failures < 60 else 10)


def _connections(parameters: Any, is_stopping: Callable[[], bool]) -> Iterator[Any]:
    """Yields a new connection whenever the caller has lost the last one."""
    refusals = (pika.exceptions.ProbableAuthenticationError, pika.exceptions.ProbableAccessDeniedError)
    retry, has_logged_in = _Retry(), False
    while not is_stopping():
        if not retry.is_due():
            time.sleep(POLL_S)
            continue
        try:
            connection = pika.BlockingConnection(parameters)
        except Exception as error:  # pika's failures to connect have no common base class
            # pika takes any connection that ends during the login for a refusal. Only a real one has RabbitMQ's reply.
            if isinstance(error, refusals) and "ConnectionClosedByBroker" in str(error) and not has_logged_in:
                raise
            retry.fail(f"Cannot connect to {parameters.host}:{parameters.port}", error)
            continue
        retry, has_logged_in = _Retry(), True
        retry.due_at = time.monotonic() + 1  # in case every connection is lost at once
        yield connection


class _Scout:
    """Asks for a queue before the worker subscribes, from another thread and on a connection of its own.

    RabbitMQ 4 takes a minute to refuse a request about a classic queue whose node is down, and pika blocks for that long.
    """

    def __init__(self, parameters: Any, queue: str) -> None:
        self.parameters, self.queue = parameters, queue
        self.thread: Optional[threading.Thread] = None
        self.refusal: Optional[Exception] = None

    def has_answer(self, worker_connection: Any, wait_s: float) -> bool:
        """Waits only if the question is new. Raises RabbitMQ's refusal if the queue is missing or its node is down."""
        if self.thread is None:
            self.refusal = None
            self.thread = threading.Thread(target=self.run, name="harbinger-scout", daemon=True)
            self.thread.start()
            deadline = time.monotonic() + wait_s
            while self.thread.is_alive() and time.monotonic() < deadline:
                self.thread.join(POLL_S)
                worker_connection.process_data_events(0)  # sends its heartbeats
        if self.thread.is_alive():
            return False
        self.thread = None
        if self.refusal is not None:
            raise self.refusal
        return True

    def run(self) -> None:
        """A load balancer may still lead to the dead node. If no attempt connects, the worker has to find out by subscribing."""
        _block_signals()
        for _ in range(3):
            connection = None
            try:
                connection = pika.BlockingConnection(self.parameters)
                connection.channel().queue_declare(self.queue, passive=True)
                return
            except pika.exceptions.ChannelClosedByBroker as error:
                self.refusal = error if error.reply_code == pika.spec.NOT_FOUND else None  # consuming may still be permitted
                return
            except Exception as error:  # pika's failures to connect have no common base class
                logger.debug("Cannot ask for queue '%s': %r", self.queue, error)
            finally:
                _close(connection)


class _Pace:
    """Chooses how many extra consumers each queue has. Times are in seconds.

    A job that waits in a worker cannot be overtaken, but a prefetch of 1 idles the worker for a round trip after each job.
    So the prefetch for each slot follows the last 256 jobs. A trip is the shortest of at least three synchronous calls to
    RabbitMQ, plus 0.5 ms. The first row that fits applies:

        fewer than 16 jobs                                                                              1
        a mean of 50 trips or more (64 while the prefetch is above 1)                                   1
        at least 64 jobs, none of 50 ms or more, and a mean below 2 trips (4 while the prefetch is 16)  16
        otherwise                                                                                       2

    The prefetch narrows at once, and widens at most once a second. A single active consumer keeps a prefetch of 1 for each slot.
    """

    def __init__(self) -> None:
        self.n_extras = 0
        self.shortest_call = math.inf
        self.durations: collections.deque[float] = collections.deque()
        self.total = 0.0
        self.n_long = 0
        self.changed_at = -math.inf

    def note_call(self, duration: float) -> None:
        self.shortest_call = min(self.shortest_call, duration)

    def note_job(self, duration: float, now: float) -> None:
        oldest = self.durations.popleft() if len(self.durations) == 256 else 0
        self.durations.append(duration)
        self.total += duration - oldest
        self.n_long += (duration >= 0.05) - (oldest >= 0.05)
        wanted = self.wanted()
        if wanted < self.n_extras or (wanted > self.n_extras and now >= self.changed_at + 1):
            self.n_extras, self.changed_at = wanted, now

    def wanted(self) -> int:
        n_jobs = len(self.durations)
        trips_per_job = self.total / n_jobs / (self.shortest_call + 0.0005)  # a delivery takes longer than the quickest call
        if n_jobs < 16 or trips_per_job >= (64 if self.n_extras else 50):
            return 0
        return 2 if n_jobs >= 64 and not self.n_long and trips_per_job < (4 if self.n_extras == 2 else 2) else 1


class _Subscription:
    """The consumer of one queue. It has its own channel, because RabbitMQ closes the channel if the queue is missing.

    A consumer's prefetch is fixed, and replacing a single active consumer would cost it its place. So extra consumers provide
    any prefetch above 1. Their priority is lower, so that RabbitMQ prefers an idle worker.
    """

    def __init__(self, parameters: Any, queue: str, deliveries: collections.deque[Any], pace: _Pace) -> None:
        self.queue, self.deliveries, self.pace = queue, deliveries, pace
        self.tag = ""
        self.extra_tags: list[str] = []
        self.channel: Any = None
        self.retry = _Retry()
        self.scout = _Scout(parameters, queue)
        self.needs_scout = True
        self.connection: Any = None  # of the latest attempt
        self.has_consumed = False
        self.empty_since: Optional[float] = None
        self.tried_at = self.delivered_at = self.counted_at = 0.0

    def is_open(self) -> bool:
        return self.channel is not None and bool(self.channel.is_open)

    def is_active(self) -> bool:
        return self.is_open() and self.tag in self.channel.consumer_tags

    def on_delivery(self, *delivery: Any) -> None:
        self.delivered_at = time.monotonic()
        self.deliveries.append(delivery)

    def renew(self, connection: Any, note: str = "") -> None:
        """Starts the consumer if it is not running: at first, and after RabbitMQ has cancelled it or closed its channel."""
        if self.is_active() or not self.retry.is_due():
            return
        is_first, self.connection = connection is not self.connection, connection
        self.needs_scout |= is_first
        try:
            # The first attempt waits, so that the queues get their consumers together and in order.
            if self.needs_scout and not self.scout.has_answer(connection, ANSWER_S if is_first else 0):
                return
            if not self.is_open():
                self.channel = self.timed(connection.channel)
            self.narrow(0)
            self.tag = self.subscribe(1, {})
            self.retry, self.has_consumed, self.needs_scout = _Retry(), True, True
        except pika.exceptions.ChannelClosedByBroker as error:
            self.retry.fail(f"Cannot consume queue '{self.queue}'{note}", error)
            # A queue that is missing or forbidden is refused at once, so polling for it takes no further connections.
            self.needs_scout = error.reply_code == pika.spec.NOT_FOUND and "- no queue" not in error.reply_text
        self.tried_at = time.monotonic()

    def timed(self, call: Callable[..., Any], *args: Any, **kwargs: Any) -> Any:
        started = time.monotonic()
        result = call(*args, **kwargs)
        self.pace.note_call(time.monotonic() - started)
        return result

    def subscribe(self, prefetch: int, arguments: dict[str, int]) -> str:
        self.timed(self.channel.basic_qos, prefetch_count=prefetch)
        return str(self.timed(self.channel.basic_consume, self.queue, self.on_delivery, arguments=arguments))

    def widen(self, n_extras: int) -> None:
        while len(self.extra_tags) < n_extras and self.is_active():
            with contextlib.suppress(pika.exceptions.ChannelClosedByBroker):  # renew() finds out why
                self.extra_tags.append(self.subscribe(EXTRA_PREFETCH[len(self.extra_tags)], {"x-priority": -1}))

    def narrow(self, n_extras: int) -> None:
        """basic_cancel() requeues the deliveries that are on their way, so it is called only after the consumer has ended."""
        while len(self.extra_tags) > n_extras:
            tag = self.extra_tags.pop()
            if self.is_open() and tag in self.channel.consumer_tags:
                with contextlib.suppress(pika.exceptions.AMQPChannelError):
                    self.channel._impl._rpc(pika.spec.Basic.Cancel(tag), None, [pika.spec.Basic.CancelOk])
                    self.channel.basic_qos(prefetch_count=1)  # pika sends this after the cancel-ok
                    self.channel.connection.process_data_events(0)
                    self.channel.basic_cancel(tag)

    def cancel(self) -> None:
        self.narrow(0)
        if self.is_open():
            with contextlib.suppress(pika.exceptions.AMQPChannelError):
                for tag in self.channel.consumer_tags:
                    self.channel.basic_cancel(tag)

    def end_if_empty(self) -> bool:
        """Returns whether the consumer has ended. The channel stays open for the last ack.

        pika requeues a delivery that it has not dispatched when the consumer is cancelled. The queue must therefore have been
        empty for a while, so that its last job is no longer on the way.
        """
        try:
            if not self.is_active():
                return True
            if time.monotonic() < self.counted_at + POLL_S:  # a count after every job would cost a round trip each
                return False
            self.counted_at = time.monotonic()
            if self.channel.queue_declare(self.queue, passive=True).method.message_count:
                self.empty_since = None
                return False
            self.channel.connection.process_data_events(0)
            self.empty_since = self.empty_since or time.monotonic()
            if time.monotonic() < self.empty_since + QUIET_S:
                return False
            self.cancel()
            return True
        except pika.exceptions.ChannelClosedByBroker:
            return True


class _Queues:
    """A worker's subscriptions. `shared` is harbinger.work, while it stands in for the queue's own work queue."""

    def __init__(self, parameters: Any, queue: str, work: str) -> None:
        self.deliveries: collections.deque[Any] = collections.deque()
        self.pace = _Pace()
        subscription = functools.partial(_Subscription, parameters, deliveries=self.deliveries, pace=self.pace)
        own = f"{work}.{queue}"
        may_share = isinstance(work, _Default) and queue != work and len(own.encode()) <= MAX_NAME_BYTES
        self.work = subscription(own if may_share else work)
        self.shared = subscription(work) if may_share else None
        self.intake = subscription(queue) if queue != work else self.work

    def renew(self, connection: Any) -> None:
        """The work queue comes first, because Harbinger stops forwarding if the intake has more consumers."""
        if self.shared is None:
            self.work.renew(connection)
        else:
            self.renew_either(connection, self.shared)
        self.intake.renew(connection)
        for subscription in self.work, self.shared, self.intake:
            if subscription is not None:
                subscription.widen(self.pace.n_extras)

    def narrow(self) -> None:
        for subscription in self.intake, self.work, self.shared:
            if subscription is not None:
                subscription.narrow(self.pace.n_extras)

    def renew_either(self, connection: Any, shared: _Subscription) -> None:
        work = self.work
        # A queue that `shared` stands in for may never appear. There is no hurry unless jobs bypass Harbinger.
        is_urgent = not shared.is_active() or self.intake.delivered_at > work.tried_at
        if is_urgent or time.monotonic() >= work.tried_at + min(0.5 * 1.5 ** min(work.retry.failures, 20), 300):
            work.renew(connection, f", so the worker falls back to '{shared.queue}'")
        if shared.has_consumed or (work.retry.failures > 0 and not work.has_consumed):
            shared.renew(connection)
        # The daemon no longer looks after the queue that the worker leaves, so the worker empties it first. It never goes back,
        # because that queue may come to belong to another application.
        if work.has_consumed and shared.end_if_empty():
            self.shared = None

    def leave(self) -> None:
        """Gives the jobs that have not been started to other workers. It cancels first, or they would come back here."""
        for subscription in self.intake, self.work, self.shared:
            if subscription is not None:
                subscription.cancel()
        while self.deliveries:
            channel, method, _, _ = self.deliveries.popleft()
            with contextlib.suppress(pika.exceptions.AMQPChannelError):  # RabbitMQ has requeued a closed channel's jobs
                channel.basic_reject(method.delivery_tag, requeue=True)


class _Keeper:
    """Does what cannot wait for the end of a long job: it sends heartbeats, and renews the subscriptions or cancels them.

    pika is not thread-safe. The application's thread therefore holds the lock at all times, except during a job.
    """

    def __init__(self, connection: Any, queues: _Queues, is_stopping: Callable[[], bool]) -> None:
        self.connection, self.queues, self.is_stopping = connection, queues, is_stopping
        self.error: Optional[Exception] = None
        self.closing = threading.Event()
        self.lock = threading.Lock()
        self.lock.acquire()
        threading.Thread(target=self.run, name="harbinger-queues", daemon=True).start()

    def close(self) -> None:
        self.closing.set()

    @contextlib.contextmanager
    def in_charge(self) -> Iterator[None]:
        self.lock.release()
        try:
            yield
        finally:
            self.lock.acquire()
        if self.error is not None:
            raise self.error

    def run(self) -> None:
        _block_signals()
        while self.error is None and not self.closing.wait(POLL_S):
            if not self.lock.acquire(blocking=False):
                continue
            try:
                self.connection.process_data_events(0)
                if self.is_stopping():
                    self.queues.leave()
                else:
                    self.queues.renew(self.connection)
            except Exception as error:  # the application's thread handles it after the job
                self.error = error
            finally:
                self.lock.release()


def _block_signals() -> None:
    """For this module's threads, because a signal must interrupt the application's."""
    if hasattr(signal, "pthread_sigmask"):
        signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())


def _serve(connection: Any, queues: _Queues, run: Callable[[Any, bytes], bool], is_stopping: Callable[[], bool]) -> None:
    queues.pace.shortest_call = math.inf  # this connection may lead to another node
    with contextlib.closing(_Keeper(connection, queues, is_stopping)) as keeper:
        while not is_stopping():
            if not queues.deliveries:
                queues.renew(connection)
                connection.process_data_events(0 if queues.deliveries else POLL_S)
            if not queues.deliveries or is_stopping():
                continue
            channel, method, properties, body = queues.deliveries.popleft()
            if channel.is_open:  # otherwise RabbitMQ has requeued the job
                with keeper.in_charge():
                    succeeded = run(properties, body)
                queues.narrow()  # before the ack makes room for another job
                _settle(channel, method.delivery_tag, succeeded)


def _settle(channel: Any, tag: int, succeeded: bool) -> None:
    try:
        if succeeded:
            channel.basic_ack(tag)
        else:
            channel.basic_reject(tag, requeue=False)
    except pika.exceptions.AMQPChannelError as error:
        logger.warning("RabbitMQ has closed the job's channel, so the job will run again: %r", error)


def _job_runner(handle: Callable[..., object], reporter: "_Reporter", pace: _Pace) -> Callable[[Any, bytes], bool]:
    """Returns a function that runs a job, reports its duration, and says whether it has succeeded."""
    wants_properties = _wants_properties(handle)

    def run(properties: Any, body: bytes) -> bool:
        job_id = (properties.headers or {}).get("x-harbinger-id")
        if not isinstance(job_id, str) or len(job_id) > MAX_ID_LENGTH:
            job_id = None  # the job did not pass Harbinger
        started, outcome = time.monotonic(), "ok"
        reporter.status.begin(job_id, properties.message_id or properties.correlation_id, started)
        try:
            handle(body, **({"properties": properties} if wants_properties else {}))
        except Exception:
            logger.exception("A job has failed, and is rejected")
            outcome = "error"
        ended = time.monotonic()
        pace.note_job(ended - started, ended)
        reporter.status.busy_at, reporter.status.job = ended, None
        if job_id is not None:
            reporter.add(_Report(job_id, started, ended, outcome))
        return outcome == "ok"
    return run


class _Report(NamedTuple):
    job_id: str
    started: float
    ended: float
    outcome: str

    def members(self, now: float) -> dict[str, object]:
        return {"id": self.job_id, "duration_ms": round(1000 * (self.ended - self.started), 3), "outcome": self.outcome,
                "ended_ago_ms": round(1000 * (now - self.ended), 3)}


class _Status:
    """Describes the worker for Harbinger's lists of workers and running jobs. The reporter's thread reads it."""

    def __init__(self, queues: _Queues) -> None:
        self.queues = queues
        self.name = f"{socket.gethostname()[:64]}:{os.getpid()}/{os.urandom(3).hex()}"  # containers can share the first two
        self.job: Optional[tuple[Optional[str], object, float]] = None  # Harbinger's id, the producer's, and the start
        self.has_seen_id = False
        self.sent = ""
        self.connection: Any = None  # the worker's at the latest status; the daemon may forget a worker that loses it
        self.sent_at = self.busy_at = -math.inf
        self.rests = True
        self.pause_s = 1

    def begin(self, job_id: Optional[str], message_id: object, now: float) -> None:
        self.job = job_id, message_id, now
        self.has_seen_id |= job_id is not None

    def is_serving(self) -> bool:
        """Without a work queue or a job from Harbinger, there is probably no reports exchange either."""
        queues = self.queues
        return any(each is not None and each.has_consumed and each.is_open() and (self.has_seen_id or each is not queues.intake)
                   for each in (queues.work, queues.shared, queues.intake))

    def encode(self, job: Optional[tuple[Optional[str], object, float]], now: float) -> str:
        job_id, message_id, started = job or (None, None, now)
        running = [{"id": job_id, "running_ms": int(1000 * (now - started))}] if job_id and now - started >= 1 else []
        if running and isinstance(message_id, str) and 0 < len(message_id.encode()) <= 128:
            running[0]["message_id"] = message_id
        work = self.queues.shared or self.queues.work
        entry = {"queue": self.queues.intake.queue, "consumers": 1 + len(work.extra_tags) if work.is_open() else 0,
                 "slots": 1, "busy": int(job is not None), "running": running}
        text = json.dumps({"name": self.name, "queues": [entry], **({"rests": True} if self.rests else {})})
        return self.encode((None, None, started), now) if running and len(text) > MAX_STATUS_BYTES else text

    def take(self, now: float) -> Optional[str]:
        """Returns the header to send: a change after a second, and a repetition after four unless the worker rests."""
        if now < self.sent_at + self.pause_s:
            return None
        job = self.job
        self.rests = job is None and now >= self.busy_at + REST_S
        if not self.is_serving():
            return None
        text, connection = self.encode(job, now), self.queues.intake.connection
        if (text, connection) == (self.sent, self.connection) and (self.rests or now < self.sent_at + 4):
            return None
        self.connection = connection
        self.sent, self.sent_at = text, now
        return text


class _Reporter:
    """Publishes reports in batches, from its own thread and on its own connection, which is closed while the worker rests.

    During a memory or disk alarm, RabbitMQ stops reading a connection that publishes. Only this thread then waits, and the acks
    get through. Reports that cannot be sent are dropped, the oldest first: Harbinger learns from them, but no job depends on one.
    """

    def __init__(self, parameters: Any, exchange: str, status: _Status) -> None:
        self.parameters, self.exchange, self.status = parameters, exchange, status
        self.connection: Any = None
        self.channel: Any = None
        self.retry = _Retry()
        self.waiting: collections.deque[_Report] = collections.deque(maxlen=MAX_WAITING_REPORTS)
        self.closing = threading.Event()
        self.thread = threading.Thread(target=self.run, name="harbinger-reports", daemon=True)
        self.thread.start()

    def add(self, report: _Report) -> None:
        self.waiting.append(report)

    def close(self) -> None:
        self.closing.set()
        self.thread.join(FLUSH_TIMEOUT_S)

    def run(self) -> None:
        _block_signals()
        while not self.closing.wait(BATCH_DELAY_S):
            self.poll()
            if self.retry.is_due():
                self.send_status(self.status.take(time.monotonic()))  # first, so that it hides no refusal of the reports
                self.flush()
            self.rest()
        self.flush()
        if self.status.sent:
            self.send_status(json.dumps({"name": self.status.name, "queues": []}))
        _close(self.connection)  # without a clean close, RabbitMQ may drop the last batch

    def rest(self) -> None:
        """Disconnects once the status has said that the worker rests, or cannot be sent."""
        status = self.status
        is_idle = status.job is None and time.monotonic() >= status.busy_at + REST_S
        if self.connection is not None and is_idle and (status.rests or status.pause_s > 1):
            self.note_refusal()
            _close(self.connection)
            self.connection = self.channel = None

    def note_refusal(self) -> None:
        if self.channel is not None and not self.channel.is_open and self.connection.is_open:
            self.retry.fail(f"Cannot send reports to exchange '{self.exchange}'", LookupError("it is missing or forbidden"))

    def flush(self) -> None:
        try:
            while self.waiting:
                self.open_channel()
                count, now = min(BATCH_SIZE, len(self.waiting)), time.monotonic()
                batch = [self.waiting.popleft().members(now) for _ in range(count)]
                self.channel.basic_publish(self.exchange, "", json.dumps(batch, separators=(",", ":")).encode())
        except Exception as error:  # no failure may end this thread
            self.retry.fail("Cannot send reports", error)

    def send_status(self, text: Optional[str]) -> None:
        """A failure gets no warning, and ever rarer retries, because each leaves a line in RabbitMQ's log."""
        if text is None:
            return
        try:
            self.open_channel()
            properties = pika.BasicProperties(headers={"x-harbinger-worker": text}, expiration="5000")
            self.channel.basic_publish(self.exchange, "", b"[]", properties)
            self.channel.basic_qos()  # a round trip, which reveals a refusal
            self.status.pause_s = 1
        except Exception:  # no failure may end this thread
            self.channel, self.status.sent = None, ""
            self.status.pause_s = min(max(4 * self.status.pause_s, 5), 600)

    def poll(self) -> None:
        """Sends heartbeats, and notices what RabbitMQ has closed."""
        if self.connection is not None and self.connection.is_open:
            with contextlib.suppress(Exception):  # no failure may end this thread, and the next batch reconnects
                self.connection.process_data_events(0)

    def open_channel(self) -> None:
        self.poll()
        if self.connection is None or not self.connection.is_open:
            self.connection, self.channel = pika.BlockingConnection(self.parameters), None
        if self.channel is not None and self.channel.is_open:
            self.retry, self.status.pause_s = _Retry(), 1
            return
        self.note_refusal()
        self.channel = self.connection.channel()
