"""A seeded mix of everything that makes Harbinger return jobs, on a quorum queue with a delivery limit of 3.

Every job must run, and none may be parked. Between two events the daemon gets its chance to publish. A job may be dead-lettered
only if it has run or workers have received it twice, because the events also close workers and swallow their acks.
HARBINGER_FAULT_SEED and HARBINGER_FAULT_COUNT choose the seed and the number of events.
"""
import os
import random
import signal

from scene import (DEAD, FULL_WORK_QUEUE, INTAKE, WORK, Scene, alarm, cut, equal, harness, intake, pika, wait_calm, wait_for,
                   wait_until)
from proxy import Proxy

SEED = int(os.environ.get("HARBINGER_FAULT_SEED", "1"))
EVENTS = int(os.environ.get("HARBINGER_FAULT_COUNT", "200" if harness.LONG else "24"))


class _Run:
    """Each public method is an event."""

    def __init__(self, scene, proxy, backend):
        self.scene, self.proxy, self.rng = scene, proxy, random.Random(SEED)
        self.holds = backend == "harbinger"
        self.may_run_twice = 0
        settings = {"intake.window_bytes": "512KiB", "intake.channels": 2, "intake.window": 60}
        if self.holds:
            settings["proxy.upstream"] = f"127.0.0.1:{harness.amqp_port()}"
        else:
            scene.set_policy(WORK, FULL_WORK_QUEUE)  # else it would hold nothing for long
        self.daemon = scene.daemon(backend, settings, uri=proxy.uri())
        self.worker = None
        self._hire()

    def _hire(self):
        if self.worker is not None:
            self.worker.close()
        self.worker = self.scene.worker(self.daemon, self.rng.randint(1, 3)) if self.holds else None
        wait_for(self.daemon, "deliveries", lambda s: s["held"] > 0)

    def _work(self):
        """A job that stayed at a worker through many events would use up its deliveries, as it does without Harbinger."""
        if self.holds:
            self.worker.work(max(self.rng.randint(1, 4), self.worker.prefetch))

    def idle(self):
        self._work()
        if self.holds:
            self.worker.close()
            wait_for(self.daemon, "sleep", lambda s: s["state"] == "sleeping" and s["republishing"] == 0)
        self._hire()

    def restart(self):
        self._work()
        self._restart()

    def _restart(self):
        if self.holds:
            self.worker.close()
        equal(self.daemon.stop(), 0, "exit code")
        self.daemon.start()
        self._hire()

    def kill(self):
        self._work()
        self.may_run_twice += 4
        self.daemon.kill()
        self.daemon.start()
        self._hire()

    def lost_connection(self):
        self._work()
        self.may_run_twice += 4
        cut(self.daemon, self.proxy)

    def consumer_timeout(self):
        self.may_run_twice += 4
        with harness.delivery_timeout(1):
            self.restart()  # a channel reads the setting when it opens
            self.daemon.wait_log("timed out")
        self._restart()

    def large_jobs(self):
        self.daemon.signal(signal.SIGSTOP)
        self.scene.publish(self.rng.randint(5, 25), size=40_000)
        self.daemon.signal(signal.SIGCONT)

    def small_jobs(self):
        self.scene.publish(self.rng.randint(10, 40))
        self._work()

    def lost_connection_during_an_alarm(self):
        self._work()
        self.may_run_twice += 4
        with alarm():
            cut(self.daemon, self.proxy)
        wait_for(self.daemon, "the end of the alarm", lambda s: s["limited"] == "")


def _revive_dead(scene, what):
    """A worker has lost the job at least twice, or has run it and the event has swallowed the ack."""
    for _, _, body in harness.get_all(scene.channel, DEAD):
        job = int(body[:8])
        assert scene.deliveries[body[:8]] >= 2 or job in scene.runs, f"job {job} was dead-lettered while it waited: {what}"
        if job not in scene.runs:
            scene.channel.basic_publish("", INTAKE, body, pika.BasicProperties(delivery_mode=2))


def _mix(backend):
    with Scene() as scene, Proxy(harness.amqp_port()) as proxy:
        scene.publish(100 + 4 * EVENTS)
        run = _Run(scene, proxy, backend)
        kinds = [name for name in vars(_Run) if not name.startswith("_")]
        events = (kinds * EVENTS)[:EVENTS]
        run.rng.shuffle(events)
        copies = 0
        for number, event in enumerate(events):
            wait_until(lambda: intake(run.daemon)["channels_up"] > 0, what="a consumer")
            if run.holds:  # a daemon that starts among returned jobs takes the backlog, and copies it, a second later
                wait_for(run.daemon, "a backlog", lambda s: min(s["limit"], s["held"]) > run.worker.prefetch)
            wait_calm(run.daemon)
            copies = max(copies, intake(run.daemon)["republished"])
            _revive_dead(scene, f"seed {SEED}, event {number}, after {events[:number][-6:]}")
            getattr(run, event)()
        assert copies > 0, "no job came near the limit"
        if run.holds:
            run.worker.close()
        wait_calm(run.daemon)
        _revive_dead(scene, f"seed {SEED}, after {events[-6:]}")
        scene.clear_policy(WORK)
        scene.finish_all(run.daemon, run.may_run_twice)
        print(f"# seed {SEED}: {EVENTS} events, {scene.published} jobs, {sum(scene.runs.values())} runs", flush=True)


def backend_harbinger_loses_nothing():
    _mix("harbinger")


def backend_rabbitmq_loses_nothing():
    _mix("rabbitmq")


harness.main(globals())
