"""What only a rare moment shows: large messages, slow answers, one message that is refused, a stop in the middle, files
that are damaged."""
import contextlib
import pathlib
import re
import signal
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
import oracle  # noqa: E402
import pika  # noqa: E402
import proxy  # noqa: E402
from harness import REPORTS_EXCHANGE, Daemon, ctl, equal, wait_until  # noqa: E402
from oracle import INTAKE, PARKED, WORK, is_forwarded, queue_ready, unsettled  # noqa: E402

WINDOW = 500

# The daemon does not cancel an intake that could expire, so it keeps its jobs while the work queue is missing.
STAYS_CONSUMED = {"x-expires": 3600_000}


def _publish(channel, count, body=b"", **properties):
    for number in range(count):
        channel.basic_publish("", INTAKE, b"%06d" % number + body, pika.BasicProperties(delivery_mode=2, **properties))
    channel.queue_declare(INTAKE, passive=True)  # answered when all of them are in it


def large_messages_do_not_use_up_a_quorum_intakes_delivery_limit():
    """Refused deliveries count against the limit; past it a quorum queue drops the message."""
    count = 700
    harness.delete_topology()
    with harness.connect() as connection, proxy.Proxy(harness.amqp_port()) as between:
        channel = connection.channel()
        channel.queue_declare(INTAKE, durable=True,
                              arguments={"x-queue-type": "quorum", "x-delivery-limit": 20})
        channel.confirm_delivery()
        _publish(channel, count, b"q" * 4000)
        between("delay all both 10")
        with Daemon({"intake.window_bytes": "64KiB", "work.type": "classic"}, uri=between.uri()) as daemon:
            wait_until(lambda: is_forwarded(daemon), 90, lambda: f"an empty intake: {daemon.status()['intake']}")
            wait_until(lambda: queue_ready(WORK) == count, 20, lambda: f"all in the work queue: {queue_ready(WORK)}")
            got = harness.get_all(channel, WORK)
            worst = max((p.headers or {}).get("x-delivery-count", 0) for _, p, _ in got)
            print(f"# deliveries of {count} messages: {daemon.status()['intake']['received']}, at most {worst} again")
            assert worst < 15, f"a message was delivered {worst} times again"


def slow_answer_about_the_topology_does_not_stop_the_start():
    harness.delete_topology()
    with proxy.Proxy(harness.amqp_port()) as between:
        between("delay all down 600")  # so that no answer has come before they are held
        with Daemon(uri=between.uri(), wait=False) as daemon:
            daemon.wait_log('event=link.up vhost="/" link=consume')
            between("hold all down")
            daemon.wait_log("no answer in time", 40)  # about the publishers; the time for the topology is shorter
            between("delay all down 0")
            between("resume all down")
            daemon.wait_log("event=ready", 40)


def messages_that_expire_while_held_go_to_the_dead_letter_exchange():
    count = 200
    harness.delete_topology()
    harness.delete_queues("dead")
    with harness.connect() as connection:
        channel = connection.channel()
        channel.queue_declare("dead", durable=True)
        channel.queue_declare(INTAKE, durable=True, arguments={**STAYS_CONSUMED, "x-dead-letter-exchange": "",
                                                               "x-dead-letter-routing-key": "dead"})
        channel.queue_declare(PARKED, durable=True)
        with Daemon():
            pass  # it has made the queues; the next would make them again after 5 s
        with proxy.Proxy(harness.amqp_port()) as between, Daemon({"amqp.topology": "check"}, uri=between.uri()) as daemon:
            daemon.wait_room(count)
            with oracle.work_queue_deleted_in_flight(daemon, between):
                _publish(channel, count, expiration="10000")
                wait_until(lambda: daemon.status()["intake"]["held"] == count, what="all held")
            time.sleep(10.1)  # past every expiration
            channel.queue_declare(WORK, durable=True, arguments={"x-max-priority": 2})
            wait_until(lambda: daemon.status()["intake"]["held"] == 0, 60, "nothing held")
            equal(queue_ready(WORK), 0, "forwarded although expired")
            wait_until(lambda: queue_ready("dead") == count, what=lambda: f"dead letters: {queue_ready('dead')}")


