"""One queue with Harbinger against two queues that were split by hand.

Called by scripts/bench, beside a private RabbitMQ.
"""
import argparse
import json
import signal
import sys
from typing import Any

import bench_split_loads
import bench_split_proxy
import bench_split_sidecar
from bench_split_loads import LIBRARIES, LOADS, Scene
from bench_split_tables import tables, targets


def parse() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="scripts/bench split", formatter_class=argparse.RawDescriptionHelpFormatter,
                                     description=f"{__doc__}\n{bench_split_proxy.__doc__}\n{bench_split_loads.__doc__}")
    parser.add_argument("--only", choices=("proxy", "sidecar"), help="measure only this backend")
    parser.add_argument("--slots", type=int, nargs="+", choices=(4, 8, 16), help="[4 16]")
    parser.add_argument("--quick", action="store_true",
                        help="4 slots, one seed and a few seconds of each load, to see that it works; too short for the targets")
    parser.add_argument("--json", action="store_true", help="print one object with the numbers; the table goes to stderr")
    sidecar = parser.add_argument_group("the sidecar's part")
    sidecar.add_argument("--libraries", nargs="+", choices=LIBRARIES, help="[both]")
    sidecar.add_argument("--loads", nargs="+", choices=LOADS, help="[all]")
    sidecar.add_argument("--seeds", type=int, nargs="+", metavar="SEED", help="[1 2 3]")
    options = parser.parse_args()
    if options.only == "proxy" and (options.libraries or options.loads or options.seeds):
        parser.error("--libraries, --loads and --seeds are only for the sidecar")
    defaults = {"libraries": LIBRARIES, "loads": LOADS, "slots": [4] if options.quick else [4, 16],
                "seeds": [1] if options.quick else [1, 2, 3]}
    for name, default in defaults.items():
        setattr(options, name, list(dict.fromkeys(getattr(options, name) or default)))
    return options


def main() -> None:
    options = parse()
    out = sys.stderr if options.json else sys.stdout
    numbers: dict[str, list[dict[str, Any]]] = {"scenes": [], "sidecar": [], "targets": []}
    if options.only != "sidecar":
        numbers["scenes"], numbers["targets"] = bench_split_proxy.run(options.slots, options.quick, out)
    if options.only != "proxy":
        signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # by an exception, so that no worker is left behind
        scenes = [Scene(load, library, slots, options.quick)
                  for load in options.loads for library in options.libraries for slots in options.slots]
        results = bench_split_sidecar.run(scenes, options.seeds)
        print(*tables(results), sep="\n", file=out)
        numbers["sidecar"] = [{"load": scene.load, "library": scene.library, "slots": scene.slots, "seeds": seeds}
                              for scene, seeds in results.items()]
        numbers["targets"] += targets(results)
    print("", *(f"{t['what']:<82}{t['value']!s:>9} {t['wanted']:<9} {'met' if t['met'] else 'NOT MET'}"
                for t in numbers["targets"]), sep="\n", file=out)
    if options.json:
        print(json.dumps(numbers))


if __name__ == "__main__":
    main()
