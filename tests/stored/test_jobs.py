"""The spilled, copied and parked jobs that the releases left in RabbitMQ reach a worker whole."""
import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import harness  # noqa: E402
import product  # noqa: E402
import topology  # noqa: E402
from harness import equal  # noqa: E402
from release import assert_read_as_before, document  # noqa: E402
from topology import INTAKE, PARKED  # noqa: E402


def _through_the_proxy(count=1):
    """The daemon has none of the options that put the jobs there."""
    with product.daemon({**product.PROXY, "spill.enabled": "false"}) as daemon:
        with topology.worker(INTAKE, port=product.proxy_port(daemon)) as take:
            return [take() for _ in range(count)]


def spilled_and_copied_jobs_are_delivered():
    """No header of the copy may reach the worker, and a copy's signature is not the job's user_id."""
    jobs = {"0.2.0": ["spilled"], "0.3.0": ["copy", "copy without an exchange", "signed copy", "tenant's lane", "limited lane"],
            "0.4.0": ["copy"]}
    for release, names in jobs.items():
        for name in names:
            with topology.left_by(release, "classic", name):
                assert_read_as_before(f"rabbitmq/{release}, {name}", topology.as_copy(*_through_the_proxy()))


def a_spilled_job_that_was_made_persistent_gets_its_delivery_mode_back():
    """Release 0.5.0 added this header. It has the producer's byte, or is empty if the producer set no delivery mode."""
    spilled = topology.message_of("0.2.0", "spilled")
    spilled["properties"]["delivery_mode"] = 2
    with topology.left_by("0.2.0", "classic") as channel:
        for mode in "\x01", "":
            spilled["properties"]["headers"]["x-harbinger-copy-delivery-mode"] = mode
            topology.publish(channel, spilled)
        equal({job["properties"].get("delivery_mode") for job in _through_the_proxy(2)}, {1, None}, "the delivery modes")


def spilled_jobs_are_counted_and_restored():
    for release, names in ("0.2.0", ["spilled"]), ("0.3.0", ["tenant's lane", "limited lane"]):
        with topology.left_by(release, "classic", *names) as channel:
            equal(json.loads(product.command("spill", "status", "--json", backend="proxy"))["ready"], len(names), "counted jobs")
            product.command("spill", "restore", backend="proxy")
            equal([(method.routing_key, properties.headers["attempt"], body)
                   for method, properties, body in harness.get_all(channel, INTAKE)], [("mail.send", 7, b"job")] * len(names))


def a_copied_job_keeps_its_route_and_its_failed_attempt():
    """The job has failed once. With two attempts allowed, its next failure parks it."""
    with topology.left_by("0.2.0", "quorum", "copied") as channel:
        with product.daemon({**product.PROXY, "broker.max_attempts": 2}) as daemon:
            with topology.worker(INTAKE, port=product.proxy_port(daemon)) as take:
                assert_read_as_before("rabbitmq/0.2.0, copied", topology.as_copy(take("basic_nack")))
                equal(topology.only_job(channel, PARKED)["body"], "job", "the parked job")


def a_copy_in_the_default_exchange_keeps_its_route_only_if_it_is_signed():
    """Release 0.2.0 did not sign its copies."""
    signed = document("rabbitmq/copy-version-2.json")
    queue = signed["routing_key"]
    headers = {name: value for name, value in signed["properties"]["headers"].items() if name != "x-harbinger-copy-version"}
    unsigned = {**signed, "properties": {"headers": headers}}
    text = product.listing(queue)
    with topology.declared(topology.plain_queues(queue)) as channel, product.daemon(product.PROXY, text) as daemon:
        for message, route in (signed, ("harbinger.jobs", "mail.send")), (unsigned, ("", queue)):
            topology.publish(channel, message)
            with topology.worker(queue, port=product.proxy_port(daemon)) as take:
                job = take()
            equal((job["exchange"], job["routing_key"], job["properties"].get("user_id"), job["properties"]["headers"]),
                  (*route, None, {}))


def _assert_parked_job(channel, name):
    """Returns the job after its redrive."""
    found = {"list": json.loads(product.command("parked", "list", "--json")),
             "show": json.loads(product.command("parked", "show", "1", "--json"))}
    product.command("parked", "redrive", "all")
    redriven = topology.only_job(channel, INTAKE)
    assert_read_as_before(f"rabbitmq/{name}", {**found, "redriven": redriven})
    return redriven


def the_parked_jobs_of_0_1_are_listed_shown_and_redriven():
    for name in "failed", "refused":
        with topology.declared(topology.plain_queues(INTAKE, PARKED)) as channel:
            topology.publish(channel, {**document(f"rabbitmq/0.1.0-{name}.json"), "exchange": "", "routing_key": PARKED})
            redriven = _assert_parked_job(channel, f"0.1.0, {name}")
        equal(redriven["properties"], document("expected.json")[f"rabbitmq/0.1.0, {name}"]["redriven"]["properties"], name)


def the_parked_jobs_of_0_2_are_listed_shown_and_redriven():
    for name in "failed", "refused":
        with topology.left_by("0.2.0", "classic", name) as channel:
            _assert_parked_job(channel, f"0.2.0, {name}")


harness.main(globals())
