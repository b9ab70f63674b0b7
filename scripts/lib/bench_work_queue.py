"""What a classic and a quorum work queue gain over plain RabbitMQ, with backend rabbitmq.

Called by scripts/bench, beside a private RabbitMQ 4. Each variant has a quorum intake and four workers with prefetch 1, which
sleep for each job's duration. The daemons have their default settings, apart from work.type, and learn from the workers' reports
during a warm-up that is not counted. All variants get the same jobs at the same time, so a busy machine slows them alike.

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

import pika
from measure import median_ratio, say, spread  # first: it finds what the tests share
import harness

AS_JSON = "--json" in sys.argv[1:]
ROUNDS, WORKERS, LOAD = 5, 4, 0.9
SECONDS = {"short": 0.02, "medium": 0.12, "long": 1.2}
MIX = 16 * ["short"] + 3 * ["medium"] + ["long"]
MEAN_S = statistics.mean(SECONDS[kind] for kind in MIX)
WARM_UP_JOBS, STEADY_JOBS, BACKLOG_JOBS = 600, 1200, 400
PLAIN = "plain"
VARIANTS = (PLAIN, "classic", "quorum")
FIGURES = {"short_median_ms": "short jobs, median", "mean_ms": "all jobs, mean", "long_mean_ms": "long jobs, mean"}


class Variant:
    """An intake with its workers, and a daemon between them unless the variant is plain."""

    def __init__(self, name, channel, stack):
        self.name, self.stopping = name, False
        self.intake, work, self.reports = (f"bench.{name}.{role}" for role in ("intake", "work", "reports"))
        self.done = []  # (kind, latency in seconds)
        channel.queue_declare(self.intake, durable=True, arguments={"x-queue-type": "quorum"})
        if name != PLAIN:
            stack.enter_context(harness.Daemon({
                "work.type": name, "intake.queue": self.intake, "work.queue": work, "parked.queue": f"bench.{name}.parked",
                "reports.exchange": self.reports, "reports.queue": self.reports}))
        self.workers = [threading.Thread(target=self._work, args=[self.intake if name == PLAIN else work]) for _ in range(WORKERS)]
        stack.callback(self._stop)
        for worker in self.workers:
            worker.start()

    def _stop(self):
        self.stopping = True
        for worker in self.workers:
            worker.join()

    def _work(self, queue):
        with harness.connect() as connection:
            channel = connection.channel()
            channel.basic_qos(prefetch_count=1)
            channel.basic_consume(queue, self._run)
            while not self.stopping:
                connection.process_data_events(0.2)

    def _run(self, channel, method, properties, body):
        began = time.monotonic()
        time.sleep(SECONDS[properties.type])
        ended = time.monotonic()
        if self.name != PLAIN:
            channel.basic_publish(self.reports, "", json.dumps(
                {"id": properties.headers["x-harbinger-id"], "duration_ms": 1000 * (ended - began), "outcome": "ok"}))
        channel.basic_ack(method.delivery_tag)
        self.done.append((properties.type, ended - float(body)))

    def take_figures(self):
        done, self.done = self.done, []
        latencies = {kind: [1000 * seconds for its, seconds in done if its == kind] for kind in SECONDS}
        return {"short_median_ms": statistics.median(latencies["short"]), "long_mean_ms": statistics.mean(latencies["long"]),
                "mean_ms": 1000 * statistics.mean(seconds for _, seconds in done)}


def play(variants, rng, count, seconds=0.0):
    """Publishes jobs at random times within `seconds`, and returns each variant's figures when all have run."""
    kinds = MIX * (count // len(MIX))
    rng.shuffle(kinds)
    with harness.connect() as connection:
        channel, began = connection.channel(), time.monotonic()
        for kind, at in zip(kinds, sorted(rng.uniform(0, seconds) for _ in kinds)):
            time.sleep(max(0, began + at - time.monotonic()))
            for variant in variants:
                channel.basic_publish("", variant.intake, repr(time.monotonic()), pika.BasicProperties(type=kind, delivery_mode=2))
    harness.wait_until(lambda: all(len(variant.done) >= len(kinds) for variant in variants), 300, "the end of all jobs")
    return {variant.name: variant.take_figures() for variant in variants}


def measure():
    rng = random.Random(1)
    parts: dict[str, list] = {"steady": [], "backlog": []}
    with contextlib.ExitStack() as stack:
        with harness.connect() as connection:
            variants = [Variant(name, connection.channel(), stack) for name in VARIANTS]
        say("warm-up")
        play(variants, rng, WARM_UP_JOBS, WARM_UP_JOBS * MEAN_S / WORKERS / LOAD)
        for number in range(1, ROUNDS + 1):
            say(f"round {number} of {ROUNDS}")
            parts["steady"].append(play(variants, rng, STEADY_JOBS, STEADY_JOBS * MEAN_S / WORKERS / LOAD))
            parts["backlog"].append(play(variants, rng, BACKLOG_JOBS))
    return parts


def summary(rounds, name, figure):
    values = [one[name][figure] for one in rounds]
    middle, low, high = spread(values, 0)
    return {"median": middle, "spread": [low, high], "to_plain": round(median_ratio(values, [one[PLAIN][figure] for one in rounds]), 2)}


def cell(one):
    return f"{one['median']:,.0f} [{one['spread'][0]:,.0f}-{one['spread'][1]:,.0f}] {one['to_plain']:.2f}"


def main():
    version = ".".join(map(str, harness.rabbitmq_version()))
    results = {part: {name: {figure: summary(rounds, name, figure) for figure in FIGURES} for name in VARIANTS}
               for part, rounds in measure().items()}
    out = sys.stderr if AS_JSON else sys.stdout
    print(f"RabbitMQ {version}; latency in ms: median of {ROUNDS} rounds [lowest-highest], and the ratio to plain", file=out)
    print(" " * 18 + "".join(f"{words:>30}" for words in FIGURES.values()), file=out)
    for part, variants in results.items():
        for name, figures in variants.items():
            print(f"{part:<9}{name:<9}" + "".join(f"{cell(one):>30}" for one in figures.values()), file=out)
    if AS_JSON:
        print(json.dumps({"rabbitmq": version, "rounds": ROUNDS, **results}))


if __name__ == "__main__":
    main()
