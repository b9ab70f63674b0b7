"""What becomes of a job that its worker does not finish: delivery counts and limits, outages, timeouts and transactions."""
import collections
import re

import pika
from stage import CLASSIC, QUORUM, Job, everywhere, harness, proxied
from harness import equal, wait_until


@everywhere(QUORUM)
def the_delivery_count_counts_the_workers_returns(stage):
    stage.declare({"x-delivery-limit": 10})
    stage.start()
    worker = stage.worker()
    stage.publish(["job"])
    for count in range(5):
        job = worker.take()
        equal((job.headers.get("x-delivery-count", 0), job.redelivered), (count, count > 0), "the count and the flag")
        job.requeue()
    worker.take().ack()
    stage.expect_empty()


@proxied(QUORUM)
def a_job_that_no_worker_has_had_shows_no_deliveries(stage):
    stage.declare({"x-delivery-limit": 10})
    stage.start({"intake.idle_after": "100ms"})
    worker, job = stage.busy_worker()
    stage.publish(["untried"])
    stage.wait_held(1)
    worker.channel.basic_cancel(worker.channel.consumer_tags[0])
    job.ack()
    wait_until(lambda: stage.ready() == 1, what="the job back in RabbitMQ")
    job = stage.worker().take()
    equal((job.body, job.headers.get("x-delivery-count", 0)), ("untried", 0), "the job and its count")


@everywhere(QUORUM)
def the_delivery_limit_dead_letters_a_poison_job(stage):
    stage.declare({"x-delivery-limit": 4})
    stage.start()
    worker = stage.worker()
    stage.publish(["poison"])
    for _ in range(5):
        worker.take().requeue()
    equal(stage.dead_letters(1), {"poison": "delivery_limit"}, "dead letters")
    stage.expect_empty()
    equal(worker.poll(), [], "further deliveries")


@proxied(QUORUM)
def a_failed_job_goes_back_when_the_workers_have_left_and_keeps_its_count(stage):
    def get():
        return Job(channel, *wait_until(lambda: (got := channel.basic_get(stage.intake))[0] and got, what="a job"))

    stage.declare({"x-delivery-limit": 4})
    stage.start({"intake.idle_after": "100ms"})
    stage.publish(["failing"])
    channel = stage.channel()
    get().requeue()
    wait_until(lambda: stage.daemon.status()["hold"]["state"] == "passing" and stage.ready() == 1,
               what="the job ready in RabbitMQ, where an autoscaler sees it")
    stage.publish(["new"])
    counts = {job.ack(): job.headers.get("x-delivery-count", 0) for job in (get(), get())}
    equal(counts, {"failing": 1, "new": 0}, "the jobs' counts")
    stage.expect_empty()


@proxied(QUORUM)
def max_attempts_overrides_the_delivery_limit(stage):
    stage.declare({"x-delivery-limit": 10})
    stage.start({"broker.max_attempts": 2})
    worker = stage.worker()
    stage.publish(["poison"])
    for _ in range(2):
        worker.take().requeue()
    wait_until(lambda: stage.ready(stage.parked) == 1, what="a parked job")
    equal(stage.ready(stage.dead), 0, "dead letters")


@everywhere()
def all_jobs_run_after_an_outage_of_the_workers(stage):
    stage.declare({"x-delivery-limit": 1000} if stage.kind == QUORUM else None)
    stage.start()
    worker = stage.worker()
    stage.publish(range(10))
    stage.wait_held(9)
    for _ in range(50):
        worker.take().requeue()
    equal(sorted(map(int, worker.work(10))), list(range(10)), "the jobs that ran")
    stage.expect_empty()


@everywhere(CLASSIC)
def a_job_that_fails_among_healthy_ones_runs_until_it_succeeds(stage):
    stage.declare()
    stage.start()
    worker = stage.worker()
    stage.channel().basic_publish("", stage.intake, "failing", pika.BasicProperties(type="invoice"))
    for number in range(12):
        job = worker.take()
        equal((job.body, job.redelivered), ("failing", number > 0), "the job and its flag")
        stage.publish([number])
        other = stage.worker()
        equal(other.take().ack(), str(number), "the healthy job")
        other.close()
        job.requeue()
    equal(worker.take().ack(), "failing")
    stage.expect_empty()
    if stage.daemon:
        warning, = re.findall(r"level=warning event=job.keeps_returning .*", stage.daemon.log())
        assert "invoice" in warning and "returns=5" in warning and "broker.max_attempts" in warning, warning


