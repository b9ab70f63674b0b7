"""The sidecar's work queue keeps the rules of the intake."""
from rig import (INTAKE, KINDS, PARKED, QUORUM, RELEASED_PERMISSIONS, WORK, Application, LaterRabbit, equal, forwarded_kinds,
                 harness, wait_until)

TO_DEAD = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
BY_KIND = {"mode": "static", "static.short": "0", "static.long": "2"}


def _enqueue(app, *bodies, **properties):
    """The part of a body before any dot is the kind of job."""
    for body in map(str, bodies):
        app.enqueue([body], type=body.split(".")[0], **properties)


def _order(app, count):
    app.v.wait_depth(WORK, count)
    return [body.decode() for _, _, body in harness.get_all(app.v.channel, WORK)]


def _work(daemon):
    return daemon.status()["work"]


def _needs_rabbitmq_4():
    if harness.rabbitmq_major() < 4:
        raise harness.Skip("quorum queues have priorities from RabbitMQ 4.0 on")


def a_new_work_queue_inherits_and_is_accepted_at_the_next_start():
    rules = {**TO_DEAD, "x-max-length": 20, "x-max-length-bytes": 9000, "x-message-ttl": 600000, "x-single-active-consumer": True}
    for kind in KINDS:
        with Application() as app:
            app.v.declare(INTAKE, {**kind, **rules})
            for _ in range(2):
                with app.running_daemon({"work.type": "classic"}) as daemon:
                    equal(_work(daemon)["differences"].removesuffix(", consumer-timeout"), "delivery-count" if kind else "")
            arguments = app.v.queues()[WORK][1]
            del arguments["x-max-priority"]
            equal(arguments, {**rules, "x-overflow": "reject-publish", "x-queue-type": "classic"})


def an_existing_work_queue_is_used_and_each_difference_is_logged_once():
    with Application() as app:
        app.v.declare(INTAKE, {**TO_DEAD, "x-max-length": 20, "x-single-active-consumer": True, "x-max-priority": 10})
        app.v.declare(WORK, {"x-max-priority": 2})
        with app.forwarding_daemon() as daemon:
            _enqueue(app, "job")
            equal(_order(app, 1), ["job"])
            app.let_pass(2)
            equal(_work(daemon)["differences"], "dead-letter-exchange, max-length, single-active-consumer, max-priority")
            equal(daemon.log().count("event=work.differs"), 4)


def without_permission_for_the_dead_letter_exchange_the_rest_is_inherited():
    with Application() as app:
        app.v.declare(INTAKE, {**TO_DEAD, "x-max-length": 20})
        with app.running_daemon(user=app.v.user(*RELEASED_PERMISSIONS)) as daemon:
            equal(_work(daemon)["differences"], "dead-letter-exchange")
            equal(app.v.queues()[WORK][1]["x-max-length"], 20)


def the_work_queue_is_not_created_before_the_intake():
    with Application() as app:
        daemon = app.start_daemon(until="event=intake.missing")
        assert WORK not in app.v.queues()
        app.v.declare("dead")
        app.v.declare(INTAKE, TO_DEAD)
        daemon.wait_log(f"queue '{WORK}' was created")
        app.occupy()
        _enqueue(app, "job")
        app.await_forwarded()
        equal(_work(daemon)["confirmed"], 1)
        app.v.channel.basic_reject(app.v.get(WORK)[0].delivery_tag, requeue=False)
        app.v.wait_depth("dead", 1)
        assert "event=work.routing_key" not in daemon.log(), daemon.log()


def the_work_queue_is_not_created_while_the_intake_is_away():
    with Application() as app:
        app.v.declare(INTAKE, {"x-max-length": 7})
        harness.set_queue_state(INTAKE, "crashed", app.v.name)
        daemon = app.start_daemon(until="problem=node_down")
        assert f"queue '{WORK}' was created" not in daemon.log(), daemon.log()
        harness.set_queue_state(INTAKE, "live", app.v.name)
        daemon.wait_log(f"queue '{WORK}' was created")
        equal(_work(daemon)["differences"], "")


def a_deleted_work_queue_is_noticed_without_a_job():
    with Application() as app:
        app.v.declare(INTAKE, {"x-max-length": 7})
        with app.running_daemon() as daemon:
            app.v.channel.queue_delete(WORK)
            wait_until(lambda: daemon.log().count(f"queue '{WORK}' was created") == 2, what=daemon.log)
            equal(app.v.queues()[WORK][1]["x-max-length"], 7)
        app.v.declare(PARKED)
        with app.running_daemon({"amqp.topology": "check"}) as daemon:
            app.v.channel.queue_delete(WORK)
            wait_until(lambda: "the work queue is missing" in daemon.http("/readyz")[1])
            app.v.declare(WORK)
            wait_until(lambda: daemon.http("/readyz")[0] == 200)


