"""The way of a dead job from the work queue back to the intake, set up as the daemon does it."""
import contextlib
import json
from collections.abc import Iterator
from typing import Any

import harness

QUORUM = {"x-queue-type": "quorum", "x-dead-letter-strategy": "at-least-once", "x-overflow": "reject-publish"}


@contextlib.contextmanager
def declared(channel: Any, intake: str, work: str, dead: str, arguments: dict[str, Any] | None = None) -> Iterator[str]:
    """Declares the work queue and its dead-letter exchange, and yields that. A policy leads the intake's dead jobs to `dead`."""
    back = f"harbinger.back.{intake}"
    channel.exchange_declare(back, "fanout", durable=True, auto_delete=True)
    channel.queue_bind(intake, back)
    channel.queue_declare(work, durable=True, arguments={"x-dead-letter-exchange": back, **(arguments or {})})
    harness.ctl("set_policy", intake, f"^{intake}$", json.dumps({"dead-letter-exchange": "", "dead-letter-routing-key": dead}))
    try:
        yield back
    finally:
        harness.ctl("clear_policy", intake)
        channel.queue_delete(work)


def route_to(channel: Any, work: str) -> str:
    """Declares and returns the exchange through which the daemon forwards. It ends with the work queue."""
    route = f"harbinger.to.{work}"
    channel.exchange_declare(route, "fanout", durable=True, auto_delete=True)
    channel.queue_bind(work, route)
    return route


def take(channel: Any, queue: str) -> tuple[Any, Any, bytes]:
    """Waits for a message, and leaves it unsettled."""
    return harness.wait_until(lambda: (got := channel.basic_get(queue))[0] and got, what=f"a message in {queue}")


def fail_rounds(channel: Any, intake: str, n_rounds: int, work: str | None) -> None:
    """Rejects the intake's job into its retry loop, and then forwards it with its history, unless `work` is None."""
    for _ in range(n_rounds):
        channel.basic_reject(take(channel, intake)[0].delivery_tag, requeue=False)
    if work is None:
        return
    method, properties, body = take(channel, intake)
    headers = properties.headers
    if harness.rabbitmq_major() >= 4:
        headers["x-death"][0]["x-harbinger-carried"] = True
        headers["x-harbinger-deaths"] = headers["x-death"]
    channel.basic_publish("", work, body, properties)
    channel.basic_ack(method.delivery_tag)
