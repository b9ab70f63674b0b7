"""Runs the workers of frameworks.py behind the sidecar, each with its language's package from deploy/clients.

The packages are installed into a temporary folder, as a user would install them. The applications stay as they are, except
that Java's gets the package's connection factory.
"""
import dataclasses
import functools
import pathlib
import shutil
import subprocess
import tempfile

from frameworks import HERE, JARS, Deployment, java_command
import harness
import packaged

CLIENTS = harness.ROOT / "deploy/clients"
_INSTALLED = tempfile.TemporaryDirectory(prefix="harbinger-packages.")  # removed at exit


def _copy_of(language):
    """Building leaves files beside the sources, which must not end up in the checkout."""
    return shutil.copytree(CLIENTS / language, pathlib.Path(_INSTALLED.name, language, "source"))


def _call(*command):
    done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise RuntimeError(f"{command} exited with {done.returncode}:\n{done.stdout}{done.stderr}")


@functools.cache
def _user_base(interpreter):
    base = pathlib.Path(tempfile.mkdtemp(dir=_INSTALLED.name))
    packaged.pip_install(base, interpreter)
    return base


@functools.cache
def _node_application(script):
    """A copy of the application, with the package among its modules."""
    source = _copy_of("node")
    folder = shutil.copytree(script.parent, source.with_name("application"), symlinks=True)
    source.rename(folder / "node_modules/harbinger-worker")
    return folder


@functools.cache
def _java_classes():
    source = _copy_of("java")
    application = source.with_name("SpringPattern.java")
    text = (HERE / application.name).read_text(encoding="utf-8")
    application.write_text(text.replace("new ConnectionFactory()", "new harbinger.worker.HarbingerConnectionFactory()"),
                           encoding="utf-8")
    _call("javac", "-cp", JARS, "-d", source.parent, application, *source.glob("src/main/java/**/*.java"))
    return source.parent


# Each takes the worker's command, and returns the arguments of env(1) that run it with the package.

def _with_python(worker):
    return [f"PYTHONUSERBASE={_user_base(worker[0])}", *worker]


def _with_node(worker):
    node, script = worker[0], pathlib.Path(worker[1])
    preload = ["--require", "harbinger-worker/register"]
    return [f"--chdir={_node_application(script)}", "--", node, *preload, script.name, *worker[2:]]


def _with_java(_worker):
    return [*java_command(_java_classes()), "work"]


_PACKAGES = {"celery": _with_python, "pika": _with_python, "aio-pika": _with_python, "java": _with_java, "nestjs": _with_node}


def has_package(framework):
    return framework.name.startswith(tuple(_PACKAGES))


class WithSidecar(Deployment):
    """The worker connects to RabbitMQ. The daemon is told only the names of the queues.

    `worker_settings` has environment variables.
    """

    def __init__(self, framework, worker_settings):
        super().__init__(framework, proxied=False)
        self.worker_settings = {"HARBINGER_WORKER_QUEUES": ",".join(framework.queues), **worker_settings}
        self.work_queues = [f"harbinger.work.{queue}" for queue in framework.queues]

    def _prepare(self):
        programs = super()._prepare()
        join, = (join for prefix, join in _PACKAGES.items() if self.framework.name.startswith(prefix))
        variables = [f"{name}={value}" for name, value in self.worker_settings.items()]
        return dataclasses.replace(programs, worker=["env", *variables, "env", *join(programs.worker)])

    def _start_harbinger(self, stack):
        stack.callback(harness.delete_topology)
        stack.callback(harness.delete_queues, *self.work_queues)
        self.daemon = stack.enter_context(harness.Daemon({"queues": self._queue_list()}))
        return harness.AMQP

    def wait_joined(self):
        """Waits until the daemon has seen the worker. Jobs that come earlier may bypass it, and teach it nothing."""
        def is_joined(queue, work):
            return harness.prefetches(work, "") and sum(harness.prefetches(queue, "^harbinger[.]")) > 1
        self.wait(lambda: all(map(is_joined, self.framework.queues, self.work_queues)), "a worker on each work queue")

    def finish(self):
        self.wait(lambda: not any(map(harness.message_count, (*self.framework.queues, *self.work_queues))), "empty work queues")
        super().finish()
