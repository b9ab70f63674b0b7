"""The small decisions of the worker contract (CONTRACT.md). Pure."""
from __future__ import annotations

import json
import math
import re
from collections import deque

from ._ledger import Report

# RabbitMQ checks the permission (403) and the queue (404) before the arguments (406), so a probe never takes a job.
# A passive declare comes first, because only that notices that a classic queue's node is down.
PROBE_ARGUMENTS = {"x-priority": "harbinger-probe"}
FORBIDDEN, MISSING, USABLE = 403, 404, 406
UNANSWERED = 0  # in place of a reply code, if a probe has ended without one
# A quorum queue cancels its consumers before its deletion is complete. Until then it passes a probe, but a twin would close the
# connection. So after such a cancel, this many successful probes are ignored, unless one fails first.
DOUBTED_PROBES = 5
# A twin that RabbitMQ has not cancelled is replaced without a new probe, if the last one is no older than this.
FRESH_PROBE_SECONDS = 5

BATCH_BYTES = 128 * 1024  # half of the daemon's limit, which leaves room for the report that crosses it
JOBS_TO_LEARN_SLOTS = 50


def limited_prefetch(asked: int, limit: int) -> int:
    """0 means unlimited."""
    return min(asked, limit) if asked and limit else asked or limit


def is_prefetch_excessive(prefetch: int, slots: int) -> bool:
    return prefetch == 0 or prefetch > 10 * slots


def probe_pause(probed_for: float) -> float:
    """Probes become rarer, because each takes a connection and leaves lines in RabbitMQ's log."""
    return min(max(probed_for / 6, 1), 30)


def n_waiting(n_messages: int, n_consumers: int) -> float:
    """Reads the count of a queue that this worker consumes. A busy quorum queue answers with zeros, which say nothing."""
    return n_messages if n_consumers else math.inf


def cancels_at_timeout(server_properties: object) -> bool:
    """Whether a consumer timeout can cancel a consumer. Before RabbitMQ 4.3, it closes the channel."""
    version = server_properties.get("version") if isinstance(server_properties, dict) else None
    match = re.match(r"(\d{1,9})\.(\d{1,9})", version.decode("latin-1") if isinstance(version, bytes) else str(version))
    return match is not None and (int(match[1]), int(match[2])) >= (4, 3)


def take_batch(reports: deque[Report], now: float) -> bytes:
    """Removes the oldest reports, and returns them as the body of one message."""
    entries, size = [], 0
    while reports and size < BATCH_BYTES:
        report = reports.popleft()
        entries.append(f'{{"id":{json.dumps(report.job_id)},"duration_ms":{1000 * (report.ended_at - report.began_at):.3f},'
                       f'"outcome":"{"ok" if report.is_ok else "error"}",'
                       f'"ended_ago_ms":{1000 * max(0, now - report.ended_at):.3f}}}')
        size += len(entries[-1]) + 1
    return f"[{','.join(entries)}]".encode()
