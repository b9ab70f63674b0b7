"""Finds the rate scale at which a seed of the production flow loads a machine as the paper's was loaded.

A short run shows how much longer than planned each kind of job takes. That ratio describes the machine, whichever jobs
happened to arrive. Applied to the planned work of a whole run, it predicts that run's load.

The load is not proportional to the scale, because each scale draws other jobs from the seed, and a few exports and timeouts
make up much of the work. The search therefore plans the run at each scale that it considers.
"""
import collections
import json
import pathlib
import statistics
import subprocess
from collections.abc import Callable, Mapping, Sequence
from typing import Any

from lab_normal import PAPERS_LOAD, Job

PAPERS_SCALE = 1.8
CLOSE_ENOUGH = 1 / 3  # the middle third of each range leaves room for the machine's speed to drift
STEPS = 30  # of 0.01, to each side of the first estimate

Plan = Mapping[str, Any]  # by phase: workers_ms, and work_ms by kind of job, at the speed of the reference's machine
Load = Mapping[str, float]  # by phase: the work that arrives, divided by the workers' time
Slowdowns = Mapping[str, float]  # by kind of job: the measured work divided by the planned work


def read_plan(prodflow: pathlib.Path, seed: int, seconds: float, scale: float) -> Plan:
    """Asks the load generator, which needs no broker for this."""
    plan: Plan = json.loads(subprocess.check_output([str(prodflow), "plan=1", f"seed={seed}", f"seconds={seconds:g}",
                                                     f"rate_scale={scale:g}"]))
    return plan


def slowdowns_of(jobs: Sequence[Job], plan: Plan) -> Slowdowns:
    """Compares a run's jobs with its plan. A kind of job that did not arrive gets the ratio of all the work."""
    planned: dict[str, float] = collections.defaultdict(float)
    measured: dict[str, float] = collections.defaultdict(float)
    for phase in plan.values():
        for kind, ms in phase["work_ms"].items():
            planned[kind] += ms
    for job in jobs:
        measured[job.kind] += job.failed + job.compute + job.sleep
    overall = sum(measured.values()) / sum(planned.values())
    return {kind: measured[kind] / ms if ms else overall for kind, ms in planned.items()}


def predicted_load(plan: Plan, slowdowns: Slowdowns) -> Load:
    return {name: sum(ms * slowdowns[kind] for kind, ms in phase["work_ms"].items()) / phase["workers_ms"]
            for name, phase in plan.items()}


def distance(load: Load) -> float:
    """How far the worse phase is from the middle of the paper's range: 0 in the middle, and 1 at either end."""
    return max(abs(2 * load[phase] - low - high) / (high - low) for phase, (low, high) in PAPERS_LOAD.items())


def is_papers_load(load: Load) -> bool:
    return all(low <= load[phase] <= high for phase, (low, high) in PAPERS_LOAD.items())


def choose(plan_at: Callable[[float], Plan], slowdowns: Slowdowns) -> tuple[float, Load]:
    """The first scale whose predicted load is close enough, or else the closest one, with that load. The paper's own scale
    comes first, because it gives the very jobs that the paper ran."""
    loads = {PAPERS_SCALE: predicted_load(plan_at(PAPERS_SCALE), slowdowns)}
    estimate = PAPERS_SCALE * statistics.fmean(PAPERS_LOAD["flash"]) / loads[PAPERS_SCALE]["flash"]
    for step in sorted(range(-STEPS, STEPS + 1), key=abs):
        if min(map(distance, loads.values())) <= CLOSE_ENOUGH:
            break
        if (scale := round(estimate + step / 100, 2)) > 0:
            loads[scale] = predicted_load(plan_at(scale), slowdowns)
    return min(loads.items(), key=lambda item: distance(item[1]))
