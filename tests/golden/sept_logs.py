#!/usr/bin/python3
"""sept_logs.py HARBINGER: SEPT keeps its limits against FIFO on real job logs (docs/results.md).

The logs are in the folder that HARBINGER_TRACES names, or in ../shared/traces. The test is skipped without them.
"""
import gzip
import json
import os
import pathlib
import subprocess
import sys
import tempfile
from typing import Iterator

KEYS = {"LPC-EGEE-2004-1.2-cln.swf.gz": "user,queue", "KTH-SP2-1996-2.1-cln.swf.gz": "user",
        "DAS2-fs1-2003-1.swf.gz": "user,executable"}
BURST = 4000
Ratios = tuple[float, float]  # the mean latency and the longest wait, each divided by FIFO's


def harbinger(*words: str) -> str:
    return subprocess.run([sys.argv[1], *words], stdout=subprocess.PIPE, text=True, check=True).stdout


def convert(log: pathlib.Path, key: str, folder: pathlib.Path, *options: str) -> str:
    trace = str(folder / "trace.hbt")
    harbinger("trace", "convert", "--format", "swf", "--key", key, *options, str(log), "--out", trace, "--json")
    return trace


def simulate(trace: str, *options: str) -> list[Ratios]:
    runs = json.loads(harbinger("simulate", trace, "--arms", "fifo,sept", "--windows", "1", "--json", *options))["runs"]
    fifo = {run["load"]: run["all"] for run in runs if run["arm"] == "fifo"}
    return [(run["all"]["mean_ms"] / fifo[run["load"]]["mean_ms"],
             max(run["all"]["max_wait_ms"], 1) / max(fifo[run["load"]]["max_wait_ms"], 1))
            for run in runs if run["arm"] == "sept"]


def cells(trace: str) -> list[Ratios]:
    return [cell for workers in ("16", "64") for cell in simulate(trace, "--load", "0.5,0.8,0.95", "--workers", workers)]


def cold_bursts(log: pathlib.Path, key: str, folder: pathlib.Path) -> Iterator[Ratios]:
    """The jobs at the start, in the middle and at the end of the log arrive at once."""
    with gzip.open(log, "rt", errors="replace") as lines:
        rows = [row for row in map(str.split, lines) if row and not row[0].startswith(";") and float(row[3]) > 0]
    burst = folder / "burst.swf"
    for first in (0, (len(rows) - BURST) // 2, len(rows) - BURST):
        burst.write_text("".join(" ".join([row[0], "0", *row[2:]]) + "\n" for row in rows[first:first + BURST]), encoding="utf-8")
        yield from simulate(convert(burst, key, folder), "--history", "0", "--workers", "16")


def checks(log: pathlib.Path, key: str, folder: pathlib.Path) -> Iterator[tuple[str, bool, list[Ratios]]]:
    for name, found in (("cells", cells(convert(log, key, folder))), ("cold bursts", list(cold_bursts(log, key, folder)))):
        yield f"{name} are at most 1 % worse than FIFO", all(mean <= 1.01 for mean, _ in found), found
        yield f"{name} gain 10 % on average", sum(mean for mean, _ in found) <= 0.9 * len(found), found
        yield f"{name} keep the longest wait under twice FIFO's", all(wait < 2 for _, wait in found), found
    found = cells(convert(log, key, folder, "--shuffle", "1"))
    yield "shuffled durations are served like FIFO", all(abs(mean - 1) <= 0.01 and wait < 1.1 for mean, wait in found), found


def main() -> int:
    logs = pathlib.Path(os.environ.get("HARBINGER_TRACES") or pathlib.Path(__file__).resolve().parents[3] / "shared/traces")
    present = [name for name in KEYS if (logs / name).exists()]
    if not present:
        print(f"1..0 # SKIP no real logs in {logs}")
        return 0
    results = []
    with tempfile.TemporaryDirectory() as folder:
        for name in present:
            for words, ok, found in checks(logs / name, KEYS[name], pathlib.Path(folder)):
                results.append(ok)
                print(f"{'ok' if ok else 'not ok'} {len(results)} - {name}: {words}")
                print("# mean/longest wait:", *(f"{mean:.3f}/{wait:.2f}" for mean, wait in found))
    print(f"1..{len(results)}")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
