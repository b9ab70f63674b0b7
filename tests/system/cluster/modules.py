"""A sidecar, and a worker with one of the packages. Only the classic work queue is on FOLLOWER."""
import contextlib
import json
import pathlib
import subprocess
import sys
import tempfile
import uuid

import cluster
import harness
import pika
from cluster import FOLLOWER, HOME, wait_until

sys.path.append(str(harness.ROOT / "tests/workers/contract"))
import drivers  # noqa: E402
from puppet import Puppet  # noqa: E402

CELERY = """
import sys, celery, harbinger_celery
uri, queue = sys.argv[1:]
app = celery.Celery(broker=uri)
app.conf.update(task_default_queue=queue, task_acks_late=True, worker_enable_remote_control=False)
@app.task(name="job")
def job():
    pass
harbinger_celery.use_work_queue(app, queue)
app.start(["-q", "worker", "-c", "1", "--without-mingle", "--without-gossip"])
"""


class Application(contextlib.ExitStack):
    def __init__(self, name):
        super().__init__()
        self.name, self.intake = name, f"{name}-intake"
        self.work = f"harbinger.work.{self.intake}"
        self.daemon = self.worker = None

    def start(self, intake_type, daemon_nodes):
        for node, queue, kind in (HOME, self.intake, intake_type), (FOLLOWER, self.work, "classic"):
            arguments = {"x-queue-type": kind, **({"x-max-priority": 9} if queue == self.work else {})}
            with harness.connect(node.uri) as connection:
                connection.channel().queue_declare(queue, durable=True, arguments=arguments)
        uris = f"[{', '.join(node.uri for node in daemon_nodes)}]"
        self.daemon = self.enter_context(harness.Daemon({"work.type": "classic"}, uri=uris, queue=self.intake, declare=False))
        self.start_worker()

    def start_worker(self):
        raise NotImplementedError

    def stop_worker(self):
        """Returns the exit code."""
        raise NotImplementedError

    def wait_until_forwarding(self):
        def is_forwarding():
            work = self.daemon.status()["work"]
            return not work["obstacle"] and (work["consumers"] or 0) > 0
        wait_until(is_forwarding, self.describe)

    def send(self, count):
        """The body is a task in version 1 of Celery's protocol."""
        properties = pika.BasicProperties(content_type="application/json", content_encoding="utf-8", delivery_mode=2)
        with harness.connect(HOME.uri) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            for _ in range(count):
                body = json.dumps({"task": "job", "id": str(uuid.uuid4()), "args": [], "kwargs": {}})
                channel.basic_publish("", self.intake, body, properties)

    def is_done(self):
        return cluster.message_count(self.intake) == 0

    def describe(self):
        return f"{self.name}: {self.daemon.status()['work']}"


class CeleryApplication(Application):
    def __init__(self):
        super().__init__("celery")
        harness.need("celery")

    def start_worker(self):
        self.worker = self.enter_context(subprocess.Popen(["/usr/bin/python3", "-B", "-c", CELERY, HOME.uri, self.intake],
                                                          stdin=subprocess.DEVNULL, cwd=harness.ROOT / "deploy/clients/python"))
        self.callback(self.worker.kill)

    def stop_worker(self):
        self.worker.terminate()
        return self.worker.wait(30)


class PuppetApplication(Application):
    """Its worker is a puppet of the packages' conformance suite."""

    def __init__(self, library):
        super().__init__(library)
        folder = self.enter_context(tempfile.TemporaryDirectory(prefix="harbinger-package."))
        self.command = drivers.INSTALLERS[library](pathlib.Path(folder)).packaged

    def start_worker(self):
        self.worker = self.enter_context(Puppet(self.command, queues=self.intake))
        self.worker.connect(HOME.uri)
        self.worker.do("qos", 1)
        self.worker.do("consume", self.intake, "serve")

    def stop_worker(self):
        return self.worker.end()


def applications():
    yield CeleryApplication()
    yield from map(PuppetApplication, drivers.INSTALLERS)
