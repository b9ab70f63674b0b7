"""A Celery worker with HARBINGER_WORKER_ONLY=short. The tests play the daemon, which opens a queue's marker by consuming it.

They mostly wait for the worker's next question, so they play side by side, each with queues and a worker of its own.
"""
import concurrent.futures
import contextlib
import functools
import json
import os
import pathlib
import subprocess
import sys
import threading
import time
import uuid

TESTS = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(TESTS / "lib"), str(TESTS / "workers/contract")]
import harness  # noqa: E402
import pika  # noqa: E402
import way_back  # noqa: E402
from celery_shop import LIMIT, Shop, celery_5_6  # noqa: E402
from harness import equal, wait_until  # noqa: E402
from wiretap import Wiretap  # noqa: E402

import celery  # noqa: E402

DEBIAN = "/usr/bin/python3"
QUESTIONS = ("active", "active_queues", "clock", "conf", "ping", "registered", "report", "reserved", "revoked", "scheduled",
             "stats")
APPLICATION = """
import threading, harbinger_celery
# Without a second thread, Celery 5.2 shuts down inside its signal handler, and can hang there.
threading.Thread(target=threading.Event().wait, daemon=True).start()
# No task has a countdown, and in Celery 5.6 this step would declare 28 quorum queues.
from celery.worker.consumer import Consumer
steps = Consumer.Blueprint.default_steps
steps[:] = [step for step in steps if not step.endswith("DelayedDelivery")]
os.environ["HARBINGER_WORKER_ONLY"] = {only!r}
names = {intakes!r}
harbinger_celery.use_work_queue(app, queue=names)
app.conf.update(task_queues=[kombu.Queue(name, kombu.Exchange(name), name, queue_arguments={arguments!r}) for name in names],
                task_default_queue=names[0], task_ignore_result=True, task_acks_late={late!r},
                control_exchange=names[0], event_exchange=names[0] + ".events")

@app.task(name="job", bind=True)
def job(self):
    info, deaths = self.request.delivery_info, [death["queue"] for death in self.request.get("x-death") or []]
    with open("notes", "a") as file:
        print(self.request.id, info["exchange"] or "default", info["routing_key"], *deaths, file=file)
    while os.path.exists(self.request.id):
        time.sleep(0.02)
    if self.request.id == "update":
        raise celery.exceptions.Reject(requeue=True)
"""
SCENARIOS, RUNS = {}, {}
_one_start = threading.Lock()  # a start takes much CPU time, and a new worker waits only 2 s for its first answer
_one_cleanup = threading.Lock()  # a new shop deletes the default queues, and two deletions of a quorum queue can collide


class _Queue:
    """An intake with the daemon's three queues."""

    def __init__(self, site, arguments):
        self.channel, self.intake = site.channel, f"short-{uuid.uuid4().hex[:8]}"
        self.work = f"harbinger.work.{self.intake}"
        self.short, self.marker = f"{self.work}.only-short", f"{self.work}.only-short.open"
        for name in self.intake, self.work, self.short, self.marker:
            self.channel.queue_declare(name, durable=True, arguments=None if name == self.marker else arguments)
            site.callback(self.channel.queue_delete, name)

    def open_marker(self):
        self.channel.basic_consume(self.marker, print, consumer_tag=self.marker)

    def close_marker(self):
        self.channel.basic_cancel(self.marker)

    def send(self, queue, name, **headers):
        exchange = "" if queue == self.intake else way_back.route_to(self.channel, queue)
        self.channel.basic_publish(exchange, self.intake, "[[], {}, {}]", pika.BasicProperties(
            content_type="application/json", content_encoding="utf-8", headers={"task": "job", "id": name, **headers}))

    def consumers(self, queue):
        return self.channel.queue_declare(queue, passive=True).method.consumer_count

    def wait_consumers(self, *wanted):
        """Takes the numbers for the intake, the work queue and, unless it is deleted, the short queue."""
        def found():
            return tuple(map(self.consumers, (self.intake, self.work, self.short)[:len(wanted)]))
        wait_until(lambda: found() == wanted, what=lambda: f"the consumers {wanted}, not {found()}")

    def wait_short(self):
        self.wait_consumers(0, 0, 1)

    def wait_ordinary(self):
        self.wait_consumers(1, 1, 0)


