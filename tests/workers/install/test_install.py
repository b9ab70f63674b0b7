"""Builds each worker package, installs it outside the checkout, and orders a backlog with the variable that init prints.

The kinds have fixed levels, so that no measured duration decides the order. The daemon must still learn both kinds.
"""
import contextlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
import uuid
import zipfile

import pika

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[1] / "lib"))
import harness  # noqa: E402
from harness import equal, wait_until  # noqa: E402

SCRIPT = harness.ROOT / "scripts/lib/worker-packages"
CLIENTS = harness.ROOT / "deploy/clients"
VERSION = re.search(r"^  version: '(.*)'", (harness.ROOT / "meson.build").read_text(), re.M)[1]
WORK = "harbinger.work.jobs"
ENVIRONMENT = {"PATH": "/usr/bin:/bin", "LC_ALL": "C.UTF-8", "URL": harness.AMQP}


@contextlib.contextmanager
def _folder():
    with tempfile.TemporaryDirectory(prefix="harbinger-install.") as name:
        yield shutil.copytree(HERE, pathlib.Path(name, "application"))


def _run(folder, *command, code=0):
    done = subprocess.run(command, cwd=folder, env={**ENVIRONMENT, "HOME": str(folder)}, stdin=subprocess.DEVNULL,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    equal(done.returncode, code, f"the exit code of {command}: {done.stdout}")
    return done.stdout


def _copy_tree(folder):
    """What the packages are built from, with its symbolic links. Other tests may write caches into the checkout itself."""
    tree = folder / "source tree"
    shutil.copytree(harness.ROOT / "deploy", tree / "deploy", symlinks=True,
                    ignore=shutil.ignore_patterns("__pycache__", "node_modules"))
    for name in "meson.build", "LICENSE":
        shutil.copy(harness.ROOT / name, tree)
    return tree


def _build(folder, language):
    tree = _copy_tree(folder)
    before = set(tree.rglob("*"))
    _run(folder, SCRIPT, tree, ".", language)
    equal(set(tree.rglob("*")) ^ before, set(), "changes in the source tree")
    shutil.rmtree(tree)


def _pip_install(folder, what):
    _run(folder, "python3", "-m", "venv", "--system-site-packages", "--without-pip", "venv")
    _run(folder, "venv/bin/python3", "-m", "pip", "install", "--no-index", "--no-build-isolation", "--ignore-installed", what)
    site, = folder.glob("venv/lib/*/site-packages")
    for name in ("harbinger_celery/__init__.py", "harbinger_worker/py.typed", "harbinger_worker.pth", "harbinger_worker.start"):
        assert (site / name).is_file(), f"{name} is not installed"
    assert (CLIENTS / "python/README.md").read_text() in (site / f"harbinger_worker-{VERSION}.dist-info/METADATA").read_text()


def _send(kinds):
    """The jobs are in Celery's format, which the other workers do not mind."""
    with harness.connect() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for kind in kinds:
            task_id = str(uuid.uuid4())
            channel.basic_publish("", "jobs", "[[], {}, {}]", pika.BasicProperties(
                type=kind, content_type="application/json", correlation_id=task_id, headers={"task": kind, "id": task_id}))


def _orders_a_backlog(folder, *command):
    def started(count):
        wait_until(lambda: log.read_text().count("\n") >= count, what=lambda: f"{count} jobs: {log.read_text()}")
        return log.read_text().split()

    def learned():
        keys = json.loads(daemon.http("/keys?queue=jobs")[1])["keys"]
        return {key["name"].partition("/")[2] for key in keys if key["samples"]}

    with contextlib.ExitStack() as stack:
        stack.callback(harness.delete_queues, "jobs", WORK)
        with harness.connect() as connection:
            connection.channel().queue_declare("jobs", durable=True)
        said = subprocess.check_output([harness.BUILD / "src/cli/harbinger", "init", "--backend=sidecar", "--queue=jobs",
                                        f"--uri={harness.AMQP}", "--force"], cwd=folder, stderr=subprocess.STDOUT, text=True)
        daemon = stack.enter_context(harness.Daemon({"mode": "static", "static.mail": "0", "static.report": "2"},
                                                    config=folder / "harbinger.yaml"))
        log = folder / "started"
        worker = stack.enter_context(subprocess.Popen(
            command, cwd=folder, env={**ENVIRONMENT, **dict(re.findall(r"export (\w+)=(.*)", said))},
            stdin=subprocess.PIPE, stdout=stack.enter_context(log.open("w"))))
        stack.callback(worker.kill)
        wait_until(lambda: sum(harness.prefetches("jobs", "^harbinger[.]")) >= 11, what="the daemon at the intake")
        _send(["report"])
        started(1)
        _send(["report"] * 5 + ["mail"] * 5)
        wait_until(lambda: harness.message_count(WORK) == 11, what="the backlog in the work queue")
        if "celery" in command:  # the daemon subscribes only after it has seen a task
            wait_until(lambda: json.loads(daemon.http("/status?queue=jobs")[1])["celery"]["events"]["consuming"],
                       what="the subscription to Celery's events")
        os.write(worker.stdin.fileno(), b"\n" * 11)
        equal(started(11)[1:], ["mail"] * 5 + ["report"] * 5, "the order")
        wait_until(lambda: {"mail", "report"} <= learned(), what=lambda: f"durations of both kinds: {learned()}")
        equal(daemon.stop(), 0, "the daemon's exit code")


def the_wheel_serves_pika_and_celery_without_a_line():
    with _folder() as folder, harness.permitted("transient_nonexcl_queues"):  # for Celery 5.2
        _build(folder, "python")
        _pip_install(folder, f"harbinger_worker-{VERSION}-py3-none-any.whl")
        _orders_a_backlog(folder, "venv/bin/python3", "worker.py")
        celery = folder / "venv/bin/celery"  # as pip would write it; Debian's python3-celery has no command
        celery.write_text(f"#!{folder}/venv/bin/python3\nfrom celery.__main__ import main\nmain()\n")
        celery.chmod(0o755)
        _orders_a_backlog(folder, "env", f"PATH={celery.parent}", "celery", "--quiet", "-A", "tasks",
                          "worker", "--pool=solo", "--concurrency=1", "--without-mingle")
        _run(folder, "env", "HARBINGER_WORKER_QUEUES=wrong=", "venv/bin/python3", "-m", "pip", "uninstall", "--yes",
             "harbinger-worker")
        equal(list(folder.glob("venv/lib/*/site-packages/harbinger*")), [], "what pip has left")


def the_python_package_installs_from_a_git_url():
    with _folder() as folder:
        repository = _copy_tree(folder).rename(folder / "repository")
        for words in ["init"], ["add", "."], ["commit", "-m", "Add the sources"]:
            _run(repository, "git", "-c", "user.name=Test", "-c", "user.email=test@harbinger.example", *words)
        _pip_install(folder, f"git+{repository.as_uri()}#subdirectory=deploy/clients/python")
        shutil.rmtree(repository)
        _orders_a_backlog(folder, "venv/bin/python3", "worker.py")


def the_npm_tarball_serves_amqplib():
    with _folder() as folder:
        _build(folder, "node")
        _run(folder, "npm", "install", "--offline", "--legacy-peer-deps", "--no-audit", "--no-update-notifier", "--prefix=.",
             f"./harbinger-worker-{VERSION}.tgz")
        shutil.copytree(harness.node_modules("deploy/examples/node", "node") / "node_modules", folder / "node_modules",
                        dirs_exist_ok=True)
        package = folder / "node_modules/harbinger-worker"
        for name in "README.md", json.loads((package / "package.json").read_text())["types"]:
            assert (package / name).is_file(), f"{name} is not installed"
        _orders_a_backlog(folder, "node", "--import", "harbinger-worker/register", "worker.mjs")


def the_jar_serves_the_java_client():
    with _folder() as folder:
        _build(folder, "java")
        with zipfile.ZipFile(folder / f"harbinger-worker-{VERSION}.jar") as jar:
            equal([jar.read(name) for name in jar.namelist() if name.endswith("/pom.xml")],
                  [(folder / f"harbinger-worker-{VERSION}.pom").read_bytes()])
            equal({jar.read(name)[7] for name in jar.namelist() if name.endswith(".class")}, {52}, "Java 8's class format")
        jars = ["harbinger-worker.jar", *(f"/usr/share/java/{name}.jar" for name in ("amqp-client", "slf4j-api", "slf4j-nop"))]
        _orders_a_backlog(folder, "java", "-XX:TieredStopAtLevel=1", "-cp", ":".join(jars), "Worker.java")


def a_version_that_differs_from_the_projects_is_refused():
    with _folder() as folder:
        tree = _copy_tree(folder)
        (tree / "meson.build").write_text("  version: '99.0.0',\n")
        for language in "python", "node", "java":
            said = _run(folder, SCRIPT, tree, "out", language, code=1)
            assert f"has version '{VERSION}', but meson.build has 99.0.0" in said, said
        equal(os.listdir(folder / "out"), [])


if __name__ == "__main__":
    harness.main(globals())
