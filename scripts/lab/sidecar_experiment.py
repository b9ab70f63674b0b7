"""The paper's sidecar experiment, for `scripts/results`.

The production flow runs at the paper's load in three arms. FIFO and the paper's sidecar run first with every seed, because the
paper's figure needs only those two. DIR keeps the finished runs, so an interrupted experiment resumes.
"""
import collections
import json
import pathlib
import random
import statistics
import subprocess
from collections.abc import Iterator, Mapping, Sequence

import calibrated_flow
import lab_normal
from calibrated_flow import Finished, Flow
from lab_normal import PLAIN, Job, Run
from lab_servers import Failed

PAPERS_ARM, DEFAULT_ARM = "sidecar-predictive", "sidecar-sept"
ARMS = {PLAIN: "plain RabbitMQ (FIFO)", PAPERS_ARM: "the paper's sidecar", DEFAULT_ARM: "the default sidecar"}
PAPERS_CHANGE, PAPERS_INTERVAL = -0.576, (-0.586, -0.568)  # Table 15, S3
DEFAULT_SEED = 11
RESAMPLES, BOOTSTRAP_SEED = 10_000, 2026  # the reference's
PLOT_POINTS = 30

Runs = Mapping[str, Mapping[int, Run]]  # by arm and seed; each seed has a run of FIFO
Changes = Mapping[str, Mapping[int, Mapping[str, float]]]  # of the mean latency, by arm and seed: measured and normalised


def changes_of(runs: Runs) -> Changes:
    return {arm: {seed: {way: ratios["mean"] - 1 for way, ratios in lab_normal.compare(run, runs[PLAIN][seed]).items()}
                  for seed, run in by_seed.items()} for arm, by_seed in runs.items() if arm != PLAIN}


def interval(changes: Sequence[float]) -> tuple[float, float]:
    """The paper's 95 % bootstrap interval of the mean of the seeds' changes."""
    draw_from = random.Random(BOOTSTRAP_SEED).choices
    means = sorted(statistics.fmean(draw_from(changes, k=len(changes))) for _ in range(RESAMPLES))
    tail = RESAMPLES // 40
    return means[tail], means[-1 - tail]


def percent(change: float) -> str:
    return f"{100 * change:+.1f} %"


def span(bounds: tuple[float, float]) -> str:
    return f"{100 * bounds[0]:+.1f} to {percent(bounds[1])}"


def seeds_table(runs: Runs, changes: Changes, finished: Finished) -> Iterator[str]:
    row = "{:<8}{:>12}{:>13}{:>12}{:>22}{:>22}{:>22}".format
    yield row("seed", "rate scale", "steady load", "flash load", "FIFO's mean latency", ARMS[PAPERS_ARM], ARMS[DEFAULT_ARM])
    for seed, run in runs[PLAIN].items():
        facts = finished[seed, PLAIN]
        yield row(seed, f"{facts['rate_scale']:g}", *(f"{facts['utilisation'][phase]:.2f}" for phase in ("steady", "flash")),
                  f"{lab_normal.figures(run.jobs)['mean'] / 1000:.2f} s",
                  *(percent(changes[arm][seed]["measured"]) if seed in changes.get(arm, {}) else "-"
                    for arm in (PAPERS_ARM, DEFAULT_ARM)))


def table(runs: Runs, changes: Changes) -> Iterator[str]:
    """As in the paper, a time is the median over the seeds, and a change is the mean of the seeds' changes."""
    row = "{:<22}{:>9}{:>10}{:>13}{:>11}{:>13}{:>9}{:>14}".format
    yield f"{'':<24}{' mean latency ':-^41}{'short jobs':>13}{'':>9}{'long jobs':>14}"
    yield row("", "", "change", "equal speed", "the paper", "median", "p99", "longest wait")
    for arm, by_seed in runs.items():
        figures = [lab_normal.figures(run.jobs) for run in by_seed.values()]
        seconds = {name: f"{statistics.median(each[name] for each in figures) / 1000:.2f} s" for name in figures[0]}
        means = ["" if arm == PLAIN else percent(statistics.fmean(change[way] for change in changes[arm].values()))
                 for way in ("measured", "normalised")]
        yield row(ARMS[arm], seconds["mean"], *means, percent(PAPERS_CHANGE) if arm == PAPERS_ARM else "", seconds["p50"],
                  seconds["p99"], seconds["max_wait"])


