"""The proxy, seen by workers and clients in Python's gRPC."""
import decimal
import pathlib
import re
import signal
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
import oracle  # noqa: E402
import pika  # noqa: E402
import rpc  # noqa: E402
from harness import Daemon, equal, wait_until  # noqa: E402
from oracle import INTAKE, PARKED, queue_ready  # noqa: E402
from proxy import Proxy  # noqa: E402

SETTINGS = {"backend": "proxy", "rpc.listen": "127.0.0.1:0", "rpc.max_pull_wait": "20s"}


def _daemon(settings=None, **how):
    if rpc.grpc is None:
        raise harness.Missing("python3-grpcio is not installed")
    harness.delete_topology()
    return Daemon({**SETTINGS, **(settings or {})}, **how)


def _client(daemon, **options):
    address = wait_until(lambda: re.findall(r"event=rpc.up address=(\S+)", daemon.log()), what="rpc.up in the log")
    return rpc.Client(address[-1], **options).register()


def _publish(body, **properties):
    with harness.connect() as connection:
        connection.channel().basic_publish("", INTAKE, body, pika.BasicProperties(delivery_mode=2, **properties))


def a_worker_sees_body_headers_and_properties():
    with _daemon() as daemon, _client(daemon) as worker:
        _publish(b"\x00body\xff",
                 headers={"job_type": "mail", "n": 7, "half": decimal.Decimal("0.5"), "flag": True, "none": None,
                          "list": [1], "text": "smørrebrød"},
                 content_type="application/x", correlation_id="c1", reply_to="back", message_id="m1", type="t",
                 app_id="shop")
        message = worker.pull()
        equal(message.payload, b"\x00body\xff", "payload")
        equal(dict(message.headers), {"job_type": "mail", "n": "7", "half": "0.5", "flag": "1", "text": "smørrebrød",
                                      "content-type": "application/x", "correlation-id": "c1", "reply-to": "back",
                                      "message-id": "m1", "type": "t", "app-id": "shop"}, "headers")
        equal(message.lease_duration_ms, 30000, "lease")
        equal(daemon.status()["intake"]["acked"], 0, "acked before the worker's ack")
        worker.ack(message)
        wait_until(lambda: daemon.status()["intake"]["acked"] == 1, what="the intake's ack")
        equal(daemon.status()["reports"]["queue"], harness.REPORTS, "the reports queue is still read")


def durations_of_settlements_order_what_comes_next():
    with _daemon({"intake.idle_after": "0"}) as daemon, _client(daemon) as worker:
        for _ in range(15):
            for kind, ms in (("slow", 900.0), ("fast", 2.0)):
                _publish(b"x", headers={"job_type": kind})
                worker.ack(worker.pull(), ms)
        equal(daemon.status()["predictor"]["learned"], 30, "learned")
        for kind in ("slow", "slow", "fast"):
            _publish(b"x", headers={"job_type": kind})
        wait_until(lambda: daemon.status()["broker"]["waiting"] == 3, what="all three")
        order = []
        for _ in range(3):
            message = worker.pull()
            order.append(message.headers["job_type"])
            worker.ack(message)
        equal(order, ["fast", "slow", "slow"], "order of service")


def a_clients_message_is_in_memory_alone():
    with _daemon({"broker.max_attempts": 1}) as daemon:
        with _client(daemon) as client:
            client.submit(b"one", {"job_type": "k"})
            message = client.pull()
            equal((message.payload, message.headers["job_type"], message.headers["__producer_id"]),
                  (b"one", "k", client.producer), "what comes out")
            client.ack(message)
            client.submit(b"two")
            client.nack(client.pull(), "no")
            equal([entry.payload for entry in client.dead().entries], [b"two"], "dead letters")
            client.submit(b"three")
            equal(queue_ready(PARKED), 0, "parked")
        equal(daemon.stop(), 0, "exit code")
        assert re.search("event=memory.lost .* messages=1 dead=1 ", daemon.log()), daemon.log()[-2000:]
        daemon.start()
        with _client(daemon) as client:
            equal(client.pull(200), None, "after a restart")
            equal(client.dead().total_size, 0, "dead letters after a restart")


def who_watches_its_health_is_told_of_a_stop_at_once():
    """Though it waits for a job that a worker has: balancers send new ones elsewhere."""
    with _daemon() as daemon, _client(daemon) as worker:
        _publish(b"x")
        job = worker.pull()
        watch = rpc.health_grpc.HealthStub(worker.channel).Watch(rpc.health.HealthCheckRequest(), timeout=rpc.LIMIT_S)
        equal(next(watch).status, 1, "serving")
        daemon.signal(signal.SIGTERM)
        equal(next(watch).status, 2, "not serving")
        equal(daemon.process.poll(), None, "it waits for the job")
        worker.ack(job)
        equal(daemon.process.wait(40), 0, "exit code")


def clients_are_served_without_rabbitmq():
    with _daemon({"amqp.uri": "amqp://127.0.0.1:1/"}, wait=False, declare=False) as daemon, _client(daemon) as client:
        client.submit(b"x")
        client.ack(client.pull())
        equal(daemon.http("/readyz")[0], 503, "/readyz")
        equal(daemon.stop(), 0, "exit code")