def a_missing_work_queue_gets_no_backlog_also_when_no_old_message_is_left():
    count = 100
    harness.delete_topology()
    with harness.connect() as connection:
        connection.channel().queue_declare(INTAKE, durable=True, arguments=STAYS_CONSUMED)
    with Daemon():
        pass
    with proxy.Proxy(harness.amqp_port()) as between, Daemon({"amqp.topology": "off"}, uri=between.uri()) as daemon, \
            harness.connect() as connection:
        channel = connection.channel()
        daemon.wait_room(1)
        with oracle.work_queue_deleted_in_flight(daemon, between):
            _publish(channel, 1, expiration="2000")
        wait_until(lambda: daemon.status()["intake"]["held"] == 0, what="all expired")
        returned = daemon.status()["work"]["returned"]
        assert returned > 0, "no job was returned"
        _publish(channel, count)
        time.sleep(2.5)  # a few trials
        assert daemon.status()["work"]["returned"] - returned <= 3, daemon.status()["work"]
        assert "event=work.resumed" not in daemon.log(), daemon.log()
        channel.queue_declare(WORK, durable=True, arguments={"x-max-priority": 2})
        wait_until(lambda: is_forwarded(daemon), what=lambda: f"all forwarded: {daemon.status()}")
        equal(len(harness.get_all(channel, WORK)), count, "forwarded")


def several_channels_hold_a_window_each():
    channels, window, count = 8, 20, 1000
    harness.delete_topology()
    with harness.connect() as connection:
        channel = connection.channel()
        channel.queue_declare(INTAKE, durable=True, arguments=STAYS_CONSUMED)
        with Daemon({"intake.channels": channels, "intake.window": window}) as daemon:
            daemon.wait_room(channels * window)
            with harness.suspended_queue(WORK):
                _publish(channel, count)
                wait_until(lambda: daemon.status()["intake"]["held"] == channels * window, what="full windows")
                equal(channel.queue_declare(INTAKE, passive=True).method.consumer_count, channels, "consumers")
                wait_until(lambda: queue_ready(INTAKE) == count - channels * window, what="the rest to be left with RabbitMQ")
            wait_until(lambda: is_forwarded(daemon), 40, lambda: f"an empty intake: {daemon.status()['intake']}")
            equal(len({m[2] for m in harness.get_all(channel, WORK)}), count, "forwarded")


def stop_ends_soon_when_the_publishing_link_is_lost_meanwhile():
    harness.delete_topology()
    with harness.connect() as connection, proxy.Proxy(harness.amqp_port()) as between:
        channel = connection.channel()
        with Daemon(uri=between.uri()) as daemon:
            daemon.wait_room(1)
            number = between.links(daemon)["publish"]
            with harness.suspended_queue(WORK):
                _publish(channel, 50)
                wait_until(lambda: daemon.status()["work"]["unconfirmed"] == 50, what="50 unconfirmed")
                between(f"hold {number} down")
            daemon.signal(signal.SIGTERM)
            daemon.wait_log("event=stopping")
            between("refuse on")
            between(f"close {number} rst")
            equal(daemon.process.wait(25), 0, "exit code")
            assert "stopping.late" not in daemon.log(), daemon.log()[-2000:]
            equal(len({m[2] for m in harness.get_all(channel, INTAKE) + harness.get_all(channel, WORK)}), 50, "kept")


def a_parked_queue_that_does_not_confirm_is_told_and_gets_no_copies():
    with harness.connect() as connection, _small_frames(), _fresh({"amqp.confirm_timeout": "8s"}) as daemon:
        channel = connection.channel()
        channel.queue_declare(PARKED, durable=True)
        harness.suspend_queue(PARKED)
        try:
            _publish(channel, 2, headers={"large": "x" * 9000})
            daemon.wait_log('event=publisher.waits vhost="/" publisher=parking')
            wait_until(lambda: daemon.status()["work"]["stuck"] == 2, what="two that are stuck")
            time.sleep(5)  # a cut would come now: nothing else moves on the link
            equal(daemon.status()["links"]["publish"]["losses"], 0, "losses")
        finally:
            harness.suspend_queue(PARKED, "resume")
        wait_until(lambda: daemon.status()["intake"]["held"] == 0, what=lambda: f"parked: {daemon.status()['work']}")
        equal(queue_ready(PARKED), 2, "parked")


def a_work_queue_that_stalls_gets_no_copies():
    with harness.connect() as connection, _fresh({"amqp.confirm_timeout": "4s"}) as daemon:
        channel = connection.channel()
        _publish(channel, 1)
        wait_until(lambda: queue_ready(WORK) == 1 and is_forwarded(daemon), what="a daemon that forwards")
        harness.suspend_queue(WORK)
        try:
            _publish(channel, 20, b"stalled")
            wait_until(lambda: re.search("event=publisher.(waits|down) .* publisher=work", daemon.log()), what="a late confirm")
            time.sleep(3)  # a cut would come now: nothing else moves on the link
        finally:
            harness.suspend_queue(WORK, "resume")
        wait_until(lambda: is_forwarded(daemon), what=lambda: f"all forwarded: {daemon.status()['work']}")
        equal(queue_ready(WORK), 21, "jobs in the work queue")


