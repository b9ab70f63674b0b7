"""An upgrade from the package of release 0.4.0 loses no job, repeats none and alters none. tests/packages/run prepares the root.

The old daemon has learned durations and parked jobs. Each worker is in the middle of a job, and a backlog waits: in the daemon
and its spill queues, or in the work queue. Then dpkg installs the new package, and the daemon is replaced as the manual says.
The new daemon meets copied jobs after a stop, and spilled ones after a takeover or a kill. With the proxy, one kind is paused
throughout.
"""
import contextlib
import json
import os
import pathlib
import signal
import sys
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / "lib"), str(HERE.parent / "system/integration")]
import harness  # noqa: E402
import installation  # noqa: E402
import workers  # noqa: E402
from application import EXCHANGE, N_VARIANTS, QUEUE, SECONDS, Application  # noqa: E402
from depths import depths  # noqa: E402
from installation import CONFIG, PATIENCE_S, outside, run  # noqa: E402
from vhost import Vhost  # noqa: E402

equal = harness.equal
WORK, PARKED, PAUSED = f"harbinger.work.{QUEUE}", f"harbinger.parked.{QUEUE}", f"harbinger.spill.{QUEUE}.paused"
N_WORKERS, N_SAMPLES, N_LONG, N_SHORT = 3, 24, 4, 12
BACKLOG = {"report": 70, "mail": 240, "unseen": 70}  # each kind has a spill queue of its own
N_LEFT = 150  # at least so many of these wait in the spill queues or in the work queue
OFTEN_SAVED = "snapshot: {interval: 1s}\n"
ADDED_OPTIONS = {
    # The windows are small, so that most of the backlog is spilled and most of that stays in the spill queues.
    "harbinger": "spill: {enabled: true, window: 10}\nintake: {channels: 1, window: 32}\nbroker: {max_attempts: 3}\n",
    # RabbitMQ then refuses the jobs that have a user_id, and the daemon parks them.
    "rabbitmq": "work: {impersonate: true}\n",
}


def _wait_until(condition, what):
    return harness.wait_until(condition, PATIENCE_S, what)


def _files():
    return {path.name: (path.read_bytes(), path.stat().st_mode, path.stat().st_uid, path.stat().st_mtime_ns)
            for path in outside(CONFIG).parent.iterdir()}


def _wait_for_a_snapshot():
    since = time.time()

    def is_saved():
        with contextlib.suppress(FileNotFoundError):  # it is being replaced
            return any(path.stat().st_mtime > since for path in outside("/var/lib/harbinger").glob("*.snapshot"))
    _wait_until(is_saved, "a snapshot")


def _parked(*words):
    return run("harbinger", "parked", *words, "-c", CONFIG, "--queue", QUEUE)


