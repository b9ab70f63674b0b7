"""A job keeps its routing key when a worker of the sidecar rejects it, and when it is redriven."""
import json
import re

import pika
from rig import INTAKE, PARKED, RELEASED_PERMISSIONS, WORK, Application, equal, harness, wait_until

FANOUT = f"harbinger.to.{WORK}"
WARNING = "event=work.routing_key"


def _queues(app, *bindings):
    """The intake takes order.* from amq.topic. Both queues dead-letter to an exchange with these keys bound to `dead`."""
    app.v.channel.exchange_declare("graveyard", "topic")
    for key in bindings:
        app.v.channel.queue_bind(app.v.declare("dead"), "graveyard", key)
    app.v.channel.queue_bind(app.v.declare(INTAKE, {"x-dead-letter-exchange": "graveyard"}), "amq.topic", "order.*")
    app.v.declare(WORK, {"x-max-priority": 2, "x-dead-letter-exchange": "graveyard"})
    app.v.declare(PARKED)  # which amqp.topology: check requires


def _reject_next(app):
    method, properties, _ = app.v.get(WORK)
    assert "BCC" not in properties.headers, properties.headers
    app.v.channel.basic_reject(method.delivery_tag, requeue=False)


def _dead_key(app, exchange="amq.topic", key="order.paid"):
    """Publishes a job and rejects it; the routing key of its one dead letter."""
    app.publish([b"job"], exchange, key)
    _reject_next(app)
    method = app.v.get("dead")[0]
    equal(method.message_count, 0, "further copies")
    app.v.channel.basic_ack(method.delivery_tag)
    return method.routing_key


def a_binding_on_the_original_key_matches():
    with Application() as app:
        _queues(app, "order.*", INTAKE)
        with app.forwarding_daemon() as daemon:
            equal(_dead_key(app), "order.paid")
            equal(_dead_key(app, "", INTAKE), INTAKE)
            assert WARNING not in daemon.log()
        equal(app.v.findings(WORK), "")


def a_policy_parks_the_dead_jobs_of_an_older_work_queue_and_a_redrive_keeps_the_key():
    with Application() as app:
        app.v.declare(WORK, {"x-max-priority": 2})
        app.v.policy(WORK, {"dead-letter-exchange": "", "dead-letter-routing-key": app.v.declare(PARKED)})
        app.v.channel.queue_bind(app.v.declare(INTAKE), "amq.topic", "order.*")
        with app.forwarding_daemon(is_managed=True):
            app.publish([b"job"], "amq.topic", "order.paid")
            _reject_next(app)
            app.v.wait_depth(PARKED, 1)
            equal(app.v.cli("parked", "redrive", "all"), "redriven: 1\n")
            equal(app.v.get(WORK)[0].routing_key, "order.paid")
            equal(app.v.depth(WORK), 0)


def _redriven_through_the_proxy(app, user="guest"):
    """Parks a job and redrives it as `user`. Returns the route and the properties with which a worker then gets it."""
    backend = {"backend": "proxy"}
    app.v.channel.queue_bind(app.v.declare(INTAKE), "amq.topic", "order.*")
    with app.running_daemon({**backend, "proxy.listen": "127.0.0.1:0", "broker.max_attempts": 1}) as daemon:
        port = int(re.search(r"event=proxy.up address=\S*:(\d+)", daemon.log())[1])
        with harness.connect(app.v.uri(port=port)) as connection:
            worker = connection.channel()
            deliveries = worker.consume(INTAKE, inactivity_timeout=60)
            app.enqueue([b"the worker's trial, whose failure the daemon would not count"])
            worker.basic_ack(next(deliveries)[0].delivery_tag)
            daemon.wait_serving()
            app.enqueue([b"job"], "amq.topic", "order.paid", expiration="86400000", headers={"n": 1})
            worker.basic_nack(next(deliveries)[0].delivery_tag)
            app.v.wait_depth(PARKED, 1)
            equal(app.v.cli("parked", "redrive", "all", settings=backend, uri=app.v.uri(user)), "redriven: 1\n")
            method, properties, _ = next(deliveries)
    return method.exchange, method.routing_key, method.redelivered, properties.expiration, properties.headers


def a_redriven_job_reaches_a_worker_at_the_proxy_with_its_route():
    with Application() as app:
        equal(_redriven_through_the_proxy(app), ("amq.topic", "order.paid", False, "86400000", {"n": 1}))


def without_permission_for_copies_it_is_redriven_under_the_queues_name():
    with Application() as app:
        user = app.v.user(*3 * [r"^(?!harbinger\.copies\.)"])
        equal(_redriven_through_the_proxy(app, user), ("", INTAKE, False, "86400000", {"n": 1}))


