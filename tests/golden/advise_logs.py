#!/usr/bin/python3
"""advise_logs.py HARBINGER [--table]: what `harbinger advise` says about real job logs (docs/reference/recorder.md).

Each log becomes a recording whose fields are what was known when a job was submitted, and one random field. The logs
are in the folder that HARBINGER_TRACES names, or in ../shared/traces. The test is skipped without them. It takes the
first 6,000 jobs of each log, and with --table all.
"""
import gzip
import itertools
import json
import os
import pathlib
import random
import subprocess
import sys
import tempfile
from typing import Any, Iterator

sys.dont_write_bytecode = True
sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import recordings  # noqa: E402

KINDS = {"DAS2-fs1-2003-1.swf.gz": "user,executable", "KTH-SP2-1996-2.1-cln.swf.gz": "user",
         "LPC-EGEE-2004-1.2-cln.swf.gz": "user,queue"}
COLUMNS = {"job": 0, "processors": 7, "req_time": 8, "user": 11, "group": 12, "executable": 13, "queue": 14}
IS_TABLE = "--table" in sys.argv[2:]


def jobs_of(log: pathlib.Path, kind: str) -> Iterator[recordings.Job]:
    rng = random.Random(1)
    with gzip.open(log, "rt", errors="replace") as lines:
        for row in map(str.split, lines):
            if row and not row[0].startswith(";") and float(row[3]) > 0:
                fields: dict[str, object] = {f"header:{name}": row[at] for name, at in COLUMNS.items() if row[at] != "-1"}
                label = "/".join(row[COLUMNS[name]] for name in kind.split(",") if name) or "-"
                yield recordings.Job(1000 * float(row[1]), 1000 * float(row[3]), label,
                                     {**fields, "header:random": rng.randrange(8)})


def advise(log: pathlib.Path, kind: str) -> Any:
    with tempfile.TemporaryDirectory() as folder:
        jobs = itertools.islice(jobs_of(log, kind), None if IS_TABLE else 6000)
        recording = recordings.write(pathlib.Path(folder, "log.jsonl"), jobs)
        words = [sys.argv[1], "advise", recording, "--workers", "16", "--load", "0.7,0.8,0.9", "--limit", "1", "--json"]
        return json.loads(subprocess.run(words, stdout=subprocess.PIPE, check=True).stdout)


def main() -> int:
    logs = pathlib.Path(os.environ.get("HARBINGER_TRACES") or pathlib.Path(__file__).resolve().parents[3] / "shared/traces")
    cases = [(name, kind) for name in KINDS if (logs / name).exists() for kind in (("", KINDS[name]) if IS_TABLE else ("",))]
    if not cases:
        print(f"1..0 # SKIP no real logs in {logs}")
        return 0
    results = []
    for name, kind in cases:
        advice = advise(logs / name, kind)
        useless = "header:job" in advice["config"] or "header:random" in advice["config"]
        results.append(not useless and (kind != "" or advice["result"] == "change"))
        print(f"{'ok' if results[-1] else 'not ok'} {len(results)} - {name}, recorded kind: {kind or 'none'}")
        print(f"# {advice['result']}: {advice['current']['held_out']:+.1%} -> {advice['advised']['held_out']:+.1%} against FIFO;",
              *advice["config"].split(), flush=True)
    print(f"1..{len(results)}")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