def _intake(daemon):
    return daemon.status()["intake"]


def a_failed_job_goes_back_to_rabbitmq_when_the_workers_have_moved_there():
    with _daemon({"intake.idle_after": "300ms"}) as daemon, _client(daemon) as worker, harness.connect() as connection:
        oracle.publish(1)
        failed = worker.pull()
        worker.nack(failed, "not now")
        _, _, body = next(connection.channel().consume(INTAKE, auto_ack=True, inactivity_timeout=60))
        equal(body, failed.payload, "the job at RabbitMQ's consumer")
        wait_until(lambda: _intake(daemon)["held"] == 0, what="a daemon that holds nothing")


def without_workers_nothing_is_held_and_a_pull_wakes_the_intake():
    with _daemon({"intake.idle_after": "300ms", "intake.window": 500}) as daemon, _client(daemon) as worker:
        oracle.publish(10)
        intake = _intake(daemon)
        equal((intake["state"], intake["limit"], intake["held"], intake["received"]), ("sleeping", 0, 0, 0), "at first")
        equal(daemon.http("/readyz")[0], 200, "/readyz while it sleeps")
        first = worker.pull()
        wait_until(lambda: _intake(daemon)["held"] == 10, what="all ten held")
        wait_until(lambda: _intake(daemon)["state"] == "consuming", what="a channel that says so")
        equal(_intake(daemon)["limit"], 1000, "with a worker")
        worker.ack(first)
        failed = worker.pull()
        worker.nack(failed, "not now")
        wait_until(lambda: _intake(daemon)["held"] == 0 and queue_ready(INTAKE) == 9, what="all given back")
        payloads = []
        for _ in range(9):
            job = worker.pull()
            payloads.append(job.payload)
            worker.ack(job)
        assert failed.payload in payloads and len(set(payloads)) == 9, payloads
        equal(worker.pull(100), None, "more")
        wait_until(lambda: queue_ready(INTAKE) == 0 and _intake(daemon)["held"] == 0, what="an empty intake")
        equal(daemon.stop(), 0, "exit code")


def sidecars_share_an_intake_as_their_workers_do():
    settings = {"intake.window": "50", "intake.per_worker": "50"}
    with _daemon(settings) as one, _client(one) as worker, Daemon({**SETTINGS, **settings, "instance": "b"}) as two:
        oracle.publish(300)
        first = worker.pull()
        wait_until(lambda: _intake(one)["held"] == 50, what="the window of one worker")
        equal((_intake(one)["limit"], queue_ready(INTAKE), _intake(two)["held"]), (50, 250, 0), "with one worker")
        with _client(two) as other:
            theirs = [other.pull() for _ in range(3)]
            wait_until(lambda: _intake(two)["held"] == 150, what=lambda: f"the window of three: {_intake(two)}")

            # The first replica may have capped itself while the second was filling. A cap stays once the fair share, a
            # quarter of all held jobs, is at most a quarter above it, which is so from 38 on. A job that one replica gives
            # to the other is in both places until its copy is confirmed.
            def is_settled():
                own = _intake(one)
                return 38 <= own["held"] == own["limit"] <= 50 and (
                    _intake(two)["held"], queue_ready(INTAKE)) == (150, 150 - own["held"])
            wait_until(is_settled, what=lambda: f"the other jobs left in RabbitMQ: {_intake(one)}, {_intake(two)}")
            for message in theirs:
                other.ack(message)
        worker.ack(first)


def drain_takes_nothing_new_and_serves_what_is_held():
    socket = tempfile.mktemp(prefix="harbinger-admin.")
    with _daemon({"intake.idle_after": "0", "admin.socket": socket}) as daemon, _client(daemon) as client:
        _publish(b"held")
        wait_until(lambda: daemon.status()["broker"]["waiting"] == 1, what="one held")
        equal(rpc.refused(client.stub.Drain, rpc.pb.DrainRequest(), timeout=rpc.LIMIT_S)[0], "PERMISSION_DENIED",
              "without the right")
        with rpc.Client(f"unix:{socket}") as admin:
            admin.stub.Drain(rpc.pb.DrainRequest(), timeout=rpc.LIMIT_S)
        equal(rpc.refused(client.submit, b"x")[0], "UNAVAILABLE", "a submission")
        wait_until(lambda: daemon.status()["intake"]["state"] == "draining", what="draining")
        oracle.publish(5)
        message = client.pull()
        equal(message.payload, b"held", "what was held")
        client.ack(message)
        equal(client.pull(300), None, "something new")
        wait_until(lambda: queue_ready(INTAKE) == 5, what="the rest left with RabbitMQ")
        equal(daemon.stop(), 0, "exit code")


