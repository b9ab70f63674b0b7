"""Plays the contract's rules on dead jobs and on x-death against Celery's module. Plain Celery is the control."""
import contextlib
import json
import os
import pathlib
import sys
from typing import Any
from unittest import mock

TESTS = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TESTS / "lib"), str(TESTS / "system/clients")]
import harness  # noqa: E402
import pika  # noqa: E402
import way_back  # noqa: E402
from celery_shop import Shop  # noqa: E402
from harness import equal, wait_until  # noqa: E402

INTAKE, WORK, OTHER = "celery", "harbinger.work.celery", "celery.other"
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
EXPIRING_TASK = """
@app.task(name="fail", bind=True, acks_late=True, ignore_result=True)
def fail(self, name, step=None):
    request = self.request
    originals = [death.get("original-expiration") for death in request.get("x-death") or []]
    with open("notes", "a") as file:
        print(name, request.properties.get("expiration"), request.get("x-harbinger-ttl"), *filter(None, originals), file=file)
    if step == "retry" and not request.retries:
        raise self.retry(countdown=0, expiration=600)
    if step == "reject" and not originals:
        raise celery.exceptions.Reject(requeue=False)
"""
MARKED_TASK = """
@app.task(name="fail", bind=True, ignore_result=True)
def fail(self, name):
    with open("notes", "a") as file:
        print(name, self.request.delivery_info["redelivered"], file=file)
    if not self.request.retries:
        raise self.retry(countdown=0)
"""


