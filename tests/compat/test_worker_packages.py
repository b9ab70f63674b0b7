"""The workers of releases 0.5.0 and 0.6.0 run with this build's packages, and send what a daemon of their release reads.

No daemon runs. The work queue has jobs that the release forwarded, and the test reads the statuses and reports itself.
"""
import contextlib
import functools
import json
import pathlib
import shutil
import subprocess
import sys
import tempfile
import tomllib

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import harness  # noqa: E402
import parse  # noqa: E402
import product  # noqa: E402
import sidecar  # noqa: E402
import topology  # noqa: E402
from oracle import INTAKE, WORK  # noqa: E402
from release import V0_5, V0_6, assert_same  # noqa: E402

N_JOBS = 3
OTHER_REPORTS = "compat.reports"  # with the default, a package that ignores the setting would pass
VARIABLES = {"HARBINGER_WORKER_QUEUES": f"other, {INTAKE}={WORK}", "HARBINGER_WORKER_PREFETCH": "1",
             "HARBINGER_WORKER_REPORTS": OTHER_REPORTS}
CELERY_VARIABLES = {"EVENTS": topology.JOBS, "C_FORCE_ROOT": "1", "PYTHONWARNINGS": "ignore"}
ARGUMENTS = json.dumps({"queues": [INTAKE], "prefetch": "auto", "reports": OTHER_REPORTS})
DEFAULT_WORK = f"harbinger.work.{INTAKE}"
DIFFER_BY_RUN = {"name", "running_ms", "duration_ms", "ended_ago_ms"}
RECORDED_WORKERS = {"python": "python launcher", "node": "node register", "java": "java factory"}  # in workers.json

LAUNCHER = [sys.executable, "bin/harbinger-worker"]
NODE = "/usr/bin/node"
JARS = ":".join(f"/usr/share/java/{name}.jar" for name in ("amqp-client", "slf4j-api", "slf4j-nop"))
QUICK_JVM = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
JAVA = ["java", *QUICK_JVM, "-cp", f".:{JARS}", "Worker"]
AS_SITE_PACKAGES = "import runpy, site; site.addsitedir('.'); runpy.run_path('worker.py')"  # reads the .pth file
WAYS_OF_0_6 = {"python .pth": [sys.executable, "-c", AS_SITE_PACKAGES], "java wrap": JAVA,
               "node --require": [NODE, "--require", "harbinger-worker/register", "worker.js"]}


# --- installing a package -----------------------------------------------------------------------

def _copy_package(language, folder):
    for path, file in product.worker_package(language).items():
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(file, folder / path)


def _install_python(folder):
    """Writes the package's commands as pip does, which is slow to start."""
    _copy_package("python", folder)
    (folder / "bin").mkdir()
    for name, entry in tomllib.loads((folder / "pyproject.toml").read_text(encoding="utf-8"))["project"]["scripts"].items():
        (folder / "bin" / name).write_text(f"import pkgutil, sys\nsys.exit(pkgutil.resolve_name({entry!r})())\n",
                                           encoding="utf-8")


def _install_node(folder):
    shutil.copytree(harness.node_modules("deploy/examples/node", "node") / "node_modules", folder / "node_modules")
    _copy_package("node", folder / "node_modules/harbinger-worker")


def _install_java(folder):
    harness.need("java")
    sources = [file for path, file in product.worker_package("java").items() if path.startswith("src/main/java/")]
    product.run("javac", *(f"-J{option}" for option in QUICK_JVM), "-cp", JARS, "-d", folder, folder / "Worker.java", *sources)


@functools.cache
def _installed(language, release):
    """A temporary folder with the release's workers and this build's package. It lasts until the program ends."""
    folder = tempfile.TemporaryDirectory()
    for source in V0_5, release:  # a later release has only the workers that differ
        shutil.copytree(source.folder / "workers", folder.name, dirs_exist_ok=True)
    {"python": _install_python, "node": _install_node, "java": _install_java}[language](pathlib.Path(folder.name))
    return folder


# --- running a worker ---------------------------------------------------------------------------

@contextlib.contextmanager
def _worker(language, command, variables, release=V0_5):
    with _running(_installed(language, release).name, command, variables) as process:
        yield process


