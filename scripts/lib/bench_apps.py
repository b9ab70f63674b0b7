"""Celery applications of several shapes behind the sidecar, each beside the same application on plain RabbitMQ.

Called by scripts/bench, beside a private RabbitMQ. Each application has a vhost and one worker with four processes or threads,
and otherwise Celery's defaults. Its tasks sleep, so all applications of a seed play at the same time. The daemon learns the kinds
in shadow mode first. A slower link affects only the worker, in both arms, and begins after that warm-up.

A timetable has a rush at 1.6 times the worker's capacity, and then as long at half of it. A task's latency runs from its publish,
or its ETA, to its end. A workflow's runs from its first publish to its last end. Throughput is the work that is done between a
sixth and two thirds of the timetable, while tasks wait in both arms.

Behind the sidecar, the worker's package chooses the prefetch, and the plain worker keeps Celery's fixed one. So a change
includes the effect of that prefetch, which --shadow measures by itself.

A backlog has 540 tasks of 0.16 to 4 s, which arrive at once, before the sidecar knows how to order them. In most backlogs, some
more tasks follow. A third arm shows the gain with known durations: the same tasks are named after their durations, and its
sidecar has learned those names in the warm-up. The sidecar should reach three quarters of that gain, or 60 % where it starts
with no knowledge. No task should wait more than 1.25 times as long as the longest wait on plain RabbitMQ. In `first-start`, the
worker already has Harbinger's package and the work queue exists, but the daemon starts a second after the backlog.

The shapes take 13 minutes and the backlogs 10, one after the other. `scripts/bench apps backlogs --seeds 1` takes 3 minutes.
"""
import argparse
import contextlib
import dataclasses
import functools
import json
import os
import pathlib
import signal
import statistics
import subprocess
import sys
import tempfile
import time
from typing import Any, Callable, Optional

from measure import say  # first: it finds what the tests share
import harness
from bench_apps_shapes import APPLICATIONS, BACKLOGS, PROCESSES, SHAPES, Flow, plan
from bench_apps_tables import tables, targets
from proxy import Proxy

HERE = pathlib.Path(__file__).resolve().parent
MODULE = "harbinger_celery.use_work_queue(application.app, queue={queues!r})"
INSTALLED_AFTER_S = 1.0  # the producer needs about that long for a backlog
STAGGER_S = 3.0  # between the backlogs, so that their producers do not compete for the processors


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
    longest_wait_s: float


