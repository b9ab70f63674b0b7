"""A job keeps its routing key when a worker of backend rabbitmq rejects it, and when it is redriven."""
import json
import re

import pika
from vhost import INTAKE, PARKED, RELEASED_PERMISSIONS, WORK, Daemon, Vhost, harness

equal = harness.equal
FANOUT = f"harbinger.to.{WORK}"
WARNING = "event=work.routing_key"


def _queues(v, *bindings):
    """The intake takes order.* from amq.topic. The work queue dead-letters to an exchange with these keys bound to `dead`."""
    v.channel.exchange_declare("graveyard", "topic")
    for key in bindings:
        v.channel.queue_bind(v.declare("dead"), "graveyard", key)
    v.channel.queue_bind(v.declare(INTAKE), "amq.topic", "order.*")
    v.declare(WORK, {"x-max-priority": 2, "x-dead-letter-exchange": "graveyard"})


def _reject_next(v):
    method, properties, _ = v.get(WORK)
    assert "BCC" not in properties.headers, properties.headers
    v.channel.basic_reject(method.delivery_tag, requeue=False)


def _dead_key(v, exchange="amq.topic", key="order.paid"):
    """Publishes a job and rejects it; the routing key of its one dead letter."""
    v.channel.basic_publish(exchange, key, b"job")
    _reject_next(v)
    method = v.get("dead")[0]
    equal(method.message_count, 0, "further copies")
    v.channel.basic_ack(method.delivery_tag)
    return method.routing_key


def a_binding_on_the_original_key_matches():
    with Vhost() as v:
        _queues(v, "order.*", INTAKE)
        with Daemon(uri=v.uri()) as daemon:
            equal(_dead_key(v), "order.paid")
            equal(_dead_key(v, "", INTAKE), WORK, "routed by its second key")
            assert WARNING not in daemon.log()
        equal(v.findings(WORK), "")
        with Daemon({"work.routing_key": "original"}, uri=v.uri()):
            equal((_dead_key(v), _dead_key(v, "", INTAKE)), ("order.paid", INTAKE))


def a_binding_on_the_work_queues_name_still_matches():
    with Vhost() as v:
        _queues(v, WORK)
        with Daemon(uri=v.uri()):
            equal((_dead_key(v), _dead_key(v, "", INTAKE)), ("order.paid", WORK))
            v.channel.queue_bind("dead", "graveyard", "order.*")
            equal(_dead_key(v), "order.paid", "with both bindings")
        with Daemon({"work.routing_key": "queue"}, uri=v.uri()) as daemon:
            equal(_dead_key(v), WORK)
            assert WARNING not in daemon.log()


def a_policy_parks_the_dead_jobs_of_an_older_work_queue_and_a_redrive_keeps_the_key():
    with Vhost() as v:
        v.declare(WORK, {"x-max-priority": 2})
        v.policy(WORK, {"dead-letter-exchange": "", "dead-letter-routing-key": PARKED})
        v.channel.queue_bind(v.declare(INTAKE), "amq.topic", "order.*")
        with Daemon(uri=v.uri()):
            v.channel.basic_publish("amq.topic", "order.paid", b"job")
            _reject_next(v)
            v.wait_depth(PARKED, 1)
            equal(v.cli("parked", "redrive", "all"), "redriven: 1\n")
            equal(v.get(WORK)[0].routing_key, "order.paid")
            equal(v.depth(WORK), 0)


def _redriven_through_the_proxy(v, user="guest"):
    """Parks a job and redrives it as `user`. Returns the route and the properties with which a worker then gets it."""
    backend = {"backend": "harbinger"}
    v.channel.queue_bind(v.declare(INTAKE), "amq.topic", "order.*")
    with Daemon({**backend, "proxy.listen": "127.0.0.1:0", "broker.max_attempts": 1}, uri=v.uri()) as daemon:
        port = int(re.search(r"event=proxy.up address=\S*:(\d+)", daemon.log())[1])
        with harness.connect(v.uri(port=port)) as connection:
            worker = connection.channel()
            deliveries = worker.consume(INTAKE, inactivity_timeout=60)
            v.channel.basic_publish("", INTAKE, b"the worker's trial, whose failure the daemon would not count")
            worker.basic_ack(next(deliveries)[0].delivery_tag)
            harness.wait_until(lambda: daemon.status()["hold"]["state"] == "holding", what="the daemon to hold")
            sent = pika.BasicProperties(expiration="86400000", headers={"n": 1})
            v.channel.basic_publish("amq.topic", "order.paid", b"job", sent)
            worker.basic_nack(next(deliveries)[0].delivery_tag)
            v.wait_depth(PARKED, 1)
            equal(v.cli("parked", "redrive", "all", settings=backend, uri=v.uri(user)), "redriven: 1\n")
            method, properties, _ = next(deliveries)
    return method.exchange, method.routing_key, method.redelivered, properties.expiration, properties.headers


