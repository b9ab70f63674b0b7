"""The recorder of a running daemon, with both backends: what it writes, and that no trouble with the disk holds up a job."""
import contextlib
import json
import pathlib
import re
import signal
import subprocess
import tempfile
import time

import pika
from vhost import INTAKE, WORK, Daemon, Vhost, harness

equal = harness.equal
PROXY = {"backend": "proxy", "proxy.listen": "127.0.0.1:0", "rpc.listen": ""}
FIELDS = {"recorder.fields": "[header:tenant, json:job.pages, user_id]"}
TENANT = 'größe "a\\b"'


class _Scene:
    """A daemon that records to a folder, with a producer and a worker."""

    def __init__(self, v, daemon, disk):
        self.v, self.daemon, self.disk, self.folder = v, daemon, disk, disk / "recording"
        self.worker = None

    def connect(self):
        port = None
        if "proxy.listen" in self.daemon.settings:
            self.daemon.wait_log("event=proxy.up")
            port = re.findall(r"event=proxy.up address=\S*:(\d+)", self.daemon.log())[-1]
        self.worker = harness.connect(self.v.uri(port=port)).channel()
        self.worker.basic_qos(prefetch_count=1)
        self.deliveries = []
        self.worker.basic_consume(INTAKE if port else WORK,
                                  lambda _, method, properties, __: self.deliveries.append((method, properties)))

    def take(self):
        end = time.monotonic() + 30
        while not self.deliveries:
            assert time.monotonic() < end, "no job has come"
            self.worker.connection.process_data_events(1)
        return self.deliveries.pop(0)

    def publish(self, count, tenant=TENANT):
        properties = pika.BasicProperties(app_id="shop", headers={"job_type": "ocr/scan", "tenant": tenant, "token": "SECRET"})
        for i in range(count):
            self.v.channel.basic_publish("", INTAKE, json.dumps({"job": {"pages": i}, "text": "SECRET"}), properties)

    def work(self, count):
        for i in range(count):
            method, properties = self.take()
            if i < 20:
                time.sleep(0.005)  # the proxy takes no duration from an ack that comes at once
            if self.daemon.settings["backend"] == "sidecar":
                report = {"id": properties.headers["x-harbinger-id"], "duration_ms": 12.5, "outcome": "ok"}
                self.worker.basic_publish("harbinger.reports", "", json.dumps(report))
            self.worker.basic_ack(method.delivery_tag)

    def run(self, count, **details):
        self.publish(count, **details)
        self.work(count)

    def wait(self, condition):
        def state():
            return self.daemon.status()["recorder"]
        harness.wait_until(lambda: condition(state()), 20, state)
        return state()

    def text(self):
        return "".join(path.read_text(encoding="utf-8") for path in sorted(self.folder.iterdir()))

    def lines(self):
        return [json.loads(line) for line in self.text().splitlines()]

    def read(self, *words):
        return json.loads(subprocess.run([str(harness.BUILD / "src/cli/harbinger"), *words, str(self.folder), "--json"],
                                         check=True, timeout=60, stdout=subprocess.PIPE).stdout)

    def read_jobs(self):
        """The proxy leaves a duration open if it is in doubt, which depends on timing. Such a job counts too."""
        rows = self.read("trace", "info", "--strict")["rows"]
        return rows["taken"] + rows["left_out"].get("no_duration", 0)


@contextlib.contextmanager
def _scene(settings):
    with tempfile.TemporaryDirectory() as disk, Vhost() as v:
        env = {**harness.preload(harness.BUILD / "tests/lib/libfulldisk.so"), "FULLDISK": disk}
        v.declare(INTAKE)
        with Daemon({"recorder.path": f"{disk}/recording", **settings}, uri=v.uri(), env=env) as daemon:
            scene = _Scene(v, daemon, pathlib.Path(disk))
            scene.connect()
            try:
                yield scene
            finally:
                with contextlib.suppress(pika.exceptions.AMQPError):
                    scene.worker.connection.close()