class Site:
    """One application in one arm: "plain", "sidecar", or "known" for a sidecar that knows a backlog's durations."""

    def __init__(self, stack: contextlib.ExitStack, shape: str, seed: int, arm: str, options: argparse.Namespace) -> None:
        application = APPLICATIONS[shape]
        self.stack, self.seconds, self.queues, self.arm = stack, options.seconds, application.queues(), arm
        self.backlog = BACKLOGS.get(shape) if arm == "sidecar" else None  # it can delay the start of ordering
        self.warm_up, self.timetable = plan(shape, seed, options.seconds, is_known=arm == "known")
        self.start = 0.0  # of the timetable
        self.folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="harbinger-apps.")))
        uri = f"{harness.AMQP.rsplit('/', 1)[0]}/{vhost_of(shape, seed, arm)}"
        self.env = {**os.environ, "APPS_BROKER": uri, "APPS_SHAPE": shape, "APPS_ARM": arm, "APPS_SEED": str(seed),
                    "APPS_SECONDS": str(options.seconds), "PYTHONPATH": f"{HERE}:{harness.ROOT}/deploy/clients/python"}
        line = f"import harbinger_celery; {MODULE.format(queues=self.queues)}" if arm != "plain" else ""
        (self.folder / "shop.py").write_text(f"import bench_apps_celery as application\napp = application.app\n{line}\n")
        self.round_trip_ms = application.round_trip_ms
        self.link = stack.enter_context(Proxy(harness.amqp_port())) if self.round_trip_ms else None
        workers_uri = uri.replace(f":{harness.amqp_port()}/", f":{self.link.port}/") if self.link else uri
        self.spawn(options.python, "-m", "celery", "-A", "shop", "-b", workers_uri, "worker", "-P", application.pool,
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
        queues = [{"name": name} for name in self.queues]
        management = {"uri": f"http://127.0.0.1:{harness.management_port()}"}
        path.write_text(json.dumps({"backend": "sidecar", "mode": mode, "queues": queues, "management": management}))
        return path

    def start_sidecar(self) -> None:
        if self.arm != "plain":
            self.daemon = self.stack.enter_context(harness.Daemon(uri=self.uri, config=self.configure("shadow")))

    def is_forwarding(self) -> bool:
        return not self.daemon or not any(queue["work"]["obstacle"] for queue in self.daemon.status()["queues"])

    def start_ordering(self) -> None:
        if self.daemon:
            self.configure("predictive")
            self.daemon.signal(signal.SIGHUP)
            self.daemon.wait_log("event=reloaded")

    def prepare_ordering(self) -> list[tuple[float, Callable[[], None]]]:
        """Turns ordering on, or returns the step that will, with its time in the timetable."""
        if self.backlog and self.backlog.is_installed_late:
            assert self.daemon
            self.daemon.stop()
            self.configure("predictive")
            return [(INSTALLED_AFTER_S, functools.partial(self.daemon.start, wait=False))]
        if self.backlog and self.backlog.shadow_share:
            return [(self.backlog.shadow_share * self.backlog.duration(self.seconds), self.start_ordering)]
        self.start_ordering()
        return []

    def passes(self) -> int:
        assert self.daemon
        return int(self.daemon.log().count("event=work.sorting "))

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
        n_runs = 1 + max((step.number for flow in flows for step in flow.all_steps()), default=-1)

        def has_all() -> bool:
            if len(self.runs()) >= n_runs:
                return True
            time.sleep(0.5)  # reading the runs more often would take the workers' CPU time
            return False
        self.wait(has_all, 2 * self.seconds + 120, "the end of all tasks")

    def figures(self) -> Figures:
        runs, since, until = self.runs(), self.start + self.seconds / 6, self.start + self.seconds * 2 / 3
        by_kind: dict[str, list[float]] = {}
        workflows, waits = [], []
        for flow in self.timetable:
            own = [(step.kind, runs[step.number]) for step in flow.all_steps()]
            for kind, run in own:
                by_kind.setdefault(kind, []).append(run.ended - run.sent - flow.countdown)
                waits.append(run.began - run.sent - flow.countdown)
            if len(own) > 1:
                workflows.append(max(run.ended for _, run in own) - min(run.sent for _, run in own))
        work = sum(max(min(run.ended, until) - max(run.began, since), 0) for run in runs.values())
        return Figures(statistics.fmean(sum(by_kind.values(), [])), statistics.fmean(workflows) if workflows else None,
                       work / (until - since), {kind: round(statistics.fmean(times), 2) for kind, times in by_kind.items()},
                       max(waits))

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


def arms_of(shape: str) -> tuple[str, ...]:
    return ("plain", "sidecar", "known") if shape in BACKLOGS else ("plain", "sidecar")


def vhost_of(shape: str, seed: int, arm: str) -> str:
    return f"{shape}-{seed}-{arm}"


def add_vhosts(names: list[str]) -> None:
    listed = ", ".join(f'<<"{name}">>' for name in names)
    user = harness.AMQP.split("//")[1].split(":")[0]
    harness.evaluate(f'[begin rabbit_vhost:add(V, <<>>), rabbit_auth_backend_internal:set_permissions(<<"{user}">>, V, '
                     f'<<".*">>, <<".*">>, <<".*">>, <<>>) end || V <- [{listed}]], ok.')


def percent(plain: Optional[float], ordered: Optional[float]) -> Optional[float]:
    return round(100 * (ordered / plain - 1), 1) if plain and ordered else None


def claimed(part: Optional[dict[str, Any]]) -> Optional[float]:
    return percent(part["fifo"]["mean_ms"], part["harbinger"]["mean_ms"]) if part and part["fifo"] else None


def compare(plain: Site, ordered: Site, known: Optional[Site] = None) -> dict[str, Any]:
    before, after, gain = plain.figures(), ordered.figures(), ordered.gain()
    is_doubted = "Do not rely" in gain["verdict"]
    result = {"plain": dataclasses.asdict(before), "sidecar": dataclasses.asdict(after),
              "tasks": percent(before.task_s, after.task_s), "workflows": percent(before.workflow_s, after.workflow_s),
              "longest_wait": round(after.longest_wait_s / before.longest_wait_s, 3), "passes": ordered.passes(), "gain": gain,
              "gain_tasks": None if is_doubted else claimed(gain),
              "gain_workflows": None if is_doubted else claimed(gain["workflows"])}
    if known is None:
        return {**result, "throughput": round(after.busy / before.busy, 3)}
    best = known.figures()
    return {**result, "known": dataclasses.asdict(best), "tasks_known": percent(before.task_s, best.task_s),
            "passes_known": known.passes()}


def sleep_until(moment: float) -> None:
    time.sleep(max(moment - time.monotonic(), 0))


def play(shapes: list[str], seed: int, options: argparse.Namespace) -> dict[str, dict[str, Any]]:
    add_vhosts([vhost_of(shape, seed, arm) for shape in shapes for arm in arms_of(shape)])
    with contextlib.ExitStack() as stack:
        arms = {shape: [Site(stack, shape, seed, arm, options) for arm in arms_of(shape)] for shape in shapes}
        sites = [site for each in arms.values() for site in each]
        for site in sites:
            site.wait((site.folder / "runs").exists, 300, "a worker")
        for site in sites:
            site.start_sidecar()
        for site in sites:
            site.wait(site.is_forwarding, 30, "forwarding")
        say(f"seed {seed}: warming up")
        for site in sites:
            site.tell_producer("")
        for site in sites:
            site.wait_for(site.warm_up)
        time.sleep(1)  # for the last events
        steps = [(site, *step) for site in sites if not options.shadow for step in site.prepare_ordering()]
        for site in sites:
            site.slow_down()
        say(f"seed {seed}: playing")
        start = time.monotonic() + 1
        for place, shape in enumerate(shapes):
            for site in arms[shape]:
                site.start = start + (place * STAGGER_S if shape in BACKLOGS else 0)
                site.tell_producer(site.start)
        for moment, step in sorted(((site.start + at, step) for site, at, step in steps), key=lambda pair: pair[0]):
            sleep_until(moment)
            step()
        sleep_until(max(site.start + site.timetable[-1].at for site in sites))
        for site in sites:
            site.wait_for(site.timetable)
        time.sleep(2)
        results = {shape: compare(*arms[shape]) for shape in shapes}
    return results


def python_with_celery() -> str:
    """The Python that has Celery 5.6, or else this one, which has Debian's."""
    return subprocess.run([HERE / "conda-celery"], capture_output=True, text=True, check=False).stdout.strip() or sys.executable


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/bench apps", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("shapes", nargs="*", metavar="NAME",
                        help=f"`shapes`, or any of {', '.join(SHAPES)}; `backlogs`, or any of {', '.join(BACKLOGS)} [all]")
    parser.add_argument("--seeds", type=int, nargs="+", default=[1, 2, 3], metavar="SEED", help="[1 2 3]")
    parser.add_argument("--seconds", type=float, default=180,
                        help="the length of a shape's timetable; a backlog has three tasks for each second [180]")
    parser.add_argument("--shadow", action="store_true",
                        help="stay in shadow mode, which shows what the package's prefetch changes by itself; "
                             "only for shapes, and no target applies")
    parser.add_argument("--json", action="store_true", help="print one object with the numbers; the table goes to stderr")
    options = parser.parse_args()
    groups = {"shapes": list(SHAPES), "backlogs": list(BACKLOGS)}
    names = options.shapes or (["shapes"] if options.shadow else list(groups))
    options.shapes = list(dict.fromkeys(shape for name in names for shape in groups.get(name, [name])))
    for shape in options.shapes:
        if shape not in APPLICATIONS:
            parser.error(f"'{shape}' is not one of {', '.join([*groups, *APPLICATIONS])}")
        if shape in BACKLOGS and options.shadow:
            parser.error(f"--shadow is only for shapes, and '{shape}' is a backlog")
        if shape in BACKLOGS and not plan(shape, 0, options.seconds)[1]:
            parser.error(f"--seconds {options.seconds:g} leaves '{shape}' without tasks")
    options.python = python_with_celery()
    return options


def main() -> None:
    options = parse()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # by an exception, so that no worker is left behind
    say(f"the workers run {options.python}")
    results: dict[str, list[dict[str, Any]]] = {shape: [] for shape in options.shapes}
    for group in list(SHAPES), list(BACKLOGS):  # together they would need more than two cores
        shapes = [shape for shape in options.shapes if shape in group]
        for seed in dict.fromkeys(options.seeds if shapes else []):
            for shape, result in play(shapes, seed, options).items():
                results[shape].append(result)
    judged = [] if options.shadow else targets(results)
    print(*tables(results),
          *(f"NOT MET: {each['what']}: {each['value']}, wanted {each['wanted']}" for each in judged if not each["met"]),
          sep="\n", file=sys.stderr if options.json else sys.stdout)
    if options.json:
        print(json.dumps({"shapes": results, "targets": judged}))


if __name__ == "__main__":
    main()
