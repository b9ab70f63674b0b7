"""What differs between versions of RabbitMQ: queue types, advice, permissions, frames and passwords."""
import json
import tempfile

from vhost import INTAKE, PARKED, QUORUM, RELEASED_PERMISSIONS, REPORTS, WORK, Daemon, Vhost, harness
from later_rabbit import LaterRabbit

equal = harness.equal
PARKS_ALL = {"backend": "proxy", "broker.ttl": "1ms", "intake.idle_after": "0"}


def _forwards(v):
    v.channel.basic_publish("", INTAKE, b"job")
    equal(v.consume_one(WORK), b"job")


def own_queues_get_a_type_and_no_delivery_limit():
    unlimited = {"x-delivery-limit": -1} if harness.rabbitmq_major() >= 4 else {}
    for intake, limit in (("quorum", unlimited), ("classic", {})):
        parked = (intake, {"x-queue-type": intake, **limit})
        with Vhost("quorum") as v:
            v.declare(INTAKE, {"x-queue-type": intake})
            with Daemon(uri=v.uri()):
                pass
            with Daemon(PARKS_ALL, uri=v.uri()):
                v.channel.basic_publish("", INTAKE, b"job")
                v.wait_depth(PARKED, 1)
            queues = v.queues()
            harness.get_all(v.channel, PARKED)
            equal((queues[PARKED], queues[WORK][0], queues[REPORTS][0]), (parked, intake, "classic"))
            equal(v.findings(PARKED), "")


def queues_of_the_first_release_are_accepted():
    for default_type in ("classic", "quorum"):
        with Vhost(default_type) as v:
            v.declare(INTAKE)
            v.declare(PARKED)
            v.declare(WORK, {"x-max-priority": 2, "x-queue-type": "classic"})
            v.declare(REPORTS, {"x-max-length": 100000, "x-message-ttl": 600000, "x-overflow": "drop-head"})
            with Daemon(uri=v.uri()) as daemon:
                _forwards(v)
                warnings = [line for line in daemon.log().splitlines() if "level=warn" in line]
            of_quorum = ("rule=delivery-count", "rule=max-priority", "rule=consumer-timeout", "after 20 deliveries")
            assert all(any(words in line for words in of_quorum) for line in warnings), warnings
            equal(v.findings(REPORTS) + v.findings(INTAKE), "")
            equal("the work queue is classic" in v.findings(WORK), bool(warnings))


def advice_follows_the_version():
    cases = (  # the version, the queue, its arguments, what is said ("": nothing)
        ("3.13", INTAKE, {"x-delivery-limit": -1}, "drops a message at its first return; fix: remove"),
        ("4.0.5", INTAKE, {"x-delivery-limit": -1}, ""),
        ("4.2.5", INTAKE, {}, ""),
        ("4.2.5", INTAKE, {"x-delivery-limit": 3}, ""),
        ("4.2.5", INTAKE, {"x-delivery-limit": 2}, "costs such a job one of its few deliveries"),
        ("3.13", PARKED, {}, ""),
        ("3.13", PARKED, {"x-delivery-limit": 5}, "fix: remove the delivery limit"),
        ("4.0.5", PARKED, {}, "drops a message after 20 deliveries;"),
        ("4.3.5", PARKED, {}, "fix: set delivery-limit -1"),
        ("3.13", WORK, {}, "no priorities before RabbitMQ 4.0"),
        ("4.1.8", WORK, {}, "only two priorities"),
        ("4.3.5", WORK, {}, ""),
        ("4.2.5", INTAKE, {"x-max-length": 9, "x-overflow": "reject-publish-dlx"}, "treats reject-publish-dlx as drop-head"),
    )
    with Vhost() as v:
        for version, queue, arguments, said in cases:
            v.declare(queue, {**QUORUM, **arguments})
            with LaterRabbit(harness.amqp_port(), version) as rabbit:
                found = v.findings(queue, uri=v.uri(port=rabbit.port))
            assert said in found and bool(said) == bool(found), (version, queue, arguments, found)
            v.channel.queue_delete(queue)


def the_daemons_warnings_follow_the_version():
    with Vhost() as v:
        v.declare(INTAKE, {**QUORUM, "x-delivery-limit": -1})
        v.declare(WORK, QUORUM)
        for version, expected in (("3.13", ["negative x-delivery-limit", "too few priorities"]),
                                  ("4.2.5", []), ("4.3.5", [])):
            with LaterRabbit(harness.amqp_port(), version) as rabbit, Daemon(uri=v.uri(port=rabbit.port)) as daemon:
                warnings = [line for line in daemon.log().splitlines()
                            if "event=topology.warning" in line or "rule=levels" in line]
            assert len(warnings) == len(expected) and all(map(str.__contains__, warnings, expected)), (version, warnings)


