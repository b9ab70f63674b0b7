"""A running consumer moves between RabbitMQ and the proxy, and keeps its connection, its tag and its prefetch.

A reload that adds the queue to the list makes its consumers local, and one that removes it passes them to RabbitMQ.
"""
import functools

from listed import Site, harness, publish
from harness import equal, wait_until
from vhost import QUORUM

HELD, PASSED = [{"name": "jobs"}], [{"name": "other"}]


def _on_both_types(test):
    @functools.wraps(test)
    def run():
        for arguments in None, QUORUM:
            with Site() as site:
                site.home.declare("jobs", arguments)
                test(site)
    return run


def _hold(site):
    site.reload(HELD)
    site.wait_served("jobs")


def _pass(site, worker):
    """The round trip on the worker's channel comes after the proxy's basic.consume."""
    site.reload(PASSED)
    wait_until(lambda: not site.summary("jobs"), what="the end of the removed queue")
    worker.channel.queue_declare("jobs", passive=True)


def _expect_in_hand(site, worker, count, published):
    worker.until(lambda: len(worker.in_hand) >= count, f"{count} jobs at the worker")
    site.home.wait_depth("jobs", published - count)
    worker.channel.queue_declare("jobs", passive=True)
    worker.connection.process_data_events(0)
    equal(len(worker.in_hand), count, "jobs at the worker")


@_on_both_types
def a_consumer_keeps_its_prefetch_although_its_channel_has_another_by_now(site):
    site.start(HELD)
    worker = site.worker("jobs", prefetch=2)
    worker.channel.basic_qos(prefetch_count=50)
    site.wait_served("jobs")
    _pass(site, worker)
    publish(site.home, "jobs", range(60))
    _expect_in_hand(site, worker, 2, 60)
    worker.consume("jobs")
    _expect_in_hand(site, worker, 52, 60)


def _move_with_a_global_prefetch(in_hand):
    with Site() as site:
        site.home.declare("jobs")
        site.start(HELD)
        worker = site.worker("jobs", prefetch=10)
        worker.channel.basic_qos(prefetch_count=50)
        worker.channel.basic_qos(prefetch_count=3, global_qos=True)
        site.wait_served("jobs")
        _pass(site, worker)
        publish(site.home, "jobs", range(20))
        _expect_in_hand(site, worker, in_hand, 20)


def a_global_prefetch_stays():
    with harness.permitted("global_qos"):
        _move_with_a_global_prefetch(3)
    if harness.rabbitmq_version() >= (4, 3):  # by default it applies only to later consumers
        _move_with_a_global_prefetch(10)


@_on_both_types
def a_worker_moves_back_and_forth_with_a_job_from_rabbitmq_in_hand(site):
    site.start(PASSED)
    worker = site.worker("jobs", prefetch=3)
    publish(site.home, "jobs", ["kept"])
    _, kept, _ = worker.take()
    for number in range(3):
        _hold(site)
        publish(site.home, "jobs", ["held"])
        equal(worker.run(1), [("jobs", "held")], f"the job from Harbinger in round {number}")
        _pass(site, worker)
        publish(site.home, "jobs", ["passed"])
        equal(worker.run(1), [("jobs", "passed")], f"the job from RabbitMQ in round {number}")
    worker.channel.basic_ack(kept)
    publish(site.home, "jobs", range(10))
    _expect_in_hand(site, worker, 3, 10)
    equal([(method.delivery_tag, method.redelivered) for _, method, _ in worker.in_hand], [(8, False), (9, False), (10, False)])
    worker.channel.basic_cancel(worker.channel.consumer_tags[0])
    worker.channel.basic_ack(10, multiple=True)  # until then a quorum queue still lists the consumer
    wait_until(lambda: not site.home.worker_prefetches("jobs"), what="the end of the subscription")


@_on_both_types
def a_full_worker_is_passed_at_once_when_the_daemon_leaves_the_queue(site):
    """Otherwise the queue would have no consumer, and RabbitMQ would delete it if it is auto-delete."""
    site.start(HELD)
    worker = site.worker("jobs")
    site.wait_served("jobs")
    publish(site.home, "jobs", range(5))
    site.wait_for("jobs", waiting=4)
    _, running, first = worker.take()
    site.reload(PASSED)
    worker.channel.queue_declare("jobs", passive=True)
    equal(site.home.worker_prefetches("jobs"), [1], "the worker's subscriptions at RabbitMQ")
    worker.channel.basic_ack(running)
    equal(sorted([first] + [body for _, body in worker.run(4)]), list("01234"), "the jobs")


@_on_both_types
def a_worker_that_has_moved_hears_that_its_queue_was_deleted(site):
    site.start(PASSED)
    worker = site.worker("jobs")
    _hold(site)
    _pass(site, worker)
    site.home.channel.queue_delete("jobs")
    worker.until(lambda: worker.cancelled == 1 and not worker.channel.consumer_tags, "basic.cancel with the worker's own tag")


harness.main(globals())
