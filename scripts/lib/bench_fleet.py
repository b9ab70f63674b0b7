"""What a sidecar with many queues and workers costs RabbitMQ, beside plain RabbitMQ and its shovel with the same workers.

bench_queues.py calls it. The queues are durable classic queues in one vhost. Each worker is an amqplib connection that consumes
one queue with a prefetch of 1, and has Harbinger's package behind the sidecar. The daemon has the settings that `harbinger
init` writes, in predictive mode. The shovel is the cost of a bare hop: each queue has one, which publishes each job to a second
queue and acks it on the confirm. The variants run one after the other, so that each has RabbitMQ to itself.

The idle figures are taken once the workers have had nothing to do for a while. A busy round then publishes persistent jobs of
256 bytes to all queues in turn. Each takes half a second, and two are unfinished for each worker, so a queue has the same load
in both fleets. A second busy round has a producer that asks for confirms. A flood has empty jobs, 1,000 of them unfinished:
there the small fleet's queues are deeper, and RabbitMQ handles their jobs in larger batches. A result is the median of
the rounds.
"""
import contextlib
import dataclasses
import json
import os
import pathlib
import statistics
import subprocess
import tempfile
import time
from collections.abc import Iterator
from typing import Any, NamedTuple, TextIO

from measure import broker_pid, cpu_us, rabbitmq_use, say  # first: it finds what the tests share
import harness

ROOT = pathlib.Path(__file__).resolve().parents[2]
VARIANTS = PLAIN, SHOVEL, SIDECAR = "plain", "shovel", "sidecar"
PREFIX, SHOVELLED = "fleet-", "shovelled."
WINDOW = 1000
LIMIT_S = 120
REPORTS_S = 0.5  # a worker sends its last reports within this time

Figures = dict[str, float]


@dataclasses.dataclass(frozen=True)
class Plan:
    sizes: tuple[tuple[int, int], ...] = ((20, 50), (200, 500))  # queues and workers
    settle_s: float = 25
    idle_s: float = 40
    job_ms: int = 500
    jobs_per_worker: int = 24  # in a busy round
    flood: int = 20000  # jobs
    rounds: int = 3


class Load(NamedTuple):
    jobs: int
    window: int
    job_ms: int
    confirms: bool = False


QUICK = Plan(sizes=((2, 3), (4, 6)), settle_s=0.1, idle_s=0.2, job_ms=10, jobs_per_worker=10, flood=200, rounds=1)

TITLES = {
    "idle_cpu_percent": "RabbitMQ's CPU while idle, % of a core",
    "connections": "connections while idle",
    "channels": "channels while idle",
    "mib": "RabbitMQ's memory while idle, MiB",
    "us_per_job": "RabbitMQ's CPU for each job, us",
    "confirmed_us_per_job": "the same if the producer has confirms",
    "jobs_per_s": "jobs/s",
    "flood_us_per_job": "in a flood: RabbitMQ's CPU for each job, us",
    "flood_jobs_per_s": "in a flood: jobs/s",
    "daemon_mib": "daemon's memory while idle, MiB",
    "daemon_idle_cpu_percent": "daemon's CPU while idle, % of a core",
    "daemon_us_per_job": "daemon's CPU for each job, us",
}


@contextlib.contextmanager
def declared(names: list[str]) -> Iterator[None]:
    with harness.connect() as connection:
        channel = connection.channel()
        for name in names:
            channel.queue_declare(name, durable=True)
    yield
    with harness.connect() as connection:
        channel = connection.channel()
        for name in names:
            for own in "", SHOVELLED, "harbinger.work.", "harbinger.reports.":
                channel.queue_delete(own + name)
            channel.exchange_delete(f"harbinger.back.{name}")


def wait_for_all(daemon: harness.Daemon, metric: str, wanted: float) -> None:
    deadline = time.monotonic() + LIMIT_S
    while (found := sum(value for name, value in daemon.metrics().items() if name.startswith(metric + "{"))) != wanted:
        assert time.monotonic() < deadline, f"{metric} is {found} instead of {wanted} after {LIMIT_S} s"
        time.sleep(0.5)