def a_body_that_no_connection_would_hold_is_parked_and_stops_nobody():
    with _daemon({"rpc.max_connection_bytes": "8MiB"}) as daemon, _client(daemon) as worker:
        _publish(b"z" * (9 << 20))  # RabbitMQ 4 takes 16 MiB
        _publish(b"small")
        message = worker.pull()
        equal(message.payload, b"small", "the next one")
        worker.ack(message)
        wait_until(lambda: queue_ready(PARKED) == 1, what="one parked")
        with harness.connect() as connection:
            _, properties, body = connection.channel().basic_get(PARKED, auto_ack=True)
        equal(len(body), 9 << 20, "its body")
        assert "rpc.max_connection_bytes" in properties.headers["x-harbinger-parked-reason"], properties.headers
        wait_until(lambda: daemon.status()["intake"]["held"] == 0, what="nothing held")


def jobs_move_while_nothing_can_be_parked():
    """So it is ready, and goes on being given workers."""
    with Proxy(harness.amqp_port()) as proxy, _daemon({"amqp.uri": proxy.uri()}) as daemon, _client(daemon) as worker:
        publish = proxy.links(daemon)["publish"]
        proxy("refuse on")
        proxy(f"close {publish} rst")
        wait_until(lambda: daemon.status()["links"]["publish"]["losses"] == 1, what="a lost link")
        equal(daemon.http("/readyz"), (200, "ok\n"), "/readyz")
        _publish(b"x")
        worker.ack(worker.pull())
        wait_until(lambda: daemon.status()["intake"]["acked"] == 1, what="the intake's ack")


def a_stop_does_not_wait_for_a_lost_link_to_the_parked_queue():
    with Proxy(harness.amqp_port()) as proxy, \
            _daemon({"broker.max_attempts": 1, "amqp.uri": proxy.uri()}) as daemon, _client(daemon) as worker:
        _publish(b"x")
        message, publish = worker.pull(), proxy.links(daemon)["publish"]
        proxy(f"hold {publish} down")
        worker.nack(message, "no")
        wait_until(lambda: daemon.status()["broker"]["parking"]["waiting"] == 1, what="one without a confirm")
        daemon.signal(signal.SIGTERM)
        daemon.wait_log("event=stopping")
        proxy("refuse on")
        proxy(f"close {publish} rst")
        equal(daemon.process.wait(60), 0, "exit code")
        assert "stopping.late" not in daemon.log(), daemon.log()[-2000:]
    wait_until(lambda: queue_ready(INTAKE) == 1, what="the message, given back")


def a_token_is_asked_for_and_read_again():
    with tempfile.NamedTemporaryFile("w") as token:
        token.write("first\n")
        token.flush()
        with _daemon({"rpc.token_file": token.name}) as daemon:
            equal(rpc.refused(_client, daemon)[0], "UNAUTHENTICATED", "without a token")
            _client(daemon, metadata=[("authorization", "Bearer first")]).close()
            token.seek(0)
            token.write("second\n")
            token.truncate()
            token.flush()
            daemon.signal(signal.SIGHUP)
            daemon.wait_log("event=reloaded")
            equal(rpc.refused(_client, daemon, metadata=[("authorization", "Bearer first")])[0], "UNAUTHENTICATED",
                  "the old token")
            _client(daemon, metadata=[("authorization", "Bearer second")]).close()


def the_last_connection_that_has_room_is_told():
    with _daemon({"rpc.max_connections": 1}) as daemon, _client(daemon):
        daemon.wait_log("event=rpc.full connections=1 ")


def a_refused_reload_changes_nothing_and_is_told():
    """Also when the file is fine by itself, and when an error is cut within a character."""
    harness.delete_topology()
    with tempfile.TemporaryDirectory() as folder:
        file = pathlib.Path(folder, "harbinger.yaml")
        file.write_text("levels: 2\n", encoding="utf-8")
        with Daemon(config=file, queue=INTAKE) as daemon:
            for refused, text in enumerate(("levels: 4\nmode: static\nstatic:\n  slow: 3\n", f"mode: x{'ä' * 40}\n"), 1):
                file.write_text(text, encoding="utf-8")
                daemon.signal(signal.SIGHUP)
                wait_until(lambda n=refused: daemon.log().count("event=reload.refused") == n, what="a refusal")
                status = daemon.status()
                equal((status["mode"], status["reload"]["refused"]), ("predictive", refused), "mode, and refusals")
                equal(status["reload"]["waits_for_restart"], "mode levels static", "what waits for a restart")
            assert 'effect="now"' not in daemon.log(), daemon.log()


def a_port_that_is_taken_stops_the_start():
    with _daemon() as daemon:
        address = re.findall(r"event=rpc.up address=(\S+)", daemon.log())[-1]
        with Daemon({**SETTINGS, "rpc.listen": address}, wait=False) as second:
            assert second.process.wait(60) != 0, "exit code"
            assert f"rpc.listen: cannot listen on {address}: " in second.log(), second.log()


def the_sidecar_does_not_listen():
    harness.delete_topology()
    with Daemon() as daemon:
        assert "rpc.up" not in daemon.log(), daemon.log()
        equal(daemon.status()["broker"], None, "broker in the status")


harness.main(globals())
