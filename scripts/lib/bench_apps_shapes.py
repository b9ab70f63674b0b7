"""The Celery applications that `scripts/bench apps` plays, as seeded timetables. The module is pure.

A *shape* has a rush of tasks whose kinds the sidecar knows. A *backlog* arrives at once, before the sidecar can order it.
"""
import dataclasses
import itertools
import random
from typing import Callable, Iterator, Optional

PROCESSES = 4
SECONDS = {"mail": 0.2, "thumbnail": 0.5, "report": 2.0, "export": 6.0}
SHARES = {"mail": 60, "thumbnail": 20, "report": 12, "export": 8}
RUSH_LOAD, CALM_LOAD = 1.6, 0.5
HANGS_FOR_S = 4.0
SHORT_S, MEDIUM_S, SLOW_S, LONG_S = 0.16, 0.6, 2.4, 4.0  # the tasks of the backlogs
BACKLOG_TASKS_PER_S = 3  # of the option --seconds
WARM_UP_SHARE = TRICKLE_SHARE = 0.15  # of the number of a backlog's tasks


@dataclasses.dataclass
class Step:
    """One task. Its message shows only its kind, its number and its customer."""
    kind: str
    seconds: float
    sends: list["Step"] = dataclasses.field(default_factory=list)  # when it ends
    fails: bool = False
    number: int = 0
    customer: Optional[int] = None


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
class Application:
    title: str
    _: dataclasses.KW_ONLY
    routes: dict[str, str] = dataclasses.field(default_factory=lambda: dict.fromkeys(SECONDS, "celery"))
    pool: str = "prefork"
    round_trip_ms: int = 0  # between the worker and RabbitMQ, from the end of the warm-up on

    def queues(self) -> list[str]:
        return sorted(set(self.routes.values()))


@dataclasses.dataclass(frozen=True)
class Shape(Application):
    draw: Draw
    must_halve: bool = False  # the mean latency
    backfills: int = 0  # so many short tasks run from the start, and each sends the next
    least_throughput: float = 0.97  # as a share of plain RabbitMQ's


@dataclasses.dataclass(frozen=True)
class Part:
    """The tasks of a mix that have the same kind, customer and typical duration."""
    share: float
    kind: str
    seconds: float
    customer: Optional[int] = None


Mix = tuple[Part, ...]


@dataclasses.dataclass(frozen=True)
class Backlog(Application):
    mix: Mix
    history: Mix = ()  # the warm-up, and so all that the sidecar knows
    trickle: Mix = ()  # the tasks that arrive while the backlog lasts
    is_installed_late: bool = False  # the daemon starts when the backlog is there
    shadow_share: float = 0.0  # the daemon stays in shadow mode for this share of the backlog's time
    least_share: float = 0.75  # of the gain with known durations

    def duration(self, seconds: float) -> float:
        """About how long the worker needs for the tasks that arrive at once."""
        return BACKLOG_TASKS_PER_S * seconds * sum(part.share * part.seconds for part in self.mix) / PROCESSES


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
    "queue-per-kind": Shape("a queue for each kind", _mixed, routes={kind: kind for kind in SECONDS}, must_halve=True),
    "long-apart": Shape("long tasks have their own queue", _mixed, must_halve=True,
                        routes={"mail": "celery", "thumbnail": "celery", "report": "slow", "export": "slow"}),
    "by-purpose": Shape("three queues by purpose", _mixed, must_halve=True,
                        routes={"mail": "notices", "thumbnail": "media", "export": "media", "report": "celery"}),
    "chain": Shape("chain: short, long, short", _canvas("chain", "mail", "report", "mail")),
    "chord-member": Shape("chord with one long member", _canvas("chord", "report", "mail", "mail", "mail", "mail")),
    "chord-callback": Shape("chord with a long callback", _canvas("chord", "mail", "mail", "mail", "mail", "report")),
    "fan-out": Shape("a task sends short tasks and a long one", _fan_out),
    "backfill": Shape("a backfill beside mixed tasks", _mixed, backfills=2 * PROCESSES),
    "etas": Shape("three tasks in ten have an ETA", _with_etas),
    "outage": Shape("a short kind hangs and fails", _with_outage),
}

