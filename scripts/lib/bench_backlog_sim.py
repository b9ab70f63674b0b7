"""What the window and spilling gain in the simulator, against FIFO. `scripts/bench backlog` calls run().

The first table is the synthetic serverless trace at a load of 0.8, whose backlog is far deeper than any window. The second has
the logs of the Parallel Workloads Archive, at three loads and two numbers of workers. It also has cold bursts: consecutive jobs
of a log that all arrive at once, with nothing learned before. The logs are read from HARBINGER_TRACES or ../shared/traces.
"""
# The serverless trace is generated from the published statistics of Azure Functions 2021. Under FIFO, its backlog reaches
# 615,000 jobs.
#
#   harbinger simulate --generate serverless --load 0.8 --workers 64 --arms fifo,ARM
#
#   ARM                                       what is ordered                                 mean latency
#   daemon:backend=proxy:queue_type=quorum    4,000 jobs                                      -40.3 %
#   daemon:backend=proxy                      32,000 jobs                                     -69.8 %
#   daemon:backend=proxy:spill.enabled=true   4,000 jobs and the oldest of each spill queue   -92.1 %
#   daemon:backend=sidecar                    all jobs, by three priorities                   -89.3 %
import gzip
import json
import os
import pathlib
import statistics
import subprocess
import tempfile
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
HARBINGER = pathlib.Path(os.environ.get("HARBINGER_BUILD", ROOT / "build")) / "src/cli/harbinger"
TRACES = pathlib.Path(os.environ.get("HARBINGER_TRACES") or ROOT.parent / "shared/traces")

SIDECAR = "sidecar"  # its member in the JSON
ARMS = {
    "window of 4,000": "daemon:backend=proxy:queue_type=quorum",
    "default window": "daemon:backend=proxy",
    "spilling": "daemon:backend=proxy:spill.enabled=true",
    "no window": "sept",
    SIDECAR: "daemon",
}
LOG_ARMS = ("default window", "spilling", SIDECAR)
LOADS, WORKERS = "0.5,0.8,0.95", (16, 64)
BURST_JOBS, BURST_WORKERS, BURST_PLACES = 4000, 16, (0.25, 0.5, 0.75)
KEYS = {"LPC": "user,queue", "DAS2": "user,executable"}  # by the start of a log's name; the others have "user"
SWF_COLUMNS = {"run_time": 3, "user": 11, "executable": 13, "queue": 14}
LEAST_GAIN, MOST_LOSS, MOST_WAIT = 0.8, 0.01, 2

Cell = dict[str, dict[str, float]]  # by arm and figure


def harbinger(*args: object, given: str | None = None) -> str:
    done = subprocess.run([str(HARBINGER), *map(str, args)], input=given, capture_output=True, text=True, check=False)
    if done.returncode != 0:
        raise RuntimeError(done.stderr)
    return done.stdout


def simulate(names: tuple[str, ...], *args: object) -> dict[float, Cell]:
    """Each arm against FIFO, by load."""
    arms = ",".join(["fifo", *(ARMS[name] for name in names)])
    runs = json.loads(harbinger("simulate", *args, "--json", "--arms", arms))["runs"]
    cells = {}
    for at in range(0, len(runs), len(names) + 1):
        fifo_wait = runs[at]["all"]["max_wait_ms"]
        cells[runs[at]["load"]] = {
            name: {"mean_change": one["change"], "deepest_backlog": one["max_waiting"],
                   "longest_wait_ratio": one["all"]["max_wait_ms"] / fifo_wait if fifo_wait > 0 else 1.0}
            for name, one in zip(names, runs[at + 1:])}
    return cells


def key_of(log: pathlib.Path) -> str:
    return next((key for start, key in KEYS.items() if log.name.startswith(start)), "user")


def load_cells(log: pathlib.Path, trace: pathlib.Path) -> dict[str, Cell]:
    harbinger("trace", "convert", "--format", "swf", "--key", key_of(log), log, "--out", trace)
    return {f"{log.name.split('-')[0]}, load {load}, {workers} workers": cell for workers in WORKERS
            for load, cell in simulate(LOG_ARMS, trace, "--load", LOADS, "--workers", workers).items()}


