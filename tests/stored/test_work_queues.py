"""A sidecar and the worker package go on with the work queues that the releases declared, and with the jobs in them."""
import contextlib
import json
import pathlib
import shutil
import sys
import tempfile
import time

import pika

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import harness  # noqa: E402
import product  # noqa: E402
import topology  # noqa: E402
from harness import equal  # noqa: E402
from release import FOLDER, assert_read_as_before, document  # noqa: E402
from topology import DEAD, INTAKE, PARKED, REPORTS, SHORT, SHORT_MARKER, WORK  # noqa: E402

LEVELS_PER_BAND = 3  # in the work queue of 0.4.0, each priority of the producers has a band


def _through_the_package(only=""):
    """The next job as a handler gets it."""
    paths = f"{harness.ROOT}/deploy/clients/python:{harness.ROOT}/tests/lib"
    return json.loads(product.run(sys.executable, "-B", FOLDER / "worker.py", harness.AMQP, INTAKE, WORK, REPORTS,
                                  env={"PYTHONPATH": paths, "HARBINGER_WORKER_ONLY": only}))


def the_package_gives_a_forwarded_job_to_the_handler_as_its_producer_sent_it():
    for release, setup, name in [("0.2.0", "work", "forwarded"), ("0.4.0", "quorum work queue", "forwarded"),
                                 ("0.5.0", "tenants", "forwarded"), ("0.6.0", "classic", "forwarded"),
                                 ("0.7.0", "ttl", "forwarded"), ("0.7.0", "pass", "moved")]:
        with topology.left_by(release, setup, name):
            assert_read_as_before(f"rabbitmq/{release}, {name}", _through_the_package())


def a_job_that_a_pass_had_moved_is_forwarded_again():
    with topology.left_by("0.7.0", "pass", "moved") as channel:
        with product.daemon(), topology.worker(WORK) as take:
            take("basic_nack")
        harness.wait_until(lambda: harness.ready_count(channel, WORK), what="the job in the work queue")
        assert_read_as_before("rabbitmq/0.7.0, moved", _through_the_package())


def a_moved_job_keeps_its_mark_and_its_deadline():
    """The job has spent half of its remaining hour in the intake."""
    moved = document("rabbitmq/moved-version-2.json")
    deadline = int(time.time() * 1000) + 1_800_000
    moved["properties"]["headers"]["x-harbinger-deadline"] = {"int64": deadline}
    with topology.left_by("0.7.0", "pass") as channel:
        topology.publish(channel, moved)
        with product.daemon(), topology.worker(WORK) as take:
            job = take()["properties"]
    headers = job["headers"]
    equal((headers["x-harbinger-redelivered"], headers["x-harbinger-ttl"]), ("work", f"7200000/{job['expiration']}"))
    assert 0 < int(job["expiration"]) <= 1_800_000, job
    assert abs(headers["x-harbinger-deadline"] - deadline) < 60_000, headers


def each_work_queue_is_accepted_and_its_job_is_restored():
    for release, setup, settings, priority in [("0.2.0", "work", {}, 0), ("0.5.0", "quorum", {}, 1), ("0.7.0", "ttl", {}, 1),
                                               ("0.5.0", "tenants", {"fair.tenant": "[header:tenant]"}, 1)]:
        with topology.left_by(release, setup, "forwarded") as channel:
            with product.daemon(settings) as daemon:
                assert "tenants" not in daemon.status()["work"]["differences"], (release, setup)
            product.command("work", "restore")
            job = topology.only_job(channel, INTAKE)
        equal((job["routing_key"], job["properties"]["priority"], job["properties"]["headers"]["attempt"], job["body"]),
              ("mail.send", priority, 7, "job"), f"the job of {release}, {setup}")


def _job_in_short_queue():
    return topology.left_by("short-version-1", "classic", "forwarded")


def a_short_worker_takes_the_job_that_was_left_in_its_queue():
    """No daemon runs, so the marker is closed."""
    with _job_in_short_queue():
        assert_read_as_before("rabbitmq/short-version-1, forwarded", _through_the_package(only="short"))


def a_job_that_was_left_in_the_short_queue_is_moved_on():
    with _job_in_short_queue() as channel:
        with product.daemon(), topology.worker(WORK) as take:
            take("basic_nack")
        harness.wait_until(lambda: harness.ready_count(channel, WORK), what="the job in the work queue")
        equal(harness.ready_count(channel, SHORT), 0, "the jobs in the short queue")
        assert_read_as_before("rabbitmq/short-version-1, forwarded", _through_the_package())


def a_job_that_was_left_in_the_short_queue_is_restored():
    with _job_in_short_queue() as channel:
        product.command("work", "restore")
        job = topology.only_job(channel, INTAKE)
    equal((job["routing_key"], job["properties"]["priority"], job["properties"]["headers"]["attempt"], job["body"]),
          ("mail.send", 1, 7, "job"))


