"""The proxy's part of `scripts/bench split`: one queue with `sept.reserve: auto`.

Jobs arrive at random. Short ones take about 20 ms and 5 % of the slots' time, and long ones about 1 s. The workers are pika
consumers whose jobs sleep. All arms get the same jobs at the same time, each in a process of its own, so a busy machine disturbs
them alike.

A worker has one slot and a prefetch of 1. In the arm "pools" it has four threads and a prefetch of 16, so the daemon has to infer
its slots. The best split is the one with the lowest mean latency, in hindsight.
"""
import concurrent.futures
import dataclasses
import json
import math
import pathlib
import random
import statistics
import tempfile
import threading
import time
from typing import Any, TextIO

from measure import say  # first: it finds what the tests share
import harness
import pika
from workers import free_address

SECONDS = {"short": 0.02, "long": 1.0}
SPREAD = 0.4  # of the logarithm of a duration
SHORT_LOAD, USUAL_LOAD, OVERLOAD = 0.05, 0.6, 1.2
POOL_THREADS, POOL_PREFETCH = 4, 16
DRAIN_S = 30
MAX_WAIT_RATIO, MAX_WAIT_EXTRA_MS, MAX_LATENCY_RATIO, MIN_THROUGHPUT_RATIO = 2, 50, 1.1, 0.98


@dataclasses.dataclass(frozen=True)
class Scene:
    slots: int
    load: float
    warm_up_s: float
    measured_s: float

    @property
    def end_s(self) -> float:
        return self.warm_up_s + self.measured_s


@dataclasses.dataclass(frozen=True)
class Arm:
    name: str
    reserve: str | None = None  # None for plain RabbitMQ
    short_slots: int = 0  # of a split by hand
    has_pools: bool = False

    def queue(self, kind: str) -> str:
        return f"split-bench.{self.name.replace(' ', '-')}{'.short' if self.short_slots and kind == 'short' else ''}"


@dataclasses.dataclass(frozen=True)
class Run:
    """One job. Its times are seconds since the start of the scene."""
    kind: str
    sent: float
    began: float
    ended: float