def check_knows_whether_policy_or_argument_wins():
    management = {"management.uri": f"http://127.0.0.1:{harness.fact('http')}/"}
    with Vhost() as v:
        v.policy(INTAKE, {"overflow": "drop-head", "max-length": 5, "delivery-limit": 2})
        v.declare(INTAKE, {**QUORUM, "x-overflow": "reject-publish", "x-max-length": 9, "x-delivery-limit": -1})
        found = harness.wait_until(lambda: "by a policy" in (text := v.findings(INTAKE, settings=management)) and text)
        assert "max-length 5 by a policy with drop-head" in found, found
        assert ("delivery limit of 2" if harness.rabbitmq_major() >= 4 else "negative delivery limit") in found, found


def check_warns_that_a_restart_deletes_an_auto_delete_intake():
    with Vhost() as v:
        v.declare(INTAKE, auto_delete=True)
        assert "do not survive a restart of the daemon" in v.findings(INTAKE)
        assert "restart of the daemon" not in v.findings(INTAKE, settings={"backend": "proxy"})


def the_released_permissions_serve_where_a_passive_declare_needs_more():
    configure, write, read = r"^harbinger\.", *RELEASED_PERMISSIONS[1:]
    cases = (  # the version, the names that it shows, the configure permission, amqp.topology, what is not seen
        ("4.3.0", configure, configure, "declare", INTAKE),
        ("4.2.6", "^$", "^$", "check", PARKED),
        ("4.3.1", f"{write}|{read}", "^$", "check", WORK),
    )
    with Vhost() as v:
        v.declare(INTAKE)
        v.declare(PARKED)
        for version, shown, may_configure, mode, unseen in cases:
            settings, user = {"amqp.topology": mode}, v.user(may_configure, write, read)
            with LaterRabbit(harness.amqp_port(), version, shown) as rabbit:
                uri = v.uri(user, port=rabbit.port)
                with Daemon(settings, uri=uri) as daemon:
                    _forwards(v)
                    equal(daemon.http("/readyz")[0], 200)
                    assert f"queue '{unseen}' is assumed to exist" in daemon.log(), daemon.log()
                assert f"not checked: queue '{unseen}'" in v.cli("check", code=None, uri=uri, settings=settings)
                v.channel.basic_publish("", PARKED, b"parked")
                equal(json.loads(v.cli("parked", "list", "--json", uri=uri))["total"], 1)
                v.channel.queue_purge(PARKED)


def a_frame_max_of_4096_works_on_every_version():
    body = bytes(range(256)) * 100
    with Vhost() as v:
        for settings, uri in (({"amqp.frame_max": "4KiB"}, v.uri()), ({}, v.uri() + "?frame_max=4096")):
            with Daemon(settings, uri=uri):
                _forwards(v)
            assert "not checked: RabbitMQ" not in v.cli("check", code=3, uri=uri, settings=settings)
        proxy = {"amqp.frame_max": "4KiB", "backend": "proxy", "proxy.listen": "127.0.0.1:0", "rpc.listen": ""}
        with Daemon(proxy, uri=v.uri()) as daemon:
            port = daemon.log().split("event=proxy.up")[1].split("127.0.0.1:")[1].split()[0].strip('"')
            v.channel.basic_publish("", INTAKE, body)
            with harness.connect(v.uri(port=port)) as worker:
                equal(next(worker.channel().consume(INTAKE, inactivity_timeout=60))[2], body)


def a_long_token_logs_in_where_rabbitmq_allows_its_frame():
    token = "t" * 20000
    with Vhost() as v, tempfile.NamedTemporaryFile("w") as file:
        print(token, file=file, flush=True)
        uri, settings = v.uri(v.user(".*", ".*", ".*", password=token)), {"amqp.password_file": file.name}
        assert "set initial_frame_max in rabbitmq.conf" in v.cli("check", code=3, uri=uri, settings=settings)
        harness.ctl("eval", "application:set_env(rabbit, initial_frame_max, 32768).")
        try:
            with Daemon(settings, uri=uri):
                _forwards(v)
        finally:
            harness.ctl("eval", "application:unset_env(rabbit, initial_frame_max).")
        file.seek(0)
        print("t" * 65537, file=file, flush=True)
        assert "is longer than 65536 bytes" in v.cli("check", code=1, uri=uri, settings=settings)


if __name__ == "__main__":
    harness.main(globals())
