"""The kinds of jobs, and the backlogs of a scenario. The module is pure."""
import itertools
import typing


class Kind(typing.NamedTuple):
    seconds: float  # for which a job keeps its slot, and which the daemon is taught
    lessons: int = 3  # the durations that the daemon gets before the first worker starts
    can_wait: bool = False  # a worker may have it and be unable to start it
    is_parked: bool = False  # it need not run before the end
    pause: float = 0  # the seconds before each requeue but the first


# Where there are only two priorities, only the longest kind gets the lower one. So reports are taught after the first backlog.
KINDS = {
    "mail": Kind(0.02, lessons=36),
    "export": Kind(0.25, lessons=36),
    "thumbnail": Kind(0.25),
    "report": Kind(1.5, lessons=0),
    "broken": Kind(0.02),  # always fails
    "update": Kind(0.05, can_wait=True),  # is requeued until an older job has started
    "reply": Kind(0.05, can_wait=True, pause=1),  # likewise
    "text": Kind(0.05, can_wait=True),  # is requeued by the sick worker, which is the first
    "poison": Kind(0.05, can_wait=True),  # is requeued until all other jobs have ended
    "reminder": Kind(0.02, can_wait=True),  # has an ETA that is near
    "tomorrow": Kind(0.02, can_wait=True, is_parked=True),  # has one that is not
    "call": Kind(0.02, can_wait=True),  # has a rate limit that delays it
    "rare": Kind(0.02, can_wait=True, is_parked=True),  # has one that lets a single job start
}
RATE_LIMITS = {"call": "5/s", "rare": "1/h"}
COUNTDOWNS = {"reminder": 3, "tomorrow": 86400}
ROUND_OF_PAUSES_S = 36  # for all replies to fail once; longer than any fixed time for which a package sets a job aside
N_TRICKLING = 75  # mails beside the sick worker's text
N_URGENT = 75  # mails, of which one must reach the short worker

# For the values of the row `tasks`: the kind that is mixed into a backlog, and the kind that stays in a worker's prefetch.
_MIXED_IN = {"failing": "broken", "requeued": "update", "paused": "reply", "eta": "reminder", "rate-limit": "call"}
_BLOCKING = {"always-requeued": "poison", "eta": "tomorrow", "rate-limit": "rare"}


class Job(typing.NamedTuple):
    name: str
    kind: str
    queue: str
    older: str = ""  # the job that an update waits for


class Plan(typing.NamedTuple):
    """The jobs of a scenario, in the order of their publishing. play.py tells the story."""
    waiting: list[Job]
    long_ones: list[Job]
    short_ones: list[Job]
    routine: list[Job]
    blockers: list[Job]
    burst: list[Job]
    flood: list[Job]
    texts: list[Job]
    trickle: list[Job]
    occupying: list[Job]
    urgent: list[Job]


def kinds_of(scenario):
    return ["mail", "export", "thumbnail", "report", *["text"] * (scenario.meanwhile == "sick"),
            *(kinds[scenario.tasks] for kinds in (_MIXED_IN, _BLOCKING) if scenario.tasks in kinds)]


def lasting_backlog(scenario):
    """Batches of long and short jobs, which take 15 s each. The daemon names a prefetch only if it stands for 5 s of work."""
    return [[Job(f"{kind}{batch}.{number}", kind, scenario.intakes[0])
             for number, kind in enumerate(["report", "mail"] * 10 * scenario.slots)] for batch in range(5)]


def _spare_prefetch(scenario):
    """How many jobs can stay in the application's prefetch for ever, while all its slots still get others."""
    return scenario.own_prefetch - (scenario.slots if scenario.acks == "late" else 1)


def _n_short_ones(scenario):
    return 2 * len(scenario.intakes) + 2


def most_long_ones_first(scenario):
    """For each slot, a narrow worker has the running job, one in reserve from each queue, and at most one more. A quorum queue
    with two priorities also lets a long job through before every two short ones."""
    return scenario.slots * (len(scenario.intakes) + 2) + _n_short_ones(scenario) * scenario.is_quorum


def plan(scenario):
    """The numbers grow with the slots, so that a pool takes as long as a single slot."""
    numbers, slots, intakes = itertools.count(), scenario.slots, scenario.intakes
    first, others = intakes[:1], intakes[1:]
    longest = "report" if others else "export"  # after a burst of reports, an export can count as short

    def some(count, kind, queues=first):
        return [Job(f"{kind}{next(numbers)}", kind, queue) for queue in itertools.islice(itertools.cycle(queues), count)]

    # The blockers fill a prefetch of two jobs for each slot, if the application's own has that much to spare.
    n_blockers = min(_spare_prefetch(scenario), 2 * slots) if scenario.tasks in _BLOCKING else 0
    # A quorum queue counts a cancelled consumer while it holds a job. So after a pause, the daemon would see a worker too many
    # in the intake until tomorrow, and leave the queue alone, as the manual says.
    may_wait = scenario.tasks == "eta" and not (scenario.is_quorum and scenario.meanwhile == "control")
    waiting = some(min(n_blockers, 1), "tomorrow") if may_wait else []
    blockers = some(n_blockers - len(waiting), _BLOCKING.get(scenario.tasks))

    long_ones = some(2 * most_long_ones_first(scenario), "export", intakes)
    short_ones = some(_n_short_ones(scenario), "mail", intakes)

    # A newcomer joins a worker that has had enough jobs to adapt its prefetch.
    routine = some(8 * slots * (scenario.meanwhile == "join"), "export")

    # Blockers can fill a newcomer's narrow prefetch before it has seen one fail. Its peer is wide by then, so jobs wait for the
    # newcomer only if the burst exceeds the peer's prefetch.
    has_wide_peer = scenario.meanwhile == "join" and scenario.prefetch == "auto" and bool(blockers)
    burst = some(8 * slots + scenario.own_prefetch * has_wide_peer, longest)
    if scenario.tasks in _MIXED_IN:
        kind = _MIXED_IN[scenario.tasks]
        mixed_in = some(round(ROUND_OF_PAUSES_S / KINDS[kind].pause) * slots if KINDS[kind].pause else 2 * slots + 1, kind)
        if scenario.tasks in ("requeued", "paused"):
            olders = itertools.cycle(burst[-2 * slots - 1:])
            mixed_in = [job._replace(older=older.name) for job, older in zip(mixed_in, olders)]
        burst += mixed_in
    # With several queues, the flood is more work than may pass a job that the worker holds.
    flood = some(36 * slots, "thumbnail", others) if others else some(8 * slots, "mail")
    is_sick = scenario.meanwhile == "sick"
    has_short_worker = scenario.meanwhile == "short-worker"
    return Plan(waiting, long_ones, short_ones, routine, blockers, burst, flood,
                texts=some(is_sick, "text"), trickle=some(N_TRICKLING * is_sick, "mail"),
                occupying=some(2 * slots * has_short_worker, longest, intakes), urgent=some(N_URGENT * has_short_worker, "mail"))
