"""The example workers behind the daemon: what they report is learned, and orders what comes next."""
import json
import os
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
import packaged  # noqa: E402
import pika  # noqa: E402
from harness import INTAKE, WORK, Daemon, equal, wait_until  # noqa: E402

EXAMPLES = harness.ROOT / "deploy/examples"
JOBS = {"slow": 20.0, "fast": 1.0}
EACH = 30


def _level(daemon, kind):
    return json.loads(daemon.http(f"/why?key=-/{kind}")[1])["served"]["level"]


@harness.idle_workers()
def _teaches_the_daemon_two_kinds_of_jobs(command):
    harness.delete_topology()
    with Daemon() as daemon, harness.connect() as connection:
        channel = connection.channel()

        def publish(kind):
            channel.basic_publish("", INTAKE, json.dumps({"ms": JOBS[kind]}).encode(),
                                  pika.BasicProperties(headers={"job_type": kind}, delivery_mode=2))
        worker = subprocess.Popen([*command, harness.AMQP], stdin=subprocess.DEVNULL,
                                  env={**os.environ, **packaged.variables(INTAKE)})
        try:
            wait_until(lambda: daemon.status()["work"]["consumers"] == 2, what="the worker beside the idle one")
            daemon.wait_room(2 * EACH)
            # How much work comes is counted once its durations are known, so it takes at least two rounds. On a busy
            # machine the durations are noisy, and it takes more.
            for count in range(2 * EACH, 22 * EACH, 2 * EACH):
                for _ in range(EACH):
                    publish("slow")
                    publish("fast")
                wait_until(lambda count=count: daemon.status()["predictor"]["learned"] == count, 60,
                           lambda count=count: f"{count} learned: {daemon.status()['reports']}")
                if count > 2 * EACH and _level(daemon, "fast") < _level(daemon, "slow"):
                    break
        finally:
            worker.terminate()
            equal(worker.wait(60), 0, "the worker's exit code")
        equal(daemon.status()["predictor"]["keys"], 3, "keys: both kinds, and all of their producer")
        publish("slow")
        publish("fast")
        wait_until(lambda: harness.ready_count(channel, WORK) == 2, what="both at work")
        order = [p.headers["job_type"] for _, p, _ in harness.get_all(channel, WORK)]
        equal(order, ["fast", "slow"], "order of service")


def python_worker_teaches_the_daemon():
    _teaches_the_daemon_two_kinds_of_jobs(["/usr/bin/python3", str(EXAMPLES / "python/worker.py")])


def node_worker_teaches_the_daemon():
    folder = harness.node_modules("deploy/examples/node", "node")
    _teaches_the_daemon_two_kinds_of_jobs([harness.nodejs(), str(folder / "worker.mjs")])


def c_worker_teaches_the_daemon():
    _teaches_the_daemon_two_kinds_of_jobs([str(harness.BUILD / "deploy/examples/c/worker")])


harness.main(globals())
