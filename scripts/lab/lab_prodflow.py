"""The production flow as an experiment. `harbinger lab prodflow` runs it with workers that compute, and emulated_flow.py with
workers that sleep."""
import collections
import json
import pathlib
import statistics
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

import lab_normal
from lab_arms import Arm
from lab_gain import forecasts, save_gain
from lab_normal import PAPERS_LOAD
from lab_runs import Lab, read_run
from lab_servers import Failed

LATE_MS = 100  # what a broker may hold its producers up by: a message's latency begins when it was really sent
DRAIN_S, USUAL_S = 180, 300  # the reference waits so long for what is left after so many seconds of arrivals
PAPERS_SCALE, PAPERS_WORKERS = 1.8, 4

Facts = Mapping[str, Any]  # run.json


def correction(utilisation: Mapping[str, float]) -> float | None:
    """The factor of all rates that leaves both phases furthest within the paper's load, or None if no factor suits both."""
    least = max(low / utilisation[phase] for phase, (low, _) in PAPERS_LOAD.items())
    most = min(high / utilisation[phase] for phase, (_, high) in PAPERS_LOAD.items())
    return (least + most) / 2 if least <= most else None


def is_emulated(facts: Facts) -> bool:
    return bool(facts.get("emulated"))


def refuse_mixture(out: pathlib.Path, emulates: bool) -> None:
    """Runs whose workers compute are never compared with runs whose workers sleep."""
    if any(is_emulated(read_run(path)) != emulates for path in out.glob("seed-*/*/run.json")):
        theirs, ours = ("computed", "sleep") if emulates else ("slept", "compute")
        raise Failed(f"{out} has runs whose workers {theirs}, and the new ones would {ours}; "
                     + ("move that folder away to measure again" if emulates else "another --out is needed"))


class Prodflow(Lab):
    name = "prodflow"
    judges = {"table15.yaml": ".", "table14.yaml": "table14"}
    emulates = False

    def flow(self, seed: int) -> dict[str, Any]:
        options = self.options
        return {"seed": seed, "seconds": options.seconds, "rate_scale": options.rate_scale, "workers": options.workers}

    def required_of(self, seed: int) -> dict[str, Any]:
        """Only runs of one seed are compared with each other, so a seed that is not run now may have another rate scale."""
        return {name: value for name, value in self.flow(seed).items() if name != "rate_scale" or seed in self.options.seeds}

    def finished(self) -> dict[tuple[str, str], Facts]:
        refuse_mixture(self.options.out, self.emulates)
        return super().finished()

    def words(self, _seed: int) -> dict[str, Any]:
        return {"drain": DRAIN_S * max(1, self.options.seconds / USUAL_S)}  # a longer flow leaves a longer backlog

    def prepare(self, arm: Arm, _seed: int, _scratch: pathlib.Path) -> Arm:
        """The workers of today's sidecar choose their prefetch, as the worker modules do. The paper's arms have 1."""
        return arm._replace(prefetch="auto") if arm.name.startswith("sidecar-sept") else arm

    def keep(self, server: object, folder: pathlib.Path) -> None:
        save_gain(server, folder)

    def describe(self, result: Facts) -> str:
        busy = ", ".join(f"{phase} {share:.2f}" for phase, share in result["utilisation"].items())
        return f"{result['completed']:,} messages; workers' time asked for: {busy}"

    def runs_by_arm(self) -> dict[str, list[Facts]]:
        by_arm = collections.defaultdict(list)
        for (_, arm), there in self.finished().items():
            by_arm[arm].append(there)
        return by_arm

    def loads(self) -> Iterator[str]:
        """The lines of a table: by arm, the worker time that each phase asks for, as a share of what there is."""
        by_arm = self.runs_by_arm()
        phases = list(next(iter(by_arm.values()))[0]["utilisation"])
        yield f"{'worker time asked for':<36}" + "".join(f"{phase:>10}" for phase in phases)
        for arm, runs in by_arm.items():
            medians = {phase: statistics.median(run["utilisation"][phase] for run in runs) for phase in phases}
            yield (f"{arm:<36}" + "".join(f"{share:>10.2f}" for share in medians.values())
                   + self.wrong(arm, medians, runs))
        comparisons = lab_normal.comparisons(self.options.out, self.finished())
        (self.options.out / "normalised.json").write_text(json.dumps(comparisons, indent=1) + "\n", encoding="utf-8")
        yield from lab_normal.table(comparisons)
        yield from forecasts(self.options.out, self.finished())

    def notes(self) -> list[str]:
        options = self.options
        scales = {run["seed"]: f"{run['rate_scale']:g}" for run in self.finished().values()}
        distinct = set(scales.values())
        scale = distinct.pop() if len(distinct) == 1 else ", ".join(f"{scales[seed]} (seed {seed})" for seed in sorted(scales))
        return [*super().notes(), f"{options.seconds:g} s of arrivals, rate scale {scale}, {options.workers} workers"]

    def wrong(self, arm: str, medians: Mapping[str, float], runs: Sequence[Facts]) -> str:
        """What makes an arm's figures hard to compare; mostly nothing."""
        late_ms, scale = max(run["latest_by_ms"] for run in runs), statistics.median(run["rate_scale"] for run in runs)
        text = f"  messages were sent up to {late_ms / 1000:.1f} s late, which is in no latency" if late_ms > LATE_MS else ""
        outside = [phase for phase, (low, high) in PAPERS_LOAD.items() if not low <= medians[phase] <= high]
        if outside and arm.endswith("-fifo") and self.options.seconds >= 60 and all(medians.values()):
            factor = correction(medians)
            advice = (f"--rate-scale {scale * factor:.3g} for all arms would be" if factor
                      else "no --rate-scale suits both phases; more seeds or seconds may")
            text += f"  not the reference's load: {advice}"
        return text
