"""Runs a pika worker for Harbinger's `backend: rabbitmq`. Copy this file beside your worker, and call:

    harbinger_pika.consume("amqp://guest:guest@127.0.0.1:5672/", "jobs", handle)

The worker takes its jobs from the work queue, and from your own queue while Harbinger is down. It tells Harbinger how long each
job took. It declares nothing, so the worker and the daemon can start in either order.
"""
import collections
import contextlib
import inspect
import json
import logging
import signal
import threading
import time
from typing import Any, Callable, Iterator, NamedTuple, Optional

import pika
import pika.exceptions

BATCH_DELAY_S = 0.2  # how long a report waits for others to join it
BATCH_SIZE, MAX_ID_LENGTH = 100, 2048  # together they keep a batch below the daemon's limit of 256 KiB
MAX_WAITING_REPORTS = 10_000
FLUSH_TIMEOUT_S = 5.0
POLL_S = 0.25

logger = logging.getLogger("harbinger")


def consume(url: str, queue: str, handle: Callable[..., object], work: str = "harbinger.work",
            reports: str = "harbinger.reports", stop: Optional[threading.Event] = None) -> None:
    """Calls `handle(body)` for one job at a time. A handler with a parameter named `properties` also gets pika's properties.

    A job is acknowledged when the handler returns, and rejected without requeue when it raises an exception. The call reconnects
    after a lost connection, and waits for a queue that is missing. It raises pika's exception if RabbitMQ refuses the first
    login. It finishes the current job and returns when `stop` is set, or without `stop` on SIGTERM.
    """
    if not callable(handle):
        raise TypeError(f"handle must be a function that takes a job's body, not {handle!r}")
    if not queue or not work:
        raise ValueError("queue and work must name the application's queue and Harbinger's work queue")
    if not url.startswith(("amqp://", "amqps://")):
        raise ValueError("url must start with amqp:// or amqps://")
    parameters = pika.URLParameters(url)
    parameters.heartbeat = 0  # pika sends no heartbeat while a job runs, so TCP's keepalive has to find a dead peer
    parameters.tcp_options = parameters.tcp_options or {"TCP_KEEPIDLE": 60, "TCP_KEEPINTVL": 10, "TCP_KEEPCNT": 6}
    with _stop_condition(stop) as is_stopping, contextlib.closing(_Reporter(parameters, reports)) as reporter:
        run = _job_runner(handle, reporter)
        for connection in _connections(parameters, is_stopping):
            try:
                _serve(connection, queue, work, run, is_stopping)
            except (pika.exceptions.AMQPError, OSError) as error:
                logger.warning("Lost the connection to RabbitMQ, reconnecting: %r", error)
            finally:
                _close(connection)  # a job that has not been started goes back to its queue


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


class _Subscription:
    """The consumer of one queue. It has its own channel, because RabbitMQ closes the channel if the queue is missing."""

    def __init__(self, queue: str, arguments: dict[str, int], on_delivery: Callable[..., None]) -> None:
        self.queue, self.arguments, self.on_delivery = queue, arguments, on_delivery
        self.channel: Any = None
        self.retry = _Retry()

    def renew(self, connection: Any) -> None:
        """Starts the consumer if it is not running: at first, and after RabbitMQ has cancelled it or closed its channel."""
        is_open = self.channel is not None and self.channel.is_open
        if (is_open and self.channel.consumer_tags) or not self.retry.is_due():
            return
        try:
            if not is_open:
                self.channel = connection.channel()
                self.channel.basic_qos(prefetch_count=1)  # a job that waits in a worker cannot be overtaken
            self.channel.basic_consume(self.queue, self.on_delivery, arguments=self.arguments)
            self.retry = _Retry()
        except pika.exceptions.ChannelClosedByBroker as error:
            self.retry.fail(f"Cannot consume queue '{self.queue}'", error)


