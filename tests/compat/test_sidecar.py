"""A sidecar goes on with the fields, the work queues, the workers and the replicas of releases 0.4.0 to 0.6.0."""
import contextlib
import json
import pathlib
import shutil
import sys
import tempfile

import pika

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import bulletin  # noqa: E402
import harness  # noqa: E402
import online  # noqa: E402
import product  # noqa: E402
import scenes  # noqa: E402
import sidecar  # noqa: E402
import topology  # noqa: E402
from oracle import INTAKE, PARKED, WORK  # noqa: E402
from release import V0_4, V0_5, V0_6, assert_same  # noqa: E402
from released_replica import EXCHANGE  # noqa: E402

LEVELS_PER_BAND = 3  # in the release's work queue, each priority of the producers has a band


@contextlib.contextmanager
def _settings_with_the_snapshot():
    with tempfile.TemporaryDirectory() as folder:
        path = shutil.copyfile(V0_4.folder / "state/fields.snapshot", pathlib.Path(folder, "snapshot"))
        yield {**sidecar.SETTINGS, "snapshot.path": path}


def _what_is_known(channel, daemon, intake=INTAKE):
    """A key ends in a hash of the field's value. With another hash, a daemon would keep the field but lose its estimates."""
    jobs = dict(sidecar.forward_exports(channel, ["dune", "acme"], intake))
    return {"fields": product.fields_by_key(product.http_json(daemon, "/keys")["keys"]),
            "keys": {customer: job.headers["x-harbinger-id"].split("/", 1)[1] for customer, job in jobs.items()},
            "the short job goes first": (jobs["acme"].priority or 0) > (jobs["dune"].priority or 0)}


def the_values_of_a_field_keep_their_keys_in_a_snapshot():
    found = {}
    with topology.empty() as channel, _settings_with_the_snapshot() as settings:
        for turn in "opened", "saved again":
            with product.running_daemon(settings) as daemon:
                found[turn] = _what_is_known(channel, daemon)
    assert_same(V0_4.expected("snapshot, keys of values"), found)


def _script():
    """The release's messages, in the form that a released_replica.Replica plays."""
    recorded = V0_4.document("replicas.json")
    bodies = zip(("heartbeat", "question", "description", "summary"), recorded["to all"] + recorded["summary"], strict=True)
    return {name: {"exchange": EXCHANGE, "routing_key": "daemon" if name == "summary" else "all", "properties": {}, "body": body}
            for name, body in bodies}


def the_daemon_learns_the_fields_and_estimates_of_a_replica():
    settings = {**sidecar.SETTINGS, "intake.queue": topology.RECORDED_INTAKE}
    with scenes.pair(_script(), {}, "rabbitmq", settings, config=None) as (daemon, replica):
        replica.play("question")
        replica.describe("description")
        replica.keep_about_queue("request", lambda queue: queue["wants_from"])
        replica.play("summary")
        scenes.wait_for(daemon, replica, "replicas.summaries.learned", 1)
        assert_same(V0_4.expected("bulletins with fields"), _what_is_known(replica.channel, daemon, topology.RECORDED_INTAKE))


def a_batch_of_reports_is_learned():
    """A worker with the release's module reports jobs that the release has forwarded."""
    batch = V0_4.document("rabbitmq.json")["reports"]
    with topology.empty() as channel, _settings_with_the_snapshot() as settings, product.running_daemon(settings) as daemon:
        n_wanted = daemon.status()["predictor"]["learned"] + len(batch)
        channel.basic_publish(topology.REPORTS, "", json.dumps(batch))
        harness.wait_until(lambda: daemon.status()["predictor"]["learned"] == n_wanted, what="the batch is learned")
        assert_same(V0_4.expected("batch of reports"), sorted(product.samples_by_key(daemon)))


def the_work_queues_of_a_list_keep_their_names():
    """Workers have copies of the release's modules, which derive these names themselves."""
    with topology.empty() as channel, tempfile.TemporaryDirectory() as folder:
        channel.queue_declare(INTAKE, durable=True)
        config = pathlib.Path(folder, "harbinger.yaml")
        config.write_text(f"queues:\n  - name: {INTAKE}\n", encoding="utf-8")
        with product.running_daemon(sidecar.SETTINGS, config=config):
            channel.basic_publish("", INTAKE, b"job", pika.BasicProperties(type="mail"))
            _, properties, _ = sidecar.take(channel, f"{WORK}.{INTAKE}")
    assert_same(V0_4.expected("work queues of a list"), {"has an id": "x-harbinger-id" in properties.headers})


