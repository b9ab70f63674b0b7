"""The sidecar applies fair.tenant through the work queue's priorities (src/core/pipeline/tiers.h)."""
import collections
import json
import pathlib
import tempfile

import pika
from rig import INTAKE, QUORUM, WORK, Application, equal, harness, wait_until

LEVELS = {"static.short": "0", "static.long": "2"}
FAIR = {**LEVELS, "mode": "static", "fair.tenant": "[json:1.customer]"}
LISTED = f"queues: [{{name: {INTAKE}}}]\n"
TOP, MIDDLE, BOTTOM = 6, 3, 0  # the priorities of long jobs


def _send(app, tenant, count=1, kind="long", priority=None):
    """Publishes tasks as Celery does, and waits until they are in the work queue."""
    depth = app.v.depth(WORK)
    with app.v.connection.channel() as channel:
        for _ in range(count):
            channel.basic_publish("", INTAKE, json.dumps([[], {"customer": tenant}, {}]),
                                  pika.BasicProperties(headers={"task": kind}, priority=priority))
    app.v.wait_depth(WORK, depth + count)


def _drain(app):
    """The tenant and the priority of each job, in the order of delivery."""
    jobs, depth = [], app.v.depth(WORK)
    with app.v.connection.channel() as channel:
        for _, properties, body in channel.consume(WORK, auto_ack=True):
            jobs.append((json.loads(body)[1]["customer"], properties.priority))
            if len(jobs) == depth:
                break
    return jobs


def a_flood_sinks_again_after_a_restart_and_is_forgotten_without_reports():
    with Application() as app:
        app.declare_intake()
        with app.forwarding_daemon(FAIR) as daemon:
            equal((app.v.queues()[WORK][1]["x-max-priority"], daemon.status()["work"]["differences"]), (8, ""))
            equal(app.v.findings(WORK, settings=FAIR).count("fair.tenant"), 0)
            _send(app, "noisy", 600)
        with app.forwarding_daemon(FAIR) as daemon:
            _send(app, "noisy", 600)
            _send(app, "quiet")
            _send(app, "noisy", kind="short")
            wait_until(lambda: (work := daemon.status()["work"]).get("waiting") == 1202 and work["confirmed"] == 602)
            equal(_drain(app), [("noisy", TOP + 2)] + [("noisy", TOP)] * 32 + [("quiet", TOP)] + [("noisy", MIDDLE)] * 992
                  + [("noisy", BOTTOM)] * 176)
            wait_until(lambda: daemon.status()["work"]["waiting"] == 0)
            _send(app, "noisy")
            equal(_drain(app), [("noisy", TOP)])


def each_replica_lets_only_its_own_allowance_go_first():
    with Application() as app:
        app.declare_intake()
        a, b = app.start_daemon(FAIR), app.start_daemon({**FAIR, "instance": "b"})
        app.await_replicas()
        app.occupy()
        app.await_subscriptions()
        _send(app, "noisy", 1200)
        shares = [daemon.status()["work"]["published"] for daemon in (a, b)]
        _send(app, "quiet")
        jobs = _drain(app)
        equal(jobs.index(("quiet", TOP)), sum(min(share, 16) for share in shares))
        equal(jobs.count(("noisy", BOTTOM)), sum(max(share - 512, 0) for share in shares))


def producers_priorities_come_before_tenants():
    with Application() as app:
        app.v.declare(INTAKE, {"x-max-priority": 1})
        with app.forwarding_daemon(FAIR):
            _send(app, "noisy", 600, priority=1)
            _send(app, "quiet", kind="short")
            _send(app, "noisy")
            _send(app, "urgent", priority=1)
            jobs = _drain(app)
            equal(jobs[16], ("urgent", 9 + TOP))
            equal(jobs[-3:], [("noisy", 9 + BOTTOM), ("quiet", TOP + 2), ("noisy", TOP)])


def a_queue_with_too_few_priorities_keeps_its_levels_and_is_reported():
    for arguments in [{"x-max-priority": 2}] + [QUORUM] * (harness.rabbitmq_version() < (4, 3)):
        with Application() as app:
            app.declare_intake()
            app.v.declare(WORK, arguments)
            with app.forwarding_daemon(FAIR) as daemon:
                daemon.wait_log("rule=tenants")
                assert "tenants" in daemon.status()["work"]["differences"]
                assert "fair.tenant has no effect" in app.v.findings(WORK, settings=FAIR)
                _send(app, "noisy", 20)
                _send(app, "quiet")
                equal(_drain(app), [("noisy", 0)] * 20 + [("quiet", 0)])


def shadow_mode_prepares_the_queue_and_reloads_turn_the_tiers_on_and_off():
    fair, fifo, tiers = 'fair: {tenant: ["json:1.customer"]}', {BOTTOM: 20}, {TOP: 16, MIDDLE: 4}
    steps = [("shadow", fair, fifo), ("static", fair, tiers), ("static", "", fifo), ("predictive", fair, tiers),
             ("shadow", fair, fifo)]
    with Application() as app, tempfile.TemporaryDirectory() as folder:
        app.declare_intake()
        config = pathlib.Path(folder, "harbinger.yaml")
        config.write_text(f"mode: shadow\n{fair}\n{LISTED}", encoding="ascii")
        with app.forwarding_daemon({**LEVELS, "amqp.uri": app.v.uri()}, config=config) as daemon:
            for number, (mode, line, wanted) in enumerate(steps, 1):
                config.write_text(f"mode: {mode}\n{line}\n{LISTED}", encoding="ascii")
                app.reload_daemon()
                _send(app, "noisy", 20)
                equal(collections.Counter(priority for _, priority in _drain(app)), wanted, f"step {number}")
            assert "work.differs" not in daemon.log(), daemon.log()


if __name__ == "__main__":
    harness.main(globals())
