"""Judges a run with the sidecar by counts in its record, beside the same run on plain RabbitMQ. The module is pure.

A package may exceed a count of plain RabbitMQ's only as a row of DIFFERENCES allows. No row excuses a job that did not run once,
a worker that has ended, or a slot that got no job.

every job         It runs once, and the workers live. A job whose ETA or rate limit lies beyond the run is still in RabbitMQ.
held jobs         A worker never has more than the application's prefetch allows.
passed jobs       No job starts while one that the worker took earlier waits in it.
slots             Each gets a job at the gate, also while jobs that cannot start fill a narrow prefetch.
a sick worker     It does not keep a job that it requeues while no other job waits, although a trickle of jobs goes on.
remote control    Every command is answered. A worker that is paused and resumed by the names that it lists goes on.
a short worker    It starts a mail while long jobs fill the other worker, and takes none of those.
a joining worker  It takes no more of a burst than half, or than on plain RabbitMQ, plus a job for each slot.
the order         No more long jobs precede the short ones than a narrow worker holds. Otherwise a lasting backlog follows, in
                  which the problem `large_prefetch` and `harbinger gain` must name the prefetch.
the daemon        It forwards in the end, and does not call a prefetch of up to four jobs for each slot large.

The plain run must pass the first six checks too. DIFFERENCES has the exceptions to the second and the third: jobs that are set
aside, jobs that the daemon has left in the intake, a job more for each slot while a consumer is replaced, and a Celery worker's
turns between its queues.
"""
import collections
import dataclasses
import math
import typing

from .jobs import KINDS, Plan, most_long_ones_first
from .scenarios import Scenario

LEAST_PASSING_S = 5.0


@dataclasses.dataclass
class Outcome:
    """What a run has observed. The numbers are places in the record."""
    scenario: Scenario
    plan: Plan
    record: list = dataclasses.field(default_factory=list)
    failures: list[str] = dataclasses.field(default_factory=list)  # a wait was in vain, or a worker has ended
    daemon_left_at: int | None = None
    burst_shared_at: int = 0  # the gate has opened
    is_prefetch_named: bool = False  # by a problem of the daemon, and by `harbinger gain`


class Moment(typing.NamedTuple):
    """A worker after an event. `waiting` lists the jobs that it has taken and not started, oldest first."""
    outcome: Outcome
    place: int
    event: typing.Any
    waiting: list
    running: list
    takes: dict  # the latest of each job, oldest first
    n_waited: int  # the jobs that could not start at once, and have been in a handler since


def _moments(outcome):
    waiting, running, waited = (collections.defaultdict(kind) for kind in (list, list, set))
    takes = {}
    for place, event in enumerate(outcome.record):
        what, worker, job, *_ = event
        if what in ("start", "release") and job in waiting[worker]:
            waiting[worker].remove(job)
        if what == "take":
            waiting[worker].append(job)
            takes.pop(job, None)
            takes[job] = event
        elif what == "start":
            running[worker].append(job)
            waited[worker] |= {job} if KINDS[job.kind].can_wait else set()
        elif what in ("end", "requeue"):
            running[worker].remove(job)
        yield Moment(outcome, place, event, waiting[worker], running[worker], takes, len(waited[worker]))


def _ordinary(jobs):
    return [job for job in jobs if not KINDS[job.kind].can_wait]


# ---- the differences that remain

def _set_aside(moment):
    """The package makes room for such a job, and may still have that room just after the job has run."""
    held = moment.waiting + moment.running
    return len(held) - len(_ordinary(held)) + moment.n_waited


def _second_consumer(moment):
    """Only the jobs from the intake are excused. On a quorum queue, a burst can exceed the prefetch of a daemon that is there."""
    outcome = moment.outcome
    was_away = outcome.daemon_left_at is not None and moment.place >= outcome.daemon_left_at
    if outcome.scenario.has_global_prefetch or not (was_away or outcome.scenario.is_quorum):
        return 0
    return min(sum(moment.takes[job].queue == job.queue for job in moment.waiting + moment.running), _prefetched(outcome))


def _replaced_consumer(moment):
    """The package cannot count the deliveries that are on their way. Only the jobs of an earlier consumer are excused."""
    if moment.outcome.scenario.has_global_prefetch:
        return 0
    held = moment.waiting + moment.running
    takes = [take for job, take in moment.takes.items() if job in held]
    latest = {take.queue: take.consumer for take in takes}
    return min(sum(take.consumer != latest[take.queue] for take in takes), moment.outcome.scenario.slots)


def _turns(scenario):
    """A job that starts just before the limit still counts."""
    if scenario.library != "celery" or len(scenario.intakes) == 1:
        return 0
    patience = max((scenario.multiplier - 1) * KINDS["report"].seconds, LEAST_PASSING_S)
    return scenario.slots * (patience + KINDS["thumbnail"].seconds)


class Difference(typing.NamedTuple):
    more_jobs: typing.Callable[[Moment], int] = lambda _: 0  # that a worker may hold
    passing_work: typing.Callable[[Scenario], float] = lambda _: 0  # the seconds of later jobs that may pass a held one


