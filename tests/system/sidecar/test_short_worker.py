"""The daemon's side of a short worker, on a real RabbitMQ. The simulation covers the timing and the faults.

Plain consumers play the workers, a thread sends the short worker's status, and reports teach the daemon, so no duration decides.
Only the test of the permissions runs the package, whose own questions need some of them.
"""
import contextlib
import json
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile
import threading
import uuid

import pika

from rig import (CLASSIC, INTAKE, WORK, Application, Puppet, drivers, equal, forwarded_kinds, harness, packaged, side_by_side,
                 wait_until)

SHORT = f"{WORK}.only-short"
MARKER = f"{SHORT}.open"
DURATIONS = {"-/mail": 200, "-/export": 60_000}
DEAD_LETTERS = {"dead-letter-exchange": "amq.fanout"}
MANAGED = {"management.uri": f"http://127.0.0.1:{harness.fact('http')}/"}
LOG = pathlib.Path(json.loads(harness.evaluate("hd(rabbit:log_locations()).")))


@contextlib.contextmanager
def _statuses(app):
    """A short worker tells of itself while the block runs."""
    status = json.dumps({"name": "short", "queues": [{"queue": INTAKE, "slots": 1, "only": "short"}]})
    properties = pika.BasicProperties(expiration="5000", headers={"x-harbinger-worker": status})
    has_ended = threading.Event()

    def tell():
        with harness.connect(app.v.uri()) as connection:
            channel = connection.channel()
            while not has_ended.wait(0.5):
                channel.basic_publish(harness.REPORTS_EXCHANGE, "", b"[]", properties)

    thread = threading.Thread(target=tell)
    thread.start()
    try:
        yield
    finally:
        has_ended.set()
        thread.join()


def _short(app, daemon=None):
    return (daemon or app.daemon).status()["work"].get("short") or {}


def _await_short(app, **wanted):
    for daemon in app.daemons:
        wait_until(lambda: wanted.items() <= _short(app, daemon).items(),
                   what=lambda: f"{wanted} in {_short(app, daemon)}: {daemon.log()}")


def _await_marker(app, n_daemons):
    wait_until(lambda: app.v.channel.queue_declare(MARKER, passive=True).method.consumer_count == n_daemons,
               what=f"{n_daemons} consumers of the marker")


def _errors(app, about="only-short"):
    """The channel errors in the vhost with this text. An error of its own shows that RabbitMQ has written all before it."""
    mark = f"mark.{uuid.uuid4().hex}"
    with contextlib.suppress(pika.exceptions.ChannelClosedByBroker):
        app.v.connection.channel().queue_declare(mark, passive=True)
    lines = wait_until(lambda: mark in (text := LOG.read_text(errors="replace")) and text, what="the mark").splitlines()
    return [line for before, line in zip(lines, lines[1:])
            if "caused a channel exception" in line and app.v.name in before and about in line]


def _start(app, is_managed, n_replicas=1):
    """Returns the ordinary worker. It consumes only the work queue, so that it takes no job before the daemon does."""
    app.declare_intake()
    app.v.channel.queue_bind(INTAKE, "amq.topic", "order.*")
    for _ in range(n_replicas):
        app.start_daemon(is_managed=is_managed)
    app.await_replicas()
    worker = app.start_worker(WORK)
    app.teach(DURATIONS)
    return worker


def _open(app, stack):
    """Returns the short worker, once the daemon sends it jobs. The ordinary worker then has a long job, and another one waits."""
    as_ordinary = app.subscribe(WORK)
    stack.enter_context(_statuses(app))
    _await_short(app, open=True)
    worker = app.subscribe(SHORT)
    as_ordinary.close()
    _await_short(app, consumers=1, open=True)
    app.publish(["long 1", "long 2"], type="export")
    return worker


