"""The six workloads on which the paper compares learners. One worker serves evenly spaced jobs of 1 to 20 ms in three classes."""
import random
from typing import Callable, NamedTuple

from study_jobs import SIZE, Arrival, Job

N_JOBS, SHIFT_AT, PARETO_SHAPE = 2000, 1400, 1.4


def uniform(draw: random.Random) -> tuple[float, int]:
    share = draw.random()
    return 1 + 19 * share, int(3 * share)


def bimodal(draw: random.Random) -> tuple[float, int]:
    if draw.random() >= 0.8:
        return draw.uniform(16, 20), 2
    cost = draw.uniform(1, 2)
    return cost, int(cost >= 1.5)


def heavy(draw: random.Random) -> tuple[float, int]:
    share = draw.random()
    return min(20, (1 - share) ** (-1 / PARETO_SHAPE)), int(3 * share)


class Cell(NamedTuple):
    cost_and_class: Callable[[random.Random], tuple[float, int]]
    per_second: float
    control: bool = False  # the class says nothing about the cost
    shift: bool = False  # the cheapest and the dearest class swap their names at SHIFT_AT


CELLS = {
    "uniform": Cell(uniform, 43),
    "bimodal": Cell(bimodal, 88),
    "heavy": Cell(heavy, 141),
    "bimodal-control": Cell(bimodal, 88, control=True),
    "heavy-control": Cell(heavy, 141, control=True),
    "heavy-shift": Cell(heavy, 141, shift=True),
}


def jobs_of_cell(cell: Cell, seed: int) -> list[Job]:
    """Durations are truncated to whole milliseconds, as the reference's consumers report them."""
    costs, classes = random.Random(f"{seed} costs"), random.Random(f"{seed} classes")
    jobs, free_at = [], 0.0
    for i in range(N_JOBS):
        cost, category = cell.cost_and_class(costs)
        if cell.control:
            category = classes.randrange(3)
        if cell.shift and i >= SHIFT_AT:
            category = 2 - category
        at_ms = i * 1000 / cell.per_second
        free_at = max(free_at, at_ms) + cost
        jobs.append(Job(Arrival(at_ms, "", f"class{category}", {SIZE: 16.0}), int(cost), free_at))
    return jobs
