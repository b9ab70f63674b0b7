"""Harbinger reads Celery's task events from RabbitMQ, follows renamed exchanges, and turns events on."""
import contextlib
import json
import pathlib
import re
import signal
import sys

import pika

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
import workers  # noqa: E402
from celery_shop import SETTINGS, WORK, Shop  # noqa: E402
from harness import Daemon, equal, wait_until  # noqa: E402

RENAMED = "app.conf.update(event_exchange='shop.events', control_exchange='shop')\n"
WITHOUT_MODULE = f"app.conf.task_queues = [kombu.Queue({WORK!r}, no_declare=True)]\n"  # which would turn events on
TASK = "sleep.delay(0.05).get(timeout=50)"


def _events(daemon):
    return daemon.status()["celery"]["events"]


def _learned(daemon):
    return daemon.status()["predictor"]["learned"]


def _run_tasks_until_one_is_learned(shop, daemon):
    wait_until(lambda: shop.run(TASK) and _learned(daemon) > 0, 120, "a duration from an event")
    row, = [row for row in json.loads(daemon.http("/keys")[1])["keys"] if row["key"] == "-/sleep"]
    assert row["median_ms"] > 30, row  # 50 ms are in the bin from 34 ms on


@contextlib.contextmanager
def _channel():
    """A channel to a RabbitMQ that has never seen Celery. Meanwhile a sidecar forwards jobs, and they stay in the work queue."""
    harness.delete_topology()
    harness.delete_queues(exchanges=["celeryev", "celery.pidbox"])
    with harness.idle_workers(), harness.connect() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        yield channel


def _forward(channel, task_id, header="task"):
    """Sends a job through Harbinger and returns the id to report it by."""
    channel.basic_publish("", harness.INTAKE, b"", pika.BasicProperties(correlation_id=task_id, headers={header: "t"}))
    got, = wait_until(lambda: harness.get_all(channel, harness.WORK), what="the job")
    return got[1].headers["x-harbinger-id"]


def _succeed(channel, task_id):
    channel.basic_publish("celeryev", "task.succeeded", json.dumps({"type": "task-succeeded", "uuid": task_id, "runtime": 1}))


def _event_queues():
    return re.findall(r"harbinger\.events\.\w+", harness.evaluate(
        'list_to_atom(lists:flatten([binary_to_list(N) ++ " " || {resource, _, _, <<"harbinger.events", _/binary>> = N}'
        " <- rabbit_amqqueue:list_names()]))."))


POLLING = """
@app.task(name="poll", bind=True, max_retries=3)
def poll(self, gives_up):
    if gives_up or self.request.retries < 3:
        raise self.retry(countdown=0)

@app.task(name="broken", autoretry_for=[OSError], max_retries=2, default_retry_delay=0)
def broken():
    raise OSError()
"""


def tasks_that_poll_fail_only_when_they_give_up():
    """Chords poll with self.retry(). Without `exc`, that is neither a failure nor a success, until the retries run out."""
    address = workers.free_address()
    proxy = {"backend": "proxy", "proxy.listen": address, "rpc.listen": ""}
    for module, settings, uri in (SETTINGS, {}, harness.AMQP), ("", proxy, f"amqp://guest:guest@{address}//"):
        with Shop(module + POLLING) as shop, Daemon(settings, queue="celery") as daemon:
            def failures():
                return {row["name"]: row["failures"] for row in json.loads(daemon.http("/jobs")[1])["queues"][0]["failed_kinds"]}
            shop.work(uri, "--without-mingle", *([] if module else ["-E"]))
            _run_tasks_until_one_is_learned(shop, daemon)
            shop.run("[poll.delay(False).get(timeout=50) for _ in range(3)] + [broken.delay().id]")
            wait_until(lambda: failures() == {"-/broken": 3}, what=failures)
            equal(daemon.status()["health"]["problems"], 0)
            shop.run("[poll.delay(True).id for _ in range(8)]")
            wait_until(lambda: "the kind poll keeps failing" in str(daemon.status()["problems"]), what=failures)


def durations_come_from_events_with_nothing_configured():
    with Shop(SETTINGS) as shop, Daemon(queue="celery") as daemon:
        shop.work(harness.AMQP)
        _run_tasks_until_one_is_learned(shop, daemon)
        equal(daemon.status()["reports"]["messages"], 0, "reports")
        # RabbitMQ may still be deleting an earlier queue, which was for the heartbeats alone.
        wait_until(lambda: len(_event_queues()) == 1, what=lambda: f"one event queue, not {_event_queues()}")
        equal(daemon.stop(), 0, "exit code")
        wait_until(lambda: not _event_queues(), what="the end of the event queue")