class _Shop(Shop):
    def __enter__(self):
        return self  # the end of this file permits transient queues for all shops at once


class _Site(contextlib.ExitStack):
    def set_up(self, python, n_queues=1, arguments=None, late=False, only="short"):
        self.channel = self.enter_context(harness.connect()).channel()
        self.channel.confirm_delivery()
        queues = [_Queue(self, arguments) for _ in range(n_queues)]
        self.name = queues[0].intake
        self.wire = self.enter_context(contextlib.closing(Wiretap(harness.amqp_port())))
        code = APPLICATION.format(only=only, intakes=[queue.intake for queue in queues], arguments=arguments, late=late)
        with _one_cleanup:
            self.shop = self.enter_context(_Shop(code, python))
        self.app = self.enter_context(celery.Celery(broker=harness.AMQP, set_as_current=False))
        self.app.conf.control_exchange = self.name
        return queues

    def start(self, *options, login="guest:guest"):
        with _one_start:
            self.shop.work(f"amqp://{login}@127.0.0.1:{self.wire.port}/%2f", "-n", f"{self.name}@shop", "--without-mingle",
                           "--without-gossip", *options)
            wait_until(lambda: any(frame.method.queue.startswith("harbinger.work.") and not frame.method.arguments
                                   for frame in self.wire.frames("Basic.Consume")), what="the first twin")

    def command(self, *words):
        return subprocess.run([self.shop.python, "-m", "celery", "-A", "shop", *words], cwd=self.shop.dir, capture_output=True,
                              text=True, env={**os.environ, "SHOP_BROKER": harness.AMQP}, timeout=LIMIT)

    def ask(self, command, **arguments):
        replies = self.app.control.broadcast(command, arguments=arguments, reply=True, limit=1, timeout=LIMIT)
        assert replies, f"no reply to {command} {arguments}"
        reply, = replies[0].values()
        assert not (isinstance(reply, dict) and "error" in reply), f"{command} {arguments}: {reply}"
        return reply

    def log(self):
        return (self.shop.dir / "log").read_text(errors="replace")

    def runs(self):
        return [note.split()[0] for note in self.shop.notes()]

    def wait_runs(self, *names):
        wait_until(lambda: set(names) <= set(self.runs()), what=lambda: f"the tasks {names} among {self.runs()}")

    def run(self, queue, source, name, **headers):
        queue.send(source, name, **headers)
        self.wait_runs(name)

    def wait_questions(self, queue, count):
        def asked():
            return sum(frame.method.queue == queue.marker for frame in self.wire.frames("Queue.Declare"))
        wanted = asked() + count
        wait_until(lambda: asked() >= wanted, what=f"{count} more questions")

    def wait_status(self, *wanted):
        """Waits for a heartbeat that has `only` and `is_short` as given, for each queue."""
        def found():
            events = [json.loads(body) for _, _, body in harness.get_all(self.channel, tap)]
            return [tuple((entry.get("only"), entry.get("is_short")) for entry in event["harbinger"]["queues"])
                    for event in events if "harbinger" in event]
        tap = self.channel.queue_declare("", exclusive=True).method.queue
        self.channel.queue_bind(tap, f"{self.name}.events", "worker.heartbeat")
        wait_until(lambda: wanted in found(), what=f"a heartbeat with {wanted}")

    def expect_balance(self, queue):
        """Since its first twin, the worker has never been on the intake without a twin on the work queue."""
        consumed, has_had_twin = {}, False
        for _, _, method in list(self.wire.sent):
            if method.NAME == "Basic.Cancel":
                consumed.pop(method.consumer_tag, None)
            elif method.NAME == "Basic.Consume" and method.queue in (queue.intake, queue.work, queue.short):
                if not method.arguments:
                    consumed[method.consumer_tag] = method.queue
                    has_had_twin |= method.queue != queue.intake
            names = list(consumed.values())
            assert not has_had_twin or names.count(queue.intake) <= names.count(queue.work), f"{names} after {method}"

    def shut_down_warmly(self, queue):
        """In the middle of a task. Celery repeats one if the signal comes between its start and its ack, hence the ping."""
        (self.shop.dir / "last").touch()
        self.run(queue, queue.short, "last")
        self.ask("ping")
        self.shop.process.terminate()
        wait_until(lambda: "Warm shutdown" in self.log(), what=self.log)
        (self.shop.dir / "last").unlink()
        equal(self.shop.process.wait(LIMIT), 0, "the worker's exit code")
        queue.wait_consumers(0, 0, 0)
        equal(harness.message_count(queue.short), 0, "the tasks that are left")


