"""An auto-delete intake lives as long with the sidecar as on plain RabbitMQ.

One story is played without a daemon, as the control, and with each set-up. They run side by side, each in its own vhost.
"""
import re

import pika
from rig import INTAKE, WORK, Application, equal, harness, side_by_side, wait_until

BOTH = (INTAKE, WORK)
CALM_FOR = 7  # seconds, in which a daemon looks for the queue more than once


def _is_refused(app, body):
    """What an RPC caller does."""
    try:
        app.v.channel.basic_publish("", INTAKE, body, mandatory=True)
        return False
    except pika.exceptions.UnroutableError:
        return True


def _exists(app):
    try:
        with app.v.connection.channel() as channel:
            return channel.queue_declare(INTAKE, passive=True) is not None
    except pika.exceptions.ChannelClosedByBroker as error:
        equal(error.reply_code, 404)
        return False


def _serve(app, queues):
    """The queue has been declared. A call waits in it for the first worker, which then serves another and leaves."""
    assert not _is_refused(app, b"early")
    app.await_obstacle("no_workers")
    state = app.v.channel.queue_declare(INTAKE, passive=True).method
    equal((state.message_count, state.consumer_count), (1, 0), "the jobs and consumers before the first worker")
    worker = app.start_worker(*queues, auto_ack=True)
    assert not _is_refused(app, b"call")
    wait_until(lambda: len(set(worker.bodies())) == 2, what=worker.bodies)
    equal({job.body: job.queue for job in worker.in_hand}[b"call"], queues[-1], "the call's queue")
    app.stop_worker(worker)
    wait_until(lambda: not _exists(app), what="the queue's end")
    assert _is_refused(app, b"late")


def _expect_calm(app):
    """A service that is down is no fault of Harbinger's."""
    app.let_pass(CALM_FOR)
    for daemon in app.daemons:
        daemon.wait_log("event=intake.missing")
        equal(daemon.http("/readyz")[0], 200, "the status of /readyz")
        after_start = daemon.log().partition("event=work.taking")[2]
        assert "level=warn" not in after_start and not re.search("problem.found .*problem=not_ready", after_start), daemon.log()
    assert not _exists(app), "a daemon has created the queue"


def _story(queues, n_daemons, settings):
    with Application(is_plain=n_daemons == 0) as app:
        app.v.declare(INTAKE, auto_delete=True)
        with app.running_daemon({"instance": "r0", **settings}):  # one that comes and goes must not take the queue with it
            app.await_obstacle("no_workers")
        for number in range(n_daemons):
            app.start_daemon({"instance": f"r{number}", **settings})
        _serve(app, queues)
        _expect_calm(app)
        app.v.declare(INTAKE, auto_delete=True)
        _serve(app, queues)


def an_auto_delete_queue_waits_for_its_first_worker_and_ends_with_its_last():
    stories = [
        ((INTAKE,), 0, {}),
        (BOTH, 1, {}),
        (BOTH, 1, {"mode": "shadow"}),
        (BOTH, 2, {}),
        ((WORK,), 1, {}),
        ((WORK,), 2, {}),
    ]
    side_by_side([(_story, *story) for story in stories])


def a_queue_that_is_declared_after_the_daemons_start_waits_for_its_first_worker():
    with Application() as app:
        app.start_daemon(until="event=intake.missing")
        app.v.declare(INTAKE, auto_delete=True)
        _serve(app, BOTH)


harness.main(globals())
