"""AMQP workers on RabbitMQ alone, behind the republishing hop, and on the AMQP proxy, in turn on the same machine.

Called by scripts/bench, beside a private RabbitMQ. Persistent messages of 256 bytes in three levels, a publisher with
confirms (at most 1,000 unconfirmed and 1,000 in flight), 4 workers that take one message at a time: all in C, on
librabbitmq (tests/lib/flood.c). Each round runs all arms; a result is the median of the rounds, the spread is the
lowest and the highest, and a ratio is the median of each round's.

  live     as fast as it goes
  steady   500 messages a second: the latency from just before the publish to receipt
  drain    the messages are there before the workers
  memory   resident bytes for each message of 256 bytes that the daemon holds

`prefetch_250` is `live` with workers that ask for 250 messages at a time. It compares RabbitMQ alone with the proxy at its
default settings, where it learns durations and chooses each worker's window. The column `proxy` is the daemon's CPU time.

Both also run with the workers behind HAProxy as a bare TCP relay, and behind the proxy in shadow mode, where it passes them to
RabbitMQ and only watches. For HAProxy, `proxy` is its CPU time. With --passing only these two run, beside RabbitMQ alone.

With --fields, Celery's messages go through the default proxy with key.fields off, with `auto` while no field tells, and with a
kind that a snapshot has split. Its field is the last member of the body's keyword arguments.

--passing and --fields have 25 rounds. The jobs of --fields take no time, so few of them are sampled, whereas longer jobs are
sampled up to 200 times a second. The split kind costs more, because it has 300 keys to order.
"""
import json
import pathlib
import shutil
import socket
import subprocess
import sys
import tempfile

from measure import broker_pid, cpu_us, median_ratio, say, spread  # first: it finds what the tests share
import harness
import workers as fleet
from flood import Flood, flood

AS_JSON, QUICK, PASSING_ONLY, FIELDS_ONLY = (flag in sys.argv[1:] for flag in ("--json", "--quick", "--passing", "--fields"))
ROUNDS = 1 if QUICK else 25 if PASSING_ONLY or FIELDS_ONLY else 5
LIVE, DRAIN, RATE, STEADY_S, HELD = (10000, 10000, 500, 3, 20000) if QUICK else (60000, 30000, 500, 8, 100000)
if (PASSING_ONLY or FIELDS_ONLY) and not QUICK:
    LIVE = 20000  # one round's ratio varies by more than the target's margin, so there are many short rounds
STATIC = {"mode": "static", "policy": "paper", **{f"static.k{level}": level for level in range(3)}}
ALONE = "bench.alone"
ROW = ("per_s", "p50_us", "p99_us", "broker_us", "sidecar_us", "workers_us", "publisher_us")


class Alone:
    """RabbitMQ alone; with `levels` a priority queue, whose messages have them in turn."""
    intake, work = ALONE, ALONE

    def __init__(self, levels=1):
        self.levels, self.daemon, self.workers = levels, None, harness.AMQP

    def __enter__(self):
        harness.delete_queues(ALONE)
        with harness.connect() as connection:
            arguments = {"x-max-priority": self.levels - 1} if self.levels > 1 else None
            connection.channel().queue_declare(ALONE, durable=True, arguments=arguments)
        return self

    def __exit__(self, *_):
        pass

    def options(self):
        return {"priorities": self.levels} if self.levels > 1 else {}

    def start(self):
        """What follows the workers' start, where the messages wait already."""

    def sidecar_pids(self):
        return [self.daemon.process.pid] if self.daemon else []


class Relay(Alone):
    """The workers reach RabbitMQ through HAProxy, which has one thread as harbingerd does."""

    def __enter__(self):
        super().__enter__()
        address = fleet.free_address()
        host, port = address.split(":")
        self.workers = f"amqp://guest:guest@{address}/%2f"
        self.config = tempfile.NamedTemporaryFile("w", suffix=".cfg", encoding="ascii")
        self.config.write("global\n nbthread 1\n maxconn 100\n"
                          f"listen amqp\n mode tcp\n bind {address}\n"
                          " timeout connect 5s\n timeout client 1h\n timeout server 1h\n"
                          f" server rabbitmq 127.0.0.1:{harness.amqp_port()}\n")
        self.config.flush()
        self.process = subprocess.Popen([shutil.which("haproxy") or "/usr/sbin/haproxy", "-db", "-f", self.config.name])

        def listens():
            assert self.process.poll() is None, "HAProxy has ended"
            with socket.socket() as probe:
                return probe.connect_ex((host, int(port))) == 0
        harness.wait_until(listens, 20, "HAProxy")
        return self

    def __exit__(self, *_):
        self.process.kill()
        self.process.wait()
        self.config.close()

    def options(self):
        return {"types": 3}

    def sidecar_pids(self):
        return [self.process.pid]


