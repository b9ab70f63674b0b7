"""A daemon obeys the markers of a bypass and a pause that the releases left, and the commands write the latest ones."""
import contextlib
import pathlib
import sys

import pika

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import harness  # noqa: E402
import product  # noqa: E402
import topology  # noqa: E402
from harness import equal  # noqa: E402
from release import assert_read_as_before, document  # noqa: E402
from topology import INTAKE, PAUSED_INTAKE, PAUSED_KIND  # noqa: E402


@contextlib.contextmanager
def _marked(queue, markers):
    """Gives a channel and a proxy with a worker. The markers' bindings are between exchanges."""
    objects = {"queues": {queue: {}}, "exchanges": markers["exchanges"], "exchange_bindings": markers["bindings"]}
    with topology.declared(objects) as channel, product.daemon(product.PROXY, product.listing(queue)) as daemon:
        with topology.worker(queue, port=product.proxy_port(daemon)):
            yield channel, daemon


def _has_a_binding(exchange):
    """Asks as release 0.3.0 does: RabbitMQ refuses to delete an exchange that has a binding."""
    with harness.connect() as connection:
        try:
            connection.channel().exchange_delete(exchange, if_unused=True)
        except pika.exceptions.ChannelClosedByBroker:
            return True
    return False


def _assert_exchanges_exist(channel, exchanges):
    """RabbitMQ refuses the first declaration if an exchange is missing, and the second if it has other flags or arguments."""
    for name, flags in exchanges.items():
        channel.exchange_declare(name, passive=True)
        channel.exchange_declare(name, **flags)


def _assert_bypass(queue):
    markers = document("rabbitmq/0.3.0.json")["bypass"]
    marker, = (name for name in markers["exchanges"] if name.startswith(f"harbinger.bypass.{queue}"[:100]))
    with _marked(queue, markers) as (_, daemon):
        harness.wait_until(lambda: daemon.status()["hold"]["obstacle"] == "bypass", what="the bypass")
        for flags, is_marked in (["--off"], False), ([], True):
            product.harbinger("bypass", queue, *flags, *daemon.arguments()[1:])
            equal(_has_a_binding(marker), is_marked, f"the marker after bypass {flags}")


def a_bypass_marker_is_obeyed_removed_and_written_alike():
    _assert_bypass(INTAKE)


def the_bypass_marker_of_a_long_name_ends_in_the_same_hash():
    _assert_bypass("compat." + "long." * 48)


def _assert_pause(version):
    markers = document(f"rabbitmq/pause-version-{version}.json")
    with _marked(markers["queue"], markers) as (channel, daemon):
        product.wait_until_holding(daemon)
        equal([(row["kind"], row["limit"]) for row in daemon.status()["fairness"]["limits"]], [(markers["kind"], 0)])
        for order, kind in ("resume", markers["kind"]), ("pause", "first"), ("pause", markers["kind"]), ("resume", "first"):
            product.harbinger(order, kind, *daemon.arguments()[1:])
        _assert_exchanges_exist(channel, document("rabbitmq/pause-version-2.json")["exchanges"])
    harness.delete_queues(*harness.pause_queues(markers["queue"]))


def pause_markers_of_each_version_are_obeyed_removed_and_written_anew():
    for version in 1, 2:
        _assert_pause(version)


def a_marker_joins_those_of_version_1():
    markers = document("rabbitmq/pause-version-1.json")
    with _marked(markers["queue"], markers) as (_, daemon):
        product.wait_until_holding(daemon)
        product.harbinger("pause", "first", *daemon.arguments()[1:])
        equal(sorted(row["kind"] for row in daemon.status()["fairness"]["limits"]), [markers["kind"], "first"])
        product.harbinger("bypass", markers["queue"], *daemon.arguments()[1:])
        equal(daemon.status()["hold"]["obstacle"], "bypass")
        product.harbinger("bypass", markers["queue"], "--off", *daemon.arguments()[1:])
        product.harbinger("resume", "first", *daemon.arguments()[1:])
    harness.delete_queues(*harness.pause_queues(markers["queue"]))


def a_pause_without_a_daemon_writes_the_markers_under_the_names_of_0_4():
    markers = {name: {**flags, "internal": bool(flags.get("arguments"))}
               for name, flags in topology.objects_of("0.4.0", "pause")["exchanges"].items()
               if name.startswith("harbinger.bypass")}
    with topology.declared(topology.plain_queues(PAUSED_INTAKE)) as channel, contextlib.ExitStack() as stack:
        stack.callback(harness.delete_queues, *harness.pause_queues(PAUSED_INTAKE), exchanges=markers)
        product.command("pause", PAUSED_KIND, backend="proxy", text=product.listing(PAUSED_INTAKE))
        _assert_exchanges_exist(channel, markers)


def a_paused_job_and_a_new_one_of_its_kind_wait_for_the_resume():
    with topology.left_by("0.4.0", "pause", "paused") as channel:
        def publish(kind):
            channel.basic_publish("", PAUSED_INTAKE, b"job", pika.BasicProperties(app_id="shop", type=kind))

        with product.daemon(product.PROXY, product.listing(PAUSED_INTAKE)) as daemon:
            with topology.worker(PAUSED_INTAKE, port=product.proxy_port(daemon)) as take:
                product.wait_until_holding(daemon)
                publish(PAUSED_KIND)
                series = f'harbinger_paused_jobs{{vhost="/",queue="{PAUSED_INTAKE}"}}'
                harness.wait_until(lambda: daemon.metrics()[series] == 2, what="two paused jobs")
                publish("mail")
                equal(take()["properties"]["type"], "mail", "the job during the pause")
                product.harbinger("resume", PAUSED_KIND, *daemon.arguments()[1:])
                # The order of jobs is not promised. Only the stored job has a message id.
                stored, new = sorted([take(), take()], key=lambda job: "message_id" not in job["properties"])
    assert_read_as_before("rabbitmq/0.4.0, paused", topology.as_copy(stored))
    equal(new["properties"]["type"], PAUSED_KIND, "the new job")


def a_paused_job_is_restored():
    with topology.left_by("0.4.0", "pause", "paused") as channel:
        product.command("spill", "restore", backend="proxy", text=product.listing(PAUSED_INTAKE))
        job = topology.only_job(channel, PAUSED_INTAKE)
    equal((job["routing_key"], job["properties"]["type"], job["body"]), ("mail.send", PAUSED_KIND, "job"))


harness.main(globals())
