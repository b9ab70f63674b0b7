"""A sidecar is upgraded from release 0.4.0, while its worker keeps the module that it copied from that release's package.

The old `harbinger init` writes the configuration, so the backlog is in `harbinger.work`. Every job must run exactly once, and the
new daemon must learn from the old module and order the jobs. tests/packages/run prepares the root.
"""
import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import tempfile
import uuid

import pika

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / "lib"), str(HERE.parent / "system/integration")]
import harness  # noqa: E402
import installation  # noqa: E402
import workers  # noqa: E402
from application import QUEUE, SECONDS  # noqa: E402
from depths import depths  # noqa: E402
from installation import PATIENCE_S, outside  # noqa: E402
from vhost import WORK, Vhost  # noqa: E402

equal = harness.equal
WORKERS = {"celery/harbinger_celery.py": [sys.executable, "celery_worker.py"],
           "python/harbinger_pika.py": [sys.executable, "pika_worker.py"],
           "node/harbinger.mjs": ["/usr/bin/node", "worker.mjs"]}
N_LONG, N_SHORT = 6, 24


def _wait_until(condition, what):
    return harness.wait_until(condition, PATIENCE_S, what)


def _short_jobs_went_first(order):
    """A long job can reach the worker straight from the intake, so three quarters of the pairs are enough."""
    return sum(order[:i].count("mail") for i, kind in enumerate(order) if kind == "report") >= 0.75 * N_LONG * N_SHORT


class Sidecar(contextlib.ExitStack):
    """The installed daemon, a producer, and one worker that runs one job at a time."""

    def set_up(self, module, queue_type):
        http, self.published = workers.free_address(), []
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.vhost = self.enter_context(Vhost())
        self.service = self.enter_context(installation.Service(http))
        self.vhost.declare(QUEUE, {"x-queue-type": queue_type})
        installation.install_afresh("previous")
        installation.configure(["--backend", "rabbitmq", "--uri", self.vhost.uri(), "--queue", QUEUE], {"127.0.0.1:9690": http})
        self.service.start()
        self._start_worker(module)

    def _start_worker(self, module):
        if module.startswith("node/"):
            subprocess.run([harness.ROOT / "scripts/node-modules", harness.ROOT / "deploy/examples/node", self.folder],
                           stdout=sys.stderr, check=True)
        shutil.copytree(HERE / "modules", self.folder, dirs_exist_ok=True)
        shutil.copy(outside(f"/usr/share/doc/harbinger/examples/{module}"), self.folder)
        (self.folder / "started").touch()
        self.worker = self.enter_context(subprocess.Popen([*WORKERS[module], self.vhost.uri(), QUEUE], cwd=self.folder,
                                                          stdout=sys.stderr, start_new_session=True))
        self.callback(self._kill_worker)

    def _kill_worker(self):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.worker.pid, signal.SIGKILL)

    def _consumers(self, queue):
        return self.vhost.channel.queue_declare(queue, passive=True).method.consumer_count

    def started(self):
        return (self.folder / "started").read_text(encoding="utf-8").splitlines()

    def samples(self):
        return sum(key["samples"] for key in self.service.get("/keys")["keys"])

    def publish(self, kind, count):
        """Every worker gets Celery's format."""
        names = [f"{kind} {len(self.published) + i}" for i in range(count)]
        for name in names:
            task_id = str(uuid.uuid4())
            properties = pika.BasicProperties(content_type="application/json", content_encoding="utf-8", delivery_mode=2,
                                              correlation_id=task_id, headers={"lang": "py", "task": kind, "id": task_id})
            self.vhost.channel.basic_publish("", QUEUE, json.dumps([[name, SECONDS.get(kind, 0)], {}, {}]), properties)
        self.published += names
        return names

    def _wait_for_all_jobs(self):
        def missing():
            return set(self.published) - set(self.started())
        _wait_until(lambda: not missing(), lambda: f"the jobs {missing()}")

    def build_backlog(self):
        """Occupies the worker, and publishes long jobs and then short ones. Returns their names."""
        _wait_until(lambda: self._consumers(QUEUE) > self._consumers(WORK) > 0, "the worker and the daemon to subscribe")
        (self.folder / "closed").touch()
        self.publish("gate", 1)
        self._wait_for_all_jobs()
        names = self.publish("report", N_LONG) + self.publish("mail", N_SHORT)
        _wait_until(lambda: self.vhost.depth(WORK) >= len(names) - 1, "the backlog")  # the idle consumer may prefetch one
        return names

    def run(self, names):
        """Lets the worker go on. Returns the kinds of these jobs in the order in which they started."""
        (self.folder / "closed").unlink()
        self._wait_for_all_jobs()
        return [name.split()[0] for name in self.started() if name in names]

    def restart(self):
        self.service.stop()
        self.publish("mail", N_SHORT)
        self.service.start()

    def take_over(self):
        self.service.take_over()
        self.publish("mail", N_SHORT)


def _upgrade(module, queue_type, replace_daemon):
    with Sidecar() as sidecar:
        sidecar.set_up(module, queue_type)
        _wait_until(lambda: _short_jobs_went_first(sidecar.run(sidecar.build_backlog())), "the old daemon to order the jobs")
        backlog, n_samples = sidecar.build_backlog(), sidecar.samples()

        installation.install("current")
        replace_daemon(sidecar)
        equal(sidecar.service.wait_first(), 0, "the old daemon's exit status")
        assert sidecar.service.runs_the_installed_program(), "the old program still runs"
        assert sidecar.samples() >= n_samples, "the estimates are lost"
        order = sidecar.run(backlog)
        assert _short_jobs_went_first(order), f"the old backlog has lost its order: {order}"

        n_samples = sidecar.samples()
        order = sidecar.run(sidecar.build_backlog())
        assert _short_jobs_went_first(order), f"the new daemon does not order: {order}"
        _wait_until(lambda: sidecar.samples() >= n_samples + N_SHORT, "durations from the old module")

        sidecar.service.stop()
        _wait_until(lambda: depths(sidecar.vhost, WORK) + depths(sidecar.vhost, QUEUE) == 0, "all acks")
        equal(sorted(sidecar.started()), sorted(sidecar.published), "the jobs that have run")


def the_old_celery_module_goes_on_after_a_takeover():
    _upgrade("celery/harbinger_celery.py", "classic", Sidecar.take_over)


def the_old_pika_module_goes_on_after_a_restart():
    """Before RabbitMQ 4.3, release 0.4.0 gave a quorum intake a classic work queue, which the new daemon has to accept."""
    _upgrade("python/harbinger_pika.py", "quorum", Sidecar.restart)


def the_old_node_module_goes_on_after_a_restart():
    _upgrade("node/harbinger.mjs", "classic", Sidecar.restart)


harness.main(globals())
