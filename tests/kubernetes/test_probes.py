"""The chart's probes against a real daemon with the chart's configuration. kubelet.py stands in for the kubelet."""
import re
import signal

from chart import PROXIES, SIDECAR, WITH_TOKEN, container_of, harness, notes, render, start_daemon, workers

import frozen
import kubelet
from group import Group

equal, wait_until = harness.equal, harness.wait_until
ORDERING = {**WITH_TOKEN, "config": {"mode": "predictive", "queues": [{"name": "jobs"}]}, "autoscaling": {"kind": "none"}}


def _wait_for_probes(parts, daemon, ready):
    container, wanted = container_of(parts), {"startup": True, "liveness": True, "readiness": ready}

    def results():
        return {kind: kubelet.passes(container[f"{kind}Probe"], daemon) for kind in wanted}
    wait_until(lambda: results() == wanted, what=results)


def a_frozen_daemon_is_replaced_and_its_jobs_run():
    for layout in PROXIES:
        with Group() as group:
            parts = render(layout, ORDERING)
            daemon = start_daemon(group, parts)
            frozen.jobs_flow_again(group, daemon.settings["proxy.listen"], daemon.process.pid,
                                   lambda: kubelet.restart_when_not_live(container_of(parts), daemon))
            _wait_for_probes(parts, daemon, ready=True)


def a_daemon_that_starts_without_rabbitmq_is_live_but_not_ready():
    with Group() as group:
        parts = render(values=ORDERING)
        daemon = start_daemon(group, parts, uri=f"amqp://guest@{workers.free_address()}/", wait=False)
        _wait_for_probes(parts, daemon, ready=False)


def a_daemon_stays_live_while_it_waits_for_a_long_job():
    with Group() as group:
        parts = render(values={**ORDERING, "shutdownSeconds": 600})
        daemon = start_daemon(group, parts)
        worker = group.worker(daemon)
        group.publish(1)
        _, tag, _ = worker.take()
        daemon.signal(signal.SIGTERM)
        _wait_for_probes(parts, daemon, ready=False)
        worker.channel.basic_ack(tag)
        equal(daemon.process.wait(60), 0, "exit code")


def a_pod_is_ready_before_a_worker_has_declared_the_queue():
    """Workers reach only ready pods, so a pod must not wait for them."""
    for entry in {"match": "*"}, {"name": "new"}:
        with Group() as group:
            parts = render(values={"config": {"queues": [entry]}, "autoscaling": {"kind": "none"}})
            _wait_for_probes(parts, start_daemon(group, parts, wait=False), ready=True)


def the_sidecar_waits_for_its_queue_and_fills_the_work_queue_of_the_notes():
    values = {"config": {"queues": [{"name": "new"}]}, "autoscaling": {"kind": "none"}}
    parts = render(SIDECAR, values)
    work = re.search(r'use_work_queue\(app, queue="new", work="(.*)"\)', notes(SIDECAR, values))[1]
    with Group() as group:
        daemon = start_daemon(group, parts, wait=False)
        _wait_for_probes(parts, daemon, ready=False)
        group.publish(1, queue=group.vhost.declare("new"))
        _wait_for_probes(parts, daemon, ready=True)
        _, properties, _ = next(group.channel.consume(work, auto_ack=True, inactivity_timeout=60))
        assert "x-harbinger-id" in properties.headers, properties


def a_daemon_stays_live_through_an_outage_of_rabbitmq():
    with Group() as group:
        parts = render(values=ORDERING)
        daemon = start_daemon(group, parts)
        _wait_for_probes(parts, daemon, ready=True)
        with frozen.outage(group):
            _wait_for_probes(parts, daemon, ready=False)
        _wait_for_probes(parts, daemon, ready=True)


harness.main(globals())