class Hop(Alone):
    """harbingerd publishes again, into a priority queue."""
    intake, work = harness.INTAKE, harness.WORK

    def __init__(self):
        super().__init__()
        self.settings, self.entry = {**STATIC, "backend": "sidecar"}, {"name": self.intake}

    def __enter__(self):
        harness.delete_topology()
        with harness.idle_workers():  # so that it forwards from a measurement's first message on
            self.daemon = harness.Daemon(self.settings, queue=self.entry)
        if self.work != self.intake:
            self.daemon.wait_room(1)
        return self

    def stop(self):
        self.daemon.stop()

    def start(self):
        self.daemon.start()

    def options(self):
        return {"types": 3}

    def __exit__(self, *details):
        self.daemon.__exit__(*details)


class Proxy(Hop):
    """The workers connect to harbingerd, which delivers from the intake that it holds."""
    work = harness.INTAKE

    def __init__(self, **settings):
        super().__init__()
        address = fleet.free_address()
        self.workers = f"amqp://guest:guest@{address}/%2f"
        self.settings = {**STATIC, "backend": "proxy", "proxy.listen": address, **settings}


class DefaultProxy(Proxy):
    """The proxy with no levels configured: it learns durations and orders by them."""

    def __init__(self):
        super().__init__()
        self.settings = {name: self.settings[name] for name in ("backend", "proxy.listen")}


class Shadow(DefaultProxy):
    """The proxy passes the workers to the same queue as HAProxy does, and watches."""
    intake, work = ALONE, ALONE

    def __enter__(self):
        Alone.__enter__(self)
        self.settings["mode"] = "shadow"
        return super().__enter__()

    def __exit__(self, kind, *details):
        try:
            if kind is None:
                status = self.daemon.status()
                assert status["broker"]["proxy"]["delivered"] == 0, f"it has held jobs: {status}"
                assert json.loads(self.daemon.http("/keys")[1])["total"] > 0, f"it has not watched: {status}"
        finally:
            super().__exit__(kind, *details)


class Celery(DefaultProxy):
    def __init__(self, fields: str, is_split: bool = False) -> None:
        super().__init__()
        self.is_split, self.folder = is_split, tempfile.TemporaryDirectory()
        self.settings["key.fields"] = fields
        if is_split:
            frozen = pathlib.Path(harness.ROOT, "tests/stored/snapshots/version-2.snapshot")
            self.entry["snapshot"] = {"path": shutil.copy(frozen, self.folder.name)}

    def options(self) -> dict[str, int]:
        return {"celery": 1}

    def __exit__(self, kind, *details):
        try:
            if kind is None:
                harness.equal(self.daemon.status()["predictor"]["split_kinds"], int(self.is_split), "split kinds at the end")
        finally:
            super().__exit__(kind, *details)
            self.folder.cleanup()


ARMS = {"alone": Alone, "alone_3": lambda: Alone(levels=3), "hop": Hop, "proxy": Proxy, "proxy_default": DefaultProxy,
        "relay": Relay, "proxy_shadow": Shadow}
PASSING = ("relay", "proxy_shadow")
TITLES = {"alone": "RabbitMQ alone", "alone_3": "RabbitMQ alone, 3 levels", "hop": "republishing, 3 levels",
          "proxy": "proxy, 3 levels", "proxy_default": "proxy, default settings",
          "relay": "HAProxy", "proxy_shadow": "proxy, shadow mode",
          "proxy_off": "key.fields: off", "proxy_auto": "no field tells", "proxy_split": "split by a field"}


def measured(arm, count, **options):
    pids = [broker_pid()] + arm.sidecar_pids()
    result = flood(harness.AMQP, arm.intake, arm.workers, arm.work, count, cpu=pids, **arm.options(), **options)
    assert result["again"] == 0, f"{result['again']} messages came more than once"
    result["broker_us"], *sidecar = result["cpu_us"]
    result["sidecar_us"] = sidecar[0] if sidecar else 0.0
    return {name: result[name] for name in ROW}


def live(arm):
    return measured(arm, LIVE)


def prefetch_250(arm):
    return measured(arm, LIVE, prefetch=250)


