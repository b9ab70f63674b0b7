"""The sidecar's part of `scripts/bench split`: a worker with HARBINGER_WORKER_ONLY=short.

Each load has two rounds of 25 s. A round begins with three exports of about 5 s for each slot, and three mails of about 50 ms
arrive in each second, at random.

  trickle    has only these jobs.
  flood      adds 400 mails at once, in the first 10 s of each round. With more than four slots, the mails take longer in
             proportion. So a flood is the same work for each slot, and the processors do not limit it.
  one-name   is the trickle with one name for all jobs, so nobody can split it by hand. Only the customer tells them apart.

Each arm has two workers with Celery's processes and defaults, or with pika's threads and a prefetch of as many. The arms are
plain RabbitMQ, the sidecar, a split that routes the mails to the first worker, and the sidecar with that worker as a short one.
The first worker has the slots of the best split. That is calculated from the jobs in hindsight: it has the lowest mean latency
among the splits whose queues both keep up with their load. The daemons learn from an uncounted warm-up.
"""
import dataclasses
import heapq
import random
from typing import NamedTuple

LIBRARIES = ("celery", "pika")
LOADS = TRICKLE, FLOOD, ONE_NAME = "trickle", "flood", "one-name"
ARMS = PLAIN, SIDECAR, SPLIT, SHORT_WORKER = "plain", "sidecar", "split by hand", "short worker"

ROUND_S, EXPORT_S, MAIL_S = 25.0, 5.0, 0.05
EXPORTS_PER_SLOT, MAILS_PER_S, FLOOD_MAILS, FLOOD_WITHIN_S = 3, 3, 400, 10.0
SPREAD = 0.2  # of the logarithm of a duration
WARM_UP_S, WARM_UP_EXPORTS_PER_SLOT, WARM_UP_MAILS = 10.0, 2, 60
QUICK_SCALE = 0.3


class Job(NamedTuple):
    at: float
    is_short: bool
    seconds: float
    kind: str
    customer: str


@dataclasses.dataclass(frozen=True)
class Scene:
    load: str
    library: str
    slots: int
    is_quick: bool = False

    def __str__(self) -> str:
        return f"{self.load}, {self.library}, {self.slots} slots"

    @property
    def arms(self) -> list[str]:
        return [arm for arm in ARMS if arm != SPLIT or self.load != ONE_NAME]

    @property
    def scale(self) -> float:
        """Of the rounds, the exports and the floods."""
        return QUICK_SCALE if self.is_quick else 1.0

    @property
    def n_rounds(self) -> int:
        return 1 if self.is_quick else 2

    def job(self, dice: random.Random, at: float, is_short: bool) -> Job:
        mean_s = MAIL_S * (self.slots / 4 if self.load == FLOOD else 1) if is_short else EXPORT_S * self.scale
        seconds = round(mean_s * dice.lognormvariate(-SPREAD**2 / 2, SPREAD), 3)
        customer = dice.choice("abc")
        if self.load == ONE_NAME:
            return Job(at, is_short, seconds, "render", customer if is_short else "d")
        return Job(at, is_short, seconds, "mail" if is_short else "export", customer)


def warm_up(scene: Scene, dice: random.Random) -> list[Job]:
    """Both kinds at an even pace. Mails keep coming until the exports have ended, so that the daemon sees them side by side."""
    n_exports, length_s = WARM_UP_EXPORTS_PER_SLOT * scene.slots, WARM_UP_S * scene.scale
    mails_s = length_s + EXPORT_S * scene.scale
    return sorted([scene.job(dice, length_s * n / n_exports, False) for n in range(n_exports)]
                  + [scene.job(dice, mails_s * n / WARM_UP_MAILS, True) for n in range(WARM_UP_MAILS)])


def timetable(scene: Scene, seed: int) -> list[Job]:
    """It does not depend on the library. Jobs that arrive at once are in a random order."""
    dice, round_s, jobs = random.Random(f"{seed} {scene.slots}"), ROUND_S * scene.scale, []
    for start in (round_s * number for number in range(scene.n_rounds)):
        jobs += [scene.job(dice, start, False) for _ in range(EXPORTS_PER_SLOT * scene.slots)]
        jobs += [scene.job(dice, start + dice.uniform(0, round_s), True) for _ in range(round(MAILS_PER_S * round_s))]
        if scene.load == FLOOD:
            at = start + dice.uniform(0, FLOOD_WITHIN_S * scene.scale)
            jobs += [scene.job(dice, at, True) for _ in range(round(FLOOD_MAILS * scene.scale))]
    return sorted(jobs, key=lambda job: job.at)


def total_latency_s(jobs: list[Job], slots: int) -> float:
    """In one queue whose jobs each start, in their order, on the first slot that is free."""
    free_at, total_s = [0.0] * slots, 0.0
    for job in jobs:
        ended = max(free_at[0], job.at) + job.seconds
        heapq.heapreplace(free_at, ended)
        total_s += ended - job.at
    return total_s


def best_split(scene: Scene, jobs: list[Job]) -> int:
    """The slots for short jobs. A split that cannot keep up only looks good because the timetable ends."""
    short, long = [job for job in jobs if job.is_short], [job for job in jobs if not job.is_short]
    length_s = ROUND_S * scene.scale * scene.n_rounds

    def rank(n_short: int) -> tuple[float, float]:
        queues = (short, n_short), (long, scene.slots - n_short)
        load = max(sum(job.seconds for job in some) / (slots * length_s) for some, slots in queues)
        return max(load, 1), sum(total_latency_s(*queue) for queue in queues)
    return min(range(1, scene.slots), key=rank)
