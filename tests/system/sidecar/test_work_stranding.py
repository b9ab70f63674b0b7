"""The sidecar keeps no job where no worker can reach it."""
import contextlib

from rig import INTAKE, KINDS, QUORUM, WORK, Application, equal, harness, wait_until


def _enqueue(app, count, queue=INTAKE):
    bodies = [b"%03d" % number for number in range(count)]
    app.enqueue(bodies, key=queue)
    return bodies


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


def jobs_wait_in_the_intake_while_there_is_no_worker():
    for kind in KINDS:
        with Application() as app:
            app.v.declare(INTAKE, kind)
            bodies = _enqueue(app, 200)
            with app.running_daemon() as daemon:
                daemon.wait_log("obstacle=no_workers")
                equal((app.v.depth(INTAKE), app.v.depth(WORK)), (200, 0))
                assert "no worker" in daemon.status()["work"]["held_back"]
                worker = app.start_worker(WORK, auto_ack=True)
                wait_until(lambda: len(worker.bodies()) == 200, what=daemon.status)
                equal(sorted(worker.bodies()), bodies)
                equal(daemon.status()["work"]["held_back"], "")
                app.stop_worker(worker)
                app.await_obstacle("no_workers")
                wait_until(lambda: not app.consumers().daemons_prefetches, what=app.consumers)
                _enqueue(app, 50)
                app.v.wait_depth(INTAKE, 50)
                equal(app.v.depth(WORK), 0)


def workers_of_both_queues_keep_an_intake_with_a_single_active_consumer():
    for kind in KINDS:
        with Application() as app:
            app.v.declare(INTAKE, {**kind, "x-single-active-consumer": True})
            with app.running_daemon() as daemon:
                app.await_count()
                direct = app.subscribe(INTAKE, auto_ack=True)
                app.start_worker(WORK, auto_ack=True, obstacle="single_active")
                daemon.wait_log("obstacle=single_active")
                bodies = _enqueue(app, 20)
                wait_until(lambda: direct.bodies() == bodies, what=daemon.status)


def the_rules_of_an_intake_that_is_replaced_while_nobody_consumes_it_are_noticed():
    with Application() as app:
        app.declare_intake()
        daemon = app.start_daemon()
        app.await_obstacle("no_workers")
        app.let_pass(2)  # a tick without workers
        with app.frozen_daemon():
            app.v.channel.queue_delete(INTAKE)
            app.v.declare(INTAKE, {"x-single-active-consumer": True})
        app.subscribe(INTAKE, WORK, is_fallback=False, auto_ack=True)
        daemon.wait_log("obstacle=single_active")


def jobs_that_the_proxy_has_spilled_reach_workers_without_the_package():
    with Application() as app:
        app.v.declare(INTAKE)
        bodies = _enqueue(app, 30, app.v.declare(f"harbinger.spill.{INTAKE}.8ms"))
        worker = app.subscribe(INTAKE, is_fallback=False, auto_ack=True)
        daemon = app.start_daemon()
        wait_until(lambda: worker.bodies() == bodies, what=daemon.status)


def jobs_that_fall_due_during_an_alarm_reach_the_intakes_workers_once():
    for kind in KINDS:
        with Application() as app:
            app.v.declare(INTAKE, kind)
            app.v.declare("delayed", {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": INTAKE})
            bodies = _enqueue(app, 100, "delayed")
            daemon = app.start_daemon()
            forwarded = app.start_worker(WORK, auto_ack=True)
            app.publish([b"before"])
            wait_until(lambda: forwarded.bodies() == [b"before"])
            channel = app.enter_context(harness.connect(app.v.uri())).channel()
            tags = [channel.basic_get("delayed")[0].delivery_tag for _ in bodies]
            direct = app.subscribe(INTAKE, auto_ack=True)
            app.let_pass(0.1)  # for so long after a confirm, the daemon publishes without looking for an alarm
            with _alarm():
                channel.basic_nack(tags[-1], multiple=True, requeue=False)
                wait_until(lambda: len(direct.bodies()) == 100, what=lambda: f"{len(direct.bodies())} jobs; {daemon.status()}")
            equal(sorted(direct.bodies()), bodies)
            app.stop_worker(direct)
            app.await_subscriptions()
            app.publish([b"after"])
            wait_until(lambda: b"after" in forwarded.bodies())
            equal(forwarded.bodies(), [b"before", b"after"])


def looking_for_an_alarm_leaves_no_message_and_no_count():
    with Application() as app:
        app.declare_intake()
        daemon = app.start_daemon()
        app.occupy()
        before = _unroutable()
        bodies = _enqueue(app, 3)
        app.await_forwarded()
        equal(daemon.status()["work"]["confirmed"], 3)
        equal([body for _, _, body in harness.get_all(app.v.channel, WORK)], bodies)
        equal(_unroutable(), before)


def work_restore_returns_the_jobs_as_they_were_published():
    for kind, priority in ({"x-max-priority": 5}, {"priority": 3}), (QUORUM, {}):
        sent = {"type": "mail", "user_id": "guest", "delivery_mode": 2, "headers": {"attempt": 7}, **priority}
        with Application() as app:
            app.v.declare(INTAKE, kind)
            app.v.channel.queue_bind(INTAKE, "amq.direct", "mail.send")
            with app.forwarding_daemon() as daemon:
                app.enqueue([b"routed"], "amq.direct", "mail.send", **sent)
                bodies = _enqueue(app, 250)
                app.await_forwarded()
                equal(daemon.status()["intake"]["acked"], 251)
                assert "Stop it first" in app.v.cli("work", "restore", code=1)
            assert "has workers" in app.v.cli("work", "restore", code=1)
            app.release()
            app.v.wait_depth(WORK, 251)
            assert "restored: 251\n" in app.v.cli("work", "restore")
            equal(app.v.depth(WORK), 0)
            jobs = {body: (method, properties) for method, properties, body in harness.get_all(app.v.channel, INTAKE)}
            equal(sorted(jobs), [*bodies, b"routed"])
            assert not any(method.redelivered for method, _ in jobs.values())
            app.enqueue([b"control"])
            app.v.wait_depth(INTAKE, 1)
            added = app.v.channel.basic_get(INTAKE, auto_ack=True)[1].headers or {}  # RabbitMQ 3.10 adds x-delivery-count: 0
            method, properties = jobs[b"routed"]
            equal((method.routing_key, {name: getattr(properties, name) for name in sent}),
                  ("mail.send", {**sent, "headers": {**sent["headers"], **added}}))
            equal((jobs[b"000"][0].routing_key, jobs[b"000"][1].headers or {}), (INTAKE, added))
            equal(jobs[b"000"][1].delivery_mode, 2 if kind == QUORUM else None, "a transient job's delivery mode")
            assert "restored: 0\n" in app.v.cli("work", "restore")


if __name__ == "__main__":
    harness.main(globals())
