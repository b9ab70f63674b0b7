"""How long workers idle during a restart, how replicas share a backlog, and how soon a new one has learned.

All figures are for the proxy. During a restart, one worker runs a job of 20 s, and eight work on a backlog of 50 ms jobs. The
restart begins 3 s into the long job. The workers retry a lost connection after 50 ms, and a client that waits longer adds that
time.

The times for sharing a backlog and for learning are medians of three runs. With `reports.share: false`, the replicas pass their
workers to RabbitMQ, and that figure is from one run.
"""
import contextlib
import json
import math
import os
import pathlib
import re
import signal
import statistics
import sys
import tempfile
import time
from typing import Any, Callable, Literal, Optional

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "tests/lib"))
import harness  # noqa: E402
import pika  # noqa: E402
import reconnecting  # noqa: E402
import workers  # noqa: E402

QUEUE, LONG_S, SHORT_S, RETRY_S, ROUNDS = harness.INTAKE, 20, 0.05, 0.05, 3


class SleepingWorker(reconnecting.Worker):
    """Sleeps for as many seconds as a job's body says. When it loses its connection, it tries the ports in turn."""

    def __init__(self, *ports: int) -> None:
        self.runs: list[tuple[float, float]] = []  # each job's start and length
        super().__init__([f"amqp://guest:guest@127.0.0.1:{port}/%2f" for port in ports], QUEUE, read=float,
                         pauses=[0.0] * (len(ports) - 1) + [RETRY_S], goal=math.inf)

    def work(self, job: float) -> None:
        self.runs.append((time.monotonic(), job))
        time.sleep(job)

    def longest_idle_s(self) -> float:
        return max(later - at - took for (at, took), (later, _) in zip(self.runs, self.runs[1:]))


class Successor(harness.Daemon):
    def arguments(self) -> list[str]:
        return [*super().arguments(), "--takeover"]


class Site(contextlib.ExitStack):
    def __init__(self) -> None:
        super().__init__()
        self.spare = workers.free_address()
        harness.delete_topology()
        self.channel = self.enter_context(harness.connect()).channel()
        self.channel.queue_declare(QUEUE, durable=True)
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))

    def __exit__(self, *details: Any) -> Literal[False]:
        super().__exit__(*details)
        return False  # no callback swallows an exception

    def daemon(self, settings: Optional[dict[str, Any]] = None, kind: Any = harness.Daemon) -> Any:
        return self.enter_context(kind({"backend": "proxy", "proxy.listen": workers.free_address(), **(settings or {})}))

    def workers(self, count: int, *ports: int) -> list[SleepingWorker]:
        team = [SleepingWorker(*ports) for _ in range(count)]
        self.callback(stop, team)
        return team

    def publish(self, count: int, seconds: float) -> None:
        for _ in range(count):
            self.channel.basic_publish("", QUEUE, str(seconds), pika.BasicProperties(type=str(seconds)))


def stop(team: list[SleepingWorker]) -> None:
    for worker in team:
        worker.stopping = True
    for worker in team:
        worker.join()


def port_of(daemon: Any) -> int:
    return int(daemon.settings["proxy.listen"].split(":")[1])


def stop_and_start(_site: Site, old: Any) -> None:
    old.stop()
    old.start()


def sigusr2(site: Site, old: Any) -> None:
    old.signal(signal.SIGUSR2)
    old.wait_log("event=takeover.done")
    site.callback(os.kill, int(re.findall(r"event=takeover.done pid=(\d+)", old.log())[0]), signal.SIGKILL)


def takeover(site: Site, old: Any) -> None:
    site.daemon(old.settings, Successor)


def rolling_update(site: Site, old: Any) -> None:
    """As in Kubernetes: the new replica has an address of its own, and is ready before the old one gets SIGTERM."""
    site.daemon({"proxy.listen": site.spare})
    old.signal(signal.SIGTERM)


def idle_s(restart: Callable[[Site, Any], None]) -> float:
    """One worker has a long job, and eight have a backlog of short ones. Returns the longest pause of those eight."""
    with Site() as site:
        old = site.daemon({"shutdown.takeover_socket": site.folder / "takeover.sock"})
        ports = port_of(old), int(site.spare.split(":")[1])
        site.publish(1, LONG_S)
        slow, = site.workers(1, *ports)
        harness.wait_until(lambda: slow.runs)
        site.publish(4000, SHORT_S)
        team = site.workers(8, *ports)
        time.sleep(3)
        restart(site, old)
        time.sleep(2)
        since = time.monotonic()
        harness.wait_until(lambda: all(worker.runs[-1][0] > since for worker in team))
        stop(team)
        stop([slow])
        return max(worker.longest_idle_s() for worker in team)


def backlog_s(settings: Optional[dict[str, Any]]) -> float:
    """200 jobs of 0.25 s. One worker joins the first replica, and a second later nine join the other."""
    with Site() as site:
        ports = [harness.amqp_port()] * 2 if settings is None else [port_of(site.daemon(settings)) for _ in range(2)]
        site.publish(200, 0.25)
        began = time.monotonic()
        team = site.workers(1, ports[0])
        time.sleep(1)
        team += site.workers(9, ports[1])
        harness.wait_until(lambda: sum(len(worker.runs) for worker in team) >= 200, 120)
        return time.monotonic() - began


def learning_s() -> float:
    """From the start of a second replica until it knows the first one's 1,000 keys."""
    with Site() as site:
        first = site.daemon()
        site.workers(1, port_of(first))  # the proxy hears reports from its first worker on
        harness.wait_until(lambda: first.status()["reports"]["consuming"])
        site.channel.basic_publish(harness.REPORTS_EXCHANGE, "",
                                   json.dumps([{"key": f"p/k{n}", "duration_ms": n + 1} for n in range(1000)]))
        harness.wait_until(lambda: first.status()["predictor"]["learned"] == 1000)
        began = time.monotonic()
        site.daemon().wait_log("event=replicas.summary")
        return time.monotonic() - began


def main() -> None:
    results = {}

    def show(name: str, words: str, values: list[float]) -> None:
        results[name] = values
        print(f"{words:<58}{statistics.median(values):6.2f} s  ({min(values):.2f} to {max(values):.2f}, {len(values)} runs)",
              flush=True)
    for restart in (stop_and_start, sigusr2, takeover, rolling_update):
        show(f"idle_{restart.__name__}_s", f"longest pause of a worker: {restart.__name__}", [idle_s(restart)])
    show("backlog_plain_s", "backlog: plain RabbitMQ", [backlog_s(None) for _ in range(ROUNDS)])
    show("backlog_shared_s", "backlog: two replicas", [backlog_s({}) for _ in range(ROUNDS)])
    show("backlog_unshared_s", "backlog: two replicas, reports.share false", [backlog_s({"reports.share": "false"})])
    show("learning_s", "a new replica knows 1,000 keys", [learning_s() for _ in range(ROUNDS)])
    if "--json" in sys.argv:
        print(json.dumps(results))


main()
