"""The connections on which a short worker asks its questions and probes. harbinger_worker/_service.py describes the methods.

py-amqp waits for each answer. So while a short queue's node is down, the worker's other queues get no answer either, and it is
an ordinary worker for all of them.
"""
from __future__ import annotations

import time
from typing import Any, Callable, Hashable

import amqp.exceptions
from harbinger_worker import _rules
from harbinger_worker._service import Count, Link


class KombuOrigin:
    def __init__(self, connection: Any) -> None:
        self._connection = connection

    def key(self) -> Hashable:
        return "kombu", self._connection.host, self._connection.virtual_host, self._connection.userid

    def new_link(self) -> Link:
        return KombuLink(self._connection.clone(heartbeat=0))


class KombuLink:
    def __init__(self, connection: Any) -> None:
        self._connection = connection
        self._channel: Any = None

    def open(self) -> None:
        self._connection.ensure_connection(max_retries=0)
        self._channel = self._connection.channel()  # py-amqp opens it again after a refusal

    def run(self, seconds: float) -> None:
        time.sleep(seconds)

    def probe(self, queue: str, on_answer: Callable[[int], None]) -> None:
        code = _rules.USABLE  # also if the server does not check the arguments
        with self._connection.channel() as channel:
            try:
                channel.queue_declare(queue, passive=True)
                channel.basic_consume(queue, callback=lambda _: None, arguments=_rules.PROBE_ARGUMENTS)
            except amqp.exceptions.ChannelError as error:
                code = error.reply_code
        on_answer(code)

    def count(self, queue: str, on_answer: Callable[[Count], None]) -> None:
        try:
            count = Count(*self._channel.queue_declare(queue, passive=True)[1:])
        except amqp.exceptions.ChannelError as error:
            count = Count(refusal=error.reply_code)
        on_answer(count)

    def publish(self, exchange: str, body: bytes, **properties: Any) -> None:
        raise NotImplementedError("Celery's events take the place of reports")

    def close(self) -> None:
        self._connection.release()