def stale_jobs_expire_in_a_work_queue_without_a_ttl():
    for kind in KINDS:
        with Application() as app:
            app.v.declare("dead")
            app.v.declare(INTAKE, {**kind, **TO_DEAD, "x-message-ttl": 300})
            app.v.declare(WORK, {"x-max-priority": 2, **TO_DEAD})
            with app.forwarding_daemon():
                _enqueue(app, *range(20))
                app.v.wait_depth("dead", 20)
                dead = harness.get_all(app.v.channel, "dead")
                equal({properties.headers["x-death"][0]["reason"] for _, properties, _ in dead}, {"expired"})


def a_bounded_work_queue_is_refilled_in_order_and_without_a_pause():
    for kind in KINDS:
        with Application() as app:
            app.v.declare(INTAKE, kind)
            app.v.declare(WORK, {"x-max-priority": 2, "x-max-length": 5, "x-overflow": "reject-publish"})
            with app.forwarding_daemon({"mode": "shadow"}) as daemon:
                app.await_count()
                _enqueue(app, *range(100))
                wait_until(lambda: _work(daemon)["full"])
                equal(daemon.http("/readyz")[0], 200)
                for number in range(100):
                    equal(int(app.v.get(WORK)[2]), number)
                equal(_work(daemon)["nacked"], 0)


def a_job_above_the_limit_in_bytes_blocks_no_other():
    with Application() as app:
        app.v.declare(INTAKE)
        app.v.declare(WORK, {"x-max-priority": 2, "x-max-length-bytes": 100, "x-overflow": "reject-publish"})
        with app.forwarding_daemon():
            _enqueue(app, "a." + "x" * 100, "small")
            equal(app.v.get(WORK)[2], b"small")
            assert "max-length-bytes" in app.v.get(PARKED)[1].headers["x-harbinger-parked-reason"]


def _mixed_priorities(app, settings):
    with app.forwarding_daemon(settings) as daemon:
        for priority in (1, 9):
            _enqueue(app, f"long.{priority}", f"short.{priority}", priority=priority)
            app.await_forwarded()
            equal(_work(daemon)["confirmed"], 2 if priority == 1 else 4)
    return _order(app, 4)


def the_producers_priority_goes_first_and_then_the_shortest():
    for kind in ({"x-max-priority": 10}, QUORUM)[:2 if harness.rabbitmq_major() >= 4 else 1]:
        with Application() as app:
            app.v.declare(INTAKE, kind)
            if kind == QUORUM and harness.rabbitmq_version() < (4, 3):
                app.v.declare(WORK, {"x-max-priority": 5})  # a quorum queue would have too few priorities
            has_few_bands = kind == QUORUM and harness.rabbitmq_version() >= (4, 3)
            equal(_mixed_priorities(app, BY_KIND),
                  ["long.9", "short.9", "long.1", "short.1"] if has_few_bands else ["short.9", "long.9", "short.1", "long.1"])
            equal(_mixed_priorities(app, {"mode": "shadow"}), ["long.9", "short.9", "long.1", "short.1"])
            equal(_mixed_priorities(app, {**BY_KIND, "work.respect_priority": "never"}),
                  ["short.1", "short.9", "long.1", "long.9"])


def priorities_mean_nothing_where_the_intake_has_none():
    with Application() as app:
        app.v.declare(INTAKE)
        equal(_mixed_priorities(app, {"mode": "shadow"}), ["long.1", "short.1", "long.9", "short.9"])


def shadow_mode_keeps_priorities_with_a_work_queue_of_the_first_release():
    with Application() as app:
        app.v.declare(INTAKE, {"x-max-priority": 10})
        app.v.declare(WORK, {"x-max-priority": 2})
        equal(_mixed_priorities(app, {"mode": "shadow"}), ["long.9", "short.9", "long.1", "short.1"])


def a_single_active_consumer_gets_jobs_in_the_order_of_arrival():
    for kind in KINDS:
        with Application() as app:
            app.v.declare(INTAKE, {**kind, "x-single-active-consumer": True})
            with app.forwarding_daemon({**BY_KIND, "work.type": "classic"}):  # such a quorum queue refuses basic.get
                bodies = [f"{('long', 'short')[number % 2]}.{number}" for number in range(40)]
                _enqueue(app, *bodies)
                equal(_order(app, 40), bodies)


