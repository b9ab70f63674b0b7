"""With backend rabbitmq, the work queue keeps the rules of the intake (docs/reference/work-queue.md)."""
import contextlib
import signal

import pika
from vhost import INTAKE, PARKED, QUORUM, RELEASED_PERMISSIONS, WORK, Daemon, Vhost, harness
from later_rabbit import LaterRabbit

equal, wait_until = harness.equal, harness.wait_until
TO_DEAD = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
BY_KIND = {"mode": "static", "static.short": "0", "static.long": "2"}
KINDS: tuple[dict, ...] = ({}, QUORUM)


def _publish(v, *bodies, **properties):
    """The part of a body before any dot is the kind of job."""
    for body in map(str, bodies):
        v.channel.basic_publish("", INTAKE, body, pika.BasicProperties(type=body.split(".")[0], **properties))


def _order(v, count):
    v.wait_depth(WORK, count)
    return [body.decode() for _, _, body in harness.get_all(v.channel, WORK)]


def _work(daemon):
    return daemon.status()["work"]


def _needs_rabbitmq_4():
    if harness.rabbitmq_major() < 4:
        raise harness.Skip("quorum queues have priorities from RabbitMQ 4.0 on")


def a_new_work_queue_inherits_and_is_accepted_at_the_next_start():
    rules = {**TO_DEAD, "x-max-length": 20, "x-max-length-bytes": 9000, "x-message-ttl": 600000, "x-single-active-consumer": True}
    for kind in KINDS:
        with Vhost() as v:
            v.declare(INTAKE, {**kind, **rules})
            for _ in range(2):
                with Daemon({"work.type": "classic"}, uri=v.uri()) as daemon:
                    equal(_work(daemon)["differences"].removesuffix(", consumer-timeout"), "delivery-count" if kind else "")
            arguments = v.queues()[WORK][1]
            del arguments["x-max-priority"]
            equal(arguments, {**rules, "x-overflow": "reject-publish", "x-queue-type": "classic"})


def an_existing_work_queue_is_used_and_each_difference_is_logged_once():
    with Vhost() as v:
        v.declare(INTAKE, {**TO_DEAD, "x-max-length": 20, "x-single-active-consumer": True, "x-max-priority": 10})
        v.declare(WORK, {"x-max-priority": 2})
        with Daemon(uri=v.uri()) as daemon:
            _publish(v, "job")
            equal(_order(v, 1), ["job"])
            wait_until(lambda: daemon.status()["uptime_s"] > 2)
            equal(_work(daemon)["differences"], "dead-letter-exchange, max-length, single-active-consumer, max-priority")
            equal(daemon.log().count("event=work.differs"), 4)


def without_permission_for_the_dead_letter_exchange_the_rest_is_inherited():
    with Vhost() as v:
        v.declare(INTAKE, {**TO_DEAD, "x-max-length": 20})
        with Daemon(uri=v.uri(v.user(*RELEASED_PERMISSIONS))) as daemon:
            equal(_work(daemon)["differences"], "dead-letter-exchange")
            equal(v.queues()[WORK][1]["x-max-length"], 20)


def the_work_queue_is_not_created_before_the_intake():
    with Vhost() as v, Daemon({"intake.create": "false"}, uri=v.uri(), wait=False) as daemon:
        daemon.wait_log(f"queue '{PARKED}' was created")
        assert WORK not in v.queues()
        v.declare("dead")
        v.declare(INTAKE, TO_DEAD)
        daemon.wait_log(f"queue '{WORK}' was created")
        _publish(v, "job")
        wait_until(lambda: _work(daemon)["confirmed"] == 1, what=daemon.log)
        v.channel.basic_reject(v.get(WORK)[0].delivery_tag, requeue=False)
        v.wait_depth("dead", 1)
        assert "event=work.routing_key" not in daemon.log(), daemon.log()


def the_work_queue_is_not_created_while_the_intake_is_away():
    harness.delete_topology()
    with harness.connect() as connection:
        connection.channel().queue_declare(INTAKE, durable=True, arguments={"x-max-length": 7})
        harness.set_queue_state(INTAKE, "crashed")
        with Daemon() as daemon:
            assert f"queue '{WORK}' was created" not in daemon.log(), daemon.log()
            harness.set_queue_state(INTAKE, "live")
            daemon.wait_log(f"queue '{WORK}' was created")
            equal(_work(daemon)["differences"], "")
    harness.delete_topology()


