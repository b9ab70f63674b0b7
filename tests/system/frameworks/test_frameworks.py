"""Real frameworks at their default settings, with only host and port changed: short jobs go first.

The checks count positions in the order of completion, so a slow machine makes them take longer but not fail.
"""
import os
import subprocess

import frameworks
import harness
from harness import equal
from workers import free_address

MILLISECONDS = {"short": 1, "long": 50}
WARM_UP_ROUNDS = 40  # on a busy machine the acks come in clumps, and few of them give a duration
# A worker that is starved of CPU can look like a pool that holds its acks back. The proxy then serves it in FIFO order, and
# tests that belief again only after a minute or more. A new worker gets a new judgement.
ATTEMPTS = 3
MIN_SAMPLES = 10  # durations of each kind, so that one slow job cannot decide an estimate
SHORT_JOBS = 5
LONG_JOBS = 24  # for each job that the worker runs at once


def _estimates(deployment, queue):
    """The daemon's estimates by kind, for the kinds that it has learned."""
    estimates, keys = {}, deployment.keys(queue)
    for kind in MILLISECONDS:
        rows = [row for row in keys if kind in row["key"].lower()]
        assert len(rows) <= 1, f"several keys for {kind} jobs: {rows}"
        if rows and rows[0]["known"] and rows[0]["samples"] >= MIN_SAMPLES:
            estimates[kind] = rows[0]["estimate_ms"]
    return estimates


def _warm_up(deployment):
    """Runs both kinds until the daemon has learned them. It skips durations that it cannot be sure of, so the count varies."""
    for _ in range(WARM_UP_ROUNDS):
        deployment.send(["long", "short", "short"] * (12 + 4 * deployment.framework.concurrency), MILLISECONDS)
        deployment.wait_done()
        if all(len(_estimates(deployment, queue)) == len(MILLISECONDS) for queue in deployment.framework.queues):
            return
    raise harness.Uncounted(f"the two kinds were not learned from {len(deployment.kinds)} jobs: {deployment.keys()}")


def _overtake(deployment, backlog):
    """Publishes short jobs behind `backlog` long ones.

    Returns how many long jobs were unfinished once the daemon had the short ones, and how many finished after them all.
    """
    before = deployment.received()  # it may lack the first job, which can go to the worker's trial
    long = deployment.send(["long"] * backlog, MILLISECONDS)
    short = deployment.send(["short"] * SHORT_JOBS, MILLISECONDS)
    deployment.wait(lambda: deployment.received() >= before + backlog + SHORT_JOBS, "the backlog's arrival")
    arrival = len(deployment.done)
    deployment.wait_done()
    order = [number for number, _ in deployment.done]
    last_short = max(map(order.index, short))
    return sum(number in long for number in order[arrival:]), sum(number in long for number in order[last_short:])


def _check_order(deployment):
    wanted = LONG_JOBS * deployment.framework.concurrency
    for backlog in (wanted, 2 * wanted, 4 * wanted, 8 * wanted):
        waiting, overtaken = _overtake(deployment, backlog)
        if overtaken > backlog / 2:
            return
        # If the producer was held up, the worker has finished much of the backlog, and the round shows nothing.
        if waiting >= 0.75 * backlog:
            assert overtaken > waiting / 2, \
                f"the short jobs overtook only {overtaken} of {waiting} long ones: {deployment.state()}"
            return
    raise AssertionError("the producer is too slow to build a backlog")


def _test_of(framework):
    def attempt():
        with frameworks.Deployment(framework, proxied=True) as deployment:
            _warm_up(deployment)
            _check_order(deployment)
            deployment.finish()
            equal((deployment.lost(), deployment.duplicated()), ([], []), "lost and duplicated jobs")
            for queue in framework.queues:
                estimates = _estimates(deployment, queue)
                print(f"# {framework.name}, queue {queue}: learned {estimates} ms for {MILLISECONDS}", flush=True)
                assert estimates["short"] < estimates["long"], estimates

    def test():
        for _ in range(ATTEMPTS - 1):
            try:
                return attempt()
            except harness.Uncounted as reason:
                print(f"# {framework.name}: trying again, because {reason}", flush=True)
        return attempt()
    return test


def _go_closes_cleanly():
    """amqp091 reports `501 EOF` if the server closes the socket right after close-ok."""
    program, address, queue = frameworks.go_program(), free_address(), "jobs"
    with harness.connect() as connection:
        connection.channel().queue_declare(queue, durable=True)
    try:
        with harness.Daemon({"backend": "harbinger", "intake.queue": queue, "proxy.listen": address, "rpc.listen": ""}):
            subprocess.run([program, "close"], env={**os.environ, "JOBS_BROKER": f"amqp://guest:guest@{address}/%2f"},
                           timeout=frameworks.LIMIT_S, check=True)
    finally:
        harness.delete_queues(queue)


harness.main({"a_clean_close_gives_no_error_with_go": _go_closes_cleanly,
              **{f"short_jobs_go_first_with_{framework.name}": _test_of(framework)
                 for framework in frameworks.FRAMEWORKS + frameworks.ON_TWO_QUEUES}})
