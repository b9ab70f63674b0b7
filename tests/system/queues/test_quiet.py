"""With the management API, the daemon causes no errors in RabbitMQ's log, and acts on no rule that has changed."""
import contextlib
import json
import pathlib
import uuid

import pika

from listed import Site, harness, publish
from harness import equal, wait_until
from vhost import QUORUM

MANAGED = {"management.uri": f"http://127.0.0.1:{harness.fact('http')}/"}
RULES = {"x-message-ttl": 600000, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
LOG = pathlib.Path(json.loads(harness.evaluate("hd(rabbit:log_locations()).")))


def _errors(site):
    """The channel errors about the site's vhost. An error of its own shows that RabbitMQ has written all before it."""
    mark = f"mark.{uuid.uuid4().hex}"
    with contextlib.suppress(pika.exceptions.ChannelClosedByBroker):
        site.home.connection.channel().queue_declare(mark, passive=True)
    text = wait_until(lambda: mark in (text := LOG.read_text(errors="replace")) and text, what="the mark in RabbitMQ's log")
    lines = text.splitlines()
    return [line for before, line in zip(lines, lines[1:])
            if "caused a channel exception" in line and site.home.name in before and "'mark." not in line]


def _wait_checked(site, name):
    wait_until(lambda: site.status(name)["check"], what=f"the daemon's check of {name}")


def a_start_and_the_first_workers_cause_no_error():
    with Site() as site:
        kinds = {"plain": None, "classic": {**RULES, "x-max-priority": 3}, "quorum": {**RULES, **QUORUM, "x-delivery-limit": 9}}
        site.start([{"name": site.home.declare(name, arguments)} for name, arguments in kinds.items()], MANAGED)
        for name in kinds:
            _wait_checked(site, name)
        equal(_errors(site), [])
        for name in kinds:
            site.worker(name)
            site.wait_holding(name)
        equal(_errors(site), [])


def a_missing_queue_is_asked_for_once_over_amqp():
    with Site() as site:
        site.start([{"name": "late"}], MANAGED)
        site.home.declare("late")
        _wait_checked(site, "late")
        equal(len(_errors(site)), 1, _errors(site))


def without_the_api_a_queues_arguments_are_asked_for_once():
    with Site() as site:
        site.start([{"name": site.home.declare("jobs", {**RULES, **QUORUM})}])
        site.worker("jobs")
        site.wait_holding("jobs")
        equal(sum("inequivalent arg 'x-message-ttl'" in error for error in _errors(site)), 1, _errors(site))


def a_queue_that_was_replaced_has_its_new_rules():
    for settings in {}, MANAGED:
        with Site() as site:
            site.start([{"name": site.home.declare("jobs", {"x-single-active-consumer": True})}], settings)
            assert site.status("jobs")["intake"]["stepped_aside"]
            site.home.channel.queue_delete("jobs")
            site.home.declare("jobs", RULES)
            site.worker("jobs")
            site.wait_holding("jobs")


def _start_with_policy(site, definition, settings=None):
    site.home.policy(site.home.declare("jobs"), definition)
    daemon = site.start([{"name": "jobs"}], {**MANAGED, **(settings or {})})
    daemon.wait_log("event=check.policy")
    return daemon


def a_worker_is_not_closed_over_a_timeout_that_has_been_raised():
    if harness.rabbitmq_version() < (4, 2):
        raise harness.Skip("the management API shows a policy only after a while")
    with Site() as site:
        daemon = _start_with_policy(site, {"consumer-timeout": 1000})
        worker = site.worker("jobs")
        site.wait_holding("jobs")
        site.home.policy("jobs", {"consumer-timeout": 600000})
        publish(site.home, "jobs", range(2))
        tag = worker.take()[1]
        daemon.wait_log("600000")
        worker.channel.basic_ack(tag)
        equal((worker.take()[2], worker.cancelled), ("1", 0))


def a_policys_ttl_is_read_again_while_jobs_flow():
    """The sidecar reads all else only once a minute."""
    with Site() as site:
        daemon = _start_with_policy(site, {"message-ttl": 1000}, {"backend": "sidecar", "proxy.listen": ""})
        site.idle_workers("jobs")
        site.home.policy("jobs", {"message-ttl": 600000})
        wait_until(lambda: publish(site.home, "jobs", ["job"]) or '\\"message-ttl\\":600000' in daemon.log(), 40, daemon.log)


harness.main(globals())