@everywhere(QUORUM)
def a_job_that_ends_its_workers_gets_the_deliveries_that_the_limit_allows(stage):
    """Between two workers, the intake goes to sleep, which must not cost the job a second delivery."""
    stage.declare({"x-delivery-limit": 4})
    stage.start({"intake.idle_after": "100ms"})
    stage.publish(["poison"])
    for count in range(5):
        wait_until(lambda: stage.ready() == 1 and (not stage.daemon or stage.daemon.status()["intake"]["held"] == 0),
                   what="the job in RabbitMQ")
        worker = stage.worker()
        equal(worker.take().headers.get("x-delivery-count", 0), count, "the count")
        worker.close()
    equal(stage.dead_letters(1), {"poison": "delivery_limit"}, "dead letters")
    stage.expect_empty()


@proxied(CLASSIC)
def broker_ttl_parks_a_job_that_keeps_coming_back(stage):
    stage.declare()
    stage.start({"broker.ttl": "300ms"})
    worker = stage.worker()
    stage.publish(["poison"])
    wait_until(lambda: worker.poll() and worker.take().requeue() or stage.ready(stage.parked) == 1, what="a parked job")


@proxied()
def a_parked_job_names_its_kind_and_is_as_durable_as_in_the_intake(stage):
    stage.declare()
    stage.direct.queue_declare(stage.parked, durable=True)
    stage.start({"broker.max_attempts": 1})
    stage.channel().basic_publish("", stage.intake, "poison", pika.BasicProperties(type="invoice"))
    stage.worker().take().requeue()
    wait_until(lambda: stage.ready(stage.parked) == 1, what="a parked job")
    properties = stage.channel().basic_get(stage.parked, auto_ack=True)[1]
    equal(properties.delivery_mode, None if stage.kind == CLASSIC else 2, "the delivery mode")
    key = properties.headers["x-harbinger-key"]
    assert key.endswith("/invoice"), key
    stage.daemon.wait_log(f"key={key} reason=")


@proxied()
def only_the_job_that_overruns_the_consumer_timeout_runs_again(stage):
    """The other worker runs one job after the other until it gets the overrun one."""
    if stage.kind != QUORUM and harness.rabbitmq_version() >= (4, 3):
        return  # only quorum queues have a consumer timeout
    timeout_s = 5
    stage.enter_context(harness.delivery_timeout(timeout_s))
    stage.declare()
    stage.start({"intake.delivery_timeout": f"{timeout_s}s"})
    stuck, _ = stage.busy_worker()
    healthy = stage.worker(prefetch=2)
    runs, published = collections.Counter(), 0

    def step():
        nonlocal published
        stage.publish([published])
        published += 1
        runs[healthy.take().ack()] += 1
        return runs["first"]
    wait_until(step, what="the overrun job at the other worker")
    runs.update(healthy.work(published + 1 - sum(runs.values())))
    stage.expect_empty()
    equal(runs, collections.Counter(["first", *map(str, range(published))]), "runs")
    equal(healthy.poll(), [], "further deliveries")
    wait_until(lambda: (stuck.poll(), stuck.channel.is_closed or stuck.cancelled)[1], what="the end of the stuck consumer")


def _transacted_worker(stage):
    stage.declare()
    stage.start()
    channel = stage.channel()
    channel.tx_select()
    stage.publish(["job"])
    return stage.worker(channel=channel)


@everywhere()
def a_commit_acks_the_job_and_publishes_its_result(stage):
    worker = _transacted_worker(stage)
    worker.take().ack()
    worker.channel.basic_publish("", stage.dead, "result")
    worker.channel.tx_commit()
    stage.expect_empty()
    wait_until(lambda: stage.ready(stage.dead) == 1, what="the result")


@everywhere()
def a_job_whose_ack_was_not_committed_runs_again(stage):
    worker = _transacted_worker(stage)
    job = worker.take()
    job.ack()
    worker.channel.tx_rollback()
    worker.channel.tx_commit()
    job.ack()
    worker.close()
    job = stage.worker().take()
    equal((job.ack(), job.redelivered), ("job", True), "the job and its flag")
    stage.expect_empty()


@everywhere()
def a_committed_reject_dead_letters_the_job(stage):
    worker = _transacted_worker(stage)
    worker.channel.basic_reject(worker.take().tag, requeue=False)
    worker.channel.tx_commit()
    equal(stage.dead_letters(1), {"job": "rejected"}, "dead letters")


harness.main(globals())
