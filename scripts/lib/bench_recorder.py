"""What the recorder and an open web page cost the AMQP proxy.

scripts/bench calls this beside a private RabbitMQ. The load is that of `live` in bench_proxy.py: persistent messages of
256 bytes, as fast as four workers take them. Each round runs both arms, in alternating order, each on a new daemon. A
figure is the median of the rounds, and a cost is the median of the rounds' ratios.
"""
import contextlib
import json
import pathlib
import statistics
import sys
import tempfile
import threading
import urllib.parse
from concurrent.futures import ThreadPoolExecutor
from typing import Any, Iterator

from measure import median_ratio, say, spread  # first: it finds what the tests share
import harness
import workers as fleet
from flood import flood
from harness import INTAKE

AS_JSON, QUICK = "--json" in sys.argv[1:], "--quick" in sys.argv[1:]
ROUNDS, COUNT, WARM_UP = (6, 20000, 2000) if QUICK else (20, 100000, 5000)
TARGET = 0.05
TITLES = {"off": "recorder off, no page", "on": "recorder on, page open"}

# The open page asks for the overview every 2 s, and for the rest every 10 s.
QUEUE = urllib.parse.urlencode({"vhost": "/", "queue": INTAKE})
OVERVIEW_EVERY_S, OVERVIEWS_PER_HISTORY = 2, 5
OVERVIEW, HISTORY = [f"/overview?{QUEUE}"], [f"/keys?limit=200&{QUEUE}", f"/waits?{QUEUE}", f"/gain?{QUEUE}"]

Run = dict[str, float]


def poll(daemon: Any, closed: threading.Event, missing: set[str]) -> None:
    turn = 0
    while turn == 0 or not closed.wait(OVERVIEW_EVERY_S):
        for path in OVERVIEW + (HISTORY if turn % OVERVIEWS_PER_HISTORY == 0 else []):
            if daemon.http(path)[0] != 200:
                missing.add(path.split("?")[0])
        turn += 1


@contextlib.contextmanager
def open_page(daemon: Any, missing: set[str]) -> Iterator[None]:
    closed = threading.Event()
    with ThreadPoolExecutor(1) as pool:
        polling = pool.submit(poll, daemon, closed, missing)
        try:
            yield
        finally:
            closed.set()
        polling.result()


def measure(is_on: bool, missing: set[str]) -> Run:
    address = fleet.free_address()
    harness.delete_topology()
    with tempfile.TemporaryDirectory(dir=harness.BUILD) as folder:  # /tmp may be in memory
        settings = {"backend": "proxy", "proxy.listen": address}
        if is_on:
            settings |= {"recorder.path": folder, "recorder.fields": "[header:job_type, routing_key, json:pages]"}
        with harness.Daemon(settings) as daemon:
            route = harness.AMQP, INTAKE, f"amqp://guest:guest@{address}/%2f", INTAKE
            flood(*route, WARM_UP, types=3)
            with open_page(daemon, missing) if is_on else contextlib.nullcontext():
                result = flood(*route, COUNT, cpu=[daemon.process.pid], types=3)
            dropped = sum(daemon.status()["recorder"]["dropped"].values()) if is_on else 0
            daemon.stop()
        segments = [path.read_bytes() for path in pathlib.Path(folder).iterdir()]
    assert result["again"] == 0, f"{result['again']} messages came more than once"
    arrivals = sum(segment.count(b'"event":"arrival"') for segment in segments)
    assert not is_on or dropped > 0 or arrivals == COUNT + WARM_UP, f"{arrivals} arrivals were recorded"
    return {"per_s": result["per_s"], "daemon_us": result["cpu_us"][0], "dropped": dropped,
            "bytes_per_job": sum(map(len, segments)) / (COUNT + WARM_UP)}


def report(runs: dict[str, list[Run]], missing: set[str]) -> None:
    def column(arm: str, name: str) -> list[float]:
        return [run[name] for run in runs[arm]]
    out = sys.stderr if AS_JSON else sys.stdout
    print(f"\n{ROUNDS} rounds of {COUNT:,} messages; median [lowest-highest]", file=out)
    print(f"{'':<26}{'messages/s':<28}daemon's CPU us/message", file=out)
    for arm, title in TITLES.items():
        rate = "{:,.0f} [{:,.0f}-{:,.0f}]".format(*spread(column(arm, "per_s")))
        print(f"  {title:<24}{rate:<28}" + "{:.2f} [{:.2f}-{:.2f}]".format(*spread(column(arm, "daemon_us"))), file=out)
    cost = 1 - median_ratio(column("on", "per_s"), column("off", "per_s"))
    cpu = median_ratio(column("on", "daemon_us"), column("off", "daemon_us")) - 1
    dropped, size = sum(column("on", "dropped")), spread(column("on", "bytes_per_job"))[0]
    ratios = [on / off for on, off in zip(column("on", "per_s"), column("off", "per_s"))]
    noise = 2 * statistics.stdev(ratios) / len(ratios) ** 0.5  # two standard errors
    if dropped > 0 or missing or cost - noise >= TARGET:
        verdict = "NOT MET"
    else:
        verdict = "met" if cost + noise < TARGET else "UNDECIDED, because the rounds differ too much"
    print(f"\nrate {-cost:+.1%} +- {noise:.1%}, daemon's CPU time {cpu:+.1%}, {size:.0f} bytes per job, "
          f"{dropped:.0f} lines dropped", file=out)
    if missing:
        print(f"these routes of the page failed, so their cost is not included: {', '.join(sorted(missing))}", file=out)
    print(f"target: a cost under {TARGET:.0%} of the rate: {verdict}", file=out)
    if AS_JSON:
        print(json.dumps({"runs": runs, "rate_cost": cost, "noise": noise, "cpu_cost": cpu, "failed_routes": sorted(missing),
                          "met": verdict == "met"}))


def main() -> None:
    runs: dict[str, list[Run]] = {arm: [] for arm in TITLES}
    missing: set[str] = set()
    for number in range(ROUNDS):
        for arm in ("off", "on") if number % 2 == 0 else ("on", "off"):
            runs[arm].append(measure(arm == "on", missing))
            say(f"round {number + 1} of {ROUNDS}, {TITLES[arm]}: {runs[arm][-1]['per_s']:,.0f}/s, "
                f"{runs[arm][-1]['daemon_us']:.2f} us")
    report(runs, missing)


main()
