"""The tables and the targets of the sidecar in `scripts/bench split`. The module is pure."""
import statistics
from typing import Any, NamedTuple

from bench_split_loads import FLOOD, ONE_NAME, SHORT_WORKER, SIDECAR, SPLIT, Scene

MOST_EXTRA_WAIT_S, MOST_LATENCY_RATIO, MOST_FLOOD_RATIO, MOST_ONE_NAME_RATIO = 0.1, 1.05, 0.75, 0.1
COLUMNS = {"short_wait_s": "short mean wait, s", "short_p99_wait_s": "short p99 wait, s",
           "long_latency_s": "long mean latency, s"}

Seeds = list[dict[str, Any]]  # a scene's results; each has "seed", "short_slots", and the figures of its "arms"


class Run(NamedTuple):
    is_short: bool
    is_on_first_worker: bool
    sent: float
    began: float
    ended: float


def figures(runs: list[Run]) -> dict[str, float]:
    waits = sorted(run.began - run.sent for run in runs if run.is_short)
    return {"short_wait_s": round(statistics.fmean(waits), 4), "short_p99_wait_s": round(waits[int(0.99 * len(waits))], 4),
            "long_latency_s": round(statistics.fmean(run.ended - run.sent for run in runs if not run.is_short), 4),
            "long_on_first_worker": sum(run.is_on_first_worker and not run.is_short for run in runs)}


def values_of(seeds: Seeds, arm: str, figure: str) -> list[float]:
    return [seed["arms"][arm][figure] for seed in seeds]


def mean_of(seeds: Seeds, arm: str, figure: str) -> float:
    return statistics.fmean(values_of(seeds, arm, figure))


def ratio_to(seeds: Seeds, arm: str, figure: str) -> float:
    return mean_of(seeds, SHORT_WORKER, figure) / mean_of(seeds, arm, figure)


def limits(scene: Scene, seeds: Seeds) -> list[tuple[str, float, float]]:
    """What is judged, its value, and the most that it may be."""
    if scene.load == ONE_NAME:
        return [("short jobs' mean wait, to the sidecar alone", ratio_to(seeds, SIDECAR, "short_wait_s"), MOST_ONE_NAME_RATIO)]
    if scene.load == FLOOD:
        return [("short jobs' mean wait, to the split", ratio_to(seeds, SPLIT, "short_wait_s"), MOST_FLOOD_RATIO)]
    extra_s = mean_of(seeds, SHORT_WORKER, "short_wait_s") - mean_of(seeds, SPLIT, "short_wait_s")
    return [("short jobs' mean wait beyond the split's, s", extra_s, MOST_EXTRA_WAIT_S),
            ("long jobs' mean latency, to the split", ratio_to(seeds, SPLIT, "long_latency_s"), MOST_LATENCY_RATIO)]


def targets(results: dict[Scene, Seeds]) -> list[dict[str, Any]]:
    return [{"what": f"{scene}: {what}", "value": round(value, 3), "wanted": f"<= {most}", "met": round(value, 3) <= most}
            for scene, seeds in results.items() for what, value, most in limits(scene, seeds)]


def table(scene: Scene, seeds: Seeds) -> list[str]:
    def cell(arm: str, figure: str) -> str:
        values = values_of(seeds, arm, figure)
        spread = f" ({min(values):.2f}..{max(values):.2f})" if len(values) > 1 else ""
        return f"{f'{statistics.fmean(values):.2f}{spread}':>24}"

    slots = " or ".join(map(str, sorted({seed["short_slots"] for seed in seeds})))
    control, words = (SIDECAR, "the sidecar alone") if scene.load == ONE_NAME else (SPLIT, "the split")
    return ["", f"{scene!s:<28}" + "".join(f"{title:>24}" for title in COLUMNS.values()),
            *(f"{arm:<28}" + "".join(cell(arm, figure) for figure in COLUMNS) for arm in scene.arms),
            f"Slots kept for short jobs: {slots}. Long jobs on the short worker: "
            f"{sum(values_of(seeds, SHORT_WORKER, 'long_on_first_worker'))}. "
            f"Long jobs pay {100 * (ratio_to(seeds, control, 'long_latency_s') - 1):+.0f} % against {words}."]


def tables(results: dict[Scene, Seeds]) -> list[str]:
    lines = [line for scene, seeds in results.items() for line in table(scene, seeds)]
    if any(len(seeds) > 1 for seeds in results.values()):
        lines += ["", "A cell has the mean of the seeds and their range. The targets apply to that mean."]
    return lines
