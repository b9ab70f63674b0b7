"""The unsettled deliveries of one channel. Pure: the time is an argument, in seconds.

Prefetch. RabbitMQ gives a consumer and its twin a full prefetch each. They share a Window, which holds the excess back.

Durations. A worker that prefetches more jobs than it can run starts them in order. So a job is taken to start when it is
among the `slots` oldest unsettled ones. An ack for a younger job proves that the worker has more slots.

Tags. Another consumer's job can overtake a held one. Some applications end a batch with its highest tag and others with its
last, so the two must be the same: each job is shown under the lowest tag that has arrived and has not been shown. That is its
own tag, unless it overtakes or was overtaken. Only take() and settle() exchange shown tags with the caller.

Multiple acks. The application means the jobs that it has seen, but RabbitMQ would include those that are held back. Once
the two can differ, every multiple ack is split into single ones.

Dead jobs. They belong to no window and take no slot. In a transaction, their rejection needs a commit, which must not include
half of the application's work. So they wait while the transaction has any.

Jobs that are set aside. The application has requeued them, but RabbitMQ hears of that later, as of a dead job's rejection.

Parked jobs. They were held when RabbitMQ cancelled their twin. After a timeout they may be back in the queue and must not run
here, but after a deletion these are the only copies. So they stand aside until the cause is known.
"""
from __future__ import annotations

import heapq
import itertools
from collections import Counter, OrderedDict, deque
from collections.abc import Iterable
from typing import Any, NamedTuple

from ._aside import Aside, Candidate
from ._pace import Pace

UNKNOWN_TAG = 2 ** 63 - 1  # no channel gets so far
MAX_PREFETCH = 65535  # in a status, it also stands for no limit


class Report(NamedTuple):
    job_id: str
    began_at: float
    ended_at: float
    is_ok: bool


class Running(NamedTuple):
    job_id: str | None
    began_at: float
    message_id: object = None  # the producer's, unchecked


class Usage(NamedTuple):
    """What one channel does for one queue."""
    queue: str
    slots: int
    jobs: list[Running]
    n_twins: int = 0
    prefetch: int = 0
    is_only_short: bool = False  # the setting
    n_short_twins: int = 0


class Window:
    """The prefetch of one of the application's consumers. A limit of 0 holds nothing back."""

    def __init__(self, limit: int = 0, queue: str = "") -> None:
        self.limit, self.queue = limit, queue
        self.n_shown = 0
        self.held: deque[Job] = deque()
        self.is_open = True
        self.is_paused = False
        self.twin_tag: str | None = None
        self.pace: Pace | None = None
        self.aside = Aside()

    @property
    def twin_prefetch(self) -> int:
        """0 means unlimited."""
        paced = self.pace.limit if self.pace else 0
        return min(self.limit, paced) if self.limit and paced else self.limit or paced

    @property
    def is_ready(self) -> bool:
        """Whether Ledger.take() would return a job."""
        return bool(self.held) and self.is_open and not self.is_paused and not 0 < self.limit <= self.n_shown


class Job:
    __slots__ = ("window", "tag", "job_id", "message", "message_id", "twin_tag", "is_redelivered", "candidate", "goes_aside",
                 "is_rejected", "shown_tag", "began_at", "settled_at", "rank")

    def __init__(self, window: Window, tag: int, job_id: str | None, message: Any, message_id: object = None) -> None:
        self.window, self.tag, self.job_id, self.message = window, tag, job_id, message
        self.message_id = message_id
        self.twin_tag: str | None = None  # of the twin that received it
        self.is_redelivered = self.goes_aside = self.is_rejected = False
        self.candidate: Candidate | None = None  # if it may be set aside
        self.shown_tag = 0  # the application's name for it, while `tag` is RabbitMQ's
        self.began_at = self.settled_at = 0.0
        self.rank = 0  # the order in which the application saw the jobs


class Refusal(NamedTuple):
    """The rejection of a dead job, or the return of one that was set aside."""
    tag: int
    requeue: bool
    is_rejection: bool  # otherwise it is a nack


