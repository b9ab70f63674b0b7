"""An auto-delete intake lives as long with the sidecar as on plain RabbitMQ (docs/reference/work-queue.md).

One story is played without a daemon, as the control, and with each set-up. They run side by side, each in its own vhost.
"""
import concurrent.futures
import contextlib
import re

import pika
from vhost import INTAKE, WORK, Daemon, Vhost, harness

equal, wait_until = harness.equal, harness.wait_until
BOTH = (INTAKE, WORK)
RECREATES_WITHIN = 7  # seconds in which a daemon would create an ordinary intake again


def _is_refused(v, body):
    """What an RPC caller does."""
    try:
        v.channel.basic_publish("", INTAKE, body, mandatory=True)
        return False
    except pika.exceptions.UnroutableError:
        return True


def _exists(v):
    try:
        with v.connection.channel() as channel:
            return channel.queue_declare(INTAKE, passive=True) is not None
    except pika.exceptions.ChannelClosedByBroker as error:
        equal(error.reply_code, 404)
        return False


@contextlib.contextmanager
def _worker(v, queues):
    """Yields a function that returns {body: the queue that it came from}."""
    seen = {}
    with harness.connect(v.uri()) as connection:
        for queue in queues:
            connection.channel().basic_consume(queue, lambda *delivery, queue=queue: seen.update({delivery[3]: queue}),
                                               auto_ack=True, arguments={"x-priority": -1})
        yield lambda: connection.process_data_events(0.02) or seen


def _wait_for_all(daemons, condition):
    wait_until(lambda: all(condition(daemon) for daemon in daemons), what=lambda: [daemon.log() for daemon in daemons])


def _serve(v, daemons, queues):
    """The queue has been declared. A call waits in it for the first worker, which then serves another and leaves."""
    assert not _is_refused(v, b"early")
    _wait_for_all(daemons, lambda daemon: daemon.status()["work"]["obstacle"] == "no_workers")
    state = v.channel.queue_declare(INTAKE, passive=True).method
    equal((state.message_count, state.consumer_count), (1, 0), "the jobs and consumers before the first worker")
    with _worker(v, queues) as seen:
        _wait_for_all(daemons, lambda daemon: daemon.status()["intake"]["channels_up"] > 0)
        assert not _is_refused(v, b"call")
        wait_until(lambda: len(seen()) == 2, what=seen)
        equal(seen()[b"call"], queues[-1], "the call's queue")
    wait_until(lambda: not _exists(v), what="the queue's end")
    assert _is_refused(v, b"late")


def _expect_calm(v, daemons):
    """A service that is down is no fault of Harbinger's."""
    for daemon, since in [(daemon, daemon.status()["uptime_s"]) for daemon in daemons]:
        daemon.wait_log("event=intake.missing")
        wait_until(lambda: daemon.status()["uptime_s"] > since + RECREATES_WITHIN, what=daemon.status)
        equal(daemon.http("/readyz")[0], 200, "the status of /readyz")
        after_start = daemon.log().partition("event=work.taking")[2]
        assert "level=warn" not in after_start and not re.search("problem.found .*problem=not_ready", after_start), daemon.log()
    assert not _exists(v), "a daemon has created the queue"


def _story(queues, n_daemons, settings):
    with Vhost() as v, contextlib.ExitStack() as stack:
        def start(number):
            return Daemon({"instance": f"r{number}", **settings}, uri=v.uri())

        v.declare(INTAKE, auto_delete=True)
        for number in range(min(n_daemons, 1)):  # a daemon that comes and goes must not take the queue with it
            with start(number) as daemon:
                daemon.wait_log("obstacle=no_workers")
        daemons = [stack.enter_context(start(number)) for number in range(n_daemons)]
        _serve(v, daemons, queues)
        _expect_calm(v, daemons)
        v.declare(INTAKE, auto_delete=True)
        _serve(v, daemons, queues)


def an_auto_delete_queue_waits_for_its_first_worker_and_ends_with_its_last():
    stories = [
        ((INTAKE,), 0, {}),
        (BOTH, 1, {}),
        (BOTH, 1, {"mode": "shadow", "work.wait_for_workers": "true", "intake.create": "false"}),
        (BOTH, 2, {}),
        ((WORK,), 1, {}),
        ((WORK,), 2, {"work.wait_for_workers": "true"}),
    ]
    with concurrent.futures.ThreadPoolExecutor(len(stories)) as pool:
        for story, future in [(story, pool.submit(_story, *story)) for story in stories]:
            try:
                future.result()
            except AssertionError as error:
                raise AssertionError(f"{story}: {error}") from error


def a_queue_that_is_declared_after_the_daemons_start_waits_for_its_first_worker():
    with Vhost() as v, Daemon({"intake.create": "false"}, uri=v.uri(), wait=False) as daemon:
        daemon.wait_log("event=intake.missing")
        v.declare(INTAKE, auto_delete=True)
        _serve(v, [daemon], BOTH)


harness.main(globals())
