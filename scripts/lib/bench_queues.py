"""What one daemon costs with many queues and workers, and how that grows from 20 to 200 queues.

Called by scripts/bench, beside a private RabbitMQ. bench_fleet.py measures the sidecar, and this file the proxy.

The proxy's queues are durable classic queues in 5 vhosts. Each has 10 worker
connections with prefetch 1. The daemon lists the queues by name, writes snapshots, and has its default settings otherwise.
A second set of queues has the same workers on plain RabbitMQ, so that both variants can run in turn.

A run publishes persistent messages of 256 bytes to some of the queues in turn, with at most 1,000 in flight in total. The other
queues and their workers stay idle. All clients are in C (tests/lib/crowd.c). A result is the median of the rounds, and a ratio
is the median of each round's ratio.

With --against, this build and another one each serve 50 queues in vhosts of their own, and take turns: first as proxies, and then
as sidecars. Only the daemons' CPU time is compared.

That comparison has 9 rounds, and ten queues share each reports exchange.
"""
# scripts/bench queues --only proxy gives these figures on RabbitMQ 3.10 and two AMD EPYC cores. A queue keeps more memory after a
# deep backlog or thousands of keys.
#
#                                                            20 queues   200 queues
#   daemon's memory after all queues have had jobs, MiB      32          161
#   daemon's open files                                      439         4,229
#   daemon's idle CPU, % of a core                           0.09        0.72
#   throughput of many busy queues, against plain RabbitMQ   1.49x       1.64x
import argparse
import contextlib
import dataclasses
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from typing import Any, TextIO

from measure import broker_pid, cpu_us, median_ratio, rabbitmq_use, say, spread  # first: it finds what the tests share
import bench_fleet
import harness
import workers

PLAIN, PROXY, SIDECAR = "plain", "proxy", "sidecar"  # the variants, and the prefixes of their queues' names
WINDOW = 1000  # messages in flight
LIMIT_S = 120
REPORTS_S = 0.25  # a worker sends its last reports within this time

Figures = dict[str, float]
Rounds = dict[str, dict[int, list[Figures]]]  # by variant and by the number of busy queues


@dataclasses.dataclass(frozen=True)
class Plan:
    sizes: tuple[int, int] = (20, 200)  # queues
    vhosts: int = 5
    vhost_prefix: str = "crowd"
    workers: int = 10  # for each queue
    busy: int = 50  # queues, or all of them if there are fewer
    messages: int = 10000  # in a run
    rounds: int = 5
    idle_s: float = 5


COMPARED = Plan(messages=5000, rounds=9)
QUICK = Plan(sizes=(4, 12), vhosts=2, workers=2, busy=6, messages=600, rounds=1, idle_s=0.2)

FOOTPRINT = {
    "start_s": "time until all queues are ready, s",
    "start_cpu_ms": "daemon's CPU until then, ms",
    "connect_s": "time to connect all workers, s",
    "plain_connect_s": "  on plain RabbitMQ",
    "bare_mib": "daemon's memory without workers, MiB",
    "idle_mib": "  with idle workers",
    "used_mib": "  after all queues have had jobs",
    "open_files": "daemon's open files",
    "idle_cpu_percent": "daemon's idle CPU, % of a core",
    "metrics_kib": "size of /metrics, KiB",
    "metrics_cpu_ms": "daemon's CPU for /metrics, ms",
    "metrics_ms": "time to fetch /metrics, ms",
    "stop_s": "time to stop, s",
    "rabbitmq_connections": "RabbitMQ's connections for the daemon itself",
    "rabbitmq_channels": "RabbitMQ's channels for the daemon itself",
    "rabbitmq_mib": "RabbitMQ's memory for the daemon and its workers, MiB",
    "plain_rabbitmq_mib": "  for the workers on plain RabbitMQ",
    "rabbitmq_idle_cpu_percent": "RabbitMQ's idle CPU, % of a core",
    "plain_rabbitmq_idle_cpu_percent": "  before the daemon starts",
}
RUN = {"per_s": "messages/s", "daemon_us": "daemon", "rabbitmq_us": "RabbitMQ", "clients_us": "clients"}


