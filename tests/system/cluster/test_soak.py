"""Two replicas serve thirteen queues on three nodes for 45 minutes, with spilling and a random fault every few seconds.

Runs under with-cluster. No job may be lost or stranded, and the memory of the first replica must stay flat once its tables are
full. That replica suffers every fault except its own restart, so that a leak would add up. HARBINGER_SOAK_MINUTES and
HARBINGER_FAULT_SEED change the run.
"""
import collections
import concurrent.futures
import contextlib
import json
import os
import pathlib
import random
import re
import signal
import statistics
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import cluster  # noqa: E402
import harness  # noqa: E402
import module_traffic  # noqa: E402
import traffic  # noqa: E402
import workers  # noqa: E402
from cluster import HOME, NODES  # noqa: E402
from harness import equal  # noqa: E402

MINUTES = float(os.environ.get("HARBINGER_SOAK_MINUTES", "45"))
SEED = int(os.environ.get("HARBINGER_FAULT_SEED", "1"))
DEAD = "dead"
QUEUES = [*3 * [("classic", "proxy")], *5 * [("quorum", "proxy")], *3 * [("quorum", "sidecar")],
          ("classic", "sidecar"), ("quorum", "sidecar")]
# These queues have a worker with a package on each node. The sidecar's other workers consume only the work queue.
MODULES = {"jobs10": "pika", "jobs11": "celery", "jobs12": "node"}
# The tables are small enough to fill in the first quarter. At their default sizes they would look like a leak.
SETTINGS = {"backend": "proxy", "shutdown.timeout": "5s",
            "broker.history_entries": 64, "reports.remembered_ids": 256, "memory.gain_jobs": 512 * len(QUEUES)}
# The tables that grow with a queue's jobs: the metrics of their size and their limit, and the backends that fill them.
TABLES = [("harbinger_gain_jobs", "harbinger_gain_max_jobs", {"proxy", "sidecar"}),
          ("harbinger_broker_history", "harbinger_broker_max_history", {"proxy"}),
          ("harbinger_remembered_ids", "harbinger_max_remembered_ids", {"sidecar"})]
HELD = ["harbinger_intake_held", "harbinger_intake_unbacked", "harbinger_spill_jobs", "harbinger_proxy_in_flight"]
# The window is much smaller than the producers' bursts, so that a burst spills if it outruns the workers.
ENTRIES = {"proxy": {"spill": {"enabled": True, "window": 10}, "intake": {"channels": 1, "window": 40}}, "sidecar": {}}
# From the first half of the run to its last quarter. Memory is judged by its medians, because a peak only shows how many bursts
# happened to coincide. Files are judged by their peaks, because the medians depend on which replica the workers have chosen.
MOST_GROWTH = 1.1
JUDGED_BY = {"memory_kib": statistics.median, "open_files": max}

Sample = collections.namedtuple("Sample", "memory_kib open_files")


def _rotated(items, by):
    by %= len(items)
    return items[by:] + items[:by]


def _by_queue(replica):
    """{metric: {queue: value}} for the metrics whose only labels name a queue."""
    figures = collections.defaultdict(dict)
    for sample, value in replica.metrics().items():
        if found := re.fullmatch(r'(\w+)\{vhost="/",queue="(\w+)"\}', sample):
            figures[found[1]][found[2]] = value
    return figures


