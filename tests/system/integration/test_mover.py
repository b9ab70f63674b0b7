"""The mover as the daemon runs it (src/restore), through the program mover.c.

sidecar/test_work_restore.py has the daemon itself.
"""
import contextlib
import subprocess

import pika
from vhost import INTAKE, QUORUM, WORK, Vhost, harness

equal, wait_until = harness.equal, harness.wait_until
KINDS: tuple[dict, ...] = ({}, QUORUM)
FANOUT = f"harbinger.to.{WORK}"


def _queues(v, intake, work, count):
    v.declare(INTAKE, intake)
    v.declare(WORK, work)
    v.channel.exchange_declare(FANOUT, "fanout")
    v.channel.queue_bind(WORK, FANOUT)
    bodies = [b"%04d" % number for number in range(count)]
    with v.connection.channel() as channel:
        for body in bodies:
            channel.basic_publish(FANOUT, INTAKE, body, pika.BasicProperties(delivery_mode=2))
        v.wait_depth(WORK, count)
    return bodies


@contextlib.contextmanager
def _mover(v, count=10000, user="guest"):
    command = [harness.BUILD / "tests/system/integration/mover", v.uri(user), str(count)]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield process
        finally:
            process.kill()


def _outcome(process):
    """(jobs moved, whether it met a consumer, the error)"""
    moved, met, why = process.communicate(timeout=60)[0].split(" ", 2)
    equal(process.returncode, 0, "the exit code")
    return int(moved), met == "1", why


def _run(v, **options):
    with _mover(v, **options) as mover:
        return _outcome(mover)


def _consume(v, queue):
    """Returns a function that returns the bodies so far."""
    bodies = []
    v.channel.basic_consume(queue, lambda *delivery: bodies.append(delivery[3]), auto_ack=True)
    return lambda: v.connection.process_data_events(0.02) or bodies


def _consumers(v):
    return v.channel.queue_declare(WORK, passive=True).method.consumer_count


def _untouched(v):
    return [body for method, _, body in harness.get_all(v.channel, WORK) if not method.redelivered]


def it_takes_no_more_than_it_was_told_and_ends_when_there_are_fewer():
    for kind in {}, {**QUORUM, "x-delivery-limit": 0}:
        with Vhost() as v:
            bodies = _queues(v, {}, kind, 60)
            received = _consume(v, INTAKE)
            equal(_run(v, count=25), (25, False, ""))
            equal((_consumers(v), v.depth(WORK)), (0, 35))
            equal(_run(v), (35, False, ""))
            wait_until(lambda: received() == bodies, what=received)


def without_room_it_waits_with_no_job_and_no_subscription():
    for kind in KINDS:
        with Vhost() as v:
            bodies = _queues(v, kind, kind, 10)
            with _mover(v) as mover:
                for body in bodies[:3]:
                    method, _, got = v.get(INTAKE)
                    v.channel.basic_ack(method.delivery_tag)
                    equal(got, body)
                wait_until(lambda: (v.depth(INTAKE), v.depth(WORK), _consumers(v)) == (1, 6, 0))
                mover.terminate()
                equal(_outcome(mover), (4, False, ""))
            equal(_untouched(v), bodies[4:])


def several_movers_never_fill_the_same_room():
    for kind in KINDS:
        with Vhost() as v, contextlib.ExitStack() as stack:
            bodies, got = _queues(v, {**kind, "x-max-length": 1}, kind, 30), []
            movers = []

            def fetch():
                movers[:] = [mover for mover in movers if mover.poll() is None]
                if len(movers) < 3:
                    movers.append(stack.enter_context(_mover(v)))
                got.extend(filter(None, [v.channel.basic_get(INTAKE, auto_ack=True)[2]]))
                return len(got)
            for count in range(30):
                wait_until(lambda: fetch() > count, what=lambda: got)
            equal(sorted(got), bodies)


def a_worker_ends_the_run():
    for kind in KINDS:
        with Vhost() as v:
            bodies = _queues(v, kind, kind, 10)
            with _mover(v) as mover:
                wait_until(lambda: (v.depth(INTAKE), _consumers(v)) == (1, 0))
                received = _consume(v, WORK)
                equal(_outcome(mover), (1, True, ""))
            wait_until(lambda: received() == bodies[1:], what=received)


def a_worker_that_comes_in_mid_run_is_not_refused():
    for kind in KINDS:
        with Vhost() as v:
            bodies = _queues(v, kind, kind, 300)
            restored = _consume(v, INTAKE)
            with _mover(v) as mover:
                wait_until(restored)
                received = _consume(v, WORK)
                equal(_outcome(mover)[2], "")
            wait_until(lambda: sorted(restored() + received()) == bodies)


def repeated_failures_do_not_use_up_the_delivery_limit():
    with Vhost() as v:
        bodies = _queues(v, {"x-max-length": 0, "x-overflow": "reject-publish"},
                         {**QUORUM, "x-delivery-limit": 1, "x-dead-letter-exchange": "amq.direct"}, 1)
        for _ in range(6):
            equal(_run(v), (0, False, "the queue has reached its length limit, or has failed"))
            v.wait_depth(WORK, 1)
        v.channel.queue_bind(v.declare("dead"), "amq.direct", INTAKE)
        v.channel.basic_reject(v.get(WORK)[0].delivery_tag, requeue=False)
        equal(v.get("dead")[2], bodies[0], "the job, dead-lettered by its own key")


def nothing_is_consumed_unless_publishing_works():
    alarm = "{resource_limit, disk, node()}"
    with Vhost() as v:
        bodies = _queues(v, {}, QUORUM, 3)
        assert "amq.default" in _run(v, user=v.user(".*", "^$", ".*"))[2]
        harness.evaluate(f"rabbit_alarm:set_alarm({{{alarm}, []}}), rabbit_alarm:get_alarms().")
        try:
            assert "alarm" in _run(v)[2]
        finally:
            harness.evaluate(f"rabbit_alarm:clear_alarm({alarm}).")
        v.channel.queue_delete(INTAKE)
        assert "does not exist" in _run(v)[2]
        equal(_untouched(v), bodies)


def a_lost_connection_ends_the_run():
    with Vhost() as v:
        bodies, user = _queues(v, {}, QUORUM, 5), v.user(".*", ".*", ".*")
        with _mover(v, user=user) as mover:
            v.wait_depth(INTAKE, 1)
            wait_until(lambda: harness.evaluate(f'length(rabbit_connection_tracking:list_of_user(<<"{user}">>)).') == "2")
            # The mover can exit, and close its second connection, before RabbitMQ gets to that one.
            harness.evaluate(f'catch rabbit_networking:close_all_user_connections(<<"{user}">>, "test"), ok.')
            assert _outcome(mover)[2]
        received, left = _consume(v, INTAKE), _consume(v, WORK)
        wait_until(lambda: sorted({*received(), *left()}) == bodies)


def a_retry_in_the_work_queue_keeps_its_key_unless_that_names_the_work_queue():
    with Vhost() as v:
        _queues(v, {}, {}, 0)
        for sent, restored in ((FANOUT, "task.mail"), (f"harbinger.copies.{INTAKE}", "task.mail")), (("", WORK), ("", INTAKE)):
            v.channel.basic_publish(*sent, b"retry")
            equal(_run(v), (1, False, ""))
            method = v.get(INTAKE)[0]
            equal((method.exchange, method.routing_key), restored)


if __name__ == "__main__":
    harness.main(globals())
