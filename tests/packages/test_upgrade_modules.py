"""A sidecar is upgraded, while its worker keeps the module of release 0.4.0 or the package of 0.5.0 or 0.6.0.

The old `harbinger init` writes the configuration, and the old daemon creates the work queue. Every job must run exactly once, and
the new daemon must learn from the old worker and order the jobs. The same holds for the return to 0.6.0 that follows its upgrade.
tests/packages/run prepares the root.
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
N_LONG, N_SHORT, N_BAD = 6, 24, 3


def _wait_until(condition, what):
    return harness.wait_until(condition, PATIENCE_S, what)


def _short_jobs_went_first(order):
    """A long job can reach the worker straight from the intake, so three quarters of the pairs are enough."""
    return sum(order[:i].count("mail") for i, kind in enumerate(order) if kind == "report") >= 0.75 * N_LONG * N_SHORT


class Sidecar(contextlib.ExitStack):
    """The installed daemon, a producer, and one worker that runs one job at a time."""

    release, work, init_words, goes_back = "0.4.0", WORK, [], False

    def set_up(self, module, queue_type):
        http, self.published = workers.free_address(), []
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.vhost = self.enter_context(Vhost())
        self.service = self.enter_context(installation.Service(http))
        self._declare(queue_type)
        installation.install_afresh(self.release)
        installation.configure(["--backend", "rabbitmq", "--uri", self.vhost.uri(), "--queue", QUEUE, *self.init_words],
                               {"127.0.0.1:9690": http})
        self.service.start()
        self._start_worker(self._copy_old_code(module))

    def _declare(self, queue_type):
        self.vhost.declare(QUEUE, {"x-queue-type": queue_type})

    def _install_amqplib(self):
        subprocess.run([harness.ROOT / "scripts/node-modules", harness.ROOT / "deploy/examples/node", self.folder],
                       stdout=sys.stderr, check=True)

    def _copy_old_code(self, module):
        """Returns the worker's command."""
        if module.startswith("node/"):
            self._install_amqplib()
        shutil.copy(outside(f"/usr/share/doc/harbinger/examples/{module}"), self.folder)
        return WORKERS[module]

    def _start_worker(self, command):
        shutil.copytree(HERE / "modules", self.folder, dirs_exist_ok=True)
        (self.folder / "started").touch()
        self.worker = self.enter_context(subprocess.Popen([*command, self.vhost.uri(), QUEUE], cwd=self.folder,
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
        _wait_until(lambda: self._consumers(QUEUE) > self._consumers(self.work) > 0, "the worker and the daemon to subscribe")
        (self.folder / "closed").touch()
        self.publish("gate", 1)
        self._wait_for_all_jobs()
        names = self._publish_backlog()
        _wait_until(lambda: self.vhost.depth(self.work) >= len(names) - 1, "the backlog")  # the idle consumer may prefetch one
        return names

    def _publish_backlog(self):
        return self.publish("report", N_LONG) + self.publish("mail", N_SHORT)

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

    def check_the_jobs(self):
        _wait_until(lambda: depths(self.vhost, self.work) + depths(self.vhost, QUEUE) == 0, "all acks")
        equal(sorted(self.started()), sorted(self.published), "the jobs that have run")


class SidecarWithPolicy(Sidecar):
    """A policy names the dead-letter exchange, and each backlog has jobs that the worker rejects.

    Release 0.5.0 kept such jobs if it had the management API, or if the policy covered the work queue too.
    """
    release, work = "0.5.0", f"{WORK}.{QUEUE}"

    def __init__(self, has_api):
        super().__init__()
        self.init_words = [f"--management=http://127.0.0.1:{harness.fact('http')}"] if has_api else []

    def _declare(self, queue_type):
        super()._declare(queue_type)
        self.vhost.channel.exchange_declare("dead", "fanout", durable=True)
        self.vhost.channel.queue_bind(self.vhost.declare("dead"), "dead")
        self.vhost.policy(self._covered_by_policy(), {"dead-letter-exchange": "dead"})

    def _covered_by_policy(self):
        return QUEUE if self.init_words else f"({QUEUE}|{self.work})"

    def _copy_old_code(self, module):
        shutil.copytree(outside("/usr/share/harbinger/clients/python"), self.folder / "old")
        return ["env", f"PYTHONPATH={self.folder}/old", f"HARBINGER_WORKER_QUEUES={QUEUE}",
                sys.executable, "-m", "harbinger_worker", sys.executable, module]

    def _publish_backlog(self):
        return super()._publish_backlog() + self.publish("bad", N_BAD)

    def check_the_jobs(self):
        super().check_the_jobs()
        rejected = sorted(name for name in self.published if name.startswith("bad"))
        self.vhost.wait_depth("dead", len(rejected))
        equal(sorted(json.loads(body)[0][0] for _, _, body in harness.get_all(self.vhost.channel, "dead")), rejected,
              "the dead letters")


class SidecarWithWayBack(SidecarWithPolicy):
    """The policy covers only the intake. In release 0.6.0, the rejected jobs return there from the work queue."""
    release, goes_back = "0.6.0", True

    def __init__(self, has_api=False):
        super().__init__(has_api)

    def _covered_by_policy(self):
        return QUEUE

    def _copy_old_code(self, module):
        if not module.endswith(".mjs"):
            return super()._copy_old_code(module)
        self._install_amqplib()
        shutil.copytree(outside("/usr/share/harbinger/clients/node"), self.folder / "node_modules/harbinger-worker")
        return ["env", f"HARBINGER_WORKER_QUEUES={QUEUE}", "/usr/bin/node", "--require", "harbinger-worker/register", module]


def _replace_in_a_backlog(sidecar, package, replace_daemon):
    backlog, n_samples = sidecar.build_backlog(), sidecar.samples()

    installation.install(package)
    replace_daemon(sidecar)
    equal(sidecar.service.wait_first(), 0, "the first daemon's exit status")
    assert sidecar.service.runs_the_installed_program(), f"another program than that of {package} runs"
    assert sidecar.samples() >= n_samples, f"the estimates are lost with {package}"
    order = sidecar.run(backlog)
    assert _short_jobs_went_first(order), f"the old backlog has lost its order with {package}: {order}"

    n_samples = sidecar.samples()
    order = sidecar.run(sidecar.build_backlog())
    assert _short_jobs_went_first(order), f"the daemon of {package} does not order: {order}"
    _wait_until(lambda: sidecar.samples() >= n_samples + N_SHORT, "durations from the old worker")


def _upgrade(module, queue_type, replace_daemon, set_up=Sidecar):
    with set_up() as sidecar:
        sidecar.set_up(module, queue_type)
        _wait_until(lambda: _short_jobs_went_first(sidecar.run(sidecar.build_backlog())), "the old daemon to order the jobs")
        _replace_in_a_backlog(sidecar, "current", replace_daemon)
        if sidecar.goes_back:
            _replace_in_a_backlog(sidecar, sidecar.release, Sidecar.restart)
        sidecar.service.stop()
        sidecar.check_the_jobs()


def the_old_celery_module_goes_on_after_a_takeover():
    _upgrade("celery/harbinger_celery.py", "classic", Sidecar.take_over)


def the_old_pika_module_goes_on_after_a_restart():
    """Before RabbitMQ 4.3, release 0.4.0 gave a quorum intake a classic work queue, which the new daemon has to accept."""
    _upgrade("python/harbinger_pika.py", "quorum", Sidecar.restart)


def the_old_node_module_goes_on_after_a_restart():
    _upgrade("node/harbinger.mjs", "classic", Sidecar.restart)


def the_old_package_with_celery_keeps_a_visible_policys_dead_letters_after_a_takeover():
    _upgrade("plain_celery_worker.py", "classic", Sidecar.take_over, lambda: SidecarWithPolicy(has_api=True))


def the_old_package_with_pika_keeps_a_hidden_policys_dead_letters_after_a_restart():
    _upgrade("plain_pika_worker.py", "classic", Sidecar.restart, lambda: SidecarWithPolicy(has_api=False))


def the_package_of_0_6_with_celery_keeps_the_way_back_after_a_takeover():
    _upgrade("plain_celery_worker.py", "classic", Sidecar.take_over, SidecarWithWayBack)


def the_package_of_0_6_with_pika_keeps_the_way_back_after_a_restart():
    _upgrade("plain_pika_worker.py", "classic", Sidecar.restart, SidecarWithWayBack)


def the_package_of_0_6_with_amqplib_keeps_the_way_back_after_a_restart():
    _upgrade("plain_worker.mjs", "classic", Sidecar.restart, SidecarWithWayBack)


def the_package_of_0_6_with_celery_keeps_a_visible_policys_dead_letters_after_a_restart():
    _upgrade("plain_celery_worker.py", "classic", Sidecar.restart, lambda: SidecarWithWayBack(has_api=True))


harness.main(globals())
