"""No number of `harbinger parked` commands drops a message, whatever the parked queue's delivery limit."""
import json
import signal
import subprocess

import pika
from vhost import INTAKE, PARKED, QUORUM, Vhost, erlang, harness

equal = harness.equal
ROUNDS = 4  # more than any limit that these tests set


def _park(v, count, **properties):
    for number in range(1, count + 1):
        v.channel.basic_publish("", PARKED, str(number), pika.BasicProperties(
            delivery_mode=2, headers={"x-harbinger-id": f"a-{number}"}, **properties))


def _listed(v, *words, **options):
    listed = json.loads(v.cli("parked", "list", "--json", "--limit=1000", *words, **options))
    return [int(one["headers"]["x-harbinger-id"][2:]) for one in listed["messages"]]


def _all_are_there(v, numbers, queue=PARKED):
    v.wait_depth(queue, len(numbers))
    equal([int(body) for _, _, body in harness.get_all(v.channel, queue)], list(numbers), queue)


def looking_costs_nothing_in_a_queue_that_the_first_release_made():
    """In a vhost of quorum queues it has the default limit of 20 from RabbitMQ 4.0 on."""
    with Vhost("quorum") as v:
        v.declare(PARKED)
        _park(v, 3)
        for _ in range(25):
            equal(_listed(v), [1, 2, 3])
        _all_are_there(v, [1, 2, 3])


def looking_costs_nothing_with_a_limit_of_zero():
    with Vhost() as v:
        v.declare(PARKED, {**QUORUM, "x-delivery-limit": 0})
        _park(v, 150)
        for _ in range(ROUNDS):
            assert "150 messages in" in v.cli("parked", "list", "--limit=2")
            equal(json.loads(v.cli("parked", "show", "70", "--json"))["payload"], "70")
            equal(json.loads(v.cli("parked", "show", "a-2", "--json", "--yes"))["payload"], "2")
            v.cli("parked", "show", "a-999", code=4)
        _all_are_there(v, range(1, 151))


def a_policy_that_nobody_sees_drops_nothing():
    """The user may not see the queue's type either, and the policy overrides x-delivery-limit -1."""
    with Vhost() as v:
        v.policy(PARKED, {"delivery-limit": 1})
        v.declare(PARKED, {**QUORUM, "x-delivery-limit": -1} if harness.rabbitmq_major() >= 4 else QUORUM)
        _park(v, 5)
        blind = v.uri(v.user("^$", r"^amq\.default$", ".*"))
        for _ in range(ROUNDS):
            equal((_listed(v), _listed(v, uri=blind)), ([1, 2, 3, 4, 5],) * 2)
        _all_are_there(v, range(1, 6))


def failed_and_partial_redrives_drop_nothing():
    with Vhost() as v:
        v.declare(PARKED, {**QUORUM, "x-delivery-limit": 0})
        _park(v, 40)
        for _ in range(ROUNDS):
            assert "the intake is not there" in v.cli("parked", "redrive", "all", code=1)
        v.declare(INTAKE, {"x-max-length": 2, "x-overflow": "reject-publish"})
        equal(v.cli("parked", "redrive", "20"), "redriven: 1\n")
        for _ in range(ROUNDS):
            assert "the intake is full" in v.cli("parked", "redrive", "all", code=1)
        _all_are_there(v, [20, 1], INTAKE)
        v.channel.queue_delete(INTAKE)
        v.declare(INTAKE)
        equal(v.cli("parked", "redrive", "all"), "redriven: 38\n")
        _all_are_there(v, [n for n in range(2, 41) if n != 20], INTAKE)
        _all_are_there(v, [])


def an_intake_that_confirms_nothing_costs_no_parked_message():
    with Vhost() as v:
        v.declare(PARKED, {**QUORUM, "x-delivery-limit": 0})
        v.declare(INTAKE)
        _park(v, 40)
        find = f"{{ok, Q}} = rabbit_amqqueue:lookup(rabbit_misc:r({erlang(v.name)}, queue, {erlang(INTAKE)}))"
        harness.ctl("eval", f"{find}, sys:suspend(amqqueue:get_pid(Q)).")
        said = v.cli("parked", "redrive", "all", code=1, settings={"amqp.confirm_timeout": "8s"})
        harness.ctl("eval", f"{find}, sys:resume(amqqueue:get_pid(Q)).")
        assert "has not confirmed in time" in said, said
        _all_are_there(v, range(1, 41))


