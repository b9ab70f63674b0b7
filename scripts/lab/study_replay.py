"""Replays jobs to an online predictor with the delay that real feedback has: a duration is known only when its job has ended."""
import pathlib
import tempfile
from typing import Iterator, Protocol, Sequence

from study_command import call, cli
from study_jobs import Arrival, Job, size_bin


class Learner(Protocol):
    def predict(self, arrival: Arrival) -> float: ...

    def learn(self, arrival: Arrival, duration_ms: float) -> None: ...


def events(jobs: Sequence[Job], delay_ms: float = 0) -> Iterator[tuple[float, bool, int]]:
    """Yields (time, has ended, index of the job). Of events at the same time, the arrivals come first."""
    yield from sorted([*((job.arrival.at_ms, False, i) for i, job in enumerate(jobs)),
                       *((job.ended_ms + delay_ms, True, i) for i, job in enumerate(jobs))])


def estimates_of(learner: Learner, jobs: Sequence[Job], delay_ms: float = 0) -> list[float]:
    """The estimate that the learner gave each job on arrival."""
    estimates = [0.0] * len(jobs)
    for _, has_ended, i in events(jobs, delay_ms):
        if has_ended:
            learner.learn(jobs[i].arrival, jobs[i].duration_ms)
        else:
            estimates[i] = learner.predict(jobs[i].arrival)
    return estimates


def journal_of(jobs: Sequence[Job], delay_ms: float, size: str | None) -> Iterator[str]:
    """The lines of a daemon's journal. Names are replaced by numbers, which need no escapes and are never too long."""
    numbers: dict[str, int] = {}
    yield "time_ns\tevent\tkey\tlevel\tms\treason\n"
    for at_ms, has_ended, i in events(jobs, delay_ms):
        arrival = jobs[i].arrival
        key = "/".join(f"n{numbers.setdefault(name, len(numbers))}" for name in arrival.key)
        if size and isinstance(value := arrival.features.get(size), float):
            key += f"/s{size_bin(value)}"
        rest = f"learned\t{key}\t-\t{jobs[i].duration_ms:.3f}\t-" if has_ended else f"job\t{key}\t0\t-\tpredicted"
        yield f"{round((at_ms - jobs[0].arrival.at_ms) * 1e6)}\t{rest}\n"


def harbinger_estimates(jobs: Sequence[Job], settings: Sequence[str] = (), delay_ms: float = 0,
                        size: str | None = None) -> list[float]:
    """The same as estimates_of() for Harbinger's own predictor, which `harbinger replay` runs with the daemon's defaults.

    The jobs are in their order of arrival. `size` names the feature whose bin is a part of the key. A job that gets
    no estimate with `settings` gets that of the defaults, which always have one.
    """
    with tempfile.TemporaryDirectory(prefix="harbinger-study.") as scratch:
        out = pathlib.Path(scratch, "journal")
        call(cli(), "replay", "-", "-c", "/dev/null", "--out", out, *(f"--set={setting}" for setting in settings),
             given="".join(journal_of(jobs, delay_ms, size)))
        rows = (line.split("\t") for line in out.read_text(encoding="ascii").splitlines())
        answers = [row[4] for row in rows if row[1] == "job"]
    if "-" not in answers or not settings:
        return [float(answer) for answer in answers]
    return [default if answer == "-" else float(answer)
            for answer, default in zip(answers, harbinger_estimates(jobs, (), delay_ms, size))]