class Settlement(NamedTuple):
    frames: list[tuple[int, bool]]  # the delivery tag and the flag `multiple` of each frame to send
    jobs: list[Job]
    report: Report | None


class Ledger:
    def __init__(self) -> None:
        self.slots = 1
        self.has_twins = False
        self.is_transactional = False
        self.has_open_work = False  # the application has published or settled in the current transaction
        self.refusals: deque[Refusal] = deque()  # still to be sent
        self._must_split = False
        self._n_taken = 0
        self._unshown_tags: list[int] = []  # a heap, with one tag for each held or parked job
        self._highest_shown = 0
        self._highest_swapped = 0  # up to here, a tag may mean different jobs to the application and to RabbitMQ
        self._has_late_tags = False  # aiormq can return the result of a basic.get after a later delivery
        self._running: dict[int, Job] = {}  # by shown tag, like the waiting jobs
        self._waiting: OrderedDict[int, Job] = OrderedDict()
        self._uncommitted: list[Job] = []
        self._parked: dict[Window, list[Job]] = {}
        self._holding: dict[Window, None] = {}  # an ordered set
        self._with_aside: set[Window] = set()  # the windows that have ever set a job aside, until they close

    @property
    def is_idle(self) -> bool:
        return not (self._running or self._holding)

    def window_of(self, tag: int) -> Window | None:
        """Takes the application's tag. Returns None if that job is settled."""
        job = self._running.get(tag) or self._waiting.get(tag)
        return job.window if job else None

    def arrive(self, job: Job) -> None:
        """Records a delivery. Call take() next."""
        window = job.window
        if job.candidate and self._may_go_aside(job) and window.aside.add_unseen(job.candidate, job.candidate.arrived_at):
            self._note_aside(job)
            return
        window.held.append(job)
        heapq.heappush(self._unshown_tags, job.tag)
        self._holding[window] = None
        self._must_split |= not window.is_ready

    def note_dead(self, tag: int) -> None:
        self.refusals.append(Refusal(tag, requeue=False, is_rejection=True))
        self._must_split = True

    def note_work(self) -> None:
        self.has_open_work = self.is_transactional

    def take(self, window: Window, now: float) -> tuple[int, Any] | None:
        """Returns the next message that the application may see, after the tag to show it under."""
        if not window.is_ready:
            return None
        job = window.held.popleft()
        if not window.held:
            del self._holding[window]
        window.n_shown += 1
        self._n_taken += 1
        job.began_at, job.rank = now, self._n_taken
        self._assign_tag(job)
        (self._running if len(self._running) < self.slots else self._waiting)[job.shown_tag] = job
        message, job.message = job.message, None
        return job.shown_tag, message

    def shown_by(self, twin_tag: str) -> set[int]:
        """Returns the delivery tags of a twin's jobs that the application has, and has not settled."""
        return {job.tag for job in (*self._running.values(), *self._waiting.values(), *self._uncommitted)
                if job.twin_tag == twin_tag}

    def has_intake_jobs(self, window: Window) -> bool:
        """Whether the window has an unsettled job that no twin has received."""
        return any(job.window is window and job.twin_tag is None
                   for job in (*self._running.values(), *self._waiting.values(), *self._uncommitted, *window.held))

    def park(self, window: Window, twin_tag: str) -> None:
        jobs = [job for job in window.held if job.twin_tag == twin_tag]
        if not jobs:
            return
        self._parked.setdefault(window, []).extend(jobs)
        self._must_split = True
        window.held = deque(job for job in window.held if job.twin_tag != twin_tag)
        if not window.held:
            del self._holding[window]

    def unpark(self, window: Window) -> None:
        """Holds the parked jobs again, in front of the others."""
        for job in reversed(self._parked.pop(window, [])):
            window.held.appendleft(job)
            self._holding[window] = None

    def drop_parked(self, window: Window) -> list[int]:
        """Returns the delivery tags to requeue."""
        return self._drop(self._parked.pop(window, []))

    def is_blocked(self, window: Window) -> bool:
        """Whether jobs that are set aside leave the twin too little for the slots. No sooner, because a new one takes more."""
        n_aside = window.aside.count(window.twin_tag)
        return n_aside > 0 and window.limit - n_aside < self.slots and not window.held

    def return_due(self, window: Window, now: float) -> None:
        """Moves the jobs that need not stay aside any longer to the refusals."""
        self._return(window.aside.take_rejections(), is_rejection=True)
        self._return(window.aside.take_due(now))

    def ready_windows(self) -> list[Window]:
        return [window for window in self._holding if window.is_ready]

    def usages(self, windows: Iterable[Window]) -> list[Usage]:
        """May be called from any thread. `windows` are the open ones; a cancelled consumer counts until its jobs have ended."""
        slots: dict[str, int] = {}
        jobs: dict[str, list[Running]] = {}
        n_twins: Counter[str] = Counter()
        prefetch: Counter[str] = Counter()
        for window in windows:
            prefetch[window.queue] += window.twin_prefetch or MAX_PREFETCH
            slots[window.queue] = min(slots.get(window.queue, 0) + (window.limit or self.slots), self.slots)
            jobs[window.queue] = []
            n_twins[window.queue] += window.twin_tag is not None
        for job in self._running.copy().values():
            jobs.setdefault(job.window.queue, []).append(Running(job.job_id, job.began_at, job.message_id))
        return [Usage(queue, max(slots.get(queue, 0), len(running)), running, n_twins[queue], max(prefetch[queue], len(running)))
                for queue, running in jobs.items() if queue]

    def close(self, window: Window) -> list[int]:
        """Ends a window, and returns the delivery tags to requeue. Call it again if more jobs arrive."""
        tags = self.drop_parked(window) + self._drop(window.held)
        self._return(window.aside.take_all())
        window.held.clear()
        window.is_open = False
        self._holding.pop(window, None)
        self._with_aside.discard(window)
        self._must_split |= self.is_transactional  # a rollback would undo the requeueing
        return tags

    def settle(self, tag: int, multiple: bool, is_ok: bool, now: float, requeue: bool = False,
               is_rejection: bool = False) -> Settlement:
        """Records an ack, nack or reject. An unknown tag is passed on for RabbitMQ to judge, but never as another job's."""
        means_all = multiple and tag == 0
        if not (means_all or tag in self._running or tag in self._waiting):
            return Settlement([(UNKNOWN_TAG if tag in range(1, self._highest_swapped + 1) else tag, multiple)], [], None)
        tags = self._shown_up_to(tag) if multiple else [tag]
        if is_ok and not multiple:
            while tag in self._waiting:
                self._promote()
                self.slots += 1
        report = self._report(tags[0], is_ok, now) if len(tags) == 1 else None
        self._inform_paces(tags, requeue, now)
        jobs = [(self._running if each in self._running else self._waiting).pop(each) for each in tags]
        self._fill_slots(now)
        for job in jobs:
            job.goes_aside, job.is_rejected, job.settled_at = requeue and self._may_go_aside(job), is_rejection, now
        self._uncommitted += jobs
        self.note_work()
        if not self.is_transactional:
            self.commit()
        self._must_split |= any(job.goes_aside for job in jobs)
        self._must_split |= means_all and self.has_twins  # it would include excess jobs that are still on their way
        frames = [(job.tag, False) for job in jobs if not job.goes_aside] if self._must_split else [(tag, multiple)]
        return Settlement(frames, jobs, report)

    def commit(self) -> None:
        """As in RabbitMQ, a job that is settled in a transaction uses up prefetch until the commit."""
        for job in self._uncommitted:
            job.window.n_shown -= 1
            if job.goes_aside:
                self._set_aside(job)
        self._uncommitted.clear()
        self.has_open_work = False

    def roll_back(self, now: float) -> None:
        for job in self._uncommitted:
            job.job_id = None  # it has had its report
        jobs = sorted([*self._uncommitted, *self._running.values(), *self._waiting.values()], key=lambda job: job.rank)
        self._uncommitted.clear()
        self.has_open_work = False
        self._running.clear()
        self._waiting = OrderedDict((job.shown_tag, job) for job in jobs)
        self._fill_slots(now)

    def recover(self) -> None:
        """Forgets the jobs that basic.recover has requeued."""
        for window in self._with_aside:
            window.aside.take_all()
        for job in self._uncommitted:
            job.goes_aside = False
        for jobs in self._running, self._waiting:
            for job in jobs.values():
                job.window.n_shown -= 1
            jobs.clear()
        for window in self._holding:
            window.held.clear()
        self._holding.clear()
        self._parked.clear()
        self._unshown_tags.clear()
        self.refusals.clear()

    @staticmethod
    def _may_go_aside(job: Job) -> bool:
        """Without a limit, every job is delivered anyway."""
        window = job.window
        return bool(job.candidate and window.limit and window.is_open and window.aside.admits(job.candidate))

    def _set_aside(self, job: Job) -> None:
        self._note_aside(job)
        if job.candidate and self._may_go_aside(job):
            job.window.aside.add_failed(job.candidate, job.settled_at, job.is_rejected)
        else:  # that has changed since the application's nack
            self._return([job.tag], job.is_rejected)

    def _note_aside(self, job: Job) -> None:
        """No ack of the application may reach the job, whether it names its tag or a higher one."""
        self._highest_swapped = max(self._highest_swapped, job.tag)
        self._must_split = True
        self._with_aside.add(job.window)

    def _return(self, tags: list[int], is_rejection: bool = False) -> None:
        self.refusals.extend(Refusal(tag, requeue=True, is_rejection=is_rejection) for tag in tags)

    def _assign_tag(self, job: Job) -> None:
        job.shown_tag = heapq.heappop(self._unshown_tags)
        self._has_late_tags |= job.shown_tag < self._highest_shown
        self._highest_shown = max(self._highest_shown, job.shown_tag)
        if job.shown_tag != job.tag:
            self._highest_swapped = max(self._highest_swapped, job.shown_tag, job.tag)
            self._must_split = True

    def _drop(self, jobs: Iterable[Job]) -> list[int]:
        """Returns RabbitMQ's tags of jobs that will never be shown. Each takes its own tag with it, or else the lowest."""
        tags = [job.tag for job in jobs]
        if tags:
            n_left = len(self._unshown_tags) - len(tags)
            others = sorted(set(self._unshown_tags).difference(tags))
            self._unshown_tags = others[len(others) - n_left:]
        return tags

    def _shown_up_to(self, last: int) -> list[int]:
        """Tag 0 means all."""
        select = filter if self._has_late_tags else itertools.takewhile
        return list(select(lambda tag: not last or tag <= last, itertools.chain(self._running, self._waiting)))

    def _inform_paces(self, tags: list[int], requeue: bool, now: float) -> None:
        for tag in tags:
            job = self._running.get(tag) or self._waiting[tag]
            pace = job.window.pace
            if pace and requeue and job.is_redelivered:
                pace.note_repeated_failure(now)
            elif pace and tag in self._running:
                pace.note_job(now - job.began_at)

    def _report(self, tag: int, is_ok: bool, now: float) -> Report | None:
        job = self._running.get(tag)
        # After a cancel, the libraries reject the jobs that never reached the handler. Those have not failed.
        if job and job.job_id and (is_ok or job.window.is_open):
            return Report(job.job_id, job.began_at, now, is_ok)
        return None

    def _promote(self) -> None:
        tag, job = self._waiting.popitem(last=False)
        self._running[tag] = job

    def _fill_slots(self, now: float) -> None:
        while self._waiting and len(self._running) < self.slots:
            next(iter(self._waiting.values())).began_at = now  # before usages() can see it
            self._promote()
