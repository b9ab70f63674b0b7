"""Provokes each alert of the chart in a real Prometheus, which scrapes a real daemon and RabbitMQ.

An alert must be silent before its cause, and fire after it. The rules are the rendered ones without `for`, which would take
hours. tests/repo/docs/alerts.yaml tests some of those delays with promtool.
"""
import contextlib
import functools
import json
import pathlib
import re
import signal

import pika

from chart import harness, render, run, workers
from prometheus import Prometheus, job

import frozen
from group import JOBS, Group

equal, wait_until = harness.equal, harness.wait_until
CLI = harness.BUILD / "src/cli/harbinger"
WORK = f"harbinger.work.{JOBS}"
QUORUM = {"x-queue-type": "quorum"}


@functools.cache
def _groups():
    groups = render()["PrometheusRule"]["spec"]["groups"]
    return [{**group, "rules": [{**rule, "for": "0s"} for rule in group["rules"]]} for group in groups]


class Scene(Group):
    """A daemon with a list of one queue, as the chart runs it, and a Prometheus that has scraped it."""

    def start(self, settings=None, **options):
        self.config = self.folder / "harbinger.yaml"
        self.config.write_text(f"queues: [{{name: {JOBS}}}]\n", encoding="ascii")
        http = workers.free_address()
        self.harbinger = self.enter_context(harness.Daemon(
            {"backend": "proxy", "proxy.listen": workers.free_address(), "rpc.listen": "", "http.listen": http,
             **(settings or {})}, config=self.config, **{"uri": self.vhost.uri(), **options}))
        rabbitmq = job("rabbitmq", [f"127.0.0.1:{harness.fact('prom')}"], metrics_path="/metrics/per-object")
        self.prometheus = self.enter_context(Prometheus([job("harbinger", [http]), rabbitmq], _groups()))
        self.prometheus.wait_for("harbinger_queue_ready == 1")
        self.prometheus.wait_for(f'rabbitmq_queue_consumers{{queue="{JOBS}"}}')

    def start_with_clock(self, settings):
        """The daemon reports some problems only after a minute, which `skip_a_minute` lets pass."""
        library, = pathlib.Path("/usr/lib").glob("*/faketime/libfaketime.so.1")
        clock = self.folder / "clock"
        clock.write_text("+0", encoding="ascii")
        self.start({"amqp.heartbeat": "1h", **settings},
                   env={**harness.preload(library), "FAKETIME_TIMESTAMP_FILE": str(clock), "FAKETIME_NO_CACHE": "1"})

    def skip_a_minute(self):
        (self.folder / "clock").write_text("+61", encoding="ascii")

    def holding_worker(self, **options):
        worker = self.worker(self.harbinger, **options)
        self.prometheus.wait_for('harbinger_hold_state{state="holding"} == 1')
        return worker

    def direct_consumer(self):
        self.vhost.connection.channel().basic_consume(JOBS, lambda *_: None)

    def wait_silent(self, *names):
        wait_until(lambda: not set(names) & set(self.prometheus.firing()), what=f"the end of {names}")

    @contextlib.contextmanager
    def fires(self, *names):
        self.wait_silent(*names)
        yield
        wait_until(lambda: set(names) <= set(self.prometheus.firing()), what=lambda: f"{names}: {list(self.prometheus.firing())}")
        for name in names:
            texts = self.prometheus.firing().get(name, {}).get("annotations", {})
            assert not re.search(r"<no value>|<error|\{\{", str(texts)), texts


def a_healthy_daemon_raises_no_alert():
    with Scene() as scene:
        scene.start()
        worker = scene.holding_worker()
        scene.publish(10)
        worker.run(10)
        scene.prometheus.wait_for("sum(harbinger_job_latency_seconds_count) == 10")
        wait_until(lambda: not scene.prometheus.firing(), what=scene.prometheus.firing)


def a_dead_daemon():
    with Scene() as scene:
        scene.start()
        with scene.fires("HarbingerDown", "HarbingerWorkersStarve"):
            scene.harbinger.kill()
            scene.publish(1)
        scene.harbinger.start()
        scene.holding_worker()
        scene.wait_silent("HarbingerDown", "HarbingerWorkersStarve")


