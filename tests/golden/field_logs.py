#!/usr/bin/python3
"""field_logs.py HARBINGER: simulates key.fields on published job logs, and prints the figures below.

The fields are the columns that were known when a job was submitted. HARBINGER_TRACES names the folder with the logs, by default
../shared/traces.
"""
# Each figure is the change in mean latency against FIFO, averaged over 64 workers at a load of 0.8 and 16 workers at 0.95. The
# proxy has a window of 4,000 jobs. With fields, the longest wait is at most 1.38 times FIFO's. docs/results.md credits the
# logs.
#
#                                    proxy                         sidecar
#   log        kind                  without fields   with them    without fields   with them
#   DAS2-fs1   one for all jobs        0 %            -53 %          0 %            -44 %
#   KTH-SP2    one for all jobs        0 %            -43 %          0 %            -42 %
#   LPC-EGEE   one for all jobs        0 %            -58 %         -1 %            -64 %
#   DAS2-fs1   user and executable   -50 %            -49 %        -48 %            -42 %
#   KTH-SP2    user                  -34 %            -35 %        -33 %            -34 %
#   LPC-EGEE   user and queue        -64 %            -68 %        -69 %            -70 %
import json
import os
import pathlib
import statistics
import subprocess
import sys
import tempfile

FIELDS = "job,req_processors,req_time,req_memory,user,group,executable,queue,partition"
ONE_KIND = "think"  # a column that these logs leave empty
# The keys that a person would choose, and the proxy's and the sidecar's highest mean latency as one kind, as multiples of FIFO's.
# On DAS2-fs1 the sidecar's result jumps between 0.4 and 0.8 with small changes of the load.
LOGS = {"DAS2-fs1": ("user,executable", 0.55, 0.8), "KTH-SP2": ("user", 0.6, 0.6), "LPC-EGEE": ("user,queue", 0.45, 0.45)}
PROXY, SIDECAR = "sept:window=4000", "sept-priorities:levels=3"
ARMS = [arm + setting for arm in (PROXY, SIDECAR) for setting in (":key.fields=off", "")]


def run(*words):
    return subprocess.run([sys.argv[1], *map(str, words)], check=True, capture_output=True, text=True).stdout


def simulate(log, key):
    """For each arm, the mean latency and the longest wait as multiples of FIFO's, averaged over two loads."""
    with tempfile.TemporaryDirectory() as folder:
        run("trace", "convert", log, "--format=swf", f"--key={key}", f"--fields={FIELDS}", f"--out={folder}/jobs.hbt")
        cells = [json.loads(run("simulate", f"{folder}/jobs.hbt", "--json", f"--workers={workers}", f"--load={load}",
                                f"--arms=fifo,{','.join(ARMS)}"))["runs"] for workers, load in ((64, 0.8), (16, 0.95))]
    return {arm: [statistics.mean(runs[at]["all"][name] / runs[0]["all"][name] for runs in cells)
                  for name in ("mean_ms", "max_wait_ms")] for at, arm in enumerate(ARMS, 1)}


def main():
    folder = os.environ.get("HARBINGER_TRACES") or pathlib.Path(__file__).resolve().parents[3] / "shared/traces"
    paths = {name: path for name in LOGS for path in pathlib.Path(folder).glob(f"{name}*.swf*")}
    if not paths:
        print(f"1..0 # SKIP no real logs in {folder}")
        return 0
    results = []
    for name, path in paths.items():
        by_hand, proxy_at_most, sidecar_at_most = LOGS[name]
        for key in ONE_KIND, by_hand:
            found = simulate(path, key)
            means_hold = (found[PROXY][0] <= found[ARMS[0]][0] + 0.02 if key == by_hand
                          else found[PROXY][0] <= proxy_at_most and found[SIDECAR][0] <= sidecar_at_most)
            results.append(means_hold and max(found[PROXY][1], found[SIDECAR][1]) <= 1.5)
            title = f"by {key}" if key == by_hand else "as one kind"
            print(f"{'ok' if results[-1] else 'not ok'} {len(results)} - {name}, {title}")
            for arm, (mean, wait) in found.items():
                print(f"#   {arm:42} mean {100 * (mean - 1):+5.1f} %, longest wait {wait:.2f}x", flush=True)
    print(f"1..{len(results)}")
    return 0 if all(results) else 1


if __name__ == "__main__":
    sys.exit(main())
