"""A short job behind a deep backlog of long ones: on plain RabbitMQ, with the sidecar, and with spilling.

scripts/bench calls this beside a private RabbitMQ. The backlog is in the intake before the daemon starts, and the only
worker is busy while the daemon takes it in. The short job is published afterwards, and the worker then runs jobs until it
gets that one.

The second part times a pass, in which the sidecar sorts its work queue again. The daemon forwards a backlog of long and short
jobs in shadow mode, and then ordering is turned on. The pass lasts from the event work.sorting until the intake is empty again.
Workers with Harbinger's package run jobs all the while. With --pass, only this part runs.

The third part compares the message rate with and without spilling while no backlog exceeds the window.
"""
import contextlib
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from typing import Any

from measure import median_ratio, say, spread  # first: it finds what the tests share
import bench_backlog_sim
import harness
import pika
from load import Load
from oracle import INTAKE, WORK
from workers import free_address

AS_JSON, QUICK, ONLY_PASS = (flag in sys.argv[1:] for flag in ("--json", "--quick", "--pass"))
DEPTHS = (10_000,) if QUICK else (100_000, 1_000_000)
RATE_ROUNDS, RATE_JOBS = (1, 5000) if QUICK else (7, 50_000)
GIVE_UP_AFTER = 2000  # long jobs
LONG, SHORT = "k0", "short"
DURATIONS_MS = {LONG: 2000, SHORT: 2}
PASS_DURATIONS_MS = {LONG: 2000, "k1": 100}  # quicker jobs would make the workers compete with the pass for the processors
PASS_SLOTS, PASS_BEGINS_WITHIN_S = 4, 60
MOST_PASS_RATIO, MOST_PASS_MIB, LEAST_MOVED = 3.0, 32.0, 0.95
OUT = sys.stderr if AS_JSON else sys.stdout


@contextlib.contextmanager
def daemon_of(backend: str, spills: bool, durations_ms: dict[str, int] = DURATIONS_MS,
              config: pathlib.Path | None = None) -> Iterator[tuple[Any, str]]:
    """A daemon that knows the kinds' durations, and the URI for its workers."""
    address = free_address()
    with tempfile.TemporaryDirectory() as folder:
        settings = {"backend": backend, "snapshot.path": f"{folder}/snapshot"}
        if backend == "proxy":
            settings.update({"proxy.listen": address, "spill.enabled": str(spills).lower()})
        with harness.Daemon(settings, config=config, queue=INTAKE) as daemon, harness.connect() as connection:
            uri = f"amqp://guest:guest@{address}/%2f" if backend == "proxy" else harness.AMQP
            with harness.connect(uri) as worker:  # the proxy hears reports from its first worker on
                worker.channel().basic_consume(INTAKE if backend == "proxy" else WORK, lambda *_: None)
                harness.wait_until(lambda: daemon.status()["reports"]["consuming"], what="a way for reports")
            reports = [{"key": f"-/{kind}", "duration_ms": ms} for _ in range(200) for kind, ms in durations_ms.items()]
            connection.channel().basic_publish(harness.REPORTS_EXCHANGE, "", json.dumps(reports).encode())
            harness.wait_until(lambda: daemon.status()["predictor"]["learned"] >= len(reports), what="the durations")
            yield daemon, uri
    harness.delete_topology()
    harness.delete_queues(*harness.spill_queues(INTAKE))


def peak_mib(pid: int) -> float:
    found = re.search(r"VmHWM:\s+(\d+)", pathlib.Path(f"/proc/{pid}/status").read_text(encoding="ascii"))
    assert found
    return round(int(found.group(1)) / 1024, 1)


def short_job_behind(uri: str, queue: str, taken_in: Callable[[Any], bool]) -> dict[str, float | None]:
    with harness.connect(heartbeat=0) as direct, harness.connect(uri, heartbeat=0) as connection:
        began, channel, producer = time.monotonic(), connection.channel(), direct.channel()
        producer.confirm_delivery()
        channel.basic_qos(prefetch_count=1)
        deliveries = channel.consume(queue)
        method, _, body = next(deliveries)
        while not taken_in(producer):
            time.sleep(0.1)
        take_in_s = time.monotonic() - began
        producer.basic_publish("", INTAKE, b"short", pika.BasicProperties(delivery_mode=2, headers={"job_type": SHORT}))
        time.sleep(0.2)  # the worker is still busy
        freed, before = time.monotonic(), -1
        while body != b"short" and before < GIVE_UP_AFTER:
            channel.basic_ack(method.delivery_tag)
            method, _, body = next(deliveries)
            before += 1
        ran = body == b"short"
        return {"take_in_s": round(take_in_s, 1), "long_jobs_before": before if ran else None,
                "start_ms": round(1000 * (time.monotonic() - freed), 1) if ran else None}


