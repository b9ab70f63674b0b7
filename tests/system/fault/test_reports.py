"""Floods and garbage on the reports queue, and its loss. (Faults 25 and 26)"""
import json
import pathlib
import signal
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
import oracle  # noqa: E402
import pika  # noqa: E402
from harness import REPORTS_EXCHANGE, Daemon, ctl, equal, wait_until  # noqa: E402
from oracle import INTAKE, REPORTS, queue_ready  # noqa: E402
from proxy import Proxy  # noqa: E402

BAD = {
    "malformed": [b"{", b"[1]", b"null", b'{"id":"1-1-0-x","queue":"jobs","key":"-/k","outcome":"ok"}',
                  b'{"id":"1-1-0-x","queue":"jobs","key":"-/k","duration_ms":null,"outcome":"ok"}',
                  b'{"id":"1-1-0-x","queue":"jobs","key":"-/k","duration_ms":NaN,"outcome":"ok"}',
                  b'{"id":"1-1-0-x","queue":"jobs","key":"-/k","duration_ms":"5","outcome":"ok"}', b"\xff\xfe", b"[" * 5000],
    "negative": [b'{"id":"1-1-0-x","queue":"jobs","key":"-/k","duration_ms":-1,"outcome":"ok"}'],
    "too_long": [b'{"id":"1-2-0-x","queue":"jobs","key":"-/k","duration_ms":1e308,"outcome":"ok"}'],
    "no_key": [b"", b'{"id":"1-1-0-x","queue":"jobs","duration_ms":1,"outcome":"ok"}'],
}


LISTS, LENGTH = 5, 2000
FORGED = 10 ** 7 if harness.LONG else 20000


def _fresh(settings=None):
    harness.delete_topology()
    return Daemon(settings)


def _results(daemon):
    """{result: how many reports}"""
    return {name.split('"')[1]: int(n) for name, n in daemon.metrics().items()
            if name.startswith("harbinger_reports_total")}


def _report(channel, body, **properties):
    channel.basic_publish(REPORTS_EXCHANGE, "", body, pika.BasicProperties(**properties))


def _event(key, duration=5, number=1):
    """`number` makes the id, in the form that the daemon gives: instance-sequence-level-estimate. It lacks the queue's hash, so
    the report names the queue."""
    return {"id": f"f-{number + 1:x}-1-x", "queue": INTAKE, "key": key, "duration_ms": duration, "outcome": "ok"}


def _wait_read(daemon, limit=30):
    inbox = oracle.reports_inbox()
    wait_until(lambda: queue_ready(inbox) == 0, limit, lambda: f"reports read: {daemon.status()['reports']}")


def each_bad_report_is_counted_by_reason_and_teaches_nothing():
    with _fresh() as daemon, harness.connect() as connection:
        channel = connection.channel()
        before = _results(daemon)
        for bodies in BAD.values():
            for body in bodies:
                _report(channel, body)
        total = sum(len(bodies) for bodies in BAD.values())
        wait_until(lambda: sum(_results(daemon).values()) - sum(before.values()) >= total,
                   what=lambda: f"{total} counted: {_results(daemon)}")
        after = _results(daemon)
        print(f"# {after}", flush=True)
        for reason, bodies in BAD.items():
            if reason != "malformed":
                equal(after[reason] - before[reason], len(bodies), reason)
        equal(daemon.status()["predictor"]["learned"], 0, "learned")
        _wait_read(daemon)


def a_report_that_bypasses_the_exchange_teaches_nothing():
    with _fresh() as daemon, harness.connect() as connection:
        channel = connection.channel()
        _report(channel, json.dumps(_event("-/first", number=1)).encode())
        wait_until(lambda: _results(daemon)["learned"] == 1, what="the first report")
        channel.basic_publish("", REPORTS, json.dumps(_event("-/forged", number=2)).encode())
        wait_until(lambda: sum(_results(daemon).values()) == 2, what="the second report")
        equal((_results(daemon)["learned"], _results(daemon)["malformed"]), (1, 1), "learned and malformed")


def a_replayed_id_teaches_once_and_a_forged_key_is_bounded():
    with _fresh({"predictor.max_keys": "1024"}) as daemon, harness.connect() as connection:
        channel = connection.channel()
        for _ in range(50):
            _report(channel, json.dumps(_event("-/k", number=7)).encode())
        for start in range(0, FORGED, 1000):
            events = [_event(f"-/forged{n}", number=1000 + n) for n in range(start, start + 1000)]
            _report(channel, json.dumps(events).encode())
        wait_until(lambda: _results(daemon)["duplicate"] >= 49, what=lambda: f"49 duplicates: {_results(daemon)}")
        _wait_read(daemon, 30 + FORGED / 50000)
        status = daemon.status()["predictor"]
        assert status["keys"] <= 1024, status
        equal(_results(daemon)["duplicate"], 49, "duplicates")