class System:
    def __init__(self, stack):
        self.random = random.Random(SEED)
        self.names = [f"jobs{number}" for number in range(len(QUEUES))]
        self.ledgers = {name: traffic.Ledger() for name in self.names}
        self.nodes, self.addresses = [node.uri for node in NODES], [workers.free_address() for _ in range(2)]
        self.producers, self.workers = [], []
        self._declare_queues()
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        entries = [{"name": name, "backend": backend, **ENTRIES[backend]} for name, (_, backend) in zip(self.names, QUEUES)]
        (folder / "harbinger.yaml").write_text(f"queues: {json.dumps(entries)}\n", encoding="utf-8")
        self.replicas = [stack.enter_context(self._replica(number, folder)) for number in range(2)]
        for number in range(len(QUEUES)):
            self._add_clients(number)
        for client in self.workers + self.producers:
            stack.callback(client.stop)
            client.start()

    def _declare_queues(self):
        with harness.connect(HOME.uri) as connection:
            connection.channel().queue_declare(DEAD, durable=True, arguments={"x-queue-type": "quorum"})
        for number, (kind, _) in enumerate(QUEUES):
            with harness.connect(self.nodes[number % len(NODES)]) as connection:
                connection.channel().queue_declare(self.names[number], durable=True, arguments={
                    "x-queue-type": kind, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": DEAD})

    def _replica(self, number, folder):
        settings = {**SETTINGS, "instance": f"replica{number}", "proxy.listen": self.addresses[number],
                    "snapshot.path": folder / f"snapshot{number}"}
        return harness.Daemon(settings, uri=f"[{', '.join(_rotated(self.nodes, number))}]", config=folder / "harbinger.yaml")

    def _add_clients(self, number):
        name, is_proxied = self.names[number], QUEUES[number][1] == "proxy"
        uris = [f"amqp://guest:guest@{address}/%2f" for address in self.addresses] if is_proxied else self.nodes
        producer = module_traffic.CeleryProducer if MODULES.get(name) == "celery" else traffic.BurstProducer
        self.producers.append(producer(_rotated(self.nodes, number), name, self.ledgers[name], SEED + number))
        self.producers[-1].kinds = ["short"]  # until its tables are full
        if name in MODULES:
            self.workers += [module_traffic.ModuleWorker(MODULES[name], uri, name, self.ledgers[name]) for uri in uris]
            return
        for place, kind in enumerate((traffic.SequentialWorker, traffic.PoolWorker, traffic.PollingWorker)):
            self.workers.append(kind(_rotated(uris, number + place), name if is_proxied else f"harbinger.work.{name}",
                                     self.ledgers[name]))

    def crash_workers(self):
        for worker in self.random.sample(self.workers, 5):
            worker.crash()

    def kill_replica(self):
        self.replicas[1].kill()
        self.replicas[1].start(wait=False)

    def restart_replica(self):
        self.replicas[1].wait_log("event=starting")  # by then it handles the signal
        equal(self.replicas[1].stop(cluster.LIMIT_S), 0, "the replica's exit status")
        self.replicas[1].start(wait=False)

    def freeze_replica(self):
        replica = self.random.choice(self.replicas)
        replica.signal(signal.SIGSTOP)
        time.sleep(self.random.uniform(0.5, 3))
        replica.signal(signal.SIGCONT)

    def reload_replica(self):
        self.replicas[0].signal(signal.SIGHUP)

    def close_connections(self):
        """Closes all at once, and does not wait: each close waits for other nodes, and one of them is away."""
        HOME.evaluate('[spawn(fun() -> catch rabbit_networking:close_connection(C, "soak") end) '
                      '|| C <- rabbit_networking:local_connections()], ok.')

    def sample(self):
        for replica in self.replicas:
            assert replica.process.poll() is None, f"a replica has ended by itself:\n{replica.log()[-3000:]}"
        return Sample(self.replicas[0].memory_kib(), len(os.listdir(f"/proc/{self.replicas[0].process.pid}/fd")))

    def fill_tables(self, seconds):
        """Waits until the first replica's tables are full."""
        unfilled = {(name, size, limit): "not measured" for name, (_, backend) in zip(self.names, QUEUES)
                    for size, limit, backends in TABLES if backend in backends
                    and (MODULES.get(name), size) != ("celery", "harbinger_remembered_ids")}  # its events carry no job's id

        def are_full():
            time.sleep(1)
            figures = _by_queue(self.replicas[0])
            for table in list(unfilled):
                size, limit = (figures[metric][table[0]] for metric in table[1:])
                unfilled[table] = f"{size:.0f} of {limit:.0f}"
                if size == limit:
                    del unfilled[table]
            for name, producer in zip(self.names, self.producers):
                if all(table[0] != name for table in unfilled):  # short jobs alone would take the others' CPU time
                    producer.kinds = list(traffic.DURATIONS_S)
            return not unfilled
        harness.wait_until(are_full, seconds, lambda: f"full tables in the first quarter: {unfilled}")

    def begin_spilling(self, seconds):
        """Sends long jobs to each queue until the first replica has spilled some, and then jobs of all kinds.

        A queue allocates about 1 MiB when it first spills. If that happened late in the run, it would look like a leak.
        """
        def all_have_spilled():
            time.sleep(1)
            spilled = self.spilled()
            waiting = [name for name, (_, backend) in zip(self.names, QUEUES) if backend == "proxy" and spilled[name] == 0]
            for name, producer in zip(self.names, self.producers):
                producer.kinds = ["long"] if name in waiting else list(traffic.DURATIONS_S)
            return not waiting
        harness.wait_until(all_have_spilled, seconds, lambda: f"spilled jobs in each held queue: {self.spilled()}")

    def spilled(self):
        """The jobs that the first replica has spilled, by queue."""
        return _by_queue(self.replicas[0])["harbinger_spill_published_total"]

    def missing(self):
        return {name: sorted(jobs)[:10] for name, ledger in self.ledgers.items() if (jobs := ledger.missing())}

    def leftovers(self):
        """The messages, ready or unacked, in every queue of the vhost, and the jobs that a replica believes it has.

        RabbitMQ's count includes the jobs of cancelled consumers and dead channels, which no replica knows of.
        """
        left = {name: cluster.message_count(name) for name in cluster.durable_queues()}
        assert left.keys() >= {DEAD, *self.names}, f"RabbitMQ lists only {list(left)}"
        for number, figures in enumerate(map(_by_queue, self.replicas)):
            left |= {f"{metric} of {name}, replica {number}": count for metric in HELD for name, count in figures[metric].items()}
        return {place: count for place, count in left.items() if count > 0}

    def finish(self):
        """Waits until every confirmed job has run and the workers have also finished all duplicates."""
        for producer in self.producers:
            producer.stop()
            producer.join(cluster.LIMIT_S)
        harness.wait_until(lambda: not (self.missing() or self.leftovers()) or time.sleep(1), 3 * cluster.LIMIT_S,
                           lambda: f"all jobs; missing: {self.missing()}; stranded: {self.leftovers()}; "
                                   f"{[replica.status()['queues'] for replica in self.replicas]}; "
                                   f"consumers: {[cluster.consumers(name) for name in self.missing()]}")


def _take_node_away(fault, node):
    with fault(node):
        time.sleep(5)
    time.sleep(20)  # its quorum queues catch up before the next node goes


def _suffer(system):
    """Fills the tables, and injects faults until the time is up. One node at a time is away meanwhile.

    Returns the samples and the faults' counts.
    """
    rng, samples, counts, away = system.random, [], collections.Counter(), None
    faults = [*4 * [system.crash_workers], *2 * [system.freeze_replica], system.kill_replica, system.restart_replica,
              system.reload_replica, system.close_connections]
    began, minute = time.monotonic(), 0
    second_quarter = began + 60 * MINUTES / 4
    system.fill_tables(second_quarter - time.monotonic())
    system.begin_spilling(second_quarter - time.monotonic())
    print(f"# all tables are full and all held queues spill after {time.monotonic() - began:.0f} s", flush=True)
    with concurrent.futures.ThreadPoolExecutor(1) as background:
        while (elapsed := time.monotonic() - began) < 60 * MINUTES:
            time.sleep(rng.uniform(2, 6))
            if away is None or away.done():
                if away is not None:
                    away.result()
                fault = rng.choice([cluster.killed, cluster.stopped, cluster.drained])
                away = background.submit(_take_node_away, fault, rng.choice(HOME.peers()))
                counts[f"node_{fault.__name__}"] += 1
            else:
                fault = rng.choice(faults)
                fault()
                counts[fault.__name__] += 1
            samples.append(system.sample())
            if elapsed // 60 > minute:
                minute += 1
                done = sum(len(ledger.runs) for ledger in system.ledgers.values())
                print(f"# minute {minute}: {done} jobs, {counts.total()} faults, {samples[-1]}", flush=True)
        away.result()
    return samples, counts


def _assert_flat(samples, field):
    values, quarter = [getattr(sample, field) for sample in samples], len(samples) // 4
    quarters = [values[k * quarter:(k + 1) * quarter] for k in range(4)]
    print(f"# {field} in each quarter: medians {list(map(statistics.median, quarters))}, peaks {list(map(max, quarters))}",
          flush=True)
    levels = list(map(JUDGED_BY[field], quarters))
    assert levels[3] <= MOST_GROWTH * max(levels[:2]), f"{field} still grows in the second half"


def nothing_is_lost_and_memory_is_flat():
    with contextlib.ExitStack() as stack:
        system = System(stack)
        samples, counts = _suffer(system)
        print(f"# faults: {dict(counts)}", flush=True)
        system.finish()
        for (name, ledger), kind in zip(system.ledgers.items(), QUEUES):
            print(f"# {name}, {kind}: {len(ledger.confirmed)} jobs, {ledger.repeats()} repeated", flush=True)
            assert len(ledger.confirmed) > traffic.HIGH, f"{name} never got beyond its first burst"
        print(f"# the first replica spilled {sum(system.spilled().values()):.0f} jobs", flush=True)
        equal([worker.name for worker in system.workers if not worker.is_alive()], [], "the workers that have failed")
        for field in Sample._fields:
            _assert_flat(samples, field)
        equal([replica.stop() for replica in system.replicas], [0, 0], "the replicas' exit statuses")


harness.main(globals())
