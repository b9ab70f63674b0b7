"""Asks RabbitMQ about work queues without stopping the worker. `c` is the worker's Consumer."""
from __future__ import annotations

import contextlib
import math
import threading
import time
from typing import Any

import amqp.exceptions

from ._internals import logger

ANSWER_S = 2.0  # how long the worker waits for an answer about a queue before it goes on without one
REST_S = 10.0  # without a question, after which the connection for questions closes


def says_missing(error: Exception) -> bool:
    """RabbitMQ also answers 404 for a queue whose node is down."""
    return isinstance(error, amqp.exceptions.NotFound) and "- no queue" in str(error)


class _Scout:
    """Asks for a queue's length from another thread, and on a connection of its own.

    RabbitMQ 4 takes a minute to refuse a request about a classic queue whose node is down. In the event loop, that would stop
    the worker. A missing queue is refused at once, so polling for one needs neither the thread nor the connection.
    """

    def __init__(self, queue: str) -> None:
        self.queue = queue
        self.thread: threading.Thread | None = None
        self.connection: Any = None
        self.answer: int | None = None
        self.has_answer = self.is_missing = self.is_down = False

    def is_asking(self) -> bool:
        return self.thread is not None

    def length(self, c: Any) -> int | None:
        """Returns the number of waiting tasks, or None after a refusal and while the answer is outstanding."""
        if self.thread is None:
            if self.is_missing:
                return self.ask(c.connection)
            wait_s, self.has_answer = 0 if self.is_down else ANSWER_S, False
            self.thread = threading.Thread(target=self.run, args=(c.connection, False), name="harbinger-scout", daemon=True)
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

    def ask(self, connection: Any) -> int | None:
        """A refusal closes the channel, so each question has its own."""
        self.is_missing = self.is_down = False
        with connection.channel() as channel:
            try:
                return channel.queue_declare(self.queue, passive=True).message_count
            except amqp.exceptions.ChannelError as error:
                self.is_down = isinstance(error, amqp.exceptions.NotFound) and not says_missing(error)
                self.is_missing = not self.is_down
                return None


def _release(connection: Any) -> None:
    with contextlib.suppress(Exception):
        connection.release()


class Census(_Scout):
    """Keeps the backlogs of several queues up to date. The event loop never waits for it, because that would hold up the acks."""

    def __init__(self) -> None:
        super().__init__("each work queue")
        self.queues: dict[str, str] = {}  # the work queue of each intake
        self.counted: tuple[float, dict[str, float]] = (-math.inf, {})
        self.asked_at = 0.0

    def backlogs(self) -> dict[str, float]:
        """For each intake, the waiting tasks for each consumer of its work queue. Outdated numbers are left out."""
        counted_at, backlogs = self.counted
        return backlogs if time.monotonic() < counted_at + ANSWER_S + 1 else {}

    def is_busy(self) -> bool:
        return self.thread is not None and self.thread.is_alive()

    def refresh(self, c: Any, queues: dict[str, str]) -> None:
        has_failed = not self.has_answer and time.monotonic() < self.asked_at + REST_S
        if self.thread and (self.thread.is_alive() or has_failed):
            return
        self.queues, self.asked_at, self.has_answer = queues, time.monotonic(), False
        self.thread = threading.Thread(target=self.run, args=(c.connection, True), name="harbinger-scout", daemon=True)
        self.thread.start()

    def rest(self) -> None:
        """Closes the connection if no further question has come. Its node may be dead, so a thread waits."""
        if self.connection and time.monotonic() > self.asked_at + REST_S and not self.is_busy():
            connection, self.connection = self.connection, None
            threading.Thread(target=_release, args=(connection,), name="harbinger-scout", daemon=True).start()

    def ask(self, connection: Any) -> None:
        backlogs = {}
        for intake, work in self.queues.items():
            with connection.channel() as channel, contextlib.suppress(amqp.exceptions.ChannelError):
                _, tasks, consumers = channel.queue_declare(work, passive=True)
                if tasks or consumers:  # a busy quorum queue answers with zeros
                    backlogs[intake] = tasks / max(consumers, 1)
        self.counted = (time.monotonic(), backlogs)


class Search:
    """Looks for one work queue. The attempts become rarer, because each miss leaves a line in RabbitMQ's log."""

    def __init__(self, queue: str) -> None:
        self.scout = _Scout(queue)
        self.exists = False  # until the worker subscribes; from then on its consumer tells
        self.misses = 0
        self.missed_at = 0.0

    def finds(self, c: Any) -> bool:
        pause_s = 0.5 if self.misses < 60 else 10.0
        if not self.exists and (self.misses == 0 or time.monotonic() >= self.missed_at + pause_s):
            self.exists = self.scout.length(c) is not None
            if self.scout.is_asking():
                return False
            self.misses, self.missed_at = 0 if self.exists else self.misses + 1, time.monotonic()
        return self.exists
