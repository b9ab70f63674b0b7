"""In shadow mode the proxy is a wire that watches: its workers are real consumers at RabbitMQ."""
import contextlib
import json
import re
import signal
import time
from collections.abc import Iterator
from typing import Any

import pika
from vhost import INTAKE, QUORUM, Daemon, Vhost, harness

equal = harness.equal
SHADOW = {"backend": "proxy", "proxy.listen": "127.0.0.1:0", "mode": "shadow"}


@contextlib.contextmanager
def _worker(v: Vhost, daemon: Daemon, prefetch: int) -> Iterator[tuple[Any, Iterator[Any]]]:
    """A channel, and the jobs that it gets."""
    daemon.wait_log("event=proxy.up")
    connection = harness.connect(v.uri(port=re.findall(r"event=proxy.up address=\S*:(\d+)", daemon.log())[-1]))
    try:
        channel = connection.channel()
        channel.basic_qos(prefetch_count=prefetch)
        yield channel, channel.consume(INTAKE, inactivity_timeout=20)
    finally:
        if connection.is_open:
            with contextlib.suppress(pika.exceptions.AMQPError):
                connection.close()


def _counts(v: Vhost) -> tuple[int, int]:
    """Ready jobs and consumers, as RabbitMQ tells them."""
    answer = v.channel.queue_declare(INTAKE, passive=True).method
    return answer.message_count, answer.consumer_count


def _wait_counts(v: Vhost, ready: int, consumers: int) -> None:
    harness.wait_until(lambda: _counts(v) == (ready, consumers), 20, lambda: f"{ready, consumers}, not {_counts(v)}")


def rabbitmq_keeps_its_counts_and_kinds_are_learned() -> None:
    with Vhost() as v, Daemon(SHADOW, uri=v.uri()) as daemon, _worker(v, daemon, 1) as (channel, jobs):
        for number in range(10):
            body = json.dumps({"job_class": "mail" if number % 2 else "report", "number": number})
            v.channel.basic_publish("", INTAKE, body, pika.BasicProperties(app_id="shop"))
        for number in range(10):
            method, _, body = next(jobs)
            equal((json.loads(body)["number"], method.redelivered), (number, False))
            _wait_counts(v, 9 - number, 1)
            time.sleep(0.005)  # an ack at once would come before the work
            channel.basic_ack(method.delivery_tag)
        harness.wait_until(lambda: daemon.status()["predictor"]["learned"] == 10, 20, daemon.status)
        keys = daemon.http("/keys")[1]
        assert "shop/mail" in keys and "shop/report" in keys, keys
        equal(daemon.status()["broker"]["proxy"]["delivered"], 0, "jobs that Harbinger has held")


def a_copy_reaches_its_worker_as_the_job() -> None:
    properties = pika.BasicProperties(headers={"tenant": "a"}, message_id="m")
    copying = {**SHADOW, "mode": "predictive", "intake.give_back": "copy"}
    with Vhost() as v:
        with Daemon(copying, uri=v.uri()) as daemon, _worker(v, daemon, 1) as (channel, jobs):
            v.channel.exchange_declare("shop")
            v.channel.queue_bind(INTAKE, "shop", "orders")
            for body in ("running", "held"):
                v.channel.basic_publish("shop", "orders", body, properties)
            method, _, _ = next(jobs)
            v.wait_depth(INTAKE, 0)
            harness.wait_until(lambda: daemon.status()["broker"]["waiting"] == 1, 20, daemon.status)
            daemon.signal(signal.SIGTERM)
            v.wait_depth(INTAKE, 1)
            channel.basic_ack(method.delivery_tag)
            equal(daemon.process.wait(40), 0)
        with Daemon(SHADOW, uri=v.uri()) as daemon, _worker(v, daemon, 1) as (channel, jobs):
            method, got, body = next(jobs)
            equal((body, method.exchange, method.routing_key, method.redelivered), (b"held", "shop", "orders", False))
            equal((got.headers, got.message_id), ({"tenant": "a"}, "m"))


def a_stop_lets_a_running_job_finish() -> None:
    for arguments in (None, QUORUM):
        with Vhost() as v:
            v.declare(INTAKE, arguments)
            with Daemon(SHADOW, uri=v.uri()) as daemon, _worker(v, daemon, 1) as (channel, jobs):
                for body in ("running", "waiting"):
                    v.channel.basic_publish("", INTAKE, body)
                method, _, _ = next(jobs)
                daemon.signal(signal.SIGTERM)
                daemon.wait_log("event=stopping")
                channel.queue_declare(INTAKE, passive=True)  # it is still connected
                channel.basic_ack(method.delivery_tag)
                try:
                    raise AssertionError(f"after the stop the worker got {next(jobs)}")
                except pika.exceptions.ConnectionClosedByBroker as closed:
                    equal(closed.reply_code, 320)
                equal(daemon.process.wait(40), 0)
            method, _, body = v.get(INTAKE)
            equal((body, method.redelivered, v.depth(INTAKE)), (b"waiting", False, 0))


if __name__ == "__main__":
    harness.main(globals())