@contextlib.contextmanager
def started_daemon(names: list[str]) -> Iterator[harness.Daemon]:
    with tempfile.TemporaryDirectory() as folder:
        config = pathlib.Path(folder, "harbinger.yaml")
        config.write_text(f"queues: {json.dumps([{'name': name} for name in names])}\n", encoding="utf-8")
        settings = {"backend": "sidecar", "snapshot.path": "auto"}
        with harness.Daemon(settings, config=config, env={"STATE_DIRECTORY": folder}) as daemon:
            harness.wait_until(lambda: all(queue["ready"] for queue in daemon.status()["queues"]), LIMIT_S, "all queues")
            yield daemon


@contextlib.contextmanager
def started_shovels(names: list[str]) -> Iterator[None]:
    def set_shovel(name: str) -> str:
        definition = json.dumps({"src-uri": harness.AMQP, "src-queue": name, "dest-uri": harness.AMQP,
                                 "dest-queue": SHOVELLED + name, "ack-mode": "on-confirm"})
        return f'ok = rabbit_runtime_parameters:parse_set(<<"/">>, <<"shovel">>, <<"{name}">>, {json.dumps(definition)}, none).'

    with harness.connect() as connection:
        channel = connection.channel()
        for name in names:
            channel.queue_declare(SHOVELLED + name, durable=True)
            harness.evaluate(set_shovel(name))
        harness.wait_until(lambda: all(channel.queue_declare(name, passive=True).method.consumer_count for name in names),
                           LIMIT_S, "all shovels")
    yield
    for name in names:
        harness.evaluate(f'ok = rabbit_runtime_parameters:clear(<<"/">>, <<"shovel">>, <<"{name}">>, <<"bench">>).')


