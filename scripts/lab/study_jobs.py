"""The jobs that a study looks at, read from a recording (`recorder.path`) or from a trace.

Of a recording, only one queue's successful jobs count. A trace has no waits, so its durations are learned as early as possible.
"""
import collections
import csv
import dataclasses
import gzip
import json
import math
import pathlib
import subprocess
import sys
import zlib
from typing import Any, Iterable, Iterator

from study_command import StudyError, cli, printable

LINE_BYTES = 1 << 20
SUFFIXES = ".jsonl", ".jsonl.gz"  # of a recording's segments
LARGEST = 1e30  # of any number, so that sums and squares stay finite
SIZE = "size"  # the feature that holds the size of the body, or the size in a trace

Features = dict[str, float | str]


@dataclasses.dataclass(frozen=True, slots=True)
class Arrival:
    """All that is known of a job when it arrives."""
    at_ms: float
    producer: str
    kind: str
    features: Features

    @property
    def key(self) -> tuple[str, str]:
        return self.producer, self.kind


@dataclasses.dataclass(frozen=True, slots=True)
class Job:
    arrival: Arrival
    duration_ms: float
    ended_ms: float  # the duration is unknown before this time


def is_number(value: object) -> bool:
    return isinstance(value, (int, float)) and not isinstance(value, bool) and abs(value) <= LARGEST


def feature_of(value: object) -> float | str:
    """Headers often carry numbers as text."""
    if isinstance(value, str) or is_number(value):
        try:
            parsed = float(str(value))
            return parsed if is_number(parsed) else str(value)
        except ValueError:
            return str(value)
    return json.dumps(value)


class Recording:
    """Joins the arrivals and outcomes of a recording. It keeps the latest `limit` jobs of each queue that succeeded.

    An outcome may be read before its arrival, because two daemons write to the folder during a takeover.
    """

    def __init__(self, limit: int) -> None:
        self.queues: dict[tuple[str, str], collections.deque[Job]] = collections.defaultdict(
            lambda: collections.deque(maxlen=limit))
        self.waiting: dict[str, tuple[tuple[str, str], Arrival]] = {}  # by id
        self.ended: dict[str, tuple[float, float]] = {}  # the time and the duration of a success without an arrival, by id
        self.bad_lines = 0

    def take_line(self, line: bytes) -> None:
        try:
            event = json.loads(line.decode("utf-8", errors="replace"))
        except (ValueError, RecursionError):
            event = None
        if isinstance(event, dict) and type(event.get("v")) is int and event["v"] > 1:
            raise StudyError(f"the recording has format version {event['v']}, and this Harbinger reads version 1")
        if not (isinstance(event, dict) and event.get("v") == 1 and self.take_event(event)):
            self.bad_lines += 1

    def take_event(self, event: dict[str, Any]) -> bool:
        if event.get("event") not in ("arrival", "outcome"):
            return isinstance(event.get("event"), str)  # the format may gain other events
        if not isinstance(event.get("id"), str) or not is_number(event.get("at_ms")):
            return False
        return self.take_arrival(event) if event["event"] == "arrival" else self.take_outcome(event)

    def take_arrival(self, event: dict[str, Any]) -> bool:
        vhost, queue, producer, kind = names = [event.get(name) or "" for name in ("vhost", "queue", "producer", "kind")]
        fields = event.get("fields") or {}
        if not all(isinstance(name, str) for name in names) or not isinstance(fields, dict):
            return False
        features = {name: feature_of(value) for name, value in fields.items() if value is not None}
        if is_number(event.get("size")):
            features[SIZE] = float(event["size"])
        self.waiting[event["id"]] = (vhost, queue), Arrival(event["at_ms"], producer, kind, features)
        self.join(event["id"])
        return True

    def take_outcome(self, event: dict[str, Any]) -> bool:
        """A failed attempt teaches nothing, as in the daemon. The job stays, because a retry may succeed."""
        duration = event.get("duration_ms")
        if event.get("outcome") != "ok" or duration is None:
            return True
        if not is_number(duration) or duration < 0:
            return False
        self.ended.setdefault(event["id"], (event["at_ms"], duration))
        self.join(event["id"])
        return True

    def join(self, job_id: str) -> None:
        if job_id in self.waiting and job_id in self.ended:
            (queue, arrival), (at_ms, duration) = self.waiting.pop(job_id), self.ended.pop(job_id)
            # The wall clock may have been set back in between.
            self.queues[queue].append(Job(arrival, duration, max(at_ms, arrival.at_ms + duration)))

    def jobs_of(self, queue: str | None, vhost: str | None) -> list[Job]:
        chosen = [name for name in self.queues if vhost in (None, name[0]) and queue in (None, name[1])]
        if len(chosen) == 1:
            return sorted(self.queues[chosen[0]], key=lambda job: job.arrival.at_ms)
        if not self.queues:
            raise StudyError("the recording has no job that succeeded and has a duration")
        names = ", ".join(printable(f"'{name}' in vhost '{host}'") for host, name in sorted(self.queues)[:20])
        raise StudyError(f"choose one queue with --queue and --vhost; the recording has {names}")