class Upgrade(contextlib.ExitStack):
    """The daemon and the application have a user each, so the daemon cannot publish a job's user_id."""

    def __init__(self, backend, queue_type, options):
        super().__init__()
        self.holds, self.backend, self.queue_type = backend == "harbinger", backend, queue_type
        self.options = ADDED_OPTIONS[backend] + options
        self.user_id = None if self.holds else False  # for Application.publish
        self.store = "harbinger.spill." if self.holds else WORK
        self.may_repeat, self.paused = [], []

    def set_up(self):
        assert harness.rabbitmq_major() >= 4, "the test needs RabbitMQ 4"
        proxy, http = workers.free_address(), workers.free_address()
        self.vhost = self.enter_context(Vhost())
        self.service = self.enter_context(installation.Service(http))
        port, queue = (int(proxy.split(":")[1]), QUEUE) if self.holds else (None, WORK)
        self.app = self.enter_context(Application(self.vhost, self.vhost.user(".*", ".*", ".*"), port, queue, not self.holds))
        self.app.declare(self.queue_type)
        installation.install_afresh("0.4.0")
        self._configure(proxy, http)
        self.service.start()

    def _configure(self, proxy, http):
        replacements = {"\nbackend: harbinger": f"\nbackend: {self.backend}", "127.0.0.1:9690": http,
                        '"127.0.0.1:5673"': f'"{proxy if self.holds else ""}"'}
        uri = self.vhost.uri(self.vhost.user(".*", ".*", ".*"))
        installation.configure(["--uri", uri, "--queue", QUEUE], replacements, self.options)

    def _depths(self, prefix="", ready=False):
        return depths(self.vhost, prefix, ready)

    def _samples(self):
        keys = self.service.get(f"/keys?queue={QUEUE}")["keys"]
        return {kind: sum(key["samples"] for key in keys if key["key"].endswith(f"/{kind}")) for kind in SECONDS}

    def learn_and_park(self):
        for _ in range(N_WORKERS):
            self.app.start_worker()
        for kind in SECONDS:
            self.app.wait_started(self.app.publish(kind, N_SAMPLES, self.user_id))
        _wait_until(lambda: self._samples() == dict.fromkeys(SECONDS, N_SAMPLES), lambda: f"all samples: {self._samples()}")
        self.poison = self.app.publish("poison", N_VARIANTS, user_id=None if self.holds else True)
        _wait_until(lambda: self._depths(PARKED) == N_VARIANTS and self._depths(QUEUE) == 0, "the parked jobs")
        self.listed = json.loads(_parked("list", "--json"))
        equal(sorted(job["message_id"] for job in self.listed["messages"]), sorted(self.poison), "the parked jobs")

    def _publish_paused(self):
        _wait_until(lambda: self.service.get(f"/status?queue={QUEUE}")["hold"]["state"] == "holding", "the state holding")
        self.paused += self.app.publish("export", N_VARIANTS)
        _wait_until(lambda: self._depths(PAUSED) == len(self.paused) and self._depths(QUEUE) == 0, "the paused jobs")

    def pause(self):
        self.app.wait_started(self.app.publish("export", 1))  # so that the daemon knows the kind
        run("harbinger", "pause", "export", "-c", CONFIG, "--queue", QUEUE)
        self._publish_paused()

    def resume(self):
        """The new daemon has kept the old one's paused jobs, and pauses new ones too."""
        _wait_until(lambda: self._depths() == len(self.paused + self.poison), "only paused and parked jobs")
        self._publish_paused()
        equal([name for name in self.paused if name in self.app.runs], [], "paused jobs that have run")
        run("harbinger", "resume", "export", "-c", CONFIG, "--queue", QUEUE)
        self.app.wait_started(self.paused)

    def build_backlog(self):
        self.running, self.failed = self.app.occupy_workers(), []
        if self.holds:  # a job that has failed goes back in another way than one that no worker has had
            self.failed = self.app.publish("mail", N_VARIANTS)
            self.app.fail_once(self.failed)
        self.backlog = [name for kind, count in BACKLOG.items() for name in self.app.publish(kind, count, self.user_id)]
        n_jobs = len(self.running + self.failed + self.backlog + self.poison + self.paused)  # a job in transit counts twice
        _wait_until(lambda: self._depths(QUEUE, ready=True) == 0 and self._depths() == n_jobs and
                    self._depths(self.store, ready=True) >= N_LEFT, "the daemon to take the backlog")
        assert not self.holds or self._depths(QUEUE) > N_WORKERS + len(self.failed), "the daemon holds none of the backlog"

    def install(self):
        self.files = _files()
        installation.install("current")
        assert not self.service.runs_the_installed_program(), "dpkg has not replaced the program"
        equal(self.service.children[0].poll(), None, "the old daemon's exit status after the installation")
        run("harbingerd", "--check")

    def _stop(self):
        os.kill(self.service.pid, signal.SIGTERM)
        self.service.wait_log("event=stopping")
        if self.holds:  # the old daemon copies the spilled jobs to their queue, and waits for the running jobs
            _wait_until(lambda: self._depths(self.store) == len(self.paused), "only paused jobs in the spill queues")
        assert self._depths(QUEUE if self.holds else WORK) >= N_LEFT, "the old daemon has left no backlog"
        if self.holds:
            self.app.gate.set()
        equal(self.service.wait_first(), 0, "the old daemon's exit status")

    def _kill(self):
        """A killed daemon saves nothing, so the test waits for two periodic snapshots. The first may have begun too early."""
        for _ in range(2):
            _wait_for_a_snapshot()
        os.kill(self.service.pid, signal.SIGKILL)
        self.service.wait_first()
        self.may_repeat = self.running
        assert self._depths(self.store) >= N_LEFT, "the old daemon has left no spilled jobs"

    def restart(self):
        self._stop()
        self.service.start()

    def kill_and_start(self):
        self._kill()
        self.service.start()

    def kill_and_start_before_the_workers(self):
        """The new daemon moves the spilled jobs back into their queue, so they are copied once more."""
        self._kill()
        self.app.stop_workers()
        self.service.start()
        _wait_until(lambda: self._depths(self.store) == len(self.paused), "only paused jobs in the spill queues")
        for _ in range(N_WORKERS):
            self.app.start_worker()

    def take_over(self):
        """The new daemon serves a worker while the old one still waits for the running jobs."""
        self.service.take_over()
        self.app.start_worker()
        _wait_until(lambda: any(name in self.app.runs for name in self.backlog), "a job of the backlog")
        self.app.gate.set()
        equal(self.service.wait_first(), 0, "the old daemon's exit status")

    def check_the_new_daemon(self):
        assert self.service.runs_the_installed_program(), "the old program still runs"
        loaded = self.service.wait_log(r"event=snapshot.load .*keys=(\d+) dropped=(\d+)")
        assert int(loaded[1]) >= len(SECONDS) and int(loaded[2]) == 0, loaded[0]
        self.app.gate.set()
        self.app.wait_started(self.backlog + self.failed)
        # Without the old samples, the backlog alone could not reach these numbers.
        _wait_until(lambda: all(count > BACKLOG[kind] + len(self.failed) for kind, count in self._samples().items()),
                    lambda: f"the old and the new samples: {self._samples()}")

    def redrive(self):
        equal(json.loads(_parked("list", "--json")), self.listed, "the list of parked jobs")
        self.app.is_fixed = True
        _parked("redrive", "all", "--set", "work.impersonate=false")  # the cause of the refusals
        self.app.wait_started(self.poison)

    def _short_jobs_go_first(self):
        """A long job whose budget is used up may go early, so three quarters of the pairs are enough."""
        self.app.occupy_workers()
        first = len(self.app.order)
        names = self.app.publish("report", N_LONG, self.user_id) + self.app.publish("mail", N_SHORT, self.user_id)
        _wait_until(lambda: self._depths(QUEUE, ready=True) == 0 and self._depths(QUEUE if self.holds else WORK) > len(names),
                    "the daemon to take the jobs")
        self.app.gate.set()
        self.app.wait_started(names)
        order = self.app.order[first:]
        return sum(order[:i].count("mail") for i, kind in enumerate(order) if kind == "report") >= 0.75 * N_LONG * N_SHORT

    def check_the_order(self):
        _wait_until(lambda: self._depths() == 0, "the end of all jobs")
        self.app.stop_workers()
        self.app.start_worker()
        _wait_until(self._short_jobs_go_first, lambda: f"short jobs first: {self.app.order[-N_LONG - N_SHORT:]}")

    def _expected(self, name):
        job = dict(self.app.published[name])
        if name in self.poison:  # a redrive cannot set another user's user_id, and needs no exchange for the queue's name
            job.pop("user_id", None)
            if job["routing_key"] == QUEUE:
                job["exchange"] = ""
        if not self.holds and job["routing_key"] == QUEUE:  # as work.routing_key describes
            job["routing_key"] = WORK
        return job

    def _delivered(self, job):
        """A run of the job, without what RabbitMQ and the work queue add to it."""
        headers = {key: value for key, value in job["headers"].items() if key != "x-delivery-count"}
        job = {**job, "headers": headers}
        if not self.holds:
            job["exchange"] = headers.get("x-harbinger-exchange", "")
            job["headers"] = {key: value for key, value in headers.items() if not key.startswith("x-harbinger-")}
            del job["priority"]
            if job["exchange"].startswith("harbinger.redrive."):
                job["exchange"] = EXCHANGE
        return job

    def check_the_jobs(self):
        """No job is left in any queue, so none can run again."""
        _wait_until(lambda: self._depths() == 0, "the end of all jobs")
        self.app.stop_workers()
        self.service.stop()
        equal(self._depths(), 0, "the messages in RabbitMQ after the stop")
        equal(sorted(self.app.runs), sorted(self.app.published), "the jobs that have run")
        equal(sorted(name for name, runs in self.app.runs.items() if len(runs) > 1), sorted(self.may_repeat), "repeated jobs")
        for name, runs in self.app.runs.items():
            for job in runs:
                equal(self._delivered(job), self._expected(name), name)
        equal(_files(), self.files, "the files in /etc/harbinger")


