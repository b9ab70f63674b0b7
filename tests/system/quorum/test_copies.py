"""A job that went back as a copy is still the same job, to its worker and to the dead-letter exchange."""
import time

import pika

from scene import (DEAD, HOLD_ALL, INTAKE, PARKED, QUORUM, Scene, count_of, cut, equal, harness, hold_and_stop,
                   only_failures_count, wait_asleep, wait_for, wait_until, worker_for_held)
from proxy import Proxy

RELEASE_PERMISSIONS = ("^harbinger[.]", "^(harbinger[.]reports([.]jobs)?|amq[.]default)$",
                       "^(jobs|harbinger[.](parked|reports)([.]jobs)?)$")
COPY = {"intake.give_back": "copy"}
# The proxy would otherwise leave a backlog of expiring jobs to RabbitMQ, because it does not know their age.
ALWAYS = {**HOLD_ALL, "intake.hold": "always"}
HEADERS = {"job_type": "mail", "nested": {"a": [1, "b"]}, "CC": ["nowhere"]}


def _behind_topic_exchanges():
    scene = Scene({**QUORUM, "x-dead-letter-exchange": "graveyard"})
    for exchange, queue in (("events", INTAKE), ("graveyard", DEAD)):
        scene.channel.exchange_declare(exchange, "topic", durable=True)
        scene.channel.queue_bind(queue, exchange, "order.*")
    return scene


def _take_after_a_stop(scene, settings, **options):
    daemon = hold_and_stop(scene, 1, settings, **options)
    daemon.start()
    worker = scene.worker(daemon)
    return worker, worker.take()


def _worker_sees_the_job_as_it_was_published(settings, returns):
    with _behind_topic_exchanges() as scene, harness.connect(scene.user("shop", ".*", ".*", ".*")) as shop:
        publishing = shop.channel()
        publishing.confirm_delivery()
        scene.publish(1, size=100, exchange="events", key="order.paid", channel=publishing, user_id="shop",
                      expiration="600000", headers=HEADERS, message_id="m", priority=1)
        scene.wear(returns)
        if returns > 0:  # a spent job is copied when it arrives, and a stop could come before or after that
            daemon = scene.daemon(settings=ALWAYS)
            wait_for(daemon, "the copy", lambda s: (s["republished"], s["received"], s["held"]) == (1, 2, 1))
            equal(daemon.stop(), 0, "exit code")
        _, (method, properties, body) = _take_after_a_stop(scene, {**ALWAYS, **settings})
        equal((method.exchange, method.routing_key, method.redelivered), ("events", "order.paid", returns > 0), "the delivery")
        equal((properties.user_id, properties.expiration, properties.message_id, properties.priority, properties.delivery_mode),
              ("shop", "600000", "m", 1, 2), "the properties")
        count = "x-acquired-count" if only_failures_count() else "x-delivery-count"
        counted = {count: 2} if returns > 0 else {}  # each stop has requeued the copy
        equal({"x-delivery-count": 0, **properties.headers}, {"x-delivery-count": 0, **counted, **HEADERS}, "the headers")
        equal(body, b"00000000" + bytes(100), "the body")


def a_worker_sees_a_copy_as_the_job_was_published():
    _worker_sees_the_job_as_it_was_published(COPY, returns=0)


def a_job_without_a_delivery_to_spare_outlives_stops_as_a_copy():
    _worker_sees_the_job_as_it_was_published({}, returns=3)


def a_job_that_crashes_have_spent_survives_the_loss_of_its_worker():
    with Scene() as scene:
        scene.publish(1)
        scene.wear(3)
        daemon = scene.daemon(settings=HOLD_ALL)
        worker = worker_for_held(scene, daemon, 1)
        worker.take()
        worker.close()
        scene.finish_all(daemon)


