"""Makes a daemon send each kind of message between replicas.

record.py runs the scenes with the release, and test_replicas.py with the build, so their messages can be compared. Each
scene takes the `script` and `kept` of a released_replica.Replica. It plays only messages that it or an earlier scene keeps.
"""
import contextlib
import pathlib
import signal
import tempfile

import pika

import online
import product
import topology
from oracle import INTAKE, WORK
from release import V0_2
from released_replica import Replica

DURATIONS_MS = {"shop/mail": 20, "shop/report": 2000}
N_PER_KEY = 30
N_KNOWN = N_PER_KEY * len(DURATIONS_MS)
REPORTED_MS, TIMED_OUT_MS = 25, 9000
N_WORKERS, N_HELD = 9, 90  # of the busy replica
N_BACKLOG = 100  # of the replica with one worker


@contextlib.contextmanager
def pair(script, kept, backend, settings=None, config=V0_2.folder / "defaults.yaml"):
    """A daemon that can hear replicas, and a replica that has not spoken yet. The defaults are those of the release."""
    with topology.empty() as channel:
        replica = Replica(channel, script, kept)
        with product.running_daemon({**product.listeners(backend), "instance": "released", **(settings or {})},
                                    config=config) as daemon:
            replica.wait(lambda: replica.inbox, "the daemon's first message")
            yield daemon, replica


def wait_for(daemon, replica, path, wanted):
    """Waits until a member of /status, such as "replicas.peers", has a value."""
    def value():
        found = daemon.status()
        for name in path.split("."):
            found = found[name]
        return found
    replica.wait(lambda: value() == wanted, lambda: f"{path} is {wanted!r}, not {value()!r}")


def _teach(daemon, replica):
    for key, duration_ms in DURATIONS_MS.items():
        for _ in range(N_PER_KEY):
            online.report(replica.channel, key=key, duration_ms=duration_ms)
    wait_for(daemon, replica, "predictor.learned", N_KNOWN)


def _publish(channel, count):
    for _ in range(count):
        channel.basic_publish("", INTAKE, b"job", pika.BasicProperties(app_id="shop", type="mail"))


def _worker(connection):
    """A channel that takes one job at a time, and the list that gets their delivery tags."""
    channel, tags = connection.channel(), []
    channel.basic_qos(prefetch_count=1)
    channel.basic_consume(INTAKE, lambda _, method, *__: tags.append(method.delivery_tag))
    return channel, tags


@contextlib.contextmanager
def backlog_with_one_worker(daemon, replica, n_jobs=N_BACKLOG):
    with online.connect_worker(daemon) as connection:
        _worker(connection)
        _publish(replica.channel, n_jobs)
        wait_for(daemon, replica, "intake.held", n_jobs)
        yield


def greet_and_share_reports(script, kept):
    with pair(script, kept, "rabbitmq") as (daemon, replica):
        replica.keep("heartbeat", lambda said: not said["queues"])
        _teach(daemon, replica)
        replica.play("heartbeat")
        replica.keep_about_queue("greeting", lambda queue: queue["asks"])
        replica.play("greeting")
        replica.keep_about_queue("description", lambda queue: not queue["asks"])
        replica.describe("description")

        _publish(replica.channel, 1)
        properties = replica.wait(lambda: replica.channel.basic_get(WORK, auto_ack=True)[1], "the forwarded job")
        job_id = properties.headers["x-harbinger-id"]
        online.report(replica.channel, id=job_id, duration_ms=REPORTED_MS)
        without_key = job_id.split("/")[0]  # by this id, replicas recognize a second report of the job
        replica.keep_about_queue("reported sample", lambda queue: [one["id"] for one in queue["samples"]] == [without_key])
        online.report(replica.channel, key="shop/report", duration_ms=TIMED_OUT_MS, outcome="timeout")
        replica.keep_about_queue("timed-out sample", lambda queue: queue["samples"])

        daemon.stop()
        replica.keep("goodbye", lambda said: said["leaving"])


def ask_for_a_summary(script, kept):
    with pair(script, kept, "harbinger") as (_, replica):
        replica.describe("description")
        replica.keep_about_queue("request", lambda queue: queue["wants_from"])


def send_a_summary(script, kept):
    with pair(script, kept, "rabbitmq") as (daemon, replica):
        _teach(daemon, replica)
        replica.play("request")
        replica.keep_about_queue("summary", lambda queue: queue["summary"])


def describe_the_load(script, kept):
    """The replica has no workers, so the daemon keeps all jobs."""
    with pair(script, kept, "harbinger") as (daemon, replica), online.connect_worker(daemon) as connection:
        workers = [_worker(connection) for _ in range(N_WORKERS)]
        replica.describe("description")
        replica.keep_about_queue("idle", lambda queue: queue["slots"] == N_WORKERS and queue["room"] > N_HELD)
        _publish(replica.channel, N_HELD)
        replica.keep_about_queue("busy", lambda queue: (queue["held"], queue["waiting"]) == (N_HELD, N_HELD - N_WORKERS)
                                 and queue["busy_s"] > 0)

        channel, tags = workers[0]
        replica.wait(lambda: connection.process_data_events(0) or tags, "a job at the first worker")
        channel.basic_ack(tags[0])
        replica.keep_about_queue("acked sample", lambda queue: queue["samples"])


def cap_the_intake(script, kept):
    with pair(script, kept, "harbinger") as (daemon, replica), backlog_with_one_worker(daemon, replica):
        replica.describe("busy")
        replica.keep_about_queue("capped", lambda queue: queue["capped"])


def give_up_a_queue(script, kept):
    with tempfile.TemporaryDirectory() as folder:
        config, other = pathlib.Path(folder, "harbinger.yaml"), f"queues:\n  - name: {topology.OTHER}\n"
        config.write_text(other + f"  - name: {INTAKE}\n", encoding="utf-8")
        with pair(script, kept, "harbinger", config=config) as (daemon, replica):
            replica.play("heartbeat")
            daemon.wait_log("event=replicas.joined")
            config.write_text(other, encoding="utf-8")
            daemon.signal(signal.SIGHUP)
            replica.keep_about_queue("gone", lambda queue: queue["gone"])


ALL = greet_and_share_reports, ask_for_a_summary, send_a_summary, describe_the_load, cap_the_intake, give_up_a_queue
