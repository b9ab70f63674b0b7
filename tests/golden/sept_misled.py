#!/usr/bin/python3
"""sept_misled.py HARBINGER: SEPT still gains, and keeps the longest wait under twice FIFO's, after its estimates were wrong."""
import json
import pathlib
import random
import subprocess
import sys
import tempfile

SEEDS, PLACES = ("11", "22", "33"), ("0.35", "0.5")


def harbinger(*words):
    return subprocess.run([sys.argv[1], *words], stdout=subprocess.PIPE, text=True, check=True).stdout


def ratios(trace, arm, *options):
    """The mean latency and the longest wait, each divided by FIFO's."""
    fifo, sept = json.loads(harbinger("simulate", trace, "--history", "0", "--arms", f"fifo,{arm}", "--json",
                                      *options))["runs"]
    return [sept["all"][figure] / fifo["all"][figure] for figure in ("mean_ms", "max_wait_ms")]


def swapped_kinds(seed, place, folder, arm="sept"):
    """Short and long kinds swap their names during the production flow's overload."""
    flow, swapped = f"{folder}/flow.hbt", f"{folder}/swapped.hbt"
    harbinger("trace", "generate", "prodflow", "--seed", seed, "--out", flow)
    harbinger("trace", "convert", flow, "--flip", place, "--out", swapped)
    return ratios(swapped, arm, "--workers", "4")


def burst_after_one_short_job(folder):
    """The whole burst arrives while the first long job runs, so each of its jobs is taken for a short one."""
    rng, log = random.Random(1), pathlib.Path(folder, "burst.csv")
    kinds = [("long", 0.2), *(rng.choice([("long", 0.2), ("short", 0.005)]) for _ in range(300))]
    rows = [f"{kind},{0.01 + place / 5000:.4f},{seconds}\n" for place, (kind, seconds) in enumerate(kinds)]
    log.write_text("task,received,runtime\nshort,0,0.005\n" + "".join(rows), encoding="ascii")
    return ratios(str(log), "sept", "--unit", "s", "--workers", "1")


def main():
    with tempfile.TemporaryDirectory() as folder:
        results = {f"kinds swap at {place}, seed {seed}": swapped_kinds(seed, place, folder)
                   for seed in SEEDS for place in PLACES}
        results |= {f"kinds swap in a priority queue, seed {seed}": swapped_kinds(seed, "0.5", folder, "sept-priorities")
                    for seed in SEEDS}
        results["a burst after one short job"] = burst_after_one_short_job(folder)
    passed = [mean < 0.75 and wait < 2 for mean, wait in results.values()]
    print(f"1..{len(results)}")
    for number, (name, (mean, wait)) in enumerate(results.items()):
        print(f"{'ok' if passed[number] else 'not ok'} {number + 1} - {name}\n# mean {mean:.2f}, longest wait {wait:.2f}")
    return 0 if all(passed) else 1


sys.exit(main())
