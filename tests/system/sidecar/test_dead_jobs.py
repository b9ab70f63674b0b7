"""A job that is rejected, expires or reaches a delivery limit ends as on plain RabbitMQ.

A test marked with `like_plain_rabbitmq` runs on plain RabbitMQ first, and must return the same result through the sidecar.
"""
import collections
import contextlib
import os
import tempfile
import time

import pika
from generated.link import Link
from rig import CLASSIC, INTAKE, QUORUM, WORK, Application, equal, forwarded_kinds, harness, like_plain_rabbitmq, wait_until

TO_DLX = {"dead-letter-exchange": "dlx"}
OWN_QUEUES = rf"(harbinger\.work\.)?{INTAKE}"
ORDER = {"exchange": "shop", "key": "order"}
BODIES = [str(number) for number in range(10)]


def _declare(app, arguments=None):
    """Jobs come through the exchange `shop` with the key `order`. Only that key leads from `dlx` to the queue `dead`."""
    for exchange in ("shop", "dlx"):
        app.v.channel.exchange_declare(exchange, "direct", durable=True)
    app.v.channel.queue_bind(app.v.declare("dead"), "dlx", "order")
    app.v.channel.queue_bind(app.declare_intake(arguments), "shop", "order")


@like_plain_rabbitmq
def a_new_policy_gets_rejected_jobs_even_if_it_comes_while_they_wait(app):
    _declare(app)
    app.start_daemon(is_managed=True)
    worker = app.start_worker()
    app.publish(BODIES, **ORDER)
    app.v.policy(INTAKE, TO_DLX)
    worker.reject(len(BODIES))
    dead = app.dead_letters(len(BODIES), worker)
    if app.daemon:
        equal(app.daemon.status()["problems"], [])
        assert "rule=dead-letter" not in app.daemon.log(), app.daemon.log()
    return dead


@like_plain_rabbitmq
def a_visible_policy_for_all_queues_is_followed_when_it_changes(app):
    _declare(app)
    app.v.policy(".*", {"dead-letter-exchange": "retired"})
    app.start_daemon(is_managed=True)
    worker = app.start_worker()
    app.publish(BODIES, **ORDER)
    app.v.policy(".*", TO_DLX)
    worker.reject(len(BODIES))
    return app.dead_letters(len(BODIES), worker)


@like_plain_rabbitmq
def the_daemon_needs_no_permission_on_the_dead_letter_exchange(app):
    _declare(app, {"x-dead-letter-exchange": "dlx"})
    own = rf"^harbinger\.|^{INTAKE}$"
    app.start_daemon(user=app.v.user(own, rf"{own}|^amq\.default$", f"{own}|^celeryev$"))
    worker = app.start_worker()
    app.publish(BODIES, **ORDER)
    worker.reject(len(BODIES))
    return app.dead_letters(len(BODIES), worker)


def _loop(app, n_rounds):
    """Returns the counts in x-death at each attempt of one job."""
    app.v.channel.queue_delete("dead")
    app.v.channel.queue_bind(app.v.declare("wait", {"x-message-ttl": 1, "x-dead-letter-exchange": "shop"}), "dlx", "order")
    app.start_daemon(is_managed=True)
    worker = app.start_worker()
    app.publish(["job"], **ORDER)
    seen = []
    for _ in range(n_rounds):
        job = worker.take()
        assert app.is_plain or "x-harbinger-id" in job.properties.headers, "the job has passed Harbinger"
        seen.append([(one["queue"], one["reason"], one["count"]) for one in (job.properties.headers or {}).get("x-death", [])])
        worker.channel.basic_reject(job.tag, requeue=False)
    return seen


@like_plain_rabbitmq
def a_retry_loop_by_a_policy_counts_each_round_once(app):
    _declare(app)
    app.v.policy(INTAKE, TO_DLX)
    return _loop(app, 4)


@like_plain_rabbitmq
def a_retry_loop_by_an_argument_counts_for_the_intake(app):
    _declare(app, {"x-dead-letter-exchange": "dlx"})
    return _loop(app, 4)


@like_plain_rabbitmq
def a_dead_letter_can_be_replayed_to_the_exchange_in_its_history(app):
    _declare(app)
    app.v.policy(INTAKE, TO_DLX)
    app.start_daemon(is_managed=True)
    worker = app.start_worker()
    app.publish(["job"], **ORDER)
    worker.reject(1)
    worker.until(lambda: app.v.depth("dead"), "the dead letter")
    (method, properties, body), = harness.get_all(app.v.channel, "dead")
    app.v.channel.basic_publish(properties.headers["x-death"][0]["exchange"], method.routing_key, body, properties)
    return worker.work(1)


