"""sidecar_experiment.py HARBINGER DIR [SECONDS]: the paper's sidecar experiment with one seed, for `scripts/results`.

A short run of a plain queue finds the arrival rate that loads this machine as the paper's was loaded. The production flow then
runs for SECONDS (300) in each of three arms. DIR keeps the finished runs, so an interrupted experiment resumes.
"""
import collections
import json
import pathlib
import statistics
import subprocess
import sys
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import lab_normal
from lab_normal import PLAIN, Job, Run

ARMS = {PLAIN: "plain RabbitMQ (FIFO)", "sidecar-predictive": "the paper's sidecar", "sidecar-sept": "the default sidecar"}
PAPERS_CHANGE = {"sidecar-predictive": "-57.6 %"}  # Table 15, S3
SEED = 11
FIRST_SCALE = 1.8
FLASH_LOAD = (1.2, 1.5)  # the work that arrives during the paper's flash sale, divided by the workers' time
PLOT_POINTS = 30


def run_flow(harbinger: str, out: pathlib.Path, arms: Sequence[str], seconds: float, scale: float) -> None:
    done = subprocess.run([harbinger, "lab", "prodflow", "--out", str(out), "--seeds", str(SEED), "--arms", ",".join(arms),
                           "--seconds", f"{seconds:g}", "--rate-scale", f"{scale:g}"], stdout=subprocess.DEVNULL, check=False)
    if done.returncode != 0:
        sys.exit(f"results: the experiment in {out} is unfinished; run the same command again to resume it")


def facts_of(out: pathlib.Path, arm: str) -> Any:
    return json.loads((out / f"seed-{SEED}" / arm / "run.json").read_text(encoding="utf-8"))


def read_run(out: pathlib.Path, arm: str) -> Run:
    run = lab_normal.read(out / f"seed-{SEED}" / arm, facts_of(out, arm))
    if run is None:
        sys.exit(f"results: the run of {arm} has no measurements; delete {out} and start again")
    return run


def calibrated_scale(flash_load: float) -> float:
    """The rate scale for the middle of the paper's range, given the load at FIRST_SCALE."""
    return round(FIRST_SCALE * statistics.fmean(FLASH_LOAD) / flash_load, 2)


def table(runs: Mapping[str, Run]) -> Iterator[str]:
    row = "{:<22}{:>9}{:>10}{:>13}{:>11}{:>13}{:>9}{:>14}".format
    yield f"{'':<24}{' mean latency ':-^41}{'short jobs':>13}{'':>9}{'long jobs':>14}"
    yield row("", "", "change", "equal speed", "the paper", "median", "p99", "longest wait")
    for arm, run in runs.items():
        seconds = {name: f"{ms / 1000:.2f} s" for name, ms in lab_normal.figures(run.jobs).items()}
        ratios = lab_normal.compare(run, runs[PLAIN])
        changes = ["" if arm == PLAIN else f"{100 * (ratios[way]['mean'] - 1):+.1f} %" for way in ("measured", "normalised")]
        yield row(ARMS[arm], seconds["mean"], *changes, PAPERS_CHANGE.get(arm, ""), seconds["p50"], seconds["p99"],
                  seconds["max_wait"])


def load_note(flash_load: float, scale: float) -> str:
    low, high = FLASH_LOAD
    note = f"At a rate scale of {scale:g}, the flash sale's load was {flash_load:.2f}; the paper's range is {low} to {high}."
    return note if low <= flash_load <= high else note + " The figures are not comparable: measure again on an idle machine."


def latency_over_time(jobs: Sequence[Job], step_s: float) -> list[tuple[float, float]]:
    """The mean latency in seconds of the jobs that arrived in each step."""
    first = min(job.submit for job in jobs)
    steps = collections.defaultdict(list)
    for job in jobs:
        steps[(job.submit - first) / 1000 // step_s].append((job.end - job.submit) / 1000)
    return [((step + 0.5) * step_s, statistics.fmean(latencies)) for step, latencies in sorted(steps.items())]


def draw(runs: Mapping[str, Run], seconds: float) -> str:
    plot = {"kind": "lines", "title": "The production flow", "desc": "Each arm's mean latency by the jobs' time of arrival",
            "x": "arrival, s", "y": "mean latency, s",
            "series": [{"label": ARMS[arm], "points": latency_over_time(run.jobs, seconds / PLOT_POINTS)}
                       for arm, run in runs.items()]}
    return subprocess.run([pathlib.Path(__file__).with_name("plot"), "--alone", "--width", "800"], input=json.dumps(plot),
                          stdout=subprocess.PIPE, text=True, check=True).stdout


def main(harbinger: str, out: pathlib.Path, seconds: float) -> None:
    print("results: calibrating the load to this machine", file=sys.stderr, flush=True)
    run_flow(harbinger, out / "calibration", [PLAIN], min(seconds, 40), FIRST_SCALE)
    scale = calibrated_scale(facts_of(out / "calibration", PLAIN)["utilisation"]["flash"])
    run_flow(harbinger, out, list(ARMS), seconds, scale)
    runs = {arm: read_run(out, arm) for arm in ARMS}
    print("", *table(runs), "", sep="\n")
    print(load_note(facts_of(out, PLAIN)["utilisation"]["flash"], scale))
    print("\"Equal speed\" corrects for the drift of this machine's speed. These are runs of one seed; the paper has five.")
    (out / "latency.svg").write_text(draw(runs, seconds), encoding="utf-8")
    print(f"The plot is {out / 'latency.svg'}. To measure again, delete its folder.")


if __name__ == "__main__":
    try:
        main(sys.argv[1], pathlib.Path(sys.argv[2]), float(sys.argv[3]) if len(sys.argv) > 3 else 300)
    except KeyboardInterrupt:
        sys.exit(130)
