"""The proxy finds out whether a worker's queues share its handlers, and divides its time between them.

The tests decide by what the proxy delivers and reports, not by how long that takes.
tests/unit/core/test_sharing.c has the throughput and the durations.
"""
import collections
import json
import re

from listed import Site, harness, publish
from harness import equal, wait_until

NAMES = ("a", "b")


def _backlogs(site):
    """These settings reorder jobs from the start, so the windows are narrow."""
    for name in NAMES:
        publish(site.home, site.home.declare(name), range(1500), type="job")
    site.start([{"name": name} for name in NAMES], {"mode": "static", "policy": "paper"})
    for name in NAMES:
        site.wait_for(name, ready=True)
    return site.worker(*NAMES, prefetch=100)


def _proxy(site, name):
    return site.status(name)["broker"]["proxy"]


def _run_in_order(worker, count):
    """Works as one thread does. Returns the number of jobs by queue."""
    done = collections.Counter()
    for _ in range(count):
        queue, tag, _ = worker.take()
        worker.connection.sleep(0.03)
        worker.channel.basic_ack(tag)
        done[queue] += 1
    return done


def _run_until_narrow(site, worker):
    def is_narrow():
        _run_in_order(worker, 10)
        stats = [_proxy(site, name) for name in NAMES]
        return all(one["timed"] >= 20 for one in stats) and sum(one["in_flight"] for one in stats) <= 2
    wait_until(is_narrow, 200, lambda: f"a narrow window, not {_proxy(site, 'a')['clients']}")


def one_thread_gets_one_narrow_window_and_a_share_of_each_queue():
    with Site() as site:
        worker = _backlogs(site)
        _run_until_narrow(site, worker)
        done = _run_in_order(worker, 60)
        assert min(done[name] for name in NAMES) >= 10, done


def a_job_that_never_ends_holds_up_no_other_queue():
    """The worker looks like one thread at first. Then it keeps all jobs of one queue, and wants 30 of the other at once."""
    with Site() as site:
        worker = _backlogs(site)
        _run_until_narrow(site, worker)

        def jobs_of_b():
            return [job for job in worker.in_hand if job[0] == "b"]
        for count in [1] * 40 + [30]:
            worker.until(lambda n=count: len(jobs_of_b()) >= n, f"{count} jobs of b")
            job = jobs_of_b()[0]
            worker.in_hand.remove(job)
            worker.channel.basic_ack(job[1].delivery_tag)
        equal({queue for queue, _, _ in worker.in_hand}, set(NAMES), "the queues with jobs at the worker")


def a_queue_of_short_jobs_gets_several_for_each_long_job_of_another():
    """RabbitMQ would give this worker one job of each in turn. `harbinger gain` compares both queues together."""
    with Site() as site:
        for name in NAMES:
            publish(site.home, site.home.declare(name), range(3000), type=name)
        site.start([{"name": name} for name in NAMES])
        for name in NAMES:
            site.wait_for(name, ready=True)
        worker, order = site.worker(*NAMES, prefetch=1), []

        def has_runs_of_short_jobs():
            for _ in range(20):
                queue, tag, _ = worker.take()
                worker.connection.sleep(0.3 if queue == "b" else 0.002)
                worker.channel.basic_ack(tag)
                order.append(queue)
            return sum(len(run) >= 4 for run in "".join(order).split("b")[2:-1]) >= 3
        wait_until(has_runs_of_short_jobs, 200, lambda: f"runs of short jobs, not {''.join(order)}")

        def gain_has_both_queues():
            """It may withhold its table: the backlog is older than the daemon, and the long jobs may not have been timed yet."""
            gain = json.loads(site.daemon.http("/gain?queue=a&max_age_ms=0")[1])["queues"][0]
            return gain["compared_queues"] == 2 and gain["jobs"] > 3000
        wait_until(lambda: has_runs_of_short_jobs() and gain_has_both_queues(),
                   what=lambda: f"both queues in {site.daemon.http('/gain?queue=a')[1]}")


def a_queue_of_long_jobs_gets_its_turns_back_beside_a_flood():
    """The long queue always has about five jobs. An equal share of the time would put a dozen short ones between them."""
    with Site() as site:
        queues = {name: site.home.declare(name) for name in NAMES}
        publish(site.home, queues["a"], range(6000), type="a")
        publish(site.home, queues["b"], range(5), type="b")
        site.start([{"name": name} for name in NAMES])
        for name in NAMES:
            site.wait_for(name, ready=True)
        worker, order = site.worker(*NAMES, prefetch=1), ""
        while not re.search("ba{4,}b.*(ab){6}", order):
            assert order.count("b") < 100, order
            queue, tag, _ = worker.take()
            if queue == "b":
                publish(site.home, queues["b"], range(1), type="b")
            worker.connection.sleep(0.3 if queue == "b" else 0.02)
            worker.channel.basic_ack(tag)
            order += queue


harness.main(globals())