def a_job_with_an_event_and_a_report_is_learned_once():
    with _channel() as channel, Daemon() as daemon:
        channel.exchange_declare("celeryev", "topic", durable=True)
        for count, event_first in ((1, True), (2, False)):
            report = json.dumps({"id": _forward(channel, f"t{count}"), "duration_ms": 1000})
            wait_until(lambda: _events(daemon)["consuming"])
            for is_event in (event_first, not event_first):
                if is_event:
                    _succeed(channel, f"t{count}")
                else:
                    channel.basic_publish("harbinger.reports", "", report)
                wait_until(lambda: _learned(daemon) == count)
            wait_until(lambda: daemon.status()["reports"]["duplicate"] == count)
            equal(_learned(daemon), count)


def bad_and_foreign_events_are_dropped():
    with _channel() as channel, Daemon() as daemon:
        channel.exchange_declare("celeryev", "topic", durable=True)
        _forward(channel, "ours")
        wait_until(lambda: _events(daemon)["consuming"])
        for body in [b"", b"[" * 100_000, b"x" * 1_000_000] + [b"{}"] * 100:
            channel.basic_publish("celeryev", "task.multi", body)
        _succeed(channel, "foreign")
        _succeed(channel, "ours")
        wait_until(lambda: _events(daemon)["messages"] == 105)
        equal((_events(daemon)["runtimes"], _learned(daemon)), (1, 1))


def nothing_is_declared_without_celery_tasks_or_when_turned_off():
    for settings, header in (({}, "job_type"), ({"celery.event_exchange": ""}, "task")):
        with _channel() as channel, Daemon(settings) as daemon:
            channel.exchange_declare("celeryev", "topic", durable=True)
            _forward(channel, "t1", header)
            _forward(channel, "t2", header)
            wait_until(lambda: not _event_queues())
            assert "event=celery." not in daemon.log()


def an_exchange_that_appears_later_or_again_is_followed():
    with _channel() as channel, Daemon() as daemon:
        _forward(channel, "t0")
        wait_until(lambda: "404" in _events(daemon)["problem"])
        wait_until(lambda: not _event_queues(), what="the end of the unbound queue")
        for _ in range(2):
            channel.exchange_delete("celeryev")
            channel.exchange_declare("celeryev", "topic", durable=True)
            daemon.signal(signal.SIGHUP)
            before = _learned(daemon)

            def learns():
                _forward(channel, "t1")
                _succeed(channel, "t1")
                return _learned(daemon) > before
            wait_until(learns)
            wait_until(lambda: _events(daemon)["problem"] == "", what="the last binding, which can follow the first event")
        equal(daemon.log().count("event=celery.no_events"), 1)


def the_permissions_of_the_manual_keep_working():
    harness.ctl("add_user", "least", "least", check=False)
    harness.ctl("set_permissions", "-p", "/", "least", r"^harbinger\.", r"^(harbinger\.|amq\.default$)",
                r"^(harbinger\.|jobs$)")
    uri = harness.AMQP.replace("guest:guest", "least:least")
    try:
        with _channel() as channel, Daemon({"celery.enable_events": "true"}, uri=uri) as daemon:
            channel.exchange_declare("celeryev", "topic", durable=True)
            channel.exchange_declare("celery.pidbox", "fanout")
            _forward(channel, "t1")
            wait_until(lambda: "403" in _events(daemon)["problem"])
            daemon.wait_log("grant write on the exchange")
            _forward(channel, "t2")
            equal(daemon.status()["ready"], True)
            line, = [line for line in daemon.log().splitlines() if "event=celery.no_events" in line]
            assert "level=info" in line and "grant read" in line, line
            equal(daemon.log().count("event=link.up"), 2, "connections")
    finally:
        harness.ctl("delete_user", "least")


def events_are_turned_on_for_a_later_worker_on_renamed_exchanges():
    settings = {"celery.enable_events": "true", "celery.event_exchange": "shop.events", "celery.control_exchange": "shop"}
    harness.delete_queues(exchanges=["shop.events", "shop.pidbox"])
    with Shop(WITHOUT_MODULE + RENAMED) as shop, Daemon(settings, queue="celery") as daemon:
        daemon.wait_log("start a Celery worker")
        shop.work(harness.AMQP, "-Q", WORK)
        _run_tasks_until_one_is_learned(shop, daemon)
        wait_until(lambda: daemon.status()["celery"]["control"]["problem"] == "")


def the_proxy_learns_from_events_that_it_turned_on_at_a_renamed_exchange():
    address = workers.free_address()
    settings = {"backend": "proxy", "proxy.listen": address, "rpc.listen": "",
                "celery.enable_events": "true", "celery.control_exchange": "shop"}
    with Shop(RENAMED) as shop, Daemon(settings, queue="celery") as daemon:
        shop.work(f"amqp://guest:guest@{address}//")
        _run_tasks_until_one_is_learned(shop, daemon)
        assert daemon.metrics()['harbinger_proxy_durations_total{known="from_event"}'] > 0


harness.main(globals())