def _upgrade(backend, queue_type, replace_daemon, options=""):
    with Upgrade(backend, queue_type, options) as upgrade:
        upgrade.set_up()
        upgrade.learn_and_park()
        if upgrade.holds:
            upgrade.pause()
        upgrade.build_backlog()
        upgrade.install()
        replace_daemon(upgrade)
        upgrade.check_the_new_daemon()
        if upgrade.holds:
            upgrade.resume()
        upgrade.redrive()
        upgrade.check_the_order()
        upgrade.check_the_jobs()


def a_restart_keeps_the_jobs_of_a_classic_queue():
    _upgrade("harbinger", "classic", Upgrade.restart)


def a_restart_keeps_the_jobs_of_a_quorum_queue():
    _upgrade("harbinger", "quorum", Upgrade.restart)


def a_restart_keeps_the_jobs_of_a_work_queue():
    _upgrade("rabbitmq", "classic", Upgrade.restart)


def spilled_jobs_return_to_a_classic_queue_without_workers():
    _upgrade("harbinger", "classic", Upgrade.kill_and_start_before_the_workers, OFTEN_SAVED)


def spilled_jobs_return_to_a_quorum_queue_without_workers():
    _upgrade("harbinger", "quorum", Upgrade.kill_and_start_before_the_workers, OFTEN_SAVED)


def a_takeover_keeps_the_jobs_of_a_classic_queue():
    _upgrade("harbinger", "classic", Upgrade.take_over)


def a_takeover_keeps_the_jobs_of_a_quorum_queue():
    _upgrade("harbinger", "quorum", Upgrade.take_over)


def a_takeover_keeps_the_jobs_of_a_work_queue():
    _upgrade("rabbitmq", "quorum", Upgrade.take_over)


def a_kill_repeats_only_the_running_jobs():
    _upgrade("harbinger", "quorum", Upgrade.kill_and_start, OFTEN_SAVED)


harness.main(globals())
