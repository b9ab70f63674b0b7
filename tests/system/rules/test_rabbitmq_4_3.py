"""What the daemon does in the place of RabbitMQ 4.3. A relay makes the test's older node announce that version.

The expectations come from RabbitMQ's source, so these tests have no control.
"""
import socket
import time
import urllib.parse

from stage import QUORUM, Job, equal, harness, proxied, wait_until
from later_rabbit import LaterRabbit

LEAST_OVERRUN_S = 2  # the daemon takes no younger delivery for the cause of a cancel


def _start(stage, settings=None):
    port = urllib.parse.urlsplit(harness.AMQP).port
    relay = stage.enter_context(LaterRabbit(port, "4.3.5"))
    stage.start(settings, uri=harness.AMQP.replace(f":{port}", f":{relay.port}"))
    return relay


def _wait_state(stage, state):
    wait_until(lambda: stage.daemon.status()["hold"]["state"] == state, what=lambda: stage.daemon.status()["hold"])


def _busy_worker(stage):
    """Its job is old enough to explain a cancel."""
    worker = stage.worker()
    _wait_state(stage, "holding")
    stage.publish(["slow"])
    wait_until(worker.poll, what="a delivery")
    time.sleep(LEAST_OVERRUN_S)
    return worker


def _expect_handover(stage, channel, overrun, other):
    """Another worker gets the overrun job. The late ack of the first one is no error, and does not end that job."""
    again = other.take()
    equal((again.body, again.redelivered), (overrun.body, True))
    overrun.ack()
    channel.queue_declare(stage.intake, passive=True)
    again.requeue()
    equal(other.work(1), [overrun.body])
    stage.expect_empty()


@proxied(QUORUM)
def a_worker_that_overruns_its_own_timeout_is_cancelled(stage):
    stage.declare()
    _start(stage)
    channel, jobs, cancels = stage.channel(), [], []
    channel.add_on_cancel_callback(cancels.append)
    channel.basic_consume(stage.intake, lambda *delivery: jobs.append(Job(*delivery)), arguments={"x-consumer-timeout": 200})
    _wait_state(stage, "holding")
    stage.publish(["slow"])
    wait_until(lambda: channel.connection.process_data_events(0.01) or cancels, what="basic.cancel")
    equal([job.body for job in jobs], ["slow"])
    _expect_handover(stage, channel, jobs[0], stage.worker())


@proxied(QUORUM)
def a_timeout_that_nobody_has_announced_frees_the_job(stage):
    stage.declare()
    relay = _start(stage, {"intake.channels": 1})
    stuck = _busy_worker(stage)
    healthy = stage.worker()
    relay.time_out()
    stuck.wait_cancelled()
    assert relay.returns[:1] == ["nack"], "RabbitMQ 4.3 counts the jobs of a closed channel, so a nack must come first"
    _expect_handover(stage, stuck.channel, stuck.take(), healthy)
    assert "event=queue.passes" not in stage.daemon.log().partition("event=consumer.down")[2]


@proxied(QUORUM)
def a_job_whose_ack_crosses_the_timeout_runs_once(stage):
    stage.declare()
    relay = _start(stage)
    worker = _busy_worker(stage)
    relay.crosses_ack = True
    worker.work(1)
    stage.expect_empty()
    equal(worker.poll(), [], "further deliveries")


@proxied(QUORUM)
def a_cancel_that_no_job_explains_passes_no_worker(stage):
    """RabbitMQ closes the connection of a worker that subscribes while the queue is being deleted."""
    stage.declare()
    relay = _start(stage)
    worker = stage.worker()
    _wait_state(stage, "holding")
    stage.publish(["first"])
    worker.work(1)
    stage.expect_empty()
    relay.time_out()
    stage.daemon.wait_log("event=consumer.down")
    stage.publish(["second"])
    equal(worker.work(1), ["second"])
    assert "event=queue.passes" not in stage.daemon.log().partition("event=consumer.down")[2]


@proxied(QUORUM)
def a_deletion_is_not_mistaken_for_a_timeout(stage):
    stage.declare()
    _start(stage)
    _busy_worker(stage)
    idle = stage.worker()
    stage.direct.queue_delete(stage.intake)
    idle.wait_cancelled()


@proxied(QUORUM)
def each_return_reaches_rabbitmq_as_one_that_it_counts_alike(stage):
    stage.declare()
    relay = _start(stage)
    worker = stage.worker()
    _wait_state(stage, "holding")
    stage.publish(["job"])
    worker.channel.basic_nack(worker.take().tag)
    worker.take().requeue()
    worker.take()
    worker.channel.basic_recover(requeue=True)
    wait_until(worker.poll, what="the recovered job")
    worker.channel.connection._impl._transport._sock.shutdown(socket.SHUT_RDWR)
    equal(stage.worker().work(1), ["job"])
    equal(relay.returns, ["nack", "reject", "nack", "reject"])


@proxied(QUORUM)
def delayed_retry_passes_the_workers(stage):
    arguments = {"x-delayed-retry-type": "all", "x-delayed-retry-min": 1000}
    stage.declare(arguments)
    _start(stage, {"amqp.topology": "off"})  # the older node does not compare these arguments, so probes would deny them
    stage.declare(arguments, stage.channel())
    worker = stage.worker()
    wait_until(lambda: "delayed retry" in stage.daemon.status()["hold"]["reason"], what=lambda: stage.daemon.status()["hold"])
    _wait_state(stage, "passing")
    stage.publish(["job"])
    equal(worker.work(1), ["job"])


harness.main(globals())
