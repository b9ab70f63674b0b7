"""The shapes of Celery applications that `scripts/bench apps` plays, as seeded timetables. The module is pure."""
import dataclasses
import itertools
import random
from typing import Callable, Iterator

PROCESSES = 4
SECONDS = {"mail": 0.2, "thumbnail": 0.5, "report": 2.0, "export": 6.0}
SHARES = {"mail": 60, "thumbnail": 20, "report": 12, "export": 8}
RUSH_LOAD, CALM_LOAD = 1.6, 0.5
HANGS_FOR_S = 4.0


@dataclasses.dataclass
class Step:
    """One task. Its message shows only its kind and its number."""
    kind: str
    seconds: float
    sends: list["Step"] = dataclasses.field(default_factory=list)  # when it ends
    fails: bool = False
    number: int = 0


@dataclasses.dataclass
class Flow:
    """What a producer sends at one time. The last step of a chord is its callback."""
    canvas: str  # "task", "chain" or "chord"
    steps: list[Step]
    countdown: float = 0.0
    at: float = 0.0

    def all_steps(self) -> Iterator[Step]:
        waiting = list(self.steps)
        while waiting:
            step = waiting.pop()
            waiting += step.sends
            yield step


Draw = Callable[[random.Random, float], Flow]  # the second argument is the share of the timetable that has passed


@dataclasses.dataclass(frozen=True)
class Shape:
    title: str
    draw: Draw
    routes: dict[str, str] = dataclasses.field(default_factory=lambda: dict.fromkeys(SECONDS, "celery"))
    must_halve: bool = False  # the mean latency
    backfills: int = 0  # so many short tasks run from the start, and each sends the next
    pool: str = "prefork"
    round_trip_ms: int = 0  # between the worker and RabbitMQ, from the end of the warm-up on
    least_throughput: float = 0.97  # as a share of plain RabbitMQ's

    def queues(self) -> list[str]:
        return sorted(set(self.routes.values()))


def _step(rng: random.Random, kind: str, *sends: Step) -> Step:
    return Step(kind, SECONDS[kind] * rng.uniform(0.8, 1.2), list(sends))


def _mixed(rng: random.Random, _: float) -> Flow:
    kind, = rng.choices(list(SHARES), list(SHARES.values()))
    return Flow("task", [_step(rng, kind)])


def _canvas(canvas: str, *kinds: str) -> Draw:
    return lambda rng, _: Flow(canvas, [_step(rng, kind) for kind in kinds])


def _fan_out(rng: random.Random, _: float) -> Flow:
    return Flow("task", [_step(rng, "mail", *(_step(rng, kind) for kind in ("report", "mail", "mail", "mail", "mail")))])


def _with_etas(rng: random.Random, passed: float) -> Flow:
    return dataclasses.replace(_mixed(rng, passed), countdown=rng.uniform(5, 20) if rng.random() < 0.3 else 0.0)


def _with_outage(rng: random.Random, passed: float) -> Flow:
    """For a third of the rush, each thumbnail hangs and then fails."""
    flow = _mixed(rng, passed)
    if flow.steps[0].kind == "thumbnail" and 1 / 6 < passed < 1 / 3:
        flow.steps[0] = Step("thumbnail", HANGS_FOR_S, fails=True)
    return flow


SHAPES = {
    "one-queue": Shape("one queue", _mixed, must_halve=True),
    "threads": Shape("one queue, a pool of threads", _mixed, must_halve=True, pool="threads"),
    "slower-link": Shape("one queue, the round trip rises to 200 ms", _mixed, round_trip_ms=200, least_throughput=0.9),
    "queue-per-kind": Shape("a queue for each kind", _mixed, {kind: kind for kind in SECONDS}, must_halve=True),
    "long-apart": Shape("long tasks have their own queue", _mixed,
                        {"mail": "celery", "thumbnail": "celery", "report": "slow", "export": "slow"}, must_halve=True),
    "by-purpose": Shape("three queues by purpose", _mixed,
                        {"mail": "notices", "thumbnail": "media", "export": "media", "report": "celery"}, must_halve=True),
    "chain": Shape("chain: short, long, short", _canvas("chain", "mail", "report", "mail")),
    "chord-member": Shape("chord with one long member", _canvas("chord", "report", "mail", "mail", "mail", "mail")),
    "chord-callback": Shape("chord with a long callback", _canvas("chord", "mail", "mail", "mail", "mail", "report")),
    "fan-out": Shape("a task sends short tasks and a long one", _fan_out),
    "backfill": Shape("a backfill beside mixed tasks", _mixed, backfills=2 * PROCESSES),
    "etas": Shape("three tasks in ten have an ETA", _with_etas),
    "outage": Shape("a short kind hangs and fails", _with_outage),
}


def _backfill(rng: random.Random, seconds: float) -> Flow:
    step = _step(rng, "mail")
    for _ in range(round(seconds / SECONDS["mail"])):
        step = _step(rng, "mail", step)
    return Flow("task", [step])


def _mean_work(shape: Shape) -> float:
    rng = random.Random(0)
    return sum(step.seconds for _ in range(2000) for step in shape.draw(rng, 0.0).all_steps()) / 2000


def warm_up(shape: Shape) -> list[Flow]:
    """Shows each of the shape's kinds a few times."""
    rng = random.Random(0)
    kinds = sorted({step.kind for _ in range(200) for step in shape.draw(rng, 0.0).all_steps()}, key=SECONDS.__getitem__)
    return [Flow("task", [_step(rng, kind)]) for kind in reversed(kinds) for _ in range(8 if SECONDS[kind] > 1 else 24)]


def timetable(shape: Shape, seed: int, seconds: float) -> list[Flow]:
    """A rush in the first half, and calm in the second. A backfill takes the place of the rush."""
    rng, work = random.Random(seed), _mean_work(shape)
    surplus = (RUSH_LOAD - CALM_LOAD) * PROCESSES * seconds / 2
    flows = [_backfill(rng, 0.8 * surplus / shape.backfills) for _ in range(shape.backfills)]
    at = 0.0
    while at < seconds:
        flows.append(dataclasses.replace(shape.draw(rng, at / seconds), at=at))
        at += rng.expovariate((RUSH_LOAD if at < seconds / 2 and not shape.backfills else CALM_LOAD) * PROCESSES / work)
    return flows


def plan(name: str, seed: int, seconds: float) -> tuple[list[Flow], list[Flow]]:
    """The warm-up and the timetable, with their steps numbered."""
    first, second = warm_up(SHAPES[name]), timetable(SHAPES[name], seed, seconds)
    for number, step in enumerate(itertools.chain.from_iterable(flow.all_steps() for flow in first + second)):
        step.number = number
    return first, second