def burst_cells(log: pathlib.Path, trace: pathlib.Path) -> dict[str, Cell]:
    with gzip.open(log, "rt", encoding="latin-1") as lines:
        rows = [line.split() for line in lines if line.strip() and not line.startswith(";")]
    jobs = [f"{'/'.join(row[SWF_COLUMNS[field]] for field in key_of(log).split(','))},0,{row[SWF_COLUMNS['run_time']]}"
            for row in rows if float(row[SWF_COLUMNS["run_time"]]) > 0]
    cells = {}
    for place in BURST_PLACES:
        first = int(place * len(jobs))
        harbinger("trace", "convert", "--format", "csv", "--out", trace,
                  given="\n".join(["key,arrival,duration", *jobs[first:first + BURST_JOBS], ""]))
        name = f"{log.name.split('-')[0]}, cold burst at {place:.0%}"
        cells[name] = simulate(LOG_ARMS, trace, "--history", 0, "--workers", BURST_WORKERS)[0]
    return cells


def verdict(is_met: bool) -> str:
    return "met" if is_met else "MISSED"


def title(arm: str) -> str:
    return "the sidecar" if arm == SIDECAR else arm


def in_words(figures: dict[str, float]) -> str:
    return f"{100 * figures['mean_change']:+7.1f} % {figures['longest_wait_ratio']:5.2f}x"


def serverless() -> dict[str, Any]:
    cell = simulate(tuple(ARMS), "--generate", "serverless", "--load", 0.8, "--workers", 64)[0.8]
    print("Simulated: the serverless trace at load 0.8, 64 workers. Mean latency and longest wait against FIFO, deepest backlog.")
    for name, figures in cell.items():
        print(f"  {title(name):<18}{in_words(figures)} {figures['deepest_backlog']:>9,}")
    is_met = cell["spilling"]["mean_change"] <= -LEAST_GAIN
    print(f"  Target, a gain of at least {100 * LEAST_GAIN:.0f} % with spilling: {verdict(is_met)}\n", flush=True)
    return {"arms": cell, "target_met": is_met}


def summary_of(cells: list[Cell], arm: str) -> dict[str, float]:
    changes = [cell[arm]["mean_change"] for cell in cells]
    return {"mean_change": statistics.mean(changes), "worst_mean_change": max(changes),
            "longest_wait_ratio": max(cell[arm]["longest_wait_ratio"] for cell in cells)}


def real_logs(logs: list[pathlib.Path]) -> dict[str, Any]:
    loads: dict[str, Cell] = {}
    bursts: dict[str, Cell] = {}
    with tempfile.TemporaryDirectory() as folder:
        for log in logs:
            loads |= load_cells(log, pathlib.Path(folder) / "trace")
            bursts |= burst_cells(log, pathlib.Path(folder) / "trace")
    summary = {part: {arm: summary_of(list(cells.values()), arm) for arm in LOG_ARMS}
               for part, cells in (("loads", loads), ("bursts", bursts))}
    print("Simulated: logs of the Parallel Workloads Archive (D. Feitelson). Mean latency and longest wait against FIFO.")
    print(f"  {'':<32}" + "".join(f"{title(arm):>19}" for arm in LOG_ARMS))
    for name, cell in (loads | {"average; worst wait": summary["loads"]} | bursts
                       | {"bursts: average; worst wait": summary["bursts"]}).items():
        print(f"  {name:<32}" + "".join(f"{in_words(cell[arm]):>19}" for arm in LOG_ARMS))
    met = {arm: all(part[arm]["worst_mean_change"] <= MOST_LOSS and part[arm]["longest_wait_ratio"] < MOST_WAIT
                    for part in summary.values()) for arm in LOG_ARMS}
    print(f"  Target, no cell more than {100 * MOST_LOSS:.0f} % worse and the longest wait under {MOST_WAIT} times FIFO's: "
          + ", ".join(f"{title(arm)} {verdict(is_met)}" for arm, is_met in met.items()), flush=True)
    return {"cells": loads, "bursts": bursts, "summary": summary, "target_met": met}


def run() -> dict[str, Any]:
    """Prints both tables and returns their figures. Without logs, "logs" is None."""
    logs = sorted(TRACES.glob("*.swf.gz"))
    results = {"serverless": serverless(), "logs": real_logs(logs) if logs else None}
    if not logs:
        print(f"The real logs were not simulated: {TRACES} has no *.swf.gz. Set HARBINGER_TRACES.")
    return results


if __name__ == "__main__":
    run()
