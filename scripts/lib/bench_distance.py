"""Throughput and latency at a distance from RabbitMQ. Called by scripts/bench, beside a private RabbitMQ.

A relay delays all traffic between RabbitMQ and the producers, workers and daemons. The control is a plain queue whose workers
have a prefetch of 10. The proxy's workers have the same prefetch, and run beside the proxy. The sidecar's workers choose theirs
with harbinger_prefetch.h. Each daemon starts untrained, with its default settings.

The workers only sleep, and the three arms get the same jobs at the same time, so a busy machine slows them alike. With the
shortest jobs that can overload RabbitMQ, which --in-turn avoids.

A throughput is the median of three rounds, and leaves out the first quarter and the last fifth of each. The flow runs for 300 s
with each of three seeds.

With the shortest jobs, the three arms publish 4,500 jobs a second, so that even the plain queue's workers idle a quarter of the
time. The proxy's queue then falls silent for up to half a second. The proxy cannot tell that from a cut link, so it starts no
held job until the queue answers. Arms that take turns do not share the machine's changes of speed, so their ratios vary.
"""
# HARBINGER_RABBITMQ_ROOT=$(scripts/lib/rabbitmq4) scripts/bench distance gives these figures against the control, on RabbitMQ
# 4.2. The sidecar's columns include the effect of its prefetch. The second row and the flow ran on two Intel Xeon cores, and
# the other rows on two AMD EPYC cores.
#
#                                         sidecar                         proxy
#   round trip                            1 ms            5 ms            1 ms            5 ms
#   throughput, jobs of 2 ms on average   1.00x           0.97x           0.88x           0.92x
#   the same with --in-turn               0.96x           1.12x           0.98x           1.13x
#   throughput, jobs of 20 ms             1.00x           0.98x           1.00x           1.00x
#   throughput, jobs of 120 ms            1.00x           1.00x           1.00x           1.00x
#   mean latency on the production flow   -63 to -64 %    -56 to -58 %    -66 to -69 %    -66 to -69 %
#   p99 latency on that flow              1.17 to 1.23x   1.32 to 1.34x   1.28 to 1.38x   1.28 to 1.40x
import argparse
import concurrent.futures
import contextlib
import csv
import json
import pathlib
import random
import re
import statistics
import subprocess
import sys
import tempfile
import uuid
from typing import Any, NamedTuple

from measure import median_ratio, say  # first: it finds what the tests share
import harness
from proxy import Proxy

PLAIN, BACKENDS = "plain", ("sidecar", "proxy")
TRIPS_MS = (1, 5)
ORDINARY_PREFETCH = 10
BACKLOG_SECONDS = {2: 8, 20: 12, 120: 24}  # of work for each worker, by the jobs' mean duration in ms
BACKLOG_WORKERS, FLOW_WORKERS = 2, 4
CLI, LOADGEN = harness.BUILD / "src/cli/harbinger", harness.BUILD / "src/lab/loadgen/prodflow"


class Job(NamedTuple):
    """All times are in ms."""
    due: float
    start: float
    end: float
    planned: float


def call(*command: object) -> str:
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, check=False)
    if done.returncode != 0:
        sys.exit(f"bench: {done.stderr.strip()}")
    return done.stdout


def start_arm(arm: str, uri: str, queue: str, stack: contextlib.ExitStack) -> dict[str, object]:
    """Starts the arm's daemon, and returns the load generator's words for its workers."""
    if arm == PLAIN:
        return {"from": uri, "from_queue": queue, "prefetch": ORDINARY_PREFETCH}
    if arm == "sidecar":
        daemon = stack.enter_context(harness.Daemon({"reports.exchange": "lab.prodflow.reports"}, uri, queue=queue))
        return {"from": uri, "from_queue": daemon.work, "prefetch": "auto", "reports": 1, "await_consumer": 1}
    daemon = stack.enter_context(harness.Daemon({"backend": "proxy", "proxy.listen": "127.0.0.1:0"}, uri, queue=queue))
    [address] = re.findall(r"event=proxy\.up address=(\S+)", daemon.log())
    return {"from": f"amqp://guest:guest@{address}/%2f", "from_queue": queue, "prefetch": ORDINARY_PREFETCH}


def play_arm(arm: str, trace: pathlib.Path, trip_ms: int, workers: int) -> list[Job]:
    queue, table = f"distance.{uuid.uuid4().hex}", trace.with_name(f"{arm}.tsv")
    with harness.connect() as connection:
        connection.channel().queue_declare(queue, durable=True)
    with Proxy(harness.amqp_port()) as relay, contextlib.ExitStack() as stack:
        relay(f"delay all down {trip_ms}")
        words = {"to": relay.uri(), "to_queue": queue, "trace": trace, "history": 0, "seconds": 86400, "workers": workers,
                 "table": table, **start_arm(arm, relay.uri(), queue, stack)}
        result = json.loads(call(LOADGEN, *(f"{name}={value}" for name, value in words.items())).splitlines()[-1])
    if result["repeated"]:
        sys.exit(f"bench: the arm {arm} has repeated {result['repeated']} jobs")
    with open(table, newline="", encoding="utf-8") as file:
        return [Job(int(row["submit_ns"]) / 1e6, int(row["start_ns"]) / 1e6, int(row["end_ns"]) / 1e6, float(row["planned_ms"]))
                for row in csv.DictReader(file, delimiter="\t")]