def a_deleted_work_queue_is_noticed_without_a_job():
    with Vhost() as v:
        v.declare(INTAKE, {"x-max-length": 7})
        with Daemon(uri=v.uri()) as daemon:
            v.channel.queue_delete(WORK)
            wait_until(lambda: daemon.log().count(f"queue '{WORK}' was created") == 2, what=daemon.log)
            equal(v.queues()[WORK][1]["x-max-length"], 7)
        with Daemon({"amqp.topology": "check"}, uri=v.uri()) as daemon:
            v.channel.queue_delete(WORK)
            wait_until(lambda: "the work queue is missing" in daemon.http("/readyz")[1])
            v.declare(WORK)
            wait_until(lambda: daemon.http("/readyz")[0] == 200)


def stale_jobs_expire_in_a_work_queue_without_a_ttl():
    for kind in KINDS:
        with Vhost() as v:
            v.declare("dead")
            v.declare(INTAKE, {**kind, **TO_DEAD, "x-message-ttl": 300})
            v.declare(WORK, {"x-max-priority": 2, **TO_DEAD})
            with Daemon(uri=v.uri()):
                _publish(v, *range(20))
                v.wait_depth("dead", 20)
                dead = harness.get_all(v.channel, "dead")
                equal({properties.headers["x-death"][0]["reason"] for _, properties, _ in dead}, {"expired"})


def a_bounded_work_queue_is_refilled_in_order_and_without_a_pause():
    for kind in KINDS:
        with Vhost() as v:
            v.declare(INTAKE, kind)
            v.declare(WORK, {"x-max-priority": 2, "x-max-length": 5, "x-overflow": "reject-publish"})
            with Daemon({"mode": "shadow"}, uri=v.uri()) as daemon:
                wait_until(lambda: "waiting" in _work(daemon))
                _publish(v, *range(100))
                wait_until(lambda: _work(daemon)["full"])
                equal(daemon.http("/readyz")[0], 200)
                for number in range(100):
                    equal(int(v.get(WORK)[2]), number)
                equal(_work(daemon)["nacked"], 0)


def a_job_above_the_limit_in_bytes_blocks_no_other():
    with Vhost() as v:
        v.declare(INTAKE)
        v.declare(WORK, {"x-max-priority": 2, "x-max-length-bytes": 100, "x-overflow": "reject-publish"})
        with Daemon(uri=v.uri()):
            _publish(v, "a." + "x" * 100, "small")
            equal(v.get(WORK)[2], b"small")
            assert "max-length-bytes" in v.get(PARKED)[1].headers["x-harbinger-parked-reason"]


def _mixed_priorities(v, settings):
    with Daemon(settings, uri=v.uri()) as daemon:
        for priority in (1, 9):
            _publish(v, f"long.{priority}", f"short.{priority}", priority=priority)
            wait_until(lambda n=2 if priority == 1 else 4: _work(daemon)["confirmed"] == n)
    return _order(v, 4)


def the_producers_priority_goes_first_and_then_the_shortest():
    for kind in ({"x-max-priority": 10}, QUORUM)[:2 if harness.rabbitmq_major() >= 4 else 1]:
        with Vhost() as v:
            v.declare(INTAKE, kind)
            if kind == QUORUM and harness.rabbitmq_version() < (4, 3):
                v.declare(WORK, {"x-max-priority": 5})  # a quorum queue would have too few priorities
            has_few_bands = kind == QUORUM and harness.rabbitmq_version() >= (4, 3)
            equal(_mixed_priorities(v, BY_KIND),
                  ["long.9", "short.9", "long.1", "short.1"] if has_few_bands else ["short.9", "long.9", "short.1", "long.1"])
            equal(_mixed_priorities(v, {"mode": "shadow"}), ["long.9", "short.9", "long.1", "short.1"])
            equal(_mixed_priorities(v, {**BY_KIND, "work.respect_priority": "never"}), ["short.1", "short.9", "long.1", "long.9"])


def priorities_mean_nothing_where_the_intake_has_none():
    with Vhost() as v:
        v.declare(INTAKE)
        equal(_mixed_priorities(v, {"mode": "shadow"}), ["long.1", "short.1", "long.9", "short.9"])


