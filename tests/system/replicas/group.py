"""Daemons on one private vhost, and workers that the test steps by hand."""
import contextlib
import pathlib
import sys
import tempfile

import pika

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parents[1] / "lib"), str(HERE.parent / "integration"), str(HERE.parent / "queues")]
import harness  # noqa: E402
import workers  # noqa: E402
from listed import QueuesWorker  # noqa: E402
from vhost import Vhost  # noqa: E402

JOBS = harness.INTAKE
REPORTS_ARGUMENTS = {"x-max-length": 100000, "x-message-ttl": 600000, "x-overflow": "drop-head"}


class Group(contextlib.ExitStack):
    def __init__(self, arguments=None):
        super().__init__()
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.vhost = self.enter_context(Vhost())
        self.channel = self.vhost.channel
        self.channel.queue_declare(JOBS, durable=True, arguments=arguments)
        self.published = 0

    def daemon(self, settings=None, backend="proxy", kind=harness.Daemon, uri=None, queue=JOBS, reports=None, **options):
        """`reports` names the reports queue. A proxy finds that queue, as after its first worker, so it reads reports at once."""
        own = {"proxy.listen": workers.free_address(), "rpc.listen": ""} if backend == "proxy" else {}
        if backend == "proxy":
            self.vhost.declare(reports or f"harbinger.reports.{queue}", REPORTS_ARGUMENTS)
        entry = {"name": queue, **({"reports": {"queue": reports}} if reports else {})}
        settings = {"backend": backend, "shutdown.timeout": "120s", **own, **(settings or {})}
        return self.enter_context(kind(settings, uri=uri or self.vhost.uri(), queue=entry, **options))

    def worker(self, daemon, queue=JOBS, **options):
        worker = QueuesWorker(self.vhost.uri(port=int(daemon.settings["proxy.listen"].split(":")[1])), [queue], **options)
        self.callback(_close, worker)
        return worker

    def publish(self, count, kind="job", queue=JOBS):
        for _ in range(count):
            self.channel.basic_publish("", queue, str(self.published), pika.BasicProperties(type=kind, app_id="p"))
            self.published += 1

    def ready(self, queue=JOBS):
        return harness.ready_count(self.channel, queue)


def _close(worker):
    with contextlib.suppress(pika.exceptions.AMQPError):
        worker.close()


def value(daemon, path):
    """A member of /status, such as "replicas.peers"."""
    found = daemon.status()
    for name in path.split("."):
        found = found[name]
    return found


def wait_for(daemon, path, wanted):
    """`wanted` is the value, or a function that accepts it."""
    accepts = wanted if callable(wanted) else lambda got: got == wanted
    harness.wait_until(lambda: accepts(value(daemon, path)),
                       what=lambda: f"{path} is {value(daemon, path)!r}: {value(daemon, 'replicas')}")


def meet(*daemons):
    for daemon in daemons:
        wait_for(daemon, "replicas.peers", len(daemons) - 1)
