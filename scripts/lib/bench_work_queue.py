"""What a classic and a quorum work queue gain over plain RabbitMQ, with the sidecar.

Called by scripts/bench, beside a private RabbitMQ 4. Each variant has a quorum intake and four workers with prefetch 1, which
sleep for each job's duration. The daemons have their default settings, apart from work.type, and learn from the workers' reports
during a warm-up that is not counted. All variants get the same jobs at the same time, so a busy machine slows them alike.

There are two mixes of jobs, because a quorum queue before RabbitMQ 4.3 gives high priorities only two deliveries in three. So
Harbinger gives one to at most half of the jobs. Each mix has daemons of its own.

A round has two parts. In the steady part, jobs arrive at random (Poisson) and keep the workers busy for 90 % of the time. In the
backlog, all jobs are published at once. Latency runs from just before the publish to the end of the job.
"""
import contextlib
import json
import random
import statistics
import sys
import threading
import time
from typing import Any

import pika
from measure import median_ratio, say, spread  # first: it finds what the tests share
import harness

AS_JSON = "--json" in sys.argv[1:]
ROUNDS, WORKERS, LOAD = 3, 4, 0.9
MIXES = {"80 % short": 16 * [20] + 3 * [120] + [1200], "30 % short": 6 * [20] + 14 * [125]}  # durations in ms
WARM_UP_JOBS, STEADY_JOBS, BACKLOG_JOBS = 600, 1200, 400
PLAIN = "plain"
VARIANTS = (PLAIN, "classic", "quorum")
FIGURES = {"short_median_ms": "short jobs, median", "mean_ms": "all jobs, mean", "long_mean_ms": "longest jobs, mean"}

Round = dict[str, dict[str, float]]  # by variant and figure


class Variant:
    """An intake with its workers, and a daemon between them unless the variant is plain."""

    def __init__(self, name: str, prefix: str, channel: Any, stack: contextlib.ExitStack) -> None:
        self.name, self.stopping = name, False
        self.intake, self.reports = f"{prefix}.{name}.intake", f"{prefix}.{name}.reports"
        self.done: list[tuple[int, float]] = []  # (duration, latency), both in ms
        channel.queue_declare(self.intake, durable=True, arguments={"x-queue-type": "quorum"})
        queue = self.intake
        if name != PLAIN:
            settings = {"work.type": name, "reports.exchange": self.reports}
            queue = stack.enter_context(harness.Daemon(settings, queue=self.intake)).work
        self.workers = [threading.Thread(target=self._work, args=[queue]) for _ in range(WORKERS)]
        stack.callback(self._stop)
        for worker in self.workers:
            worker.start()

    def _stop(self) -> None:
        self.stopping = True
        for worker in self.workers:
            worker.join()

    def _work(self, queue: str) -> None:
        with harness.connect() as connection:
            channel = connection.channel()
            channel.basic_qos(prefetch_count=1)
            channel.basic_consume(queue, self._run)
            while not self.stopping:
                connection.process_data_events(0.2)

    def _run(self, channel: Any, method: Any, properties: Any, body: bytes) -> None:
        began = time.monotonic()
        duration_ms, published = json.loads(body)
        time.sleep(duration_ms / 1000)
        ended = time.monotonic()
        if self.name != PLAIN:
            channel.basic_publish(self.reports, "", json.dumps(
                {"id": properties.headers["x-harbinger-id"], "duration_ms": 1000 * (ended - began), "outcome": "ok"}))
        channel.basic_ack(method.delivery_tag)
        self.done.append((duration_ms, 1000 * (ended - published)))

    def take_figures(self) -> dict[str, float]:
        done, self.done = self.done, []
        shortest, longest = min(done)[0], max(done)[0]
        return {"short_median_ms": statistics.median(latency for duration, latency in done if duration == shortest),
                "mean_ms": statistics.mean(latency for _, latency in done),
                "long_mean_ms": statistics.mean(latency for duration, latency in done if duration == longest)}


def play(variants: list[Variant], rng: random.Random, mix: list[int], count: int, steady: bool) -> Round:
    """Publishes `count` jobs to each variant, and returns the variants' figures when all have run."""
    jobs = mix * (count // len(mix))
    rng.shuffle(jobs)
    seconds = sum(jobs) / 1000 / WORKERS / LOAD if steady else 0
    with harness.connect() as connection:
        channel, began = connection.channel(), time.monotonic()
        for duration_ms, at in zip(jobs, sorted(rng.uniform(0, seconds) for _ in jobs)):
            time.sleep(max(0, began + at - time.monotonic()))
            for variant in variants:
                channel.basic_publish("", variant.intake, json.dumps([duration_ms, time.monotonic()]),
                                      pika.BasicProperties(type=f"sleep{duration_ms}", delivery_mode=2))
    harness.wait_until(lambda: all(len(variant.done) >= len(jobs) for variant in variants), 300, "the end of all jobs")
    return {variant.name: variant.take_figures() for variant in variants}


def measure(words: str, prefix: str) -> dict[str, list[Round]]:
    rng, mix = random.Random(1), MIXES[words]
    parts: dict[str, list[Round]] = {"steady": [], "backlog": []}
    with contextlib.ExitStack() as stack:
        with harness.connect() as connection:
            variants = [Variant(name, prefix, connection.channel(), stack) for name in VARIANTS]
        say(f"{words}: warm-up")
        play(variants, rng, mix, WARM_UP_JOBS, steady=True)
        for number in range(1, ROUNDS + 1):
            say(f"{words}: round {number} of {ROUNDS}")
            parts["steady"].append(play(variants, rng, mix, STEADY_JOBS, steady=True))
            parts["backlog"].append(play(variants, rng, mix, BACKLOG_JOBS, steady=False))
    return parts


def summary(rounds: list[Round], name: str, figure: str) -> dict[str, Any]:
    values = [one[name][figure] for one in rounds]
    middle, low, high = spread(values, 0)
    ratio = median_ratio(values, [one[PLAIN][figure] for one in rounds])
    return {"median": middle, "spread": [low, high], "to_plain": round(ratio, 2)}


def cell(one: dict[str, Any]) -> str:
    return f"{one['median']:,.0f} [{one['spread'][0]:,.0f}-{one['spread'][1]:,.0f}] {one['to_plain']:.2f}"


def main() -> None:
    version = ".".join(map(str, harness.rabbitmq_version()))
    results = {f"{words}, {part}": {name: {figure: summary(rounds, name, figure) for figure in FIGURES} for name in VARIANTS}
               for number, words in enumerate(MIXES) for part, rounds in measure(words, f"bench{number}").items()}
    out = sys.stderr if AS_JSON else sys.stdout
    print(f"RabbitMQ {version}; latency in ms: median of {ROUNDS} rounds [lowest-highest], and the ratio to plain", file=out)
    print(" " * 30 + "".join(f"{words:>30}" for words in FIGURES.values()), file=out)
    for part, variants in results.items():
        for name, figures in variants.items():
            print(f"{part:<21}{name:<9}" + "".join(f"{cell(one):>30}" for one in figures.values()), file=out)
    if AS_JSON:
        print(json.dumps({"rabbitmq": version, "rounds": ROUNDS, **results}))


if __name__ == "__main__":
    main()
