"""With backend rabbitmq, no job is kept where no worker can reach it (docs/reference/work-queue.md)."""
import contextlib
import signal

import pika
from vhost import INTAKE, QUORUM, WORK, Daemon, Vhost, harness

equal, wait_until = harness.equal, harness.wait_until
KINDS: tuple[dict, ...] = ({}, QUORUM)


def _publish(v, count, queue=INTAKE):
    bodies = [b"%03d" % number for number in range(count)]
    for body in bodies:
        v.channel.basic_publish("", queue, body)
    return bodies


@contextlib.contextmanager
def _worker(v, queue, **options):
    """Yields a function that returns the bodies so far."""
    bodies = []
    with harness.connect(v.uri()) as connection:
        connection.channel().basic_consume(queue, lambda *delivery: bodies.append(delivery[3]), auto_ack=True, **options)
        yield lambda: connection.process_data_events(0.02) or bodies


@contextlib.contextmanager
def _alarm():
    alarm = "{resource_limit, disk, node()}"
    harness.evaluate(f"rabbit_alarm:set_alarm({{{alarm}, []}}), rabbit_alarm:get_alarms().")  # set_alarm alone does not wait
    try:
        yield
    finally:
        harness.evaluate(f"rabbit_alarm:clear_alarm({alarm}).")


def _unroutable():
    return harness.evaluate("[maps:with([messages_unroutable_returned_total, messages_unroutable_dropped_total], Counters) "
                            "|| Counters <- maps:values(rabbit_global_counters:overview())].")


def ten_jobs_wait_for_the_first_worker_and_the_rest_follows_it():
    for kind in KINDS:
        with Vhost() as v:
            v.declare(INTAKE, kind)
            bodies = _publish(v, 200)
            with Daemon(uri=v.uri()) as daemon:
                daemon.wait_log(f'event=work.no_workers queue="{WORK}"')
                v.wait_depth(INTAKE, 189)  # the daemon has the next one
                equal(v.depth(WORK), 10)
                assert "no worker" in daemon.status()["work"]["held_back"]
                with _worker(v, WORK) as received:
                    wait_until(lambda: len(received()) == 200, what=daemon.status)
                    equal(sorted(received()), bodies)
                equal(daemon.status()["work"]["held_back"], "")
                _publish(v, 50)
                v.wait_depth(WORK, 50)


def workers_that_return_to_the_intake_get_all_but_ten_jobs():
    for kind in KINDS:
        with Vhost() as v:
            v.declare(INTAKE, kind)
            bodies = _publish(v, 200)
            with Daemon(uri=v.uri()) as daemon:
                daemon.wait_log("event=work.no_workers")
                with _worker(v, INTAKE) as received:
                    wait_until(lambda: len(received()) == 190, what=daemon.status)
                    equal(sorted(received()), bodies[10:])


def workers_of_both_queues_keep_an_intake_with_a_single_active_consumer():
    for kind in KINDS:
        with Vhost() as v:
            v.declare(INTAKE, {**kind, "x-single-active-consumer": True})
            with Daemon(uri=v.uri()) as daemon:
                wait_until(lambda: daemon.status()["work"]["obstacle"] != "uncounted", what=daemon.status)
                with _worker(v, INTAKE, arguments={"x-priority": -1}) as direct, _worker(v, WORK):
                    daemon.wait_log("obstacle=single_active")
                    wait_until(lambda: not harness.prefetches(INTAKE, "^harbinger[.]", v.name), what="the daemon's cancel")
                    bodies = _publish(v, 20)
                    wait_until(lambda: direct() == bodies, what=daemon.status)


def the_rules_of_an_intake_that_is_replaced_while_nobody_consumes_it_are_noticed():
    with Vhost() as v, Daemon({"work.wait_for_workers": "true"}, uri=v.uri()) as daemon:
        daemon.wait_log("obstacle=no_workers")
        seen_at = daemon.status()["uptime_s"]
        wait_until(lambda: daemon.status()["uptime_s"] > seen_at + 2, what="a tick without workers")
        daemon.signal(signal.SIGSTOP)
        v.channel.queue_delete(INTAKE)
        v.declare(INTAKE, {"x-single-active-consumer": True})
        daemon.signal(signal.SIGCONT)
        with _worker(v, INTAKE), _worker(v, WORK):
            daemon.wait_log("obstacle=single_active")