def steady(arm):
    return measured(arm, RATE * STEADY_S, rate=RATE)


def drain(arm):
    """The hop's daemon starts after the workers, so that nothing has been moved before the clock starts. The proxy's
    must be there before them, and holds nothing while there are none."""
    is_hop = isinstance(arm, Hop) and not isinstance(arm, Proxy)
    if isinstance(arm, Hop):
        arm.stop()
    flood(harness.AMQP, arm.intake, arm.workers, arm.work, DRAIN, only=1, **arm.options())
    if isinstance(arm, Proxy):
        arm.start()
    broker = cpu_us(broker_pid())
    with Flood(harness.AMQP, arm.intake, arm.workers, arm.work, DRAIN, publish=0) as workers:
        if is_hop:
            arm.start()
        result = workers.result()
    result["broker_us"] = (cpu_us(broker_pid()) - broker) / DRAIN
    result["sidecar_us"] = cpu_us(arm.daemon.process.pid) / DRAIN if arm.daemon else 0.0
    result["p50_us"] = result["p99_us"] = 0.0  # of how long they lay there
    return {name: result[name] for name in ROW}


# Each subject's measurement, its title, and the arms that it runs on.
WITH_LEVELS = ("alone", "alone_3", "hop", "proxy")
SUBJECTS = {"live": (live, f"live, {LIVE:,}", (*WITH_LEVELS, "proxy_default", *PASSING)),
            "prefetch_250": (prefetch_250, f"live, prefetch 250, {LIVE:,}", ("alone", "proxy_default", *PASSING)),
            "steady": (steady, f"steady, {RATE} a second", WITH_LEVELS),
            "drain": (drain, f"drain, {DRAIN:,}", WITH_LEVELS)}
if PASSING_ONLY:
    ARMS = {name: ARMS[name] for name in ("alone", *PASSING)}
    SUBJECTS = {name: SUBJECTS[name] for name in ("live", "prefetch_250")}
if FIELDS_ONLY:
    ARMS = {"proxy_off": lambda: Celery("off"), "proxy_auto": lambda: Celery("auto"), "proxy_split": lambda: Celery("auto", True)}
    SUBJECTS = {"live": (live, f"Celery's messages, {LIVE:,}", tuple(ARMS))}


def memory():
    """Bytes for each held message. One worker has the first of them, for nothing is held for nobody."""
    settings = {"intake.channels": 32, "intake.window": HELD // 32 + 1, "intake.window_bytes": "1GiB", "broker.lease": "0",
                "intake.per_worker": 65535}
    with Proxy(**settings) as arm, harness.connect(arm.workers) as connection:
        channel = connection.channel()
        channel.basic_qos(prefetch_count=2)  # so that twice per_worker may be held
        channel.basic_consume(arm.work, lambda *_: None)
        before = arm.daemon.memory_kib()
        flood(harness.AMQP, arm.intake, harness.AMQP, arm.work, HELD, only=1, types=3)
        harness.wait_until(lambda: arm.daemon.status()["intake"]["held"] == HELD, 120,
                           lambda: f"{HELD} held: {arm.daemon.status()['intake']}")
        return 1024 * (arm.daemon.memory_kib() - before) / HELD


def with_spread(numbers):
    return "{:,.0f} [{:,.0f}-{:,.0f}]".format(*numbers)


def row(title, runs):
    """One line of a table, and its numbers."""
    numbers = {name: spread([run[name] for run in runs], 2) for name in ROW}
    text = f"  {title:<26}{with_spread(numbers['per_s']):<26}"
    text += "".join(f"{numbers[name][0]:>9.1f}" for name in ROW[3:]) + 12 * " "
    if numbers["p50_us"][0] > 0:
        text += f"  {with_spread(numbers['p50_us']):<28}{with_spread(numbers['p99_us'])}"
    return text, {name: {"median": n[0], "low": n[1], "high": n[2]} for name, n in numbers.items()}