def _bodies(dead):
    return [(body, key) for body, key, *_ in dead]


@like_plain_rabbitmq
def an_operators_ttl_is_followed_when_it_is_raised(app):
    _declare(app)
    app.v.policy(INTAKE, TO_DLX)
    app.v.policy(INTAKE, {"message-ttl": 1000}, of_operator=True)
    app.start_daemon(is_managed=True)
    worker = app.start_worker()
    app.await_policy("1000")
    app.publish(["running"], **ORDER)
    running = worker.take()
    worker.channel.basic_cancel(worker.channel.consumer_tags[-1])
    app.publish(BODIES, **ORDER)
    expired = _bodies(app.dead_letters(len(BODIES), worker))

    app.v.policy(INTAKE, {"message-ttl": 600000}, of_operator=True)
    app.await_policy("600000")
    app.publish(BODIES, **ORDER)
    app.v.declare("clock", {"x-message-ttl": 1500, "x-dead-letter-exchange": "dlx", "x-dead-letter-routing-key": "order"})
    app.v.channel.basic_publish("", "clock", "the old TTL has passed")
    app.v.wait_depth("dead", 1)
    worker.finish(running)
    if app.is_plain:
        worker.consume(INTAKE)
    return expired, sorted(worker.work(len(BODIES)))


def _fail_until_dead(app, worker):
    """Returns how often the only job was delivered, and its dead letter."""
    n_attempts = 0
    while worker.until(lambda: worker.in_hand or app.v.depth("dead"), "a delivery or a dead letter") != 1:
        worker.channel.basic_reject(worker.take().tag, requeue=True)
        n_attempts += 1
    return n_attempts, app.dead_letters(1, worker)


@like_plain_rabbitmq(kinds=[QUORUM])
def a_job_at_the_delivery_limit_ends_at_the_intakes_exchange(app):
    _declare(app, {"x-delivery-limit": 10})
    app.v.policy(INTAKE, TO_DLX)
    app.start_daemon(is_managed=True)
    worker = app.start_worker()
    app.publish(["poison"], **ORDER)
    return _fail_until_dead(app, worker)


def _take(worker, body):
    """A job that reaches the delivery limit can raise its consumer's prefetch, so the worker may have others in hand."""
    job = worker.until(lambda: next((job for job in worker.in_hand if job.body == body), None), f"the job {body}")
    worker.in_hand.remove(job)
    return job


def _spend_deliveries(worker, body):
    for _ in range(11):
        worker.channel.basic_nack(_take(worker, body).tag, requeue=True)


def a_job_that_has_spent_its_deliveries_before_its_turn_gets_a_second_set_and_keeps_its_follower_behind_it():
    """The update waits for the import, and the export for the update. A backlog that the daemon inherits counts as long."""
    if not (4, 0) <= harness.rabbitmq_version() < (4, 3):
        raise harness.Skip("only RabbitMQ 4.0 to 4.2 let a job overtake and count its nacks")
    with Application(kind=QUORUM) as app:
        _declare(app, {"x-delivery-limit": 10})
        app.v.policy(INTAKE, {**TO_DLX, "dead-letter-routing-key": "order"})
        with app.running_daemon(is_managed=True):
            worker = app.start_worker(WORK)
        app.enqueue(["update"], key=WORK, priority=5, headers={"x-harbinger-id": "a-2-0-x", "x-harbinger-priority": "0/5"})
        worker.until(lambda: worker.in_hand, "the update")
        app.enqueue(["import", "export"], key=WORK)
        app.start_daemon(is_managed=True)
        equal(app.await_decision(), "", "the obstacle")

        _spend_deliveries(worker, b"update")
        worker.finish(_take(worker, b"import"))
        _spend_deliveries(worker, b"export")
        update = _take(worker, b"update")
        assert (update.properties.priority or 0) <= 4, "the update overtakes again"
        worker.finish(update)
        equal(_fail_until_dead(app, worker), (11, [("export", "order", INTAKE, "delivery_limit", 1)]))


