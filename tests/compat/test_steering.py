"""A daemon obeys the markers, roll calls and replicas of releases 0.3.0 to 0.5.0. The commands write what they read."""
import contextlib
import json
import pathlib
import struct
import sys

import pika

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import harness  # noqa: E402
import online  # noqa: E402
import product  # noqa: E402
import sidecar  # noqa: E402
import topology  # noqa: E402
from oracle import INTAKE  # noqa: E402
from release import V0_3, V0_4, V0_5, assert_same  # noqa: E402
from released_replica import EXCHANGE, routing_key  # noqa: E402

RECORDED = {name: [bytes.fromhex(body) for body in bodies] for name, bodies in V0_3.document("replicas.json").items()}
CALLER_AND_ROUND = slice(5, 17)  # the bytes that differ from one roll call to the next
FLAGS_AT, KIND_IS_UNKNOWN = 17, 128  # in an answer; release 0.4.0 added this flag


@contextlib.contextmanager
def _daemon_with_a_worker(channel, queue):
    channel.queue_declare(queue, durable=True)
    with product.running_daemon({**product.listeners("harbinger"), "intake.queue": queue, "instance": "compat"}) as daemon:
        with online.subscribed_worker(daemon, queue):
            yield daemon


def _obstacle(daemon):
    return daemon.status()["hold"]["obstacle"]


def _assert_bypass(name, queue):
    with topology.empty() as channel:
        topology.mark_as_bypassed(channel)
        with _daemon_with_a_worker(channel, queue) as daemon:
            found = {"obstacle": harness.wait_until(lambda: _obstacle(daemon) == "bypass" and "bypass", what="the bypass")}
            for result, flags in ("marked after --off", ["--off"]), ("marked again", []):
                product.harbinger("bypass", queue, *flags, *daemon.arguments()[1:])
                found[result] = topology.is_marked_as_bypassed(queue)
    assert_same(V0_3.expected(name), found)


def a_bypass_marker_is_obeyed_removed_and_written_alike():
    _assert_bypass("bypass", INTAKE)


def the_bypass_marker_of_a_long_name_ends_in_the_same_hash():
    _assert_bypass("bypass, long name", topology.LONG_INTAKE)


def pause_markers_are_obeyed_removed_and_written_alike():
    stored = json.loads((pathlib.Path(__file__).parent / "pause-1" / "markers.json").read_text(encoding="utf-8"))
    with topology.empty() as channel, contextlib.ExitStack() as stack:
        stack.callback(harness.delete_queues, exchanges=stored["exchanges"])
        for name, flags in stored["exchanges"].items():
            channel.exchange_declare(name, **flags)
        for source, destination in stored["bindings"]:
            channel.exchange_bind(destination, source)
        daemon = stack.enter_context(_daemon_with_a_worker(channel, stored["queue"]))
        online.wait_until_holding(daemon)
        harness.equal([(row["kind"], row["limit"]) for row in daemon.status()["fairness"]["limits"]], [(stored["kind"], 0)])
        for order, kind in ("resume", stored["kind"]), ("pause", "first"), ("pause", stored["kind"]), ("resume", "first"):
            product.harbinger(order, kind, *daemon.arguments()[1:])
        topology.assert_exchanges_exist(channel, stored["exchanges"])


def a_pause_without_a_daemon_writes_the_markers_of_0_4():
    with topology.empty() as channel:
        channel.queue_declare(topology.PAUSED_INTAKE, durable=True)
        online.harbinger("pause", topology.PAUSED_KIND, "--set", "backend=harbinger",
                         "--set", f"intake.queue={topology.PAUSED_INTAKE}")
        topology.assert_exchanges_exist(
            channel, {name: topology.PAUSE_MARKERS[name] for name in V0_4.expected("pause of this build")})


def _listen(channel, key):
    """Returns a function that waits for the next message of the replicas' exchange with this routing key."""
    queue = channel.queue_declare("", exclusive=True).method.queue
    channel.queue_bind(queue, EXCHANGE, key)
    return lambda: harness.wait_until(lambda: channel.basic_get(queue, auto_ack=True)[2], what=f"a message for {key}")