def shadow_mode_keeps_priorities_with_a_work_queue_of_the_first_release():
    with Vhost() as v:
        v.declare(INTAKE, {"x-max-priority": 10})
        v.declare(WORK, {"x-max-priority": 2})
        equal(_mixed_priorities(v, {"mode": "shadow"}), ["long.9", "short.9", "long.1", "short.1"])


@harness.without_workers()
def a_single_active_consumer_gets_jobs_in_the_order_of_arrival():
    for kind in KINDS:
        with Vhost() as v:
            v.declare(INTAKE, {**kind, "x-single-active-consumer": True})
            with Daemon({**BY_KIND, "work.type": "classic"}, uri=v.uri()):  # such a quorum queue refuses basic.get
                bodies = [f"{('long', 'short')[number % 2]}.{number}" for number in range(40)]
                _publish(v, *bodies)
                equal(_order(v, 40), bodies)


def a_retry_loop_keeps_its_counts_and_its_priority():
    for kind in ({"x-max-priority": 10}, QUORUM):
        with Vhost() as v:
            v.declare("dead", {"x-message-ttl": 1, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": INTAKE})
            v.declare(INTAKE, {**kind, **TO_DEAD})
            with Daemon(BY_KIND, uri=v.uri()):
                _publish(v, "short", priority=1)
                priorities = set()
                for rounds in range(4):
                    method, properties, _ = v.get(WORK)
                    counts = [(one["queue"], one["count"]) for one in properties.headers.get("x-death", [])]
                    equal(counts, [("dead", rounds), (INTAKE, rounds)] if rounds else [])
                    priorities.add(properties.priority)
                    v.channel.basic_reject(method.delivery_tag, requeue=False)
                equal(len(priorities), 1)
                v.channel.basic_publish("", INTAKE, b"again", v.get(WORK)[1])
                equal([one["count"] for one in v.get(WORK)[1].headers["x-death"]], [4, 4], "published again by a worker")


def a_redriven_job_has_its_producers_priority_again():
    with Vhost() as v:
        v.declare(INTAKE, {"x-max-priority": 10, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "harbinger.parked"})
        with Daemon(BY_KIND, uri=v.uri()):
            _publish(v, "short", priority=1)
            method, properties, _ = v.get(WORK)
            assert properties.priority != 1
            v.channel.basic_reject(method.delivery_tag, requeue=False)
            v.wait_depth("harbinger.parked", 1)
        v.cli("parked", "redrive", "all")
        equal(v.get(INTAKE)[1].priority, 1)


def a_quorum_work_queue_counts_deliveries_and_orders_levels():
    _needs_rabbitmq_4()
    with Vhost() as v:
        v.declare("dead")
        v.declare(INTAKE, {**QUORUM, **TO_DEAD, "x-delivery-limit": 3})
        _publish(v, "poison")
        v.channel.basic_reject(v.get(INTAKE)[0].delivery_tag, requeue=True)
        with Daemon({**BY_KIND, "work.type": "quorum"}, uri=v.uri()):
            for count in range(4):
                method, properties, _ = v.get(WORK)
                equal(properties.headers.get("x-delivery-count", 0), count)
                v.channel.basic_reject(method.delivery_tag, requeue=True)
            v.wait_depth("dead", 1)
            _publish(v, "long", "short")
            equal(_order(v, 2), ["short", "long"])


def an_older_work_queue_that_parks_dead_jobs_keeps_working():
    with Vhost() as v:
        v.declare(INTAKE, {**QUORUM, **TO_DEAD, "x-delivery-limit": 3})
        v.declare(WORK, {**QUORUM, **TO_DEAD, "x-dead-letter-routing-key": PARKED, "x-delivery-limit": 3})
        with Daemon(uri=v.uri()) as daemon:
            _publish(v, "poison")
            for _ in range(4):
                v.channel.basic_reject(v.get(WORK)[0].delivery_tag, requeue=True)
            v.wait_depth(PARKED, 1)
            assert "dead-letter-target" in _work(daemon)["differences"], _work(daemon)
        v.cli("parked", "redrive", "all")
        equal(v.get(INTAKE)[2], b"poison")


def a_quorum_work_queue_that_may_not_dead_letter_has_no_delivery_limit():
    with Vhost() as v:
        v.declare(INTAKE, {**QUORUM, **TO_DEAD, "x-delivery-limit": 3})
        with Daemon({"work.type": "quorum"}, uri=v.uri(v.user(*RELEASED_PERMISSIONS))) as daemon:
            assert "dead-letter-exchange, delivery-limit" in _work(daemon)["differences"], _work(daemon)
            _publish(v, "poison")
            for _ in range(6):
                v.channel.basic_reject(v.get(WORK)[0].delivery_tag, requeue=True)


def a_quorum_work_queue_has_bands_from_4_3_on():
    with Vhost() as v:
        v.declare(INTAKE, {**QUORUM, **TO_DEAD})
        with LaterRabbit(harness.amqp_port(), "4.3.5") as relay, Daemon(BY_KIND, uri=v.uri(port=relay.port)) as daemon:
            equal((v.queues()[WORK][0], _work(daemon)["differences"]), ("quorum", ""))
            for body, priority in (("long.none", None), ("long.low", 1), ("short.none", None), ("short.zero", 0)):
                _publish(v, body, priority=priority)
            v.wait_depth(WORK, 4)
            equal({body: properties.priority for _, properties, body in harness.get_all(v.channel, WORK)},
                  {b"short.none": 8, b"long.none": 6, b"long.low": 3, b"short.zero": 2})
            wait_until(lambda: _work(daemon)["differences"] == "max-priority")


@contextlib.contextmanager
def _old_worker(v):
    """Consumes the intake at a low priority. Yields its channel, and a function that returns the bodies so far."""
    bodies = []

    def received():
        connection.process_data_events(0)
        return bodies
    with harness.connect(v.uri()) as connection:
        channel = connection.channel()
        channel.basic_consume(INTAKE, lambda *delivery: bodies.append(delivery[3]), auto_ack=True, arguments={"x-priority": -1})
        yield channel, received


def workers_that_have_not_moved_keep_their_jobs():
    for kind in KINDS:
        with Vhost() as v:
            v.declare(INTAKE, kind)
            with _old_worker(v) as (channel, received), Daemon(uri=v.uri()) as daemon:
                _publish(v, *range(50))
                wait_until(lambda: len(received()) == 50 and _work(daemon)["held_back"], what=daemon.status)
                equal((daemon.http("/readyz")[0], daemon.log().count("event=work.no_workers")), (200, 1))
                channel.basic_consume(WORK, lambda *_: None, auto_ack=True)
                wait_until(lambda: daemon.status()["intake"]["channels_up"] == 1)
                _publish(v, "moved")
                wait_until(lambda: _work(daemon)["confirmed"] == 1)
                equal(_work(daemon)["held_back"], "")


def workers_that_declare_the_intake_after_the_daemon_keep_their_jobs():
    with Vhost() as v, Daemon({"intake.create": "false"}, uri=v.uri(), wait=False) as daemon:
        daemon.wait_log("event=intake.missing")
        daemon.signal(signal.SIGSTOP)  # so that the worker is there when the daemon finds the queue
        v.declare(INTAKE)
        with _old_worker(v) as (_, received):
            daemon.signal(signal.SIGCONT)
            daemon.wait_log("event=intake.found")
            _publish(v, *range(50))
            wait_until(lambda: len(received()) == 50 and _work(daemon)["held_back"], what=daemon.status)
            equal(_work(daemon)["published"], 0)


def a_worker_that_comes_after_the_daemon_gets_the_later_jobs():
    for kind in KINDS:
        with Vhost() as v:
            v.declare(INTAKE, kind)
            with Daemon(uri=v.uri()) as daemon:
                _publish(v, "early")
                v.wait_depth(WORK, 1)
                with _old_worker(v) as (_, received):
                    wait_until(lambda: _work(daemon)["held_back"])
                    wait_until(lambda: v.channel.queue_declare(INTAKE, passive=True).method.consumer_count == 1)
                    _publish(v, "late")
                    wait_until(lambda: received() == [b"late"])
                    equal(daemon.stop(), 0)
                    wait_until(lambda: received() == [b"late", b"early"])


def a_second_replica_takes_over_although_there_is_no_worker():
    with Vhost() as v, Daemon(uri=v.uri()) as first:
        wait_until(lambda: first.status()["intake"]["channels_up"] == 1)
        with Daemon({"reports.queue": "harbinger.reports.b"}, uri=v.uri()) as second:
            _publish(v, "one")
            v.wait_depth(WORK, 1)
            equal(second.http("/readyz")[0], 200)
            first.stop()
            _publish(v, "two")
            v.wait_depth(WORK, 2)


if __name__ == "__main__":
    harness.main(globals())