class Crowd:
    """The workers and publishers of one variant. The constructor returns when all workers consume."""

    def __init__(self, plan: Plan, variant: str, size: int, uri: str, stack: contextlib.ExitStack) -> None:
        command = [harness.BUILD / "tests/lib/crowd", harness.AMQP, uri, plan.vhost_prefix, variant, plan.vhosts, size,
                   plan.workers]
        self.reports = variant == SIDECAR
        if self.reports:
            command.append(f"harbinger.work.{variant}")
        self.process = stack.enter_context(
            subprocess.Popen(list(map(str, command)), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True))
        stack.callback(self.process.kill)
        self.connect_s = self._answer()["seconds"]

    def _answer(self) -> Figures:
        assert self.process.stdout is not None
        line = self.process.stdout.readline()
        assert line, f"crowd: exit code {self.process.wait()}"
        return dict(json.loads(line))

    def run(self, busy: int, count: int, daemon_pid: int) -> Figures:
        daemon, rabbitmq = cpu_us(daemon_pid), cpu_us(broker_pid())
        print(busy, count, WINDOW, file=self.process.stdin, flush=True)
        answer = self._answer()
        if self.reports:
            time.sleep(REPORTS_S)
        return {"per_s": count / answer["seconds"], "clients_us": 1e6 * answer["cpu_seconds"] / count,
                "daemon_us": (cpu_us(daemon_pid) - daemon) / count, "rabbitmq_us": (cpu_us(broker_pid()) - rabbitmq) / count}

    def close(self) -> None:
        self.process.communicate(timeout=LIMIT_S)
        harness.equal(self.process.returncode, 0, "the exit code of crowd")


# ---- RabbitMQ ----

def vhost_of(plan: Plan, queue: int) -> str:
    return f"{plan.vhost_prefix}-{queue % plan.vhosts}"


def declare_queues(plan: Plan, size: int, variants: tuple[str, ...] = (PLAIN, PROXY)) -> None:
    for first in range(plan.vhosts):
        vhost = vhost_of(plan, first)
        harness.evaluate(f'rabbit_vhost:add(<<"{vhost}">>, <<"bench">>), rabbit_auth_backend_internal:set_permissions('
                         f'<<"guest">>, <<"{vhost}">>, <<".*">>, <<".*">>, <<".*">>, <<"bench">>).')
        with harness.connect(virtual_host=vhost) as connection:
            channel = connection.channel()
            for number in range(first, size, plan.vhosts):
                for variant in variants:
                    channel.queue_declare(f"{variant}-{number}", durable=True)


def delete_vhosts(plan: Plan) -> None:
    for first in range(plan.vhosts):
        harness.evaluate(f'rabbit_vhost:delete(<<"{vhost_of(plan, first)}">>, <<"bench">>).')


def idle_cpu_percent(plan: Plan, *pids: int) -> list[float]:
    time.sleep(plan.idle_s / 2)  # lets the work of connecting end
    before, started = [cpu_us(pid) for pid in pids], time.monotonic()
    time.sleep(plan.idle_s)
    return [(cpu_us(pid) - used) / (time.monotonic() - started) / 1e4 for pid, used in zip(pids, before)]


# ---- the daemon ----

class Daemon(harness.Daemon):
    """The daemon of any build."""

    def __init__(self, program: pathlib.Path, settings: dict[str, str], **options: Any) -> None:
        self.program = program
        super().__init__(settings, **options)

    def arguments(self) -> list[str]:
        return [str(self.program), *super().arguments()[1:]]


def total(daemon: harness.Daemon, metric: str) -> float:
    return float(sum(value for name, value in daemon.metrics().items() if name.startswith(metric)))


def wait_for_all(daemon: harness.Daemon, **wanted: object) -> None:
    def lagging() -> list[Any]:
        return [queue for queue in daemon.status()["queues"] if not wanted.items() <= queue.items()]

    deadline = time.monotonic() + LIMIT_S
    while lagging():
        assert time.monotonic() < deadline, f"not {wanted} within {LIMIT_S} s: {lagging()[:3]}"
        time.sleep(0.25)  # frequent requests would show in the daemon's CPU time


@contextlib.contextmanager
def started_daemon(plan: Plan, size: int, figures: Figures, variant: str = PROXY,
                   program: pathlib.Path = harness.DAEMON) -> Iterator[harness.Daemon]:
    with tempfile.TemporaryDirectory() as folder:
        config = pathlib.Path(folder, "harbinger.yaml")
        entries = [{"name": f"{variant}-{number}", "vhost": vhost_of(plan, number)} for number in range(size)]
        config.write_text(f"queues: {json.dumps(entries)}\n", encoding="utf-8")
        settings = {"backend": variant, "snapshot.path": "auto"}
        if variant == PROXY:
            settings |= {"proxy.listen": workers.free_address(), "rpc.listen": ""}  # the other build may be 0.7.0, which opens it
        started = time.monotonic()
        with Daemon(program, settings, config=config, env={"STATE_DIRECTORY": folder}) as daemon:
            wait_for_all(daemon, ready=True)
            figures.update(start_s=time.monotonic() - started, start_cpu_ms=cpu_us(daemon.process.pid) / 1000,
                           bare_mib=daemon.memory_kib() / 1024)
            yield daemon
            started = time.monotonic()
            harness.equal(daemon.stop(LIMIT_S), 0, "the daemon's exit code")
            figures["stop_s"] = time.monotonic() - started


