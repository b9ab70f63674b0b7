"""Writes recordings of made-up or converted jobs, in format 1 (see harbingerd(8))."""
import json
import pathlib
from typing import Iterable, NamedTuple


class Job(NamedTuple):
    at_ms: float
    duration_ms: float
    kind: str
    fields: dict[str, object]
    producer: str = "-"
    size: int = 100


def write(path: pathlib.Path, jobs: Iterable[Job]) -> str:
    with open(path, "w", encoding="utf-8") as file:
        for number, job in enumerate(jobs):
            print(json.dumps({"v": 1, "event": "arrival", "id": f"a-{number}", "at_ms": round(job.at_ms, 3), "vhost": "/",
                              "queue": "jobs", "producer": job.producer, "kind": job.kind, "size": job.size,
                              "estimate_ms": None, "fields": job.fields}), file=file)
            print(json.dumps({"v": 1, "event": "outcome", "id": f"a-{number}", "at_ms": round(job.at_ms + job.duration_ms, 3),
                              "outcome": "ok", "duration_ms": round(job.duration_ms, 3)}), file=file)
    return str(path)