def _side_by_side(scenario):
    SCENARIOS[scenario.__name__] = scenario
    return functools.wraps(scenario)(lambda: RUNS[scenario.__name__].result())


def _play(scenario):
    with _Site() as site:
        scenario(site)


@_side_by_side
def each_queue_of_a_prefork_worker_has_its_own_role_from_the_start(s):
    first, second = s.set_up(celery_5_6(), n_queues=2)
    first.open_marker()
    first.send(first.intake, "long-intake")
    first.send(first.work, "long-work")
    s.start()
    first.wait_short()
    second.wait_ordinary()
    s.wait_status(("short", True), ("short", None))
    s.run(first, first.short, "mail", **{"x-harbinger-exchange": "shop", "x-harbinger-routing-key": "paid",
                                         "x-death": [{"queue": first.short, "reason": "rejected", "count": 1}]})
    s.run(second, second.work, "other")
    equal(s.shop.notes(), [f"mail shop paid {first.intake}", f"other default {second.intake}"], "the runs")
    for number in range(6):  # more than Celery's prefetch
        first.send(first.short, f"later{number}", eta="2999-01-01T00:00:00+00:00")
    s.run(first, first.short, "behind")
    second.open_marker()
    first.close_marker()
    closed_at = time.monotonic()
    first.wait_ordinary()
    assert time.monotonic() < closed_at + 10, f"the return took {time.monotonic() - closed_at:.1f} s"
    second.wait_short()
    s.wait_runs("long-intake", "long-work")
    s.wait_status(("short", None), ("short", True))
    equal(len(s.ask("scheduled")), 6, "the tasks that wait for their ETA")
    for queue in first, second:
        s.expect_balance(queue)
    s.shut_down_warmly(second)
    assert "harbinger" not in "".join(line for line in s.log().splitlines() if "WARNING" in line or "ERROR" in line).lower()
    equal(len(s.runs()), len(set(s.runs())), "the number of runs")


@_side_by_side
def a_worker_with_threads_outlives_a_deleted_short_queue_and_a_lost_connection(s):
    queue, = s.set_up(DEBIAN)
    s.start("-P", "threads", "-c", "2")
    queue.wait_ordinary()
    s.run(queue, queue.work, "before")
    queue.open_marker()
    queue.wait_short()
    s.channel.queue_delete(queue.short)
    queue.wait_consumers(1, 1)
    s.run(queue, queue.intake, "after")
    s.channel.queue_declare(queue.short, durable=True)
    queue.wait_short()
    s.expect_balance(queue)
    equal(s.log().count("Connected to"), 1, "the connects")
    queue.send(queue.intake, "long-intake")
    queue.send(queue.work, "long-work")
    with _one_start:
        n_twins = len(s.wire.subscriptions(queue.short))
        s.wire.cut()
        wait_until(lambda: len(s.wire.subscriptions(queue.short)) > n_twins, what="a twin on the new connection")
    s.shut_down_warmly(queue)
    equal(s.runs(), ["before", "after", "last"], "the runs")


