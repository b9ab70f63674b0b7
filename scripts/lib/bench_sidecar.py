"""What the sidecar costs: CPU per message on a backlog and live, and the latency that it adds.

Called by scripts/bench, beside a private RabbitMQ. Each round measures plain RabbitMQ (publish straight
to the work queue) right beside the sidecar (publish to the intake), with the same programs; and on a backlog
RabbitMQ's own shovel, which moves the same messages to the same queue, confirmed before acked, with a prefetch of
500 (with 2,000 it is a seventh faster). It sets no priority, and RabbitMQ has less to do
when all messages have the same one: so it moves some that bring as many priorities as the sidecar sets, and some
without. The backlog's messages have an id and a content type, as most producers send: very small properties are
cheaper for RabbitMQ, and the sidecar's header would be what makes them larger. The result of each number is the median of the rounds; the spread is the lowest and the highest.

The sidecar has its default window of 250.
"""
import json
import sys
import tempfile
import time

from measure import broker_pid, cpu_us, median_ratio, say, spread  # first: it finds what the tests share
import harness
from load import Load
from oracle import INTAKE, WORK

AS_JSON = "--json" in sys.argv[1:]
ROUNDS = 5
KEYS = 64
PRIORITIES = 3
BACKLOG, STARTING = 60000, 10000
FAST_RATE, FAST_S = 2000, 6
LIVE_RATE, LIVE_S = 500, 6
SHOVELLED = "bench.shovelled"


def teach(channel):
    """So that the messages of the bench have a known key each."""
    events = [{"key": f"-/k{key}", "duration_ms": 1 + 3 * key} for key in range(KEYS) for _ in range(40)]
    channel.basic_publish(harness.REPORTS_EXCHANGE, "", json.dumps(events).encode())


def wait_count(channel, queue, count, limit=120):
    harness.wait_until(lambda: harness.ready_count(channel, queue) >= count, limit, f"{count} messages in {queue}")


def moved(channel, pids):
    """A backlog is under way to the work queue: messages a second and each process's CPU per message, the start left out."""
    wait_count(channel, WORK, STARTING)
    first, began, cpu = harness.ready_count(channel, WORK), time.monotonic(), [cpu_us(pid) for pid in pids]
    wait_count(channel, WORK, BACKLOG)
    count, took = BACKLOG - first, time.monotonic() - began
    cpu = [(cpu_us(pid) - before) / count for pid, before in zip(pids, cpu)]
    channel.queue_purge(WORK)
    return count / took, cpu


def backlog(daemon, channel):
    """The daemon forwards a full intake as fast as it can."""
    daemon.stop()
    Load("publish", INTAKE, BACKLOG, keys=KEYS, ids=1).result()
    daemon.start()
    per_s, (own, broker) = moved(channel, [daemon.process.pid, broker_pid()])
    return {"backlog_cpu_us_per_message": own, "backlog_broker_cpu_us_per_message": broker, "backlog_messages_per_s": per_s}


def shovel(channel, name, priorities):
    """RabbitMQ's plugin does the same within the node."""
    channel.queue_declare(SHOVELLED, durable=True)
    Load("publish", SHOVELLED, BACKLOG, keys=KEYS, ids=1, priorities=priorities).result()
    harness.ctl("set_parameter", "shovel", "bench", json.dumps({
        "src-protocol": "amqp091", "src-uri": harness.AMQP, "src-queue": SHOVELLED, "src-prefetch-count": 500,
        "dest-protocol": "amqp091", "dest-uri": harness.AMQP, "dest-queue": WORK, "ack-mode": "on-confirm"}))
    try:
        per_s, (broker,) = moved(channel, [broker_pid()])
    finally:
        harness.ctl("clear_parameter", "shovel", "bench")
    return {f"{name}_broker_cpu_us_per_message": broker, f"{name}_messages_per_s": per_s}


def stream(publish_to, rate, seconds):
    """Messages at an even rate, received from the work queue: (what the receiver saw, broker's CPU in µs)."""
    count, cpu = rate * seconds, cpu_us(broker_pid())
    with Load("consume", WORK, count, prefetch=200) as receiver, \
            Load("publish", publish_to, count, rate=rate, keys=KEYS) as sender:
        sender.result()
        return receiver.result(), (cpu_us(broker_pid()) - cpu) / count


def fast(daemon):
    plain, plain_broker = stream(WORK, FAST_RATE, FAST_S)
    cpu = cpu_us(daemon.process.pid)
    through, through_broker = stream(INTAKE, FAST_RATE, FAST_S)
    cpu = cpu_us(daemon.process.pid) - cpu
    return {"fast_plain_messages_per_s": plain["received"] / plain["seconds"],
            "fast_messages_per_s": through["received"] / through["seconds"],
            "fast_cpu_us_per_message": cpu / through["received"],
            "fast_plain_broker_cpu_us_per_message": plain_broker,
            "fast_broker_cpu_us_per_message": through_broker}


def live(daemon):
    plain, _ = stream(WORK, LIVE_RATE, LIVE_S)
    cpu = cpu_us(daemon.process.pid)
    through, _ = stream(INTAKE, LIVE_RATE, LIVE_S)
    cpu = cpu_us(daemon.process.pid) - cpu
    out = {"live_cpu_us_per_message": cpu / through["received"]}
    for at in ("p50", "p99"):
        out[f"plain_{at}_ms"] = plain[f"{at}_us"] / 1000
        out[f"sidecar_{at}_ms"] = through[f"{at}_us"] / 1000
        out[f"added_{at}_ms"] = out[f"sidecar_{at}_ms"] - out[f"plain_{at}_ms"]
    return out


def main():
    rounds = []
    with tempfile.TemporaryDirectory() as folder, harness.Daemon({"snapshot.path": f"{folder}/snapshot"}) as daemon, \
            harness.connect() as connection:
        channel = connection.channel()
        teach(channel)  # known from then on, also after a restart
        daemon.wait_room(1)
        for number in range(1, ROUNDS + 1):
            say(f"round {number} of {ROUNDS}: {LIVE_RATE} messages a second, {FAST_RATE} a second, "
                f"a backlog of {BACKLOG:,}")
            rounds.append({**live(daemon), **fast(daemon), **shovel(channel, "shovel", PRIORITIES),
                           **backlog(daemon, channel), **shovel(channel, "shovel_alike", 0)})
    results = {"rounds": ROUNDS, "live_rate_per_s": LIVE_RATE, "fast_rate_per_s": FAST_RATE}
    out = sys.stderr if AS_JSON else sys.stdout
    print(f"{'':<38}{'median':>12}{'lowest':>12}{'highest':>12}", file=out)
    for name in rounds[0]:
        middle, low, high = spread([one[name] for one in rounds])
        results[name], results[name + "_spread"] = middle, [low, high]
        print(f"{name:<38}{middle:>12,}{low:>12,}{high:>12,}", file=out)
    print(file=out)
    for name, words in (("shovel", f"messages of {PRIORITIES} priorities"), ("shovel_alike", "messages without a priority")):
        ratio = round(median_ratio([one["backlog_messages_per_s"] for one in rounds],
                                   [one[f"{name}_messages_per_s"] for one in rounds]), 2)
        results[f"sidecar_to_{name}"] = ratio
        print(f"a backlog: the sidecar is {ratio} times as fast as the shovel with {words}", file=out)
    if AS_JSON:
        print(json.dumps(results))


with harness.idle_workers():
    main()