def scrape(plan: Plan, daemon: harness.Daemon) -> Figures:
    cpu, times = cpu_us(daemon.process.pid), []
    for _ in range(plan.rounds):
        started = time.monotonic()
        status, text = daemon.http("/metrics")
        times.append(1000 * (time.monotonic() - started))
        harness.equal(status, 200, "the status of /metrics")
    return {"metrics_kib": len(text) / 1024, "metrics_ms": spread(times)[0],
            "metrics_cpu_ms": (cpu_us(daemon.process.pid) - cpu) / 1000 / plan.rounds}


# ---- measuring ----

def run_rounds(plan: Plan, size: int, crowds: dict[str, Crowd], daemon: harness.Daemon) -> Rounds:
    """The warm-up uses every queue and every worker."""
    for crowd in crowds.values():
        crowd.run(size, plan.messages, daemon.process.pid)
    rounds: Rounds = {variant: {1: [], min(plan.busy, size): []} for variant in crowds}
    for number in range(plan.rounds):
        say(f"{size} queues: round {number + 1} of {plan.rounds}")
        for variant, crowd in crowds.items():
            for busy in sorted(rounds[variant], reverse=number % 2 == 1):
                rounds[variant][busy].append(crowd.run(busy, plan.messages, daemon.process.pid))
    # A queue that the proxy passes through to RabbitMQ would deliver its jobs too, but at another cost.
    wait_for_all(daemon, passed_through=False)
    delivered = total(daemon, "harbinger_proxy_delivered_total")
    harness.equal(delivered, plan.messages * (1 + 2 * plan.rounds), "jobs that Harbinger delivered")
    return rounds


def measure(plan: Plan, size: int) -> tuple[Figures, Rounds]:
    say(f"{size} queues: connecting {size * plan.workers} workers for each variant")
    declare_queues(plan, size)
    with contextlib.ExitStack() as stack:
        empty = rabbitmq_use()
        plain = Crowd(plan, PLAIN, size, harness.AMQP, stack)
        figures = {"plain_connect_s": plain.connect_s, "plain_rabbitmq_idle_cpu_percent": idle_cpu_percent(plan, broker_pid())[0]}
        before = rabbitmq_use()
        daemon = stack.enter_context(started_daemon(plan, size, figures))
        proxy = Crowd(plan, PROXY, size, f"amqp://guest:guest@{daemon.settings['proxy.listen']}", stack)
        wait_for_all(daemon, passed_through=False, consumers=plan.workers)
        idle = idle_cpu_percent(plan, daemon.process.pid, broker_pid())
        figures.update(idle_cpu_percent=idle[0], rabbitmq_idle_cpu_percent=idle[1])
        after, clients = rabbitmq_use(), size * plan.workers + plan.vhosts
        figures.update(connect_s=proxy.connect_s, idle_mib=daemon.memory_kib() / 1024,
                       open_files=len(os.listdir(f"/proc/{daemon.process.pid}/fd")),
                       plain_rabbitmq_mib=before["mib"] - empty["mib"], rabbitmq_mib=after["mib"] - before["mib"],
                       rabbitmq_channels=after["channels"] - before["channels"] - clients,
                       rabbitmq_connections=after["connections"] - before["connections"] - clients)
        rounds = run_rounds(plan, size, {PLAIN: plain, PROXY: proxy}, daemon)
        figures.update(scrape(plan, daemon), used_mib=daemon.memory_kib() / 1024)
        plain.close()
        proxy.close()
    return figures, rounds


def measure_start(plan: Plan) -> dict[str, Any]:
    """Only the first start with the larger number of queues."""
    size = plan.sizes[-1]
    figures: Figures = {}
    declare_queues(plan, size)
    before = cpu_us(broker_pid())
    with started_daemon(plan, size, figures):
        rabbitmq_ms = (cpu_us(broker_pid()) - before) / 1000
    return {**start_target(size, figures), "daemon_cpu_ms": round(figures["start_cpu_ms"]), "rabbitmq_cpu_ms": round(rabbitmq_ms)}