def a_crash_loop_costs_a_job_two_deliveries():
    """Each daemon dies as it forwards the job, and the worker is too busy to save that."""
    kind, = forwarded_kinds([QUORUM])
    with tempfile.TemporaryDirectory() as folder, Link(harness.amqp_port()) as link, Application(kind=kind) as app:
        _declare(app, {"x-delivery-limit": 10})
        settings = {"amqp.uri": app.v.uri(port=link.port), "snapshot.path": f"{folder}/snapshot"}
        app.start_daemon(settings)
        worker = app.start_worker()
        app.stop_daemon()
        app.enqueue(["in hand"])
        in_hand = worker.take()
        link.hold_at(b"deadly", 1)
        app.start_daemon(settings)
        equal(app.await_decision(), "", "the obstacle")
        app.enqueue(["deadly"])

        def has_stepped_aside():
            return app.daemon.status()["work"]["obstacle"] == "delivery_limit"

        while wait_until(lambda: link.is_holding or has_stepped_aside(), what="the job's next delivery") and link.is_holding:
            app.kill_daemon()
            link.is_holding = False
            app.start_daemon(settings)
            equal(app.v.unsettled(INTAKE), 2, "the jobs that are left")
        assert "has crashed" in app.daemon.status()["work"]["why"], app.daemon.status()
        worker.finish(in_hand)
        job = worker.take()
        equal((job.body, job.properties.headers["x-delivery-count"]), (b"deadly", 2))
        worker.finish(job)
        app.await_obstacle("")
        assert not os.path.exists(f"{folder}/snapshot.starting")


def a_hidden_delivery_limit_above_the_default_ends_no_job_early():
    if harness.rabbitmq_major() < 4:
        raise harness.Skip("quorum queues have a default delivery limit from RabbitMQ 4.0 on")
    with Application(kind=QUORUM) as app:
        _declare(app, {"x-dead-letter-exchange": "dlx"})
        app.v.policy(INTAKE, {"delivery-limit": 50})
        app.start_daemon()
        worker = app.start_worker()
        app.publish(["poison"], **ORDER)
        equal(_fail_until_dead(app, worker), (3 * 21, [("poison", "order", INTAKE, "delivery_limit", 1)]))


def no_job_is_lost_while_both_queues_are_full():
    for kind in forwarded_kinds():
        for overflow in ("reject-publish", "drop-head"):
            with Application(kind=kind) as app:
                _declare(app)
                app.v.policy(OWN_QUEUES, {**TO_DLX, "max-length": 5, "overflow": overflow})
                app.start_daemon(is_managed=True)
                would_step_aside = overflow == "drop-head" or kind == QUORUM
                worker = app.start_worker(WORK) if would_step_aside else app.start_worker()
                accepted = []
                for body in map(str, range(60)):
                    with contextlib.suppress(pika.exceptions.NackError):
                        app.enqueue([body], **ORDER)
                        accepted.append(body)
                rejected = collections.Counter()
                while worker.until(lambda: worker.in_hand or app.v.depth("dead") == len(accepted),
                                   "a job or the last dead letter") is not True:
                    job = worker.take()
                    rejected[job.body] += 1
                    worker.channel.basic_reject(job.tag, requeue=False)
                equal(_bodies(app.dead_letters(len(accepted), worker)), [(body, "order") for body in sorted(accepted)])
                equal(set(rejected.values()), {1}, "the attempts of a job")


@like_plain_rabbitmq(kinds=[CLASSIC])
def a_forwarded_job_keeps_its_dead_letter_when_the_intake_gets_a_limit_and_is_full(app):
    unlimited = {**TO_DLX, "overflow": "reject-publish"}  # a classic queue that gets both rules at once drops its head first
    limited = {**unlimited, "max-length": 2}
    _declare(app)
    app.v.channel.queue_bind("dead", "dlx", "moved")
    app.v.policy(INTAKE, unlimited)
    app.start_daemon(is_managed=True)
    worker = app.start_worker()
    app.publish(BODIES, **ORDER)
    keys = []

    def reject_two():
        """The worker keeps the job that it gets from the sidecar's intake, so that queue stays full."""
        for _ in range(2):
            job = worker.until(lambda: next((job for job in worker.in_hand if job.body != b"filler"), None), "a job")
            worker.in_hand.remove(job)
            worker.channel.basic_reject(job.tag, requeue=False)
        app.v.wait_depth("dead", 2)
        keys.extend((body, method.routing_key) for method, _, body in harness.get_all(app.v.channel, "dead"))

    app.v.policy(INTAKE, limited)
    app.await_obstacle("work_queue_drops")
    app.await_way_back(detour="dlx")
    app.await_decision()
    with contextlib.suppress(pika.exceptions.NackError):
        app.enqueue(["filler"] * 10, **ORDER)
    reject_two()
    app.stop_daemon()
    reject_two()
    app.start_daemon(is_managed=True)
    reject_two()
    app.v.policy(INTAKE, {**limited, "dead-letter-routing-key": "moved"})
    app.await_way_back(detour="moved")
    reject_two()

    app.stop_daemon()
    app.v.policy(INTAKE, unlimited)
    app.start_daemon(is_managed=True)
    app.await_way_back()
    return keys