def the_short_queue_is_accepted_and_its_marker_is_opened():
    status = {"x-harbinger-worker": json.dumps({"name": "short", "queues": [{"queue": INTAKE, "slots": 1, "only": "short"}]})}
    reports = json.dumps([{"key": "shop/mail", "duration_ms": 40}, {"key": "shop/export", "duration_ms": 60_000}] * 20)
    with topology.left_by("short-version-1", "classic") as channel, product.daemon({"mode": "predictive"}) as daemon:
        def is_open():
            channel.basic_publish(REPORTS, "", b"[]", pika.BasicProperties(expiration="5000", headers=status))
            return channel.queue_declare(SHORT_MARKER, passive=True).method.consumer_count

        with topology.worker(WORK), topology.worker(SHORT):
            harness.wait_until(lambda: daemon.status()["reports"]["consuming"], what="the consumer of the reports")
            channel.basic_publish(REPORTS, "", reports)
            harness.wait_until(is_open, what=lambda: f"an open marker: {daemon.status()['work']}")


def the_report_of_a_job_that_waited_during_the_upgrade_is_learned():
    job_id = topology.message_of("0.7.0", "forwarded")["properties"]["headers"]["x-harbinger-id"]
    with topology.left_by("0.7.0", "ttl") as channel, product.daemon() as daemon:
        channel.basic_publish(REPORTS, "", json.dumps({"id": job_id, "duration_ms": 40, "outcome": "ok"}))
        harness.wait_until(lambda: daemon.status()["predictor"]["learned"], what="the report is learned")
        equal(product.samples_by_key(product.keys(daemon)), {"shop/": 1, "shop/mail": 1}, "samples by key")


def the_values_of_a_field_keep_their_keys_in_a_snapshot():
    """A key ends in a hash of the field's value. With another hash, a daemon would keep the field but lose its estimates."""
    with topology.declared(topology.plain_queues(INTAKE)) as channel, tempfile.TemporaryDirectory() as folder:
        text = product.listing(snapshot=shutil.copyfile(FOLDER / "snapshots/0.4.0-fields.snapshot", f"{folder}/snapshot"))
        for _ in range(2):  # the second daemon reads what the first one saved
            with product.daemon(text=text) as daemon, topology.worker(WORK) as take:
                jobs = {}
                for customer in "dune", "acme":
                    channel.basic_publish("", INTAKE, json.dumps([[0], {"customer": customer}]),
                                          pika.BasicProperties(app_id="shop", type="export"))
                    jobs[customer] = take()["properties"]
                assert_read_as_before("snapshots/0.4.0-fields, values", {
                    "fields": product.fields_by_key(product.keys(daemon)),
                    "keys": {customer: job["headers"]["x-harbinger-id"].split("/", 1)[1] for customer, job in jobs.items()},
                    "the short job goes first": jobs["acme"].get("priority", 0) > jobs["dune"].get("priority", 0)})


def the_priorities_of_producers_keep_their_bands():
    """If a priority moved to another band of an existing work queue, new jobs could overtake more urgent ones that wait."""
    with topology.left_by("0.4.0", "priorities") as channel, product.daemon(), topology.worker(WORK) as take:
        for priority in 0, 1, 5:
            channel.basic_publish("", INTAKE, str(priority), pika.BasicProperties(type="mail", priority=priority))
        equal({job["body"]: job["properties"].get("priority", 0) // LEVELS_PER_BAND for job in (take(), take(), take())},
              {"0": 0, "1": 1, "5": 5}, "the bands")


def a_dead_letter_of_a_quorum_work_queue_is_redriven():
    """RabbitMQ moves the job to the parked queue, so it lacks the headers of a job that Harbinger has parked."""
    with topology.left_by("0.4.0", "quorum work queue", "forwarded") as channel, product.daemon(), topology.worker(WORK) as take:
        take("basic_reject", requeue=False)
        harness.wait_until(lambda: harness.ready_count(channel, PARKED), what="the dead letter")
        product.command("parked", "redrive", "all")
        job = take()
    equal((job["properties"]["type"], job["properties"]["headers"]["attempt"], job["body"]), ("mail", 7, "job"))


@contextlib.contextmanager
def _a_dead_job_is_ended(setup):
    """A job has died in the work queue of 0.6.0, and has taken the way back. Meanwhile a job "alive" waits behind it.

    The intake's arguments stand for a policy that was added after the work queue's creation.
    """
    objects = topology.objects_of("0.6.0", setup)
    objects["queues"][INTAKE] |= {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": DEAD}
    objects["queues"][DEAD] = {}
    with topology.declared(objects) as channel:
        topology.publish(channel, topology.message_of("0.6.0", "forwarded"))
        with topology.worker(WORK) as take:
            take("basic_reject", requeue=False)
        harness.wait_until(lambda: harness.ready_count(channel, INTAKE), what="the dead job in the intake")
        channel.basic_publish("", INTAKE, b"alive")
        yield channel
        dead = topology.only_job(channel, DEAD)
    headers = dead["properties"]["headers"]
    equal((dead["properties"]["message_id"], headers["attempt"], dead["body"]), ("m-1", 7, "job"), "the dead letter")
    assert (INTAKE, "rejected") in [(death["queue"], death["reason"]) for death in headers["x-death"]], headers


def the_daemon_rejects_a_dead_job_on_the_way_back_and_goes_on():
    for setup in "classic", "quorum":
        with _a_dead_job_is_ended(setup) as channel, product.daemon(), topology.worker(WORK) as take:
            equal(take()["body"], "alive", "the next job")
            harness.wait_until(lambda: harness.ready_count(channel, DEAD), what="the dead letter")


def the_package_rejects_a_dead_job_on_the_way_back_and_goes_on():
    with _a_dead_job_is_ended("classic"):
        equal(_through_the_package()["body"], "alive", "the next job")


harness.main(globals())
