"""Celery applications of several shapes behind the sidecar, each beside the same application on plain RabbitMQ.

Called by scripts/bench, beside a private RabbitMQ. Each application has a vhost and one worker with four processes or threads,
and otherwise Celery's defaults. Its tasks sleep, so all applications of a seed play at the same time. The daemon learns the kinds
in shadow mode first. A slower link affects only the worker, in both arms, and begins after that warm-up.

A timetable has a rush at 1.6 times the worker's capacity, and then as long at half of it. A task's latency runs from its publish,
or its ETA, to its end. A workflow's runs from its first publish to its last end. Throughput is the work that is done between a
sixth and two thirds of the timetable, while tasks wait in both arms.

Behind the sidecar, the worker's package chooses the prefetch, and the plain worker keeps Celery's fixed one. So a change
includes the effect of that prefetch, which --shadow measures by itself.
"""
import argparse
import contextlib
import dataclasses
import json
import os
import pathlib
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from typing import Any, Optional

from measure import say  # first: it finds what the tests share
import harness
from bench_apps_shapes import PROCESSES, SHAPES, Flow, plan
from proxy import Proxy

HERE = pathlib.Path(__file__).resolve().parent
MODULE = "harbinger_celery.use_work_queue(application.app, queue={queues!r})"
MOST_LATENCY, HALF, MOST_ERROR = 0.0, -50.0, 15.0
HEADER = f"""\
{'':<42}{'tasks':^26}{'workflows':^26}{'through-':>9}{'gain says':^20}
{'shape':<42}{'plain, s':>9}{'change':>17}{'plain, s':>9}{'change':>17}{'put':>9}{'tasks':>10}{'workflows':>10}"""


@dataclasses.dataclass(frozen=True)
class Run:
    sent: float
    began: float
    ended: float


@dataclasses.dataclass(frozen=True)
class Figures:
    task_s: float
    workflow_s: Optional[float]
    busy: float  # processes
    kinds_s: dict[str, float]


class Site:
    """One application in one arm."""

    def __init__(self, stack: contextlib.ExitStack, shape: str, seed: int, has_sidecar: bool,
                 options: argparse.Namespace) -> None:
        self.stack, self.seconds, self.queues = stack, options.seconds, SHAPES[shape].queues()
        self.warm_up, self.timetable = plan(shape, seed, options.seconds)
        self.folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="harbinger-apps.")))
        uri = f"{harness.AMQP.rsplit('/', 1)[0]}/{vhost_of(shape, seed, has_sidecar)}"
        self.env = {**os.environ, "APPS_BROKER": uri, "APPS_SHAPE": shape, "APPS_SEED": str(seed),
                    "APPS_SECONDS": str(options.seconds), "PYTHONPATH": f"{HERE}:{harness.ROOT}/deploy/clients/python"}
        line = f"import harbinger_celery; {MODULE.format(queues=self.queues)}" if has_sidecar else ""
        (self.folder / "shop.py").write_text(f"import bench_apps_celery as application\napp = application.app\n{line}\n")
        self.round_trip_ms = SHAPES[shape].round_trip_ms
        self.link = stack.enter_context(Proxy(harness.amqp_port())) if self.round_trip_ms else None
        workers_uri = uri.replace(f":{harness.amqp_port()}/", f":{self.link.port}/") if self.link else uri
        self.spawn(options.python, "-m", "celery", "-A", "shop", "-b", workers_uri, "worker", "-P", SHAPES[shape].pool,
                   "-c", str(PROCESSES), "-Q", ",".join(self.queues))
        self.producer = self.spawn(options.python, str(HERE / "bench_apps_celery.py"))
        self.uri = uri
        self.daemon: Optional[harness.Daemon] = None

    def spawn(self, *command: str) -> "subprocess.Popen[str]":
        with open(self.folder / "log", "ab") as log:
            process = subprocess.Popen(command, cwd=self.folder, env=self.env, stdin=subprocess.PIPE, stdout=log, stderr=log,
                                       text=True, start_new_session=True)
        self.stack.callback(process.wait)
        self.stack.callback(end_group, process.pid)
        return process

    def wait(self, condition: Any, limit: float, what: str) -> None:
        harness.wait_until(condition, limit, lambda: f"{what} in {self.uri}:\n{(self.folder / 'log').read_text()[-2000:]}")

    def configure(self, mode: str) -> pathlib.Path:
        path = self.folder / "harbinger.yaml"
        work = {"wait_for_workers": True, "routing_key": "original"}  # as `harbinger init` writes them
        queues = [{"name": name} for name in self.queues]
        path.write_text(json.dumps({"backend": "sidecar", "mode": mode, "work": work, "queues": queues}))
        return path

    def start_sidecar(self) -> None:
        self.daemon = self.stack.enter_context(harness.Daemon(uri=self.uri, config=self.configure("shadow")))

    def is_forwarding(self) -> bool:
        return not self.daemon or not any(queue["work"]["obstacle"] for queue in self.daemon.status()["queues"])

    def start_ordering(self) -> None:
        if self.daemon:
            self.configure("predictive")
            self.daemon.signal(signal.SIGHUP)
            self.daemon.wait_log("event=reloaded")

    def slow_down(self) -> None:
        if self.link:
            self.link(f"delay all both {self.round_trip_ms // 2}")

    def tell_producer(self, line: object) -> None:
        print(line, file=self.producer.stdin, flush=True)

    def runs(self) -> dict[int, Run]:
        rows = [line.split() for line in (self.folder / "runs").read_text().splitlines(keepends=True) if line.endswith("\n")]
        runs = {int(number): Run(*map(float, times)) for number, *times in rows}
        if len(runs) < len(rows):
            sys.exit(f"bench: a task ran twice in {self.uri}")
        return runs

    def wait_for(self, flows: list[Flow]) -> None:
        n_runs = 1 + max(step.number for flow in flows for step in flow.all_steps())

        def has_all() -> bool:
            time.sleep(0.5)  # reading the runs more often would take the workers' CPU time
            return len(self.runs()) >= n_runs
        self.wait(has_all, 2 * self.seconds + 120, "the end of all tasks")

    def figures(self, start: float) -> Figures:
        runs, since, until = self.runs(), start + self.seconds / 6, start + self.seconds * 2 / 3
        by_kind: dict[str, list[float]] = {}
        workflows = []
        for flow in self.timetable:
            own = [(step.kind, runs[step.number]) for step in flow.all_steps()]
            for kind, run in own:
                by_kind.setdefault(kind, []).append(run.ended - run.sent - flow.countdown)
            if len(own) > 1:
                workflows.append(max(run.ended for _, run in own) - min(run.sent for _, run in own))
        work = sum(max(min(run.ended, until) - max(run.began, since), 0) for run in runs.values())
        return Figures(statistics.fmean(sum(by_kind.values(), [])), statistics.fmean(workflows) if workflows else None,
                       work / (until - since), {kind: round(statistics.fmean(times), 2) for kind, times in by_kind.items()})

    def gain(self) -> dict[str, Any]:
        assert self.daemon
        daemon = self.daemon

        def replayed() -> Any:
            queue = json.loads(daemon.http("/gain?max_age_ms=2000")[1])["queues"][0]
            return not queue["pending"] and queue
        return dict(harness.wait_until(replayed, 60, "a replay"))