def jobs_that_the_proxy_has_spilled_reach_workers_without_the_line():
    with Vhost() as v:
        v.declare(INTAKE)
        bodies = _publish(v, 30, v.declare(f"harbinger.spill.{INTAKE}.8ms"))
        with _worker(v, INTAKE) as received, Daemon(uri=v.uri()) as daemon:
            wait_until(lambda: received() == bodies, what=daemon.status)


def jobs_that_fall_due_during_an_alarm_reach_the_intakes_workers_once():
    for kind in KINDS:
        with Vhost() as v:
            v.declare(INTAKE, kind)
            v.declare("delayed", {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": INTAKE})
            bodies = _publish(v, 100, "delayed")
            with Daemon(uri=v.uri()) as daemon, _worker(v, WORK) as forwarded, harness.connect(v.uri()) as holder:
                v.channel.basic_publish("", INTAKE, b"before")
                wait_until(lambda: forwarded() == [b"before"])
                seen_at = daemon.status()["uptime_s"]
                wait_until(lambda: daemon.status()["uptime_s"] > seen_at + 2, what="a look at the work queue's consumers")
                channel = holder.channel()
                tags = [channel.basic_get("delayed")[0].delivery_tag for _ in bodies]
                with _worker(v, INTAKE, arguments={"x-priority": -1}) as direct:
                    with _alarm():
                        channel.basic_nack(tags[-1], multiple=True, requeue=False)
                        wait_until(lambda: len(direct()) == 100, what=lambda: f"{len(direct())} jobs; {daemon.status()}")
                    equal(sorted(direct()), bodies)
                wait_until(lambda: daemon.status()["intake"]["channels_up"] > 0, what=daemon.status)
                v.channel.basic_publish("", INTAKE, b"after")
                wait_until(lambda: b"after" in forwarded())
                equal(forwarded(), [b"before", b"after"])


def looking_for_an_alarm_leaves_no_message_and_no_count():
    with Vhost() as v, Daemon(uri=v.uri()) as daemon:
        before = _unroutable()
        bodies = _publish(v, 3)
        wait_until(lambda: daemon.status()["work"]["confirmed"] == 3)
        equal([body for _, _, body in harness.get_all(v.channel, WORK)], bodies)
        equal(_unroutable(), before)


@harness.without_workers()
def work_restore_returns_the_jobs_as_they_were_published():
    for kind, priority in ({"x-max-priority": 5}, {"priority": 3}), (QUORUM, {}):
        sent = {"type": "mail", "user_id": "guest", "delivery_mode": 2, "headers": {"attempt": 7}, **priority}
        with Vhost() as v:
            v.declare(INTAKE, kind)
            v.channel.queue_bind(INTAKE, "amq.direct", "mail.send")
            with Daemon(uri=v.uri()) as daemon:
                v.channel.basic_publish("amq.direct", "mail.send", b"routed", pika.BasicProperties(**sent))
                bodies = _publish(v, 250)
                wait_until(lambda: daemon.status()["intake"]["acked"] == 251)
                assert "Stop it first" in v.cli("work", "restore", code=1)
            with harness.connect(v.uri()) as connection:
                channel = connection.channel()
                channel.basic_qos(prefetch_count=1)
                channel.basic_consume(WORK, lambda *_: None)
                assert "has workers" in v.cli("work", "restore", code=1)
            v.wait_depth(WORK, 251)
            assert "restored: 251\n" in v.cli("work", "restore")
            equal(v.depth(WORK), 0)
            jobs = {body: (method, properties) for method, properties, body in harness.get_all(v.channel, INTAKE)}
            equal(sorted(jobs), [*bodies, b"routed"])
            assert not any(method.redelivered for method, _ in jobs.values())
            v.channel.basic_publish("", INTAKE, b"control")
            v.wait_depth(INTAKE, 1)
            added = v.channel.basic_get(INTAKE, auto_ack=True)[1].headers or {}  # RabbitMQ 3.10 adds x-delivery-count: 0
            method, properties = jobs[b"routed"]
            equal((method.routing_key, {name: getattr(properties, name) for name in sent}),
                  ("mail.send", {**sent, "headers": {**sent["headers"], **added}}))
            equal((jobs[b"000"][0].routing_key, jobs[b"000"][1].headers or {}), (INTAKE, added))
            equal(jobs[b"000"][1].delivery_mode, 2 if kind == QUORUM else None, "a transient job's delivery mode")
            assert "restored: 0\n" in v.cli("work", "restore")


def work_restore_refuses_an_exchange():
    with Vhost() as v:
        assert "work.exchange" in v.cli("work", "restore", settings={"work.exchange": "tasks"}, code=1)


if __name__ == "__main__":
    harness.main(globals())