def each_job_is_recorded_with_the_listed_fields_and_nothing_else():
    for backend in (PROXY, {"backend": "sidecar"}):
        with _scene({**backend, **FIELDS, "intake.channels": 1}) as s:  # each channel has its own order
            s.run(20)
            s.wait(lambda state: state["lines"] == 40)
            assert "SECRET" not in s.text()
            arrivals = [line for line in s.lines() if line["event"] == "arrival"]
            outcomes = {line["id"]: line for line in s.lines() if line["event"] == "outcome"}
            equal([a["fields"] for a in arrivals], [{"header:tenant": TENANT, "json:job.pages": i} for i in range(20)])
            equal({(a["v"], a["queue"], a["producer"], a["kind"]) for a in arrivals}, {(1, INTAKE, "shop", "ocr/scan")})
            equal(arrivals[0]["size"], len('{"job": {"pages": 0}, "text": "SECRET"}'))
            equal(sorted(outcomes), sorted(a["id"] for a in arrivals))
            assert all(outcomes[a["id"]]["outcome"] == "ok" and outcomes[a["id"]]["at_ms"] >= a["at_ms"] for a in arrivals)
            if backend is not PROXY:
                equal({o["duration_ms"] for o in outcomes.values()}, {12.5})
            equal(s.read_jobs(), 20)
            equal([run["arm"] for run in s.read("simulate")["runs"]], ["fifo", "daemon"])
            equal(s.daemon.stop(), 0)


def _retry_one_job_and_reject_another(settings):
    with _scene({**PROXY, "mode": "predictive", **settings}) as s:
        s.publish(1)
        s.worker.basic_reject(s.take()[0].delivery_tag, requeue=True)
        s.work(1)
        harness.wait_until(lambda: '"ok"' in s.text(), 20, s.text)  # the next job could overtake the ack
        s.publish(1)
        s.worker.basic_reject(s.take()[0].delivery_tag, requeue=False)
        harness.wait_until(lambda: '"dead"' in s.text(), 20, s.text)
        return [line.get("outcome", "arrival") for line in s.lines()]


def a_retry_by_rabbitmq_is_a_new_arrival():
    for mode in ("shadow", "predictive"):
        equal(_retry_one_job_and_reject_another({"mode": mode}),
              ["arrival", "error", "withdrawn", "arrival", "ok", "arrival", "error", "dead"], mode)


def with_max_attempts_a_retry_and_a_rejection_are_outcomes_of_one_arrival():
    equal(_retry_one_job_and_reject_another({"broker.max_attempts": 3}),
          ["arrival", "error", "ok", "arrival", "error", "dead"])


def a_spilled_job_is_recorded_once():
    window = {"spill.enabled": "true", "intake.channels": 2, "intake.window": 30, "spill.window": 10}
    with _scene({**PROXY, **FIELDS, **window, "mode": "predictive"}) as s:
        s.publish(200)
        harness.wait_until(lambda: s.daemon.status()["spill"]["jobs"] > 50, 20, lambda: s.daemon.status()["spill"])
        s.work(200)
        harness.wait_until(lambda: s.text().count('"ok"') >= 200, 20, s.text)
        # A job that moves on from the lane of unknown kinds arrives again, but only one of its arrivals has an outcome.
        done = {line["id"] for line in s.lines() if line.get("outcome") == "ok"}
        pages = [line["fields"]["json:job.pages"] for line in s.lines() if "fields" in line and line["id"] in done]
        equal(sorted(pages), list(range(200)))
        equal(s.read_jobs(), 200)


