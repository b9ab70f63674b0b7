"""When the sidecar cannot forward, its workers get the jobs from the intake."""
import contextlib
import signal

from vhost import INTAKE, PARKED, QUORUM, WORK, Daemon, Vhost, harness

from proxy import Proxy  # after vhost, which finds it

equal, wait_until = harness.equal, harness.wait_until
ALL = ".*"


@contextlib.contextmanager
def _both_queues(v, daemon):
    """A worker as the manual has it. Yields a function that returns each delivery so far as (queue, body, delivery count)."""
    seen = []

    def consume(queue, **options):
        def note(_channel, _method, properties, body):
            seen.append((queue, body, (properties.headers or {}).get("x-delivery-count", 0)))
        connection.channel().basic_consume(queue, note, auto_ack=True, **options)

    with harness.connect(v.uri()) as connection:
        consume(WORK)
        consume(INTAKE, arguments={"x-priority": -1})
        _wait_subscribed(daemon)
        yield lambda: connection.process_data_events(0.02) or seen


def _wait_subscribed(daemon):
    wait_until(lambda: daemon.status()["intake"]["channels_up"] > 0, what=daemon.status)


def _publish(v, count):
    bodies = [b"%03d" % number for number in range(count)]
    for body in bodies:
        v.channel.basic_publish("", INTAKE, body)
    return bodies


def _expect_all_from_the_intake(daemon, received, bodies):
    wait_until(lambda: len(received()) == len(bodies), what=lambda: f"{len(received())} jobs; {daemon.status()}")
    equal(sorted((queue, body) for queue, body, _ in received()), [(INTAKE, body) for body in bodies])
    assert max(count for _, _, count in received()) <= 1, received()


def a_lost_permission_leaves_the_jobs_to_the_workers_until_a_probe_succeeds():
    with Vhost() as v:
        v.declare(INTAKE, QUORUM)
        user = v.user(ALL, ALL, ALL)
        settings = {"work.type": "classic"} if harness.rabbitmq_major() < 4 else {}  # or the queue would be left alone
        with Daemon(settings, uri=v.uri(user)) as daemon, _both_queues(v, daemon) as received:
            v.permit(user, ALL, "^$", ALL)
            _expect_all_from_the_intake(daemon, received, _publish(v, 50))
            daemon.wait_log("could not forward it: queue")
            status, reason = daemon.http("/readyz")
            assert status == 503 and "ACCESS_REFUSED" in reason, reason

            wait_until(lambda: daemon.log().count("event=work.paused") >= 2, what="a probe that fails")
            assert "event=intake.unlimited" not in daemon.log().partition("event=work.paused")[2], daemon.log()
            equal(daemon.status()["intake"]["channels_up"], 0, "subscribed channels")

            v.permit(user, ALL, ALL, ALL)
            _wait_subscribed(daemon)
            v.channel.basic_publish("", INTAKE, b"after")
            wait_until(lambda: (WORK, b"after", 0) in received(), what=daemon.status)
            wait_until(lambda: daemon.http("/readyz")[0] == 200, what=daemon.status)


def a_missing_work_queue_leaves_the_jobs_to_the_workers():
    with Vhost() as v:
        with Daemon(uri=v.uri()):
            v.declare(PARKED)
        with Daemon({"amqp.topology": "check"}, uri=v.uri()) as daemon, _both_queues(v, daemon) as received:
            v.channel.queue_delete(WORK)
            _expect_all_from_the_intake(daemon, received, _publish(v, 50))
            daemon.wait_log("event=intake.limited")
            equal(daemon.http("/readyz")[0], 503, "the status of /readyz")


def a_new_work_queue_gets_no_jobs_until_a_worker_has_subscribed_again():
    with Vhost() as v, Daemon(uri=v.uri()) as daemon, _both_queues(v, daemon) as received:
        v.channel.queue_delete(WORK)
        wait_until(lambda: daemon.log().count(f"queue '{WORK}' was created") == 2, what=daemon.log)
        wait_until(lambda: daemon.status()["work"]["held_back"], what=daemon.status)
        _expect_all_from_the_intake(daemon, received, _publish(v, 50))


def an_auto_delete_intake_keeps_its_consumer():
    with Vhost() as v:
        v.declare(INTAKE, auto_delete=True)
        user = v.user(ALL, ALL, ALL)
        with Daemon(uri=v.uri(user)) as daemon:
            v.channel.basic_qos(prefetch_count=1)
            v.channel.basic_consume(WORK, lambda *_: None)
            _wait_subscribed(daemon)
            v.permit(user, ALL, "^$", ALL)
            _publish(v, 5)
            daemon.wait_log("event=work.paused")
            v.permit(user, ALL, ALL, ALL)
            v.wait_depth(WORK, 4)  # the worker has one
            equal(daemon.status()["intake"]["received"], 5, "deliveries")


def a_stop_waits_until_rabbitmq_has_confirmed_the_cancel():
    """A delivery may be on its way until then. A wider window would add a subscription, whose answer the link could hold too."""
    with Vhost() as v, Proxy(harness.amqp_port()) as link:
        v.declare(INTAKE, QUORUM)
        with harness.Daemon({"intake.window": 1}, uri=v.uri(port=link.port)) as daemon:
            v.channel.basic_consume(WORK, lambda *_: None)
            _wait_subscribed(daemon)
            consume = link.links(daemon)["consume"]
            link(f"hold {consume} down")
            daemon.signal(signal.SIGTERM)
            wait_until(lambda: v.channel.queue_declare(INTAKE, passive=True).method.consumer_count == 0, what="the cancel")
            since = daemon.status()["uptime_s"]
            wait_until(lambda: daemon.status()["uptime_s"] > since + 1, what=daemon.status)
            assert "event=link.stopped" not in daemon.log(), daemon.log()
            link(f"resume {consume} down")
            equal(daemon.process.wait(30), 0, "the daemon's exit code")


harness.main(globals())
