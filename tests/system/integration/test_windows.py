"""The proxy infers each consumer's concurrency, and never starves a worker that runs well on plain RabbitMQ.

The tests decide by what the proxy delivers and reports, not by how long that takes.
tests/unit/core/test_window.c has the throughput.
"""
import contextlib
import itertools
import pathlib
import re
import subprocess
import sys
import time
import timeit

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
import kombu  # noqa: E402
import pika  # noqa: E402
from harness import Daemon, equal, wait_until  # noqa: E402
from oracle import INTAKE  # noqa: E402
from scripted import Worker  # noqa: E402

OTHER = "windows.other"


@contextlib.contextmanager
def _daemon(**settings):
    harness.delete_topology()
    harness.delete_queues(OTHER)
    with Daemon({"backend": "proxy", "rpc.listen": "", "proxy.listen": "127.0.0.1:0", **settings}) as daemon:
        daemon.uri = "amqp://guest:guest@" + re.findall(r"event=proxy.up address=(\S+)", daemon.log())[-1] + "/%2f"
        yield daemon


def _publish(count, queue=INTAKE):
    with harness.connect() as connection:
        channel = connection.channel()
        for _ in range(count):
            channel.basic_publish("", queue, b"", pika.BasicProperties(type="job"))


def _channel(daemon):
    return pika.BlockingConnection(pika.URLParameters(daemon.uri)).channel()


def _worker(daemon, prefetch, queues=(INTAKE,)):
    return Worker(_channel(daemon), queues, prefetch)


def _most_round_trip(channel):
    """The proxy takes the shortest time from a reply to the client's next request. Two requests in a row include such a time."""
    return min(timeit.repeat(channel.basic_qos, number=2, repeat=20))


def _proxy(daemon):
    return daemon.status()["broker"]["proxy"]


def _consumer(daemon):
    (row,) = [row for client in _proxy(daemon)["clients"] for row in client["subscriptions"]]
    return row


def the_rank_of_an_ack_shows_the_concurrency_in_status_and_top():
    with _daemon() as daemon, _worker(daemon, 6) as worker:
        _publish(6)
        worker.gather(6)
        equal((_consumer(daemon)["concurrency"], _consumer(daemon)["acks"]), (None, "unknown"), "before an ack")
        worker.finish(worker.in_hand.pop(3))
        wait_until(lambda: _proxy(daemon)["acked"] == 1, what="the ack")
        equal(_consumer(daemon),
              {"vhost": "/", "queue": INTAKE, "channel": 1, "prefetch": 6, "concurrency": 4, "window": 6,
               "in_flight": 5, "acks": "late"}, "row")
        address = re.findall(r"event=http.up address=(\S+)", daemon.log())[-1]
        with subprocess.Popen([harness.BUILD / "src/cli/harbinger", "top", "--http", address],
                              stdout=subprocess.PIPE, text=True) as top:
            shown = next((line for line in itertools.islice(top.stdout, 60) if "concurrency" in line), "")
            top.kill()
        equal(shown.strip(), f"prefetch 6, concurrency 4, window 6, acks late, queue {INTAKE}", "the line in top")


def a_sequential_worker_gets_a_narrow_window_and_teaches():
    """The proxy sends eight round trips of work ahead. Each job takes longer than that, so at most one waits in the worker."""
    def is_narrow():
        for _ in range(10):
            worker.gather(1)
            worker.connection.sleep(job_s)
            worker.work(1)
        row = _consumer(daemon)
        return (row["concurrency"], row["window"]) == (1, 1) and row["in_flight"] <= 2 and _proxy(daemon)["timed"] > 0

    with _daemon(mode="static", policy="paper") as daemon:
        channel = _channel(daemon)
        job_s = max(0.03, 9 * _most_round_trip(channel))
        with Worker(channel, [INTAKE], 250) as worker:
            _publish(7000)  # more than it can finish within the limit
            wait_until(is_narrow, 200, lambda: f"a window of 1, not {_consumer(daemon)}")


def a_consumer_without_a_prefetch_can_gather_more_than_250():
    with _daemon() as daemon, _worker(daemon, 0) as worker:
        _publish(1200)
        for _ in range(2):
            worker.gather(600, limit=120)
            worker.channel.basic_ack(worker.in_hand[599].tag, multiple=True)
            del worker.in_hand[:600]
        worker.connection.process_data_events(0)
        wait_until(lambda: _proxy(daemon)["acked"] == 1200, what="all acks")
        equal((_consumer(daemon)["prefetch"], _consumer(daemon)["acks"], _proxy(daemon)["timed"]), (None, "batched", 0), "row")


def a_worker_that_gathers_before_single_acks_gets_every_batch():
    with _daemon() as daemon, _worker(daemon, 100) as worker:
        _publish(400)
        for _ in range(10):
            worker.gather(40, limit=120)
            for _ in range(40):
                worker.work(1)
        wait_until(lambda: _proxy(daemon)["acked"] == 400, what="all acks")


def a_window_that_cannot_help_is_the_whole_prefetch():
    for settings in {"mode": "shadow", "intake.hold": "always"}, {"proxy.narrow_windows": "false"}:
        with _daemon(**settings) as daemon, _worker(daemon, 50) as worker:
            _publish(1)
            worker.gather(1)
            equal(_consumer(daemon)["window"], 50, f"the window with {settings}")


def a_consumer_beside_another_busy_queue_gets_its_whole_prefetch():
    with _daemon() as daemon:
        with harness.connect() as connection:
            connection.channel().queue_declare(OTHER, durable=True)
        with _worker(daemon, 50, (INTAKE, OTHER)) as worker:
            _publish(1)
            worker.gather(1)
            equal(_consumer(daemon)["window"] < 50, True, "a narrow window at first")
            _publish(1, OTHER)
            worker.gather(2)
            equal(_consumer(daemon)["window"], 50, "the window beside another queue's job")


def max_window_turns_inference_off():
    with _daemon(**{"proxy.max_window": "3"}) as daemon, _worker(daemon, 50) as worker:
        _publish(20)
        worker.gather(3)
        worker.finish(worker.in_hand.pop(2))
        worker.gather(3)
        equal([_consumer(daemon)[name] for name in ("concurrency", "window", "in_flight")], [None, 3, 3], "row")


def the_ack_of_a_get_is_a_duration():
    with _daemon() as daemon, _worker(daemon, 0, ()) as worker:
        _publish(1)
        method = wait_until(lambda: worker.channel.basic_get(INTAKE)[0], what="a job")
        worker.connection.sleep(0.05)
        worker.channel.basic_ack(method.delivery_tag)
        wait_until(lambda: daemon.status()["predictor"]["learned"] == 1, what="a duration")


def a_plain_kombu_worker_is_not_taken_for_celery():
    with _daemon() as daemon, kombu.Connection(daemon.uri) as connection:
        _publish(1)
        got = []
        with kombu.Consumer(connection, kombu.Queue(INTAKE, no_declare=True), on_message=got.append, prefetch_count=4):
            connection.drain_events(timeout=60)
            wait_until(lambda: _proxy(daemon)["in_flight"] == 1, what="the delivery")
            time.sleep(0.05)
            got[0].ack()
            wait_until(lambda: daemon.status()["predictor"]["learned"] == 1, what="a duration")


harness.main(globals())
