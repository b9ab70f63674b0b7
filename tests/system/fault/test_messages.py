"""Messages and topologies that RabbitMQ or the sidecar cannot take as they are. (Faults 20 to 22)"""
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
import oracle  # noqa: E402
import pika  # noqa: E402
from harness import Daemon, ctl, equal, wait_until  # noqa: E402
from oracle import INTAKE, PARKED, WORK, queue_ready  # noqa: E402

SIDE_URI = harness.AMQP.replace("guest:guest", "side:side")


def _fresh(settings=None, **options):
    harness.delete_topology()
    return Daemon(settings, **options)


def _send(body, queue=INTAKE, **properties):
    """Publishes one message and waits for its confirm."""
    with harness.connect() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        channel.basic_publish("", queue, body, pika.BasicProperties(delivery_mode=2, **properties), mandatory=True)


def _take(queue, count=1, limit=20):
    wait_until(lambda: queue_ready(queue) >= count, limit, lambda: f"{count} in {queue}: {queue_ready(queue)}")
    with harness.connect() as connection:
        return harness.get_all(connection.channel(), queue)


def _side_user(configure=".*"):
    ctl("delete_user", "side", check=False)
    ctl("add_user", "side", "side")
    ctl("set_permissions", "-p", "/", "side", configure, ".*", ".*")


def forged_user_id_is_parked_with_the_reason_and_the_rest_goes_through():
    _side_user()
    with _fresh({"work.impersonate": "true"}, uri=SIDE_URI) as daemon:
        # Numbers that are multiples of three carry user_id guest, which "side" may not claim.
        producer = oracle.publish(60)
        wait_until(lambda: queue_ready(PARKED) == 20, 60, lambda: f"20 parked: {daemon.status()['work']}")
        oracle.wait_forwarded(daemon)
        tally = oracle.Tally().drain()
        equal(len(tally.seen), 40, "through")
        tally.drain(PARKED)
        # RabbitMQ had taken some that it did not confirm before it closed the channel.
        oracle.Verdict([producer], tally).expect(at_most_duplicated=60)
        reasons = [r for r in tally.reasons if r]
        assert reasons and all("406" in r or "user" in r for r in reasons), tally.reasons


def many_that_are_refused_in_a_row_are_parked_without_long_pauses():
    _side_user()
    with _fresh({"work.impersonate": "true"}, uri=SIDE_URI):
        for _ in range(30):
            _send(b"1 ", user_id="guest")
        wait_until(lambda: queue_ready(PARKED) == 30, 150, "all parked")


def user_id_is_moved_when_the_sidecar_may_not_impersonate():
    _side_user()
    with _fresh(uri=SIDE_URI) as daemon:
        oracle.settle(daemon, [oracle.publish(60)])
        equal(queue_ready(PARKED), 0, "parked")


def headers_up_to_the_frame_limit_go_through():
    with _fresh() as daemon:
        body = b"x" * 10
        # RabbitMQ takes a header frame of frame_max and 8 bytes: that leaves 131,046 for this text.
        sizes = (100000, 130000, 130700, 130980, 131039, 131046)
        for size in sizes:
            _send(body, headers={"h": "a" * size})
        _send(body, headers={f"k{n}": n for n in range(7000)})
        deep = {"end": True}
        for _ in range(60):
            deep = {"d": deep}
        _send(body, headers=deep)
        _send(body, headers={"job_type": b"\xff\xfe\x00"})
        _send(body, headers={"job_type": "x" * 5000})
        _send(body, headers={"job_type": "a\x1fb\n"})
        _send(b"")
        got = _take(WORK, 12, 40)
        equal(len(got), 12, "through")
        lengths = [len((p.headers or {}).get("h", "")) for _, p, _ in got]
        equal(sorted(lengths)[-len(sizes):], list(sizes), "long headers")
        equal(max(len(p.headers or {}) for _, p, _ in got) >= 7000, True, "many headers")
        equal(queue_ready(PARKED), 0, "parked")
        equal(daemon.process.poll(), None, "exit code")


class _Bytes(str):
    """A text that goes onto the wire as bytes which are no UTF-8."""

    def encode(self, *_):
        return b"\xff\xc0\x80" + str.encode(self)


