"""How long the commands, the page, a scrape and a reload take, with 20 and 200 queues, and with 10 and 1,000 kinds.

Called by scripts/bench, beside a private RabbitMQ with the management API. The queues are durable classic queues in one vhost.
The sidecar has the file that `harbinger init` writes, in predictive mode. One pika worker with the package consumes all queues.

The first queue has the stated number of kinds, and each other queue has ten. The worker runs a few jobs of each kind and then
stops, so that one job of each kind waits while the answers are timed. A command that needs a queue's name gets the first one.
The page's first view is the requests that it makes before its tables are full, without a browser's time to draw them.

A figure is the median of the rounds. The CPU time is that of the command, the daemon and RabbitMQ together, and says more than
the wall time on a busy machine.
"""
import argparse
import contextlib
import dataclasses
import json
import os
import pathlib
import resource
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple, TextIO

from measure import broker_pid, cpu_us, say  # first: it finds what the tests share
from bench_fleet import LIMIT_S, declared, wait_for_all
import harness
import packaged
import pika
import workers

CLI = harness.BUILD / "src/cli/harbinger"
USUAL_KINDS = 10
MOST_S = {"init": 10.0, "check": 10.0}  # these ask RabbitMQ about each queue
OTHERS_MOST_S = 2.0
WORKER = """
import sys, harbinger_worker
harbinger_worker.instrument()
import pika
connection = pika.BlockingConnection(pika.URLParameters(sys.argv[1]))
for queue in sys.argv[2:]:
    channel = connection.channel()
    channel.basic_qos(prefetch_count=1)
    channel.basic_consume(queue, lambda own, method, _, body: body == b"hold" or own.basic_ack(method.delivery_tag))
while True:
    connection.process_data_events(None)
"""


@dataclasses.dataclass(frozen=True)
class Plan:
    queues: tuple[int, ...] = (20, 200)
    kinds: tuple[int, ...] = (10, 1000)
    jobs_per_kind: int = 5
    rounds: int = 3


QUICK = Plan(queues=(2,), kinds=(12,), jobs_per_kind=2, rounds=1)


class Timing(NamedTuple):
    seconds: float
    cpu_seconds: float


def command(folder: str, *words: str) -> None:
    done = subprocess.run([CLI, *words], cwd=folder, env={"HOME": folder}, capture_output=True, text=True, timeout=LIMIT_S)
    assert done.returncode == 0, f"harbinger {words[0]} has ended with {done.returncode}: {done.stdout[-999:]}{done.stderr}"


def init(folder: str, address: str, names: list[str], file: str) -> None:
    command(folder, "init", "--uri", harness.AMQP, "--management", f"http://127.0.0.1:{harness.management_port()}",
            "--http", address, "--force", "--out", file, *(f"--queue={name}" for name in names))


def first_screen_of_top(folder: str) -> None:
    with subprocess.Popen([CLI, "top"], cwd=folder, stdout=subprocess.PIPE) as top:
        assert top.stdout is not None and top.stdout.readline(), f"harbinger top has ended with {top.wait()}"
        top.kill()


def fetch(daemon: harness.Daemon, *paths: str) -> None:
    for path in paths:
        harness.equal(daemon.http(path, LIMIT_S)[0], 200, f"the status of {path}")


def reload(daemon: harness.Daemon) -> None:
    before = daemon.log().count("event=reloaded")
    daemon.signal(signal.SIGHUP)
    harness.wait_until(lambda: daemon.log().count("event=reloaded") > before, LIMIT_S, "the reload")
    fetch(daemon, "/")


def timed(action: Callable[[], None], daemon: harness.Daemon) -> Timing:
    def cpu_seconds() -> float:
        children = resource.getrusage(resource.RUSAGE_CHILDREN)
        return float(children.ru_utime + children.ru_stime + (cpu_us(daemon.process.pid) + cpu_us(broker_pid())) / 1e6)

    used, started = cpu_seconds(), time.monotonic()
    action()
    return Timing(time.monotonic() - started, cpu_seconds() - used)


@contextlib.contextmanager
def started_worker(names: list[str]) -> Iterator[None]:
    env = {**os.environ, "PYTHONPATH": str(packaged.PACKAGE), "HARBINGER_WORKER_QUEUES": ",".join(names)}
    with subprocess.Popen([sys.executable, "-c", WORKER, harness.AMQP, *names], env=env) as worker:
        try:
            yield
        finally:
            worker.kill()