def crashed_channels_of_the_broker_park_no_healthy_message():
    count = 6000
    harness.delete_topology()
    with proxy.Proxy(harness.amqp_port()) as between, Daemon({"intake.window": WINDOW}, uri=between.uri()) as daemon, \
            harness.connect() as connection:
        channel = connection.channel()
        between("delay all both 60")
        _publish(channel, count)
        for _ in range(6):
            before = wait_until(lambda: (s := daemon.status())["ready"] and (s["work"]["unconfirmed"] or is_forwarded(daemon)) and s,
                                what="a daemon that publishes")
            ctl("eval", "[exit(proplists:get_value(pid, I), kill) || I <- rabbit_channel:info_all([pid, confirm]), "
                "proplists:get_value(confirm, I)].")
            wait_until(lambda: daemon.status()["links"]["publish"]["losses"] > before["links"]["publish"]["losses"],
                       what="a lost link")
        between("delay all both 0")
        wait_until(lambda: is_forwarded(daemon), 60, lambda: f"all forwarded: {daemon.status()}")
        assert daemon.status()["links"]["publish"]["losses"] > 0, "the broker closed nothing"
        equal(queue_ready(PARKED), 0, "parked")
        equal(len({body for _, _, body in harness.get_all(channel, WORK)}), count, "forwarded")


def slow_confirms_do_not_end_in_endless_copies():
    """The message takes over 5 s to leave the kernel's buffers: the limit doubles from 2 s until it suffices."""
    harness.delete_topology()
    with proxy.Proxy(harness.amqp_port()) as between, harness.connect() as connection:
        with Daemon({"amqp.confirm_timeout": "2s"}, uri=between.uri()) as daemon:
            between("rate all up 150000")
            _publish(connection.channel(), 1, b"z" * 800000)
            wait_until(lambda: is_forwarded(daemon) and queue_ready(WORK) > 0, 60, "the message forwarded")
            assert queue_ready(WORK) <= 3, f"{queue_ready(WORK)} copies"


def a_path_of_one_byte_a_second_fills_no_memory():
    count = 3000
    harness.delete_topology()
    with proxy.Proxy(harness.amqp_port()) as between, harness.connect() as connection, \
            Daemon({"amqp.heartbeat": "2s"}, uri=between.uri()) as daemon:
        channel, memory = connection.channel(), daemon.memory_kib()
        between("rate all up 1")
        _publish(channel, count, b"x" * 2000)
        time.sleep(3)
        equal(daemon.http("/livez")[0], 200, "/livez")
        assert daemon.status()["intake"]["held"] <= 250, daemon.status()["intake"]
        grown = daemon.memory_kib() - memory
        assert not harness.PLAIN or grown < 32 * 1024, f"grew by {grown} KiB"
        between("rate all up 0")
        wait_until(lambda: unsettled() == 0, 60, lambda: f"an empty intake: {daemon.status()}")
        equal(len({body for _, _, body in harness.get_all(channel, WORK)}), count, "forwarded")


def headers_larger_than_our_frames_stay_in_their_slot_and_stop_nobody():
    """RabbitMQ never splits a header frame: it comes as large as its producer could send it."""
    count = 100
    with harness.connect() as connection:
        channel = connection.channel()
        with _fresh({"amqp.frame_max": "8KiB"}) as daemon:
            _publish(channel, 1, headers={"large": "x" * 9000})
            _publish(channel, count, b"small")
            wait_until(lambda: queue_ready(WORK) == count, what=lambda: f"forwarded: {daemon.status()}")
            wait_until(lambda: daemon.status()["work"]["stuck"] == 1, what="one that is stuck")
            equal(daemon.status()["links"]["consume"]["losses"], 0, "losses")
            daemon.wait_log("event=parking.failed")
            equal(daemon.stop(), 0, "exit code")
        with Daemon():
            wait_until(lambda: queue_ready(WORK) == count + 1, what="all forwarded with larger frames")


@contextlib.contextmanager
def _small_frames():
    """RabbitMQ allows 8 KiB to all who connect meanwhile."""
    def put(size):
        ctl("eval", f"application:set_env(rabbit, frame_max, {size}).")
    put(8192)
    try:
        yield
    finally:
        put(131072)  # as it is


def headers_larger_than_all_frames_are_left_out():
    """They have grown on their way, or come from a connection that was allowed more."""
    count = 100
    with harness.connect() as connection, _small_frames(), _fresh({"intake.window": 1}) as daemon:
        channel = connection.channel()
        _publish(channel, 1, b"large", headers={"large": "x" * 9000}, message_id="mine")
        _publish(channel, count, b"small")
        wait_until(lambda: queue_ready(WORK) == count, what=lambda: f"forwarded: {daemon.status()}")
        (_, properties, body), = harness.get_all(channel, PARKED)
        equal((body, properties.message_id, properties.delivery_mode), (b"000000large", "mine", 2), "parked")
        assert "frame_max" in properties.headers["x-harbinger-parked-reason"], properties.headers
        assert properties.headers["x-harbinger-left-out"] > 9000, properties.headers
        equal(daemon.status()["links"]["consume"]["losses"], 0, "losses")


