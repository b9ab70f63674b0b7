"""The intake comes and goes as the application decides, and Harbinger steps aside for the rules that it cannot keep."""
import signal

from stage import CLASSIC, QUORUM, everywhere, harness, proxied, refusal
from harness import equal, wait_until

NO_INTAKE = "the intake queue does not exist"


def _expect_cancel_at_delete(stage, uri):
    stage.declare()
    stage.start()
    worker, _ = stage.busy_worker()
    stage.publish(["doomed"] * 5)
    stage.wait_held(5)
    stage.channel(uri).queue_delete(stage.intake)
    worker.wait_cancelled()
    equal(refusal(stage.worker)[0], 404, "the reply code for a new worker")
    if stage.daemon:
        stage.wait_readyz(503, NO_INTAKE, of_queue=True)
    stage.declare()
    stage.publish(["new"])
    equal(stage.worker().work(1), ["new"], "the first job of the new queue")
    stage.expect_empty()
    if stage.daemon:
        stage.wait_readyz(200, of_queue=True)


@everywhere()
def deleting_the_queue_at_rabbitmq_cancels_its_workers_and_ends_its_jobs(stage):
    _expect_cancel_at_delete(stage, harness.AMQP)


@proxied()
def deleting_the_queue_at_the_proxy_cancels_its_workers_and_ends_its_jobs(stage):
    _expect_cancel_at_delete(stage, None)


@proxied(CLASSIC)
def a_deletion_that_the_daemon_learns_from_a_refusal_cancels_its_workers(stage):
    """A basic.consume that crosses a deletion gets a 404 before any basic.cancel. Deleting only the queue's record makes that
    order certain, and a backlog makes the daemon add a consumer."""
    stage.declare()
    stage.start()
    worker, _ = stage.busy_worker()
    stage.daemon.signal(signal.SIGSTOP)
    stage.publish(range(200))
    process = harness.evaluate(f"""
        Name = rabbit_misc:r(<<"/">>, queue, <<"{stage.intake}">>), {{ok, Q}} = rabbit_amqqueue:lookup(Name),
        [catch rabbit_amqqueue:internal_delete(ByVersion, <<"test">>) || ByVersion <- [Q, Name]],
        pid_to_list(amqqueue:get_pid(Q)).""")
    stage.callback(harness.evaluate, f"gen_server2:cast(list_to_pid({process}), delete_immediately).")
    stage.daemon.signal(signal.SIGCONT)
    worker.wait_cancelled()
    stage.wait_readyz(503, NO_INTAKE, of_queue=True)
    worker.channel.basic_qos(prefetch_count=2)  # fails on a closed channel


@proxied()
def the_application_declares_the_queue(stage):
    stage.start(wait=False)
    stage.daemon.wait_log("event=intake.missing")
    stage.wait_readyz(503, NO_INTAKE, of_queue=True)
    stage.declare({"x-max-length": 1000}, stage.channel())
    worker, job = stage.busy_worker()  # it may start at RabbitMQ, before the daemon has found the queue
    stage.wait_readyz(200, of_queue=True)
    wait_until(lambda: not stage.daemon.status()["intake"]["passed_through"], what="the end of the passing")
    job.ack()

    def is_served_by_harbinger():
        stage.publish(["job"])
        worker.work(1)
        return stage.daemon.status()["broker"]["proxy"]["delivered"] > 0
    wait_until(is_served_by_harbinger, what="a job through Harbinger")
    stage.expect_empty()


@proxied(CLASSIC)
def a_learned_consumer_timeout_ends_with_a_queue_that_is_replaced_while_the_intake_sleeps(stage):
    if harness.rabbitmq_version() >= (4, 3):
        raise harness.Skip("a classic queue has no consumer timeout")
    stage.declare()
    with harness.delivery_timeout(1):
        stage.start({"intake.idle_after": "1s"})
        stuck = stage.worker()
        stage.daemon.wait_log("event=queue.holds")
        stage.publish(["slow"])
        wait_until(lambda: (stuck.poll(), stuck.channel.is_closed)[1], what="the end of the stuck consumer")
    wait_until(lambda: stage.daemon.status()["hold"]["state"] == "passing", what="the intake's sleep")
    stage.direct.queue_delete(stage.intake)
    stage.declare()
    worker = stage.worker()
    wait_until(lambda: stage.daemon.status()["hold"]["state"] == "holding", what="holding")
    stage.publish(["slow"])
    job = worker.take()
    worker.channel.connection.sleep(2.5)
    assert worker.channel.is_open, "the old queue's timeout has closed the channel"
    job.ack()
    stage.expect_empty()


def _expect_aside(stage, reason):
    if stage.plain:
        return
    stage.daemon.wait_log("event=queue.stepped_aside")
    warnings = [line for line in stage.daemon.log().splitlines() if "event=queue.stepped_aside" in line]
    assert len(warnings) == 1 and reason in warnings[0], warnings
    status = stage.daemon.status()["intake"]
    assert reason in status["stepped_aside"] and status["passed_through"] and status["received"] == 0, status
    stage.wait_readyz(200, of_queue=True)


@everywhere()
def a_single_active_consumer_gets_all_jobs_in_order(stage):
    stage.declare({"x-single-active-consumer": True})
    stage.start()
    active, standby = stage.worker(), stage.worker()
    stage.publish(range(10))
    equal(active.work(10), [str(number) for number in range(10)], "the active worker's jobs")
    stage.expect_empty()
    equal(standby.poll(), [], "the other worker's jobs")
    active.close()
    stage.publish(["next"])
    equal(standby.work(1), ["next"], "the job after the takeover")
    _expect_aside(stage, "single active consumer")


@everywhere(CLASSIC)
def an_auto_delete_queue_ends_with_its_last_worker(stage):
    stage.declare(auto_delete=True)
    stage.start()
    first, last = stage.worker(), stage.worker()
    first.close()
    stage.publish(range(10))
    last.work(10)
    _expect_aside(stage, "auto-delete")
    last.close()

    def is_gone():
        return harness.evaluate(f'rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"{stage.intake}">>)) '
                                "=:= {error, not_found}.") == "true"
    wait_until(is_gone, what="the end of the queue")


@everywhere(QUORUM)
def a_small_delivery_limit_is_left_to_rabbitmq(stage):
    stage.declare({"x-delivery-limit": 1})
    stage.start()
    worker = stage.worker()
    stage.publish(["poison"])
    for _ in range(2):
        worker.take().requeue()
    equal(stage.dead_letters(1), {"poison": "delivery_limit"}, "dead letters")
    _expect_aside(stage, "delivery limit is below 3")


harness.main(globals())
