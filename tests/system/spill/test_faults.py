"""The daemon and RabbitMQ are killed at random while jobs are spilled and come back. No job is lost.

HARBINGER_FAULT_SEED and HARBINGER_FAULT_COUNT choose the seed and the number of faults.
"""
import collections
import contextlib
import os
import random
import time

import deep
from deep import CLASSIC, QUORUM, UNCONFIRMED, WINDOW, equal, flood, harness, pika, proxied, spill, wait_until
from proxy import Proxy

SEED = int(os.environ.get("HARBINGER_FAULT_SEED", "1"))
FAULTS = int(os.environ.get("HARBINGER_FAULT_COUNT", "40" if harness.LONG else "6"))
BATCH = 800


def _kill_daemon(stage):
    stage.daemon.kill()
    stage.daemon.start()


def _stop_daemon(stage):
    equal(stage.daemon.stop(), 0, "the exit code")
    stage.daemon.start()


def _kill_rabbitmq(stage):
    harness.rabbit_node("kill")
    harness.rabbit_node("start")
    _reconnect(stage)


def _reconnect(stage):
    # RabbitMQ 3.10 and 4.2 may restart a new quorum queue as a follower that never calls an election.
    harness.evaluate("[ra:trigger_election({element(1, Row), node()}) "
                     "|| Row <- ets:tab2list(ra_state), element(2, Row) == follower].")
    stage.direct = stage.channel(harness.AMQP)
    stage.direct.confirm_delivery()
    stage.wait_readyz(200)


def _run_returned_jobs(stage, worker, runs):
    """Jobs that a quorum queue has got back are not spilled, and the prefetch does not grow until workers have had them.

    They need not come first: without a delivery limit, RabbitMQ 3.10 requeues a job at the tail. So the worker goes on until the
    intake has read the whole queue.
    """
    while stage.kind == QUORUM and (stage.daemon.status()["intake"]["prefetch"] < WINDOW or stage.ready() > 0):
        runs.update(worker.work(5))


def _expect_spilling(stage, jobs, kind):
    """Spilling goes on beside a worker. That takes new jobs to show, because all earlier ones may be spilled already."""
    # The intake can keep a window, the lanes' quotas (at most another window) and the jobs at the worker.
    goal = spill(stage)["published"] + len(jobs) - 3 * WINDOW
    flood(stage, jobs, type=kind)
    wait_until(lambda: spill(stage)["published"] >= goal,
               what=lambda: f"{goal} published: {spill(stage)}, {stage.daemon.status()['intake']}")


def _finish(stage, sent, runs):
    worker = stage.worker(prefetch=20)

    def all_ran():
        while worker.poll():
            runs[worker.in_hand.pop(0).ack()] += 1
        return len(runs) == sent and spill(stage)["jobs"] == 0 and stage.daemon.status()["intake"]["held"] == 0
    wait_until(all_ran, 240, lambda: f"all jobs; missing: {sorted(set(deep.numbers(sent)) - set(runs), key=int)[:20]}")


@proxied(CLASSIC)
def spilling_goes_on_after_a_connection_is_lost_while_jobs_wait_to_be_spilled(stage):
    """Those jobs cannot be spilled until they are redelivered. If they stayed for good, they and the quota of a new kind
    would fill the prefetch."""
    def intake():
        return stage.daemon.status()["intake"]

    stage.declare()
    network = stage.enter_context(Proxy(harness.amqp_port()))
    deep.start(stage, {"amqp.uri": network.uri()})
    links = network.links(stage.daemon)
    stage.busy_worker()
    network(f"hold {links['publish']} both")
    flood(stage, range(4 * WINDOW), type="long")
    wait_until(lambda: intake()["held"] == 2 * WINDOW + UNCONFIRMED, what=intake)
    network(f"close {links['consume']} rst")
    wait_until(lambda: intake()["recognised"] > 0 and intake()["unbacked"] == 0, what=intake)
    network(f"resume {links['publish']} both")
    flood(stage, range(4 * WINDOW, 8 * WINDOW), type="new")
    deep.wait_spilled(stage, 6 * WINDOW)


@proxied()
def killing_the_daemon_and_rabbitmq_loses_no_job(stage):
    rng, runs, sent, in_transit = random.Random(SEED), collections.Counter(), 0, 0
    faults = ([_kill_daemon, _kill_rabbitmq, _kill_daemon, _stop_daemon, _kill_daemon, _kill_daemon] * FAULTS)[:FAULTS]
    stage.declare()
    deep.start(stage, {"shutdown.timeout": "1s"})
    harness.rabbit_node("restart")  # RabbitMQ 3.10 elects no leader for a quorum queue that it created just before a kill
    _reconnect(stage)
    for fault in rng.sample(faults, FAULTS):
        kind = rng.choice(["long", "long", "new"])
        flood(stage, range(sent, sent + BATCH // 2), type=kind)
        worker = stage.worker(prefetch=5)
        runs.update(worker.work(rng.randint(1, 150)))
        _run_returned_jobs(stage, worker, runs)
        _expect_spilling(stage, range(sent + BATCH // 2, sent + BATCH), kind)
        sent += BATCH
        flood(stage, range(sent, sent + BATCH), type="long")
        sent += BATCH
        time.sleep(rng.uniform(0, 0.05))
        in_transit += spill(stage)["unconfirmed"] > 0
        if fault is _stop_daemon:
            worker.close()
        fault(stage)
        with contextlib.suppress(pika.exceptions.AMQPError):
            worker.close()
    _finish(stage, sent, runs)
    equal(set(runs), set(deep.numbers(sent)), "the jobs that ran")
    equal((stage.ready(stage.dead), stage.ready(stage.parked)), (0, 0), "dead and parked jobs")
    repeats = sum(runs.values()) - sent
    print(f"# {stage.kind}: {sent} jobs, {FAULTS} faults ({in_transit} while copies were unconfirmed), {repeats} repeats",
          flush=True)
    # A killed RabbitMQ also forgets the acks that it had not written, as it does without Harbinger.
    allowed = sum(2 * BATCH + 150 if fault is _kill_rabbitmq else 2 * UNCONFIRMED + 10 for fault in faults)
    assert repeats <= allowed, f"{repeats} repeated runs, at most {allowed} expected"


harness.main(globals())