# ---- comparing two builds ----

@contextlib.contextmanager
def warm_daemon(plan: Plan, variant: str, program: pathlib.Path) -> Iterator[tuple[harness.Daemon, Crowd]]:
    with started_daemon(plan, plan.busy, {}, variant, program) as daemon, contextlib.ExitStack() as stack:
        uri = f"amqp://guest:guest@{daemon.settings['proxy.listen']}" if variant == PROXY else harness.AMQP
        crowd = Crowd(plan, variant, plan.busy, uri, stack)
        if variant == PROXY:
            wait_for_all(daemon, passed_through=False, consumers=plan.workers)
        crowd.run(plan.busy, plan.messages, daemon.process.pid)
        yield daemon, crowd
        crowd.close()


def run_in_turn(plan: Plan, variant: str, programs: dict[str, pathlib.Path]) -> Rounds:
    """The result is by build instead of by variant."""
    rounds: Rounds = {build: {1: [], plan.busy: []} for build in programs}
    with contextlib.ExitStack() as stack:
        sides = {build: stack.enter_context(warm_daemon(dataclasses.replace(plan, vhost_prefix=build), variant, program))
                 for build, program in programs.items()}
        for number in range(plan.rounds):
            say(f"{variant}: round {number + 1} of {plan.rounds}")
            for busy in 1, plan.busy:
                for build in sorted(sides, reverse=number % 2 == 1):
                    daemon, crowd = sides[build]
                    rounds[build][busy].append(crowd.run(busy, plan.messages, daemon.process.pid))
        metric = "harbinger_proxy_delivered_total" if variant == PROXY else "harbinger_work_published_total"
        for build, (daemon, _) in sides.items():
            harness.equal(total(daemon, metric), plan.messages * (1 + 2 * plan.rounds), f"{metric} ({build} build)")
    return rounds


def compare(plan: Plan, other: pathlib.Path, out: TextIO) -> dict[str, Any]:
    programs = {"this": harness.DAEMON, "other": other}
    for build in programs:
        declare_queues(dataclasses.replace(plan, vhost_prefix=build), plan.busy, (PROXY, SIDECAR))
    measured = {variant: run_in_turn(plan, variant, programs) for variant in (PROXY, SIDECAR)}
    for build in programs:
        delete_vhosts(dataclasses.replace(plan, vhost_prefix=build))
    results: dict[str, Any] = {"load_average": round(os.getloadavg()[0], 1), "targets": []}
    print(f"\ndaemon's CPU us/message, at a load average of {results['load_average']}", file=out)
    print(f"{'':<20}{'this build':<24}{'the other':<24}ratio", file=out)
    for variant, rounds in measured.items():
        for busy in 1, plan.busy:
            used = {build: [run["daemon_us"] for run in rounds[build][busy]] for build in programs}
            spreads = {build: spread(values, 1) for build, values in used.items()}
            what, ratio = f"{variant}, {busy} busy", round(median_ratio(used["this"], used["other"]), 2)
            results["targets"].append({"what": what, "value": ratio, "wanted": "<= 1", "met": ratio <= 1, **spreads})
            print(f"  {what:<18}" + "".join("{} [{}-{}]".format(*numbers).ljust(24) for numbers in spreads.values())
                  + f"{ratio:<6}{'met' if ratio <= 1 else 'NOT MET'}", file=out)
    return results


# ---- reporting ----

def rates(runs: list[Figures]) -> list[float]:
    return [run["per_s"] for run in runs]


def busy_ratio(runs: dict[int, list[Figures]]) -> float:
    return float(round(median_ratio(rates(runs[max(runs)]), rates(runs[1])), 2))


def start_target(size: int, figures: Figures) -> dict[str, Any]:
    seconds = round(figures["start_s"], 2)
    return {"what": f"seconds until {size} queues are ready", "value": seconds, "wanted": "<= 5", "met": seconds <= 5}


def targets(size: int, figures: Figures, rounds: Rounds) -> list[dict[str, Any]]:
    """An idle queue is charged with its share of the whole process, including its workers' connections."""
    memory = round(max(figures["idle_mib"], figures["used_mib"]) / size, 2)
    ratio = busy_ratio(rounds[PROXY])
    return [{"what": "daemon's MiB for each idle queue", "value": memory, "wanted": "<= 1", "met": memory <= 1},
            {"what": f"message rate of {max(rounds[PROXY])} busy queues to that of one", "value": ratio, "wanted": ">= 0.8",
             "met": ratio >= 0.8},
            start_target(size, figures)]