def publish(kinds: dict[str, int], body: bytes, times: int) -> None:
    """Waits for each confirm, because the worker would get a burst straight from the intake."""
    with harness.connect() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for _ in range(times):
            for queue, count in kinds.items():
                for kind in range(count):
                    channel.basic_publish("", queue, body, pika.BasicProperties(type=f"kind-{kind}"))


def wait_for_room(daemon: harness.Daemon) -> None:
    def has_room() -> bool:
        return all(value > 1 for name, value in daemon.metrics().items() if name.startswith("harbinger_intake_prefetch{"))

    harness.wait_until(has_room, LIMIT_S, "room in the daemon for each queue's jobs")


def wait_until_empty(names: list[str]) -> None:
    with harness.connect() as connection:
        channel = connection.channel()
        harness.wait_until(lambda: not any(harness.ready_count(channel, name) for name in names), LIMIT_S, "empty queues")


def measure(plan: Plan, n_queues: int, n_kinds: int) -> dict[str, Timing]:
    say(f"{n_queues} queues and {n_kinds} kinds")
    names, address = [f"timed-{number}" for number in range(n_queues)], workers.free_address()
    kinds = {name: USUAL_KINDS for name in names} | {names[0]: n_kinds}
    with declared(names), tempfile.TemporaryDirectory() as folder, contextlib.ExitStack() as stack:
        init(folder, address, names, "harbinger.yaml")
        settings = {"mode": "predictive", "http.listen": None, "management.uri": None, "snapshot.path": None}
        daemon = stack.enter_context(harness.Daemon(settings, config=pathlib.Path(folder, "harbinger.yaml"),
                                                    env={"STATE_DIRECTORY": folder}))
        stack.enter_context(started_worker(names))
        wait_for_all(daemon, "harbinger_work_consumers", n_queues)
        wait_for_room(daemon)
        publish(kinds, b"run", plan.jobs_per_kind)
        wait_until_empty([f"harbinger.work.{name}" for name in names])
        publish(kinds, b"hold", 1)
        wait_until_empty(names)
        first = f"queue={names[0]}"
        actions: dict[str, Callable[[], None]] = {
            "init": lambda: init(folder, address, names, "again.yaml"),
            "check": lambda: command(folder, "check"),
            "gain": lambda: command(folder, "gain"),
            "jobs": lambda: command(folder, "jobs"),
            "keys": lambda: command(folder, "keys", f"--{first}"),
            "top": lambda: first_screen_of_top(folder),
            "the page's first view": lambda: fetch(daemon, "/", f"/overview?{first}", f"/keys?limit=200&{first}",
                                                   f"/waits?{first}", "/gain?max_age_ms=60000"),
            "a scrape": lambda: fetch(daemon, "/metrics"),
            "a reload": lambda: reload(daemon),
        }
        rounds = [{name: timed(action, daemon) for name, action in actions.items()} for _ in range(plan.rounds)]
    return {name: Timing(statistics.median(one[name].seconds for one in rounds),
                         statistics.median(one[name].cpu_seconds for one in rounds)) for name in actions}


def report(measured: dict[str, dict[str, Timing]], out: TextIO) -> dict[str, Any]:
    print(f"\nseconds (CPU seconds), at a load average of {os.getloadavg()[0]:.1f}", file=out)
    print(f"{'queues/kinds':<24}" + "".join(f"{size:>16}" for size in measured) + "  target", file=out)
    targets = []
    for name in next(iter(measured.values())):
        row, most = [by_name[name] for by_name in measured.values()], MOST_S.get(name, OTHERS_MOST_S)
        longest = max(timing.seconds for timing in row)
        targets.append({"what": name, "value": round(longest, 2), "wanted": f"<= {most:g}", "met": longest <= most})
        print(f"  {name:<22}" + "".join(f"{timing.seconds:.2f} ({timing.cpu_seconds:.2f})".rjust(16) for timing in row)
              + f"  <= {most:<3g}{'met' if longest <= most else 'NOT MET'}", file=out)
    return {"sizes": {size: {name: timing._asdict() for name, timing in by_name.items()} for size, by_name in measured.items()},
            "targets": targets}


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/bench commands", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--json", action="store_true", help="print one object with the numbers as the last line")
    parser.add_argument("--quick", action="store_true", help="use two queues once, to see that the benchmark works")
    arguments = parser.parse_args()
    plan = QUICK if arguments.quick else Plan()
    measured = {f"{queues}/{kinds}": measure(plan, queues, kinds) for queues in plan.queues for kinds in plan.kinds}
    results = report(measured, sys.stderr if arguments.json else sys.stdout)
    if arguments.json:
        print(json.dumps(results))


if __name__ == "__main__":
    main()