def _retry(app, back_to, rounds=4):
    """One job fails again and again, and a queue with a TTL sends it to the exchange `back_to` each time."""
    app.v.channel.queue_bind(app.v.declare("wait", {"x-message-ttl": 1, "x-dead-letter-exchange": back_to}), "graveyard", INTAKE)
    with app.forwarding_daemon() as daemon:
        app.publish([b"job"])
        for _ in range(rounds):
            _reject_next(app)
        wait_until(lambda: daemon.status()["intake"]["received"] == rounds + 1, what=daemon.status)
        app.publish([b"end"])
        bodies = []
        while set(bodies) != {b"job", b"end"}:
            bodies.append(app.v.get(WORK)[2])
        equal((len(bodies), app.v.depth(WORK)), (2, 0), "the job once, and the end")


def a_retry_loop_through_the_default_exchange_does_not_multiply_a_job():
    with Application() as app:
        _queues(app)
        _retry(app, "")


def a_retry_loop_through_a_named_exchange_keeps_the_key_in_every_round():
    with Application() as app:
        _queues(app)
        app.v.channel.queue_bind(INTAKE, "amq.direct", INTAKE)
        _retry(app, "amq.direct")


@harness.idle_workers()
def a_deleted_queue_or_exchange_is_made_again():
    """A daemon that has just recovered may still be binding, and RabbitMQ 4.2 spoils a binding that crosses a deletion."""
    with Application() as app:
        app.v.channel.queue_bind(app.v.declare(INTAKE), "amq.topic", "order.*")
        for delete in lambda: app.v.channel.queue_delete(WORK), lambda: app.v.channel.exchange_delete(FANOUT):
            with app.running_daemon() as daemon:
                delete()
                app.enqueue([b"job"], "amq.topic", "order.paid")
                wait_until(lambda: daemon.status()["work"]["confirmed"] == 1, what=daemon.log)
                equal([method.routing_key for method, _, _ in harness.get_all(app.v.channel, WORK)], ["order.paid"])


def a_worker_may_declare_an_exchange_named_like_its_queue():
    """Celery does."""
    with Application() as app:
        app.declare_intake()
        app.start_daemon()
        equal(app.v.channel.exchange_declare(WORK, "direct", durable=True).method, pika.spec.Exchange.DeclareOk())


def without_the_exchange_jobs_flow_and_both_programs_warn():
    with Application() as app:
        _queues(app, WORK)
        released = app.v.user(*RELEASED_PERMISSIONS)
        for user, mode, reason in ((released, "declare", "ACCESS_REFUSED"), ("guest", "check", "does not exist"),
                                   ("guest", "off", "amqp.topology is off")):
            with app.forwarding_daemon({"amqp.topology": mode}, user) as daemon:
                equal(_dead_key(app), WORK)
                assert any(WARNING in line and reason in line for line in daemon.log().splitlines()), daemon.log()
            found = app.v.findings(WORK, uri=app.v.uri(user), settings={"amqp.topology": mode})
            assert "as its routing key" in found and reason in found, found
        assert FANOUT not in harness.ctl("list_exchanges", "-p", app.v.name, "name")


def the_warning_is_not_repeated_while_the_work_queue_is_missing():
    with Application() as app:
        app.declare_intake()
        daemon = app.start_daemon({"amqp.topology": "off"}, until=WARNING)
        app.let_pass(6)  # the daemon looks for the queue every 5 s
        equal(daemon.log().count(WARNING), 1, daemon.log())


def an_exchange_that_is_not_bound_stops_no_job():
    with Application() as app:
        _queues(app, "#")
        with app.running_daemon():  # which declares the rest
            app.await_count()
        app.v.channel.exchange_delete(FANOUT)
        app.v.channel.exchange_declare(FANOUT, "fanout", durable=True, auto_delete=True)
        with app.forwarding_daemon({"amqp.topology": "check"}) as daemon:
            equal(_dead_key(app), WORK)
            daemon.wait_log("is not bound")


def the_permissions_of_the_definitions_suffice():
    definitions = json.loads((harness.ROOT / "deploy/rabbitmq/definitions.json").read_text(encoding="utf-8"))
    granted = definitions["permissions"][0]
    with Application() as app:
        _queues(app, "order.*")
        with app.forwarding_daemon(user=app.v.user(granted["configure"], granted["write"], granted["read"])) as daemon:
            equal(_dead_key(app), "order.paid")
            assert "level=warn" not in daemon.log(), daemon.log()


if __name__ == "__main__":
    harness.main(globals())