def _serves(kind):
    with Application(kind=kind) as app, contextlib.ExitStack() as stack:
        app.v.channel.queue_bind(app.v.declare("dead"), "amq.fanout")
        app.v.policy(rf"(harbinger\.work\.)?{INTAKE}(\.only-short)?", DEAD_LETTERS)
        ordinary = _start(app, is_managed=True)
        assert not {SHORT, MARKER} & app.v.queues().keys() and not _short(app), "something exists without a short worker"
        short = _open(app, stack)
        queues = app.v.queues()
        equal((queues[SHORT], queues[MARKER][0]), (queues[WORK], "classic"))

        app.publish(["a", "b", "c", "d"], "amq.topic", "order.mail", type="mail", expiration="3600000")
        job = short.take()
        equal((job.body, job.method.exchange, job.method.routing_key), (b"a", f"harbinger.to.{SHORT}", "order.mail"))
        short.channel.basic_reject(job.tag, requeue=False)
        app.v.wait_depth("dead", 1)
        method, properties, body = app.v.get("dead")
        equal((body, method.routing_key, [death["queue"] for death in properties.headers["x-death"]]),
              (b"a", "order.mail", [INTAKE, SHORT]), "the dead letter")
        equal(short.take().body, b"b")
        _await_short(app, waiting=2, confirmed=4)
        status = app.daemon.status()
        equal((status["work"]["waiting"], status["work"]["consumers"]), (3, 2), "both queues' jobs and consumers")

        short.close()
        _await_short(app, moved=3, waiting=0)
        jobs = {job.body: job for job in (ordinary.take() for _ in range(5)) if ordinary.finish(job)}
        equal(sorted(jobs), [b"b", b"c", b"d", b"long 1", b"long 2"])
        for body in b"b", b"c":
            method, headers = jobs[body].method, jobs[body].properties.headers
            equal((method.exchange, method.routing_key, headers["x-harbinger-exchange"], headers.get("x-harbinger-redelivered")),
                  (f"harbinger.to.{WORK}", "order.mail", "amq.topic", "work" if body == b"b" else None), body)
            assert int(jobs[body].properties.expiration) < 3_596_000, "the job's time has started again"
        equal(_errors(app), [])
        app.kill_daemon()
        _await_marker(app, 0)


def _finds_left_jobs(kind, is_managed):
    """Nobody tells the second daemon of a short worker, and it runs in shadow mode."""
    with Application(kind=kind) as app:
        ordinary = _start(app, is_managed)
        with contextlib.ExitStack() as stack:
            short = _open(app, stack)
            app.publish(["a", "b", "c"], type="mail")
            equal(short.take().body, b"a")
            app.kill_daemon()
        short.close()
        app.v.wait_depth(SHORT, 3)
        assert "work restore" in app.v.findings(SHORT, settings=MANAGED if is_managed else None)
        app.v.channel.queue_purge(f"harbinger.reports.{INTAKE}")
        app.start_daemon({"mode": "shadow"}, is_managed=is_managed)
        _await_short(app, moved=3, open=False)
        equal(sorted(ordinary.work(5)), [b"a", b"b", b"c", b"long 1", b"long 2"])
        equal(_short(app)["blocker"], "no_short_worker")


def _commands_cover(kind):
    with Application(kind=kind) as app:
        ordinary = _start(app, is_managed=False)
        with contextlib.ExitStack() as stack:
            short = _open(app, stack)
            app.publish(["a", "b", "c"], type="mail")
            app.v.wait_depth(SHORT, 2)
            equal(json.loads(app.v.cli("purge", "--yes", "--json"))["work"], 3)
            app.publish(["d"], type="mail")
            app.kill_daemon()
        ordinary.close()
        wait_until(lambda: f"'{SHORT}' has workers" in app.v.cli("work", "restore", code=1))
        short.close()
        app.v.wait_depth(SHORT, 2)
        wait_until(lambda: app.v.channel.queue_declare(SHORT, passive=True).method.consumer_count == 0)
        assert "restored: 3" in app.v.cli("work", "restore")
        equal(sorted(body for _, _, body in harness.get_all(app.v.channel, INTAKE)), [b"a", b"d", b"long 1"])


def _follows_rules(kind):
    with Application(kind=kind) as app, contextlib.ExitStack() as stack:
        _start(app, is_managed=True)
        _open(app, stack)
        app.v.policy(rf"(harbinger\.work\.)?{INTAKE}", DEAD_LETTERS)
        _await_short(app, blocker="rules")
        _await_marker(app, 0)
        app.publish(["a"], type="mail")
        equal(_short(app)["confirmed"], 0)
        assert r"(\.only-short)?$" in app.v.findings(SHORT, settings=MANAGED)


def _replaces_a_deleted_queue(kind):
    with Application(kind=kind) as app, contextlib.ExitStack() as stack:
        ordinary = _start(app, is_managed=False)
        _open(app, stack)
        with app.frozen_daemon():
            app.v.channel.queue_delete(SHORT)
            app.enqueue(["a"], type="mail")
        equal(sorted(ordinary.work(3)), [b"a", b"long 1", b"long 2"])
        equal(app.daemon.status()["work"]["obstacle"], "")
        app.subscribe(WORK)  # as the short worker does when its consumer is cancelled
        wait_until(lambda: SHORT in app.v.queues() and _short(app)["open"], what=app.daemon.log)