def a_crash_loop():
    with Scene() as scene:
        scene.start()
        with scene.fires("HarbingerRestarts"):
            for number in range(1, 4):
                wait_until(lambda: scene.harbinger.status()["uptime_s"] > 1, what="another second for the next start time")
                scene.harbinger.kill()
                scene.harbinger.start()
                scene.prometheus.wait_for(f'changes(process_start_time_seconds{{job="harbinger"}}[15m]) >= {number}')


def a_broken_configuration():
    with Scene() as scene:
        scene.start()
        with scene.fires("HarbingerConfigurationRefused"):
            scene.config.write_text("mode: nonsense\n", encoding="ascii")
            scene.harbinger.signal(signal.SIGHUP)


def a_snapshot_that_cannot_be_saved():
    with Scene() as scene:
        state = scene.folder / "state"
        state.mkdir()
        scene.start({"snapshot.path": state / "snapshot", "snapshot.interval": "1s"})
        with scene.fires("HarbingerForgets"):
            state.rename(scene.folder / "gone")
            state.touch()
            worker = scene.holding_worker()
            scene.publish(3)
            worker.run(3)


def a_failed_job_and_a_full_parked_queue():
    with Scene() as scene:
        scene.start({"broker.max_attempts": 1})
        worker = scene.holding_worker()
        scene.publish(3)
        worker.run(1)  # a new consumer's first job can come straight from RabbitMQ
        with scene.fires("HarbingerParked"):
            worker.channel.basic_nack(worker.take()[1])
        with scene.fires("HarbingerStuck"):
            parked, = (name for name in scene.vhost.queues() if "parked" in name)
            scene.vhost.policy(parked, {"max-length": 1, "overflow": "reject-publish"})
            worker.channel.basic_nack(worker.take()[1])


def a_kind_that_fails():
    with Scene() as scene:
        scene.start()
        worker = scene.holding_worker()
        with scene.fires("HarbingerQueueUnhealthy"):
            scene.publish(20)
            for _ in range(20):
                worker.channel.basic_nack(worker.take()[1], requeue=False)


def a_worker_that_goes_around_the_proxy():
    for settings, alert in ({}, "HarbingerNotOrdering"), ({"intake.hold": "always"}, "HarbingerPassedBy"):
        with Scene() as scene:
            scene.start(settings)
            scene.holding_worker()
            with scene.fires(alert):
                scene.direct_consumer()


def a_bypass():
    with Scene() as scene:
        scene.start()
        scene.holding_worker()
        with scene.fires("HarbingerBypassForgotten"):
            run(CLI, "bypass", JOBS, *scene.harbinger.arguments()[1:])


def a_pause_and_a_worker_that_it_does_not_reach():
    with Scene() as scene:
        scene.start()
        scene.holding_worker()
        run(CLI, "pause", "export", *scene.harbinger.arguments()[1:])
        with scene.fires("HarbingerPauseForgotten"):
            scene.vhost.connection.channel().basic_publish("", JOBS, b"", pika.BasicProperties(type="export"))
        with scene.fires("HarbingerPauseSuspended"):
            scene.direct_consumer()


def jobs_of_one_kind_without_reports():
    """Without a worker, the daemon would report that instead of the missing reports."""
    with Scene() as scene:
        scene.start_with_clock({"backend": "sidecar", "proxy.listen": ""})
        scene.vhost.connection.channel().basic_consume(WORK, lambda *_: None, auto_ack=True)
        with scene.fires("HarbingerNoReports", "HarbingerOneKey"):
            scene.publish(100)
            scene.prometheus.wait_for("sum(harbinger_jobs_total) == 100")
            scene.skip_a_minute()


def a_worker_with_a_large_prefetch():
    with Scene() as scene:
        address = workers.free_address()
        scene.start_with_clock({"proxy.listen": address, "intake.channels": 1, "intake.window": 30, "intake.worker_bytes": 0})
        uri = re.sub("@[^/]*", f"@{address}", scene.vhost.uri())
        with harness.connect(uri, heartbeat=0) as connection, scene.fires("HarbingerLargePrefetch"):
            connection.channel().basic_consume(JOBS, lambda *_: None)
            scene.prometheus.wait_for('harbinger_hold_state{state="holding"} == 1')
            scene.publish(40)
            wait_until(lambda: scene.harbinger.status()["broker"]["in_flight"] == 30, what="a worker with all of the window")
            scene.skip_a_minute()


