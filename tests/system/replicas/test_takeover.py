"""A new process takes over the ports while the old one finishes a job."""
import contextlib
import os
import queue
import re
import signal
import socket
import sys
import threading

import pika
from group import JOBS, Group, harness, value, wait_for

import rpc
import workers

equal, wait_until = harness.equal, harness.wait_until


class Successor(harness.Daemon):
    def arguments(self):
        return [*super().arguments(), "--takeover"]


def _settings(group):
    return {"proxy.listen": workers.free_address(), "rpc.listen": workers.free_address(), "http.listen": workers.free_address(),
            "admin.socket": group.folder / "admin.sock", "shutdown.takeover_socket": group.folder / "takeover.sock",
            "snapshot.path": group.folder / "snapshot", "journal.path": group.folder / "journal"}


def _wait_sent_away(worker):
    def is_closed():
        try:
            worker.connection.process_data_events(0.01)
        except pika.exceptions.ConnectionClosedByBroker as closed:
            return closed.reply_code == 320
        return False
    wait_until(is_closed, what="the idle worker's connection closed")


def _busy_and_idle(group, daemon):
    """Returns a worker with a job, that job's tag, and a worker without one."""
    busy = group.worker(daemon)
    group.publish(1)
    _, tag, _ = busy.take()
    idle = group.worker(daemon)
    wait_for(daemon, "hold.passed_workers" if value(daemon, "mode") == "shadow" else "broker.proxy.consumers", 2)
    return busy, tag, idle


def the_new_process_serves_while_the_old_one_finishes():
    with Group() as group:
        settings = _settings(group)
        old = group.daemon({**settings, "instance": "old"}, kind=Successor)
        assert "event=takeover.alone" in old.log()
        group.channel.basic_publish("harbinger.reports", "", '{"key": "p/before", "duration_ms": 5}')
        wait_for(old, "predictor.learned", 1)
        busy = group.worker(old)
        group.publish(11)
        _, tag, _ = busy.take()
        wait_for(old, "broker.waiting", 10)

        new = group.daemon({**settings, "instance": "new"}, kind=Successor)
        new.wait_log("event=takeover.done")
        assert re.search(r"event=snapshot.load .* keys=[1-9]", new.log()), "what the old process had learned"
        equal(value(old, "instance"), "new", "who answers at the HTTP port")
        equal(sorted(int(body) for _, body in group.worker(new).run(10)), list(range(1, 11)), "jobs at the new process")
        equal(old.process.poll(), None, "the old process's exit code")

        snapshot, journal = (group.folder / f"{name}.{group.vhost.name}.{JOBS}" for name in ("snapshot", "journal"))
        saved = snapshot.stat().st_ino, snapshot.stat().st_mtime_ns
        busy.channel.basic_ack(tag)
        _wait_sent_away(busy)
        equal(old.process.wait(60), 0, "the old process's exit code")
        equal((snapshot.stat().st_ino, snapshot.stat().st_mtime_ns), saved, "the snapshot")
        with socket.socket(socket.AF_UNIX) as admin:
            admin.connect(str(settings["admin.socket"]))
        wait_for(new, "intake.held", 0)
        equal((new.stop(), group.ready()), (0, 0), "exit code and jobs left")
        equal(sorted(path.name for path in group.folder.iterdir()), [journal.name, snapshot.name, f"{snapshot.name}.prev"])
        lines = [line.split("\t") for line in journal.read_text(encoding="utf-8").splitlines()[1:]]
        assert all(len(line) == 6 for line in lines) and sum(line[1] == "job" for line in lines) == 21, lines
        assert all(int(a[0]) <= int(b[0]) for a, b in zip(lines, lines[1:])), "the journal's times go back"


def a_process_that_drains_after_sigterm_can_be_taken_over():
    with Group() as group:
        settings = _settings(group)
        old = group.daemon(settings)
        busy, tag, idle = _busy_and_idle(group, old)
        old.signal(signal.SIGTERM)
        _wait_sent_away(idle)
        new = group.daemon(settings, kind=Successor)
        group.publish(3)
        group.worker(new).run(3)
        busy.channel.basic_ack(tag)
        _wait_sent_away(busy)
        equal(old.process.wait(60), 0, "the old process's exit code")
        equal(new.http("/readyz")[0], 200, "readiness")


def idle_grpc_workers_move_and_busy_ones_settle_where_they_pulled():
    rpc.need_grpc()
    with Group() as group:
        settings = _settings(group)
        old = group.daemon(settings)
        busy, idle, streaming = (group.enter_context(rpc.Client(settings["rpc.listen"])).register() for _ in range(3))
        group.publish(1)
        job = wait_until(busy.pull)
        pull = idle.stub.Pull.future(rpc.pb.PullRequest(consumer_id=idle.consumer, timeout_ms=5000))
        requests = group.enter_context(_Requests(rpc.pb.WorkRequest(consumer_id=streaming.consumer, credit=1)))
        stream = streaming.stub.Work(requests, timeout=rpc.LIMIT_S)
        wait_for(old, "broker.rpc.work_streams", 1)
        wait_for(old, "broker.rpc.waiting_pulls", 1)

        group.daemon(settings, kind=Successor).wait_log("event=takeover.done")
        equal(rpc.refused(next, stream)[0], "UNAVAILABLE", "the end of the idle stream")
        assert pull.result().timed_out
        group.publish(1)
        idle.register().ack(wait_until(idle.pull))
        equal(old.process.poll(), None, "the old process's exit code")
        busy.ack(job)
        equal((old.process.wait(60), group.ready()), (0, 0), "exit code and jobs left")


