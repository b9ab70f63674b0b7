"""Quiet tenants beside one that has 100,000 jobs waiting, on plain RabbitMQ and with `fair.tenant` in both backends.

Called by scripts/bench, beside a private RabbitMQ. Eight workers with a prefetch of 1 sleep for each job. Five quiet tenants each
send two jobs of 50 ms a second, and the flood's jobs take 20 ms. The measurement begins when the flood has been published, and
spilled by the proxy or forwarded by the sidecar. In one arm, each job of the flood has a tenant of its own.

The last arm has a real Celery worker with eight processes, `-E` and its default acks. One tenant floods it with tasks of 1.5 s,
and another sends a backlog of tasks of 0.1 s.
"""
import argparse
import dataclasses
import json
import math
import pathlib
import random
import statistics
import sys
import time
from typing import Any

from measure import say  # first: it finds what the tests share
import bench_fair_celery
import harness
import pika
from bench_split_proxy import Run, Worker
from workers import free_address

QUEUE, CELERY_ARM = "fair-bench", "fair, Celery"
WORKERS, QUIET_TENANTS, QUIET_PER_S = 8, 5, 2
SECONDS = {"webhook": 0.02, "invoice": 0.05}
MIN_THROUGHPUT_RATIO, MAX_FLOOD_PROCESSES = 0.95, 6
FAIR = {"fair.tenant": "[header:tenant]", "spill.enabled": "true"}
WORK_QUEUE, SIDECAR_EXTRA_MS = f"harbinger.work.{QUEUE}", 50
SIDECAR = {"backend": "sidecar", "fair.tenant": FAIR["fair.tenant"]}


@dataclasses.dataclass(frozen=True)
class Arm:
    name: str
    settings: dict[str, str] | None  # None for plain RabbitMQ
    flood_tenants: int = 1  # 0 for no flood


class ReportingWorker(Worker):
    def finish(self, tag: int, properties: Any, run: Run) -> None:
        super().finish(tag, properties, run)
        report = {"id": properties.headers["x-harbinger-id"], "duration_ms": 1000 * (run.ended - run.began)}
        self.channel.basic_publish(harness.REPORTS_EXCHANGE, "", json.dumps(report).encode())


def publish(channel: Any, kind: str, tenant: str) -> None:
    channel.basic_publish("", QUEUE, json.dumps([kind, SECONDS[kind], time.monotonic()]).encode(),
                          pika.BasicProperties(type=kind, headers={"tenant": tenant}))


def play(arm: Arm, uri: str, daemon: Any, n_flood: int, seconds: float) -> dict[str, float]:
    runs: list[Run] = []
    is_sidecar = arm.settings == SIDECAR
    workers = [ReportingWorker(uri, WORK_QUEUE, 1, 0, runs) if is_sidecar else Worker(uri, QUEUE, 1, 0, runs)
               for _ in range(WORKERS)]
    dice, n_quiet = random.Random(1), round(seconds * QUIET_TENANTS * QUIET_PER_S)
    try:
        with harness.connect() as connection:
            channel = connection.channel()
            for number in range(n_flood if arm.flood_tenants else 0):
                publish(channel, "webhook", f"noisy-{number % arm.flood_tenants}")
            harness.ready_count(channel, QUEUE)  # RabbitMQ has then read the flood
            if arm.settings == FAIR and arm.flood_tenants == 1:
                harness.wait_until(lambda: harness.ready_count(channel, QUEUE) == 0, 300, "the flood to be spilled")
            if is_sidecar:
                daemon.wait_room(1)
                harness.wait_until(lambda: (work := daemon.status()["work"]).get("consumers") == WORKERS
                                   and work["confirmed"] >= n_flood * arm.flood_tenants, 300, "the flood to be forwarded")
            start = time.monotonic()
            for number, at in enumerate(sorted(dice.uniform(0, seconds) for _ in range(n_quiet))):
                time.sleep(max(start + at - time.monotonic(), 0))
                publish(channel, "invoice", f"quiet-{number % QUIET_TENANTS}")
            time.sleep(max(start + seconds - time.monotonic(), 0))
        status = pathlib.Path(f"/proc/{daemon.process.pid}/status").read_text(encoding="ascii") if daemon else "VmHWM: 0"
    finally:
        for worker in workers:
            worker.stopping.set()
        for worker in workers:
            worker.join()
    waits = [run.began - run.sent for run in runs if run.kind == "invoice"]
    work = sum(SECONDS[run.kind] for run in runs if start <= run.ended < start + seconds)
    return {"median_wait_ms": round(1000 * statistics.median(waits + [math.inf] * (n_quiet - len(waits))), 2),
            "busy_workers": round(work / seconds, 3), "peak_mib": round(int(status.split("VmHWM:")[1].split()[0]) / 1024, 1)}


