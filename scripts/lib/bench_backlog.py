"""A short job behind a deep backlog of long ones: on plain RabbitMQ, with the sidecar, and with spilling.

scripts/bench calls this beside a private RabbitMQ. The backlog is in the intake before the daemon starts, and the only
worker is busy while the daemon takes it in. The short job is published afterwards, and the worker then runs jobs until it
gets that one. The second part compares the message rate with and without spilling while no backlog exceeds the window.
"""
import contextlib
import json
import pathlib
import re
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
from oracle import INTAKE, REPORTS, WORK
from workers import free_address

AS_JSON, QUICK = "--json" in sys.argv[1:], "--quick" in sys.argv[1:]
DEPTHS = (10_000,) if QUICK else (100_000, 1_000_000)
RATE_ROUNDS, RATE_JOBS = (1, 5000) if QUICK else (7, 50_000)
GIVE_UP_AFTER = 2000  # long jobs
LONG, SHORT = "k0", "short"
OUT = sys.stderr if AS_JSON else sys.stdout


@contextlib.contextmanager
def daemon_of(backend: str, spills: bool) -> Iterator[tuple[Any, str]]:
    """A daemon that knows both kinds, and the URI for its workers."""
    address = free_address()
    with tempfile.TemporaryDirectory() as folder:
        settings = {"backend": backend, "snapshot.path": f"{folder}/snapshot"}
        if backend == "harbinger":
            settings.update({"proxy.listen": address, "rpc.listen": "", "spill.enabled": str(spills).lower()})
        with harness.Daemon(settings) as daemon, harness.connect() as connection:
            reports = [{"key": f"-/{kind}", "duration_ms": ms} for _ in range(200) for kind, ms in ((LONG, 2000), (SHORT, 2))]
            connection.channel().basic_publish(REPORTS, "", json.dumps(reports).encode())
            harness.wait_until(lambda: daemon.status()["predictor"]["learned"] >= len(reports), what="the durations")
            yield daemon, f"amqp://guest:guest@{address}/%2f" if backend == "harbinger" else harness.AMQP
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


def behind_daemon(backend: str, depth: int) -> dict[str, float | None]:
    with daemon_of(backend, spills=True) as (daemon, uri):
        def taken_in(channel: Any) -> bool:
            if harness.ready_count(channel, INTAKE) > 0:
                return False
            status = daemon.status()
            return bool((status["spill"]["unconfirmed"] if backend == "harbinger" else status["intake"]["held"]) == 0)

        daemon.stop()
        Load("publish", INTAKE, depth, keys=1, ids=1).result(1800)
        daemon.start()
        result = short_job_behind(uri, INTAKE if backend == "harbinger" else WORK, taken_in)
        return {**result, "peak_mib": peak_mib(daemon.process.pid)}


def rate(spills: bool) -> float:
    with daemon_of("harbinger", spills) as (daemon, uri):
        out = subprocess.run([harness.BUILD / "tests/lib/flood", harness.AMQP, INTAKE, uri, INTAKE, str(RATE_JOBS), "workers=2",
                              "prefetch=100"], check=True, stdout=subprocess.PIPE).stdout
        assert not spills or daemon.status()["spill"]["published"] == 0, "jobs were spilled without a deep backlog"
    return float(json.loads(out)["per_s"])


def cell(value: float | None) -> str:
    return "-" if value is None else f"{value:,}"


def main() -> None:
    results: dict[str, Any] = {}
    print(f"{'backlog':>10}  {'':<18}{'take-in s':>10}{'peak MiB':>10}{'long jobs first':>17}{'start ms':>10}", file=OUT)
    for depth in DEPTHS:
        say(f"a backlog of {depth:,}")
        arms = {"plain": behind_plain(depth), "rabbitmq": behind_daemon("rabbitmq", depth),
                "spill": behind_daemon("harbinger", depth)}
        results[str(depth)] = arms
        for name, arm in zip(("plain RabbitMQ", "the sidecar", "spilling"), arms.values()):
            first = f"over {GIVE_UP_AFTER:,}" if arm["long_jobs_before"] is None else cell(arm["long_jobs_before"])
            print(f"{depth:>10,}  {name:<18}{cell(arm['take_in_s']):>10}{cell(arm['peak_mib']):>10}{first:>17}"
                  f"{cell(arm['start_ms']):>10}", file=OUT, flush=True)
    say("the rate without a deep backlog")
    off, on = zip(*[(rate(False), rate(True)) for _ in range(RATE_ROUNDS)])
    results["rate"] = {"off_per_s": spread(off, 0), "on_per_s": spread(on, 0), "ratio": round(median_ratio(on, off), 3)}
    print(f"\nmessages a second (median, lowest, highest): spilling off {spread(off, 0)}, on {spread(on, 0)}; "
          f"ratio {results['rate']['ratio']}\n", file=OUT, flush=True)
    if not QUICK:
        with contextlib.redirect_stdout(OUT):
            results["simulated"] = bench_backlog_sim.run()
    if AS_JSON:
        print(json.dumps(results))


with harness.without_workers():
    main()