DIFFERENCES = {
    "A job that waits for its ETA or a rate limit, or that is requeued again and again, is set aside and does not count.":
        Difference(more_jobs=_set_aside),
    "Where each consumer has its own prefetch, a worker also holds the jobs that the daemon has left to it in the intake.":
        Difference(more_jobs=_second_consumer),
    "Where each consumer has its own prefetch, a worker can hold one job more for each slot while it replaces a consumer.":
        Difference(more_jobs=_replaced_consumer),
    "With several queues, Celery lets short tasks pass a held one for (multiplier - 1) times its longest estimate, or 5 s.":
        Difference(passing_work=_turns),
}


# ---- the counts

def _prefetched(outcome):
    scenario = outcome.scenario
    return scenario.own_prefetch * (1 if scenario.has_global_prefetch else len(scenario.intakes))


def own_limit(outcome):
    """The most jobs that the application's prefetch lets a worker hold. The plain run checks this number."""
    return _prefetched(outcome) + outcome.scenario.slots * (outcome.scenario.acks == "early")


def most_held(outcome, rows=()):
    """The most jobs that a worker had at once, without those that the rows allow."""
    return max((len(moment.waiting) + len(moment.running) - sum(row.more_jobs(moment) for row in rows)
                for moment in _moments(outcome)), default=0)


def most_passed(outcome):
    """The held job that the most work has passed, and the later jobs that started before it.

    A job may be on its way to a free slot while others start, so as many jobs as there are free slots do not count as passed.
    """
    passing, worst, taken_at = {}, (None, []), {}
    for moment in _moments(outcome):
        what, worker, job, *_ = moment.event
        if what == "take":
            taken_at[worker, job], passing[worker, job] = moment.place, []
        elif what == "start":
            older = [one for one in _ordinary(moment.waiting) if taken_at[worker, one] < taken_at[worker, job]]
            for passed in older[max(outcome.scenario.slots - len(moment.running), 0):]:
                passing[worker, passed].append(job)
                worst = max(worst, (passed, passing[worker, passed]), key=lambda pair: _work(pair[1]))
    return worst


def _work(jobs):
    return sum(KINDS[job.kind].seconds for job in jobs)


def newcomers_share(outcome):
    """How many jobs the joining worker had taken when the gate opened."""
    counts = collections.Counter(event.what for event in outcome.record[:outcome.burst_shared_at]
                                 if event.worker == 1 and _ordinary([event.job]))
    return counts["take"] - counts["release"]


def long_ones_first(outcome):
    """How many long jobs of the first backlog were both taken and started before a short one of their queue.

    The starts alone would count the jobs that pass a slow process. RabbitMQ's turns between queues are left out, because they
    are uneven under a small global prefetch.
    """
    places = {(event.what, event.job): place for place, event in enumerate(outcome.record)}

    def precedes(job, other):
        return job.queue == other.queue and all(places.get((what, job), math.inf) < places.get((what, other), -1)
                                                for what in ("take", "start"))
    return sum(any(precedes(job, short) for short in outcome.plan.short_ones) for job in outcome.plan.long_ones)


def is_ordered(outcome):
    return long_ones_first(outcome) <= most_long_ones_first(outcome.scenario)


def figures(outcome):
    n_ended = sum(event.what == "end" for event in outcome.record)
    return (f"ran {n_ended}, held {most_held(outcome)} of {own_limit(outcome)}, passed by {len(most_passed(outcome)[1])}, "
            f"{long_ones_first(outcome)} of {len(outcome.plan.long_ones)} long jobs first")


# ---- the verdict

def _broken_promises(outcome, rows):
    yield from outcome.failures
    ends = collections.Counter(event.job.name for event in outcome.record if event.what == "end")
    if repeated := [name for name, count in ends.items() if count > 1]:
        yield f"{len(repeated)} jobs ran more than once: {' '.join(repeated[:5])}"
    if (held := most_held(outcome, rows)) > own_limit(outcome):
        yield f"a worker held {held} jobs, and its own prefetch allows {own_limit(outcome)}"
    passed, passing = most_passed(outcome)
    if _work(passing) > (most := sum(row.passing_work(outcome.scenario) for row in rows)):
        yield (f"{len(passing)} later jobs with {_work(passing):.1f} s of work started while the worker held {passed.name}; "
               f"{most:.1f} s may")


def findings(plain, sidecar):
    """Plain Celery raises its prefetch for each task with an ETA, so the first row applies to the control too."""
    rows = list(DIFFERENCES.values())
    found = [f"on plain RabbitMQ, {one}" for one in _broken_promises(plain, rows[:1])] + list(_broken_promises(sidecar, rows))
    fair = max(newcomers_share(plain), (len(_ordinary(sidecar.plan.burst)) + 1) // 2) + sidecar.scenario.slots
    if newcomers_share(sidecar) > fair:
        found.append(f"the joining worker took {newcomers_share(sidecar)} jobs of a burst, and {newcomers_share(plain)} on "
                     "plain RabbitMQ")
    if not is_ordered(sidecar) and not sidecar.is_prefetch_named:
        found.append(f"{long_ones_first(sidecar)} long jobs started before a short one, and {long_ones_first(plain)} on "
                     "plain RabbitMQ, but the problem large_prefetch and `harbinger gain` do not both say why")
    return found
