"""The endless traffic of `scripts/demo --stay`: a steady flow of short jobs, and bursts of long ones that build a backlog.

It keeps four workers about 75 % busy, so each backlog drains before the next burst.
"""
import itertools
import random
from typing import Iterator, NamedTuple

MS_PER_PAGE = 2.0  # a job's body has its number of pages
ROUND_S = 40.0
STEADY = [("thumbnail", 2.0, 30.0), ("email", 15.0, 10.0), ("invoice", 250.0, 1.5),
          ("video", 8000.0, 0.075)]  # type, ms, jobs a second
BURSTS = [("report", 100.0, 500), ("export", 1200.0, 15)]  # type, ms, mean number of jobs in a round


class Arrival(NamedTuple):
    at: float
    type: str
    ms: float


def one_round(rng: random.Random, start: float) -> Iterator[Arrival]:
    for kind, ms, rate in STEADY:
        for _ in range(int(rate * ROUND_S)):
            yield Arrival(start + rng.uniform(0, ROUND_S), kind, ms * rng.uniform(0.7, 1.3))
    for kind, ms, jobs in BURSTS:
        at = start + rng.uniform(0, ROUND_S / 4)
        for _ in range(int(jobs * rng.uniform(0.7, 1.3))):
            yield Arrival(at + rng.uniform(0, 2), kind, ms * rng.uniform(0.7, 1.3))


def arrivals(seed: int = 1) -> Iterator[Arrival]:
    """In the order of time, in seconds from the start."""
    rng = random.Random(seed)
    for number in itertools.count():
        yield from sorted(one_round(rng, number * ROUND_S))