def _serve(connection: Any, queue: str, work: str, run: Callable[[Any, bytes], bool], is_stopping: Callable[[], bool]) -> None:
    deliveries: collections.deque[Any] = collections.deque()
    # With a lower priority than Harbinger's consumer, the worker gets only those jobs of `queue` that Harbinger does not take.
    queues: dict[str, dict[str, int]] = {queue: {"x-priority": -1}, work: {}}
    subscriptions = [_Subscription(name, arguments, lambda *delivery: deliveries.append(delivery))
                     for name, arguments in queues.items()]
    while not is_stopping():
        for subscription in subscriptions:
            subscription.renew(connection)
        connection.process_data_events(0 if deliveries else POLL_S)
        if deliveries and not is_stopping():
            channel, method, properties, body = deliveries.popleft()
            if channel.is_open:  # otherwise RabbitMQ has requeued the job
                _settle(channel, method.delivery_tag, run(properties, body))


def _settle(channel: Any, tag: int, succeeded: bool) -> None:
    try:
        if succeeded:
            channel.basic_ack(tag)
        else:
            channel.basic_reject(tag, requeue=False)
    except pika.exceptions.AMQPChannelError as error:
        logger.warning("RabbitMQ has closed the job's channel, so the job will run again: %r", error)


def _job_runner(handle: Callable[..., object], reporter: "_Reporter") -> Callable[[Any, bytes], bool]:
    """Returns a function that runs a job, reports its duration, and says whether it has succeeded."""
    try:
        wants_properties = "properties" in inspect.signature(handle).parameters
    except ValueError:  # some built-in functions have no signature
        wants_properties = False

    def run(properties: Any, body: bytes) -> bool:
        job_id = (properties.headers or {}).get("x-harbinger-id")
        started, outcome = time.monotonic(), "ok"
        try:
            handle(body, **({"properties": properties} if wants_properties else {}))
        except Exception:
            logger.exception("A job has failed, and is rejected")
            outcome = "error"
        ended = time.monotonic()
        if isinstance(job_id, str) and len(job_id) <= MAX_ID_LENGTH:  # a job that did not pass Harbinger has no id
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


class _Reporter:
    """Publishes reports in batches, from its own thread and on its own connection.

    During a memory or disk alarm, RabbitMQ stops reading a connection that publishes. Only this thread then waits, and the acks
    get through. Reports that cannot be sent are dropped, the oldest first: Harbinger learns from them, but no job depends on one.
    """

    def __init__(self, parameters: Any, exchange: str) -> None:
        self.parameters, self.exchange = parameters, exchange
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
        if hasattr(signal, "pthread_sigmask"):
            signal.pthread_sigmask(signal.SIG_BLOCK, signal.valid_signals())  # they must interrupt the application's thread
        while not self.closing.wait(BATCH_DELAY_S):
            if self.retry.is_due():
                self.flush()
        self.flush()
        _close(self.connection)  # without a clean close, RabbitMQ may drop the last batch

    def flush(self) -> None:
        try:
            while self.waiting:
                self.open_channel()
                count, now = min(BATCH_SIZE, len(self.waiting)), time.monotonic()
                batch = [self.waiting.popleft().members(now) for _ in range(count)]
                self.channel.basic_publish(self.exchange, "", json.dumps(batch, separators=(",", ":")).encode())
        except Exception as error:  # no failure may end this thread
            self.retry.fail("Cannot send reports", error)

    def open_channel(self) -> None:
        if self.connection is not None and self.connection.is_open:
            with contextlib.suppress(pika.exceptions.AMQPError):
                self.connection.process_data_events(0)  # notices what RabbitMQ has closed since the last batch
        if self.connection is None or not self.connection.is_open:
            self.connection, self.channel = pika.BlockingConnection(self.parameters), None
        if self.channel is not None and self.channel.is_open:
            self.retry = _Retry()
            return
        if self.channel is not None:
            self.retry.fail(f"Cannot send reports to exchange '{self.exchange}'", LookupError("it is missing or forbidden"))
        self.channel = self.connection.channel()