def measure(arm: Arm, n_flood: int, seconds: float) -> dict[str, float]:
    address = free_address()
    with harness.connect() as connection:
        connection.channel().queue_declare(QUEUE, durable=True)
    try:
        if arm.settings is None:
            return play(arm, harness.AMQP, None, n_flood, seconds)
        if arm.settings == SIDECAR:
            with harness.Daemon(SIDECAR, queue=QUEUE) as daemon:
                return play(arm, harness.AMQP, daemon, n_flood, seconds)
        with harness.Daemon({"backend": "proxy", "proxy.listen": address, **arm.settings}, queue=QUEUE) as daemon:
            try:
                return play(arm, f"amqp://guest:guest@{address}/%2f", daemon, n_flood, seconds)
            finally:
                with harness.connect(f"amqp://guest:guest@{address}/%2f") as connection:
                    connection.channel().queue_purge(QUEUE)  # or the stop would copy the flood back
    finally:
        harness.delete_queues(QUEUE, WORK_QUEUE, *harness.spill_queues(QUEUE), *harness.crowd_queues(QUEUE))


def measure_celery(seconds: float) -> dict[str, float]:
    address = free_address()
    with harness.connect() as connection:
        connection.channel().queue_declare(QUEUE, durable=True)
    try:
        with harness.Daemon({"backend": "proxy", "proxy.listen": address, "fair.tenant": FAIR["fair.tenant"]}, queue=QUEUE):
            return bench_fair_celery.measure(harness.AMQP, f"amqp://guest:guest@{address}//", QUEUE, seconds)
    finally:
        harness.delete_queues(QUEUE)


def verdicts(results: dict[str, dict[str, float]], backend: str, arm: str, extra_ms: float) -> list[str]:
    wait_ms, most = results[arm]["median_wait_ms"], 2 * results[f"{arm}, no flood"]["median_wait_ms"] + extra_ms
    ratio = results[arm]["busy_workers"] / results["plain"]["busy_workers"]
    return [f"{backend}: quiet tenants' median wait: {wait_ms:.1f} ms, at most {most:.1f}: "
            f"{'met' if wait_ms <= most else 'NOT MET'}",
            f"{backend}: throughput, to plain: {ratio:.3f}, at least {MIN_THROUGHPUT_RATIO}: "
            f"{'met' if ratio >= MIN_THROUGHPUT_RATIO else 'NOT MET'}"]


def main() -> None:
    parser = argparse.ArgumentParser(prog="scripts/bench fair", description=__doc__,
                                     formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--quick", action="store_true", help="a small flood for a few seconds, to see that it works")
    parser.add_argument("--json", action="store_true", help="print one object with the numbers; the table goes to stderr")
    options = parser.parse_args()
    n_flood, seconds = (8000, 3) if options.quick else (110_000, 15)
    arms = [Arm("plain, no flood", None, 0), Arm("plain", None), Arm("fair, no flood", FAIR, 0), Arm("fair", FAIR),
            Arm("fair, a tenant for each job", FAIR, n_flood), Arm("sidecar, no flood", SIDECAR, 0), Arm("sidecar", SIDECAR)]
    out, results = sys.stderr if options.json else sys.stdout, {}
    for number, arm in enumerate(arms, 1):
        say(f"{number} of {len(arms) + 1}: {arm.name}")
        results[arm.name] = measure(arm, n_flood, seconds)
    say(f"{len(arms) + 1} of {len(arms) + 1}: {CELERY_ARM}")
    shares = measure_celery(seconds)
    flood = shares["noisy_processes"]
    print(f"{'arm':<30}{'quiet median wait, ms':>24}{'busy workers':>14}{'daemon, MiB':>13}", file=out)
    for name, row in results.items():
        wait = f"{row['median_wait_ms']:.1f}" if math.isfinite(row["median_wait_ms"]) else "did not start"
        print(f"{name:<30}{wait:>24}{row['busy_workers']:>14.2f}{row['peak_mib'] or '-':>13}", file=out)
    print("", *verdicts(results, "proxy", "fair", 1000 * SECONDS["webhook"]),
          *verdicts(results, "sidecar", "sidecar", SIDECAR_EXTRA_MS),
          f"Celery's processes: {shares['quiet_processes']:.1f} for the quiet tenant and {flood:.1f} for the flood, "
          f"at most {MAX_FLOOD_PROCESSES}: {'met' if flood <= MAX_FLOOD_PROCESSES else 'NOT MET'}", sep="\n", file=out)
    results[CELERY_ARM] = shares
    if options.json:
        print(json.dumps({name: {key: value if math.isfinite(value) else None for key, value in row.items()}
                          for name, row in results.items()}))


if __name__ == "__main__":
    main()
