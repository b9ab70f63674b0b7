"""Real job frameworks on plain RabbitMQ, through the proxy and behind the sidecar, one after the other on the same machine.

Called by scripts/bench, beside a private RabbitMQ. The workers are those of tests/system/frameworks. They keep their default
settings, and the daemon is told nothing about kinds of jobs or windows. Behind the sidecar, a worker has its language's package
from deploy/clients, and its row names any setting besides HARBINGER_WORKER_QUEUES. Go and PHP have no package.

One job in four takes 200 ms and the others 5 ms. After a warm-up that is not counted, a backlog of about six seconds is
published at once. Latency runs from just before the publish to the end of the job. Throughput is the number of jobs divided
by the time from the first publish to the last end. The arms celery-limit-* add a few tasks with a `rate_limit`. In
celery-queues-*, the worker consumes one queue of short jobs and two of long ones.
The warm-up of celery-autoscale sends one job at a time, so its pool has to grow during the backlog.

Through the proxy, celery-queues-late-acks gains nothing if its late acks are not detected within the warm-up.
laravel-loop sleeps for 3 s whenever it finds no delivery, and can lose one such sleep before the proxy recognises it.

Behind the sidecar, Python's workers load the package by themselves, NestJS starts with `--require harbinger-worker/register`,
and Java gets the package's connection factory. --no-settings leaves out the rows' own settings, and plain RabbitMQ always runs
without them.
"""
import argparse
import dataclasses
import json
import pathlib
import random
import signal
import statistics
import sys
import time
from typing import Any

from measure import say  # first: it finds what the tests share
import harness

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "tests/system/frameworks"))
from frameworks import FRAMEWORKS, ON_SORTED_QUEUES, PAUSING, PIKA, Deployment, Framework  # noqa: E402
from sidecar import WithSidecar, has_package  # noqa: E402

ARMS = (*FRAMEWORKS, PIKA, *ON_SORTED_QUEUES, *PAUSING)
BACKENDS = ("proxy", "sidecar")
# These workers prefetch the whole backlog, and the sidecar cannot reorder jobs that have been delivered.
SIDECAR_SETTINGS = dict.fromkeys(("java", "nestjs"), {"HARBINGER_WORKER_PREFETCH": "auto"})
MILLISECONDS = {"short": 5, "long": 200, "limited": 5}
MIX = ["long", "short", "short", "short"]
BACKLOG_MS = 6000
WARM_UP_MS, MIN_WARM_UP_JOBS = 2000, 112  # even a sequential worker shows the daemon 28 long jobs
LIMITED_WARM_UP_JOBS, TOKEN_S = 24, 0.25  # their kind is learned from tasks that stay within the rate limit
SETTLE_S = 0.5  # a worker whose jobs block its event loop can change its prefetch only after the warm-up
GIVE_UP_S = 40
MAX_LATENCY_RATIO, MIN_THROUGHPUT_RATIO = 0.2, 0.95

HEADER = f"""\
{'':<33}{'short jobs, median ms':^35}{'jobs/s':^35}{'lost':>6}{'duplicated':>12}  setting
{'':<33}{'plain':>7}{'Harbinger':>10}{f'<= {MAX_LATENCY_RATIO}':>8}{'':<10}\
{'plain':>7}{'Harbinger':>10}{f'>= {MIN_THROUGHPUT_RATIO}':>8}"""


@dataclasses.dataclass(frozen=True)
class Run:
    jobs: int
    short_median_ms: float
    per_s: float
    lost: int
    duplicated: int