def a_redriven_job_reaches_a_worker_at_the_proxy_with_its_route():
    with Vhost() as v:
        equal(_redriven_through_the_proxy(v), ("amq.topic", "order.paid", False, "86400000", {"n": 1}))


def without_permission_for_copies_it_is_redriven_under_the_queues_name():
    with Vhost() as v:
        user = v.user(*3 * [r"^(?!harbinger\.copies\.)"])
        equal(_redriven_through_the_proxy(v, user), ("", INTAKE, False, "86400000", {"n": 1}))


def _retry(v, back_to, rounds=4):
    """One job fails again and again, and a queue with a TTL sends it to the exchange `back_to` each time."""
    v.channel.queue_bind(v.declare("wait", {"x-message-ttl": 1, "x-dead-letter-exchange": back_to}), "graveyard", INTAKE)
    with Daemon(uri=v.uri()) as daemon:
        v.channel.basic_publish("", INTAKE, b"job")
        for _ in range(rounds):
            _reject_next(v)
        harness.wait_until(lambda: daemon.status()["intake"]["received"] == rounds + 1, what=daemon.status)
        v.channel.basic_publish("", INTAKE, b"end")
        bodies = []
        while set(bodies) != {b"job", b"end"}:
            bodies.append(v.get(WORK)[2])
        equal((len(bodies), v.depth(WORK)), (2, 0), "the job once, and the end")


def a_retry_loop_through_the_default_exchange_does_not_multiply_a_job():
    with Vhost() as v:
        _queues(v)
        _retry(v, "")


def a_retry_loop_through_a_named_exchange_keeps_the_key_in_every_round():
    with Vhost() as v:
        _queues(v)
        v.channel.queue_bind(INTAKE, "amq.direct", INTAKE)
        _retry(v, "amq.direct")


def a_deleted_queue_or_exchange_is_made_again():
    """A daemon that has just recovered may still be binding, and RabbitMQ 4.2 spoils a binding that crosses a deletion."""
    with Vhost() as v:
        v.channel.queue_bind(v.declare(INTAKE), "amq.topic", "order.*")
        for delete in lambda: v.channel.queue_delete(WORK), lambda: v.channel.exchange_delete(FANOUT):
            with Daemon(uri=v.uri()) as daemon:
                delete()
                v.channel.basic_publish("amq.topic", "order.paid", b"job")
                harness.wait_until(lambda: daemon.status()["work"]["confirmed"] == 1, what=daemon.log)
                equal([method.routing_key for method, _, _ in harness.get_all(v.channel, WORK)], ["order.paid"])


def a_worker_may_declare_an_exchange_named_like_its_queue():
    """Celery does."""
    with Vhost() as v, Daemon(uri=v.uri()):
        equal(v.channel.exchange_declare(WORK, "direct", durable=True).method, pika.spec.Exchange.DeclareOk())


def without_the_exchange_jobs_flow_and_both_programs_warn():
    with Vhost() as v:
        _queues(v, WORK)
        released = v.uri(v.user(*RELEASED_PERMISSIONS))
        for uri, mode, reason in ((released, "declare", "ACCESS_REFUSED"), (v.uri(), "check", "does not exist"),
                                  (v.uri(), "off", "amqp.topology is off")):
            with Daemon({"amqp.topology": mode}, uri=uri) as daemon:
                equal(_dead_key(v), WORK)
                assert any(WARNING in line and reason in line for line in daemon.log().splitlines()), daemon.log()
            found = v.findings(WORK, uri=uri, settings={"amqp.topology": mode})
            assert "as its routing key" in found and reason in found, found
        assert FANOUT not in harness.ctl("list_exchanges", "-p", v.name, "name")


def an_exchange_that_is_not_bound_stops_no_job():
    with Vhost() as v:
        _queues(v, "#")
        with Daemon({"work.routing_key": "queue"}, uri=v.uri()):
            v.channel.exchange_declare(FANOUT, "fanout", durable=True, auto_delete=True)
        with Daemon({"amqp.topology": "check"}, uri=v.uri()) as daemon:
            equal(_dead_key(v), WORK)
            daemon.wait_log("is not bound")


def the_permissions_of_the_definitions_suffice():
    definitions = json.loads((harness.ROOT / "deploy/rabbitmq/definitions.json").read_text(encoding="utf-8"))
    granted = definitions["permissions"][0]
    with Vhost() as v:
        _queues(v, "order.*")
        with Daemon(uri=v.uri(v.user(granted["configure"], granted["write"], granted["read"]))) as daemon:
            equal(_dead_key(v), "order.paid")
            assert "level=warn" not in daemon.log(), daemon.log()


if __name__ == "__main__":
    harness.main(globals())
