"""A daemon works beside a replica of release 0.2.0, as during a rolling upgrade. Each understands the other's messages."""
import csv
import pathlib
import re
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import bulletin  # noqa: E402
import harness  # noqa: E402
import online  # noqa: E402
import product  # noqa: E402
import scenes  # noqa: E402
import takeover  # noqa: E402
import topology  # noqa: E402
from harness import equal  # noqa: E402
from oracle import INTAKE, WORK  # noqa: E402
from release import V0_2, assert_same  # noqa: E402
from scenes import wait_for  # noqa: E402

RECORDED = V0_2.document("replicas.json")


def _pair(backend, settings=None):
    return scenes.pair(RECORDED, {}, backend, {"instance": "upgraded", **(settings or {})})


def _said(message):
    return bulletin.read(bytes.fromhex(message["body"]))


# --- the daemon understands the release ---------------------------------------------------------

def the_daemon_sees_the_replica_come_and_go():
    """The heartbeats continue, so that only the last word can explain why the daemon forgets the replica."""
    with _pair("harbinger") as (daemon, replica):
        for last_word in "gone", "goodbye":
            replica.describe("description")
            wait_for(daemon, replica, "replicas.peers", 1)
            replica.describe(None)
            replica.play(last_word)
            replica.play("heartbeat")
            wait_for(daemon, replica, "replicas.peers", 0)
        daemon.wait_log('event=replicas.joined peer="released" peers=1')
        daemon.wait_log('event=replicas.left peer="released"')
        equal(daemon.status()["replicas"]["messages"]["refused"], 0, "refused messages")


def the_daemon_learns_each_sample_once():
    """The daemon's inbox gets the two reports that the replica passes on."""
    with tempfile.TemporaryDirectory() as folder:
        journal = pathlib.Path(folder, "journal")
        with _pair("harbinger", {"journal.path": journal}) as (daemon, replica):
            online.report(replica.channel, key="shop/mail", duration_ms=scenes.REPORTED_MS)
            online.report(replica.channel, key="shop/report", duration_ms=scenes.TIMED_OUT_MS, outcome="timeout")
            wait_for(daemon, replica, "reports.timeout", 1)
            for name in "reported sample", "reported sample", "timed-out sample", "acked sample", "goodbye":
                replica.play(name)
            daemon.wait_log("event=replicas.left")
        with journal.open(encoding="utf-8") as file:
            learned = [[row["event"], row["key"], float(row["ms"])] for row in csv.DictReader(file, delimiter="\t")]
    acked, = _said(RECORDED["acked sample"])["queues"][0]["samples"]
    equal(learned, [["learned", "shop/mail", scenes.REPORTED_MS], ["timeout", "shop/report", scenes.TIMED_OUT_MS],
                    ["learned", "shop/mail", acked["duration_ms"]]], "the journal")


def the_daemon_learns_a_summary():
    with _pair("harbinger") as (daemon, replica):
        replica.describe("description")
        replica.keep_about_queue("request", lambda queue: queue["wants_from"])
        replica.play("summary")
        wait_for(daemon, replica, "replicas.summaries.learned", 1)
        equal(product.samples_by_key(daemon), {"shop/": scenes.N_KNOWN, **dict.fromkeys(scenes.DURATIONS_MS, scenes.N_PER_KEY)},
              "samples by key")
        assert_same({key: float(duration_ms) for key, duration_ms in scenes.DURATIONS_MS.items()},
                    {key["key"]: key["mean_ms"] for key in product.http_json(daemon, "/keys")["keys"]})


def _assert_share(description, n_held_by_replica):
    """A share is a job for each worker, and a part of the other jobs. No job has ended, so all workers count as equally fast."""
    n_workers = 1 + scenes.N_WORKERS
    share = 1 + (scenes.N_BACKLOG + n_held_by_replica - n_workers) // n_workers
    with _pair("harbinger") as (daemon, replica), scenes.backlog_with_one_worker(daemon, replica):
        replica.describe(description)
        first = replica.wait(lambda: re.search(r"event=intake.gave_back .*jobs=(\d+) share=(\d+)", daemon.log()), "jobs go back")
        equal((int(first[1]), int(first[2])), (scenes.N_BACKLOG - share, share), "the jobs given back, and the share")


