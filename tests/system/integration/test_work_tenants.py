"""The sidecar applies fair.tenant through the work queue's priorities (docs/reference/fairness.md)."""
import collections
import json
import pathlib
import signal
import tempfile

import pika
from vhost import INTAKE, QUORUM, WORK, Daemon, Vhost, harness

equal, wait_until = harness.equal, harness.wait_until
LEVELS = {"static.short": "0", "static.long": "2"}
FAIR = {**LEVELS, "mode": "static", "fair.tenant": "[json:1.customer]"}
TOP, MIDDLE, BOTTOM = 6, 3, 0  # the priorities of long jobs


def _send(v, tenant, count=1, kind="long", priority=None):
    """Publishes tasks as Celery does, and waits until they are in the work queue."""
    depth = v.depth(WORK)
    with v.connection.channel() as channel:
        for _ in range(count):
            channel.basic_publish("", INTAKE, json.dumps([[], {"customer": tenant}, {}]),
                                  pika.BasicProperties(headers={"task": kind}, priority=priority))
    v.wait_depth(WORK, depth + count)


def _drain(v):
    """The tenant and the priority of each job, in the order of delivery."""
    jobs, depth = [], v.depth(WORK)
    with v.connection.channel() as channel:
        for _, properties, body in channel.consume(WORK, auto_ack=True):
            jobs.append((json.loads(body)[1]["customer"], properties.priority))
            if len(jobs) == depth:
                break
    return jobs


def a_flood_sinks_again_after_a_restart_and_is_forgotten_without_reports():
    with Vhost() as v:
        with Daemon(FAIR, uri=v.uri()) as daemon:
            equal((v.queues()[WORK][1]["x-max-priority"], daemon.status()["work"]["differences"]), (8, ""))
            equal(v.findings(WORK, settings=FAIR).count("fair.tenant"), 0)
            _send(v, "noisy", 600)
        with Daemon(FAIR, uri=v.uri()) as daemon:
            _send(v, "noisy", 600)
            _send(v, "quiet")
            _send(v, "noisy", kind="short")
            wait_until(lambda: (work := daemon.status()["work"]).get("waiting") == 1202 and work["confirmed"] == 602)
            equal(_drain(v), [("noisy", TOP + 2)] + [("noisy", TOP)] * 32 + [("quiet", TOP)] + [("noisy", MIDDLE)] * 992
                  + [("noisy", BOTTOM)] * 176)
            wait_until(lambda: daemon.status()["work"]["waiting"] == 0)
            _send(v, "noisy")
            equal(_drain(v), [("noisy", TOP)])


def each_replica_lets_only_its_own_allowance_go_first():
    with Vhost() as v, Daemon(FAIR, uri=v.uri()) as a, Daemon({**FAIR, "instance": "b"}, uri=v.uri()) as b:
        wait_until(lambda: all(s["replicas"]["peers"] == 1 and s["intake"]["state"] == "consuming"
                               for s in (a.status(), b.status())))
        _send(v, "noisy", 1200)
        shares = [daemon.status()["work"]["published"] for daemon in (a, b)]
        _send(v, "quiet")
        jobs = _drain(v)
        equal(jobs.index(("quiet", TOP)), sum(min(share, 16) for share in shares))
        equal(jobs.count(("noisy", BOTTOM)), sum(max(share - 512, 0) for share in shares))


def producers_priorities_come_before_tenants():
    with Vhost() as v:
        v.declare(INTAKE, {"x-max-priority": 1})
        with Daemon(FAIR, uri=v.uri()):
            _send(v, "noisy", 600, priority=1)
            _send(v, "quiet", kind="short")
            _send(v, "noisy")
            _send(v, "urgent", priority=1)
            jobs = _drain(v)
            equal(jobs[16], ("urgent", 9 + TOP))
            equal(jobs[-3:], [("noisy", 9 + BOTTOM), ("quiet", TOP + 2), ("noisy", TOP)])


def a_queue_with_too_few_priorities_keeps_its_levels_and_is_reported():
    for arguments in [{"x-max-priority": 2}] + [QUORUM] * (harness.rabbitmq_version() < (4, 3)):
        with Vhost() as v:
            v.declare(WORK, arguments)
            with Daemon(FAIR, uri=v.uri()) as daemon:
                daemon.wait_log("rule=tenants")
                assert "tenants" in daemon.status()["work"]["differences"]
                assert "fair.tenant has no effect" in v.findings(WORK, settings=FAIR)
                _send(v, "noisy", 20)
                _send(v, "quiet")
                equal(_drain(v), [("noisy", 0)] * 20 + [("quiet", 0)])


def shadow_mode_prepares_the_queue_and_reloads_turn_the_tiers_on_and_off():
    fair, fifo, tiers = 'fair: {tenant: ["json:1.customer"]}', {BOTTOM: 20}, {TOP: 16, MIDDLE: 4}
    steps = [("shadow", fair, fifo), ("static", fair, tiers), ("static", "", fifo), ("predictive", fair, tiers),
             ("shadow", fair, fifo)]
    with Vhost() as v, tempfile.TemporaryDirectory() as folder:
        config = pathlib.Path(folder, "harbinger.yaml")
        config.write_text(f"mode: shadow\n{fair}\n", encoding="ascii")
        with Daemon(LEVELS, uri=v.uri(), config=config) as daemon:
            for number, (mode, line, wanted) in enumerate(steps, 1):
                config.write_text(f"mode: {mode}\n{line}\n", encoding="ascii")
                daemon.signal(signal.SIGHUP)
                wait_until(lambda number=number: daemon.log().count("event=reloaded") == number, what=daemon.log)
                _send(v, "noisy", 20)
                equal(collections.Counter(priority for _, priority in _drain(v)), wanted, f"step {number}")
            assert "work.differs" not in daemon.log(), daemon.log()


if __name__ == "__main__":
    with harness.without_workers():
        harness.main(globals())
