#!/usr/bin/python3
"""chain_logs.py HARBINGER [--table]: simulates key.chain on published job logs, and checks it against FIFO.

HARBINGER_TRACES names the folder with the logs, by default ../shared/traces.
With --table, the script also runs the arms without the chain. It prints each mean latency against FIFO's, averaged over
16 and 64 workers and three loads. A job's size is the run time that its user requested. A cold burst is 4,000 jobs that
arrive at once, before anything is learned. The simulator makes no pass, so its sidecar gains nothing there.
"""
import csv
import gzip
import os
import pathlib
import random
import statistics
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from typing import NamedTuple

# The numbers of SWF's fields, from 0.
SUBMITTED, RUN_TIME, REQUESTED_TIME, USER, GROUP, EXECUTABLE, QUEUE = 1, 3, 8, 11, 12, 13, 14
LOGS = {"DAS2-fs1": (USER, EXECUTABLE), "KTH-SP2": (GROUP, USER), "LPC-EGEE": (USER, QUEUE)}  # producer and kind
CHECKED = ["sept-chain", "sept-priorities:key.chain=true:size_bins=true"]
COMPARED = ["sept", "sept:summary=mean", "sept:size_bins=true", "sept-chain:summary=mean", "sept-priorities"]
BURST_JOBS = 4000


class Job(NamedTuple):
    producer: str
    key: str
    arrival: str
    duration: str
    size: int


class Cell(NamedTuple):
    """An arm's results as multiples of FIFO's."""
    mean: float
    longest_wait: float


def read_log(path: pathlib.Path, producer: int, kind: int) -> list[Job]:
    with (gzip.open if path.suffix == ".gz" else open)(path, "rt", encoding="latin-1") as lines:
        rows = [line.split() for line in lines if line.strip() and not line.startswith(";")]
    return [Job(row[producer], f"{row[producer]}_{row[kind]}", row[SUBMITTED], row[RUN_TIME],
                max(0, int(row[REQUESTED_TIME]))) for row in rows if float(row[RUN_TIME]) > 0]


def workloads(jobs: list[Job]) -> Iterator[tuple[str, list[list[Job]]]]:
    rng = random.Random(1)
    yield "requested time as size", [jobs]
    yield "random sizes", [[job._replace(size=2 ** rng.randrange(8)) for job in jobs]]
    others = rng.sample(jobs, len(jobs))
    yield "shuffled durations", [[job._replace(duration=other.duration) for job, other in zip(jobs, others)]]
    starts = [len(jobs) * quarter // 4 - BURST_JOBS // 2 for quarter in (1, 2, 3)]
    yield "cold bursts", [[job._replace(arrival="0") for job in jobs[start:start + BURST_JOBS]] for start in starts]


def simulate(harbinger: str, jobs: list[Job], arms: list[str]) -> Iterator[tuple[str, Cell]]:
    def run(*words: str) -> str:
        return subprocess.run([harbinger, *words], check=True, capture_output=True, text=True).stdout

    is_burst = jobs[0].arrival == jobs[-1].arrival
    with tempfile.TemporaryDirectory() as folder:
        with open(f"{folder}/jobs.csv", "w", encoding="utf-8", newline="") as out:
            csv.writer(out).writerows([Job._fields, *jobs])
        run("trace", "convert", "--format=csv", "--producer=producer", "--size=size", f"{folder}/jobs.csv",
            f"--out={folder}/jobs.hbt")
        for workers in (16, 64):
            said = run("simulate", f"{folder}/jobs.hbt", "--csv", "--windows=1", f"--workers={workers}",
                       f"--arms=fifo,{','.join(arms)}", "--history=0" if is_burst else "--load=0.5,0.8,0.95")
            rows = [row for row in csv.DictReader(said.splitlines()) if row["scope"] == "all"]
            fifo = {row["load"]: row for row in rows if row["arm"] == "fifo"}
            for row in rows:
                yield row["arm"], Cell(*(max(float(row[name]), 1) / max(float(fifo[row["load"]][name]), 1)
                                         for name in ("mean_ms", "max_wait_ms")))


def is_within_limits(workload: str, cell: Cell) -> bool:
    return cell.mean <= 1.01 and cell.longest_wait < 2 and (workload != "shuffled durations" or cell.mean >= 0.98)


def main() -> int:
    folder = os.environ.get("HARBINGER_TRACES") or pathlib.Path(__file__).resolve().parents[3] / "shared/traces"
    paths = {name: path for name in LOGS for path in pathlib.Path(folder).glob(f"{name}*.swf*")}
    if not paths:
        print(f"1..0 # SKIP no real logs in {folder}")
        return 0
    arms = CHECKED + (COMPARED if "--table" in sys.argv else [])
    results = []
    for name, path in paths.items():
        for workload, traces in workloads(read_log(path, *LOGS[name])):
            found = [pair for jobs in traces for pair in simulate(sys.argv[1], jobs, arms)]
            cells = {arm: [cell for its_arm, cell in found if its_arm == arm] for arm in arms}
            results.append(all(is_within_limits(workload, cell) for arm in CHECKED for cell in cells[arm]))
            print(f"{'ok' if results[-1] else 'not ok'} {len(results)} - {name}, {workload}")
            for arm in arms:
                changes = [100 * (cell.mean - 1) for cell in cells[arm]]
                print(f"#   {arm:46} mean {statistics.mean(changes):+5.1f} %, worst cell {max(changes):+5.1f} %, "
                      f"longest wait {max(cell.longest_wait for cell in cells[arm]):.2f}x", flush=True)
    print(f"1..{len(results)}")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
