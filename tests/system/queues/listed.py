"""A daemon with a list of queues, and workers that the test steps by hand."""
import contextlib
import json
import pathlib
import re
import signal
import sys
import tempfile
import urllib.parse

import pika

HERE = pathlib.Path(__file__).resolve().parent
sys.path[:0] = [str(HERE.parents[1] / "lib"), str(HERE.parent / "integration")]
import harness  # noqa: E402
import scripted  # noqa: E402
from idle_worker import IdleWorker  # noqa: E402
from vhost import Vhost  # noqa: E402


class QueuesWorker(scripted.Worker):
    """It tells which queue each job came from. `in_hand` has (queue, method, body)."""

    def __init__(self, uri, queues, prefetch=1, shared=False, **options):
        super().__init__(harness.connect(uri, **options).channel(), queues, prefetch, shared,
                         read=lambda queue, _channel, method, _properties, body: (queue, method, body))

    def take(self):
        """The next job, unacked: (queue, delivery tag, body)."""
        queue, method, body = super().take()
        return queue, method.delivery_tag, body.decode()

    def finish(self, job):
        """Returns (queue, body)."""
        queue, tag, body = job
        self.channel.basic_ack(tag)
        return queue, body

    run = scripted.Worker.work


class Site(contextlib.ExitStack):
    """`home` is the vhost of amqp.uri. Use `with`; the daemon must stop cleanly at the end."""

    def __init__(self):
        super().__init__()
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.home = self.vhost()
        self.daemon = None

    def vhost(self):
        return self.enter_context(Vhost())

    def write(self, entries):
        (self.folder / "harbinger.yaml").write_text(f"queues: {json.dumps(entries)}\n", encoding="utf-8")

    def start(self, entries, settings=None, uri=None, env=None):
        self.write(entries)
        settings = {"backend": "proxy", "proxy.listen": "127.0.0.1:0", "rpc.listen": "", **(settings or {})}
        self.daemon = self.enter_context(
            harness.Daemon(settings, uri=uri or self.home.uri(), env=env, config=self.folder / "harbinger.yaml"))
        self.push(self._stop)
        return self.daemon

    def _stop(self, kind, *_):
        if kind is None:
            harness.equal(self.daemon.stop(), 0, "the daemon's exit code")

    def reload(self, entries):
        before = self.daemon.status()["reload"]
        self.write(entries)
        self.daemon.signal(signal.SIGHUP)
        harness.wait_until(lambda: self.daemon.status()["reload"] != before, what="the reload")

    def port(self, server):
        return int(re.search(rf"event={server}.up address=\S*:(\d+)", self.daemon.log()).group(1))

    def worker(self, *queues, vhost=None, **options):
        worker = QueuesWorker((vhost or self.home).uri(port=self.port("proxy")), queues, **options)
        self.callback(worker.close)
        return worker

    def idle_workers(self, *names):
        """A sidecar then forwards the jobs of these queues, and they stay ready in its work queues."""
        for name in names:
            worker = IdleWorker(lambda: harness.connect(self.home.uri()), f"harbinger.work.{name}",
                                lambda: harness.permitted("global_qos"))
            self.callback(worker.stop)

    def queues(self):
        """{(vhost, name): summary}"""
        return {(one["vhost"], one["name"]): one for one in self.daemon.status()["queues"]}

    def summary(self, name, vhost=None):
        return self.queues().get(((vhost or self.home).name, name), {})

    def wait_for(self, name, vhost=None, **wanted):
        harness.wait_until(lambda: wanted.items() <= self.summary(name, vhost).items(),
                           what=lambda: f"{wanted} for {name}, not {self.summary(name, vhost)}")

    def wait_served(self, name, consumers=1, vhost=None):
        self.wait_for(name, vhost, ready=True, passed_through=False, consumers=consumers)

    def wait_holding(self, name):
        """From then on the queue also gets reports."""
        self.wait_served(name)
        harness.wait_until(lambda: self.status(name)["hold"]["state"] == "holding", what=f"that {name} is held")

    def ask(self, route, name, vhost=None):
        return self.daemon.http(f"{route}?queue={urllib.parse.quote(name)}&vhost={(vhost or self.home).name}")

    def status(self, name, vhost=None):
        return json.loads(self.ask("/status", name, vhost)[1])


def publish(vhost, queue, bodies, **properties):
    for body in bodies:
        vhost.channel.basic_publish("", queue, str(body), pika.BasicProperties(**properties))
