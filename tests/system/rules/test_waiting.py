"""The rules for waiting jobs also cover those that wait in Harbinger: TTL, length limits, priorities and purges."""
import time

from stage import CLASSIC, QUORUM, everywhere, harness, proxied, refusal
from harness import equal, wait_until

STALE = [f"stale{number}" for number in range(10)]


def _expect_expiry(stage, **properties):
    worker, job = stage.busy_worker()
    stage.publish(STALE, **properties)
    equal(stage.dead_letters(len(STALE)), dict.fromkeys(STALE, "expired"), "dead letters")
    job.ack()
    stage.expect_empty()
    equal(worker.poll(), [], "deliveries")


@everywhere()
def the_queues_ttl_dead_letters_waiting_jobs_as_expired(stage):
    stage.declare({"x-message-ttl": 1000})
    stage.start()
    _expect_expiry(stage)


@everywhere()
def a_jobs_expiration_dead_letters_it_as_expired(stage):
    stage.declare()
    stage.start()
    _expect_expiry(stage, expiration="1000")


@proxied()
def a_backlog_from_before_the_start_is_left_to_rabbitmq_which_knows_its_age(stage):
    stage.declare({"x-message-ttl": 3600_000})
    stage.publish(STALE)
    stage.start()
    worker = stage.worker()
    job = worker.take()
    wait_until(lambda: stage.daemon.status()["hold"]["obstacle"] == "old_backlog" and stage.ready() == len(STALE) - 1,
               what=stage.daemon.log)
    equal(stage.daemon.status()["problems"], [], "problems")
    equal([job.ack(), *worker.work(len(STALE) - 1)], STALE)
    stage.daemon.wait_serving()


@proxied()
def jobs_with_an_expiration_that_have_waited_for_a_worker_are_left_to_rabbitmq(stage):
    stage.declare()
    stage.start({"intake.idle_after": "1s"})
    worker = stage.worker()
    stage.publish(["brief"], expiration="60000")
    worker.take().ack()
    worker.close()
    wait_until(lambda: stage.daemon.status()["hold"]["obstacle"] == "idle"
               and stage.daemon.status()["hold"]["state"] == "passing", what=stage.daemon.log)
    stage.publish(STALE, expiration="3600000")
    time.sleep(4)  # The backlog must be older than a twentieth of the first job's life.
    worker = stage.worker()
    job = worker.take()
    wait_until(lambda: stage.daemon.status()["hold"]["obstacle"] == "old_backlog" and stage.ready() == len(STALE) - 1,
               what=stage.daemon.log)
    equal([job.ack(), *worker.work(len(STALE) - 1)], STALE)
    stage.daemon.wait_serving()


@everywhere()
def a_job_does_not_expire_at_its_worker(stage):
    stage.declare({"x-message-ttl": 500})
    stage.start()
    _, job = stage.busy_worker()
    stage.publish(["later"])
    equal(stage.dead_letters(1), {"later": "expired"}, "dead letters")
    job.ack()
    stage.expect_empty()
    equal(stage.ready(stage.dead), 0, "further dead letters")


def _expect_bound(stage, limit):
    """Harbinger may hold as much again. A quorum queue accepts a little more than its limit."""
    worker, job = stage.busy_worker()
    accepted = stage.publish(f"{number:010}" for number in range(10 * limit))
    assert limit <= accepted <= (1 if stage.plain else 2) * limit + 3, f"{accepted} jobs were accepted"
    job.ack()
    equal(len(set(worker.work(accepted))), accepted, "jobs that ran")
    stage.expect_empty()


@everywhere()
def a_length_limit_refuses_publishes(stage):
    stage.declare({"x-max-length": 10, "x-overflow": "reject-publish"})
    stage.start()
    _expect_bound(stage, 10)


@everywhere()
def a_limit_in_bytes_refuses_publishes(stage):
    """From RabbitMQ 4.3 on, a quorum queue also counts a job's properties, which take two bytes if there are none."""
    job_bytes = 12 if stage.kind == QUORUM and harness.rabbitmq_version() >= (4, 3) else 10
    stage.declare({"x-max-length-bytes": 10 * job_bytes, "x-overflow": "reject-publish"})
    stage.start()
    _expect_bound(stage, 10)


@everywhere()
def a_length_limit_drops_the_head(stage):
    stage.declare({"x-max-length": 10})
    stage.start()
    stage.busy_worker()
    stage.publish(range(60))
    equal(set(stage.dead_letters(50 if stage.plain else 40).values()), {"maxlen"}, "reasons")


def _expect_priorities(stage, settings=None):
    stage.declare({"x-max-priority": 5})
    stage.start(settings)
    worker, job = stage.busy_worker()
    stage.publish(["low"] * 10)
    stage.publish(["middle"], priority=2)
    stage.publish(["urgent"], priority=5)
    stage.wait_held(12)
    job.ack()
    equal(worker.work(3), ["urgent", "middle", "low"], "the order")


@everywhere(CLASSIC)
def a_higher_priority_goes_first(stage):
    _expect_priorities(stage)


@proxied(CLASSIC)
def a_higher_priority_goes_first_in_shadow_mode(stage):
    _expect_priorities(stage, {"mode": "shadow", "intake.hold": "always"})


@everywhere(QUORUM)
def a_high_priority_goes_first_on_a_quorum_queue(stage):
    """RabbitMQ 4.0 to 4.2 serve two high jobs for each normal one, so one normal job may come first."""
    if harness.rabbitmq_major() < 4:
        raise harness.Skip("quorum queues have priorities from RabbitMQ 4.0 on")
    stage.declare()
    stage.start()
    worker, job = stage.busy_worker()
    stage.publish(["low"] * 10)
    stage.publish(["urgent"], priority=9)
    stage.wait_held(11)
    job.ack()
    assert "urgent" in worker.work(2), "the urgent job was not among the first two"


@everywhere()
def depth_and_purge_cover_all_waiting_jobs(stage):
    stage.declare()
    stage.start()
    worker, job = stage.busy_worker()
    stage.publish(range(20))
    stage.wait_held(20)
    operator = stage.channel()

    def counts():
        answer = operator.queue_declare(stage.intake, passive=True).method
        return answer.message_count, answer.consumer_count
    wait_until(lambda: counts() == (20, 1), what=lambda: f"20 jobs and one consumer, not {counts()}")
    equal(operator.queue_purge(stage.intake).method.message_count, 20, "purged jobs")
    stage.publish(["after"])
    job.ack()
    equal(worker.work(1), ["after"], "the next job")
    stage.expect_empty()
    equal(stage.ready(stage.dead), 0, "dead letters")


@everywhere(CLASSIC)
def a_queue_with_waiting_jobs_is_not_empty(stage):
    stage.declare()
    stage.start()
    worker, job = stage.busy_worker()
    stage.publish(["waiting"])
    stage.wait_held(1)
    equal(refusal(lambda: stage.channel().queue_delete(stage.intake, if_empty=True))[0], 406, "the reply code")
    job.ack()
    equal(worker.work(1), ["waiting"], "the next job")


harness.main(globals())