def workload(framework: Framework, milliseconds: int, min_jobs: int = 0) -> list[str]:
    """Kinds of jobs that keep the worker busy for that long, in a random order that is the same in every run."""
    groups = round(framework.concurrency * milliseconds / sum(MILLISECONDS[kind] for kind in MIX))
    kinds = MIX * max(groups, min_jobs // len(MIX))
    kinds += ["limited"] * round(framework.limited_share * len(kinds))
    random.Random(1).shuffle(kinds)
    return kinds


def warm_up_bursts(framework: Framework) -> list[list[str]]:
    if framework.autoscaled:
        return [[kind] for kind in workload(framework, 0, MIN_WARM_UP_JOBS)]
    return [workload(framework, WARM_UP_MS, MIN_WARM_UP_JOBS)]


def measure(deployment: Deployment) -> Run:
    framework = deployment.framework
    with deployment:
        if isinstance(deployment, WithSidecar):
            deployment.wait_joined()
        for burst in warm_up_bursts(framework):
            deployment.send(burst, MILLISECONDS)
            deployment.wait_done()
        for _ in range(LIMITED_WARM_UP_JOBS if framework.limited_share else 0):
            deployment.send(["limited"], MILLISECONDS)
            deployment.wait_done()
            time.sleep(TOKEN_S)
        time.sleep(SETTLE_S)
        # The backlog arrives while a job is running. An idle Symfony worker would first sleep for up to a second.
        lead, = deployment.send(["long"], MILLISECONDS)
        deployment.wait(lambda: lead in deployment.begun, "the start of a job")
        backlog = deployment.send(workload(framework, BACKLOG_MS), MILLISECONDS)
        try:
            deployment.wait_done(GIVE_UP_S)
        except AssertionError as timeout:
            say(str(timeout))  # what has not run by now is counted as lost
        else:
            deployment.finish()
    ends = {number: end for number, end in reversed(deployment.done) if number in backlog}
    latencies = [end - deployment.sent[number] for number, end in ends.items() if deployment.kinds[number] == "short"]
    if not latencies:
        sys.exit(f"bench: {framework.name} ran no short job of the backlog")
    return Run(jobs=len(backlog), short_median_ms=round(1000 * statistics.median(latencies), 1),
               per_s=round(len(ends) / (max(ends.values()) - deployment.sent[backlog[0]]), 2),
               lost=len(deployment.lost()), duplicated=len(deployment.duplicated()))


def compare(framework: Framework, backends: list[str], settings: dict[str, str]) -> dict[str, dict[str, Any]]:
    """A result for each backend. They share one run on plain RabbitMQ."""
    try:
        plain = measure(Deployment(framework, proxied=False))
    except harness.Skip as reason:
        return {backend: {"skipped": str(reason)} for backend in backends}
    results = {}
    for backend in backends:
        run = measure(WithSidecar(framework, settings) if backend == "sidecar" else Deployment(framework, proxied=True))
        results[backend] = {"plain": dataclasses.asdict(plain), backend: dataclasses.asdict(run),
                            "latency_ratio": round(run.short_median_ms / plain.short_median_ms, 3),
                            "throughput_ratio": round(run.per_s / plain.per_s, 3),
                            "settings": settings if backend == "sidecar" else {}}
    return results


def targets(name: str, backend: str, result: dict[str, Any]) -> list[dict[str, Any]]:
    """Latency, throughput, and jobs that did not run exactly once."""
    latency, throughput = result["latency_ratio"], result["throughput_ratio"]
    faults = sum(result[arm][fault] for arm in ("plain", backend) for fault in ("lost", "duplicated"))
    return [{"what": f"{name}, {what}", "value": value, "wanted": wanted, "met": met} for what, value, wanted, met in (
        (f"short jobs' median latency, {backend} to plain", latency, f"<= {MAX_LATENCY_RATIO}", latency <= MAX_LATENCY_RATIO),
        (f"throughput, {backend} to plain", throughput, f">= {MIN_THROUGHPUT_RATIO}", throughput >= MIN_THROUGHPUT_RATIO),
        ("lost or duplicated jobs" + (" with the sidecar" if backend == "sidecar" else ""), faults, "== 0", faults == 0))]


def row(name: str, backend: str, result: dict[str, Any]) -> str:
    label = f"{name:<25}{backend:<8}"
    if "skipped" in result:
        return f"{label}skipped: {result['skipped']}"
    plain, run = result["plain"], result[backend]
    latency, throughput, _ = (f"{t['value']:>8.3f} {'met' if t['met'] else 'NOT MET':<9}" for t in targets(name, backend, result))
    lost, duplicated = (f"{plain[fault]}/{run[fault]}" for fault in ("lost", "duplicated"))
    settings = "".join(f"  {setting}={value}" for setting, value in result["settings"].items())
    return (f"{label}{plain['short_median_ms']:>7,.0f}{run['short_median_ms']:>10,.0f}{latency}"
            f"{plain['per_s']:>7.1f}{run['per_s']:>10.1f}{throughput}{lost:>6}{duplicated:>12}{settings}")


def backends_for(framework: Framework, only: str | None) -> list[str]:
    return [backend for backend in BACKENDS if only in (None, backend) and (backend == "proxy" or has_package(framework))]


def parse() -> tuple[list[Framework], argparse.Namespace]:
    parser = argparse.ArgumentParser(prog="scripts/bench workers", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    known = ", ".join(framework.name for framework in ARMS)
    parser.add_argument("names", nargs="*", metavar="NAME", help=f"a framework or the start of its name: {known} [all]")
    parser.add_argument("--only", choices=BACKENDS, help="compare only this backend with plain RabbitMQ")
    parser.add_argument("--no-settings", action="store_true", help="run the sidecar's rows without the settings that they need")
    parser.add_argument("--json", action="store_true", help="print one object with the numbers; the table goes to stderr")
    options = parser.parse_intermixed_args()
    offered = [framework for framework in ARMS if backends_for(framework, options.only)]
    for name in options.names:
        if not any(framework.name.startswith(name) for framework in offered):
            parser.error(f"'{name}' is not one of {', '.join(framework.name for framework in offered)}")
    return [framework for framework in offered if framework.name.startswith(tuple(options.names) or "")], options


def main() -> None:
    chosen, options = parse()
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # by an exception, so that no worker is left behind
    rows = []
    for number, framework in enumerate(chosen, 1):
        say(f"{number} of {len(chosen)}: {framework.name}")
        settings = {} if options.no_settings else SIDECAR_SETTINGS.get(framework.name, {})
        for backend, result in compare(framework, backends_for(framework, options.only), settings).items():
            rows.append((framework.name, backend, result))
            say(row(*rows[-1]))
    print("", HEADER, *(row(*each) for each in rows), "",
          "Ratios are Harbinger to plain. Lost and duplicated jobs are given as plain/Harbinger.",
          sep="\n", file=sys.stderr if options.json else sys.stdout)
    if options.json:
        proxy, sidecar = ({name: result for name, backend, result in rows if backend == wanted} for wanted in BACKENDS)
        judged = [each for name, backend, result in rows if "skipped" not in result for each in targets(name, backend, result)]
        print(json.dumps({"frameworks": proxy, "sidecar": sidecar, "targets": judged}))


if __name__ == "__main__":
    main()