class _Requests(queue.SimpleQueue):
    """A stream of requests that stays open until the end of `with`."""

    def __init__(self, first):
        self.put(first)

    def __enter__(self):
        return iter(self.get, None)

    def __exit__(self, *_):
        self.put(None)


def a_second_daemon_on_a_used_port_fails():
    with Group() as group:
        settings = _settings(group)
        old = group.daemon(settings)
        for name in ("proxy.listen", "rpc.listen", "http.listen", "shutdown.takeover_socket"):
            second = group.daemon({name: settings[name]}, wait=False)
            equal(second.process.wait(60), 1, f"exit code with the same {name}")
            assert re.search(rf"{name}: cannot listen on .*Address already in use.*--takeover", second.log()), second.log()
        equal(group.daemon(kind=Successor, wait=False).process.wait(60), 2, "exit code of --takeover without a socket")
        assert "event=takeover" not in old.log()
        equal(old.http("/readyz")[0], 200, "readiness")


def the_old_process_serves_until_a_new_one_is_ready():
    with Group() as group:
        settings = _settings(group)
        old = group.daemon({**settings, "instance": "old"})
        worker = group.worker(old)
        refused = group.vhost.uri().replace("guest:guest", "guest:wrong")
        killed = group.daemon(settings, kind=Successor, uri=refused, wait=False)
        killed.wait_log("event=starting")
        killed.kill()
        old.wait_log("event=takeover.failed")

        stuck = group.daemon(settings, kind=Successor, uri=refused, wait=False)
        stuck.wait_log("event=starting")
        equal({value(old, "instance") for _ in range(20)}, {"old"}, "who answers at the HTTP port")
        group.publish(2)
        worker.run(2)

        group.daemon({**settings, "instance": "new"}, kind=Successor)
        equal((stuck.process.wait(60), old.process.wait(60)), (0, 0), "exit codes")
        equal(value(old, "instance"), "new", "who answers at the HTTP port")
        assert settings["admin.socket"].exists() and settings["shutdown.takeover_socket"].exists()


def _end(pid):
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, signal.SIGKILL)


def sigusr2_starts_a_successor_and_tells_systemd():
    with Group() as group, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
        notify.bind(str(group.folder / "notify"))
        notify.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
        notify.settimeout(60)
        heard = queue.SimpleQueue()

        def listen():
            """The socket may hold only ten messages, and the watchdog sends one a second. Further ones would be dropped."""
            with contextlib.suppress(OSError):
                while True:
                    text, control, _, _ = notify.recvmsg(4096, 64)
                    heard.put((int.from_bytes(control[0][2][:4], sys.byteorder), text.decode()))

        def hear():
            """(sender, text)"""
            return heard.get(timeout=60)
        threading.Thread(target=listen, daemon=True).start()
        config = group.folder / "harbinger.yaml"
        config.write_text("mode: shadow\n", encoding="ascii")
        old = group.daemon({"http.listen": workers.free_address()}, config=config,
                           env={"NOTIFY_SOCKET": str(group.folder / "notify"), "WATCHDOG_USEC": "60000000"})
        busy, tag, idle = _busy_and_idle(group, old)

        config.write_text("mode: nonsense\n", encoding="ascii")
        old.signal(signal.SIGUSR2)
        old.wait_log("event=takeover.failed")
        config.write_text("mode: predictive\n", encoding="ascii")
        old.signal(signal.SIGUSR2)
        old.wait_log("event=takeover.done")
        pid = int(re.search(r"event=takeover.replaced pid=(\d+)", old.log()).group(1))
        group.callback(_end, pid)
        equal(value(old, "mode"), "predictive", "the mode at the HTTP port")
        _wait_sent_away(idle)
        group.publish(3)
        group.worker(old).run(3)

        wait_until(lambda: hear() == (old.process.pid, f"MAINPID={pid}"), what="MAINPID")
        old.signal(signal.SIGTERM)  # as `systemctl stop` would: it is the first signal, so the job may still finish
        busy.channel.basic_ack(tag)
        _wait_sent_away(busy)
        equal(old.process.wait(60), 0, "the old process's exit code")
        os.kill(pid, signal.SIGTERM)
        senders = {sender for sender, _ in iter(hear, (pid, "STOPPING=1"))}
        assert old.process.pid not in senders, "the old process still talks to systemd"


harness.main(globals())
