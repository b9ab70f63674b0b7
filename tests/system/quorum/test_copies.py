"""A job whose delivery count was reset is still the same job, to its worker and to the dead-letter exchange."""
import time

import pika

from scene import DEAD, INTAKE, OWN_COUNT, PARKED, QUORUM, Scene, Worker, cut, equal, harness, intake, wait_for, wait_until
from proxy import Proxy

RELEASE_PERMISSIONS = ("^harbinger[.]", "^(harbinger[.]reports|amq[.]default)$", "^(jobs|harbinger[.](parked|reports))$")
HEADERS = {"job_type": "mail", "nested": {"a": [1, "b"]}, "CC": ["nowhere"]}


def _behind_topic_exchanges():
    scene = Scene({**QUORUM, "x-dead-letter-exchange": "graveyard"})
    for exchange, queue in (("events", INTAKE), ("graveyard", DEAD)):
        scene.channel.exchange_declare(exchange, "topic", durable=True)
        scene.channel.queue_bind(queue, exchange, "order.*")
    return scene


def _take_a_copy(scene, daemon):
    worker = scene.worker(daemon)
    delivery = worker.take()
    wait_for(daemon, "one copy", lambda s: s["republished"] == 1)
    return worker, delivery


def a_worker_sees_the_job_as_it_was_published():
    with _behind_topic_exchanges() as scene, harness.connect(scene.user("shop", ".*", ".*", ".*")) as shop:
        scene.publish(1, size=100, exchange="events", key="order.paid", channel=shop.channel(), user_id="shop",
                      expiration="600000", headers=HEADERS, message_id="m", priority=1)
        scene.wear(2)
        _, (method, properties, body) = _take_a_copy(scene, scene.daemon(settings=OWN_COUNT))
        equal((method.exchange, method.routing_key, method.redelivered), ("events", "order.paid", True), "the delivery")
        equal((properties.user_id, properties.expiration, properties.message_id, properties.priority, properties.delivery_mode),
              ("shop", "600000", "m", 1, 2), "the properties")
        equal({name: value for name, value in properties.headers.items() if (name, value) != ("x-delivery-count", 0)}, HEADERS)
        equal(body, b"00000000" + bytes(100), "the body")


def a_producer_cannot_forge_a_user_id():
    with Scene() as scene, harness.connect(scene.user("shop", ".*", ".*", ".*")) as shop:
        scene.publish(1, channel=shop.channel(), user_id="shop",
                      headers={"x-harbinger-copy": 1, "x-harbinger-copy-user-id": "admin"})
        equal(scene.worker(scene.daemon()).take()[1].user_id, "shop", "user_id")


def a_rejected_copy_is_dead_lettered_with_its_routing_key():
    with _behind_topic_exchanges() as scene:
        scene.publish(1, exchange="events", key="order.paid")
        scene.wear(2)
        worker, (method, _, _) = _take_a_copy(scene, scene.daemon(settings=OWN_COUNT))
        worker.channel.basic_reject(method.delivery_tag, requeue=False)
        wait_until(lambda: scene.ready(DEAD) == 1, what="a dead letter")
        equal(harness.get_all(scene.channel, DEAD)[0][0].routing_key, "order.paid", "its routing key")
        equal(scene.ready(PARKED), 0, "parked")


def without_permission_for_the_exchange_a_rejected_copy_is_parked():
    with _behind_topic_exchanges() as scene:
        scene.publish(1, exchange="events", key="order.paid")
        scene.wear(2)
        daemon = scene.daemon(settings=OWN_COUNT, uri=scene.user("sidecar", *RELEASE_PERMISSIONS))
        worker, (method, properties, _) = _take_a_copy(scene, daemon)
        equal((method.exchange, method.routing_key, properties.user_id), ("events", "order.paid", None), "the route and the user")
        worker.channel.basic_reject(method.delivery_tag, requeue=False)
        wait_until(lambda: scene.ready(PARKED) == 1, what="a parked job")
        equal(harness.get_all(scene.channel, PARKED)[0][1].headers["x-harbinger-routing-key"], "order.paid", "its routing key")
        assert "event=intake.copies_misrouted" in daemon.log()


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
        daemon = scene.daemon()
        worker = scene.worker(daemon)
        method = worker.take()[0]
        time.sleep(0.3)
        worker.channel.basic_nack(method.delivery_tag)  # a failed attempt, which makes the stop publish a copy
        worker.take()
        worker.close()
        equal(daemon.stop(), 0, "exit code")
        left = int(harness.get_all(scene.channel, INTAKE)[0][1].expiration)
        assert 0 < left <= 600000 - 300, left


