"""An upgrade from the previous release, and the way back, lose no job and repeat none. tests/packages/run prepares the root.

The previous release writes the configuration, creates the queues, and supplies the worker's package. One of its daemons stays
as a replica during the upgrade. Each time that dpkg replaces the program, the worker is in the middle of a job and a backlog
waits. A policy names a dead-letter exchange, and each backlog has jobs that the worker rejects.
"""
import contextlib
import json
import os
import pathlib
import shutil
import signal
import subprocess
import sys
import sysconfig
import tempfile
import uuid

import pika

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parent / "lib"), str(HERE.parent / "system/integration")]
import harness  # noqa: E402
import installation  # noqa: E402
import workers  # noqa: E402
from depths import depths  # noqa: E402
from harness import INTAKE, WORK, equal  # noqa: E402
from installation import CONFIG, PATIENCE_S, outside  # noqa: E402
from vhost import Vhost  # noqa: E402

SECONDS = {"report": 0.1, "mail": 0.002}
N_LONG, N_SHORT, N_BAD = 6, 24, 3


def _wait_until(condition, what):
    return harness.wait_until(condition, PATIENCE_S, what)


def _samples(service):
    return sum(key["samples"] for key in service.get("/keys")["keys"])


def _files():
    return {path.name: (path.read_bytes(), path.stat().st_mode, path.stat().st_uid, path.stat().st_mtime_ns)
            for path in outside(CONFIG).parent.iterdir()}


class Site(contextlib.ExitStack):
    """The installed daemon, its replica, a producer, and one worker that runs one job at a time."""

    def set_up(self, backend, queue_type, program):
        self.is_proxy, self.published = backend == "proxy", []
        self.has_quorum_work_queue = backend == "sidecar" and queue_type == "quorum"
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.vhost = self.enter_context(Vhost())
        self._declare(queue_type)
        http, replica_http, proxy = (workers.free_address() for _ in range(3))
        installation.install_afresh("previous")
        installation.configure(["--backend", backend, "--uri", self.vhost.uri(), "--queue", INTAKE, "--http", http,
                                f"--management=http://127.0.0.1:{harness.management_port()}",
                                *(["--listen", proxy] if self.is_proxy else [])])
        self.files = _files()
        self.service = self.enter_context(installation.Service(http))
        self.replica = self.enter_context(installation.Service(replica_http, [
            f"--set=http.listen={replica_http}", "--set=instance=replica", "--set=snapshot.path=",
            *(["--set=proxy.listen=127.0.0.1:0"] if self.is_proxy else [])]))
        self.service.start()
        self.replica.start()
        self._start_worker(program, self.vhost.uri(port=int(proxy.split(":")[1]) if self.is_proxy else None))

    def _declare(self, queue_type):
        self.vhost.declare(INTAKE, {"x-queue-type": queue_type})
        self.vhost.channel.exchange_declare("dead", "fanout", durable=True)
        self.vhost.channel.queue_bind(self.vhost.declare("dead"), "dead")
        self.vhost.policy(INTAKE, {"dead-letter-exchange": "dead"})

    def _copy_package(self, program):
        """Returns the variables with which the worker loads its copy of the installed package."""
        clients = outside("/usr/share/harbinger/clients")
        if program.endswith(".mjs"):
            subprocess.run([harness.ROOT / "scripts/node-modules", harness.ROOT / "deploy/examples/node", self.folder],
                           stdout=sys.stderr, check=True)
            shutil.copytree(clients / "node", self.folder / "node_modules/harbinger-worker")
        else:
            shutil.copytree(clients / "python", sysconfig.get_path("purelib", "posix_user", {"userbase": self.folder}))
        return {"HARBINGER_WORKER_QUEUES": INTAKE, "PYTHONUSERBASE": str(self.folder),
                "NODE_OPTIONS": "--require harbinger-worker/register"}

    def _start_worker(self, program, uri):
        variables = {} if self.is_proxy else self._copy_package(program)
        shutil.copytree(HERE / "upgraded", self.folder, dirs_exist_ok=True)
        (self.folder / "started").touch()
        command = [harness.nodejs() if program.endswith(".mjs") else sys.executable, program, uri, INTAKE]
        self.worker = self.enter_context(subprocess.Popen(command, cwd=self.folder, env={**os.environ, **variables},
                                                          stdout=sys.stderr, start_new_session=True))
        self.callback(self._kill_worker)

    def _kill_worker(self):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.worker.pid, signal.SIGKILL)

    def _started(self):
        return (self.folder / "started").read_text(encoding="utf-8").splitlines()

    def _publish(self, kind, count):
        """Every worker gets Celery's format."""
        names = [f"{kind} {len(self.published) + i}" for i in range(count)]
        for name in names:
            task_id = str(uuid.uuid4())
            properties = pika.BasicProperties(content_type="application/json", content_encoding="utf-8", delivery_mode=2,
                                              correlation_id=task_id, headers={"lang": "py", "task": kind, "id": task_id})
            self.vhost.channel.basic_publish("", INTAKE, json.dumps([[name, SECONDS.get(kind, 0)], {}, {}]), properties)
        self.published += names
        return names

    def _wait_for_all_jobs(self):
        def missing():
            return set(self.published) - set(self._started())
        _wait_until(lambda: not missing(), lambda: f"the jobs {missing()}")

    def _takes_jobs(self):
        status = self.service.get("/status")
        return status["hold"]["state"] == "holding" if self.is_proxy else status["work"]["obstacle"] == ""

    def _n_taken(self):
        return self.service.get("/status")["broker"]["waiting"] if self.is_proxy else self.vhost.depth(WORK)

    def build_backlog(self):
        """Occupies the worker, and publishes long jobs and then short ones. Returns their names."""
        _wait_until(self._takes_jobs, "the daemon to take jobs")
        (self.folder / "closed").touch()
        self._publish("gate", 1)
        self._wait_for_all_jobs()
        names = self._publish("report", N_LONG) + self._publish("mail", N_SHORT) + self._publish("bad", N_BAD)
        _wait_until(lambda: self._n_taken() >= len(names) - 1, "the backlog")  # the idle consumer may prefetch one
        return names

    def _end_the_running_job(self):
        (self.folder / "closed").unlink(missing_ok=True)

    def run(self, names):
        """Lets the worker go on. Returns the kinds of these jobs in the order in which they started."""
        self._end_the_running_job()
        self._wait_for_all_jobs()
        return [name.split()[0] for name in self._started() if name in names]

    def short_jobs_went_first(self, order):
        """Counts the pairs in which a short job has overtaken a long one. Plain RabbitMQ has none.

        A long job can reach the worker straight from the intake, so three quarters of the pairs are enough. Before RabbitMQ 4.3,
        a quorum queue lets only two short jobs pass each of the other long ones, and its turns may begin with a long one.
        """
        n_pairs = sum(order[:i].count("mail") for i, kind in enumerate(order) if kind == "report")
        return n_pairs >= (2 * sum(range(N_LONG - 1)) if self.has_quorum_work_queue else 0.75 * N_LONG * N_SHORT)

    def restart(self):
        """A proxy stops only when its worker's job has ended."""
        self.service.stop(self._end_the_running_job if self.is_proxy else lambda: None)
        self._publish("mail", N_SHORT)
        self.service.start()

    def take_over(self):
        self.service.take_over()
        self._publish("mail", N_SHORT)

    def replace_in_a_backlog(self, package, replace_daemon):
        """A proxy gives its backlog back to RabbitMQ, so only a sidecar's keeps its order."""
        backlog, n_samples = self.build_backlog(), _samples(self.service)
        installation.install(package)
        assert not self.service.runs_the_installed_program(), "dpkg has not replaced the program"
        installation.run("harbingerd", "--check")
        replace_daemon(self)
        assert self.service.runs_the_installed_program(), f"another program than that of {package} runs"
        loaded = self.service.wait_log(r"event=snapshot.load .*keys=(\d+) dropped=(\d+)")
        assert int(loaded[1]) >= len(SECONDS) and int(loaded[2]) == 0, loaded[0]
        assert _samples(self.service) >= n_samples, f"the estimates are lost with {package}"
        order = self.run(backlog)
        assert self.is_proxy or self.short_jobs_went_first(order), f"the backlog has lost its order with {package}: {order}"
        equal(self.service.wait_first(), 0, "the first daemon's exit status")

    def assert_orders_and_learns(self, *services):
        for service in services:
            _wait_until(lambda: service.get("/status")["replicas"]["peers"] == len(services) - 1, "the number of replicas")
        before = {service: _samples(service) for service in services}
        order = self.run(self.build_backlog())
        assert self.short_jobs_went_first(order), f"{len(services)} daemons do not order: {order}"
        for service in services:
            _wait_until(lambda: _samples(service) >= before[service] + N_SHORT, "durations from the worker")

    def assert_each_job_ran_once(self):
        _wait_until(lambda: depths(self.vhost, WORK) + depths(self.vhost, INTAKE) == 0, "all acks")
        self.service.stop()
        equal(sorted(self._started()), sorted(self.published), "the jobs that have run")
        rejected = sorted(name for name in self.published if name.startswith("bad"))
        self.vhost.wait_depth("dead", len(rejected))
        equal(sorted(json.loads(body)[0][0] for _, _, body in harness.get_all(self.vhost.channel, "dead")), rejected,
              "the dead letters")
        equal(_files(), self.files, "the files in /etc/harbinger")


