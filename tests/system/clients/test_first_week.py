"""A Celery fleet under load goes through its first week with the sidecar, by the commands of the manual."""
import collections
import contextlib
import pathlib
import re
import signal
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from celery_fleet import Fleet  # noqa: E402
from harness import equal, wait_until  # noqa: E402

WORK = "harbinger.work.celery"
BOTH = "celery,media"


class Week:
    def __init__(self, stack):
        self.stack = stack
        stack.enter_context(harness.permitted("transient_nonexcl_queues"))  # for Celery 5.2
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="harbinger-week.")))
        self.config = folder / "harbinger.yaml"
        self.fleet = stack.enter_context(Fleet(folder, harness.AMQP))
        self.daemon, self.line = None, ""
        # What a held worker takes from the intake. From RabbitMQ 4.3 on, that consumer keeps Celery's own prefetch.
        self.n_reserved = 4 if harness.rabbitmq_version() >= (4, 3) else 1

    def init(self):
        said = subprocess.run([harness.BUILD / "src/cli/harbinger", "init", "--backend", "sidecar", "--uri", harness.AMQP,
                               "--queue", "celery", "--out", self.config],
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=60, check=True).stdout
        self.line = "\n".join(["import harbinger_celery", *re.findall(r"harbinger_celery\.use_work_queue\(.*\)", said)])

    def wait_subscribed(self, queue="celery", wanted=True):
        wait_until(lambda: bool(harness.prefetches(queue, "^harbinger[.]")) == wanted, what=self.daemon.log)

    def forwarded(self, queue="celery"):
        """Whether each of some new tasks comes through the work queue."""
        return {forwarded for _, _, forwarded in self.fleet.finish(self.fleet.send(["mail", "mail", "export"] * 8, queue))}

    def expect_order(self, worker, long_ones, short_ones, n_reserved=0):
        """The held worker has a few tasks already, `n_reserved` of them unacked in the intake. The rest are in the work queue."""
        wait_until(lambda: harness.message_count("celery") <= n_reserved, what="the forwarding of the last task")
        wait_until(lambda: harness.message_count(WORK) >= len(long_ones) + len(short_ones) - 4, what="a backlog")
        self.fleet.release(worker)
        order = [run[0] for run in self.fleet.finish([*long_ones, *short_ones])]
        assert order[-1] in long_ones, f"{short_ones} did not overtake: {order}"

    # ---- the days

    def shadow_mode(self):
        self.fleet.start("old1")
        self.fleet.start("old2")
        self.fleet.set_load("celery")
        self.init()
        self.daemon = self.stack.enter_context(harness.Daemon(config=self.config))
        self.daemon.wait_log("harbinger_celery.use_work_queue(app")
        equal(self.forwarded(), {False})

    def a_canary(self):
        self.fleet.start("canary", self.line)
        self.fleet.stop("old1")
        wait_until(lambda: harness.prefetches(WORK, "."), what="the canary at the work queue")
        self.fleet.hold("canary")
        tasks = self.fleet.send(["mail"] * 30)
        wait_until(lambda: sum(run[0] in tasks for run in self.fleet.runs()) >= 29 - self.n_reserved,
                   what="the tasks at the old worker")
        self.fleet.release("canary")
        equal(self.daemon.status()["work"]["published"], 0, "forwarded tasks")

    def all_workers(self):
        self.fleet.start("new", self.line)
        self.fleet.stop("old2")
        self.wait_subscribed()
        for _ in range(3):
            equal(self.forwarded(), {True})

    def ordering_on(self):
        subprocess.run(["sed", "-i", "s/^mode: shadow/mode: predictive/", self.config], check=True)
        self.daemon.signal(signal.SIGHUP)
        wait_until(lambda: self.daemon.status()["mode"] == "predictive", what=self.daemon.log)
        self.fleet.stop("canary")
        self.fleet.hold("new")
        self.expect_order("new", self.fleet.send(["export"] * 20), self.fleet.send(["mail"] * 10))

    def a_second_queue(self):
        self.fleet.set_load("celery", "media")
        self.fleet.send(["mail"], "media")
        subprocess.run(["sed", "-i", "/^queues:/a\\  - name: media", self.config], check=True)
        self.line = self.line.replace('"celery"]', '"celery", "media"]')
        self.daemon.signal(signal.SIGHUP)
        self.fleet.start("both", self.line, BOTH)
        self.fleet.stop("new")
        self.wait_subscribed("media")
        equal(self.forwarded("media") | self.forwarded("celery"), {True})
        equal(self.daemon.log().count('event=work.taking vhost="/" intake="celery"'), 1, "times that forwarding began")

    def scaling_to_zero(self):
        self.fleet.stop("both")
        self.fleet.set_load()
        self.wait_subscribed(wanted=False)
        long_ones, short_ones = self.fleet.send(["export"] * 20), self.fleet.send(["mail"] * 10)
        assert harness.message_count("celery") >= 30, "the autoscaler does not see the tasks"
        self.fleet.start("woken", self.line, BOTH, held=True)
        self.expect_order("woken", long_ones, short_ones, self.n_reserved)
        self.fleet.set_load("celery", "media")

    def a_rollback_with_a_backlog(self):
        self.fleet.hold("woken")
        backlog = [*self.fleet.send(["mail"] * 50), *self.fleet.send(["mail"] * 50, "media")]
        wait_until(lambda: harness.message_count(WORK) >= 48, what="a backlog")
        self.fleet.start("old3", queues=BOTH)
        self.fleet.stop("woken")
        equal({run[1:] for run in self.fleet.finish(backlog)}, {("old3", False)}, "who ran the backlog")

    def removing_harbinger(self):
        self.fleet.finish(range(self.fleet.n_sent))
        equal(self.daemon.stop(), 0, "the daemon's exit code")
        own = [f"harbinger.{role}.{queue}" for role in ("work", "parked") for queue in BOTH.split(",")]
        equal([harness.message_count(queue) for queue in own], [0] * len(own), "jobs in Harbinger's queues")
        harness.delete_queues(*own)
        equal(self.forwarded(), {False})


def every_task_of_the_first_week_runs_once():
    with contextlib.ExitStack() as stack:
        week = Week(stack)
        week.shadow_mode()
        week.a_canary()
        week.all_workers()
        week.ordering_on()
        week.a_second_queue()
        week.scaling_to_zero()
        week.a_rollback_with_a_backlog()
        week.removing_harbinger()
        week.fleet.set_load()
        runs = collections.Counter(run[0] for run in week.fleet.finish(range(week.fleet.n_sent)))
        equal([number for number, count in runs.items() if count > 1], [], "tasks that ran twice")


if __name__ == "__main__":
    harness.main(globals())