def _ask(channel, call):
    """Publishes a recorded roll call, and returns the daemon's answer."""
    next_answer = _listen(channel, routing_key(struct.unpack("<QI", call[CALLER_AND_ROUND])[0]))
    channel.basic_publish(EXCHANGE, "roll-call", call, pika.BasicProperties(user_id="guest"))
    return next_answer()


def _read_answer(message):
    """An answer to a roll call, as the release reads it. It skips unknown flags, and bytes after the fields that it knows."""
    head = struct.Struct("<4sBQIBIII")
    magic, version, _, _, flags, _, waiting, _ = head.unpack_from(message)
    texts, at = [], head.size
    for _ in "instance", "reports queue", "state", "obstacle":
        texts.append(message[at + 1:at + 1 + message[at]].decode())
        at += 1 + message[at]
    return {"head": f"{magic.decode()} {version}", "flags": flags & 127, "waiting": waiting, "texts": texts}


def _without_caller(call):
    return call[:CALLER_AND_ROUND.start] + call[CALLER_AND_ROUND.stop:]


def a_roll_call_is_obeyed_answered_and_made_alike():
    found = {}
    with topology.empty() as channel, _daemon_with_a_worker(channel, topology.RECORDED_INTAKE) as daemon:
        online.wait_until_holding(daemon)
        for order in "pause", "resume":
            call, = RECORDED[order]
            found[order] = {"answer": _read_answer(_ask(channel, call)),
                            "paused kinds": f"{daemon.metrics()['harbinger_paused_kinds']:g}"}
            next_call = _listen(channel, "roll-call")
            product.harbinger(order, "mail", *daemon.arguments()[1:])
            found[order]["the same call"] = _without_caller(next_call()).startswith(_without_caller(call))
    assert_same(V0_3.expected("roll calls"), found)


def a_roll_call_that_looks_up_a_kind_is_answered():
    """`harbinger pause shop/mail` of release 0.4.0 first asks the replicas whether that name is a kind."""
    call, = V0_4.document("replicas.json")["look-up"]
    with topology.empty() as channel, _daemon_with_a_worker(channel, topology.RECORDED_INTAKE) as daemon:
        online.wait_until_holding(daemon)
        answer = _ask(channel, bytes.fromhex(call))
        harness.equal(daemon.metrics()["harbinger_paused_kinds"], 0, "paused kinds after a look-up")
    assert_same(V0_4.expected("roll call, look-up"),
                {**_read_answer(answer), "the kind is unknown": bool(answer[FLAGS_AT] & KIND_IS_UNKNOWN)})


def a_roll_call_of_sidecars_is_answered_and_made_alike():
    """`harbinger check` makes this call from release 0.5.0 on."""
    call = bytes.fromhex(V0_5.document("replicas.json")["roll call"])
    settings = {**sidecar.SETTINGS, **topology.SIDECAR_QUEUES, "instance": "compat"}
    with topology.empty() as channel, product.running_daemon(settings) as daemon, sidecar.idle_worker(settings["work.queue"]):
        harness.wait_until(lambda: daemon.status()["work"]["obstacle"] == "", what="forwarding")
        next_call = _listen(channel, "roll-call")
        checked = product.harbinger_json("check", *daemon.arguments()[1:], statuses=(0, 1, 3))
        assert_same(V0_5.expected("roll call of sidecars"), {
            "the same call": _without_caller(next_call()).startswith(_without_caller(call)),
            "state": checked["hold"][0]["state"], "answer": _read_answer(_ask(channel, call))})


def the_daemon_passes_its_worker_beside_a_replica_that_does():
    """The replica's worker has a job, which counts for the slots that the queue wants."""
    with topology.empty() as channel, _daemon_with_a_worker(channel, topology.RECORDED_INTAKE) as daemon:
        online.wait_until_holding(daemon)
        for message in RECORDED["bulletins"]:
            channel.basic_publish(EXCHANGE, "all", message)
        assert_same(V0_3.expected("bulletins"), {
            "obstacle": harness.wait_until(lambda: _obstacle(daemon), what="an obstacle"),
            "wanted slots": harness.wait_until(lambda: product.http_json(daemon, "/scale").get("wanted_slots"),
                                               what="the demand")})


harness.main(globals())