@contextlib.contextmanager
def _running(folder, command, variables):
    environment = {**product.ENVIRONMENT, "URL": harness.AMQP, "QUEUE": INTAKE, "PYTHONPATH": folder, **variables}
    with subprocess.Popen(command, cwd=folder, env=environment, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          text=True) as process:
        try:
            yield process
        finally:
            process.kill()


@contextlib.contextmanager
def _tap(channel, exchange, kind):
    """Declares an exchange, and gives the name of a queue that gets all its messages."""
    channel.exchange_declare(exchange, kind, durable=True)
    try:
        queue = channel.queue_declare("", exclusive=True).method.queue
        channel.queue_bind(queue, exchange, "#")
        yield queue
    finally:
        harness.delete_queues(exchanges=[exchange])


def _wait(worker, condition, what):
    def step():
        assert worker.poll() is None, f"the worker has ended with status {worker.returncode}"
        return condition()
    return harness.wait_until(step, what=what)


def _status_and_report(channel, tap, worker, publish_job):
    """The first status with a running job, and the first report, in the form of workers.json.

    A status lists a job only after a second, and a job lasts three. A busy machine can miss that time, so each report is
    followed by another job until such a status has come.
    """
    sent = {}

    def read():
        for _, properties, body in harness.get_all(channel, tap):
            status = json.loads((properties.headers or {}).get("x-harbinger-worker", "{}"))
            if "status" not in sent and any(queue.get("running") for queue in status.get("queues", ())):
                sent.update(status=status, expiration=properties.expiration)
            for report in json.loads(body):
                sent.setdefault("report", [report])
                if "status" not in sent:
                    publish_job()
        return "status" in sent and "report" in sent
    _wait(worker, read, lambda: f"a status with a running job, and a report; there is only {sent}")
    return sent


def _assert_worker(name, command, variables, work=WORK, reports=OTHER_REPORTS, release=V0_5):
    language = name.split()[0]
    job = {**release.document("rabbitmq.json")["messages"]["forwarded"], "exchange": "", "routing_key": work}
    with topology.empty() as channel, _tap(channel, reports, "fanout") as tap:
        for queue in INTAKE, work:
            channel.queue_declare(queue, durable=True)
        for _ in range(N_JOBS):
            topology.publish(channel, job)
        with _worker(language, command, variables, release) as worker:
            sent = _status_and_report(channel, tap, worker, lambda: topology.publish(channel, job))
            seen_by_handler = worker.stdout.readline().split()
            prefetch, = harness.prefetches(work, "")  # unlike the queue's length, it does not depend on the moment

    released = release.document("workers.json")[RECORDED_WORKERS[language]]
    assert_same(released, sent, may_change=DIFFER_BY_RUN)
    report, = sent["report"]
    assert_same(release.expected(f"package, {name}"), {
        "job": seen_by_handler, "members that are gone": sorted(parse.json_members(released) - parse.json_members(sent)),
        "report": [report["id"] == job["properties"]["headers"]["x-harbinger-id"], report["outcome"]],
        "jobs that a prefetch of 1 leaves": N_JOBS - prefetch})


def _assert_way_of_0_6(name):
    """The worker runs jobs. It also rejects a job that has taken the way back, because no daemon is there to do so."""
    _assert_worker(name, WAYS_OF_0_6[name], VARIABLES, release=V0_6)
    with topology.with_a_dead_job("classic") as channel, _worker(name.split()[0], WAYS_OF_0_6[name], VARIABLES, V0_6) as worker:
        _wait(worker, lambda: harness.ready_count(channel, topology.DEAD), "the dead letter")
        assert_same(V0_6.expected(f"dead job, {name}"), sidecar.dead_letter(channel))