def ten_thousand_headers_go_through():
    with _fresh() as daemon:
        sent = {f"key{n}": True for n in range(10000)}
        _send(b"1 ", headers=sent)
        got = _take(WORK, 1, 40)[0][1].headers
        kept = [name for name in got if not name.startswith("x-harbinger-")]
        equal(kept, list(harness.as_delivered(sent)), "names, in their order")
        assert "x-harbinger-id" in got, "no room was found for the sidecar's own headers"
        wait_until(lambda: daemon.status()["intake"]["held"] == 0, what="nothing held")


def texts_that_are_no_utf8_go_through():
    with _fresh() as daemon, harness.connect() as connection:
        channel = connection.channel()
        channel.exchange_declare("jobs.in", "fanout")
        channel.queue_bind(INTAKE, "jobs.in")
        channel.confirm_delivery()
        properties = pika.BasicProperties(app_id="app", headers={"job_type": _Bytes("type"), "other": _Bytes("x")})
        channel.basic_publish("jobs.in", _Bytes("key"), b"1 ", properties, mandatory=True)
        headers = _take(WORK)[0][1].headers
        equal(headers["job_type"], b"\xff\xc0\x80type", "job_type")
        equal(headers["other"], b"\xff\xc0\x80x", "another header")
        equal(headers["x-harbinger-routing-key"], b"\xff\xc0\x80key", "routing key")
        print(f"# id {headers['x-harbinger-id']!r}", flush=True)
        # A worker can only report such a key as JSON has it: it must not hurt.
        channel.basic_publish(harness.REPORTS_EXCHANGE, "", b'{"key":"app/\xff\xc0\x80type","duration_ms":1}')
        wait_until(lambda: daemon.status()["reports"]["malformed"] == 1, what="the report counted as malformed")
        channel.exchange_delete("jobs.in")


def _limit_bodies(size):
    """RabbitMQ 4 looks at the second place."""
    ctl("eval", f"application:set_env(rabbit, max_message_size, {size}), persistent_term:put(max_message_size, {size}).")


def body_over_the_brokers_limit_does_not_stop_the_others():
    """Although it fills the whole window for as long as it cannot be parked."""
    with _fresh({"intake.window_bytes": "32KiB"}) as daemon:
        equal(daemon.stop(), 0, "exit code")
        _send(b"y" * 50000)
        producer = oracle.publish(200)
        _limit_bodies(40000)
        try:
            daemon.start()
            wait_until(lambda: queue_ready(WORK) == 200, 60, lambda: f"the others: {daemon.status()}")
            daemon.wait_log("event=parking.failed")  # the parking queue refuses it as well

            def only_it_is_left():  # RabbitMQ confirms the others when they are on its disk
                status = daemon.status()
                return (status["intake"]["held"], status["work"]["stuck"]) == (1, 1)
            wait_until(only_it_is_left, what=lambda: f"one held and stuck: {daemon.status()}")
            equal(daemon.stop(), 0, "exit code")
        finally:
            _limit_bodies(16 << 20)
        oracle.Verdict([producer], oracle.Tally().drain()).expect()
        wait_until(lambda: queue_ready(INTAKE) == 1, what="the stuck one, back in the intake")


def a_window_full_of_what_cannot_be_parked_is_told():
    with _fresh({"intake.window": 1}) as daemon:
        equal(daemon.stop(), 0, "exit code")
        _send(b"y" * 50000)
        _limit_bodies(40000)
        try:
            daemon.start()
            wait_until(lambda: "cannot be parked" in daemon.http("/readyz")[1], what="a window that is full of it")
        finally:
            _limit_bodies(16 << 20)


def copies_are_not_routed_again():
    with _fresh() as daemon:
        with harness.connect() as connection:
            channel = connection.channel()
            channel.queue_delete("third")
            channel.queue_declare("third", durable=True)
            _send(b"1 ", headers={"CC": ["third"], "BCC": ["third"]})
            _send(b"2 ", headers={"CC": [INTAKE]})
            _send(b"3 ", headers={"CC": [INTAKE, "third"]})
            got = _take(WORK, 3)
            equal(sorted(body for _, _, body in got), [b"1 ", b"2 ", b"3 "], "at work")
            equal(len(harness.get_all(channel, "third")), 2, "copies by the producer's own publish")
            headers = {body: p.headers for _, p, body in got}
            assert not any("CC" in h or "BCC" in h for h in headers.values()), headers
            equal(headers[b"3 "]["x-harbinger-cc"], [INTAKE, "third"], "x-harbinger-cc")
            equal(daemon.status()["intake"]["received"], 3, "received: no loop")
            channel.queue_delete("third")