def _publish_flood(channel, singles):
    """Half garbage, half forged; lists; a body over the daemon's limit. Returns {reason: how many} to be counted."""
    for n in range(singles // 2):
        _report(channel, b"{garbage")
        _report(channel, json.dumps(_event(f"-/k{n % 5000}", number=n)).encode())
    for n in range(LISTS):  # the ids of each list are those of the one before, but for one
        events = [_event("-/many", number=10 ** 7 + n + i) for i in range(LENGTH)]
        _report(channel, json.dumps(events).encode())
    _report(channel, b"[" + b" " * (256 << 10) + b"]")
    for n in range(1000):
        _report(channel, json.dumps(_event("-/forged") | {"id": f"forged-{n}"}).encode())
    different = LENGTH + LISTS - 1
    return {"learned": singles // 2 + different, "duplicate": LISTS * LENGTH - different, "malformed": singles // 2 + 1001}


def messages_flow_while_a_flood_of_reports_is_queued():
    singles = 98000  # the queue is bounded: over 100,000 messages would push out the oldest
    with _fresh({"amqp.heartbeat": "60s"}) as daemon, harness.connect() as connection:
        memory, inbox = daemon.memory_kib(), oracle.reports_inbox()
        daemon.signal(signal.SIGSTOP)  # let the flood pile up
        counts = _publish_flood(connection.channel(), singles)
        wait_until(lambda: queue_ready(inbox) > singles - 1000, 60, "a flood")
        producer = oracle.publish(1000)
        daemon.signal(signal.SIGCONT)
        wait_until(lambda: queue_ready(oracle.WORK) == 1000, what=lambda: f"forwarded: {daemon.status()}")
        queued = queue_ready(inbox)
        print(f"# {queued} reports were still queued", flush=True)
        peak = [daemon.memory_kib()]

        def read():
            peak[0] = max(peak[0], daemon.memory_kib())
            return sum(_results(daemon).values()) >= sum(counts.values())
        wait_until(read, 120, lambda: f"{counts} counted: {_results(daemon)}")
        oracle.settle(daemon, [producer])
        print(f"# {memory} KiB before, at most {peak[0]} KiB meanwhile", flush=True)
        equal({reason: n for reason, n in _results(daemon).items() if n}, counts, "reports by reason")
        assert queued > 0, "no flood any more when the messages were through"
        if harness.PLAIN:
            assert peak[0] < memory + 80 * 1024, "memory grows with the flood"


def loss_of_the_reports_queue_stops_learning_only_and_not_for_good():
    with _fresh() as daemon, harness.connect() as connection:
        first = oracle.publish(200)
        oracle.wait_forwarded(daemon)
        ctl("delete_queue", REPORTS)
        daemon.wait_log(f'event=consumer.down vhost="/" queue={REPORTS} ')
        second = oracle.publish(500, 200)
        oracle.settle(daemon, [first, second])
        wait_until(lambda: daemon.status()["reports"]["consuming"], 40, "a new queue for reports")
        _report(connection.channel(), json.dumps(_event("-/k")).encode())
        wait_until(lambda: daemon.status()["predictor"]["learned"] == 1, what="a report that is learned")
        lost = oracle.reports_inbox()
        ctl("delete_queue", lost)
        assert oracle.reports_inbox() != lost

        def is_learned():  # the new inbox may not be bound yet
            _report(connection.channel(), json.dumps(_event("-/k", number=2)).encode())
            return daemon.status()["predictor"]["learned"] == 2
        wait_until(is_learned, what="a report through the new inbox")


def a_report_is_learned_once_the_status_says_consuming():
    """Behind a slow link, the inbox is bound some round trips after the reports queue has its consumer."""
    harness.delete_topology()
    with Proxy(harness.amqp_port()) as between, harness.connect() as connection:
        between("delay all down 100")
        with Daemon(uri=between.uri(), wait=False) as daemon:
            channel = connection.channel()
            wait_until(lambda: daemon.status()["reports"]["consuming"], what="a way for reports")
            _report(channel, json.dumps(_event("-/k")).encode())
            wait_until(lambda: daemon.status()["predictor"]["learned"] == 1, what="a report that is learned")


def a_full_reports_queue_costs_reports_only():
    with _fresh() as daemon, harness.connect() as connection:
        inbox = oracle.reports_inbox()
        ctl("set_policy", "full", f"^{inbox}$", '{"max-length":50}', "--apply-to", "queues")
        try:
            daemon.signal(signal.SIGSTOP)
            channel = connection.channel()
            for number in range(1000):
                _report(channel, json.dumps(_event("-/k", number=number)).encode())
            channel.queue_declare(inbox, passive=True)  # RabbitMQ answers after it has routed the reports
            producer = oracle.publish(300)
            equal(queue_ready(inbox), 50, "reports in the queue")
            daemon.signal(signal.SIGCONT)
            oracle.settle(daemon, [producer])
            _wait_read(daemon)
            wait_until(lambda: oracle.unsettled(inbox) == 0, what="the daemon's acks of the reports")
            learned = daemon.status()["predictor"]["learned"]
            assert 50 <= learned < 1000, f"{learned} learned"
        finally:
            ctl("clear_policy", "full")


def a_named_reports_queue_gives_a_policy_no_dead_letters():
    harness.delete_topology()
    with harness.connect() as connection:
        channel = connection.channel()
        channel.exchange_declare("users.dlx", "fanout")
        channel.queue_declare("users.dead", durable=True)
        channel.queue_bind("users.dead", "users.dlx")
        ctl("set_policy", "dead", "^(named|control)[.]reports$", '{"dead-letter-exchange": "users.dlx"}', "--apply-to", "queues")
        try:
            for _ in range(2):  # the second start meets the queue that the first has created
                with Daemon(queue={"name": INTAKE, "reports": {"queue": "named.reports"}}) as daemon:
                    equal(daemon.stop(), 0, "exit status")
            channel.queue_declare("control.reports", durable=True)
            for name in "named.reports", "control.reports":
                channel.basic_publish("", name, name.encode(), pika.BasicProperties(expiration="0"))
            wait_until(lambda: queue_ready("users.dead") > 0 and queue_ready("named.reports") == 0, what="a dead letter")
            equal([channel.basic_get("users.dead", auto_ack=True)[2] for _ in range(2)], [b"control.reports", None], "dead letters")
        finally:
            ctl("clear_policy", "dead")
            for name in "named.reports", "control.reports", "users.dead":
                channel.queue_delete(name)
            channel.exchange_delete("users.dlx")


with harness.idle_workers():
    harness.main(globals())
