"""Jobs that the releases left in RabbitMQ reach a worker whole: spilled, copied, paused, parked and forwarded ones."""
import json
import pathlib
import sys

import pika

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import harness  # noqa: E402
import online  # noqa: E402
import product  # noqa: E402
import topology  # noqa: E402
from oracle import INTAKE, PARKED, WORK  # noqa: E402
from release import V0_2, V0_3, V0_4, assert_same  # noqa: E402
from topology import PAUSED_INTAKE, PAUSED_KIND  # noqa: E402


def _as_worker_sees_it(delivery):
    """What is left of the expiration depends on the clock. No header of the copy may reach the worker."""
    job = online.described(*delivery)
    job["properties"]["expiration"] = "expiration" in job["properties"]
    job["left_over"] = [name for name in job["properties"]["headers"] if name.startswith("x-harbinger-copy")]
    return job


def a_spilled_job_is_delivered_although_spilling_is_off():
    with topology.left_by_release("classic", "spilled"):
        with product.running_daemon({**product.listeners("harbinger"), "spill.enabled": "false"}) as daemon:
            with online.connect_worker(daemon) as connection:
                worker = connection.channel()
                delivery = online.receive(worker, INTAKE)
                worker.basic_ack(delivery[0].delivery_tag)
    assert_same(V0_2.expected("spilled job"), _as_worker_sees_it(delivery))


def a_spilled_job_that_was_made_persistent_gets_its_delivery_mode_back():
    """Release 0.5.0 added this header. It has the producer's byte, or is empty if the producer set no delivery mode."""
    spilled = V0_2.document("rabbitmq.json")["messages"]["spilled"]
    spilled["properties"]["delivery_mode"] = 2
    with topology.left_by_release("classic") as channel:
        for mode in "\x01", "":
            spilled["properties"]["headers"]["x-harbinger-copy-delivery-mode"] = mode
            topology.publish(channel, spilled)
        with product.running_daemon(product.listeners("harbinger")) as daemon, online.connect_worker(daemon) as connection:
            worker = connection.channel()
            modes = {online.receive(worker, INTAKE)[1].delivery_mode for _ in range(2)}
            worker.basic_ack(multiple=True)
    harness.equal(modes, {1, None}, "the delivery modes")


def a_spilled_job_is_counted_and_restored():
    with topology.left_by_release("classic", "spilled"):
        counted = json.loads(online.harbinger("spill", "status", "--json", "--set", "backend=harbinger"))["ready"]
        online.harbinger("spill", "restore", "--set", "backend=harbinger")
        job = online.take_delivery(INTAKE)
    assert_same(V0_2.expected("spill restore"), {**job, "counted": counted, "attempt": job["properties"]["headers"]["attempt"]})


def a_copied_job_keeps_its_route_and_its_failed_attempt():
    """The job has failed once. With two attempts allowed, its next failure parks it."""
    with topology.left_by_release("quorum", "copied"):
        with product.running_daemon({**product.listeners("harbinger"), "broker.max_attempts": 2}) as daemon:
            with online.connect_worker(daemon) as connection:
                worker = connection.channel()
                delivery = online.receive(worker, INTAKE)
                worker.basic_nack(delivery[0].delivery_tag)
                parked = online.take_message(PARKED)
    assert_same(V0_2.expected("copied job"), {"job": _as_worker_sees_it(delivery), "parked": parked["body"]})


def a_copy_in_the_default_exchange_keeps_its_route_only_if_it_is_signed():
    """Release 0.2.0 did not sign its copies."""
    signed = json.loads((pathlib.Path(__file__).parent / "copy-2" / "signed.json").read_text(encoding="utf-8"))
    headers = {name: value for name, value in signed["properties"]["headers"].items() if name != "x-harbinger-copy-version"}
    unsigned = {**signed, "properties": {"headers": headers}}
    with topology.empty() as channel:
        channel.queue_declare(INTAKE, durable=True)
        with product.running_daemon(product.listeners("harbinger")) as daemon:
            for message, route in (signed, ("harbinger.jobs", "mail.send")), (unsigned, ("", INTAKE)):
                topology.publish(channel, message)
                with online.connect_worker(daemon) as connection:
                    worker = connection.channel()
                    method, properties, _ = online.receive(worker, INTAKE)
                    worker.basic_ack(method.delivery_tag)
                harness.equal((method.exchange, method.routing_key, properties.user_id, properties.headers), (*route, None, {}))


