"""harbinger spill status and restore, and what purge and check do about spill queues. No daemon runs."""
import json
import pathlib
import signal
import subprocess
import sys
import tempfile
import time
from typing import Any, Optional

import pika

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from harness import equal, wait_until  # noqa: E402
from vhost import INTAKE, QUORUM, RELEASED_PERMISSIONS, WORK, Vhost  # noqa: E402

LANES = harness.spill_queues(INTAKE)
COPY = "x-harbinger-copy"
SPILLS = {"backend": "proxy", "spill.enabled": "true"}
UNSEEN = {"intake.ignore_rules": None}  # nobody has said that no policy applies


def _queues(v: Vhost, intake: Optional[dict[str, Any]] = None, lanes: Optional[dict[str, Any]] = None) -> None:
    v.declare(INTAKE, intake)
    for lane in LANES:
        v.declare(lane, lanes)


def _stored(received_ms: int, headers: Optional[dict[str, Any]] = None, **properties: Any) -> Any:
    """The properties of a job as a daemon spills it."""
    own = {COPY: 1, f"{COPY}-received": received_ms, f"{COPY}-exchange": "", f"{COPY}-routing-key": INTAKE}
    return pika.BasicProperties(delivery_mode=2, headers={**own, **(headers or {})}, **properties)


def _spill(v: Vhost, count: int) -> list[bytes]:
    """Spreads jobs unevenly over four lanes, and returns their bodies in order of arrival."""
    first, bodies = int(time.time() * 1000) - count, [b"%010d" % n for n in range(count)]
    channel = v.connection.channel()
    for n, body in enumerate(bodies):
        channel.basic_publish("", LANES[n * n % 7 * 2], body, _stored(first + n))
    wait_until(lambda: _left(v) == count, what="the spilled jobs")
    channel.close()
    return bodies


def _left(v: Vhost) -> int:
    return sum(int(v.depth(lane)) for lane in LANES)


def _bodies(v: Vhost) -> list[bytes]:
    bodies: list[bytes] = []
    count, channel = v.depth(INTAKE), v.connection.channel()
    channel.basic_consume(INTAKE, lambda _, __, ___, body: bodies.append(body), auto_ack=True)
    wait_until(lambda: v.connection.process_data_events(0.05) or len(bodies) >= count, what="the intake's jobs")
    channel.close()
    return bodies


def _wait_unused(v: Vhost) -> None:
    wait_until(lambda: not any(v.channel.queue_declare(lane, passive=True).method.consumer_count for lane in LANES),
               what="spill queues without consumers")


def status_counts_each_lane() -> None:
    with Vhost() as v:
        assert "0 spilled jobs" in v.cli("spill", "status")
        assert "restored: 0" in v.cli("spill", "restore")
        _queues(v)
        _spill(v, 7)
        said = json.loads(v.cli("spill", "status", "--json"))
        equal((said["ready"], said["queues"][0]["queue"]), (7, INTAKE), "the total")
        equal([(lane["name"], lane["ready"]) for lane in said["queues"][0]["lanes"]],
              list(zip(LANES, (1, 0, 2, 0, 2, 0, 0, 0, 2, 0, 0, 0))))
        assert "harbinger spill restore" in v.cli("spill", "status")
        v.cli("spill", "status", "jobs", code=2)
        v.cli("spill", "restore", "--batch", "0", code=2)
        v.cli("spill", "restore", uri=v.uri(password="wrong"), code=1)
        equal(_left(v), 7, "jobs")


def a_listed_queue_is_chosen_by_name() -> None:
    with Vhost() as v, tempfile.NamedTemporaryFile("w", suffix=".yaml") as config:
        config.write(f"backend: proxy\nqueues:\n  - name: other\n  - name: {INTAKE}\n")
        config.flush()
        _queues(v)
        bodies = _spill(v, 5)

        def run(*words: str) -> Any:
            command = [word.replace("/dev/null", config.name) for word in v.command("spill", *words, settings={"queues": None})]
            return subprocess.run(command, text=True, capture_output=True, timeout=60, check=False)
        equal([(one["queue"], one["ready"]) for one in json.loads(run("status", "--json").stdout)["queues"]],
              [("other", 0), (INTAKE, 5)])
        equal(run("restore").returncode, 2, "exit code without --queue")
        equal(run("restore", "--queue", INTAKE).returncode, 0, "exit code")
        equal(_bodies(v), bodies, "the intake")


