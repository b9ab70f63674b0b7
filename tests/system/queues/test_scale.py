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
    equal(len(results["targets"]), 2, "targets")
    for figures in results["queues"].values():
        assert figures["proxy"]["busy_1"]["per_s"]["median"] > 0, figures


def an_idle_queue_takes_less_than_a_mebibyte():
    if not harness.PLAIN:
        raise harness.Skip("a sanitizer has its own allocator")
    with Site() as site:
        names = [site.home.declare(f"jobs{number}") for number in range(41)]
        # meson sets this variable, with which the C library fills every allocation and so makes unused tables resident.
        daemon = site.start([{"name": names[0]}], env={"MALLOC_PERTURB_": "0"})
        before = daemon.memory_kib()
        site.reload([{"name": name} for name in names])
        wait_until(lambda: sum(one["ready"] for one in site.queues().values()) == len(names), what="all queues")
        each = (daemon.memory_kib() - before) / (len(names) - 1)
        assert each < 1024, f"{each:.0f} KiB for each queue"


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