def play(trace: pathlib.Path, trip_ms: int, workers: int, in_turn: bool) -> dict[str, list[Job]]:
    with concurrent.futures.ThreadPoolExecutor(1 if in_turn else None) as pool:
        runs = {arm: pool.submit(play_arm, arm, trace, trip_ms, workers) for arm in (PLAIN, *BACKENDS)}
        return {arm: run.result() for arm, run in runs.items()}


def write_backlog(trace: pathlib.Path, mean_ms: int, seconds: float, seed: int) -> None:
    """One job in five takes 16 times as long as the others. The jobs arrive 1.5 times as fast as the workers can run them."""
    jobs = (4 * [("short", mean_ms / 4000)] + [("long", mean_ms / 250)]) * round(seconds * BACKLOG_WORKERS * 200 / mean_ms)
    random.Random(seed).shuffle(jobs)
    rows = [f"{kind},{i / len(jobs) * seconds / 1.5:.6f},{duration}\n" for i, (kind, duration) in enumerate(jobs)]
    trace.with_suffix(".csv").write_text("key,arrival,duration\n" + "".join(rows), encoding="ascii")
    call(CLI, "trace", "convert", trace.with_suffix(".csv"), "--out", trace)


def throughput(jobs: list[Job]) -> float:
    """The planned work done per unit of time, after the first quarter of the run and before the last fifth."""
    first, last = min(job.start for job in jobs), max(job.end for job in jobs)
    begin, end = first + 0.25 * (last - first), first + 0.8 * (last - first)
    work = sum(job.planned * max(0, min(job.end, end) - max(job.start, begin)) / (job.end - job.start) for job in jobs)
    return work / (end - begin)


def measure_throughput(trace: pathlib.Path, trip_ms: int, mean_ms: int, options: argparse.Namespace) -> dict[str, Any]:
    say(f"round trip of {trip_ms} ms: jobs of {mean_ms} ms")
    rounds = []
    for seed in range(1 if options.quick else 3):
        write_backlog(trace, mean_ms, BACKLOG_SECONDS[mean_ms], seed)
        played = play(trace, trip_ms, BACKLOG_WORKERS, options.in_turn)
        rounds.append({arm: throughput(jobs) for arm, jobs in played.items()})
    ratios = {arm: round(median_ratio([one[arm] for one in rounds], [one[PLAIN] for one in rounds]), 3) for arm in BACKENDS}
    return {"trip_ms": trip_ms, "job_ms": mean_ms, **ratios}


def measure_flow(trace: pathlib.Path, trip_ms: int, seed: int, options: argparse.Namespace) -> dict[str, Any]:
    say(f"round trip of {trip_ms} ms: the production flow with seed {seed}")
    seconds = 30 if options.quick else 300
    call(CLI, "trace", "generate", "prodflow", "--timeouts", "--seed", seed, "--seconds", seconds, "--out", trace)
    played = play(trace, trip_ms, FLOW_WORKERS, options.in_turn)
    latencies = {arm: [job.end - job.due for job in jobs] for arm, jobs in played.items()}
    mean = {arm: statistics.fmean(values) for arm, values in latencies.items()}
    p99 = {arm: statistics.quantiles(values, n=100)[-1] for arm, values in latencies.items()}
    return {"trip_ms": trip_ms, "seed": seed, "plain_mean_ms": round(mean[PLAIN]),
            **{arm: {"mean": round(mean[arm] / mean[PLAIN], 3), "p99": round(p99[arm] / p99[PLAIN], 3)} for arm in BACKENDS}}


def table_of(results: dict[str, list[dict[str, Any]]]) -> str:
    lines = [f"{'round trip':<12}{'against plain RabbitMQ':<42}" + "".join(f"{arm:>18}" for arm in BACKENDS)]
    for row in results["throughput"]:
        what = f"throughput, jobs of {row['job_ms']} ms"
        lines.append(f"{row['trip_ms']:>7} ms  {what:<42}" + "".join(f"{row[arm]:>18.3f}" for arm in BACKENDS))
    for row in results["flow"]:
        what = f"mean and p99 latency, flow {row['seed']}"
        cells = (f"{100 * (row[arm]['mean'] - 1):>+9.1f} %{row[arm]['p99']:>6.2f}x" for arm in BACKENDS)
        lines.append(f"{row['trip_ms']:>7} ms  {what:<42}" + "".join(cells))
    return "\n".join(lines)


def main() -> None:
    parser = argparse.ArgumentParser(prog="bench distance", description=__doc__)
    parser.add_argument("--only", choices=("throughput", "flow"), help="run one part; they take 5 and 30 minutes")
    parser.add_argument("--seeds", type=int, nargs="+", default=[8101, 8202, 8303], help="of the production flow %(default)s")
    parser.add_argument("--in-turn", action="store_true", help="run one arm at a time, which takes three times as long")
    parser.add_argument("--quick", action="store_true", help="one round and a short flow, to see that it works")
    parser.add_argument("--json", action="store_true", help="print the figures as one JSON object")
    options = parser.parse_args()
    durations = [] if options.only == "flow" else list(BACKLOG_SECONDS)
    seeds = [] if options.only == "throughput" else options.seeds[:1] if options.quick else options.seeds
    with tempfile.TemporaryDirectory(prefix="bench-distance.") as folder:
        trace = pathlib.Path(folder, "jobs.hbt")
        results = {"throughput": [measure_throughput(trace, trip, ms, options) for trip in TRIPS_MS for ms in durations],
                   "flow": [measure_flow(trace, trip, seed, options) for trip in TRIPS_MS for seed in seeds]}
    print(table_of(results), file=sys.stderr if options.json else sys.stdout)
    if options.json:
        print(json.dumps(results))


if __name__ == "__main__":
    main()