def lines_of(path: pathlib.Path) -> Iterator[bytes]:
    try:
        with gzip.open(path) if path.suffix == ".gz" else path.open("rb") as file:
            while line := file.readline(LINE_BYTES + 1):
                if len(line) > LINE_BYTES:
                    raise StudyError(f"{path} has a line of more than {LINE_BYTES:,} bytes, so it is not a recording")
                yield line
    except FileNotFoundError:
        pass  # a running daemon has deleted its oldest segment
    except (EOFError, gzip.BadGzipFile, zlib.error) as error:
        raise StudyError(f"{path} is not a whole gzip file: {error}") from None


def read_recording(segments: Iterable[pathlib.Path], limit: int) -> Recording:
    recording = Recording(limit)
    for path in segments:
        for line in lines_of(path):
            recording.take_line(line)
    return recording


def read_trace(path: pathlib.Path, limit: int) -> list[Job]:
    """A trace does not say how long a job waited, so each job ends as early as it can."""
    with subprocess.Popen([cli(), "trace", "export", "--", path], stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          encoding="utf-8", errors="backslashreplace") as export:
        assert export.stdout and export.stderr
        export.stdout.readline()
        lines = collections.deque(export.stdout, maxlen=limit)
        problem = export.stderr.read().strip().removeprefix("harbinger: ")
    if export.returncode != 0:
        raise StudyError(f"{problem}\nGive a recording's folder, or a trace from `harbinger trace convert`.")
    jobs = []
    for kind, at_s, duration_s, producer, size in csv.reader(lines):
        at_ms, duration_ms = round(float(at_s) * 1000, 3), round(float(duration_s) * 1000, 3)
        jobs.append(Job(Arrival(at_ms, producer, kind, {SIZE: float(size)} if size else {}), duration_ms, at_ms + duration_ms))
    return jobs


def read_jobs(path: pathlib.Path, limit: int, queue: str | None = None, vhost: str | None = None) -> list[Job]:
    """The latest `limit` jobs in their order of arrival. `path` is a recording's folder, one of its segments, or a trace."""
    if not path.exists():
        raise StudyError(f"there is no file or folder '{path}'")
    if not path.is_dir() and not path.name.endswith(SUFFIXES):
        return read_trace(path, limit)
    segments = sorted(each for each in path.iterdir() if each.name.endswith(SUFFIXES)) if path.is_dir() else [path]
    if not segments:
        raise StudyError(f"{path} has no *.jsonl files; give the folder that recorder.path names")
    recording = read_recording(segments, limit)
    if recording.bad_lines:
        print(f"{path}: damaged lines that were skipped: {recording.bad_lines:,}", file=sys.stderr)
    return recording.jobs_of(queue, vhost)


def floor_ms(jobs: Iterable[Job]) -> float:
    """Ratios count shorter durations as this long. Whole milliseconds say nothing about jobs below 1 ms."""
    return 1 if all(job.duration_ms == int(job.duration_ms) for job in jobs) else 0.01


def octaves(estimate_ms: float, duration_ms: float, floor: float) -> float:
    """The error as a power of two: 1 means twice or half the duration."""
    return abs(math.log2(max(estimate_ms, floor) / max(duration_ms, floor)))


def size_bin(value: float) -> int:
    return min(63, int(math.log2(max(value, 1))))


def signed_log(value: float) -> float:
    return math.copysign(math.log1p(abs(value)), value)
