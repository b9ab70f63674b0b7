"""Checks `harbinger gain` against an experiment: the change of the mean latency that a daemon tells from one run, beside the
change that the producers and workers have measured between two runs of the same flow."""
import csv
import json
import pathlib
import statistics
from collections.abc import Iterator, Mapping
from typing import Any

from lab_servers import Harbinger

Runs = Mapping[tuple[str, str], Mapping[str, Any]]  # run.json by the folders of its seed and arm

PLAIN, PLAIN_AUTO = "rabbitmq-fifo", "rabbitmq-auto-fifo"
# Each shadow arm with the arm that differs from it only in the mode.
ORDERING = {"sidecar-sept-shadow": "sidecar-sept", "proxy-sept-shadow": "proxy-sept", "sidecar-shadow": "sidecar-predictive",
            "harbinger-shadow": "harbinger-predictive"}


def save_gain(server: object, folder: pathlib.Path) -> None:
    if isinstance(server, Harbinger):
        (folder / "gain.json").write_text(json.dumps(server.gain(), indent=1) + "\n", encoding="utf-8")


def mean_latency(folder: pathlib.Path) -> float:
    with open(folder / "messages.tsv", newline="", encoding="utf-8") as file:
        return statistics.fmean(int(row["end_ns"]) - int(row["submit_ns"]) for row in csv.DictReader(file, delimiter="\t"))


def told_change(folder: pathlib.Path) -> tuple[float, int] | None:
    """The change in percent and the number of jobs that the daemon has compared, or None if it has told nothing."""
    path = folder / "gain.json"
    queue = json.loads(path.read_text(encoding="utf-8"))["queues"][0] if path.exists() else {}
    return (100 * (queue["harbinger"]["mean_ms"] / queue["fifo"]["mean_ms"] - 1), queue["jobs"]) if queue.get("fifo") else None


def pair_of(seed: str, arm: str, runs: Runs) -> tuple[str, str]:
    """The FIFO arm and the ordering arm whose difference this arm's daemon tells. The first is plain RabbitMQ if the shadow
    arm has not run, with the same prefetch if possible."""
    if arm in ORDERING:
        return arm, ORDERING[arm]
    plain = PLAIN_AUTO if runs[seed, arm].get("prefetch") == "auto" and (seed, PLAIN_AUTO) in runs else PLAIN
    return next((shadow for shadow, other in ORDERING.items() if other == arm and (seed, shadow) in runs), plain), arm


def forecasts(out: pathlib.Path, runs: Runs) -> Iterator[str]:
    """The lines of a table, with a row for each run whose counterpart has finished too."""
    rows = []
    for (seed, arm), run in runs.items():
        fifo, ordering = pair_of(seed, arm, runs)
        if (seed, fifo) not in runs or (seed, ordering) not in runs or (told := told_change(out / seed / arm)) is None:
            continue
        change, jobs = told
        measured = 100 * (mean_latency(out / seed / ordering) / mean_latency(out / seed / fifo) - 1)
        part = f" (gain covers {jobs:,} of {run['completed']:,} jobs)" if jobs < 0.95 * run["completed"] else ""
        rows.append(f"{arm:<28}{seed.removeprefix('seed-'):>5}{change:>+10.1f} %{measured:>+10.1f} %{change - measured:>+9.1f}  "
                    f"{ordering} against {fifo}{part}")
    if rows:
        yield from ("", f"{'mean latency, harbinger gain':<28}{'seed':>5}{'foretold':>12}{'measured':>12}{'points':>9}", *rows)