def the_copied_and_spilled_jobs_of_0_3_are_delivered():
    """The daemon has none of the options that put the jobs there. A copy's signature is not the job's user_id."""
    names = "copy", "copy without an exchange", "signed copy", "tenant's lane", "limited lane"
    with topology.left_by_release("classic", *names, release=V0_3):
        with product.running_daemon(product.listeners("harbinger")) as daemon, online.connect_worker(daemon) as connection:
            worker = connection.channel()
            jobs = [_as_worker_sees_it(online.receive(worker, INTAKE)) for _ in names]
            worker.basic_ack(multiple=True)

    def in_order(some):
        return sorted(some, key=lambda job: (job["properties"]["headers"]["tenant"], job["exchange"]))
    assert_same(in_order(V0_3.expected(f"job, {name}") for name in names),
                in_order({**job, "has a user_id": "user_id" in job["properties"]} for job in jobs))


def the_jobs_in_the_spill_queues_of_tenants_and_limits_are_counted_and_restored():
    with topology.left_by_release("classic", "tenant's lane", "limited lane", release=V0_3) as channel:
        counted = json.loads(online.harbinger("spill", "status", "--json", "--set", "backend=harbinger"))["ready"]
        online.harbinger("spill", "restore", "--set", "backend=harbinger")
        assert_same(V0_3.expected("spill restore"), {"counted": counted, "restored": harness.ready_count(channel, INTAKE)})


def the_copied_job_of_0_4_is_delivered():
    with topology.left_by_release("classic", "copy", release=V0_4):
        with product.running_daemon(product.listeners("harbinger")) as daemon, online.connect_worker(daemon) as connection:
            worker = connection.channel()
            job = _as_worker_sees_it(online.receive(worker, INTAKE))
            worker.basic_ack(multiple=True)
    assert_same(V0_4.expected("copied job"), {**job, "has a user_id": "user_id" in job["properties"]})


def a_paused_job_and_a_new_one_of_its_kind_wait_for_the_resume():
    settings = {**product.listeners("harbinger"), "intake.queue": PAUSED_INTAKE}
    with topology.left_by_release("pause", "paused", release=V0_4) as channel, product.running_daemon(settings) as daemon:
        with online.subscribed_worker(daemon, PAUSED_INTAKE) as (worker, take):
            def publish(kind):
                channel.basic_publish("", PAUSED_INTAKE, b"job", pika.BasicProperties(app_id="shop", type=kind))

            def run_job():
                delivery = take()
                worker.basic_ack(delivery[0].delivery_tag)
                return delivery

            online.wait_until_holding(daemon)
            publish(PAUSED_KIND)
            harness.wait_until(lambda: daemon.metrics()["harbinger_paused_jobs"] == 2, what="two paused jobs")
            publish("mail")
            during = run_job()
            product.harbinger("resume", PAUSED_KIND, *daemon.arguments()[1:])
            # The order of jobs is not promised. Only the release's job has a message id.
            released, new = sorted([run_job(), run_job()], key=lambda delivery: delivery[1].message_id is None)
    assert_same(V0_4.expected("pause of the release"),
                {"during the pause": during[1].type, "after it": _as_worker_sees_it(released), "then": new[1].type})


def a_paused_job_is_restored():
    with topology.left_by_release("pause", "paused", release=V0_4):
        online.harbinger("spill", "restore", "--set", "backend=harbinger", "--set", f"intake.queue={PAUSED_INTAKE}")
        job = online.take_delivery(PAUSED_INTAKE)
    assert_same(V0_4.expected("paused job, restored"), [job["routing_key"], job["properties"]["type"], job["body"]])


def _assert_parked_job(name):
    with topology.left_by_release("classic", name):
        printed = online.list_and_show()
        online.harbinger("parked", "redrive", "all")
        assert_same(V0_2.expected(f"parked job, {name}"), {**printed, "redriven": online.take_delivery(INTAKE)})


def a_failed_job_is_listed_shown_and_redriven():
    _assert_parked_job("failed")


def a_refused_job_is_listed_shown_and_redriven():
    _assert_parked_job("refused")


def the_report_of_a_forwarded_job_is_learned():
    """The job has waited in the work queue during the upgrade, so its id is one that the release made."""
    with topology.left_by_release("work", "forwarded") as channel, product.running_daemon({"backend": "rabbitmq"}) as daemon:
        online.report(channel, id=online.take_message(WORK)["properties"]["headers"]["x-harbinger-id"], duration_ms=40)
        harness.wait_until(lambda: daemon.status()["predictor"]["learned"], what="the report is learned")
        harness.equal(product.samples_by_key(daemon), dict.fromkeys(V0_2.expected("forwarded job"), 1), "samples by key")


harness.main(globals())