def _send(channel: Any, exchange: str, key: str, *arguments: str, headers: dict[str, str] | None = None,
          expiration: str | None = None) -> None:
    properties = pika.BasicProperties(content_type="application/json", content_encoding="utf-8", expiration=expiration,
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
            _send(channel, way_back.route_to(channel, WORK) if is_packaged else "amq.direct", "tasks", "limit", "requeue",
                  "requeue", "retry", headers=address if is_packaged else None)
            _send(channel, "", first, "forged", "requeue", "requeue", "retry", headers=address)
            shop.work(harness.AMQP, "--without-mingle", "--without-gossip")
            _expect_runs(shop, "limit", ["amq.direct"] * 4)
            _expect_runs(shop, "forged", ["default"] * 4)
            _expect_runs(shop, "new", ["default", *(f"default {OTHER}:{count} {INTAKE}:{count}" for count in (1, 2))])
            _expect_runs(shop, "old", [f"default {OTHER}:{count} {INTAKE}:{count}" for count in (2, 3, 4)])


def dead_tasks_and_retry_loops_behave_as_on_plain_rabbitmq() -> None:
    """A dead task that reached the application would run once too often, and with a count too low."""
    for is_packaged in False, True:
        _play(is_packaged)


def _play_expirations(is_packaged: bool) -> None:
    with Shop(EXPIRING_TASK + LINE * is_packaged) as shop, harness.connect() as connection, contextlib.ExitStack() as stack:
        stack.callback(harness.delete_queues, INTAKE, WORK)
        channel = connection.channel()
        channel.queue_declare(INTAKE, durable=True)
        channel.queue_declare(WORK, durable=True, arguments={"x-dead-letter-exchange": "", "x-dead-letter-routing-key": INTAKE})
        shop.work(harness.AMQP, "--without-mingle", "--without-gossip")

        def send(queue: str, own: str | None, *arguments: str) -> None:
            _send(channel, "", queue if is_packaged else INTAKE, *arguments, expiration="600000" if is_packaged else own,
                  headers={"x-harbinger-ttl": f"{own or ''}/600000"} if is_packaged else None)

        for own in None, "900000":
            send(INTAKE, own, f"copy-{own}")
            _expect_runs(shop, f"copy-{own}", [f"{own} None"])
            send(WORK, own, f"retry-{own}", "retry")  # the retry asks for the same expiration as the daemon
            _expect_runs(shop, f"retry-{own}", [f"{own} None", "600000 None"])
            if is_packaged:
                send(WORK, own, f"dead-{own}", "reject")
                _expect_runs(shop, f"dead-{own}", [f"{own} None", f"None None {own or ''}".strip()])


def a_task_and_its_retry_have_their_own_expirations() -> None:
    for is_packaged in False, True:
        _play_expirations(is_packaged)


def the_daemons_mark_becomes_the_redelivered_flag_of_a_task_but_not_of_its_retry() -> None:
    """worker_deduplicate_successful_tasks skips only a task with that flag."""
    with Shop(MARKED_TASK + LINE) as shop, harness.connect() as connection, contextlib.ExitStack() as stack:
        stack.callback(harness.delete_queues, INTAKE, WORK)
        channel = connection.channel()
        for queue in INTAKE, WORK:
            channel.queue_declare(queue, durable=True)
            _send(channel, "", queue, f"new-{queue}")
            for mark in "work", "intake":
                _send(channel, "", queue, f"{mark}-{queue}", headers={"x-harbinger-redelivered": mark})
        shop.work(harness.AMQP, "--without-mingle", "--without-gossip")
        for queue in INTAKE, WORK:
            _expect_runs(shop, f"new-{queue}", ["False", "False"])
            _expect_runs(shop, f"work-{queue}", [str(queue == WORK), "False"])
            _expect_runs(shop, f"intake-{queue}", ["True", "False"])


def _log(shop: Shop) -> str:
    return (shop.dir / "log").read_text(errors="replace")


def _outlast_the_timeout(is_packaged: bool, has_eta: bool) -> None:
    arguments = {"x-queue-type": "quorum", "x-consumer-timeout": 2000}
    settings = f"app.conf.task_queues = [kombu.Queue({INTAKE!r}, queue_arguments={arguments!r})]\n"
    settings += "app.conf.update(task_acks_late=True, worker_cancel_long_running_tasks_on_connection_loss=True)\n"
    queue = WORK if is_packaged else INTAKE
    with Shop(TASK + settings + LINE * is_packaged) as shop, harness.connect() as connection, contextlib.ExitStack() as stack:
        stack.callback(harness.delete_queues, INTAKE, WORK)
        channel = connection.channel()
        channel.queue_declare(queue, durable=True, arguments=arguments)
        shop.work(harness.AMQP, "--without-mingle", "--without-gossip")
        headers = {"task": "sleep", "id": "overdue", **({"eta": "2999-01-01T00:00:00+00:00"} if has_eta else {})}
        channel.basic_publish("", queue, "[[3600], {}, {}]", pika.BasicProperties(
            content_type="application/json", content_encoding="utf-8", headers=headers))
        wait_until(lambda: "[overdue] received" in "".join(_log(shop).split("Connected to")[2:]), what=lambda: _log(shop))
        equal(shop.process.poll(), None, "the worker's exit code")


def after_a_consumer_timeout_the_worker_reconnects_and_gets_the_task_again() -> None:
    """Only a reconnect makes it forget a task that waits for its ETA."""
    if harness.rabbitmq_version() < (4, 3):
        raise harness.Skip("before RabbitMQ 4.3, a consumer timeout closes the channel")
    for is_packaged in False, True:
        for has_eta in False, True:
            _outlast_the_timeout(is_packaged, has_eta)


def a_worker_that_consumes_no_listed_queue_says_so_once() -> None:
    everywhere = "import harbinger_celery; harbinger_celery.use_work_queues_everywhere({os.environ['LISTED']: 'work'})\n"
    for listed, n_warnings in ('"celery"', 1), ("celery", 0):
        with Shop(everywhere) as shop, mock.patch.dict(os.environ, LISTED=listed):
            shop.work(harness.AMQP, "--without-mingle", "--without-gossip")
            equal(_log(shop).count("""consumes 'celery', but HARBINGER_WORKER_QUEUES lists '"celery"'"""), n_warnings, _log(shop))


def an_unknown_celery_is_left_alone_with_one_warning() -> None:
    other = "from celery.worker.consumer import Consumer; del Consumer._limit_task\n"
    other += "Consumer.__getattr__ = lambda self, name: print if name == '_limit_task' else object.__getattribute__(self, name)\n"
    with Shop(TASK + other + LINE) as shop, harness.connect() as connection:
        channel = connection.channel()
        channel.queue_declare(WORK, durable=True)
        shop.work(harness.AMQP, "--without-mingle", "--without-gossip")
        _send(channel, "", INTAKE, "plain")
        _expect_runs(shop, "plain", ["default"])
        equal(_log(shop).count("not recognised (it lacks Consumer._limit_task)"), 1, _log(shop))
        equal(channel.queue_declare(WORK, passive=True).method.consumer_count, 0, "the work queue's consumers")


harness.main(globals())