def arms_of(scene: Scene) -> list[Arm]:
    """A split whose short queue is busy most of the time cannot be the best, and may never drain."""
    fewest = math.ceil(2 * SHORT_LOAD * scene.slots)
    splits = [Arm(f"split {n}", short_slots=n) for n in range(fewest, 2 + scene.slots // 8)]
    return [Arm("plain"), *splits, Arm("no reserve", "0"), Arm("reserve", "auto"), Arm("reserve pools", "auto", has_pools=True)]


def timetable(scene: Scene) -> list[tuple[float, str, float]]:
    """When each job arrives, its kind and its duration. Each part of the scene has exactly its share of the jobs."""
    dice, jobs = random.Random(scene.slots), []
    for kind, load in (("short", SHORT_LOAD), ("long", scene.load - SHORT_LOAD)):
        for start, length in ((0.0, scene.warm_up_s), (scene.warm_up_s, scene.measured_s)):
            jobs += [(start + dice.uniform(0, length), kind, SECONDS[kind] * dice.lognormvariate(-SPREAD**2 / 2, SPREAD))
                     for _ in range(round(length * load * scene.slots / SECONDS[kind]))]
    return sorted(jobs)


class Worker(threading.Thread):
    """A consumer that runs `threads` jobs at once and acks each after the work."""

    def __init__(self, uri: str, queue: str, threads: int, start: float, runs: list[Run]) -> None:
        super().__init__()
        self.zero, self.runs, self.stopping = start, runs, threading.Event()
        self.pool = concurrent.futures.ThreadPoolExecutor(threads)
        self.connection = harness.connect(uri)
        self.channel = self.connection.channel()
        self.channel.basic_qos(prefetch_count=POOL_PREFETCH if threads > 1 else 1)
        self.channel.basic_consume(queue, lambda _c, method, p, body: self.pool.submit(self.work, method.delivery_tag, p, body))
        self.start()

    def work(self, tag: int, properties: Any, body: bytes) -> None:
        kind, seconds, sent = json.loads(body)
        began = time.monotonic() - self.zero
        time.sleep(seconds)
        run = Run(kind, sent, began, time.monotonic() - self.zero)
        self.runs.append(run)
        self.connection.add_callback_threadsafe(lambda: self.finish(tag, properties, run))

    def finish(self, tag: int, properties: Any, run: Run) -> None:  # pylint: disable=unused-argument
        self.channel.basic_ack(tag)

    def run(self) -> None:
        while not self.stopping.is_set():
            self.connection.process_data_events(0.5)
        self.pool.shutdown(cancel_futures=True)
        self.connection.close()


def play(scene: Scene, arm: Arm, proxy: str, start: float) -> list[Run]:
    runs: list[Run] = []
    uri, threads = harness.AMQP if arm.reserve is None else proxy, POOL_THREADS if arm.has_pools else 1
    workers = [Worker(uri, arm.queue("short" if i < arm.short_slots else "long"), threads, start, runs)
               for i in range(scene.slots // threads)]
    jobs = timetable(scene)
    try:
        with harness.connect() as connection:
            channel = connection.channel()
            for at, kind, seconds in jobs:
                time.sleep(max(start + at - time.monotonic(), 0))
                channel.basic_publish("", arm.queue(kind), json.dumps([kind, seconds, time.monotonic() - start]).encode(),
                                      pika.BasicProperties(type=kind))
        if scene.load < 1:
            harness.wait_until(lambda: len(runs) >= len(jobs), DRAIN_S, f"the last job of the arm {arm.name}")
        time.sleep(max(start + scene.end_s - time.monotonic(), 0))
    finally:
        for worker in workers:
            worker.stopping.set()
        for worker in workers:
            worker.join()
    return runs


def figures(scene: Scene, runs: list[Run]) -> dict[str, float]:
    """In overload, many jobs have not run by the end, so only the work that was done counts."""
    busy = sum(max(min(run.ended, scene.end_s) - max(run.began, scene.warm_up_s), 0) for run in runs)
    result = {"busy_slots": round(busy / scene.measured_s, 3)}
    if scene.load >= 1:
        return result
    measured = [run for run in runs if run.sent >= scene.warm_up_s]
    waits = sorted(run.began - run.sent for run in measured if run.kind == "short")
    return {**result, "short_p99_wait_ms": round(1000 * waits[int(0.99 * len(waits))], 1),
            "long_mean_ms": round(1000 * statistics.fmean(run.ended - run.sent for run in measured if run.kind == "long"), 1),
            "mean_ms": round(1000 * statistics.fmean(run.ended - run.sent for run in measured), 1)}


def measure(scene: Scene) -> dict[str, dict[str, float]]:
    arms, address = arms_of(scene), free_address()
    queues = {arm.queue(kind) for arm in arms for kind in SECONDS}
    with harness.connect() as connection:
        for queue in queues:
            connection.channel().queue_declare(queue, durable=True)
    entries = [{"name": arm.queue("long"), "sept": {"reserve": arm.reserve}} for arm in arms if arm.reserve is not None]
    try:
        with tempfile.TemporaryDirectory() as folder:
            config = pathlib.Path(folder) / "harbinger.yaml"
            config.write_text(f"queues: {json.dumps(entries)}\n", encoding="utf-8")
            with (harness.Daemon({"backend": "proxy", "proxy.listen": address}, config=config),
                  concurrent.futures.ProcessPoolExecutor(len(arms)) as processes):
                start = time.monotonic() + 3  # the workers connect meanwhile
                played = [processes.submit(play, scene, arm, f"amqp://guest:guest@{address}/%2f", start) for arm in arms]
                return {arm.name: figures(scene, runs.result()) for arm, runs in zip(arms, played)}
    finally:
        harness.delete_queues(*queues)


def targets(scene: Scene, results: dict[str, dict[str, float]]) -> list[dict[str, Any]]:
    judged = []
    for name in (arm.name for arm in arms_of(scene) if arm.reserve == "auto"):
        own = results[name]
        if scene.load >= 1:
            ratio = round(own["busy_slots"] / results["plain"]["busy_slots"], 3)
            rows = [("throughput, to plain", ratio, f">= {MIN_THROUGHPUT_RATIO}", ratio >= MIN_THROUGHPUT_RATIO)]
        else:
            best = min((arm.name for arm in arms_of(scene) if arm.short_slots), key=lambda split: results[split]["mean_ms"])
            wait, split_wait = own["short_p99_wait_ms"], results[best]["short_p99_wait_ms"]
            most = max(MAX_WAIT_RATIO * split_wait, split_wait + MAX_WAIT_EXTRA_MS)
            ratio = round(own["long_mean_ms"] / results[best]["long_mean_ms"], 3)
            rows = [(f"short jobs' p99 wait in ms, against {best}", wait, f"<= {most:.1f}", wait <= most),
                    (f"long jobs' mean latency, to {best}", ratio, f"<= {MAX_LATENCY_RATIO}", ratio <= MAX_LATENCY_RATIO)]
        judged += [{"what": f"{scene.slots} slots, load {scene.load}, {name}: {what}", "value": value, "wanted": wanted,
                    "met": met}
                   for what, value, wanted, met in rows]
    return judged


def table(scene: Scene, results: dict[str, dict[str, float]]) -> list[str]:
    columns = {"busy_slots": "busy slots", "short_p99_wait_ms": "short p99 wait, ms", "long_mean_ms": "long mean, ms"}
    shown = [column for column in columns if column in results["plain"]]
    return ["", f"{f'{scene.slots} slots, load {scene.load}':<22}" + "".join(f"{columns[column]:>20}" for column in shown),
            *(f"{name:<22}" + "".join(f"{row[column]:>20,.2f}" for column in shown) for name, row in results.items())]


def run(slots: list[int], is_quick: bool, out: TextIO) -> tuple[list[dict[str, Any]], list[dict[str, Any]]]:
    """Prints a table for each scene, and returns the scenes' numbers and the targets."""
    usual, overload = ((8, 8), (4, 4)) if is_quick else ((30, 60), (10, 20))
    scenes = [scene for n in slots for scene in (Scene(n, USUAL_LOAD, *usual), Scene(n, OVERLOAD, *overload))]
    judged, numbers = [], []
    for number, scene in enumerate(scenes, 1):
        say(f"the proxy, {number} of {len(scenes)}: {scene.slots} slots at a load of {scene.load}, {scene.end_s:.0f} s")
        results = measure(scene)
        print(*table(scene, results), sep="\n", file=out, flush=True)
        judged += targets(scene, results)
        numbers.append({"slots": scene.slots, "load": scene.load, "arms": results})
    return numbers, judged