def nothing_is_taken_while_copies_cannot_be_published():
    with Vhost() as v:
        v.declare(PARKED, {**QUORUM, "x-delivery-limit": 0})
        v.declare("classic")
        _park(v, 2)
        v.channel.basic_publish("", "classic", b"x")
        reader = v.uri(v.user("^$", "^$", ".*"))
        assert "may be a quorum queue" in v.cli("parked", "list", code=1, uri=reader)
        assert "is a quorum queue" in v.cli("parked", "list", "--yes", code=1, uri=reader)
        classic = {"name": INTAKE, "parked": {"queue": "classic"}}
        assert "1 messages in" in v.cli("parked", "list", "--yes", uri=reader, queue=classic)
        harness.ctl("set_vm_memory_high_watermark", "0.00001")
        try:
            said = v.cli("parked", "redrive", "all", code=1, settings={"amqp.confirm_timeout": "8s"})
        finally:
            harness.ctl("set_vm_memory_high_watermark", "0.4")
        assert "Nothing was taken" in said, said
        _all_are_there(v, [1, 2])


def a_full_queue_loses_nothing():
    with Vhost() as v:
        v.declare(PARKED, {**QUORUM, "x-delivery-limit": 0, "x-max-length": 100})
        _park(v, 100)
        equal(_listed(v), list(range(1, 101)), "at the limit of drop-head")
        v.policy(PARKED, {"max-length": 20, "overflow": "reject-publish"})

        def overflows():  # the queue applies a policy a moment after it is set
            return f"are now in '{PARKED}.overflow'" in v.cli("parked", "list")
        harness.wait_until(overflows)
        for _ in range(ROUNDS):
            v.cli("parked", "list")
        kept = harness.get_all(v.channel, PARKED) + harness.get_all(v.channel, f"{PARKED}.overflow")
        equal(sorted(int(body) for _, _, body in kept), list(range(1, 101)))


def a_dead_letter_keeps_its_properties_and_reaches_no_other_queue():
    with Vhost() as v:
        v.declare(PARKED, {**QUORUM, "x-delivery-limit": 0})
        v.declare("other")
        v.channel.queue_bind(PARKED, "amq.topic", "order.*")
        v.channel.basic_publish("amq.topic", "order.paid", b"x" * 300000, pika.BasicProperties(
            user_id="guest", priority=7, message_id="m", delivery_mode=2, headers={"CC": ["other"], "own": 1}))
        operator = v.uri(v.user(".*", ".*", ".*"))
        for _ in range(2):
            v.cli("parked", "list", uri=operator)
        _, properties, body = v.get(PARKED)
        properties.headers.pop("x-delivery-count", None)
        equal((len(body), properties.priority, properties.message_id, properties.delivery_mode), (300000, 7, "m", 2))
        equal(properties.headers, {"own": 1, "x-harbinger-user-id": "guest", "x-harbinger-cc": ["other"],
                                   "x-harbinger-exchange": "amq.topic", "x-harbinger-routing-key": "order.paid"})
        equal(v.depth("other"), 0)


def an_interrupt_waits_until_the_messages_are_back():
    count = 1000
    with Vhost() as v:
        v.declare(PARKED, {**QUORUM, "x-delivery-limit": 0})
        with v.connection.channel() as unconfirmed:
            for number in range(1, count + 1):
                unconfirmed.basic_publish("", PARKED, str(number))
            v.wait_depth(PARKED, count)
        with subprocess.Popen(v.command("parked", "list"), stdout=subprocess.DEVNULL) as listing:
            while listing.poll() is None and v.depth(PARKED) == count:
                pass
            listing.send_signal(signal.SIGTERM)
        _all_are_there(v, range(1, count + 1))


if __name__ == "__main__":
    harness.main(globals())