def _outlasts_a_replica(kind):
    with Application(kind=kind) as app, contextlib.ExitStack() as stack:
        ordinary = _start(app, is_managed=False, n_replicas=2)
        short = _open(app, stack)
        _await_marker(app, 2)
        wait_until(lambda: all(status["work"]["waiting"] == 1 for status in app.statuses()), what=app.statuses)

        def have_both_sent():
            """RabbitMQ decides which replica gets a job."""
            app.publish(["mail"], type="mail")
            short.work(1)
            return all(_short(app, daemon)["confirmed"] for daemon in app.daemons)
        wait_until(have_both_sent, what=app.statuses)
        app.publish(["a", "b", "c", "d"], type="mail")
        _await_short(app, waiting=3)

        app.stop_daemon(app.daemon)
        _await_marker(app, 1)
        equal(sorted(short.work(4)), [b"a", b"b", b"c", b"d"])
        _await_short(app, waiting=0, moved=0, open=True)
        app.publish(["e", "f"], type="mail")
        equal(short.take().body, b"e")
        short.close()
        _await_short(app, moved=2)
        equal(sorted(ordinary.work(4)), [b"e", b"f", b"long 1", b"long 2"])
        equal([app.v.depth(queue) for queue in (INTAKE, WORK, SHORT)] + ordinary.bodies(), [0, 0, 0], "what is left")


def _grant_what_init_prints(app, folder):
    """Returns the workers' user. Before the grant it may only read the intake, and the daemon's user may do nothing."""
    daemons, workers = app.v.user("^$", "^$", "^$", tags="monitoring"), app.v.user("^$", "^$", "^$")
    said = subprocess.run([harness.BUILD / "src/cli/harbinger", "init", "--backend=sidecar", f"--uri={app.v.uri(daemons)}",
                           f"--management={MANAGED['management.uri']}", f"--queue={INTAKE}"],
                          cwd=folder, capture_output=True, text=True, timeout=120, check=True).stdout
    commands = re.findall(r"^  rabbitmqctl (.*)", said, re.M)
    equal(len(commands), 2, f"the commands in {said}")
    present = {"WORKER": workers, "CONFIGURE": "^$", "WRITE": "^$", "READ": f"^{INTAKE}$"}
    for command in commands:
        harness.ctl(*shlex.split(re.sub("|".join(present), lambda word: present[word[0]], command)))
    return workers


def _start_package(app, user, **settings):
    command = ["env", f"PYTHONUSERBASE={packaged.variables(INTAKE)['PYTHONUSERBASE']}", sys.executable,
               drivers.PUPPETS / "pika_puppet.py"]
    worker = app.enter_context(Puppet(command, queues=INTAKE, **settings))
    worker.connect(app.v.uri(user))
    worker.do("qos", 1)
    worker.do("consume", INTAKE)
    return worker


def _needs_no_further_permission(kind):
    with tempfile.TemporaryDirectory() as folder, Application(kind=kind) as app:
        app.declare_intake()
        user = _grant_what_init_prints(app, folder)
        of_init = _errors(app, "access_refused")
        app.start_daemon({"mode": "predictive", "intake.ignore_rules": None}, config=pathlib.Path(folder, "harbinger.yaml"))
        ordinary = _start_package(app, user)
        equal(app.await_decision(), "", "the obstacle")
        app.teach(DURATIONS)
        short = _start_package(app, user, only="short")
        _await_short(app, open=True, consumers=1)
        wait_until(lambda: app.consumers()[2:] == (1, 1), what="the short role")
        equal(app.await_decision(), "", "the obstacle")

        app.publish(["long1", "long2"], type="export")
        ordinary.job("long1")
        app.publish(["a", "b", "c"], type="mail")
        short.finish("a")
        short.job("b")
        short.kill()
        _await_short(app, confirmed=3, moved=2)
        for n_done in range(4):
            ordinary.finish(wait_until(lambda: ordinary.next_job(n_done, 1), what=ordinary.bodies)["body"])
        equal(sorted(ordinary.bodies()), ["b", "c", "long1", "long2"])
        equal((_errors(app, "access_refused"), ordinary.stderr, short.stderr), (of_init, [], []), "refusals and warnings")


def short_jobs_go_to_the_short_queue_and_none_stays_there():
    side_by_side([(scenario, kind) for kind in forwarded_kinds() for scenario in (_serves, _follows_rules)]
                 + [(_finds_left_jobs, kind, kind != CLASSIC) for kind in forwarded_kinds()])


def the_short_queue_can_be_purged_restored_and_deleted():
    side_by_side([(scenario, kind) for kind in forwarded_kinds() for scenario in (_commands_cover, _replaces_a_deleted_queue)])


def two_replicas_feed_a_short_worker_and_one_goes_on_alone():
    side_by_side([(_outlasts_a_replica, kind) for kind in forwarded_kinds()])


def the_permissions_that_init_prints_serve_a_short_worker():
    side_by_side([(_needs_no_further_permission, kind) for kind in forwarded_kinds()])


if __name__ == "__main__":
    harness.main(globals())