def behind_plain(depth: int) -> dict[str, float | None]:
    with harness.connect() as connection:
        connection.channel().queue_declare(INTAKE, durable=True)
    Load("publish", INTAKE, depth, keys=1, ids=1).result(1800)
    result = short_job_behind(harness.AMQP, INTAKE, lambda _: True)
    harness.delete_queues(INTAKE)
    return {**result, "take_in_s": None, "peak_mib": None}


def has_taken_in(daemon: Any, backend: str, channel: Any) -> bool:
    if harness.ready_count(channel, INTAKE) > 0:
        return False
    status = daemon.status()
    return bool((status["spill"]["unconfirmed"] if backend == "proxy" else status["intake"]["held"]) == 0)


def behind_daemon(backend: str, depth: int) -> dict[str, float | None]:
    with daemon_of(backend, spills=True) as (daemon, uri):
        daemon.stop()
        Load("publish", INTAKE, depth, keys=1, ids=1).result(1800)
        daemon.start()
        result = short_job_behind(uri, INTAKE if backend == "proxy" else WORK,
                                  lambda channel: has_taken_in(daemon, backend, channel))
        return {**result, "peak_mib": peak_mib(daemon.process.pid)}


@contextlib.contextmanager
def pass_workers(ledger: pathlib.Path) -> Iterator[None]:
    env = {**os.environ, "PYTHONPATH": f"{harness.ROOT}/deploy/clients/python", "HARBINGER_WORKER_QUEUES": INTAKE}
    command = [sys.executable, str(pathlib.Path(__file__).with_name("bench_backlog_worker.py")), harness.AMQP, INTAKE,
               str(PASS_SLOTS), json.dumps(PASS_DURATIONS_MS)]
    with ledger.open("wb") as out, subprocess.Popen(command, env=env, stdout=out) as process:
        try:
            yield
        finally:
            process.kill()


def time_pass(daemon: Any, channel: Any) -> dict[str, Any]:
    """Waits for the daemon's first pass. Its figures are None if none begins."""
    deadline = time.monotonic() + PASS_BEGINS_WITHIN_S
    while "event=work.sorting " not in daemon.log():
        if time.monotonic() > deadline:
            return {"moved": None, "pass_s": None}
        time.sleep(0.02)
    began = time.monotonic()
    daemon.wait_log("event=work.sorted ", 1800)
    harness.wait_until(lambda: has_taken_in(daemon, "sidecar", channel), 1800, "the end of the pass")
    moved = int(re.findall(r"event=work\.sorted .*\bjobs=(\d+)", daemon.log())[0])
    return {"moved": moved, "pass_s": round(time.monotonic() - began, 2)}


def sort_again(depth: int) -> dict[str, Any]:
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        config, ledger = folder / "harbinger.yaml", folder / "ledger"
        management = {"uri": f"http://127.0.0.1:{harness.management_port()}"}
        config.write_text(json.dumps({"mode": "shadow", "management": management}))
        daemon, _ = stack.enter_context(daemon_of("sidecar", False, PASS_DURATIONS_MS, config))
        channel = stack.enter_context(harness.connect()).channel()
        with pass_workers(ledger):
            harness.wait_until(lambda: channel.queue_declare(WORK, passive=True).method.consumer_count == PASS_SLOTS,
                               what="the workers")
            daemon.stop()
            Load("publish", INTAKE, depth, keys=len(PASS_DURATIONS_MS), ids=1).result(1800)
            daemon.start()
            harness.wait_until(lambda: harness.ready_count(channel, WORK), what="the first forwarded jobs")
            began = time.monotonic()
            harness.wait_until(lambda: has_taken_in(daemon, "sidecar", channel), 1800, "an empty intake")
            forward_s = time.monotonic() - began
            config.write_text(json.dumps({"mode": "predictive", "management": management}))
            daemon.signal(signal.SIGHUP)
            result = {"jobs": depth, "forward_s": round(forward_s, 2), **time_pass(daemon, channel),
                      "peak_mib": peak_mib(daemon.process.pid)}
            daemon.stop()
        # A worker that was killed between its ack and its note leaves one job uncounted.
        surplus = ledger.stat().st_size + harness.message_count(INTAKE) + harness.message_count(WORK) - depth
        assert -PASS_SLOTS <= surplus <= PASS_SLOTS, f"{surplus:+} jobs have run or wait, against those that were published"
    return {**result, "ratio": result["pass_s"] and round(result["pass_s"] / forward_s, 2)}