def the_daemon_leaves_an_idle_replica_its_share():
    _assert_share("idle", 0)


def the_daemon_counts_the_jobs_of_a_busy_replica():
    _assert_share("busy", scenes.N_HELD)


def the_daemon_keeps_its_window_beside_a_capped_replica():
    """With this backlog it would cap itself beside any other replica with one worker, before it answers."""
    with _pair("harbinger") as (daemon, replica), scenes.backlog_with_one_worker(daemon, replica, 5 * scenes.N_BACKLOG):
        replica.describe("capped")
        replica.keep_about_queue("answer", lambda queue: queue["slots"])
        replicas = daemon.status()["replicas"]
        equal((replicas["peers"], replicas["share"], replicas["given_back"]), (1, 0, 0), "peers, share and jobs given back")


def the_daemon_notices_that_the_replica_fills_its_work_queue():
    with _pair("rabbitmq", {"intake.queue": topology.OTHER}) as (daemon, replica):
        replica.describe("description")
        conflict = replica.wait(lambda: daemon.status()["replicas"]["conflict"], "the conflict")
        equal([name for name in ("released", INTAKE, WORK) if name not in conflict], [], f"names missing from {conflict!r}")


# --- the release understands the daemon ---------------------------------------------------------

# These depend on the moment at which a message is sent, or on an estimate. Where one matters, the scene waits for it.
TIMING = {"asks", "sequence", "room", "busy_s", "id", "level", "estimate_ms"}
LOAD = {"slots", "held", "waiting", "done"}
ALSO_VARIES = {"request": LOAD, "idle": {"wants_from"}, "busy": {"wants_from"}, "capped": {"held", "waiting"},
               "acked sample": {"wants_from", "held", "waiting", "done", "duration_ms"}}


def _comparable(message):
    """The route, the properties, and what the message says last. News about the same queue may come before that."""
    said = _said(message)
    return {"exchange": message["exchange"], "routing_key": message["routing_key"], "properties": sorted(message["properties"]),
            "instance": said["instance"], "leaving": said["leaving"], "queues": said["queues"][-1:]}


def _assert_sends_as_the_release(scene, *names):
    sent = {}
    scene(RECORDED, sent)
    for name in names:
        assert_same({name: _comparable(RECORDED[name])}, {name: _comparable(sent[name])}, TIMING | ALSO_VARIES.get(name, set()))


def the_release_reads_greetings_reports_and_the_goodbye():
    _assert_sends_as_the_release(scenes.greet_and_share_reports,
                                 "heartbeat", "greeting", "description", "reported sample", "timed-out sample", "goodbye")


def the_release_reads_a_request_for_a_summary():
    _assert_sends_as_the_release(scenes.ask_for_a_summary, "request")


def the_release_reads_a_summary():
    _assert_sends_as_the_release(scenes.send_a_summary, "summary")


def the_release_reads_the_load_and_the_sample_of_an_ack():
    _assert_sends_as_the_release(scenes.describe_the_load, "idle", "busy", "acked sample")


def the_release_reads_that_the_intake_is_capped():
    _assert_sends_as_the_release(scenes.cap_the_intake, "capped")


def the_release_reads_that_a_queue_is_gone():
    _assert_sends_as_the_release(scenes.give_up_a_queue, "gone")


# --- takeovers ----------------------------------------------------------------------------------

def the_daemon_takes_over_from_the_release_through_the_socket():
    assert_same(V0_2.expected("takeover"), takeover.hand_over_through_socket())


def the_daemon_takes_over_from_the_release_that_started_it():
    assert_same(V0_2.expected("takeover"), takeover.hand_over_to_child())


def the_daemon_hands_its_ports_to_the_release():
    ports, listening = takeover.take_over()
    equal(ports, listening, "the address of each descriptor, by its name")


harness.main(globals())