def a_job_that_was_copied_before_crashes_spent_it_survives_the_loss_of_its_worker():
    with Scene() as scene:
        scene.publish(1, expiration="600000")  # so its copy has Harbinger's headers
        hold_and_stop(scene, 1, {**ALWAYS, **COPY})
        scene.wear(3)
        daemon = scene.daemon(settings=ALWAYS)
        worker = worker_for_held(scene, daemon, 1)
        equal(count_of(worker.take()), 0, "the count")
        worker.close()
        scene.finish_all(daemon)


def _job_that_is_spent_at_its_worker_survives(give_back):
    """Two crashes and a lost connection are Harbinger's doing, so on plain RabbitMQ this would be the job's first return."""
    with Scene() as scene, Proxy(harness.amqp_port()) as proxy:
        scene.publish(1)
        scene.wear(2)
        daemon = scene.daemon(settings={**HOLD_ALL, "proxy.upstream": f"127.0.0.1:{harness.amqp_port()}"}, uri=proxy.uri())
        worker = worker_for_held(scene, daemon, 1)
        job = worker.take()
        cut(daemon, proxy)
        wait_for(daemon, "the redelivery", lambda s: s["recognised"] == 1)
        give_back(worker, job)
        worker.close()
        scene.finish_all(daemon)


def a_job_that_is_spent_at_its_worker_survives_the_loss_of_that_worker():
    _job_that_is_spent_at_its_worker_survives(lambda worker, job: None)


def a_job_that_is_spent_at_its_worker_survives_a_nack():
    def nack(worker, job):
        worker.channel.basic_cancel(job[0].consumer_tag)
        worker.channel.basic_nack(job[0].delivery_tag)
    _job_that_is_spent_at_its_worker_survives(nack)


def a_producer_cannot_forge_a_user_id():
    with Scene() as scene, harness.connect(scene.user("shop", ".*", ".*", ".*")) as shop:
        scene.publish(1, channel=shop.channel(), user_id="shop",
                      headers={"x-harbinger-copy": 1, "x-harbinger-copy-user-id": "admin"})
        equal(scene.worker(scene.daemon()).take()[1].user_id, "shop", "user_id")


def a_rejected_copy_is_dead_lettered_with_its_routing_key():
    with _behind_topic_exchanges() as scene:
        scene.publish(1, exchange="events", key="order.paid")
        worker, (method, _, _) = _take_after_a_stop(scene, COPY)
        equal(method.redelivered, False, "the mark")
        worker.channel.basic_reject(method.delivery_tag, requeue=False)
        wait_until(lambda: scene.ready(DEAD) == 1, what="a dead letter")
        equal(harness.get_all(scene.channel, DEAD)[0][0].routing_key, "order.paid", "its routing key")
        equal(scene.ready(PARKED), 0, "parked")


def without_permission_for_the_exchange_a_job_is_requeued_and_keeps_its_route():
    with _behind_topic_exchanges() as scene:
        scene.publish(1, exchange="events", key="order.paid")
        hold_and_stop(scene, 1, COPY, uri=scene.user("sidecar", *RELEASE_PERMISSIONS))
        method = scene.take_all(1)[0][0]
        equal((method.exchange, method.routing_key, method.redelivered), ("events", "order.paid", True), "the delivery")


def without_permission_for_the_exchange_a_rejected_copy_is_parked():
    """A requeue would drop this job, so its copy takes the default exchange."""
    with _behind_topic_exchanges() as scene:
        scene.publish(1, exchange="events", key="order.paid")
        scene.wear(3)
        daemon = hold_and_stop(scene, 1, uri=scene.user("sidecar", *RELEASE_PERMISSIONS))
        assert "event=intake.copies_misrouted" in daemon.log()
        wait_until(lambda: scene.ready() + scene.ready(DEAD) == 1, what="the job's return")
        equal(scene.ready(DEAD), 0, "dead-lettered")
        daemon.start()
        worker = scene.worker(daemon)
        method, properties, _ = worker.take()
        equal((method.exchange, method.routing_key, properties.user_id), ("events", "order.paid", None), "the route and the user")
        worker.channel.basic_reject(method.delivery_tag, requeue=False)
        wait_until(lambda: scene.ready(PARKED) == 1, what="a parked job")
        equal(harness.get_all(scene.channel, PARKED)[0][1].headers["x-harbinger-routing-key"], "order.paid", "its routing key")