def report_rounds(size: int, rounds: Rounds, out: TextIO) -> dict[str, Any]:
    print(f"\n{f'{size} queues':<20}{RUN['per_s']:<26}" + "".join(f"{title:>10}" for title in list(RUN.values())[1:]),
          " CPU us/message", file=out)
    results: dict[str, Any] = {}
    for variant, by_busy in rounds.items():
        results[variant] = {"busy_ratio": busy_ratio(by_busy)}
        for busy, runs in by_busy.items():
            numbers = {name: spread([run[name] for run in runs], 1) for name in RUN}
            results[variant][f"busy_{busy}"] = {name: dict(zip(("median", "low", "high"), n)) for name, n in numbers.items()}
            print(f"  {f'{variant}, {busy} busy':<18}{'{:,.0f} [{:,.0f}-{:,.0f}]'.format(*numbers['per_s']):<26}"
                  + "".join(f"{numbers[name][0]:>10.1f}" for name in list(RUN)[1:]), file=out)
        print(f"  {variant}, {max(by_busy)} busy to 1 busy: {busy_ratio(by_busy)}", file=out)
    busy = max(rounds[PROXY])
    results["proxy_to_plain"] = round(median_ratio(rates(rounds[PROXY][busy]), rates(rounds[PLAIN][busy])), 2)
    print(f"  proxy to plain, {busy} busy: {results['proxy_to_plain']}", file=out)
    return results


def report(plan: Plan, measured: dict[int, tuple[Figures, Rounds]], out: TextIO) -> dict[str, Any]:
    results: dict[str, Any] = {"plan": dataclasses.asdict(plan), "load_average": round(os.getloadavg()[0], 1), "queues": {}}
    print(f"\n{'queues':<58}" + "".join(f"{size:>10}" for size in measured), file=out)
    for name, title in FOOTPRINT.items():
        print(f"  {title:<56}" + "".join(f"{figures[name]:>10,.2f}" for figures, _ in measured.values()), file=out)
    for size, (figures, rounds) in measured.items():
        results["queues"][size] = {**{name: round(figures[name], 2) for name in FOOTPRINT}, **report_rounds(size, rounds, out)}
    results["targets"] = targets(max(measured), *measured[max(measured)])
    print_targets(PROXY, results["targets"], out)
    return results


def print_targets(variant: str, all_targets: list[dict[str, Any]], out: TextIO) -> None:
    print(f"\nthe {variant}'s targets, at a load average of {os.getloadavg()[0]:.1f}", file=out)
    for target in all_targets:
        verdict = "met" if target["met"] else "NOT MET"
        print(f"  {target['what']:<56}{target['value']:>10}  {target['wanted']:<8}{verdict}", file=out)


def measure_both(plan: Plan, only: str | None, out: TextIO) -> dict[str, Any]:
    """The sidecar comes first, because RabbitMQ keeps some of the memory of the proxy's 4,000 connections."""
    results: dict[str, Any] = {}
    if only != PROXY:
        results[SIDECAR] = bench_fleet.run(bench_fleet.QUICK if plan is QUICK else bench_fleet.Plan(), out)
        print_targets(SIDECAR, results[SIDECAR]["targets"], out)
    if only != SIDECAR:
        results |= report(plan, {size: measure(plan, size) for size in plan.sizes}, out)
        if plan is QUICK:  # a test runs it, on a node that other tests use too
            delete_vhosts(plan)
    return results


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/bench queues", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--json", action="store_true", help="print one object with the numbers as the last line")
    parser.add_argument("--quick", action="store_true", help="use few queues and messages, to see that the benchmark works")
    parser.add_argument("--only", choices=(SIDECAR, PROXY), help="measure only that backend")
    parser.add_argument("--start", action="store_true", help="measure only the time until all queues are ready")
    parser.add_argument("--against", type=pathlib.Path, metavar="HARBINGERD",
                        help="compare only the CPU time per message with that of another release build, for both backends")
    arguments = parser.parse_args()
    if arguments.against and not arguments.against.is_file():
        parser.error(f"--against: {arguments.against} is not a file")
    plan = QUICK if arguments.quick else COMPARED if arguments.against else Plan()
    if arguments.start:
        print(json.dumps(measure_start(plan)))
        return
    out = sys.stderr if arguments.json else sys.stdout
    if arguments.against:
        results = compare(plan, arguments.against.resolve(), out)
    else:
        results = measure_both(plan, arguments.only, out)
    if arguments.json:
        print(json.dumps(results))


if __name__ == "__main__":
    main()
