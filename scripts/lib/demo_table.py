"""The table at the end of scripts/demo. The module is pure."""
from typing import Iterator

TITLES = {"fifo": "plain FIFO", "sidecar": "Harbinger", "short_worker": "short worker"}
COUNTS = [("lost", "lost"), ("duplicated", "duplicated")]
ROWS = [("mean latency", "mean_ms"), ("short jobs, median", "short_p50_ms"), ("p99 latency", "p99_ms"),
        ("longest wait", "longest_wait_ms"), *COUNTS]
SHORT_WORKER_ROWS = [("short jobs, mean wait", "short_mean_wait_ms"), ("short jobs, longest wait", "short_longest_wait_ms"),
                     ("long jobs, mean latency", "long_mean_ms"), *COUNTS]


def lines(results: dict[str, dict[str, float]]) -> Iterator[str]:
    """A column for each run. The ratio is that of the last run to the one before it."""
    rows, width = (SHORT_WORKER_ROWS, 26) if "short_worker" in results else (ROWS, 20)
    yield " " * width + "".join(f"{TITLES[run]:>14}" for run in results) + f"{'ratio':>9}"
    for title, name in rows:
        values = [figures[name] for figures in results.values()]
        if name.endswith("_ms"):
            ratio = f"{values[-1] / values[-2]:.3f}" if values[-2] else "-"
            yield f"{title:<{width}}" + "".join(f"{value:>11,.1f} ms" for value in values) + f"{ratio:>9}"
        else:
            yield f"{title:<{width}}" + "".join(f"{value:>14}" for value in values)
