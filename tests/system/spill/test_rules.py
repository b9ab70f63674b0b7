"""The rules of the intake hold for its spilled jobs."""
import deep
from deep import CLASSIC, WINDOW, equal, everywhere, flood, harness, numbers, proxied, spill, wait_until

DEPTH = 300


def _reject_all(worker, count):
    for _ in range(count):
        job = worker.take()
        job.channel.basic_reject(job.tag, requeue=False)


@everywhere()
def a_rejected_job_is_dead_lettered_by_the_intake_with_its_routing_key(stage):
    """The dead-letter exchange comes from a policy, which Harbinger cannot see."""
    exchange, dead_exchange = f"{stage.intake}.in", f"{stage.intake}.dlx"
    stage.direct.queue_declare(stage.intake, durable=True, arguments={"x-queue-type": stage.kind})
    for name, queue in ((exchange, stage.intake), (dead_exchange, stage.dead)):
        stage.direct.exchange_declare(name, "direct", auto_delete=True)
        stage.direct.queue_bind(queue, name, "report")
    stage.set_policy({"dead-letter-exchange": dead_exchange})
    deep.start(stage)
    worker, job = stage.busy_worker()
    flood(stage, range(DEPTH), exchange, "report", type="long")
    deep.wait_spilled(stage, DEPTH - 2 * WINDOW)
    job.ack()
    _reject_all(worker, DEPTH)
    wait_until(lambda: stage.ready(stage.dead) == DEPTH, what=lambda: f"all dead letters, not {stage.ready(stage.dead)}")
    deaths = {body.decode(): [(death["queue"], death["reason"], death["routing-keys"]) for death in properties.headers["x-death"]]
              for _, properties, body in harness.get_all(stage.direct, stage.dead)}
    equal(deaths, dict.fromkeys(numbers(DEPTH), [(stage.intake, "rejected", ["report"])]), "x-death")
    deep.expect_empty(stage)