_USUAL = (Part(0.85, "mail", SHORT_S), Part(0.15, "report", LONG_S))
_MAILS = (Part(1, "mail", SHORT_S),)
BACKLOGS = {
    "first-start": Backlog("installed into a backlog", _USUAL, is_installed_late=True, least_share=0.6),
    "ordering-on": Backlog("ordering is turned on during one", _USUAL, history=_USUAL, trickle=_USUAL, shadow_share=1 / 12),
    "new-kinds": Backlog("a batch of new kinds",
                         (Part(0.7, "index", SHORT_S), Part(0.15, "thumbnail", MEDIUM_S), Part(0.15, "export", LONG_S)),
                         history=_USUAL, trickle=_MAILS),
    "turns-long": Backlog("a kind turns long",
                          (Part(0.7, "mail", SHORT_S), Part(0.25, "sync", SLOW_S), Part(0.05, "report", LONG_S)),
                          history=(Part(0.4, "mail", SHORT_S), Part(0.4, "sync", SHORT_S), Part(0.2, "report", LONG_S)),
                          trickle=_MAILS),
    "turns-short": Backlog("a kind turns short", (Part(0.85, "render", SHORT_S), Part(0.15, "report", LONG_S)),
                           history=(Part(0.7, "mail", SHORT_S), Part(0.2, "render", LONG_S), Part(0.1, "report", LONG_S)),
                           trickle=_MAILS),
    "late-field": Backlog("the telling field is found late",
                          tuple(Part(0.05, "export", SHORT_S if customer % 7 else LONG_S, customer) for customer in range(20)),
                          least_share=0.6),
}
APPLICATIONS: dict[str, Application] = {**SHAPES, **BACKLOGS}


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


def _deal(rng: random.Random, mix: Mix, count: float, names_tell: bool) -> list[Flow]:
    """Each part gets exactly its share, so that seeds differ in the order of the tasks, but hardly in their work."""
    parts = [part for part in mix for _ in range(round(part.share * count))]
    rng.shuffle(parts)
    return [Flow("task", [Step(f"takes_{1000 * part.seconds:.0f}_ms" if names_tell else part.kind,
                               part.seconds * rng.uniform(0.8, 1.2), customer=part.customer)]) for part in parts]


def backlog_plan(backlog: Backlog, seed: int, seconds: float, is_known: bool) -> tuple[list[Flow], list[Flow]]:
    """With known durations the timetable is the same, but a task is named after its duration, and the warm-up has its mix."""
    rng, count = random.Random(seed), BACKLOG_TASKS_PER_S * seconds
    at_once, trickle = _deal(rng, backlog.mix, count, is_known), _deal(rng, backlog.trickle, TRICKLE_SHARE * count, is_known)
    for place, flow in enumerate(trickle, 1):
        flow.at = 0.75 * backlog.duration(seconds) * place / len(trickle)
    history = _deal(random.Random(0), backlog.mix if is_known else backlog.history, WARM_UP_SHARE * count, is_known)
    return history, at_once + trickle


def plan(name: str, seed: int, seconds: float, is_known: bool = False) -> tuple[list[Flow], list[Flow]]:
    """The warm-up and the timetable, with their steps numbered."""
    if name in BACKLOGS:
        first, second = backlog_plan(BACKLOGS[name], seed, seconds, is_known)
    else:
        first, second = warm_up(SHAPES[name]), timetable(SHAPES[name], seed, seconds)
    for number, step in enumerate(itertools.chain.from_iterable(flow.all_steps() for flow in first + second)):
        step.number = number
    return first, second
