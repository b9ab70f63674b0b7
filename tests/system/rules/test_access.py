"""A worker that names the intake is served exactly when RabbitMQ would serve it, and /readyz fails when workers cannot be."""
import os
import pathlib

import pika

from stage import CLASSIC, everywhere, harness, proxied, refusal
import proxy
from harness import equal, wait_until


def _expect_served_by_harbinger(stage, count):
    if stage.daemon:
        equal(stage.daemon.status()["broker"]["proxy"]["delivered"], count, "jobs that Harbinger delivered")


@everywhere()
def read_permission_on_the_intake_is_enough(stage):
    stage.declare()
    stage.start()
    uri = stage.user("reader", read=stage.intake)
    worker = stage.worker(uri=uri)
    stage.publish(["consumed"])
    equal(worker.work(1), ["consumed"], "the consumer's job")
    worker.close()
    stage.publish(["fetched"])
    channel = stage.channel(uri)
    equal(wait_until(lambda: channel.basic_get(stage.intake, auto_ack=True)[2], what="basic.get-ok"), b"fetched", "the body")
    stage.expect_empty()
    _expect_served_by_harbinger(stage, 2)


@proxied()
def a_worker_without_read_permission_gets_rabbitmqs_refusal(stage):
    """Read permission on work.queue does not help a worker that names the intake."""
    stage.declare()
    stage.start()
    worker, job = stage.busy_worker()
    stage.publish(["secret"])
    stage.wait_held(1)
    uri = stage.user("stranger", read=stage.work)
    at_rabbitmq = harness.AMQP.replace("guest:guest", "stranger:secret")
    for request in (lambda at: stage.worker(uri=at)), (lambda at: stage.channel(at).basic_get(stage.intake)):
        answer = refusal(lambda: request(uri))
        equal(answer, refusal(lambda: request(at_rabbitmq)), "the refusal")
        equal(answer[0], 403, "the reply code")
    job.ack()
    job = worker.take()
    equal((job.body, job.redelivered), ("secret", False), "the job and its flag")


@everywhere(CLASSIC)
def a_revoked_permission_stops_new_consumers_on_an_open_connection(stage):
    stage.declare()
    stage.start()
    worker = stage.worker(uri=stage.user("reader", read=stage.intake))
    stage.allow("reader", read="nothing")
    channel = worker.channel.connection.channel()
    equal(refusal(lambda: channel.basic_consume(stage.intake, print))[0], 403, "the reply code")


def _channels():
    return harness.evaluate("[pid_to_list(P) || P <- rabbit_channel:list_local()].")


def _wait_until_hibernating(others):
    """Waits for the channel that is not among the others. It forgets its permissions then."""
    question = (f"[process_info(P, [current_function, current_stacktrace]) || P <- rabbit_channel:list_local(), "
                f"not lists:member(pid_to_list(P), {others})].")
    wait_until(lambda: "hibernate" in harness.evaluate(question), what=lambda: f"an idle channel: {harness.evaluate(question)}")


@everywhere(CLASSIC)
def a_running_consumer_outlasts_its_permission_but_not_its_user(stage):
    stage.declare()
    stage.start()
    harness.ctl("add_user", "leaver", "secret")
    stage.allow("leaver", read=stage.intake)
    worker = stage.worker(uri=stage.uri.replace("guest:guest", "leaver:secret"))
    stage.allow("leaver", read="nothing")
    stage.publish(["job"])
    equal(worker.work(1), ["job"], "the job")
    harness.ctl("delete_user", "leaver")
    try:
        worker.take()
        raise AssertionError("the worker is still connected")
    except pika.exceptions.ConnectionClosedByBroker as closed:
        equal(closed.reply_code, 320, "the reply code")


@everywhere(CLASSIC)
def a_revoked_permission_stops_basic_get_once_the_channel_has_been_idle(stage):
    stage.declare()
    stage.start()
    stage.busy_worker()
    stage.publish(["allowed", "secret"])
    stage.wait_held(2)
    others = _channels()
    channel = stage.channel(stage.user("reader", read=stage.intake))
    equal(channel.basic_get(stage.intake, auto_ack=True)[2], b"allowed", "the body")
    stage.allow("reader", read="nothing")
    _wait_until_hibernating(others)
    equal(refusal(lambda: channel.basic_get(stage.intake))[0], 403, "the reply code")


@everywhere()
def a_worker_needs_no_second_channel_and_causes_no_error(stage):
    stage.declare()
    stage.start()
    stage.busy_worker()
    stage.publish(["job"])
    stage.wait_held(1)
    uri = stage.user("thrifty", read=stage.intake)
    harness.ctl("set_user_limits", "thrifty", '{"max-channels": 1}')
    equal(stage.worker(uri=uri).work(1), ["job"], "the job")
    logs = pathlib.Path(os.environ["HARBINGER_TEST_NODE_DIR"]).glob("log/*.log")
    lines = [line for log in logs for line in log.read_text(errors="replace").splitlines()]
    equal([line for line in lines if "[error]" in line and "thrifty" in line], [], "errors")


@everywhere(CLASSIC)
def a_producer_cannot_choose_the_route_that_a_worker_sees(stage):
    stage.declare()
    stage.start()
    stage.busy_worker()
    stage.publish(["job"], headers={
        "x-harbinger-copy": 1, "x-harbinger-copy-exchange": "billing", "x-harbinger-copy-routing-key": "refund"})
    stage.wait_held(1)
    method = next(stage.channel().consume(stage.intake, inactivity_timeout=30))[0]
    equal((method.exchange, method.routing_key), ("", stage.intake), "the route")


@proxied()
def a_worker_of_the_intake_does_not_need_the_work_queue(stage):
    stage.declare()
    stage.start({"amqp.topology": "off"})
    worker = stage.worker()
    stage.publish(["job"])
    equal(worker.work(1), ["job"], "the job")
    _expect_served_by_harbinger(stage, 1)


@proxied(CLASSIC)
def the_work_queue_is_no_way_to_the_intakes_jobs(stage):
    stage.declare()
    stage.start()
    equal(refusal(lambda: stage.worker(queue=stage.work))[0], 404, "the reply code while the queue does not exist")
    stage.direct.queue_declare(stage.work, durable=True)
    outsider = stage.worker(prefetch=10, queue=stage.work)
    worker, job = stage.busy_worker()
    stage.publish(["secret"])
    stage.wait_held(1)
    stage.direct.basic_publish("", stage.work, "its own")
    equal(outsider.work(1), ["its own"], "the job from work.queue")
    job.ack()
    equal(worker.work(1), ["secret"], "the job from the intake")
    stage.wait_readyz(200)


@proxied(CLASSIC)
def readyz_fails_while_the_proxy_cannot_reach_its_upstream(stage):
    stage.declare()
    with proxy.Proxy(harness.amqp_port()) as path:
        stage.start({"proxy.upstream": f"127.0.0.1:{path.port}"})
        stage.wait_readyz(200)
    stage.wait_readyz(503, "the proxy cannot reach RabbitMQ")


harness.main(globals())
