"""Plays the contract's rules on dead jobs and on x-death against Celery's module. Plain Celery is the control."""
import json
import pathlib
import sys
from typing import Any

TESTS = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TESTS / "lib"), str(TESTS / "system/clients")]
import harness  # noqa: E402
import pika  # noqa: E402
import way_back  # noqa: E402
from celery_shop import Shop  # noqa: E402
from harness import equal, wait_until  # noqa: E402

INTAKE, WORK, OTHER = "celery", "harbinger.work", "celery.other"
LINE = f"import harbinger_celery; harbinger_celery.use_work_queue(app, work={WORK!r})\n"
TASK = """
import collections
runs = collections.Counter()

@app.task(name="fail", bind=True, acks_late=True, ignore_result=True)
def fail(self, name, *steps):
    deaths = sorted(f"{death['queue']}:{death['count']}" for death in self.request.get("x-death") or [])
    with open("notes", "a") as file:
        print(name, self.request.delivery_info["exchange"] or "default", *deaths, file=file)
    runs[name] += 1
    step = [*steps, "succeed"][runs[name] - 1]
    if step == "retry":
        raise self.retry(countdown=0)
    if step != "succeed":
        raise celery.exceptions.Reject(requeue=step == "requeue")
"""


def _send(channel: Any, exchange: str, key: str, *arguments: str, headers: dict[str, str] | None = None) -> None:
    properties = pika.BasicProperties(content_type="application/json", content_encoding="utf-8",
                                      headers={"task": "fail", "id": arguments[0], **(headers or {})})
    channel.basic_publish(exchange, key, json.dumps([arguments, {}, {}]), properties)


def _expect_runs(shop: Shop, name: str, wanted: list[str]) -> None:
    def runs() -> list[str]:
        return [note.split(" ", 1)[1] for note in shop.notes() if note.startswith(f"{name} ")]
    wait_until(lambda: len(runs()) >= len(wanted), what=lambda: f"{wanted}, not {runs()}")
    equal(runs(), wanted, f"the runs of {name}")


def _play(is_packaged: bool) -> None:
    first = WORK if is_packaged else INTAKE
    with Shop(TASK + LINE * is_packaged) as shop, harness.connect() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.queue_declare(INTAKE, durable=True)
        channel.queue_bind(INTAKE, "amq.direct", "tasks")
        channel.queue_delete(OTHER)
        channel.queue_declare(OTHER, durable=True,
                              arguments={"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": INTAKE})
        with way_back.declared(channel, INTAKE, WORK, OTHER, {**way_back.QUORUM, "x-delivery-limit": 1}):
            _send(channel, "", INTAKE, "old", "reject", "reject")
            way_back.fail_rounds(channel, INTAKE, 2, WORK if is_packaged else None)
            _send(channel, "", first, "new", "reject", "reject")
            address = {"x-harbinger-exchange": "amq.direct", "x-harbinger-routing-key": "tasks"}
            _send(channel, *(("", WORK) if is_packaged else ("amq.direct", "tasks")), "limit", "requeue", "requeue", "retry",
                  headers=address if is_packaged else None)
            shop.work(harness.AMQP, "--without-mingle", "--without-gossip")
            _expect_runs(shop, "limit", ["amq.direct"] * 4)
            _expect_runs(shop, "new", ["default", *(f"default {OTHER}:{count} {INTAKE}:{count}" for count in (1, 2))])
            _expect_runs(shop, "old", [f"default {OTHER}:{count} {INTAKE}:{count}" for count in (2, 3, 4)])


def dead_tasks_and_retry_loops_behave_as_on_plain_rabbitmq() -> None:
    """A dead task that reached the application would run once too often, and with a count too low."""
    for is_packaged in False, True:
        _play(is_packaged)


harness.main(globals())