def a_full_disk_drops_lines_and_no_jobs():
    with _scene(PROXY) as s:
        s.run(10)
        s.wait(lambda state: state["lines"] == 20)
        (s.disk / "full").touch()
        s.run(30)
        state = s.wait(lambda state: state["failing"] and state["lines"] + state["dropped"]["disk"] == 80)
        equal(state["problem"], "No space left on device")
        s.daemon.wait_log("event=recorder.dropping")
        equal(s.daemon.metrics()['harbinger_recorder_dropped_total{reason="disk"}'], state["dropped"]["disk"])
        (s.disk / "full").unlink()
        s.run(10)
        s.wait(lambda now: not now["failing"] and now["lines"] == state["lines"] + 20)
        equal(len(s.lines()), state["lines"] + 20)
        equal(s.read("trace", "info")["rows"]["bad"], {})


def a_hung_disk_holds_up_neither_jobs_nor_the_stop():
    with _scene({**PROXY, "recorder.buffer_bytes": "64KiB"}) as s:
        (s.disk / "hung").touch()
        s.run(400)
        state = s.wait(lambda state: state["dropped"]["buffer"] > 0)
        assert state["lines"] == 0 and state["buffered_bytes"] <= 65536, state
        s.worker.connection.close()
        equal(s.daemon.stop(), 0)


def the_folder_stays_within_its_bound():
    names = ", ".join(f"header:{letter * 200}" for letter in "abcdefg")
    with _scene({**PROXY, "recorder.max_bytes": "1MiB", "recorder.fields": f"[{names}]"}) as s:
        properties = pika.BasicProperties(headers={letter * 200: "x" * 128 for letter in "abcdefg"})
        for _ in range(600):
            s.v.channel.basic_publish("", INTAKE, "", properties)
        s.work(600)
        state = s.wait(lambda state: state["lines"] == 1200)
        size = sum(path.stat().st_size for path in s.folder.iterdir())
        assert 800000 < size <= 1 << 20 and size == state["bytes"], (size, state)
        assert len(s.lines()) < 1200


def a_recording_goes_on_after_a_kill():
    with _scene(PROXY) as s:
        s.run(10)
        s.wait(lambda state: state["lines"] == 20)
        harness.wait_until(lambda: s.daemon.status()["intake"]["held"] == 0)
        s.daemon.kill()
        with open(next(s.folder.iterdir()), "a", encoding="ascii") as segment:
            segment.write('{"v":1,"event":"arri')  # as if the kill had come during a write
        harness.wait_until(lambda: s.v.channel.queue_declare(INTAKE, passive=True).method.consumer_count == 0,
                           what="RabbitMQ to notice the kill")  # a purge leaves unacked jobs
        s.v.channel.queue_purge(INTAKE)
        s.daemon.start()
        s.connect()
        s.run(10)
        s.wait(lambda state: state["lines"] >= 20)
        equal((s.read_jobs(), s.read("trace", "info")["rows"]["left_out"]["cut"]), (20, 1))


def sighup_changes_the_fields_and_pauses_the_recorder():
    with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file, _scene(PROXY) as s:
        def reload(text):
            pathlib.Path(file.name).write_text(text, encoding="ascii")
            before = s.daemon.log().count("event=reload")
            s.daemon.signal(signal.SIGHUP)
            harness.wait_until(lambda: s.daemon.log().count("event=reload") > before, 20, s.daemon.log)
            s.daemon.status()  # the loop has finished the reload when it answers
        s.worker.connection.close()
        s.daemon.stop()
        s.daemon.config = file.name
        s.daemon.start()
        s.connect()
        reload("recorder: {enabled: false}")
        s.run(3)
        harness.wait_until(lambda: s.daemon.status()["intake"]["held"] == 0)
        reload("recorder: {fields: [app_id]}")
        s.run(1)
        s.wait(lambda state: state["lines"] >= 2)
        equal([line.get("fields") for line in s.lines()], [{"app_id": "shop"}, None])


def a_folder_that_cannot_be_made_stops_the_start():
    with harness.Daemon({"recorder.path": "/nonexistent/recording"}, wait=False) as daemon:
        assert daemon.process.wait(30) != 0
        assert "recorder.path: /nonexistent/recording: No such file or directory" in daemon.log(), daemon.log()


harness.main(globals())