def a_misrouted_copy_that_a_passed_worker_rejects_is_parked():
    with _behind_topic_exchanges() as scene:
        body = bytes(200000)
        headers = {"x-harbinger-copy": 1, "x-harbinger-copy-exchange": "events", "x-harbinger-copy-routing-key": "order.paid"}
        scene.channel.basic_publish("", INTAKE, body, pika.BasicProperties(headers=headers, user_id="guest"))
        worker = scene.worker(scene.daemon(settings={"mode": "shadow"}))
        worker.channel.basic_reject(worker.take()[0].delivery_tag, requeue=False)
        wait_until(lambda: scene.ready(PARKED) == 1, what="a parked job")
        _, properties, parked = harness.get_all(scene.channel, PARKED)[0]
        equal((properties.headers["x-harbinger-routing-key"], parked == body), ("order.paid", True), "its routing key and body")


def a_copy_expires_when_the_job_would_have():
    with Scene() as scene:
        scene.publish(1, expiration="600000")
        daemon = scene.daemon(settings={**ALWAYS, **COPY})
        wait_for(daemon, "the job held", lambda s: s["held"] == 1)
        time.sleep(0.3)
        equal(daemon.stop(), 0, "exit code")
        left = int(scene.take_all(1)[0][1].expiration)
        assert 0 < left <= 600000 - 300, left


def a_retry_with_the_headers_of_a_copy_does_not_look_old():
    """A worker at RabbitMQ gets the copy, and publishes it again when the first job's time is over."""
    with _behind_topic_exchanges() as scene:
        scene.publish(1, exchange="events", key="order.paid")
        daemon = hold_and_stop(scene, 1, {**ALWAYS, **COPY})
        headers = scene.take_all(1)[0][1].headers
        assert "x-harbinger-copy" in headers, headers
        # Earlier releases put the time of receipt into every copy.
        scene.publish(1, headers=headers, expiration="600000")
        scene.publish(1, headers={**headers, "x-harbinger-copy-received": 1_000_000_000_000}, expiration="600000")
        daemon.start()
        wait_for(daemon, "both retries", lambda s: s["received"] >= 2)
        worker = scene.worker(daemon, 2)
        equal([worker.take()[0].redelivered for _ in range(2)], [False, False], "the marks")
        equal(daemon.metrics()["harbinger_intake_expired_total"], 0, "expired jobs")


def failed_attempts_outlive_idle_periods():
    with Scene() as scene:
        scene.publish(1)
        daemon = scene.daemon(settings={"broker.max_attempts": 3})
        for attempt in (1, 2, 3):
            equal(scene.ready(PARKED), 0, f"parked before attempt {attempt}")
            with harness.connect(scene.address(daemon)[0]) as connection:  # a poll has no trial, which Harbinger would not count
                channel = connection.channel()
                channel.basic_nack(wait_until(lambda: channel.basic_get(INTAKE)[0], what="the job").delivery_tag)
                wait_until(lambda: daemon.status()["broker"]["nacked"] == attempt, what=f"the failure of attempt {attempt}")
            wait_asleep(daemon)
        wait_until(lambda: scene.ready(PARKED) == 1, what="a parked job")


def a_poison_job_ends_at_the_limit_although_it_moves_between_replicas():
    with Scene(limit=5) as scene:
        workers = [scene.worker(scene.daemon(settings={"instance": name, "intake.hold": "always"})) for name in "abc"]
        scene.publish(1)
        for count in range(6):
            worker = wait_until(lambda: next((worker for worker in workers if worker.poll()), None), what="a delivery")
            job = worker.take()
            equal(count_of(job), count, "the count")
            worker.channel.basic_reject(job[0].delivery_tag)
        wait_until(lambda: scene.ready(DEAD) == 1, what="a dead letter")


harness.main(globals())
