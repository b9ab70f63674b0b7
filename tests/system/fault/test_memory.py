"""The daemon's memory is bounded: it stays flat once its tables are full, and it falls after a backlog."""
import itertools
import json
import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
import oracle  # noqa: E402
import pika  # noqa: E402
import workers  # noqa: E402
from harness import REPORTS_EXCHANGE, Daemon, equal, wait_until  # noqa: E402
from load import Load  # noqa: E402
from oracle import INTAKE, WORK, queue_ready  # noqa: E402

COUNT = 1000000 if harness.LONG else 50000
IDS = 1000000 if harness.LONG else 50000
KEYS, MAX_KEYS = 20000, 16384
WARM_UP = 70000  # more than the record for `harbinger gain` holds
ALLOWED_KIB = 2048
SAMPLES = 100
BACKLOG, JOB_KIB = 1000, 20


def _fill_tables(daemon):
    """As many different ids and keys as the daemon can remember, and more."""
    with harness.connect() as connection:
        channel = connection.channel()
        for start in range(0, IDS, 1000):
            if start % 100000 == 0:  # the inbox drops its oldest messages beyond 32 MiB
                wait_until(lambda: daemon.status()["reports"]["remembered_ids"] == start, 120, f"{start} remembered")
            events = (f'{{"id":"f-{n + 1:x}-1-x","queue":"{INTAKE}","key":"-/k{n % KEYS}","duration_ms":{1 + n % 500}}}'
                      for n in range(start, start + 1000))
            channel.basic_publish(REPORTS_EXCHANGE, "", f"[{','.join(events)}]".encode(), pika.BasicProperties())

    inbox = oracle.reports_inbox()

    def full():
        reports = daemon.status()["reports"]
        return reports["remembered_ids"] == IDS and queue_ready(inbox) == 0
    wait_until(full, 120, lambda: f"{IDS} remembered: {daemon.status()['reports']}")
    equal(daemon.status()["predictor"]["keys"], MAX_KEYS, "keys")


def _acked(daemon):
    """/metrics would start a replay for the gain, whose memory comes and goes. _replay checks that."""
    return daemon.status()["intake"]["acked"]


def _pass_through(daemon, count, each=lambda: None):
    """Sends `count` messages all the way to a worker that reports; calls `each` a number of times meanwhile."""
    limit = 60 + count / 500
    start = done = _acked(daemon)
    with Load("consume", WORK, count, report=1) as worker, Load("publish", INTAKE, count, keys=KEYS) as producer:
        while done < start + count:
            wanted = min(done + count / SAMPLES, start + count)
            wait_until(lambda: _acked(daemon) >= wanted or daemon.process.poll() is not None, limit,
                       lambda: f"{wanted} acked: {daemon.status()}")
            equal(daemon.process.poll(), None, "exit code")
            done = _acked(daemon)
            each()
        equal(producer.result(limit)["published"], count, "published")
        equal(worker.result(limit)["received"], count, "received by the worker")


def _replay(daemon):
    _pass_through(daemon, 100)
    wait_until(lambda: json.loads(daemon.http("/gain?max_age_ms=0")[1])["queues"][0]["pending"], what="a new replay")
    wait_until(lambda: not json.loads(daemon.http("/gain?max_age_ms=600000")[1])["queues"][0]["pending"], what="its end")


@harness.idle_workers()
def memory_is_flat_when_the_tables_are_full():
    harness.delete_topology()
    # What a large window holds comes and goes, and would hide what stays.
    with Daemon({"reports.remembered_ids": IDS, "predictor.max_keys": MAX_KEYS, "intake.window": 500}) as daemon:
        at_start = daemon.memory_kib()
        _fill_tables(daemon)
        _pass_through(daemon, WARM_UP)
        samples, started = [daemon.memory_kib()], time.monotonic()
        _pass_through(daemon, COUNT, lambda: samples.append(daemon.memory_kib()))
        inbox = oracle.reports_inbox()
        wait_until(lambda: queue_ready(inbox) == 0, 120, "all reports read")
        samples.append(daemon.memory_kib())
        rate = COUNT / (time.monotonic() - started)
        growth = max(sample - lowest for sample, lowest in zip(samples, itertools.accumulate(samples, min)))
        print(f"# {COUNT} messages at {rate:.0f}/s; {at_start} KiB at the start, {samples[0]} KiB with full tables; "
              f"then it grew by at most {growth} KiB in {len(samples)} samples", flush=True)
        equal(daemon.status()["predictor"]["keys"], MAX_KEYS, "keys")
        assert growth <= ALLOWED_KIB, f"not flat: {samples}"
        _replay(daemon)
        after_first = daemon.memory_kib()
        for _ in range(3):
            _replay(daemon)
        wait_until(lambda: daemon.memory_kib() <= after_first + ALLOWED_KIB,
                   what=lambda: f"replays that leave nothing behind: {after_first} KiB, then {daemon.memory_kib()}")


def the_memory_of_a_backlog_is_returned_to_the_system():
    """The last job stays, and with it the top of the heap, which is all that glibc would return by itself."""
    harness.delete_topology()
    address = workers.free_address()
    settings = {"backend": "proxy", "proxy.listen": address, "intake.idle_after": "0"}
    with Daemon(settings) as daemon, harness.connect() as producer, \
            harness.connect(f"amqp://guest:guest@{address}/%2f") as worker:
        at_start, channel = daemon.memory_kib(), producer.channel()
        for _ in range(BACKLOG):
            channel.basic_publish("", INTAKE, bytes(1024 * JOB_KIB))
        wait_until(lambda: daemon.status()["intake"]["held"] == BACKLOG, what="the whole backlog held")
        taken = daemon.memory_kib() - at_start
        assert taken >= 0.9 * BACKLOG * JOB_KIB, f"the backlog takes only {taken} KiB"
        channel = worker.channel()
        for _ in range(BACKLOG - 1):
            wait_until(lambda: channel.basic_get(INTAKE, auto_ack=True)[0], what="a job")
        wait_until(lambda: daemon.memory_kib() - at_start <= taken / 4, 120,
                   lambda: f"memory returned: {daemon.memory_kib() - at_start} of {taken} KiB are left")


harness.main(globals())