def pass_targets(result: dict[str, Any]) -> list[dict[str, Any]]:
    """A pass that stops early would look fast, so it must also move nearly all jobs. The workers take the rest."""
    moved, ratio, peak, least = result["moved"], result["ratio"], result["peak_mib"], round(LEAST_MOVED * result["jobs"])
    return [{"what": what, "value": value, "wanted": wanted, "met": met} for what, value, wanted, met in (
        ("jobs that the pass moved", moved, f">= {least}", moved is not None and moved >= least),
        ("time of the pass against forwarding", ratio, f"<= {MOST_PASS_RATIO}", ratio is not None and ratio <= MOST_PASS_RATIO),
        ("the daemon's peak memory, MiB", peak, f"<= {MOST_PASS_MIB}", peak <= MOST_PASS_MIB))]


def rate(spills: bool) -> float:
    with daemon_of("proxy", spills) as (daemon, uri):
        out = subprocess.run([harness.BUILD / "tests/lib/flood", harness.AMQP, INTAKE, uri, INTAKE, str(RATE_JOBS), "workers=2",
                              "prefetch=100"], check=True, stdout=subprocess.PIPE).stdout
        assert not spills or daemon.status()["spill"]["published"] == 0, "jobs were spilled without a deep backlog"
    return float(json.loads(out)["per_s"])


def cell(value: float | None) -> str:
    return "-" if value is None else f"{value:,}"


def show_depths() -> dict[str, Any]:
    results: dict[str, Any] = {}
    print(f"{'backlog':>10}  {'':<18}{'take-in s':>10}{'peak MiB':>10}{'long jobs first':>17}{'start ms':>10}", file=OUT)
    for depth in DEPTHS:
        say(f"a backlog of {depth:,}")
        arms = {"plain": behind_plain(depth), "sidecar": behind_daemon("sidecar", depth),
                "spill": behind_daemon("proxy", depth)}
        results[str(depth)] = arms
        for name, arm in zip(("plain RabbitMQ", "the sidecar", "spilling"), arms.values()):
            first = f"over {GIVE_UP_AFTER:,}" if arm["long_jobs_before"] is None else cell(arm["long_jobs_before"])
            print(f"{depth:>10,}  {name:<18}{cell(arm['take_in_s']):>10}{cell(arm['peak_mib']):>10}{first:>17}"
                  f"{cell(arm['start_ms']):>10}", file=OUT, flush=True)
    return results


def show_pass() -> dict[str, Any]:
    say(f"a pass of {DEPTHS[0]:,}")
    result = sort_again(DEPTHS[0])
    targets = pass_targets(result)
    columns = {"jobs": "backlog", "moved": "jobs moved", "forward_s": "forwarding s", "pass_s": "pass s", "ratio": "ratio",
               "peak_mib": "peak MiB"}
    print("", "".join(f"{title:>14}" for title in columns.values()), "".join(f"{cell(result[name]):>14}" for name in columns),
          f"A pass moves the jobs to the intake and forwards them again. It should take at most {MOST_PASS_RATIO:g} times "
          f"as long as forwarding, within {MOST_PASS_MIB:g} MiB.",
          *(f"NOT MET: {each['what']}: {cell(each['value'])}, wanted {each['wanted']}" for each in targets if not each["met"]),
          sep="\n", file=OUT, flush=True)
    return {"pass": result, "targets": targets}


def show_rate() -> dict[str, Any]:
    results = {}
    say("the rate without a deep backlog")
    off, on = zip(*[(rate(False), rate(True)) for _ in range(RATE_ROUNDS)])
    results["rate"] = {"off_per_s": spread(off, 0), "on_per_s": spread(on, 0), "ratio": round(median_ratio(on, off), 3)}
    print(f"\nmessages a second (median, lowest, highest): spilling off {spread(off, 0)}, on {spread(on, 0)}; "
          f"ratio {results['rate']['ratio']}\n", file=OUT, flush=True)
    return results


def main() -> None:
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(143))  # by an exception, so that no worker is left behind
    results = show_pass() if ONLY_PASS else {**show_depths(), **show_pass(), **show_rate()}
    if not QUICK and not ONLY_PASS:
        with contextlib.redirect_stdout(OUT):
            results["simulated"] = bench_backlog_sim.run()
    if AS_JSON:
        print(json.dumps(results))


main()
