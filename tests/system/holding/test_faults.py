"""Faults that holding could make worse than they are on plain RabbitMQ."""
import held
from held import ALL, CLASSIC, JOBS, QUORUM, equal, harness, proxied, wait_until
from proxy import Proxy


def _cut(stage):
    """Returns the link, and a worker that has acked its job after the daemon has noticed the cut."""
    link = stage.enter_context(Proxy(harness.amqp_port()))
    stage.declare()
    stage.start(uri=link.uri())
    worker, job = held.backlog(stage)
    link("hold all both")
    wait_until(lambda: stage.daemon.status()["hold"]["paused"], what="the pause")
    job.ack()
    wait_until(lambda: stage.daemon.status()["intake"]["acked"] == 1, what="the ack in the daemon")
    equal(stage.held(), JOBS, "jobs that have not started")
    return link, worker


@proxied()
def no_held_job_starts_while_the_link_is_cut(stage):
    link, worker = _cut(stage)
    link("resume all both")
    equal(sorted(worker.work(JOBS)), ALL, "the jobs after the cut")
    stage.expect_empty()


@proxied(CLASSIC)
def a_connected_worker_does_not_keep_a_cut_off_daemon_ready(stage):
    link = stage.enter_context(Proxy(harness.amqp_port()))
    stage.declare()
    stage.start({"mode": "shadow", "amqp.heartbeat": "2s"}, uri=link.uri())
    stage.busy_worker()
    link("hold all both")
    try:
        wait_until(lambda: stage.daemon.status()["links"]["consume"]["losses"], what="the missed heartbeats")
        equal(stage.daemon.status()["hold"]["passed_workers"], 1, "connected workers")
        equal(stage.daemon.http("/readyz")[0], 503, "the status of /readyz")
    finally:
        link("resume all both")
    stage.wait_readyz(200)


@proxied(CLASSIC)
def a_long_cut_makes_the_daemon_unready_and_copies_no_job(stage):
    link, worker = _cut(stage)
    stage.wait_readyz(503, "does not answer")
    held.wait_state(stage, "leaving", "stall")
    equal((stage.held(), stage.daemon.status()["intake"]["republishing"]), (JOBS, 0), "held jobs, and copies")
    link("resume all both")
    stage.wait_readyz(200)
    equal(sorted(worker.work(JOBS)), ALL, "the jobs after the cut")
    stage.expect_empty()


@proxied(QUORUM)
def after_a_crash_the_daemon_takes_only_what_its_workers_can_start(stage):
    stage.declare({"x-delivery-limit": 3})
    stage.start()
    held.backlog(stage)
    stage.daemon.kill()
    wait_until(lambda: stage.ready() == JOBS + 1, what="the returned jobs")
    stage.daemon.start()
    worker = stage.worker()
    ran = []
    for _ in range(JOBS + 1):
        job = worker.take()
        assert stage.daemon.status()["intake"]["held"] <= 1, stage.daemon.status()["intake"]
        ran.append(job.ack())
    equal(sorted(ran), sorted(["first", *ALL]), "the jobs")
    held.expect_ordering(stage, worker)
    stage.expect_empty()


harness.main(globals())
