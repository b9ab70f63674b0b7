"""What keeps a daemon with many queues cheap. scripts/bench queues measures it; no test here depends on a rate."""
import json
import re
import resource
import subprocess
import sys

from listed import Site, harness, publish
from harness import equal, wait_until


def the_benchmark_runs():
    done = subprocess.run([sys.executable, harness.ROOT / "scripts/lib/bench_queues.py", "--quick", "--json"],
                          stdout=subprocess.PIPE, text=True, check=True)
    results = json.loads(done.stdout.splitlines()[-1])
    equal(list(results["queues"]), ["4", "12"], "the numbers of queues")
    equal(len(results["targets"]), 3, "targets")
    equal({size: list(variants) for size, variants in results["sidecar"]["queues"].items()},
          dict.fromkeys(("2", "4"), ["plain", "shovel", "sidecar"]), "the sidecar's figures")
    for figures in results["queues"].values():
        assert figures["proxy"]["busy_1"]["per_s"]["median"] > 0, figures


def the_benchmark_compares_two_builds():
    command = [sys.executable, harness.ROOT / "scripts/lib/bench_queues.py", "--quick", "--json", "--against", harness.DAEMON]
    targets = json.loads(subprocess.run(command, stdout=subprocess.PIPE, text=True, check=True).stdout)["targets"]
    equal([target["what"] for target in targets if target["value"] > 0],
          ["proxy, 1 busy", "proxy, 6 busy", "sidecar, 1 busy", "sidecar, 6 busy"], "the compared figures")


def a_queue_uses_further_channels_only_for_a_backlog():
    with Site() as site:
        site.start([{"name": site.home.declare("jobs")}], {"intake.window": 20})
        worker = site.worker("jobs")
        site.wait_served("jobs")
        for number in range(100):
            publish(site.home, "jobs", [number])
            worker.run(1)
        equal(site.status("jobs")["intake"]["prefetch"], 20, "the prefetch without a backlog")
        publish(site.home, "jobs", range(200))
        wait_until(lambda: site.status("jobs")["intake"]["held"] == 8 * 20, what="the windows of all channels")


def _open_files_warnings(limit):
    """The daemon inherits a soft limit of 64, and `limit` as its hard limit."""
    with Site() as site:
        daemon = site.start([{"name": site.home.declare("jobs")}], {"proxy.max_connections": 200})
        daemon.stop()
        command = daemon.arguments()
        daemon.arguments = lambda: ["prlimit", f"--nofile=64:{limit}", *command]
        daemon.start()
        equal(resource.prlimit(daemon.process.pid, resource.RLIMIT_NOFILE), (limit, limit), "the daemon's limits")
        return re.findall(r"level=warning event=open_files.low limit=(\d+)", daemon.log())


def it_warns_if_its_connections_exceed_the_limit_on_open_files():
    equal(_open_files_warnings(400), ["400"], "warnings")
    equal(_open_files_warnings(1000), [], "warnings")


harness.main(globals())