def failed_attempts_outlive_restarts():
    with Scene() as scene:
        scene.publish(1)
        daemon = scene.daemon(settings={"broker.max_attempts": 3})
        for attempt in (1, 2, 3):
            worker = scene.worker(daemon)
            worker.channel.basic_nack(worker.take()[0].delivery_tag)
            wait_until(lambda: daemon.status()["broker"]["nacked"] == 1, what=f"the failure of attempt {attempt}")
            worker.close()
            if attempt < 3:
                equal(daemon.stop(), 0, "exit code")
                daemon.start()
        wait_until(lambda: scene.ready(PARKED) == 1, what="a parked job")


def lost_connections_cost_a_failing_job_none_of_its_deliveries():
    with Scene() as scene, Proxy(harness.amqp_port()) as proxy:
        scene.publish(1)
        daemon = scene.daemon(settings={"proxy.upstream": f"127.0.0.1:{harness.amqp_port()}"}, uri=proxy.uri())
        worker = scene.worker(daemon)
        for count in range(4):
            method, properties, _ = worker.take()
            equal((properties.headers or {}).get("x-delivery-count", 0), count, "the count")
            if count < 3:
                cut(daemon, proxy)
                wait_for(daemon, "the redelivery", lambda s: s["unbacked"] == 0)
            worker.channel.basic_reject(method.delivery_tag)
        wait_until(lambda: scene.ready(DEAD) == 1, what="a dead letter")
        equal(harness.get_all(scene.channel, DEAD)[0][1].headers["x-first-death-reason"], "delivery_limit", "its reason")


def a_poison_job_ends_at_the_limit_although_it_moves_between_replicas():
    with Scene() as scene:
        workers = [scene.worker(scene.daemon(settings={"instance": name, "intake.hold": "always"})) for name in "abc"]
        scene.publish(1)
        for count in range(4):
            worker = wait_until(lambda: next((worker for worker in workers if worker.poll()), None), what="a delivery")
            method, properties, _ = worker.take()
            equal((properties.headers or {}).get("x-delivery-count", 0), count, "the count")
            worker.channel.basic_reject(method.delivery_tag)
        wait_until(lambda: scene.ready(DEAD) == 1, what="a dead letter")


def copies_wait_while_the_node_accepts_no_connections():
    """A node that drains closes its listeners, then another replica's connection, and then the daemon's."""
    with Scene() as scene:
        scene.publish(20)
        scene.wear(1)
        other = Worker(scene, harness.AMQP, INTAKE, 20)
        wait_until(lambda: len(other.poll()) == 20, what="all jobs at the other consumer")
        daemon = scene.daemon(settings={**OWN_COUNT, "intake.hold": "always"})  # the other consumer stands for a replica
        worker = scene.worker(daemon)
        daemon.wait_log(f"event=consumer.up queue={INTAKE}")
        time.sleep(1.1)  # a subscription that is younger than a second defers nothing
        harness.evaluate("ok = rabbit_maintenance:suspend_all_client_listeners().")
        try:
            other.close()
            daemon.wait_log("event=intake.copies_wait")
            equal(intake(daemon)["republished"], 0, "copies")
        finally:
            harness.evaluate("ok = rabbit_maintenance:resume_all_client_listeners().")
        worker.work(20)
        equal(intake(daemon)["republished"], 20, "copies")
        scene.finish_all(daemon)


def a_worker_that_connects_during_the_start_gets_no_worn_job():
    """The daemon's own connections are slow, and the worker's is not."""
    with Scene() as scene, Proxy(harness.amqp_port()) as proxy:
        scene.publish(1)
        scene.wear(3)
        proxy("delay all down 10")
        daemon = scene.daemon(settings={**OWN_COUNT, "proxy.upstream": f"127.0.0.1:{harness.amqp_port()}"}, uri=proxy.uri(),
                              wait=False)
        daemon.wait_log("event=proxy.up")
        scene.worker(daemon).take()
        equal(intake(daemon)["republished"], 1, "copies")
        daemon.kill()
        daemon.start()
        scene.finish_all(daemon)


def a_daemon_that_finds_worn_jobs_at_its_start_copies_the_first_one_too():
    """That job goes straight to the worker, and would be dropped by the next crash."""
    with Scene() as scene:
        scene.publish(10)
        scene.wear(3)
        daemon = scene.daemon()
        scene.worker(daemon).take()
        wait_for(daemon, "the copies", lambda s: s["held"] == 10 and s["republishing"] == 0)
        daemon.kill()
        daemon.start()
        scene.finish_all(daemon)


def a_count_from_another_queue_makes_no_copy():
    with Scene() as scene:
        scene.publish(1, headers={"x-delivery-count": 7})
        daemon = scene.daemon()
        scene.finish_all(daemon)
        equal(intake(daemon)["republished"], 0, "copies")


harness.main(globals())
