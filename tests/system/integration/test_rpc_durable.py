"""rpc.durable: a submission is answered after RabbitMQ's confirm, and with OK only if the job is stored."""
import contextlib
import pathlib
import re
import signal
import sys
import tempfile
import threading
from typing import Any, Iterator, Optional

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
import rpc  # noqa: E402
from harness import Daemon, ctl, equal, wait_until  # noqa: E402
from oracle import INTAKE, PARKED, queue_ready  # noqa: E402

SETTINGS = {"backend": "proxy", "rpc.listen": "127.0.0.1:0", "rpc.max_pull_wait": "20s", "rpc.durable": "true"}
AWKWARD = {"job_type": "mail", "CC": "boss", "BCC": "", "x-death": "no", "x-delivery-count": "7", "": "nameless",
           "n" * 300: "long", "x-harbinger-copy": "1", "__submission": "mine", "app-id": "shop", "tëxt": "smørrebrød"}


def _daemon(settings: Optional[dict[str, str]] = None, arguments: Optional[dict[str, Any]] = None) -> Daemon:
    rpc.need_grpc()
    harness.delete_topology()
    with harness.connect() as connection:
        connection.channel().queue_declare(INTAKE, durable=True, arguments=arguments)
    return Daemon({**SETTINGS, **(settings or {})})


def _client(daemon: Daemon, **options: Any) -> Any:
    address = wait_until(lambda: re.findall(r"event=rpc.up address=(\S+)", daemon.log()), what="rpc.up in the log")
    return rpc.Client(address[-1], **options).register()


def _request(client: Any, payload: bytes, **fields: Any) -> Any:
    return rpc.pb.SubmitRequest(producer_id=client.producer, payload=payload, **fields)


def _stream(client: Any, requests: list[Any]) -> list[Any]:
    """The stream may take as long as it needs, but is cancelled if it stalls."""
    call = client.stub.SubmitStream(iter(requests))
    results: list[Any] = []
    while True:
        stall = threading.Timer(rpc.LIMIT_S, call.cancel)
        stall.start()
        try:
            results += next(call).results
        except StopIteration:
            return results
        finally:
            stall.cancel()


def _take_all(queue: str = INTAKE) -> list[Any]:
    with harness.connect() as connection:
        return list(harness.get_all(connection.channel(), queue))


def _refusal(client: Any, status: str, words: str, *arguments: Any) -> None:
    got, details = rpc.refused(client.submit, *arguments)
    assert got == status and words in details, (got, details)


@contextlib.contextmanager
def _without_confirms() -> Iterator[None]:
    harness.suspend_queue(INTAKE)
    try:
        yield
    finally:
        harness.suspend_queue(INTAKE, "resume")


def _begin(client: Any, payload: bytes) -> Any:
    """Starts a Submit, and waits until it is in the suspended intake's mailbox. The channel is blocked and cannot be asked."""
    def n_messages() -> str:
        return str(harness.evaluate(f"""
            {{ok, Q}} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"{INTAKE}">>)),
            {{messages, Mail}} = process_info(amqqueue:get_pid(Q), messages),
            length([Cast || {{'$gen_cast', Cast}} <- Mail, element(1, Cast) =:= deliver])."""))
    before = n_messages()
    call = client.stub.Submit.future(_request(client, payload), timeout=rpc.LIMIT_S)
    wait_until(lambda: n_messages() != before, what="an unconfirmed message")
    return call


def a_grpc_worker_sees_the_same_job_as_without_the_option() -> None:
    seen = []
    for durable in ("false", "true"):
        with _daemon({"rpc.durable": durable, "key.label": "[routing_key, auto]"}, {"x-queue-type": "quorum"}) as daemon, \
                _client(daemon) as client:
            name = client.submit(b"\x00body\xff", AWKWARD)
            client.nack(client.pull(), "once more")
            job = client.pull()
            equal(job.message_id, name, "the id")
            client.ack(job, 5.0)
            client.ack(job, 5.0)
            equal(client.stats().acked, 1, "acked")
            keys = daemon.http("/keys")[1]
            seen.append((job.payload, dict(job.headers), re.findall(r"producer-0[^\"\s]*", keys)))
            wait_until(lambda: harness.message_count(INTAKE) == 0, what="an empty intake")
    equal(seen[1], seen[0], "payload, headers and key")
    equal(seen[1][1], {**AWKWARD, "__producer_id": "producer-0"}, "headers")
    assert "producer-0/mail" in seen[1][2], seen[1][2]


def a_work_stream_settles_a_stored_job() -> None:
    with _daemon() as daemon, _client(daemon) as client:
        name = client.submit(b"x")
        job = client.pull()
        settlement = rpc.pb.Settlement(message_id=name, attempt_token=job.attempt_token, duration_ms=1)
        answers = client.stub.Work(iter([rpc.pb.WorkRequest(consumer_id=client.consumer, settlements=[settlement])]),
                                   timeout=rpc.LIMIT_S)
        equal([result for answer in answers for result in answer.results], [], "refused settlements")
        wait_until(lambda: harness.message_count(INTAKE) == 0, what="an empty intake")