@like_plain_rabbitmq(kinds=[CLASSIC])
def a_retry_loop_goes_on_when_the_intake_gets_a_limit(app):
    _declare(app)
    app.v.channel.queue_delete("dead")
    app.v.channel.queue_bind(app.v.declare("wait", {"x-message-ttl": 1, "x-dead-letter-exchange": "shop"}), "dlx", "order")
    app.v.policy(INTAKE, TO_DLX)
    app.start_daemon(is_managed=True)
    worker = app.start_worker()
    app.publish(["job"], **ORDER)
    worker.reject(1)
    retried = worker.take()
    app.v.policy(INTAKE, {**TO_DLX, "max-length": 1000})
    app.await_way_back(detour="dlx")
    worker.channel.basic_reject(retried.tag, requeue=False)
    worker.reject(1)
    return worker.work(1)


@like_plain_rabbitmq
def a_worker_without_the_package_gets_no_dead_job(app):
    _declare(app)
    app.v.policy(INTAKE, TO_DLX)
    app.start_daemon(is_managed=True)
    leaving = app.start_worker()
    app.publish(["job"], **ORDER)
    job = leaving.take()
    for tag in leaving.channel.consumer_tags:
        leaving.channel.basic_cancel(tag)
    rolled_back = app.subscribe(INTAKE), app.subscribe(INTAKE)  # a quorum queue still counts the consumer that has the job
    app.await_way_back(detour="dlx")
    leaving.channel.basic_reject(job.tag, requeue=False)
    return _bodies(app.dead_letters(1, rolled_back[0])), rolled_back[1].bodies()


@like_plain_rabbitmq(kinds=[CLASSIC])
def a_worker_without_the_package_gets_no_job_that_expired_while_there_was_no_worker(app):
    """One job outlasts its deadline behind another, and is dropped when that one is moved to wake an autoscaler."""
    _declare(app)
    app.v.policy(INTAKE, TO_DLX)
    app.start_daemon(is_managed=True)
    leaving = app.start_worker()
    app.publish(["running", "lasting"], **ORDER)
    running = leaving.take()
    app.publish(["brief"], **ORDER, expiration="1500")
    time.sleep(1.5)
    for tag in leaving.channel.consumer_tags:
        leaving.channel.basic_cancel(tag)
    leaving.finish(running)
    if app.daemon:
        app.daemon.wait_log("event=work.restored")
    rolled_back = app.subscribe(INTAKE)
    job = rolled_back.take()
    rolled_back.finish(job)
    dead = _bodies(app.dead_letters(1, rolled_back))
    app.enqueue(["retry"], job.method.exchange, job.method.routing_key)
    return job.body, dead, rolled_back.take().body


def a_worker_without_the_package_gets_no_dead_job_after_the_delivery_limit_was_raised():
    kind, = forwarded_kinds([QUORUM])
    with Application(kind=kind) as app:
        _declare(app)
        app.v.policy(INTAKE, {**TO_DLX, "delivery-limit": 10})
        app.start_daemon(is_managed=True)
        leaving = app.start_worker()
        app.publish(["job"], **ORDER)
        app.v.policy(INTAKE, {**TO_DLX, "delivery-limit": 50})
        app.await_policy(r'limit\":50')
        app.stop_worker(leaving)
        rolled_back = app.subscribe(INTAKE)
        app.await_way_back(detour="dlx")
        app.v.channel.basic_reject(app.v.get(WORK)[0].delivery_tag, requeue=False)
        equal(_bodies(app.dead_letters(1, rolled_back)), [("job", "order")])


def no_job_is_dead_lettered_twice_while_the_detour_ends():
    with Application() as app:
        _declare(app)
        app.v.channel.queue_bind("dead", "dlx", WORK)
        app.v.policy(INTAKE, TO_DLX)
        app.start_daemon(is_managed=True)
        leaving = app.start_worker()
        app.publish(["first"], **ORDER, expiration="3600000")
        app.stop_worker(leaving)
        app.await_way_back(detour="dlx")
        worker, sent = app.subscribe(WORK), ["first"]

        def reject_many():
            for _ in range(500):
                sent.append(str(len(sent)))
                app.enqueue(sent[-1:], key=WORK)
                worker.channel.basic_reject(worker.take().tag, requeue=False)
        wait_until(lambda: reject_many() or f"harbinger.back.{INTAKE}" not in app.v.queues(), what="the detour's end")
        worker.reject(1)
        app.await_forwarded()
        equal([letter.body for letter in app.dead_letters(len(sent), worker)], sorted(sent))


