"""Whether a job that Harbinger stops holding is requeued or copied, as a consumer at RabbitMQ sees it."""
import time

import pika

from scene import DEAD, HOLD_ALL, INTAKE, QUORUM, TO_DEAD, Scene, equal, harness, hold_and_stop, intake, wait_for

CLASSIC = {"x-queue-type": "classic"}
HEADERS = {"job_type": "mail", "nested": {"a": [1, "b"]}}
SMALL_WINDOW = {"intake.channels": 1, "intake.window": 10}
PHP_ENVELOPE = rb'O:36:\"Symfony\\Component\\Messenger\\Envelope\":2:{}'
JSON_HEADERS = {"type": "App\\Mail", "X-Message-Stamp-Symfony\\Component\\Messenger\\Stamp\\BusNameStamp": "[]"}


def _behind_an_exchange(arguments=None):
    scene = Scene(arguments)
    scene.channel.exchange_declare("events", "topic", durable=True)
    scene.channel.queue_bind(INTAKE, "events", "order.*")
    return scene


def _numbers(jobs):
    return [int(body[:8]) for _, _, body in jobs]


def _marks(jobs):
    return [method.redelivered for method, _, _ in jobs]


def _headers(properties):
    """Without those that RabbitMQ counts deliveries in."""
    return {name: value for name, value in (properties.headers or {}).items()
            if name not in {"x-delivery-count", "x-acquired-count"}}


def _hold_the_whole_backlog_and_stop(scene, count, settings=None):
    daemon = scene.daemon(settings={**HOLD_ALL, **(settings or {})})
    wait_for(daemon, "all jobs held", lambda s: s["held"] == count)
    time.sleep(0.2)  # for 100 ms the daemon trusts the count from its start, which found these jobs ready
    equal(daemon.stop(), 0, "exit code")


def a_requeue_keeps_the_route_the_headers_and_the_order():
    for arguments in CLASSIC, QUORUM:
        with _behind_an_exchange(arguments) as scene:
            scene.publish(30, exchange="events", key="order.paid", headers=HEADERS)
            hold_and_stop(scene, 10, SMALL_WINDOW)
            jobs = scene.take_all(30)
            equal(_numbers(jobs), list(range(30)), "the order")
            equal([(method.exchange, method.routing_key, _headers(properties)) for method, properties, _ in jobs],
                  30 * [("events", "order.paid", HEADERS)], "the routes and headers")


def jobs_of_the_default_exchange_stay_ahead_of_a_backlog():
    with Scene() as scene:
        scene.publish(30)
        hold_and_stop(scene, 10, SMALL_WINDOW)
        equal(_numbers(scene.take_all(30)), list(range(30)), "the order")


def a_full_queue_keeps_its_newest_jobs():
    for arguments in CLASSIC, QUORUM:
        with Scene({**arguments, **TO_DEAD, "x-max-length": 10}) as scene:
            scene.publish(10)
            daemon = scene.daemon(settings=HOLD_ALL)
            wait_for(daemon, "the oldest jobs held", lambda s: s["held"] == 10)
            scene.publish(30)
            equal(daemon.stop(), 0, "exit code")
            numbers = _numbers(harness.get_all(scene.channel, INTAKE))
            equal(numbers[-10:], list(range(30, 40)), "the last jobs in the queue")


def a_small_backlog_of_the_default_exchange_goes_back_unmarked_and_without_a_header():
    with Scene() as scene:
        scene.publish(20, headers=HEADERS)
        _hold_the_whole_backlog_and_stop(scene, 20)
        jobs = scene.take_all(20)
        equal(_numbers(jobs), list(range(20)), "the order")
        equal([(method.exchange, method.routing_key, method.redelivered, _headers(properties), properties.user_id)
               for method, properties, _ in jobs], 20 * [("", INTAKE, False, HEADERS, None)], "the deliveries")


def symfony_jobs_stay_unmarked_behind_a_named_exchange():
    """The other job shows that only they are copied."""
    with _behind_an_exchange() as scene:
        sent = {PHP_ENVELOPE: None, b'{"to": "a"}': JSON_HEADERS, b"another framework": None}
        for body, headers in sent.items():
            scene.channel.basic_publish("events", "order.paid", body, pika.BasicProperties(headers=headers))
        hold_and_stop(scene, 3)
        equal({body: (method.routing_key, method.redelivered) for method, _, body in scene.take_all(3)},
              {body: ("order.paid", body == b"another framework") for body in sent}, "the routing keys and marks")


def give_back_requeue_copies_nothing():
    with Scene() as scene:
        scene.publish(1)
        scene.channel.basic_publish("", INTAKE, PHP_ENVELOPE)
        _hold_the_whole_backlog_and_stop(scene, 2, {"intake.give_back": "requeue"})
        equal(_marks(scene.take_all(2)), [True, True], "the marks")


def give_back_copy_marks_nothing():
    with _behind_an_exchange() as scene:
        scene.publish(30, exchange="events", key="order.paid")
        hold_and_stop(scene, 10, {**SMALL_WINDOW, "intake.give_back": "copy"})
        jobs = scene.take_all(30)
        equal(_numbers(jobs), [*range(10, 30), *range(10)], "the order")
        equal({(method.routing_key, method.redelivered) for method, _, _ in jobs}, {("order.paid", False)}, "keys and marks")


def an_old_timestamp_marks_nothing():
    """A producer sets it when it schedules a job, which may be long before the job reaches the queue."""
    for ttl, expiration in ({"x-message-ttl": 600000}, None), ({}, "600000"):
        with Scene({**QUORUM, **TO_DEAD, **ttl}) as scene:
            daemon = scene.daemon(settings=HOLD_ALL)
            harness.wait_until(lambda daemon=daemon: daemon.status()["hold"]["state"] == "holding", what="the hold")
            scene.publish(5, timestamp=int(time.time()) - 86400, expiration=expiration)
            wait_for(daemon, "the jobs", lambda s: s["received"] >= 5)
            worker = scene.worker(daemon, 5)
            worker.fill()
            equal(_marks(worker.in_hand), 5 * [False], "the marks")
            equal((intake(daemon)["redelivered"], scene.ready(DEAD)), (0, 0), "redeliveries and dead letters")


harness.main(globals())