def an_amqp_worker_gets_an_ordinary_message() -> None:
    with _daemon({"broker.ttl": "1h"}) as daemon, _client(daemon) as client:
        name = client.submit(b"one", {"job_type": "mail", "CC": "boss"}, ttl_ms=600000)
        client.submit(b"default")
        client.submit(b"for ever", ttl_ms=0)
        client.submit(b"very long", ttl_ms=2**62)
        jobs = _take_all()
        method, properties, body = jobs[0]
        equal((method.exchange, method.routing_key, body), ("", INTAKE, b"one"), "address and body")
        equal((properties.delivery_mode, properties.message_id, properties.app_id), (2, name, client.producer), "properties")
        equal(properties.headers, {"job_type": "mail", "__producer_id": client.producer, "__submission": ["CC", "boss"]})
        equal([job[1].expiration for job in jobs], ["600000", None, "315360000000", "315360000000"], "expirations")


def expired_jobs_are_dead_lettered_and_failed_ones_are_parked() -> None:
    with harness.connect() as connection:
        connection.channel().queue_declare("expired", durable=True)
    dead_letters = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "expired"}
    with _daemon({"broker.max_attempts": "1"}, dead_letters) as daemon, _client(daemon) as client:
        client.submit(b"late", ttl_ms=1)
        wait_until(lambda: queue_ready("expired") == 1, what="the expired job")
        client.submit(b"bad")
        client.nack(client.pull(), "no")
        wait_until(lambda: queue_ready(PARKED) == 1, what="the parked job")
    harness.delete_queues("expired")


def confirmed_jobs_survive_a_kill_of_the_daemon_and_of_rabbitmq() -> None:
    with _daemon() as daemon:
        with _client(daemon) as client:
            names = {client.submit(b"unary"): b"unary"}
            bodies = [b"%d" % n for n in range(200)]
            results = _stream(client, [_request(client, body) for body in bodies])
            names.update(zip((result.message_id for result in results), bodies))
        daemon.kill()
        harness.rabbit_node("kill")
        harness.rabbit_node("start")
        daemon.start()
        with _client(daemon) as client:
            jobs = [client.pull() for _ in range(201)]
        equal({job.message_id: job.payload for job in jobs}, names, "the jobs")


def a_long_stream_is_held_back_and_answered_in_order() -> None:
    with _daemon() as daemon, _client(daemon) as client:
        requests = [_request(client, b"%200d" % n, ttl_ms=-1 if n % 5000 == 7 else 0) for n in range(20000)]
        results = _stream(client, requests)
        equal([n for n, result in enumerate(results) if result.status != 0], [7, 5007, 10007, 15007], "refused")
        equal((len(results), results[7].error), (20000, "ttl_ms is negative"), "results")
        equal(len({result.message_id for result in results if result.status == 0}), 19996, "distinct ids")
        equal(queue_ready(INTAKE), 19996, "stored")
        large = _stream(client, [_request(client, b"x" * (3 << 20))] * 30)
        equal([result.status for result in large], [0] * 30, "large jobs")


def a_full_or_missing_intake_refuses() -> None:
    with _daemon(arguments={"x-max-length": 2, "x-overflow": "reject-publish"}) as daemon, _client(daemon) as client:
        equal([result.status for result in _stream(client, [_request(client, b"same")] * 4)], [0, 0, 8, 8], "statuses")
        _refusal(client, "RESOURCE_EXHAUSTED", f"'{INTAKE}' is at its length limit")
        daemon.wait_log("event=rpc.submit_failed")
        harness.delete_queues(INTAKE)
        _refusal(client, "FAILED_PRECONDITION", f"no queue '{INTAKE}'")
        equal([result.status for result in _stream(client, [_request(client, b"same")] * 3)], [9] * 3, "statuses")


def what_rabbitmq_cannot_carry_is_an_invalid_argument() -> None:
    limit = harness.evaluate("application:get_env(rabbit, max_message_size, 0).")
    change = "application:set_env(rabbit, max_message_size, {0}), persistent_term:put(max_message_size, {0})."
    harness.evaluate(change.format(100000))
    try:
        with _daemon() as daemon, _client(daemon) as client:
            _refusal(client, "INVALID_ARGUMENT", "amqp.frame_max", b"", {"big": "x" * 200000})
            _refusal(client, "INVALID_ARGUMENT", "max_message_size", b"x" * 200000)
            wait_until(lambda: len(re.findall("event=publisher.up .*publisher=submissions", daemon.log())) == 2,
                       what="a new channel")
            client.submit(b"small")
            equal([job[2] for job in _take_all()], [b"small"], "stored")
    finally:
        harness.evaluate(change.format(limit))


def without_a_confirm_there_is_no_ok() -> None:
    with _daemon() as daemon, _client(daemon) as client:
        with _without_confirms():
            equal(rpc.refused(client.stub.Submit, _request(client, b"late"), timeout=0.5)[0], "DEADLINE_EXCEEDED", "status")
            assert _begin(client, b"cancelled").cancel()
            waiting = _begin(client, b"patient")
            assert not waiting.done()
        assert waiting.result().message_id
        assert b"patient" in [job[2] for job in _take_all()]
        equal(daemon.stop(), 0, "exit code")


