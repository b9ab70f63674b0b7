"""Writes recordings line by line and in two segments, for the tests of the studies."""
import json

BEGIN_MS = 1_800_000_000_000


def lines_of(jobs, queue="orders", gap_ms=10):
    """Each job is (kind, size, fields, duration in ms), and runs as soon as it arrives."""
    events = []
    for i, (kind, size, fields, duration_ms) in enumerate(jobs):
        at_ms, name = BEGIN_MS + i * gap_ms, f"{queue}-{i}"
        events.append({"v": 1, "event": "arrival", "id": name, "at_ms": at_ms, "vhost": "/", "queue": queue, "producer": "shop",
                       "kind": kind, "size": size, "estimate_ms": 1, "fields": fields})
        events.append({"v": 1, "event": "outcome", "id": name, "at_ms": at_ms + int(duration_ms) + 1, "outcome": "ok",
                       "duration_ms": duration_ms})
    return [json.dumps(event) + "\n" for event in sorted(events, key=lambda event: event["at_ms"])]


def write(folder, lines):
    """Writes two segments, so that some outcomes are in another file than their arrivals."""
    folder.mkdir(exist_ok=True)
    half = len(lines) // 2
    for name, part in ("000001.jsonl", lines[:half]), ("000002.jsonl", lines[half:]):
        (folder / name).write_text("".join(part), encoding="utf-8")
    return folder
