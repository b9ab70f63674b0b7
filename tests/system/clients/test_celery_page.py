"""Celery's features work with both backends, and so does the code in deploy/examples/celery/README.md."""
import json
import pathlib
import sys
import time

import pika

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
import workers  # noqa: E402
from celery_shop import SETTINGS, WORK, Shop  # noqa: E402
from harness import Daemon, equal, wait_until  # noqa: E402


def _proxy(address, settings=None):
    return Daemon({"backend": "proxy", "proxy.listen": address, "rpc.listen": "", **(settings or {})}, queue="celery")


def _keys(daemon):
    return {row["key"]: row for row in json.loads(daemon.http("/keys")[1])["keys"]}


def _expect_no_countdown(daemon, longest_s):
    """That the 2 s until a task was due were not learned. A pause of the machine makes tasks as long: `longest_s`."""
    tail_ms = _keys(daemon)["-/sleep"]["tail_ms"]
    assert tail_ms < max(1500, 2000 * longest_s), f"the countdown was learned: {tail_ms} ms"  # bins are wide


def headers_and_properties_arrive_as_they_were_sent():
    with Shop(SETTINGS) as shop, harness.connect() as connection:
        shop.run("[sleep.apply_async([0], countdown=3600, expires=7200).id]")
        channel = connection.channel()
        wait_until(lambda: harness.ready_count(channel, "celery") > 0, what="the task")  # Celery asks for no confirm
        method, sent, body = channel.basic_get("celery")
        channel.basic_nack(method.delivery_tag, requeue=True)
        assert sent.headers["task"] == "sleep" and sent.headers["eta"] and sent.headers["expires"], sent.headers
        assert "group" in sent.headers and sent.headers["group"] is None, sent.headers
        with harness.idle_workers(), Daemon(queue="celery"):
            wait_until(lambda: harness.message_count(WORK), what="the task")
            _, got, got_body = channel.basic_get(WORK, auto_ack=True)
        equal(got_body, body, "the body")
        equal({name: value for name, value in got.headers.items() if not name.startswith("x-harbinger-")}, sent.headers,
              "headers")
        equal({**vars(got), "headers": 0, "priority": 0}, {**vars(sent), "headers": 0, "priority": 0}, "properties")
        equal(got.headers["x-harbinger-id"].partition("/")[2], "-/sleep", "key")


def the_pages_code_reports_and_chain_retry_and_countdown_do_what_it_says():
    # With its policy new tasks have the middle level, whose priority is not that of a task without one.
    # The worker's events go where Harbinger does not read them.
    settings = SETTINGS + "app.conf.event_exchange = 'unread'\nimport reports\n"
    with Shop(settings) as shop, Daemon({"policy": "paper"}, queue="celery") as daemon:
        def came():
            return daemon.status()["intake"]["received"]
        shop.work(harness.AMQP)
        daemon.wait_room(5)
        equal(shop.run("[one.get(timeout=50) for one in [sleep.delay(0.05) for _ in range(5)]]"), [0.05] * 5, "results")
        wait_until(lambda: daemon.status()["predictor"]["learned"] == 5, what="five reports")
        assert _keys(daemon)["-/sleep"]["median_ms"] > 45, _keys(daemon)
        equal(came(), 5, "through the intake")
        shop.run("[celery.chain(sleep.s(0), sleep.s(), sleep.s()).delay().get(timeout=50),"
                 " celery.group(sleep.s(0), sleep.s(0)).delay().get(timeout=50)]")
        equal(came(), 10, "with a chain of three and a group of two")
        equal(shop.run("again.delay().get(timeout=50)"), [1, 0], "retries, with the producer's priority")
        equal(came(), 12, "with a task that was tried twice")
        equal(shop.run("again.delay('celery').get(timeout=50)"), [1, 0], "retries")
        equal(came(), 14, "with one whose retry names the intake")
        shop.run("sleep.apply_async([0], countdown=2).get(timeout=50)")
        wait_until(lambda: daemon.status()["reports"]["messages"] == 14, what="a report for each attempt but the poll")
        reports = daemon.status()["reports"]
        equal((reports["learned"], reports["error"]), (13, 1), "learned, but for the attempt that failed")
        _expect_no_countdown(daemon, shop.longest_s())


