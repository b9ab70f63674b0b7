"""A sidecar, and a worker with one of the shipped modules or packages. Only the classic work queue is on FOLLOWER."""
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

EXAMPLES = harness.ROOT / "deploy/examples"
CELERY = """
import sys, celery, harbinger_celery
uri, queue, work = sys.argv[1:]
app = celery.Celery(broker=uri)
app.conf.update(task_default_queue=queue, task_acks_late=True, worker_enable_remote_control=False)
@app.task(name="job")
def job():
    pass
harbinger_celery.use_work_queue(app, queue, work)
app.start(["-q", "worker", "-c", "1", "--without-mingle", "--without-gossip"])
"""


def commands():
    """Each takes a URI, the intake and the work queue."""
    harness.need("celery")
    return {"pika": ["/usr/bin/python3", "-B", EXAMPLES / "python/worker.py"],
            "celery": ["/usr/bin/python3", "-B", "-c", CELERY],
            "node": ["/usr/bin/node", harness.node_modules("deploy/examples/node", "node") / "worker.mjs"]}


class Application(contextlib.ExitStack):
    def __init__(self, name, command):
        super().__init__()
        self.name, self.command = name, command
        self.intake, self.work = f"{name}-intake", f"{name}-work"
        self.daemon = self.worker = None

    def start(self, intake_type, daemon_nodes):
        for node, queue, kind in (HOME, self.intake, intake_type), (FOLLOWER, self.work, "classic"):
            arguments = {"x-queue-type": kind, **({"x-max-priority": 9} if queue == self.work else {})}
            with harness.connect(node.uri) as connection:
                connection.channel().queue_declare(queue, durable=True, arguments=arguments)
        own = {option: f"{self.name}-{option.split('.')[0]}"
               for option in ("intake.queue", "work.queue", "parked.queue", "reports.queue")}
        self.daemon = self.enter_context(harness.Daemon({"backend": "sidecar", "work.type": "classic", **own},
                                                        uri=f"[{', '.join(node.uri for node in daemon_nodes)}]"))
        self.start_worker()

    def start_worker(self):
        self.worker = self.enter_context(subprocess.Popen([*self.command, HOME.uri, self.intake, self.work],
                                                          stdin=subprocess.DEVNULL, cwd=harness.ROOT / "deploy/clients/python"))
        self.callback(self.worker.kill)

    def stop_worker(self):
        """Returns the exit code."""
        self.worker.terminate()
        return self.worker.wait(30)

    def wait_until_forwarding(self):
        def is_forwarding():
            work = self.daemon.status()["work"]
            return not work["obstacle"] and (work["consumers"] or 0) > 0
        wait_until(is_forwarding, self.describe)

    def send(self, count):
        """The body suits the example workers, and is a task in version 1 of Celery's protocol."""
        properties = pika.BasicProperties(content_type="application/json", content_encoding="utf-8", delivery_mode=2)
        with harness.connect(HOME.uri) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            for _ in range(count):
                body = json.dumps({"ms": 0, "task": "job", "id": str(uuid.uuid4()), "args": [], "kwargs": {}})
                channel.basic_publish("", self.intake, body, properties)

    def is_done(self):
        return cluster.message_count(self.intake) == 0

    def describe(self):
        return f"{self.name}: {self.daemon.status()['work']}"


class PackagedApplication(Application):
    """Its worker is a puppet of the packages' conformance suite."""

    def __init__(self, library):
        super().__init__(f"packaged-{library}", None)
        folder = self.enter_context(tempfile.TemporaryDirectory(prefix="harbinger-package."))
        self.command = drivers.INSTALLERS[library](pathlib.Path(folder)).packaged

    def start_worker(self):
        self.worker = self.enter_context(Puppet(self.command, queues=f"{self.intake}={self.work}"))
        self.worker.connect(HOME.uri)
        self.worker.do("qos", 1)
        self.worker.do("consume", self.intake, "serve")

    def stop_worker(self):
        return self.worker.end()


def applications():
    yield from (Application(*item) for item in commands().items())
    yield from map(PackagedApplication, drivers.INSTALLERS)