def oversized_report_is_counted_and_stops_no_other():
    with _fresh() as daemon, harness.connect() as connection:
        channel = connection.channel()
        channel.basic_publish(REPORTS_EXCHANGE, "", b"[%s]" % (b" " * (256 << 10)))
        for _ in range(5):
            channel.basic_publish(REPORTS_EXCHANGE, "", b'{"key":"a/b","duration_ms":3}')
        wait_until(lambda: daemon.status()["reports"]["learned"] == 5, what=lambda: f"learned: {daemon.status()}")
        equal(daemon.status()["reports"]["malformed"], 1, "malformed")


def _with_snapshot(file):
    return {"name": INTAKE, "snapshot": {"path": str(file)}}


def _keys_after_restart(daemon, *damaged):
    """These files come back without their last byte."""
    equal(daemon.stop(), 0, "exit code")
    for file in damaged:
        file.write_bytes(file.read_bytes()[:-1])
    daemon.start()
    return daemon.status()["predictor"]["keys"]


def what_was_learned_outlives_a_restart_and_a_damaged_file():
    """The copy of the stop before takes its place; without either it starts with nothing."""
    harness.delete_topology()
    with tempfile.TemporaryDirectory() as folder, harness.connect() as connection:
        file, before = pathlib.Path(folder, "snapshot"), pathlib.Path(folder, "snapshot.prev")
        with Daemon(queue=_with_snapshot(file)) as daemon:
            for _ in range(5):
                connection.channel().basic_publish(REPORTS_EXCHANGE, "", b'{"key":"a/b","duration_ms":3}')
            wait_until(lambda: daemon.status()["predictor"]["learned"] == 5, what="five reports")
            keys = daemon.status()["predictor"]["keys"]
            equal(_keys_after_restart(daemon), keys, "keys after a restart")
            equal(_keys_after_restart(daemon, file), keys, "keys with a damaged file")
            assert "level=warning event=snapshot.load" in daemon.log(), daemon.log()
            equal(_keys_after_restart(daemon, file, before), 0, "keys without a whole file")


def _no_sync_while(path):
    """The environment of a daemon whose disk does not sync while this file is there."""
    return {**harness.preload(harness.BUILD / "tests/lib/libslowsync.so"), "SLOWSYNC": str(path)}


def a_disk_that_does_not_sync_stops_no_message():
    harness.delete_topology()
    with tempfile.TemporaryDirectory() as folder:
        stuck, file = pathlib.Path(folder, "stuck"), pathlib.Path(folder, "snapshot")
        with Daemon({"snapshot.interval": "1s"}, queue=_with_snapshot(file), env=_no_sync_while(stuck)) as daemon:
            wait_until(file.exists, what="a snapshot")
            stuck.touch()
            wait_until(lambda: stuck.stat().st_size > 0, what="a save that waits for the disk")
            saves = daemon.status()["predictor"]["snapshot_saves"]
            producer = oracle.Producer(1000)
            producer.join()
            wait_until(lambda: queue_ready(WORK) == 1000, what="all forwarded")
            equal(daemon.status()["predictor"]["snapshot_saves"], saves, "saves meanwhile")
            stuck.unlink()
            wait_until(lambda: daemon.status()["predictor"]["snapshot_saves"] > saves, what="the next snapshot")
            stuck.touch()
            equal(daemon.stop(), 0, "exit code")
            assert "the disk does not answer" in daemon.log(), daemon.log()[-2000:]
            stuck.unlink()


def a_late_sighup_does_not_cost_the_last_snapshot():
    harness.delete_topology()
    with tempfile.TemporaryDirectory() as folder:
        stuck, file = pathlib.Path(folder, "stuck"), pathlib.Path(folder, "snapshot")
        with Daemon(queue=_with_snapshot(file), env=_no_sync_while(stuck)) as daemon:
            stuck.touch()
            daemon.signal(signal.SIGTERM)
            wait_until(lambda: "event=stopped" in daemon.log(), what="the end of the loop")
            for _ in range(10):  # one of them meets the wait for the disk
                daemon.signal(signal.SIGHUP)
                time.sleep(0.03)
            stuck.unlink()
            equal(daemon.process.wait(40), 0, "exit code")
            assert file.exists(), daemon.log()[-2000:]


def _fresh(settings=None):
    harness.delete_topology()
    return Daemon(settings)


with harness.idle_workers():
    harness.main(globals())