def unconfirmed_submissions_are_bounded() -> None:
    """21 jobs of 3 MiB fit into 64 MiB."""
    with _daemon() as daemon, contextlib.ExitStack() as stack:
        clients = [stack.enter_context(_client(daemon)) for _ in range(24)]
        with _without_confirms():
            calls = [one.stub.Submit.future(_request(one, b"x" * (3 << 20)), timeout=rpc.LIMIT_S) for one in clients]
            wait_until(lambda: sum(call.done() for call in calls) >= 3, what="three refusals")
        equal(sorted(call.code().name for call in calls), ["OK"] * 21 + ["RESOURCE_EXHAUSTED"] * 3, "statuses")
        equal(queue_ready(INTAKE), 21, "stored")


def a_lost_connection_leaves_the_job_in_doubt() -> None:
    with _daemon() as daemon, _client(daemon) as client:
        with _without_confirms():
            call = _begin(client, b"x")
            ctl("close_all_connections", "a test")
            status, details = rpc.refused(call.result)
        assert status == "UNAVAILABLE" and "may or may not be stored" in details, (status, details)


def without_rabbitmq_nothing_is_accepted() -> None:
    rpc.need_grpc()
    with Daemon({**SETTINGS, "amqp.uri": harness.AMQP.replace("guest:guest", "guest:wrong")}, wait=False) as daemon, \
            _client(daemon) as client:
        _refusal(client, "UNAVAILABLE", "the job was not stored")
        equal(client.pull(100), None, "a job")
        equal(daemon.stop(), 0, "exit code")


def an_alarm_is_named() -> None:
    """RabbitMQ blocks a connection at its first publish in an alarm. That must be the job, not a message to the replicas."""
    with _daemon({"amqp.confirm_timeout": "8s", "reports.share": "false"}) as daemon, _client(daemon) as client:
        client.submit(b"before")
        ctl("set_vm_memory_high_watermark", "0.00001")
        try:
            wait_until(lambda: harness.evaluate("rabbit_alarm:get_alarms().") != "[]", what="the alarm")
            _refusal(client, "UNAVAILABLE", "may or may not be stored: RabbitMQ has a memory or disk alarm", b"first")
            _refusal(client, "UNAVAILABLE", "not stored: RabbitMQ has a memory or disk alarm", b"second")
        finally:
            ctl("set_vm_memory_high_watermark", "0.4")
        daemon.wait_log("event=link.unblocked")
        client.submit(b"after")
        equal([job[2] for job in _take_all() if job[2] != b"first"], [b"before", b"after"], "stored")


def a_stop_waits_for_the_confirm() -> None:
    with _daemon() as daemon, _client(daemon) as client:
        with _without_confirms():
            call = _begin(client, b"x")
            daemon.signal(signal.SIGTERM)
            daemon.wait_log("event=stopping")
            equal(rpc.refused(client.submit, b"too late")[0], "UNAVAILABLE", "a new submission")
        assert call.result().message_id
        equal(daemon.process.wait(40), 0, "exit code")
        equal([job[2] for job in _take_all()], [b"x"], "stored")


def a_takeover_loses_no_submission() -> None:
    with tempfile.TemporaryDirectory() as folder, _daemon({"shutdown.takeover_socket": f"{folder}/takeover"}) as old, \
            _client(old) as client:
        new = Daemon(old.settings, wait=False)
        with new:
            new.kill()
            arguments = new.arguments()
            setattr(new, "arguments", lambda: [*arguments, "--takeover"])
            names = [client.submit(b"old")]
            new.start(wait=False)
            while old.process.poll() is None:
                with contextlib.suppress(rpc.grpc.RpcError):
                    names.append(client.register().submit(b"meanwhile"))
            equal(old.process.returncode, 0, "exit code")
            with _client(new) as later:
                names.append(later.submit(b"new"))
            equal(new.stop(), 0, "exit code")
        equal([job[1].message_id for job in _take_all()], names, "stored")


def each_listed_queue_has_its_own_setting() -> None:
    rpc.need_grpc()
    with harness.connect() as connection:
        for name in ("kept", "fleeting"):
            connection.channel().queue_declare(name, durable=True)
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as config:
        config.write("queues:\n  - name: fleeting\n  - name: kept\n    rpc: {durable: true}\n")
        config.flush()
        with Daemon({"backend": "proxy", "rpc.listen": "127.0.0.1:0"}, config=config.name) as daemon:
            for name in ("kept", "fleeting"):
                with _client(daemon, metadata=[("harbinger-queue", name)]) as client:
                    client.submit(name.encode())
            equal(daemon.stop(), 0, "exit code")
    equal((queue_ready("kept"), queue_ready("fleeting")), (1, 0), "stored")
    harness.delete_queues("kept", "fleeting")


harness.main(globals())