def _upgrade_and_go_back(backend, queue_type, program, replace_daemon):
    with Site() as site:
        site.set_up(backend, queue_type, program)
        _wait_until(lambda: site.short_jobs_went_first(site.run(site.build_backlog())), "the previous release to order the jobs")
        site.replace_in_a_backlog("current", replace_daemon)
        site.assert_orders_and_learns(site.service, site.replica)
        site.replica.stop()
        equal(site.replica.wait_first(), 0, "the replica's exit status")
        site.assert_orders_and_learns(site.service)
        site.replace_in_a_backlog("previous", Site.restart)
        site.assert_orders_and_learns(site.service)
        site.assert_each_job_ran_once()


def a_sidecar_with_a_celery_worker_is_taken_over():
    _upgrade_and_go_back("sidecar", "classic", "celery_worker.py", Site.take_over)


def a_sidecar_with_a_pika_worker_is_restarted():
    _upgrade_and_go_back("sidecar", "classic", "pika_worker.py", Site.restart)


def a_sidecar_with_an_amqplib_worker_is_restarted():
    _upgrade_and_go_back("sidecar", "classic", "worker.mjs", Site.restart)


def a_sidecar_of_a_quorum_queue_is_restarted():
    _upgrade_and_go_back("sidecar", "quorum", "pika_worker.py", Site.restart)


def a_proxy_of_a_classic_queue_is_taken_over():
    _upgrade_and_go_back("proxy", "classic", "pika_worker.py", Site.take_over)


def a_proxy_of_a_quorum_queue_is_restarted():
    _upgrade_and_go_back("proxy", "quorum", "pika_worker.py", Site.restart)


harness.main(globals())