@everywhere(CLASSIC)
def a_job_that_comes_back_from_a_retry_loop_runs_again(stage):
    delay = f"{stage.intake}.delay"
    stage.callback(harness.delete_queues, delay)
    stage.direct.queue_declare(delay, durable=True, arguments={
        "x-message-ttl": 1, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": stage.intake})
    stage.declare({"x-dead-letter-routing-key": delay})
    deep.start(stage)
    worker, job = deep.backlog(stage, DEPTH)
    job.ack()
    rounds = {number: [] for number in numbers(DEPTH)}
    for _ in range(3 * DEPTH):
        job = worker.take()
        rejections = sum(death["count"] for death in job.headers.get("x-death", []) if death["reason"] == "rejected")
        rounds[job.body].append(rejections)
        if rejections < 2:
            job.channel.basic_reject(job.tag, requeue=False)
        else:
            job.ack()
    equal(rounds, dict.fromkeys(numbers(DEPTH), [0, 1, 2]), "the rejections that each delivery showed")
    deep.expect_empty(stage)


def _expect_expiry(stage, arguments, **properties):
    stage.declare(arguments)
    deep.start(stage)
    worker, job = stage.busy_worker()
    flood(stage, range(DEPTH), type="long", **properties)
    equal(stage.dead_letters(DEPTH), dict.fromkeys(numbers(DEPTH), "expired"), "the dead letters")
    job.ack()
    deep.expect_empty(stage)
    equal(worker.poll(), [], "jobs at the worker")
    if stage.daemon and not spill(stage)["published"]:
        raise harness.Skip("the machine is so slow that the jobs expired before one was spilled")


@everywhere()
def the_ttl_of_the_queue_expires_spilled_jobs(stage):
    _expect_expiry(stage, {"x-message-ttl": 4000})


@everywhere(CLASSIC)
def a_spilled_job_expires_by_its_own_expiration(stage):
    _expect_expiry(stage, None, expiration="4000")


@everywhere()
def the_depth_counts_spilled_jobs_and_a_purge_drops_them(stage):
    stage.declare()
    deep.start(stage)
    worker, job = deep.backlog(stage, DEPTH)
    channel = stage.channel()
    wait_until(lambda: harness.ready_count(channel, stage.intake) == DEPTH, what="the whole depth")
    equal(channel.queue_purge(stage.intake).method.message_count, DEPTH, "purged jobs")
    flood(stage, [f"new {n}" for n in range(DEPTH)], type="long")
    job.ack()
    equal(sorted(worker.work(DEPTH)), sorted(f"new {n}" for n in range(DEPTH)), "the jobs after the purge")
    deep.expect_empty(stage)


def _expect_end_at_delete(stage, uri):
    stage.declare()
    deep.start(stage)
    worker, _ = deep.backlog(stage, DEPTH)
    stage.channel(uri).queue_delete(stage.intake)
    worker.wait_cancelled()
    stage.daemon.wait_log("event=intake.missing")
    stage.declare()
    stage.wait_readyz(200)
    stage.publish(["new"])
    equal(stage.worker().work(1), ["new"], "the first job of the new queue")
    deep.expect_empty(stage)


@proxied()
def deleting_the_queue_at_rabbitmq_ends_its_spilled_jobs(stage):
    _expect_end_at_delete(stage, harness.AMQP)


@proxied(CLASSIC)
def deleting_the_queue_at_the_proxy_ends_its_spilled_jobs(stage):
    _expect_end_at_delete(stage, None)


@proxied()
def spilled_jobs_count_against_the_length_limit(stage):
    stage.declare({"x-max-length": DEPTH, "x-overflow": "reject-publish"})
    deep.start(stage)
    worker, job = stage.busy_worker()
    accepted = stage.publish(range(4 * DEPTH), type="long")
    stage.daemon.wait_log("event=spill.paused")
    assert spill(stage)["published"] > 0, "nothing was spilled"
    assert accepted <= 2 * DEPTH + 10, f"RabbitMQ accepted {accepted} jobs"
    job.ack()
    equal(len(set(worker.work(accepted))), accepted, "the jobs that ran")


@proxied(CLASSIC)
def unconfirmed_copies_count_against_the_length_limit_too(stage):
    """The spill queue stops confirming just before the limit is reached."""
    stage.declare({"x-max-length": DEPTH, "x-overflow": "reject-publish"})
    deep.start(stage)
    stage.busy_worker()
    accepted = stage.publish(range(WINDOW + DEPTH // 3), type="long")

    def is_near_limit():
        nonlocal accepted
        accepted += stage.publish(range(2), type="long")
        return spill(stage)["published"] >= DEPTH // 2 + 5
    harness.wait_until(is_near_limit, what="a spill queue that is nearly at the limit")
    lane = f"harbinger.spill.{stage.intake}.33s"
    harness.suspend_queue(lane, "suspend")
    try:
        accepted += stage.publish(range(DEPTH // 2), type="long")
    finally:
        harness.suspend_queue(lane, "resume")
    accepted += stage.publish(range(DEPTH), type="long")
    assert accepted <= 2 * DEPTH + 10, f"RabbitMQ accepted {accepted} jobs"


@proxied(CLASSIC)
def an_urgent_job_is_never_spilled(stage):
    stage.declare({"x-max-priority": 5})
    deep.start(stage)
    worker, job = deep.backlog(stage, DEPTH)
    held = stage.held()
    stage.publish(["urgent"], type="long", priority=3)
    stage.wait_held(held + 1)
    job.ack()
    equal(worker.work(1), ["urgent"], "the next job")


@proxied(CLASSIC)
def shadow_mode_spills_nothing(stage):
    stage.declare()
    deep.start(stage, {"mode": "shadow", "intake.hold": "always"})
    worker, job = stage.busy_worker()
    flood(stage, range(DEPTH), type="long")
    stage.wait_held(WINDOW - 1)
    job.ack()
    equal(worker.work(DEPTH), numbers(DEPTH), "the order")
    equal(spill(stage)["published"], 0, "spilled jobs")


@proxied(CLASSIC)
def a_spill_queue_that_refuses_jobs_loses_none_and_gets_them_later(stage):
    stage.declare()
    stage.callback(harness.ctl, "clear_policy", "bound")
    harness.ctl("set_policy", "bound", f"^harbinger.spill.{stage.intake}", '{"max-length": 30}')
    deep.start(stage)
    worker, job = stage.busy_worker()
    flood(stage, range(DEPTH), type="long")
    stage.daemon.wait_log("event=spill.paused")
    harness.ctl("set_policy", "bound", "^none$", '{"max-length": 30}')
    deep.wait_spilled(stage, DEPTH - 2 * WINDOW)
    job.ack()
    equal(sorted(worker.work(DEPTH), key=int), numbers(DEPTH), "the jobs")
    deep.expect_empty(stage)


harness.main(globals())
