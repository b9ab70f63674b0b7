"""Runs the production flow at the paper's load, for `scripts/results`.

A short run of a plain queue, in DIR/calibration, measures this machine. Each seed then gets its own rate scale, unless the
variable RATE_SCALE sets one for all. DIR keeps the finished runs, so an interrupted experiment resumes with the same scales.
"""
import argparse
import functools
import os
import pathlib
import signal
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from typing import Any, NamedTuple

import lab_normal
import rate_scale
from lab_normal import PAPERS_LOAD, PLAIN, Run
from lab_runs import read_run
from lab_servers import Failed
from rate_scale import PAPERS_SCALE, Load, Slowdowns

CALIBRATION_SEED, CALIBRATION_S = 11, 40
NOT_COMPARABLE = 3  # the exit code if a run missed the paper's load

Finished = Mapping[tuple[int, str], Any]  # run.json by seed and arm


def say(text: str) -> None:
    print(f"results: {text}", file=sys.stderr, flush=True)


def in_words(load: Load) -> str:
    return f"{load['steady']:.2f} in the steady phase and {load['flash']:.2f} in the flash sale"


class Flow(NamedTuple):
    """A folder of runs of `harbinger lab prodflow`."""
    harbinger: pathlib.Path  # in a build folder
    out: pathlib.Path
    seconds: float

    def finished(self) -> Finished:
        runs = {path: read_run(path) for path in sorted(self.out.glob("seed-*/*/run.json"))}
        return {(facts["seed"], path.parent.name): facts for path, facts in runs.items()}

    def read(self, seed: int, arm: str) -> Run:
        folder = self.out / f"seed-{seed}" / arm
        run = lab_normal.read(folder, read_run(folder / "run.json"))
        if run is None:
            raise Failed(f"{folder} has no measurements; delete it, and run the same command again")
        return run

    def plan(self, seed: int, scale: float) -> rate_scale.Plan:
        return rate_scale.read_plan(self.harbinger.parent / "../lab/loadgen/prodflow", seed, self.seconds, scale)

    def run(self, seed: int, arms: Sequence[str], scale: float) -> bool:
        """Makes the seed's missing runs, and tells whether all of them count. The lab ends when this process does."""
        code = subprocess.call(["setpriv", "--pdeathsig", "TERM", str(self.harbinger), "lab", "prodflow", "--out", str(self.out),
                                "--seeds", str(seed), "--arms", ",".join(arms), "--seconds", f"{self.seconds:g}",
                                "--rate-scale", str(scale)], stdout=subprocess.DEVNULL)
        if code not in (0, 1):
            raise self.unfinished()
        return code == 0

    def unfinished(self) -> Failed:
        return Failed(f"the experiment in {self.out} is unfinished; run the same command again to resume it")


def calibrate(flow: Flow) -> Slowdowns:
    short = flow._replace(out=flow.out / "calibration", seconds=min(flow.seconds, CALIBRATION_S))
    if not short.finished():
        say("calibrating the load to this machine")
        if not short.run(CALIBRATION_SEED, [PLAIN], PAPERS_SCALE):
            raise flow.unfinished()
    return rate_scale.slowdowns_of(short.read(CALIBRATION_SEED, PLAIN).jobs, short.plan(CALIBRATION_SEED, PAPERS_SCALE))


def override() -> float | None:
    text = os.environ.get("RATE_SCALE")
    try:
        return float(text) if text else None
    except ValueError:
        raise Failed(f"RATE_SCALE must be a number, not '{text}'") from None


def choose_scales(flow: Flow, seeds: Sequence[int]) -> dict[int, float]:
    """Prints each seed's rate scale. A seed that has a finished run keeps that run's scale, because its arms are compared."""
    kept = {seed: facts["rate_scale"] for (seed, _), facts in flow.finished().items()}
    forced = override()
    slowdowns = calibrate(flow) if forced is None and not kept.keys() >= set(seeds) else {}
    scales = {}
    for seed in seeds:
        if forced is not None:
            if kept.get(seed, forced) != forced:
                raise Failed(f"{flow.out}/seed-{seed} has runs at a rate scale of {kept[seed]:g}; delete it, or unset RATE_SCALE")
            scales[seed], why = forced, "from RATE_SCALE"
        elif seed in kept:
            scales[seed], why = kept[seed], "as in its finished runs"
        else:
            scales[seed], load = rate_scale.choose(functools.partial(flow.plan, seed), slowdowns)
            why = f"for a load of {in_words(load)}"
        print(f"seed {seed}: rate scale {scales[seed]:g}, {why}", flush=True)
    return scales


def measure(flow: Flow, seeds: Sequence[int], rounds: Sequence[Sequence[str]]) -> None:
    """Runs the arms of each round with all seeds before the next round begins. A failed run does not stop the others."""
    scales, finished = choose_scales(flow, seeds), flow.finished()
    steps = [(seed, arms) for arms in rounds for seed in seeds]
    missing = [(seed, arms) for seed, arms in steps if any((seed, arm) not in finished for arm in arms)]
    # With nothing missing, the lab is still called once: it checks the folder and writes summary.txt.
    counted = [flow.run(seed, arms, scales[seed]) for seed, arms in missing or steps[:1]]
    if not all(counted):
        raise flow.unfinished()


def check_loads(out: pathlib.Path, runs: Finished) -> int:
    """Names each run that missed the paper's load, and returns the exit code."""
    missed = {run: facts["utilisation"] for run, facts in runs.items() if not rate_scale.is_papers_load(facts["utilisation"])}
    for (seed, arm), load in missed.items():
        print(f"Seed {seed}, {arm}: the load was {in_words(load)}.")
    ranges = " and ".join(f"{low} to {high}" for low, high in PAPERS_LOAD.values())
    if not missed:
        print(f"Every run met the paper's load in the steady phase and the flash sale: {ranges}.")
        return 0
    print(f"The paper's load is {ranges}, so the figures are not comparable.\n"
          f"Delete {out}/calibration and the folders of those seeds, and measure again on an idle machine.")
    return NOT_COMPARABLE


def seed_list(text: str) -> list[int]:
    return list(dict.fromkeys(int(word) for word in text.split(",")))


def parser_of(doc: str | None) -> argparse.ArgumentParser:
    parser = argparse.ArgumentParser(description=doc)
    parser.add_argument("harbinger", type=pathlib.Path, help="src/cli/harbinger in a build folder")
    parser.add_argument("out", type=pathlib.Path, metavar="DIR")
    parser.add_argument("seconds", type=float, nargs="?", default=300, help="how long jobs arrive in each run [300]")
    return parser


def exit_with(program: Callable[[], int]) -> None:
    try:
        sys.exit(program())
    except Failed as why:
        sys.exit(f"results: {why}")
    except KeyboardInterrupt:
        sys.exit(128 + signal.SIGINT)


def main() -> int:
    parser = parser_of(__doc__)
    parser.add_argument("--seeds", type=seed_list, required=True)
    parser.add_argument("--arms", type=lambda text: text.split(","), required=True)
    options = parser.parse_args()
    flow = Flow(options.harbinger, options.out, options.seconds)
    measure(flow, options.seeds, [options.arms])
    print((flow.out / "summary.txt").read_text(encoding="utf-8"))
    return check_loads(flow.out, flow.finished())  # the summary covers the whole folder, so the check does too


if __name__ == "__main__":
    exit_with(main)
