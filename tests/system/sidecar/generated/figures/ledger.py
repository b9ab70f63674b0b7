"""What has really happened to the jobs of a run. The producer and the handlers write it, with the times of one clock."""
import dataclasses
import math
import time
import typing

from .jobs import Job


class Attempt(typing.NamedTuple):
    began_at: float
    ended_at: float
    is_whole: bool  # or else its worker was killed


@dataclasses.dataclass
class Entry:
    """A job has a second attempt if its worker was killed before the ack. RabbitMQ has got it within `sending_s` of `sent_at`."""
    job: Job
    sent_at: float
    attempts: list[Attempt] = dataclasses.field(default_factory=list)
    sending_s: float = 0

    @property
    def has_run(self) -> bool:
        return bool(self.attempts) and self.attempts[-1].is_whole

    @property
    def expires_at(self) -> float:
        return self.sent_at + (self.job.life_s or math.inf)

    @property
    def began_at(self) -> float:
        """Of its last attempt. A job that has expired never began."""
        return self.attempts[-1].began_at if self.has_run else math.inf

    @property
    def ended_at(self) -> float:
        return self.attempts[-1].ended_at if self.has_run else math.inf

    def runs_at(self, moment: float) -> bool:
        return any(attempt.began_at <= moment < attempt.ended_at for attempt in self.attempts)


class Ledger:
    def __init__(self) -> None:
        self.entries: dict[str, Entry] = {}
        self._killed_at: dict[int, float] = {}

    def note_sent(self, job: Job) -> Entry:
        entry = self.entries[job.name] = Entry(job, time.monotonic())
        return entry

    def note_kill(self, worker: int) -> None:
        self._killed_at[worker] = time.monotonic()

    def perform(self, worker: int, name: str) -> str:
        """A handler calls this. Returns "ack" or "fail" when the job is over.

        A worker lives for a moment after its kill is noted. If it acked a job then, that would never have a whole attempt.
        """
        entry, began_at = self.entries[name], time.monotonic()
        time.sleep(entry.job.seconds)
        is_whole = worker not in self._killed_at
        ended_at = time.monotonic() if is_whole else self._killed_at[worker]
        if began_at < ended_at:
            entry.attempts.append(Attempt(began_at, ended_at, is_whole))
        return "requeue" if not is_whole else "fail" if entry.job.fails else "ack"