def nothing_but_the_address():
    address = workers.free_address()
    with Shop() as shop, _proxy(address) as daemon:
        shop.work(f"amqp://guest:guest@{address}//;{harness.AMQP}", "-E")
        # One at a time: of two tasks whose ids fall on one of 8192 places, one teaches nothing.
        equal(shop.run("[(sleep.delay(0.05).get(timeout=50), time.sleep(0.2))[0] for _ in range(5)]"), [0.05] * 5, "results")
        shop.run("sleep.apply_async([0], countdown=2).get(timeout=50)")
        wait_until(lambda: daemon.status()["predictor"]["learned"] == 6, what="six events")
        assert 30 < _keys(daemon)["-/sleep"]["median_ms"], _keys(daemon)  # 50 ms are in the bin from 34 ms on
        _expect_no_countdown(daemon, shop.longest_s())
        equal(shop.run("again.delay().get(timeout=50)")[0], 1, "retries")
        wait_until(lambda: _keys(daemon)["-/again"]["retries"] == 1, what="the event of the attempt that Celery has acked")
        equal(daemon.status()["intake"]["received"], 8, "through the intake, the retry as well")
        equal(daemon.stop(), 0, "exit code")
        equal(shop.run("sleep.delay(0.01).get(timeout=50)"), 0.01, "a result without Harbinger")


GATED = """
@app.task(name="gated")
def gated(name):
    with open("notes", "a") as file:
        print(name, file=file)
    while not os.path.exists(name):
        time.sleep(0.02)
    if name == "ignored":
        raise celery.exceptions.Ignore()
"""


def a_limit_counts_a_task_until_its_end():
    """A task that raises Ignore sends no event at its end, so it counts until the worker's heartbeats say otherwise."""
    address = workers.free_address()
    with Shop(GATED) as shop, _proxy(address, {"max_running.gated": 2}) as daemon:
        def expect(begun, running, waiting):
            def seen():
                limit, = daemon.status()["fairness"]["limits"]
                return sorted(shop.notes()), limit["running"], limit["waiting"], daemon.status()["broker"]["proxy"]["in_flight"]
            wait_until(lambda: seen() == (begun, running, waiting, 1), what=seen)  # only the task with a countdown is unacked
        try:
            shop.work(f"amqp://guest:guest@{address}//", "-E", "-c", "4", "--without-mingle", "--heartbeat-interval", "1")
            wait_until(lambda: daemon.status()["hold"]["state"] == "holding")
            shop.run("[gated.apply_async(['later'], countdown=3600).id]"
                     " + [gated.delay(name).id for name in ('a', 'ignored', 'b', 'c', 'd')]")
            expect(["a", "ignored"], 2, 3)
            (shop.dir / "a").touch()
            expect(["a", "b", "ignored"], 2, 2)
            (shop.dir / "ignored").touch()  # only the heartbeats tell of its end
            expect(["a", "b", "c", "ignored"], 2, 1)
            assert "event=fairness.weak" not in daemon.log()
        finally:
            for name in "a", "b", "c", "d", "ignored":
                (shop.dir / name).touch()
        expect(["a", "b", "c", "d", "ignored"], 0, 0)


def a_worker_without_events_is_warned_of_and_blocks_no_limit():
    address = workers.free_address()
    with Shop(), harness.connect() as producer, \
            _proxy(address, {"max_running.export": 1}) as daemon, \
            harness.connect(f"amqp://guest:guest@{address}/%2f", client_properties={"product": "py-amqp"}) as worker:
        acked, channel = [], worker.channel()
        channel.queue_declare("celery", durable=True)
        channel.basic_consume("celery", lambda _, method, *__: acked.append(channel.basic_ack(method.delivery_tag)))
        wait_until(lambda: daemon.status()["hold"]["state"] == "holding")
        sender = producer.channel()
        for number in range(40):  # too many for the time limit, if each held the slot for 5 s
            sender.basic_publish("", "celery", b"", pika.BasicProperties(correlation_id=f"t{number}", headers={"task": "export"}))
        wait_until(lambda: worker.process_data_events(0.05) or len(acked) == 40, what=lambda: daemon.status()["fairness"])
        daemon.wait_log("event=fairness.weak")


def the_time_until_a_task_is_due_is_not_its_duration():
    """Where acks teach."""
    address = workers.free_address()
    with Shop("app.conf.update(task_acks_late=True, worker_prefetch_multiplier=1)\n") as shop, \
            _proxy(address, {"proxy.celery_acks_late": "true"}) as daemon:
        shop.work(f"amqp://guest:guest@{address}//")
        shop.run("sleep.apply_async([0.01], countdown=2).get(timeout=50)")
        sent_at, _ = shop.run("[time.monotonic(), sleep.delay(0.01).get(timeout=50)]")
        wait_until(lambda: daemon.status()["intake"]["acked"] == 2, what="two acks")
        equal((daemon.status()["broker"]["learned"], _keys(daemon)["-/sleep"]["samples"]), (1, 1), "learned")
        _expect_no_countdown(daemon, time.monotonic() - sent_at)


harness.main(globals())