def targets(rounds, bytes_per_message):
    """(what, the measured value, the wanted one, whether it is met)"""
    def column(subject, arm, name):
        return [run[name] for run in rounds[subject][arm]]
    out = []
    if "proxy_shadow" in rounds["live"]:
        for subject, prefetch in (("live", 1), ("prefetch_250", 250)):
            ratio = median_ratio(column(subject, "proxy_shadow", "per_s"), column(subject, "relay", "per_s"))
            out.append((f"prefetch {prefetch}, shadow mode to HAProxy", round(ratio, 2), ">= 0.95", ratio >= 0.95))
    for arm in ("proxy_auto", "proxy_split") if FIELDS_ONLY else ():
        rate, cpu = (median_ratio(column("live", arm, name), column("live", "proxy_off", name)) for name in ("per_s", "sidecar_us"))
        out.append((f"{TITLES[arm]}, throughput to off", round(rate, 2), ">= 0.97", rate >= 0.97))
        out.append((f"{TITLES[arm]}, daemon's CPU time to off", round(cpu, 2), "<= 1.15", cpu <= 1.15))
    if PASSING_ONLY or FIELDS_ONLY:
        return out
    for arm, wanted in (("alone_3", 1.5), ("hop", 2.5)):
        ratio = median_ratio(column("live", "proxy", "per_s"), column("live", arm, "per_s"))
        out.append((f"live, proxy to {TITLES[arm]}", round(ratio, 2), f">= {wanted}", ratio >= wanted))
    ratio = median_ratio(column("live", "hop", "per_s"), column("live", "alone_3", "per_s"))
    out.append((f"live, republishing to {TITLES['alone_3']}", round(ratio, 2), ">= 0.9", ratio >= 0.9))
    for arm, wanted in (("alone", 1.2), ("alone_3", 1.25)):
        ratio = median_ratio(column("steady", "proxy", "p50_us"), column("steady", arm, "p50_us"))
        out.append((f"steady p50, proxy to {TITLES[arm]}", round(ratio, 2), f"<= {wanted}", ratio <= wanted))
    for subject, prefetch, wanted in (("live", 1, 2), ("prefetch_250", 250, 1)):
        ratio = median_ratio(column(subject, "proxy_default", "per_s"), column(subject, "alone", "per_s"))
        what = f"prefetch {prefetch}, default proxy to RabbitMQ alone"
        out.append((what, round(ratio, 2), f">= {wanted}", ratio >= wanted))
        cpu = median_ratio(column(subject, "proxy_default", "sidecar_us"), column(subject, "relay", "sidecar_us"))
        out.append((f"prefetch {prefetch}, daemon's CPU time to HAProxy's", round(cpu, 2), "<= 0.5", cpu <= 0.5))
    ratio = median_ratio(column("live", "proxy_default", "per_s"), column("prefetch_250", "alone", "per_s"))
    out.append(("default proxy at prefetch 1 to RabbitMQ at 250", round(ratio, 2), ">= 1", ratio >= 1))
    return out + [("bytes for each held message", round(bytes_per_message), "<= 500", bytes_per_message <= 500)]


def report(rounds, held):
    out = sys.stderr if AS_JSON else sys.stdout
    results = {"rounds": ROUNDS}
    for subject, arms_of in rounds.items():
        title = SUBJECTS[subject][1]
        print(f"\n{title:<28}{'messages/s':<26}{'broker':>9}{'proxy':>9}{'workers':>9}{'publisher':>10} us/message",
              " p50 us" + 22 * " " + "p99 us" if subject != "drain" else "", file=out)
        results[subject] = {}
        for arm, runs in arms_of.items():
            text, results[subject][arm] = row(TITLES[arm], runs)
            print(text, file=out)
    middle, low, high = spread(held or [0], 0)
    if held:
        results["bytes_per_message"] = {"median": middle, "low": low, "high": high}
        print(f"\nheld messages of 256 bytes: {middle:,.0f} [{low:,.0f}-{high:,.0f}] bytes each", file=out)
    print("\ntargets", file=out)
    results["targets"] = []
    for what, value, wanted, met in targets(rounds, middle):
        print(f"  {what:<48}{value:>9}  {wanted:<8} {'met' if met else 'NOT MET'}", file=out)
        results["targets"].append({"what": what, "value": value, "wanted": wanted, "met": met})
    if AS_JSON:
        print(json.dumps(results))


def main():
    names = list(ARMS)
    rounds = {subject: {name: [] for name in names if name in runs_on} for subject, (_, _, runs_on) in SUBJECTS.items()}
    held = []
    for number in range(ROUNDS):
        for name in names[number % len(names):] + names[:number % len(names)]:
            say(f"round {number + 1} of {ROUNDS}: {TITLES[name]}")
            with ARMS[name]() as arm:
                for subject, (measure, _, runs_on) in SUBJECTS.items():
                    if name in runs_on:
                        rounds[subject][name].append(measure(arm))
        if not PASSING_ONLY and not FIELDS_ONLY:
            held.append(memory())
    report(rounds, held)


main()
