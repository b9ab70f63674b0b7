"""The jobs of a scenario, and when they are sent. The module is pure.

A warm-up, which the worker can keep up with, lets the daemon learn. The load then builds a backlog that outlasts the events.
"""
import collections
import itertools
import random
import typing

from ..workers.scenarios import SLOTS
from .scenarios import EVENTS, Scenario

WARM_UP_LOAD = 0.85
CALM_S = 10  # of load before the first event, and again after the last
BACKLOG_S = 18  # for which the worker is still busy when the load ends
BETWEEN_BURSTS_S = 15
N_CALLERS = 15
SPREAD = 0.15  # of a kind's durations around their mean


class Job(typing.NamedTuple):
    kind: str
    seconds: float
    customer: str = ""  # a header
    life_s: float | None = None  # it expires unless a worker has it by then
    name: str = ""
    queue: str = ""

    @property
    def fails(self) -> bool:
        return self.kind == "broken"

    @property
    def is_of_warm_up(self) -> bool:
        return self.name.startswith("w")

    @property
    def is_slow_part(self) -> bool:
        return self.customer == "acme"


_MAIL, _THUMBNAIL, _EXPORT = Job("mail", 0.25), Job("thumbnail", 0.6), Job("export", 2)
_RARE_ONES = [Job("mail", 0.1), Job("report", 2.5)]
_MIXES = {
    "usual": [_MAIL] * 4 + [_EXPORT],
    "rare": [_THUMBNAIL] * 48 + _RARE_ONES,
    "split": [*(Job("report", 0.25, f"shop{number}") for number in range(4)), Job("report", 2, "acme")],
    "failing": [_MAIL] * 3 + [Job("broken", 0.6), _EXPORT],
    "expiring": [_MAIL] * 3 + [_THUMBNAIL._replace(life_s=8), _EXPORT],
}
_WARM_UP_MIXES = {**_MIXES, "rare": [_THUMBNAIL] * 6 + _RARE_ONES}


class Plan(typing.NamedTuple):
    """Times are seconds since the warm-up began. They stand still while RabbitMQ is down."""
    timed: list[tuple[float, Job]]
    of_callers: typing.Iterator[Job] | None  # from the end of the warm-up on, each is sent when a caller has its result
    ends_at: float


def warm_up_s(scenario: Scenario) -> float:
    """Each queue learns by itself, and a field takes longer to find than a kind's duration."""
    usual_s, split_s = (16, 24) if scenario.queues == "1" else (30, 70)
    return split_s if scenario.kinds == "split" else usual_s


def _stream(mix: list[Job], queues: list[str], prefix: str, rng: random.Random) -> typing.Iterator[Job]:
    """Shuffles the mix again and again. All names are equally long, so that no body's length tells a duration."""
    numbers = itertools.count()
    while True:
        for job in rng.sample(mix, len(mix)):
            yield job._replace(seconds=job.seconds * rng.uniform(1 - SPREAD, 1 + SPREAD), name=f"{prefix}{next(numbers):04}",
                               queue=rng.choice(queues))


def _dealt(stream: typing.Iterator[Job], queues: list[str]) -> typing.Iterator[Job]:
    """Gives each queue its share of each kind. A forecast assumes known kinds, so the control must learn them all."""
    turns: dict[tuple[str, bool], typing.Iterator[str]] = collections.defaultdict(lambda: itertools.cycle(queues))
    return (job._replace(queue=next(turns[job.kind, job.is_slow_part])) for job in stream)


def _spread(stream: typing.Iterator[Job], work_s: float, begins_at: float, seconds: float) -> list[tuple[float, Job]]:
    """Takes so much work for each slot, and sends it at an even pace."""
    jobs: list[Job] = []
    while sum(job.seconds for job in jobs) < work_s * SLOTS:
        jobs.append(next(stream))
    return [(begins_at + seconds * number / len(jobs), job) for number, job in enumerate(jobs)]


def rehearsal(scenario: Scenario) -> Plan:
    """The warm-up alone, under other names."""
    timed = [(due_at, job._replace(name=f"r{job.name[1:]}")) for due_at, job in plan(scenario).timed if job.is_of_warm_up]
    return Plan(timed, None, warm_up_s(scenario))


def plan(scenario: Scenario) -> Plan:
    """It is the same for both runs."""
    rng, queues, load_at = random.Random(str(scenario)), scenario.worker.intakes, warm_up_s(scenario)
    lessons = _dealt(_stream(_WARM_UP_MIXES[scenario.kinds], queues, "w", rng), queues)
    timed = _spread(lessons, WARM_UP_LOAD * load_at, 0, load_at)
    load = _stream(_MIXES[scenario.kinds], queues[:1] + queues, "j", rng)  # the first queue is the busiest
    seconds = 2 * CALM_S + sum(EVENTS[name].seconds for name in scenario.events)
    work_s = seconds - sum(EVENTS[name].idle_s for name in scenario.events) + BACKLOG_S
    if scenario.producers == "steady":
        timed += _spread(load, work_s, load_at, seconds)
    elif scenario.producers == "bursty":
        n_bursts = max(round(seconds / BETWEEN_BURSTS_S), 2)
        for number in range(n_bursts):
            timed += _spread(load, work_s / n_bursts, load_at + seconds * number / n_bursts, 0)
    return Plan(timed, load if scenario.producers == "waiting" else None, load_at + seconds)