def end_group(leader: int) -> None:
    with contextlib.suppress(ProcessLookupError):
        os.killpg(leader, signal.SIGKILL)


def vhost_of(shape: str, seed: int, has_sidecar: bool) -> str:
    return f"{shape}-{seed}-{'sidecar' if has_sidecar else 'plain'}"


def add_vhosts(names: list[str]) -> None:
    listed = ", ".join(f'<<"{name}">>' for name in names)
    user = harness.AMQP.split("//")[1].split(":")[0]
    harness.evaluate(f'[begin rabbit_vhost:add(V, <<>>), rabbit_auth_backend_internal:set_permissions(<<"{user}">>, V, '
                     f'<<".*">>, <<".*">>, <<".*">>, <<>>) end || V <- [{listed}]], ok.')


def percent(plain: Optional[float], ordered: Optional[float]) -> Optional[float]:
    return round(100 * (ordered / plain - 1), 1) if plain and ordered else None


def claimed(part: Optional[dict[str, Any]]) -> Optional[float]:
    return percent(part["fifo"]["mean_ms"], part["harbinger"]["mean_ms"]) if part and part["fifo"] else None


def compare(plain: Site, ordered: Site, start: float) -> dict[str, Any]:
    before, after, gain = plain.figures(start), ordered.figures(start), ordered.gain()
    is_doubted = "Do not rely" in gain["verdict"]
    return {"plain": dataclasses.asdict(before), "sidecar": dataclasses.asdict(after),
            "tasks": percent(before.task_s, after.task_s), "workflows": percent(before.workflow_s, after.workflow_s),
            "throughput": round(after.busy / before.busy, 3), "gain": gain,
            "gain_tasks": None if is_doubted else claimed(gain),
            "gain_workflows": None if is_doubted else claimed(gain["workflows"])}