def a_retry_loop_keeps_its_counts_and_its_priority():
    for kind in ({"x-max-priority": 10}, QUORUM):
        with Application() as app:
            app.v.declare("dead", {"x-message-ttl": 1, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": INTAKE})
            app.v.declare(INTAKE, {**kind, **TO_DEAD})
            with app.forwarding_daemon(BY_KIND):
                _enqueue(app, "short", priority=1)
                priorities = set()
                for rounds in range(4):
                    method, properties, _ = app.v.get(WORK)
                    counts = [(one["queue"], one["count"]) for one in properties.headers.get("x-death", [])]
                    equal(counts, [("dead", rounds), (INTAKE, rounds)] if rounds else [])
                    priorities.add(properties.priority)
                    app.v.channel.basic_reject(method.delivery_tag, requeue=False)
                equal(len(priorities), 1)
                app.v.channel.basic_publish("", INTAKE, b"again", app.v.get(WORK)[1])
                equal([one["count"] for one in app.v.get(WORK)[1].headers["x-death"]], [4, 4], "published again by a worker")


def a_redriven_job_has_its_producers_priority_again():
    with Application() as app:
        app.v.declare(INTAKE, {**TO_DEAD, "x-max-priority": 10, "x-dead-letter-routing-key": app.v.declare(PARKED)})
        with app.forwarding_daemon(BY_KIND):
            _enqueue(app, "short", priority=1)
            method, properties, _ = app.v.get(WORK)
            assert properties.priority != 1
            app.v.channel.basic_reject(method.delivery_tag, requeue=False)
            app.v.wait_depth(PARKED, 1)
        app.v.cli("parked", "redrive", "all")
        equal(app.v.get(INTAKE)[1].priority, 1)


def a_quorum_work_queue_counts_deliveries():
    _needs_rabbitmq_4()
    with Application() as app:
        app.v.declare("dead")
        app.v.declare(INTAKE, {**QUORUM, **TO_DEAD, "x-delivery-limit": 3})
        _enqueue(app, "poison")
        app.v.channel.basic_reject(app.v.get(INTAKE)[0].delivery_tag, requeue=True)
        with app.forwarding_daemon({**BY_KIND, "work.type": "quorum"}):
            for count in range(4):
                method, properties, _ = app.v.get(WORK)
                equal(properties.headers.get("x-delivery-count", 0), count)
                app.v.channel.basic_reject(method.delivery_tag, requeue=True)
            app.v.wait_depth("dead", 1)


def a_quorum_work_queue_orders_levels():
    _needs_rabbitmq_4()
    with Application(kind=QUORUM) as app:
        app.declare_intake()
        with app.forwarding_daemon({**BY_KIND, "work.type": "quorum"}):
            _enqueue(app, "long", "short")
            equal(_order(app, 2), ["short", "long"])


def an_older_work_queue_that_parks_dead_jobs_keeps_working():
    with Application() as app:
        app.v.declare(INTAKE, {**QUORUM, **TO_DEAD, "x-delivery-limit": 3})
        app.v.declare(WORK, {**QUORUM, **TO_DEAD, "x-dead-letter-routing-key": app.v.declare(PARKED), "x-delivery-limit": 3})
        with app.forwarding_daemon() as daemon:
            _enqueue(app, "poison")
            for _ in range(4):
                app.v.channel.basic_reject(app.v.get(WORK)[0].delivery_tag, requeue=True)
            app.v.wait_depth(PARKED, 1)
            assert "dead-letter-target" in _work(daemon)["differences"], _work(daemon)
        app.v.cli("parked", "redrive", "all")
        equal(app.v.get(INTAKE)[2], b"poison")


def a_quorum_work_queue_that_may_not_dead_letter_has_no_delivery_limit():
    with Application() as app:
        app.v.declare(INTAKE, {**QUORUM, **TO_DEAD, "x-delivery-limit": 3})
        with app.forwarding_daemon({"work.type": "quorum"}, app.v.user(*RELEASED_PERMISSIONS)) as daemon:
            assert "dead-letter-exchange, delivery-limit" in _work(daemon)["differences"], _work(daemon)
            _enqueue(app, "poison")
            for _ in range(6):
                app.v.channel.basic_reject(app.v.get(WORK)[0].delivery_tag, requeue=True)


def a_quorum_work_queue_has_bands_from_4_3_on():
    with Application() as app:
        app.v.declare(INTAKE, {**QUORUM, **TO_DEAD})
        relay = app.enter_context(LaterRabbit(harness.amqp_port(), "4.3.5"))
        with app.forwarding_daemon({**BY_KIND, "amqp.uri": app.v.uri(port=relay.port)}) as daemon:
            equal((app.v.queues()[WORK][0], _work(daemon)["differences"]), ("quorum", ""))
            for body, priority in (("long.none", None), ("long.low", 1), ("short.none", None), ("short.zero", 0)):
                _enqueue(app, body, priority=priority)
            app.v.wait_depth(WORK, 4)
            equal({body: properties.priority for _, properties, body in harness.get_all(app.v.channel, WORK)},
                  {b"short.none": 8, b"long.none": 6, b"long.low": 3, b"short.zero": 2})
            wait_until(lambda: _work(daemon)["differences"] == "max-priority")


def a_quorum_queue_is_left_alone_on_rabbitmq_3():
    with Application(kind=QUORUM) as app:
        app.declare_intake()
        relay = app.enter_context(LaterRabbit(harness.amqp_port(), "3.13"))
        daemon = app.start_daemon({"amqp.uri": app.v.uri(port=relay.port)})
        worker = app.start_worker(obstacle="no_priorities")
        _enqueue(app, "job")
        equal((worker.take().queue, daemon.status()["intake"]["received"]), (INTAKE, 0))


def a_quorum_queue_with_a_low_length_limit_is_left_alone():
    _needs_rabbitmq_4()
    with Application(kind=QUORUM) as app:
        app.declare_intake({"x-max-length": 99, "x-overflow": "reject-publish"})
        daemon = app.start_daemon()
        worker = app.start_worker(obstacle="length_limit")
        _enqueue(app, "job")
        equal((worker.take().queue, daemon.status()["intake"]["received"]), (INTAKE, 0))


def a_backlog_that_overfills_a_quorum_work_queue_is_left_to_the_workers():
    _needs_rabbitmq_4()
    with Application(kind=QUORUM) as app:
        app.declare_intake({"x-max-length": 100, "x-overflow": "reject-publish"})
        app.start_daemon({"mode": "shadow"})
        worker = app.start_worker()
        _enqueue(app, *range(90))
        app.v.wait_depth(INTAKE, 0)
        _enqueue(app, *range(90, 150))
        app.await_obstacle("length_limit")
        equal(sorted(map(int, worker.work(150))), list(range(150)))
        app.await_obstacle("")


def workers_that_have_not_moved_keep_their_jobs():
    for kind in forwarded_kinds():
        with Application() as app:
            app.v.declare(INTAKE, kind)
            worker = app.subscribe(INTAKE, auto_ack=True)
            daemon = app.start_daemon()
            _enqueue(app, *range(50))
            wait_until(lambda: len(worker.bodies()) == 50 and _work(daemon)["held_back"], what=daemon.status)
            equal((daemon.http("/readyz")[0], daemon.log().count("event=work.no_workers")), (200, 1))
            app.consume(worker, WORK, auto_ack=True)
            equal((app.await_decision(), daemon.status()["intake"]["channels_up"]), ("", 1))
            _enqueue(app, "moved")
            wait_until(lambda: _work(daemon)["confirmed"] == 1)
            equal(_work(daemon)["held_back"], "")


def workers_that_declare_the_intake_after_the_daemon_keep_their_jobs():
    with Application() as app:
        daemon = app.start_daemon(until="event=intake.missing")
        with app.frozen_daemon():  # so that the worker is there when the daemon finds the queue
            app.v.declare(INTAKE)
            worker = app.subscribe(INTAKE, auto_ack=True)
        daemon.wait_log("event=intake.found")
        _enqueue(app, *range(50))
        wait_until(lambda: len(worker.bodies()) == 50 and _work(daemon)["held_back"], what=daemon.status)
        equal(_work(daemon)["published"], 0)


def a_worker_without_the_package_that_comes_after_the_daemon_gets_every_job():
    for kind in KINDS:
        with Application() as app:
            app.v.declare(INTAKE, kind)
            daemon = app.start_daemon()
            _enqueue(app, "early")
            app.await_obstacle("no_workers")
            worker = app.start_worker(INTAKE, auto_ack=True, obstacle="intake_workers")
            assert _work(daemon)["held_back"]
            _enqueue(app, "late")
            wait_until(lambda: worker.bodies() == [b"early", b"late"])


if __name__ == "__main__":
    harness.main(globals())