class _OddFlags(pika.BasicProperties):
    """Sets a flag that AMQP does not use, and RabbitMQ does not look at."""

    def encode(self):
        flags, *rest = super().encode()
        return [bytes([flags[0], flags[1] | 2]), *rest]


def unused_flags_let_nothing_through():
    """Up to 3.12 RabbitMQ delivers them as they came."""
    _side_user()
    with _fresh(uri=SIDE_URI) as daemon, harness.connect() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for properties in ({"headers": {"CC": [INTAKE]}}, {"user_id": "guest", "priority": 9}):
            channel.basic_publish("", INTAKE, b"1 ", _OddFlags(delivery_mode=2, **properties), mandatory=True)
        got = [properties for _, properties, _ in _take(WORK, 2)]
        equal([p.user_id for p in got], [None] * 2, "user_id")
        assert 9 not in [p.priority for p in got], "the producer's priority went through"
        equal(daemon.status()["intake"]["received"], 2, "received: no loop")
        equal(queue_ready(PARKED), 0, "parked")


def forged_headers_are_replaced():
    with _fresh():
        _send(b"1 ", headers={"x-harbinger-id": "forged", "x-harbinger-level": 9, "x-harbinger-parked-reason": "r"})
        headers = _take(WORK)[0][1].headers
        assert headers["x-harbinger-id"] != "forged" and headers.get("x-harbinger-level") != 9, headers
        assert "x-harbinger-parked-reason" not in headers, headers


def work_queue_without_priorities_is_reported_and_left_alone():
    harness.delete_topology()
    with harness.connect() as connection:
        channel = connection.channel()
        channel.queue_declare(WORK, durable=True)
        channel.basic_publish("", WORK, b"mine")
        with Daemon() as daemon:
            daemon.wait_log("rule=levels")
            channel.basic_publish("", INTAKE, b"job")
            wait_until(lambda: harness.ready_count(channel, WORK) == 2, what="the job in the work queue")
        channel.queue_declare(WORK, durable=True)  # fails if it was declared anew
        equal([body for _, _, body in harness.get_all(channel, WORK)], [b"mine", b"job"])


def missing_queues_with_topology_check_are_reported_and_not_made():
    harness.delete_topology()
    with Daemon({"amqp.topology": "check"}, wait=False) as daemon:
        wait_until(lambda: "topology.problem" in daemon.log(), what="the problem in the log")
        assert WORK in daemon.log(), daemon.log()
        equal((daemon.status()["ready"], daemon.http("/readyz")[0]), (False, 503), "ready")
    with harness.connect() as connection:
        try:
            connection.channel().queue_declare(WORK, passive=True)
        except pika.exceptions.ChannelClosedByBroker as error:
            equal(error.reply_code, 404, "reply code")
            return
    raise AssertionError("it has made the work queue")


def a_queue_that_is_down_at_the_start_is_waited_for():
    harness.delete_topology()
    with harness.connect() as connection:
        connection.channel().queue_declare(INTAKE, durable=True)
    harness.set_queue_state(INTAKE, "crashed")
    with Daemon(declare=False) as daemon:
        equal(daemon.status()["ready"], False, "ready")
        harness.set_queue_state(INTAKE, "live")
        wait_until(lambda: daemon.status()["ready"], 40, "a daemon that is ready")


def a_queue_that_does_not_answer_at_the_start_keeps_nobody_else_waiting():
    """RabbitMQ looks for one whose node has crashed for a minute, and answers only then."""
    harness.delete_topology()
    with harness.connect() as connection:
        connection.channel().queue_declare(INTAKE, durable=True)
    harness.suspend_queue(INTAKE)  # the first that is asked about
    try:
        with Daemon(declare=False) as daemon:
            daemon.wait_log("does not answer", 10)
            equal(daemon.status()["ready"], False, "ready")
            harness.suspend_queue(INTAKE, "resume")
            wait_until(lambda: daemon.status()["ready"], 40, "a daemon that is ready")
    finally:
        harness.suspend_queue(INTAKE, "resume")


def missing_configure_permission_is_reported():
    _side_user(configure="^$")
    harness.delete_topology()
    with Daemon(uri=SIDE_URI, wait=False) as daemon:
        wait_until(lambda: "topology.problem" in daemon.log(), what=lambda: f"a problem in\n{daemon.log()}")
        assert "403" in daemon.log() or "access" in daemon.log(), daemon.log()
        equal((daemon.status()["ready"], daemon.http("/readyz")[0]), (False, 503), "ready")


with harness.idle_workers():
    harness.main(globals())