def intervals(changes: Changes) -> Iterator[str]:
    for arm, by_seed in changes.items():
        name = ARMS[arm].capitalize()
        if len(by_seed) < 2:
            yield f"{name} has one seed, and an interval needs two. The paper used --seeds 11,22,33,44,55."
            continue
        measured, normalised = (interval([change[way] for change in by_seed.values()]) for way in ("measured", "normalised"))
        yield f"{name}, over {len(by_seed)} seeds: the 95 % interval is {span(measured)}, or {span(normalised)} at equal speed."
        if arm == PAPERS_ARM:
            verb = "includes" if measured[0] <= PAPERS_CHANGE <= measured[1] else "misses"
            yield f"The measured interval {verb} the paper's {percent(PAPERS_CHANGE)}, whose own is {span(PAPERS_INTERVAL)}."


def latency_over_time(runs: Sequence[Sequence[Job]], step_s: float) -> list[tuple[float, float]]:
    """The mean latency in seconds of the jobs that arrived in each step of their run."""
    steps = collections.defaultdict(list)
    for jobs in runs:
        first = min(job.submit for job in jobs)
        for job in jobs:
            steps[(job.submit - first) / 1000 // step_s].append((job.end - job.submit) / 1000)
    return [((step + 0.5) * step_s, statistics.fmean(latencies)) for step, latencies in sorted(steps.items())]


def draw(runs: Runs, seconds: float) -> str:
    plot = {"kind": "lines", "title": "The production flow", "desc": "Each arm's mean latency by the jobs' time of arrival",
            "x": "arrival, s", "y": "mean latency, s",
            "series": [{"label": ARMS[arm],
                        "points": latency_over_time([run.jobs for run in by_seed.values()], seconds / PLOT_POINTS)}
                       for arm, by_seed in runs.items()]}
    return subprocess.run([pathlib.Path(__file__).with_name("plot"), "--alone", "--width", "800"], input=json.dumps(plot),
                          stdout=subprocess.PIPE, text=True, check=True).stdout


def summarise(flow: Flow, seeds: Sequence[int] | None) -> int:
    """Prints the figures of those seeds, or of all, whose run of FIFO has finished. Returns the exit code."""
    there = flow.finished()
    finished = {(seed, arm): there[seed, arm] for seed, arm in sorted(there)
                if arm in ARMS and (seed, PLAIN) in there and (seeds is None or seed in seeds)}
    if not finished:
        raise Failed(f"{flow.out} has no finished run of {PLAIN}{' with those seeds' if seeds else ''}")
    runs = {arm: by_seed for arm in ARMS
            if (by_seed := {seed: flow.read(seed, arm) for seed, its_arm in finished if its_arm == arm})}
    changes = changes_of(runs)
    print("", *seeds_table(runs, changes, finished), "", *table(runs, changes), "", *intervals(changes), sep="\n")
    print("\"Equal speed\" corrects for the drift of this machine's speed.")
    (flow.out / "latency.svg").write_text(draw(runs, flow.seconds), encoding="utf-8")
    print(f"The plot is {flow.out / 'latency.svg'}. To measure again, delete its folder.")
    return calibrated_flow.check_loads(flow.out, finished)


def main() -> int:
    parser = calibrated_flow.parser_of(__doc__)
    parser.add_argument("--seeds", type=calibrated_flow.seed_list, help=f"[{DEFAULT_SEED}; with --summary, all in DIR]")
    parser.add_argument("--summary", action="store_true", help="print the figures of the finished runs, and measure nothing")
    options = parser.parse_args()
    flow = Flow(options.harbinger, options.out, options.seconds)
    if options.summary:
        return summarise(flow, options.seeds)
    seeds = options.seeds or [DEFAULT_SEED]
    calibrated_flow.measure(flow, seeds, [[PLAIN, PAPERS_ARM], [DEFAULT_ARM]])
    return summarise(flow, seeds)


if __name__ == "__main__":
    calibrated_flow.exit_with(main)