def the_priorities_of_producers_keep_their_bands():
    """If a priority moved to another band of an existing work queue, new jobs could overtake more urgent ones that wait."""
    released = V0_4.expected("bands of priorities")
    with topology.left_by_release("priorities", release=V0_4) as channel, product.running_daemon(sidecar.SETTINGS):
        for priority in released:
            channel.basic_publish("", INTAKE, priority, pika.BasicProperties(type="mail", priority=int(priority)))
        jobs = [sidecar.take(channel) for _ in released]
    assert_same(released, {body.decode(): (properties.priority or 0) // LEVELS_PER_BAND for _, properties, body in jobs})


def a_dead_letter_of_a_quorum_work_queue_is_redriven():
    """RabbitMQ moves the job to the parked queue, so it lacks the headers of a job that Harbinger has parked."""
    with topology.left_by_release("quorum work queue", "forwarded", release=V0_4) as channel:
        with product.running_daemon(sidecar.SETTINGS):
            channel.basic_reject(sidecar.take(channel, auto_ack=False)[0].delivery_tag, requeue=False)
            harness.wait_until(lambda: harness.ready_count(channel, PARKED), what="the dead letter")
            online.harbinger("parked", "redrive", "all")
            _, properties, body = sidecar.take(channel)
    assert_same(V0_4.expected("dead letter of a work queue"), [properties.type, properties.headers["attempt"], body.decode()])


def _assert_work_queue_of_0_5(setup, name, settings):
    """The daemon accepts the queues that the release declared, and the command restores the job that waits in the work queue."""
    with topology.left_by_release(setup, "forwarded", release=V0_5) as channel:
        with product.running_daemon({**sidecar.SETTINGS, **settings}) as daemon:
            differences = daemon.status()["work"]["differences"]
        product.harbinger("work", "restore", *daemon.arguments()[1:])
        method, properties, body = sidecar.take(channel, INTAKE)
    assert_same(V0_5.expected(name), {
        "lacks tenants": "tenants" in differences,
        "restored": [method.routing_key, properties.priority, properties.headers["attempt"], body.decode()]})


def a_work_queue_for_tenants_is_accepted_and_its_job_is_restored():
    _assert_work_queue_of_0_5("tenants", "work queue with tenants", {"fair.tenant": "[header:tenant]"})


def a_quorum_work_queue_is_accepted_and_its_job_is_restored():
    _assert_work_queue_of_0_5("quorum", "quorum work queue", {})


def _assert_way_back(setup):
    """The daemon ends the job that has died in the release's work queue, and goes on forwarding into that queue."""
    with topology.with_a_dead_job(setup) as channel, product.running_daemon(sidecar.SETTINGS):
        with harness.connect() as connection:
            deliveries = connection.channel().consume(WORK, auto_ack=True, inactivity_timeout=0.1)
            channel.basic_publish("", INTAKE, b"alive")
            body = harness.wait_until(lambda: next(deliveries)[2], what="the next job in the work queue")
            found = {"next job": body.decode(), **sidecar.dead_letter(channel)}
    assert_same(V0_6.expected(f"dead job, {setup}"), found)


def a_dead_job_on_the_way_back_from_a_classic_work_queue_is_rejected():
    _assert_way_back("classic")


def a_dead_job_on_the_way_back_from_a_quorum_work_queue_is_rejected():
    _assert_way_back("quorum")


def _assert_status_and_report(release, worker):
    """The messages of 0.6.0 differ from those of 0.5.0 only in the job's id, so they are read alike."""
    with topology.empty() as channel, product.running_daemon(sidecar.SETTINGS) as daemon, sidecar.idle_worker(WORK):
        listed = sidecar.repeat_until_listed(daemon, lambda: sidecar.send_status(channel, worker, release=release))
        channel.basic_publish(topology.REPORTS, "", json.dumps(release.document("workers.json")[worker]["report"]))
        harness.wait_until(lambda: daemon.status()["predictor"]["learned"], what="the report is learned")
        assert_same(V0_5.expected(f"messages of the release, {worker}"),
                    {**listed, "keys": sorted(product.samples_by_key(daemon))})


def the_status_and_the_report_of_each_package_are_read():
    for release in V0_5, V0_6:
        for worker in "python launcher", "node register", "java factory":
            _assert_status_and_report(release, worker)


def the_status_in_a_celery_heartbeat_is_read():
    heartbeat = json.dumps(V0_5.document("workers.json")["celery"])
    with topology.empty() as channel:
        channel.exchange_declare(topology.JOBS, "topic", durable=True)
        settings = {**sidecar.SETTINGS, "celery.event_exchange": topology.JOBS}
        with product.running_daemon(settings) as daemon, sidecar.idle_worker(WORK):
            listed = sidecar.repeat_until_listed(daemon, lambda: channel.basic_publish(
                topology.JOBS, "worker.heartbeat", heartbeat, pika.BasicProperties(content_type="application/json")))
    assert_same(V0_5.expected("heartbeat of the release"), listed)


def sidecars_tell_each_other_their_consumers_and_their_workers():
    """The replica passes a worker's status on, and says that one of the intake's consumers is its own. So must the daemon."""
    recorded = V0_5.document("replicas.json")["bulletin"]
    script = {"heartbeat": {"exchange": EXCHANGE, "routing_key": "all", "properties": {}, "body": recorded}}
    intake, work = topology.SIDECAR_QUEUES["intake.queue"], topology.SIDECAR_QUEUES["work.queue"]
    with scenes.pair(script, {}, "rabbitmq", {**sidecar.SETTINGS, **topology.SIDECAR_QUEUES}, config=None) as (daemon, replica):
        with sidecar.idle_worker(work), sidecar.idle_worker(intake):
            scenes.wait_for(daemon, replica, "work.intake_workers", 1)
            replica.play("heartbeat")
            listed = replica.wait(lambda: sidecar.listed_workers(daemon), "a listed worker")
            assert_same(V0_5.expected("bulletin of a sidecar"), listed)
            scenes.wait_for(daemon, replica, "work.intake_workers", 0)

            def passed_on():
                sidecar.send_status(replica.channel, "python launcher", intake)
                said = (bulletin.read_sidecar(bytes.fromhex(message["body"])) for message, _ in replica.inbox)
                return next((records for records in said if records["workers"]), None)
            sent = replica.wait(passed_on, "a bulletin with the worker's status")
    assert_same(bulletin.read_sidecar(bytes.fromhex(recorded)), {**sent, "workers": sent["workers"][:1]})


harness.main(globals())