def workers_that_return_meet_no_detour_after_the_delivery_limit_was_raised():
    """It would end a job at the work queue's lower limit."""
    kind, = forwarded_kinds([QUORUM])
    with Application(kind=kind) as app:
        _declare(app)
        app.v.policy(INTAKE, {**TO_DLX, "delivery-limit": 10})
        app.start_daemon(is_managed=True)
        leaving = app.start_worker()
        app.publish(["job"], **ORDER, expiration="3600000")
        app.v.policy(INTAKE, {**TO_DLX, "delivery-limit": 50})
        app.await_policy(r'limit\":50')
        app.stop_worker(leaving)
        wait_until(lambda: app.statuses()[0]["work"]["obstacle"] == "no_workers", what=app.statuses)
        app.let_pass(1)
        app.subscribe()

        def is_back():
            assert f"harbinger.back.{INTAKE}" not in app.v.queues(), "the way back takes its detour"
            return app.statuses()[0]["work"]["obstacle"] != "no_workers"
        wait_until(is_back, what=app.statuses)


def with_at_least_once_a_worker_without_the_package_gets_no_dead_job_and_a_full_queue_loses_none():
    kind, = forwarded_kinds([QUORUM])
    harness.evaluate("application:set_env(rabbit, dead_letter_worker_publisher_confirm_timeout, 3000).")
    with Application(kind=kind) as app:
        _declare(app)
        app.v.policy(INTAKE, {**TO_DLX, "dead-letter-strategy": "at-least-once", "overflow": "reject-publish"})
        app.v.policy("dead", {"max-length": 0, "overflow": "reject-publish"})
        app.start_daemon(is_managed=True)
        leaving = app.start_worker()
        app.publish(["job"], **ORDER)
        app.stop_worker(leaving)
        rolled_back = app.subscribe(INTAKE)
        app.await_way_back(detour="at-least-once")
        app.v.channel.basic_reject(app.v.get(WORK)[0].delivery_tag, requeue=False)
        app.let_pass(1)
        equal((app.v.depth("dead"), rolled_back.poll()), (0, []), "the dead letters and the jobs")

        app.stop_worker(rolled_back)
        worker = app.start_worker()
        app.await_way_back()
        app.v.policy("dead", {"max-length": 10})
        equal(_bodies(app.dead_letters(1, worker)), [("job", "order")])


@like_plain_rabbitmq
def the_way_back_returns_with_a_deleted_intake(app):
    _declare(app)
    app.v.policy(INTAKE, TO_DLX)
    app.start_daemon(is_managed=True)
    worker = app.start_worker()
    app.v.channel.queue_delete(INTAKE)
    worker.wait_cancelled()
    app.v.channel.queue_bind(app.declare_intake(), "shop", "order")
    app.consume(worker, INTAKE)
    equal(app.await_decision(), "", "the obstacle")
    app.publish(BODIES, **ORDER)
    worker.reject(len(BODIES))
    return app.dead_letters(len(BODIES), worker)


def a_restarted_daemon_knows_the_way_back_although_rabbitmq_cuts_its_name():
    with Application(intake="i" * 90) as app:
        app.declare_intake({"x-max-priority": 3})
        for _ in range(2):
            with app.running_daemon() as daemon:
                daemon.wait_log("event=check.not_checked")
                equal(daemon.status()["work"]["differences"], "")
                assert "w" * 90 not in "".join(line for line in daemon.log().splitlines() if "not_checked" in line), daemon.log()


def jobs_stay_in_the_intake_if_an_older_work_queue_would_drop_them():
    for of_intake, of_work in (({"x-dead-letter-exchange": "dlx"}, {}),
                               ({"x-dead-letter-exchange": "dlx", "x-message-ttl": 600000},
                                {"x-dead-letter-exchange": "dlx", "x-message-ttl": 1})):
        with Application() as app:
            _declare(app, of_intake)
            app.v.declare(WORK, {"x-max-priority": 2, **of_work})
            app.start_daemon()
            worker = app.start_worker(obstacle="work_queue_drops")
            app.enqueue(BODIES, **ORDER)
            worker.reject(len(BODIES))
            equal(app.dead_letters(len(BODIES), worker), [(body, "order", INTAKE, "rejected", 1) for body in BODIES])
            fixes = [one["fix"] for one in app.daemon.status()["problems"] if one["problem"] == "not_forwarding"]
            assert "replace the work queue" in "".join(fixes), app.daemon.status()["problems"]


harness.main(globals())