def _assert_copied_module(name, *files):
    """The application has copied these files of the examples, and has no package."""
    harness.need("celery")
    command = [sys.executable, "-m", "celery", "-q", "-A", "shop", "worker", "-P", "solo", "--without-mingle", "--without-gossip"]
    call = f"import harbinger_celery\nharbinger_celery.use_work_queue(app, queue={INTAKE!r}, work={WORK!r})\n"
    with tempfile.TemporaryDirectory() as folder, topology.empty() as channel, contextlib.ExitStack() as stack:
        stack.callback(harness.delete_queues, exchanges=[INTAKE])  # Celery names an exchange after its queue
        for file in files:
            shutil.copyfile(product.example(f"celery/{file}"), pathlib.Path(folder, file))
        pathlib.Path(folder, "shop.py").write_text(V0_5.text("workers/shop.py") + call, encoding="utf-8")
        for queue in INTAKE, WORK:
            channel.queue_declare(queue, durable=True)
        with _running(folder, command, CELERY_VARIABLES) as worker:
            n_consumers = _wait(worker, lambda: channel.queue_declare(WORK, passive=True).method.consumer_count,
                                "a consumer of the work queue")
    assert_same(V0_6.expected(name), n_consumers)


# --- tests --------------------------------------------------------------------------------------

def a_pika_worker_runs_with_the_command_and_the_variables():
    _assert_worker("python launcher", [*LAUNCHER, sys.executable, "worker.py"], VARIABLES)


def a_pika_worker_runs_with_instrument():
    _assert_worker("python instrument", [sys.executable, "worker.py", ARGUMENTS], {}, DEFAULT_WORK)


def an_amqplib_worker_runs_with_register_and_the_variables():
    _assert_worker("node register", [NODE, "--import", "harbinger-worker/register", "worker.js"], VARIABLES)


def an_amqplib_worker_runs_with_instrument():
    _assert_worker("node instrument", [NODE, "worker.js", ARGUMENTS], {}, DEFAULT_WORK)


def a_java_worker_runs_with_the_factory_and_the_variables():
    _assert_worker("java factory", JAVA, VARIABLES)


def a_java_worker_runs_with_the_default_names_and_the_automatic_prefetch():
    _assert_worker("java factory, auto", JAVA, {"HARBINGER_WORKER_QUEUES": INTAKE, "HARBINGER_WORKER_PREFETCH": "auto"},
                   DEFAULT_WORK, topology.REPORTS)


def a_celery_worker_adds_its_status_to_its_heartbeats():
    harness.need("celery")
    command = [*LAUNCHER, sys.executable, "-m", "celery", "-q", "-A", "shop", "worker", "-P", "threads", "-c", "3",
               "-n", "shop@host", "--without-mingle", "--without-gossip"]
    variables = {"HARBINGER_WORKER_QUEUES": f"{INTAKE}={WORK}", **CELERY_VARIABLES}
    with topology.empty() as channel, _tap(channel, topology.JOBS, "topic") as tap, contextlib.ExitStack() as stack:
        stack.callback(harness.delete_queues, exchanges=[INTAKE])  # Celery names an exchange after its queue
        for queue in INTAKE, WORK:
            channel.queue_declare(queue, durable=True)

        def status_with_a_queue():
            statuses = (json.loads(body).get("harbinger", {}) for _, _, body in harness.get_all(channel, tap))
            return next((status for status in statuses if status.get("queues")), None)
        with _worker("python", command, variables) as worker:
            _wait(worker, lambda: channel.queue_declare(WORK, passive=True).method.consumer_count, "a consumer of the work queue")
            harness.get_all(channel, tap)  # these events are from before it subscribed
            status = _wait(worker, status_with_a_queue, "a heartbeat with a status")
    assert_same(V0_5.expected("package, celery launcher"), status)


def a_pika_worker_runs_with_the_pth_file_and_rejects_a_dead_job():
    _assert_way_of_0_6("python .pth")


def an_amqplib_worker_runs_with_require_and_rejects_a_dead_job():
    _assert_way_of_0_6("node --require")


def a_java_worker_runs_with_a_wrapped_factory_and_rejects_a_dead_job():
    _assert_way_of_0_6("java wrap")


def a_copy_of_the_celery_module_runs_by_itself():
    _assert_copied_module("copied Celery module", "harbinger_celery.py")


def a_copy_of_the_celery_module_runs_with_its_turns():
    _assert_copied_module("copied Celery module, with its turns", "harbinger_celery.py", "harbinger_celery_turns.py")


harness.main(globals())