def play(seed: int, options: argparse.Namespace) -> dict[str, dict[str, Any]]:
    add_vhosts([vhost_of(shape, seed, arm) for shape in options.shapes for arm in (False, True)])
    with contextlib.ExitStack() as stack:
        pairs = {shape: [Site(stack, shape, seed, arm, options) for arm in (False, True)] for shape in options.shapes}
        sites = [site for pair in pairs.values() for site in pair]
        for site in sites:
            site.wait((site.folder / "runs").exists, 300, "a worker")
        for _, ordered in pairs.values():
            ordered.start_sidecar()
        for site in sites:
            site.wait(site.is_forwarding, 30, "forwarding")
        say(f"seed {seed}: warming up")
        for site in sites:
            site.tell_producer("")
        for site in sites:
            site.wait_for(site.warm_up)
        time.sleep(1)  # for the last events
        for site in sites:
            if not options.shadow:
                site.start_ordering()
            site.slow_down()
        say(f"seed {seed}: playing for {options.seconds:.0f} s")
        start = time.monotonic() + 1
        for site in sites:
            site.tell_producer(start)
        time.sleep(options.seconds)
        for site in sites:
            site.wait_for(site.timetable)
        time.sleep(2)
        results = {shape: compare(plain, ordered, start) for shape, (plain, ordered) in pairs.items()}
    return results


def mean_of(results: list[dict[str, Any]], figure: str) -> Optional[float]:
    values = [result[figure] for result in results]
    return None if None in values else round(float(statistics.fmean(values)), 3)


def targets(shape: str, results: list[dict[str, Any]]) -> list[dict[str, Any]]:
    most, least = HALF if SHAPES[shape].must_halve else MOST_LATENCY, SHAPES[shape].least_throughput
    tasks, throughput = mean_of(results, "tasks"), mean_of(results, "throughput")
    error = max((abs(each[f"gain_{what}"] - each[what]) for each in results for what in ("tasks", "workflows")
                 if None not in (each[f"gain_{what}"], each[what])), default=0.0)
    assert tasks is not None and throughput is not None
    return [{"what": f"{shape}, {what}", "value": value, "wanted": wanted, "met": met} for what, value, wanted, met in (
        ("change of the tasks' mean latency, %", tasks, f"<= {most}", tasks <= most),
        ("throughput", throughput, f">= {least}", throughput >= least),
        ("largest error of gain, points", round(error, 1), f"<= {MOST_ERROR}", error <= MOST_ERROR))]


def row(shape: str, results: list[dict[str, Any]]) -> str:
    def measured(figure: str, mean: str) -> str:
        changes = [result[figure] for result in results]
        if None in changes:
            return " " * 26
        plain = statistics.fmean(result["plain"][mean] for result in results)
        return f"{plain:>9.1f}{f'{statistics.fmean(changes):+.0f} ({min(changes):+.0f}..{max(changes):+.0f})':>17}"

    def said(figure: str) -> str:
        change = mean_of(results, f"gain_{figure}")
        return f"{'' if change is None else f'{change:+.0f}':>10}"
    return (f"{SHAPES[shape].title:<42}{measured('tasks', 'task_s')}{measured('workflows', 'workflow_s')}"
            f"{mean_of(results, 'throughput'):>9.3f}{said('tasks')}{said('workflows')}")


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/bench apps", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("shapes", nargs="*", metavar="SHAPE", help=f"{', '.join(SHAPES)} [all]")
    parser.add_argument("--seeds", type=int, nargs="+", default=[1, 2, 3], metavar="SEED", help="[1 2 3]")
    parser.add_argument("--seconds", type=float, default=180, help="the length of a timetable [180]")
    parser.add_argument("--shadow", action="store_true",
                        help="stay in shadow mode, which shows what the package's prefetch changes by itself; no target applies")
    parser.add_argument("--json", action="store_true", help="print one object with the numbers; the table goes to stderr")
    options = parser.parse_args()
    for shape in set(options.shapes) - set(SHAPES):
        parser.error(f"'{shape}' is not one of {', '.join(SHAPES)}")
    options.shapes = options.shapes or list(SHAPES)
    newest = subprocess.run([HERE / "conda-celery"], capture_output=True, text=True, check=False)
    options.python = newest.stdout.strip() or sys.executable
    return options


def main() -> None:
    options = parse()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # by an exception, so that no worker is left behind
    say(f"the workers run {options.python}")
    played = [play(seed, options) for seed in dict.fromkeys(options.seeds)]
    results = {shape: [each[shape] for each in played] for shape in options.shapes}
    judged = [target for shape in options.shapes for target in targets(shape, results[shape]) if not options.shadow]
    print("", HEADER, *(row(*each) for each in results.items()), "",
          "Changes are in per cent, as the mean of the seeds and their range.",
          "`gain` is left out where it says not to rely on it.",
          *(f"NOT MET: {each['what']}: {each['value']}, wanted {each['wanted']}" for each in judged if not each["met"]),
          sep="\n", file=sys.stderr if options.json else sys.stdout)
    if options.json:
        print(json.dumps({"shapes": results, "targets": judged}))


if __name__ == "__main__":
    main()