def a_sidecar_whose_worker_runs_many_jobs_raises_no_alert():
    with Scene() as scene:
        scene.start({"backend": "sidecar", "proxy.listen": ""})
        channel = scene.vhost.connection.channel()
        channel.basic_qos(prefetch_count=24)
        channel.basic_consume(WORK, lambda *_: None)
        scene.publish(24)
        scene.prometheus.wait_for(f'rabbitmq_queue_messages_unacked{{queue="{WORK}"}} == 24')
        wait_until(lambda: not scene.prometheus.firing(), what=scene.prometheus.firing)


def durations_that_change():
    with Scene() as scene:
        scene.start({"backend": "sidecar", "proxy.listen": "", "policy": "paper"})
        idle = harness.IdleWorker(lambda: harness.connect(scene.vhost.uri()), WORK, lambda: harness.permitted("global_qos"))
        scene.callback(idle.stop)

        def finish(durations_ms):
            """All jobs get their estimates before the first one is reported."""
            for kind in list(durations_ms) * 200:
                scene.publish(1, kind)
            scene.vhost.wait_depth(WORK, 200 * len(durations_ms))
            for _, properties, _ in harness.get_all(scene.channel, WORK):
                report = {"id": properties.headers["x-harbinger-id"], "duration_ms": durations_ms[properties.type]}
                scene.channel.basic_publish("harbinger.reports", "", json.dumps(report))
            scene.prometheus.wait_for(f"harbinger_learned_total == {scene.published}")
        finish({"a": 10, "b": 1000, "c": 100000})
        with scene.fires("HarbingerDrift"):
            finish({"a": 100000, "b": 10, "c": 1000})


def a_backlog_beyond_the_window():
    with Scene(QUORUM) as scene:
        scene.start()
        scene.holding_worker()
        with scene.fires("HarbingerBacklogOutOfReach"):
            channel = scene.vhost.connection.channel()
            for _ in range(5000):
                channel.basic_publish("", JOBS, b"", pika.BasicProperties(type="job"))


def spilled_jobs_without_a_daemon():
    with Scene() as scene:
        scene.start({"spill.enabled": "true", "spill.window": 10, "intake.window": 100})
        scene.holding_worker()
        scene.publish(2000)
        scene.prometheus.wait_for("harbinger_spill_ready > 0")
        with scene.fires("HarbingerSpilledJobsStranded"):
            scene.harbinger.kill()


def a_small_delivery_limit():
    with Scene({**QUORUM, "x-delivery-limit": 2}) as scene:
        scene.start()
        scene.prometheus.wait_for('ALERTS{alertname="HarbingerIntakeLimited", alertstate="firing"}')


def a_sidecar_that_may_not_publish():
    with Scene() as scene:
        user = scene.vhost.user(".*", ".*", ".*")
        scene.start({"backend": "sidecar", "proxy.listen": ""}, uri=scene.vhost.uri(user))
        scene.vhost.connection.channel().basic_consume(f"harbinger.work.{JOBS}", lambda *_: None)
        with scene.fires("HarbingerIntakeLimited"):
            scene.vhost.permit(user, ".*", "^$", ".*")
            scene.publish(10)


def a_user_who_may_not_spill():
    with Scene() as scene:
        user = scene.vhost.user(".*", ".*", ".*")
        scene.start({"spill.enabled": "true", "spill.window": 10, "intake.window": 100}, uri=scene.vhost.uri(user))
        scene.holding_worker()
        with scene.fires("HarbingerSpillPaused"):
            scene.vhost.permit(user, ".*", r"^harbinger\.", ".*")
            scene.publish(2000)


def an_outage_of_rabbitmq():
    with Scene() as scene:
        scene.start()
        with contextlib.ExitStack() as outage, scene.fires("HarbingerNotReady", "HarbingerQueueNotReady"):
            outage.enter_context(frozen.outage(scene))
        scene.wait_silent("HarbingerNotReady", "HarbingerQueueNotReady")


def every_alert_has_a_test_here():
    tested = set(re.findall(r'"(Harbinger\w+)"', pathlib.Path(__file__).read_text(encoding="utf-8")))
    equal(tested, {rule["alert"] for group in _groups() for rule in group["rules"]}, "alerts")


harness.main(globals())
