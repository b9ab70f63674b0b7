"""When the daemon stops holding a queue, it leaves no mark on a job and no job behind."""
import signal

import held
from held import ALL, CLASSIC, JOBS, QUORUM, deep, equal, everywhere, harness, proxied, wait_state, wait_until

QUICKLY_IDLE = {"intake.idle_after": "100ms"}


def _at_rabbitmq(stage, count):
    """Takes all jobs from the intake as a consumer at RabbitMQ would. Returns {body: redelivered}."""
    wait_until(lambda: stage.ready() == count, what=lambda: f"{count} ready jobs, not {stage.ready()}")
    jobs = harness.get_all(stage.direct, stage.intake)
    equal(len(jobs), count, "jobs")
    return {body.decode(): method.redelivered for method, _, body in jobs}


@everywhere()
def only_the_job_that_a_worker_had_is_marked_after_the_workers_have_left(stage):
    stage.declare()
    stage.start(QUICKLY_IDLE)
    worker, _ = held.backlog(stage)
    worker.close()
    if stage.daemon:
        wait_state(stage, "passing", "idle")
        wait_until(lambda: stage.daemon.metrics()["harbinger_backlog_jobs"] == JOBS + 1, what="the backlog in the metric")
    worker = stage.worker(prefetch=0)
    jobs = [worker.take() for _ in range(JOBS + 1)]
    equal({job.body: job.redelivered for job in jobs}, {"first": True, **dict.fromkeys(ALL, False)}, "the marks")
    equal([job.headers for job in jobs if job.body == "0"], [{}], "the headers of a job")


@proxied()
def a_stop_marks_no_job(stage):
    stage.declare()
    stage.start()
    _, job = held.backlog(stage)
    stage.daemon.signal(signal.SIGTERM)
    equal(_at_rabbitmq(stage, JOBS), dict.fromkeys(ALL, False), "the marks")
    job.ack()
    equal(stage.daemon.process.wait(60), 0, "the exit code")
    equal(stage.ready(), 0, "jobs that came back at the exit")


@proxied(QUORUM)
def jobs_are_requeued_if_the_daemon_may_not_publish_copies(stage):
    """That refusal must not keep the daemon from holding the queue again."""
    harness.ctl("add_user", "mute", "secret")
    stage.callback(harness.ctl, "delete_user", "mute")
    harness.ctl("set_permissions", "-p", "/", "mute", ".*", r"^harbinger\.(reports|parked)", ".*")
    stage.declare()
    stage.start(QUICKLY_IDLE, uri=harness.AMQP.replace("guest:guest", "mute:secret"))
    worker, job = held.backlog(stage)
    worker.channel.basic_cancel(*worker.channel.consumer_tags)
    job.ack()
    worker.close()
    wait_state(stage, "passing", "idle")
    wait_until(lambda: stage.ready() == JOBS, what="all jobs in RabbitMQ")
    worker = stage.worker()
    for _ in range(JOBS):
        job = worker.take()
        assert job.redelivered
        job.ack()
    held.expect_ordering(stage, worker)
    equal(stage.daemon.status()["intake"]["limited"], "", "the reason for a limit")


@proxied()
def a_stop_restores_spilled_jobs(stage):
    stage.declare()
    deep.start(stage)
    _, job = deep.backlog(stage, 300)
    stage.daemon.signal(signal.SIGTERM)
    stage.daemon.wait_log("event=stopping")
    job.ack()
    equal(stage.daemon.process.wait(60), 0, "the exit code")
    equal(_at_rabbitmq(stage, 300), dict.fromkeys(deep.numbers(300), False), "the marks")
    equal(sum(map(stage.ready, deep.lanes(stage))), 0, "spilled jobs")


@proxied(CLASSIC)
def a_restarted_daemon_without_workers_restores_spilled_jobs(stage):
    stage.declare()
    deep.start(stage, QUICKLY_IDLE)
    deep.backlog(stage, 300)
    deep.crash(stage, 301)
    stage.daemon.settings["spill.enabled"] = "false"
    stage.daemon.start()
    equal(sorted(_at_rabbitmq(stage, 301)), sorted([*deep.numbers(300), "first"]), "the jobs")
    deep.expect_empty(stage)


@proxied(CLASSIC)
def an_idle_replica_that_cannot_hear_the_other_leaves_its_spilled_jobs_alone(stage):
    stage.declare()
    deep.start(stage, {"reports.share": "false"})
    deep.backlog(stage, 300)
    deep.wait_settled(stage, 301)
    holder = stage.daemon
    published = deep.spill(stage)["published"]
    stage.start({**deep.SETTINGS, **QUICKLY_IDLE, "reports.share": "false"})
    wait_until(lambda: deep.spill(stage)["jobs"] > 0 and stage.daemon.status()["uptime_s"] > 3, what="several counts")
    equal((deep.spill(stage)["received"], holder.status()["spill"]["published"]), (0, published), "jobs restored and spilled")


@proxied(CLASSIC)
def spilled_jobs_that_cannot_be_restored_run_when_the_workers_return(stage):
    stage.declare()
    deep.start(stage, QUICKLY_IDLE)
    worker, _ = deep.backlog(stage, 300)
    stage.callback(harness.evaluate, "rabbit_alarm:clear_alarm({resource_limit, disk, node()}), rabbit_alarm:get_alarms().")
    harness.evaluate("rabbit_alarm:set_alarm({{resource_limit, disk, node()}, []}), rabbit_alarm:get_alarms().")
    received = deep.spill(stage)["received"]
    worker.close()
    wait_until(lambda: deep.spill(stage)["received"] > received, what="the attempt to restore")
    equal(sorted(stage.worker().work(301)), sorted([*deep.numbers(300), "first"]), "the jobs")


harness.main(globals())
