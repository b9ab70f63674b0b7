"""The daemon dies, at random and at chosen moments. (Faults 1 to 4)

A kill at a random moment counts only if at least 100 messages were held, and at least one comes again.
"""
import os
import pathlib
import random
import signal
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
import oracle  # noqa: E402
from harness import Daemon, equal, wait_until  # noqa: E402
from oracle import INTAKE, WORK, queue_ready  # noqa: E402
from proxy import Proxy  # noqa: E402

WINDOW = 500  # how many messages a test publishes, and what it allows, follows from it
SETTINGS = {"intake.window": WINDOW}
ROUNDS = int(os.environ.get("HARBINGER_FAULT_COUNT", "50" if harness.LONG else "4"))
EARLY, LATE = 5000, 1000  # the messages that are published before a link fails, and after
SLOWLY = "rate all up 500000"  # 6000 messages take ten seconds: enough to stop the daemon in between


def _start_and_fill(count, **options):
    """Declares the topology by a daemon that is stopped again, and fills the intake."""
    harness.delete_topology()
    with Daemon(**options) as daemon:
        equal(daemon.stop(), 0, "exit code")
    return oracle.publish(count)


def _stable_ready(queue):
    """How many there are, once it has been as many for a tenth of a second."""
    last, since = -1, 0.0

    def same():
        nonlocal last, since
        count, now = queue_ready(queue), time.monotonic()
        if count != last:
            last, since = count, now
        return now - since > 0.1
    wait_until(same, what=f"a quiet {queue}")
    return last


def _kill(daemon):
    """SIGKILL; returns how many messages it held. The stop before it freezes the counts only."""
    daemon.signal(signal.SIGSTOP)
    before = _stable_ready(INTAKE)
    daemon.kill()
    with harness.connect() as connection:
        channel = connection.channel()
        wait_until(lambda: channel.queue_declare(INTAKE, passive=True).method.consumer_count == 0,
                   what="the intake without a consumer")
        held = _stable_ready(INTAKE) - before
        method = channel.basic_get(INTAKE)[0]
        if method is None:
            return held, False
        channel.basic_nack(method.delivery_tag, requeue=True)
        return held, method.redelivered


def sigkill_at_random_loses_nothing():
    rng = random.Random(int(os.environ.get("HARBINGER_FAULT_SEED", "1")))
    producers, counted, killed = [_start_and_fill(3000)], 0, 0
    start = queue_ready(INTAKE)
    with Daemon(SETTINGS, wait=False) as daemon:
        while counted < ROUNDS:
            assert killed < 4 * ROUNDS + 8, f"only {counted} of {killed} rounds counted"
            daemon.wait_log("event=ready")
            wait_until(lambda before=start: queue_ready(INTAKE) < before, what="the first deliveries")
            time.sleep(rng.uniform(0, 0.15))
            held, redelivered = _kill(daemon)
            killed += 1
            counted += held >= 100 and redelivered
            if queue_ready(INTAKE) < 2000:
                producers.append(oracle.publish(3000, sum(len(p.digests) for p in producers)))
            start = queue_ready(INTAKE)
            daemon.start(wait=False)
        daemon.wait_log("event=ready")
        wait_until(lambda: daemon.status()["intake"]["redelivered"] > 0, what="redelivered messages")
        oracle.settle(daemon, producers, at_most_duplicated=WINDOW * killed)
        print(f"# {counted} of {killed} kills counted", flush=True)


def _link_that_sends_most(proxy):
    """The link that publishes the jobs, told by the bytes towards the broker."""
    def sent():
        return {number: up for number, (_, up, _) in proxy.connections().items() if up > 20000}
    busy = wait_until(sent, what=lambda: f"a link under load: {proxy.connections()}")
    return max(busy, key=busy.get)


def _links_at_rest(daemon, proxy):
    """The daemon's links, once it has forwarded the backlog of its start.

    That backlog has raised the prefetch to the window. A link that fails now does so at a known place among the messages.
    """
    oracle.wait_forwarded(daemon)
    return proxy.links(daemon)


@harness.kills
def sigkill_between_publish_and_confirm_duplicates_at_most_a_window():
    early = _start_and_fill(EARLY)
    with Proxy(harness.amqp_port()) as proxy, Daemon(SETTINGS, uri=proxy.uri()) as daemon:
        link = _links_at_rest(daemon, proxy)["publish"]
        with harness.suspended_queue(WORK):  # after a rest, the daemon needs an answer on that link before it publishes
            late = oracle.publish(LATE, EARLY)
            wait_until(lambda: daemon.status()["work"]["unconfirmed"] >= 100, what="copies that wait for their confirms")
            proxy(f"hold {link} down")
        wait_until(lambda: queue_ready(WORK) > EARLY, what="a copy whose confirm is held up")
        oracle.kill_with_unacked(daemon, WINDOW)
        daemon.start()
        oracle.settle(daemon, [early, late], at_least_duplicated=1, at_most_duplicated=2 * WINDOW)


@harness.kills
def sigkill_between_confirm_and_ack_duplicates_at_most_a_window():
    early = _start_and_fill(EARLY)
    with Proxy(harness.amqp_port()) as proxy, Daemon(SETTINGS, uri=proxy.uri()) as daemon:
        proxy(f"drop {_links_at_rest(daemon, proxy)['consume']} up")  # acks vanish on the way
        late = oracle.publish(LATE, EARLY)

        def acked_in_vain():
            intake = daemon.status()["intake"]
            return intake["acked"] >= EARLY + WINDOW // 2 and intake["held"] == 0
        wait_until(acked_in_vain, what="all confirmed, and acked in vain")
        oracle.kill_with_unacked(daemon, WINDOW)
        daemon.start()
        oracle.settle(daemon, [early, late], at_least_duplicated=100, at_most_duplicated=WINDOW)


def sigterm_under_load_settles_what_it_holds_and_exits_0():
    producer = _start_and_fill(6000)
    with Proxy(harness.amqp_port()) as proxy:
        proxy(SLOWLY)
        with Daemon(SETTINGS, uri=proxy.uri()) as daemon:
            wait_until(lambda: queue_ready(WORK) > 200, what="a flow")
            assert queue_ready(INTAKE) > 0, "no load left"
            equal(daemon.stop(), 0, "exit code")
            proxy("rate all up 0")
            daemon.start()
            oracle.settle(daemon, [producer], at_most_duplicated=0)


def a_second_sigterm_exits_at_once_and_loses_nothing():
    producer = _start_and_fill(6000)
    with Proxy(harness.amqp_port()) as proxy:
        proxy(SLOWLY)
        with Daemon(SETTINGS, uri=proxy.uri()) as daemon:
            publish = _link_that_sends_most(proxy)
            proxy(f"hold {publish} down")  # no confirms: the first SIGTERM has to wait
            daemon.signal(signal.SIGTERM)
            daemon.wait_log("event=stopping")
            time.sleep(0.3)
            equal(daemon.process.poll(), None, "exit code while confirms are missing")
            daemon.signal(signal.SIGTERM)
            assert daemon.process.wait(20) != 0, "it did not finish its work"  # which may take 30 s
            proxy("rate all up 0")
            daemon.start()
            oracle.settle(daemon, [producer], at_most_duplicated=WINDOW)


with harness.idle_workers():
    harness.main(globals())
