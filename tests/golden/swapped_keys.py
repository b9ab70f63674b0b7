#!/usr/bin/python3
"""swapped_keys.py HARBINGER: SEPT keeps its limits when short and long kinds swap their names during a backlog."""
import json
import subprocess
import sys
import tempfile

SEEDS, PLACES = ("11", "22", "33"), ("0.35", "0.5")


def harbinger(*words):
    return subprocess.run([sys.argv[1], *words], stdout=subprocess.PIPE, text=True, check=True).stdout


def ratios(seed, place, folder):
    """The mean latency and the longest wait, each divided by FIFO's."""
    flow, swapped = f"{folder}/flow.hbt", f"{folder}/swapped.hbt"
    harbinger("trace", "generate", "prodflow", "--seed", seed, "--out", flow)
    harbinger("trace", "convert", flow, "--flip", place, "--out", swapped)
    result = harbinger("simulate", swapped, "--workers", "4", "--history", "0", "--arms", "fifo,sept", "--json")
    fifo, sept = json.loads(result)["runs"]
    return [sept["all"][figure] / fifo["all"][figure] for figure in ("mean_ms", "max_wait_ms")]


def main():
    cases, failed = [(seed, place) for seed in SEEDS for place in PLACES], False
    print(f"1..{len(cases)}")
    with tempfile.TemporaryDirectory() as folder:
        for number, (seed, place) in enumerate(cases, 1):
            mean, wait = ratios(seed, place, folder)
            ok = mean < 0.75 and wait < 2
            failed = failed or not ok
            print(f"{'ok' if ok else 'not ok'} {number} - seed {seed}, swap at {place}")
            print(f"# mean {mean:.2f}, longest wait {wait:.2f}")
    return int(failed)


sys.exit(main())