@contextlib.contextmanager
def started_workers(names: list[str], workers: int, variant: str) -> Iterator["subprocess.Popen[str]"]:
    modules = harness.node_modules("deploy/examples/node", "node") / "node_modules"
    package = ["--require", str(ROOT / "deploy/clients/node/register.js")] if variant == SIDECAR else []
    command = [harness.nodejs(), *package, str(ROOT / "scripts/lib/bench_fleet_workers.js"), harness.AMQP, PREFIX,
               SHOVELLED + PREFIX if variant == SHOVEL else PREFIX, str(len(names)), str(workers)]
    env = {**os.environ, "NODE_PATH": str(modules), "HARBINGER_WORKER_QUEUES": ",".join(names)}
    with subprocess.Popen(command, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        try:
            answer(process)
            yield process
        finally:
            process.kill()


def answer(process: "subprocess.Popen[str]") -> str:
    assert process.stdout is not None
    line = process.stdout.readline()
    assert line, f"the workers have ended with {process.wait()}"
    return line


def measure_idle(plan: Plan, daemon: harness.Daemon | None) -> Figures:
    time.sleep(plan.settle_s)
    pids = {"idle_cpu_percent": broker_pid(), **({"daemon_idle_cpu_percent": daemon.process.pid} if daemon else {})}
    before, started = {name: cpu_us(pid) for name, pid in pids.items()}, time.monotonic()
    time.sleep(plan.idle_s)
    figures = {name: (cpu_us(pid) - before[name]) / (time.monotonic() - started) / 1e4 for name, pid in pids.items()}
    return {**figures, **rabbitmq_use(), **({"daemon_mib": daemon.memory_kib() / 1024} if daemon else {})}


def run_round(load: Load, workers: "subprocess.Popen[str]", daemon: harness.Daemon | None) -> Figures:
    pids = {"us_per_job": broker_pid(), **({"daemon_us_per_job": daemon.process.pid} if daemon else {})}
    before = {name: cpu_us(pid) for name, pid in pids.items()}
    print(*map(int, load), file=workers.stdin, flush=True)
    seconds = float(answer(workers))
    time.sleep(REPORTS_S)
    return {"jobs_per_s": load.jobs / seconds, **{name: (cpu_us(pid) - before[name]) / load.jobs for name, pid in pids.items()}}


def measure(plan: Plan, variant: str, queues: int, n_workers: int) -> Figures:
    say(f"{variant}: {queues} queues and {n_workers} workers")
    names = [f"{PREFIX}{number}" for number in range(queues)]
    with declared(names), contextlib.ExitStack() as stack:
        daemon = stack.enter_context(started_daemon(names)) if variant == SIDECAR else None
        if variant == SHOVEL:
            stack.enter_context(started_shovels(names))
        workers = stack.enter_context(started_workers(names, n_workers, variant))
        if daemon:
            wait_for_all(daemon, "harbinger_work_consumers", n_workers)
        figures = measure_idle(plan, daemon)
        flood, busy = Load(plan.flood, WINDOW, 0), Load(plan.jobs_per_worker * n_workers, 2 * n_workers, plan.job_ms)
        loads = {"flood_": flood, "": busy, "confirmed_": busy._replace(confirms=True)}
        run_round(flood, workers, daemon)  # only warms up
        rounds = [{prefix + name: value for prefix, load in loads.items()
                   for name, value in run_round(load, workers, daemon).items()} for _ in range(plan.rounds)]
        if daemon:  # jobs that went straight to the workers would cost less
            published = sum(value for name, value in daemon.metrics().items()
                            if name.startswith("harbinger_work_published_total"))
            figures["forwarded_share"] = published / (flood.jobs + sum(load.jobs for load in loads.values()) * plan.rounds)
    return figures | {name: statistics.median(one[name] for one in rounds) for name in rounds[0]}


def targets(small: dict[str, Figures], large: dict[str, Figures]) -> list[dict[str, Any]]:
    def to_shovel(figure: str) -> float:
        return max(fleet[SIDECAR][figure] / fleet[SHOVEL][figure] for fleet in (small, large))

    own, plain = large[SIDECAR], large[PLAIN]
    limits = [("RabbitMQ's idle CPU above plain, points", own["idle_cpu_percent"] - plain["idle_cpu_percent"], 5),
              ("idle connections above plain", own["connections"] - plain["connections"], 10),
              ("RabbitMQ's idle memory to plain's", own["mib"] / plain["mib"], 2),
              ("RabbitMQ's CPU for each job, large to small fleet", own["us_per_job"] / small[SIDECAR]["us_per_job"], 1.25),
              ("RabbitMQ's CPU for each job to the shovel's", to_shovel("us_per_job"), 1.15),
              ("the same if the producer has confirms", to_shovel("confirmed_us_per_job"), 1.15),
              ("daemon's idle memory, MiB", own["daemon_mib"], 64),
              ("jobs that bypassed the sidecar, %", 100 * (1 - own["forwarded_share"]), 1)]
    return [{"what": what, "value": round(value, 2), "wanted": f"<= {most}", "met": value <= most}
            for what, value, most in limits]


def run(plan: Plan, out: TextIO) -> dict[str, Any]:
    measured = {size: {variant: measure(plan, variant, *size) for variant in VARIANTS} for size in plan.sizes}
    columns = [figures for by_variant in measured.values() for figures in by_variant.values()]
    print(f"\n{'queues/workers':<46}" + "".join(f"{f'{queues}/{workers}':>30}" for queues, workers in plan.sizes), file=out)
    print(" " * 46 + "".join(f"{variant:>10}" for variant in VARIANTS) * len(plan.sizes), file=out)
    for name, title in TITLES.items():
        print(f"  {title:<44}" + "".join(f"{one[name]:>10,.1f}" if name in one else " " * 10 for one in columns), file=out)
    return {"plan": dataclasses.asdict(plan),
            "queues": {queues: {variant: {name: round(value, 2) for name, value in figures.items()}
                                for variant, figures in by_variant.items()} for (queues, _), by_variant in measured.items()},
            "targets": targets(measured[plan.sizes[0]], measured[plan.sizes[-1]])}