@_side_by_side
def every_command_takes_the_names_of_the_short_role_and_a_purge_empties_the_short_queue(s):
    queue, = s.set_up(DEBIAN)
    queue.open_marker()
    s.start()
    queue.wait_short()
    for question in QUESTIONS:
        s.ask(question)
    listed = sorted(s.ask("active_queues"), key=lambda each: each["name"])
    equal([each["name"] for each in listed], [queue.short, queue.intake], "the active queues")
    for command, name in ("cancel_consumer", queue.short), ("add_consumer", queue.short), ("add_consumer", queue.intake):
        s.ask(command, queue=name)
    s.run(queue, queue.short, "first")
    equal((s.wire.subscriptions(queue.intake), s.wire.subscriptions(queue.work)), ([], []), "other subscriptions")
    for number, order in enumerate([listed, listed[::-1]]):
        for each in order:
            s.ask("cancel_consumer", queue=each["name"])
        queue.wait_consumers(0, 0, 0)
        equal(s.ask("active_queues"), [], "the active queues")
        if number == 0:
            for name in queue.intake, queue.work, queue.short:
                queue.send(name, "purged")
            said = s.command("purge", "-f")
            assert "Purged 3 messages" in said.stdout and "harbinger" not in said.stderr.lower(), said
        queue.send(queue.work, "long")
        for each in order:
            s.ask("add_consumer", queue=each["name"], exchange=each["exchange"]["name"], routing_key=each["routing_key"])
        s.run(queue, queue.short, f"again{number}")
        queue.wait_short()
    equal(s.runs(), ["first", "again0", "again1"], "the runs")


@_side_by_side
def a_quorum_worker_keeps_its_twin_during_a_task_from_the_intake_and_sets_short_tasks_aside(s):
    queue, = s.set_up(celery_5_6(), arguments={"x-queue-type": "quorum"}, late=True)
    s.start("--without-heartbeat", "--prefetch-multiplier=1")
    (s.shop.dir / "long").touch()
    s.run(queue, queue.intake, "long")
    queue.open_marker()
    s.wait_questions(queue, 4)
    assert queue.consumers(queue.intake) <= queue.consumers(queue.work), "the intake has more workers than the work queue"
    (s.shop.dir / "long").unlink()
    queue.wait_short()
    s.run(queue, queue.short, "update", **{"x-harbinger-id": "a-1-2-x"})
    wait_until(lambda: s.wire.subscriptions(queue.short)[1:], what="a new twin beside the task that is set aside")
    s.run(queue, queue.short, "next")
    equal(s.runs(), ["long", "update", "update", "next"], "the runs")
    s.expect_balance(queue)
    equal(s.log().count("--without-heartbeat"), 1, "the warnings about the heartbeats")


@_side_by_side
def a_worker_stays_ordinary_while_the_short_queue_is_forbidden_and_then_drains_it(s):
    queue, = s.set_up(DEBIAN)
    harness.ctl("add_user", s.name, "secret")
    s.callback(harness.ctl, "delete_user", s.name)
    harness.ctl("set_permissions", "-p", "/", s.name, *3 * [f"^(?!{queue.short}$)"])
    queue.send(queue.short, "left")
    s.start("-P", "solo", login=f"{s.name}:secret")
    s.run(queue, queue.work, "long")
    wait_until(lambda: "is forbidden" in s.log(), what=s.log)
    harness.ctl("set_permissions", "-p", "/", s.name, ".*", ".*", ".*")
    s.wait_runs("left")
    queue.wait_ordinary()
    equal((s.log().count("is forbidden"), s.log().count("Connected to")), (1, 1), "the warnings and the connects")


@_side_by_side
def a_wrong_value_stops_the_worker(s):
    s.set_up(DEBIAN, only="long")
    with _one_start:
        said = s.command("worker", "-P", "solo")
    assert said.returncode == 2 and "HARBINGER_WORKER_ONLY is 'long'" in said.stderr, said


with harness.permitted("transient_nonexcl_queues"), concurrent.futures.ThreadPoolExecutor(len(SCENARIOS)) as pool:
    RUNS.update({name: pool.submit(_play, scenario) for name, scenario in SCENARIOS.items()
                 if any(part in name for part in sys.argv[1:] or [""])})
    harness.main(globals())
