"""A seeded mix of everything that makes Harbinger return jobs, on a quorum queue with a delivery limit of 3.

Every job must run, and none may be dead-lettered or parked. No job is at a worker during more than one event, so plain RabbitMQ
would dead-letter none either.
HARBINGER_FAULT_SEED and HARBINGER_FAULT_COUNT choose the seed and the number of events.
"""
import os
import random
import re
import signal

from scene import DEAD, FULL_WORK_QUEUE, WORK, Scene, alarm, cut, equal, harness, intake, wait_calm, wait_for, wait_until
from proxy import Proxy

SEED = int(os.environ.get("HARBINGER_FAULT_SEED", "1"))
EVENTS = int(os.environ.get("HARBINGER_FAULT_COUNT", "200" if harness.LONG else "18"))
BACKLOG = 100


class _Run:
    """Each public method is an event."""

    def __init__(self, scene, proxy, backend):
        self.scene, self.proxy, self.rng = scene, proxy, random.Random(SEED)
        self.holds = backend == "proxy"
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
        self.worker = self.scene.worker(self.daemon, self.rng.randint(1, 3))

    def _publish(self, count, size=0):
        """Jobs with a user_id never go back as bare copies."""
        self.scene.publish(count, size, user_id=self.rng.choice([None, "guest"]))

    def _work(self, count=0):
        """Finishes at least the jobs that were at the worker during the last event."""
        count = max(count, self.rng.randint(1, 4), self.worker.prefetch)
        self._publish(count)
        self.worker.work(count)
        self.worker.fill_with_unseen()
        wait_calm(self.daemon)

    def idle(self):
        self._work()
        self.worker.close()
        if self.holds:  # it stays awake for 10 s if it awaits redeliveries, which only the long run waits for
            wait_for(self.daemon, "sleep", lambda s: (s["state"] == "sleeping" and s["republishing"] == 0) or
                     (s["unbacked"] > 0 and not harness.LONG))
        self._hire()

    def restart(self):
        self._work()
        self._restart()

    def _restart(self):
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
        self._work()
        if self.holds:  # the sidecar takes no job without a worker
            self.worker.close()
        with harness.delivery_timeout(1):  # a channel reads the setting when it opens
            equal(self.daemon.stop(), 0, "exit code")
            self.daemon.start()
            if self.holds:
                self._hire()
                self.worker.fill_with_unseen()
            # RabbitMQ 4.3 cancels the consumer instead of closing the channel, unless the daemon has cancelled it already.
            wait_until(lambda: re.search("timed out|consumer timeout has passed", self.daemon.log()),
                       what=lambda: f"a consumer timeout in the daemon's log:\n{self.daemon.log()[-3000:]}")
        self._restart()

    def large_jobs(self):
        self.daemon.signal(signal.SIGSTOP)
        self._publish(self.rng.randint(5, 25), size=40_000)
        self.daemon.signal(signal.SIGCONT)

    def small_jobs(self):
        self._publish(self.rng.randint(10, 40))
        self._work()

    def caught_up(self):
        """The returned jobs run, so that the next event finds a whole window in the daemon."""
        self._work()
        if self.holds:
            self.worker.work(self.scene.outstanding() - self.worker.prefetch - 10)
            self._publish(BACKLOG)
            self._work()

    def lost_connection_during_an_alarm(self):
        self._work()
        self.may_run_twice += 4
        with alarm():
            cut(self.daemon, self.proxy)


def _mix(backend):
    with Scene() as scene, Proxy(harness.amqp_port()) as proxy:
        scene.publish(BACKLOG)
        run = _Run(scene, proxy, backend)
        kinds = [name for name in vars(_Run) if not name.startswith("_")]
        events = (kinds * EVENTS)[:EVENTS]
        run.rng.shuffle(events)
        redelivered = 0
        for number, event in enumerate(events, 1):
            getattr(run, event)()
            redelivered = max(redelivered, intake(run.daemon)["redelivered"])
            equal(scene.ready(DEAD), 0, f"seed {SEED}, dead-lettered at event {number}, after {events[:number][-6:]}")
        assert redelivered > 0, "no job was returned"
        run.worker.close()
        scene.clear_policy(WORK)
        scene.finish_all(run.daemon, run.may_run_twice)
        print(f"# seed {SEED}: {EVENTS} events, {scene.published} jobs, {sum(scene.runs.values())} runs", flush=True)


def the_proxy_loses_nothing():
    _mix("proxy")


def the_sidecar_loses_nothing():
    _mix("sidecar")


harness.main(globals())