def jobs_come_back_oldest_first_and_empty_queues_are_deleted() -> None:
    for kind in (None, QUORUM):
        with Vhost() as v:
            _queues(v, kind, kind)
            bodies = _spill(v, 1000)
            said = v.cli("spill", "restore", "--delete", "--batch", "32", settings=UNSEEN)
            assert "restored: 1000\n" in said and "deleted: 12 " in said and "management.uri" in said, said
            equal(_bodies(v), bodies, "the intake")
            equal(list(v.queues()), [INTAKE], "queues")


def a_worker_sees_the_job_nearly_as_it_was_published() -> None:
    with Vhost() as v:
        _queues(v, {"x-message-ttl": 900000, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": v.declare("dead")})
        now = int(time.time() * 1000)
        deaths = [{"count": 2, "queue": "retry", "reason": "expired"}]
        original = {f"{COPY}-exchange": "shop", f"{COPY}-routing-key": "mail.send", f"{COPY}-expiration": "600000",
                    f"{COPY}-user-id": "alice", f"{COPY}-deaths": deaths, f"{COPY}-failures": 2, "job_type": "mail"}
        v.channel.basic_publish("", LANES[0], b"expired", _stored(now - 1000000))
        v.channel.basic_publish("", LANES[1], b"job",
                                _stored(now - 100000, original, user_id="guest", priority=3, message_id="m"))
        v.channel.basic_publish("", LANES[1], b"plain", _stored(now - 50000))
        assert "1 of them have their user_id in the header" in v.cli("spill", "restore")
        equal(v.get("dead")[2], b"expired", "dead-lettered")
        method, properties, body = v.get(INTAKE)
        equal((method.routing_key, method.redelivered, body), ("mail.send", False, b"job"), "the delivery")
        equal((properties.priority, properties.message_id, properties.delivery_mode), (3, "m", 2), "properties")
        assert 0 < int(properties.expiration) <= 500000, properties.expiration
        equal({name: value for name, value in properties.headers.items() if not name.startswith(COPY)},
              {"job_type": "mail", "x-death": deaths, "x-harbinger-ttl": f"600000/{properties.expiration}"}, "headers")
        equal([properties.headers[f"{COPY}-{name}"] for name in ("exchange", "user-id", "failures")],
              ["shop", "alice", 2], "what a daemon restores")
        assert f"{COPY}-received" not in properties.headers, "a retry with these headers would look old"
        method, properties, body = v.get(INTAKE)
        equal((method.exchange, method.routing_key, body), ("", INTAKE, b"plain"), "the delivery")
        assert 500000 < int(properties.expiration) <= 850000, properties.expiration


def without_the_exchange_a_job_loses_only_its_routing_key() -> None:
    with Vhost() as v:
        _queues(v)
        v.channel.basic_publish("", LANES[0], b"stray")
        v.channel.basic_publish("", LANES[0], b"job", _stored(1, {f"{COPY}-routing-key": "mail.send"}))
        assert "amq.default" in v.cli("spill", "restore", uri=v.uri(v.user(".*", "^$", ".*")), code=1)
        equal(_left(v), 2, "jobs")
        said = v.cli("spill", "restore", uri=v.uri(v.user(".*", r"^amq\.default$", ".*")))
        assert "1 of them have the queue's name as their routing key" in said, said
        equal(_bodies(v), [b"stray", b"job"], "the intake")


def the_length_limit_is_respected() -> None:
    limits: list[dict[str, Any]] = [{"x-max-length": 10}, {"x-max-length": 10, "x-overflow": "reject-publish"},
                                    {"x-max-length": 10, **QUORUM}, {"x-max-length-bytes": 105},
                                    {"x-max-length-bytes": 100, "x-overflow": "reject-publish"}]
    for limit in limits:
        with Vhost() as v:
            _queues(v, limit)
            bodies = _spill(v, 20)
            said = v.cli("spill", "restore", "--delete", code=1)
            assert "restored: 10\nleft: 10\n" in said and "again" in said, (limit, said)
            assert "restored: 0\nleft: 10\n" in v.cli("spill", "restore", code=1)
            got = _bodies(v)
            v.cli("spill", "restore")
            equal(got + _bodies(v), bodies, f"jobs with {limit}")


def an_unseen_limit_stops_it_after_one_batch() -> None:
    with Vhost() as v:
        _queues(v)
        v.policy(INTAKE, {"max-length": 10})
        _spill(v, 50)
        said = v.cli("spill", "restore", "--batch", "4", settings=UNSEEN, code=1)
        assert "left: 38\n" in said and "2 jobs fewer" in said, said
        assert "restored: 38\n" in v.cli("spill", "restore", "--ignore-limit", settings=UNSEEN)


def the_management_api_shows_the_limit_and_the_ttl_of_a_policy() -> None:
    with Vhost() as v:
        _queues(v)
        v.policy(INTAKE, {"max-length": 10, "message-ttl": 900000})
        bodies = _spill(v, 15)
        settings = {"management.uri": f"http://127.0.0.1:{harness.fact('http')}"}
        wait_until(lambda: "max-length 10 by a policy" in v.cli("check", settings=settings, code=None), what="the policy")
        assert "restored: 10\nleft: 5\n" in v.cli("spill", "restore", settings=settings, code=1)
        _, properties, body = v.get(INTAKE)
        assert body == bodies[0] and int(properties.expiration) < 900000, (body, properties)


def nothing_moves_beside_another_consumer_or_without_the_intake() -> None:
    with Vhost() as v:
        _queues(v)
        _spill(v, 5)
        tag = v.channel.basic_consume(LANES[1], lambda *_: None)
        assert "Stop every harbingerd" in v.cli("spill", "restore", "--delete", code=1)
        v.channel.basic_cancel(tag)
        v.channel.queue_delete(INTAKE)
        assert "does not exist" in v.cli("spill", "restore", "--delete", code=1)
        equal(_left(v), 5, "jobs")


def an_interruption_or_a_kill_loses_nothing() -> None:
    for kind in (None, QUORUM):
        with Vhost() as v:
            _queues(v, kind, kind)
            bodies = _spill(v, 4000)
            for number, code in (signal.SIGINT, 1), (signal.SIGKILL, -signal.SIGKILL):
                before = v.depth(INTAKE)
                with subprocess.Popen(v.command("spill", "restore", "--batch", "2"), stdout=subprocess.DEVNULL,
                                      stderr=subprocess.DEVNULL) as process:
                    wait_until(lambda before=before: v.depth(INTAKE) > before, what="a restored job")
                    process.send_signal(number)
                equal(process.returncode, code, "exit code")
                _wait_unused(v)
                if number == signal.SIGINT:
                    wait_until(lambda: v.depth(INTAKE) + _left(v) == 4000, what="each job once")
            v.cli("spill", "restore")
            got = _bodies(v)
            equal(sorted(set(got)), bodies, "jobs")
            assert len(got) <= 4002, len(got)


def purge_covers_the_spill_queues() -> None:
    with Vhost() as v:
        v.declare(INTAKE)
        v.declare(WORK)
        narrow = v.uri(v.user(*[f"^({INTAKE}|{WORK})$"] * 3))
        equal(json.loads(v.cli("purge", "--yes", "--json", uri=narrow))["spilled"], None, "without spill queues")
        _queues(v)
        _spill(v, 7)
        blind = v.uri(v.user(".*", ".*", f"^({INTAKE}|{WORK})$"))
        assert "not covered: the spill queues" in v.cli("purge", "--yes", uri=blind, code=1)
        said = json.loads(v.cli("purge", "--yes", "--json"))
        equal((said["spilled"], said["complete"], _left(v)), (7, True, 0), "the result")


def check_knows_the_spill_queues() -> None:
    with Vhost() as v:
        _queues(v)
        assert "spill" not in v.cli("check", code=None)
        assert "cannot see its policies" in v.cli("check", settings={**SPILLS, **UNSEEN}, code=1)
        equal(v.findings(LANES[0], settings=SPILLS), "", "findings")
        assert "no read permission" in v.findings(LANES[0], settings=SPILLS, uri=v.uri(v.user(*RELEASED_PERMISSIONS)))
        assert "no configure permission" in v.findings(LANES[0], settings=SPILLS, uri=v.uri(v.user("^$", ".*", ".*")))
        _spill(v, 7)
        assert "has 7 jobs in its spill queues" in v.findings(INTAKE)


harness.main(globals())
