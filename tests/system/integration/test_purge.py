"""harbinger purge, with both backends."""
import json
import pathlib
import re
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
import rpc  # noqa: E402
from harness import Daemon, equal, wait_until  # noqa: E402
from oracle import INTAKE, WORK, queue_ready  # noqa: E402

CLI = harness.BUILD / "src/cli/harbinger"


def _purge(settings, *words, code=0):
    chosen = {"amqp.uri": harness.AMQP, "admin.socket": "", **harness.listing(), **settings}
    sets = [f"--set={name}={value}" for name, value in chosen.items()]
    done = subprocess.run([str(CLI), "purge", "-c", "/dev/null", *sets, *words], capture_output=True, text=True, check=False)
    equal(done.returncode, code, f"exit code ({done.stdout}{done.stderr})")
    return json.loads(done.stdout) if "--json" in words else done.stdout + done.stderr


def _fill(queue, count):
    with harness.connect() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for _ in range(count):
            channel.basic_publish("", queue, b"job")


def _queues(intake, work):
    harness.delete_topology()
    with harness.connect() as connection:
        for queue in INTAKE, WORK:
            connection.channel().queue_declare(queue, durable=True)
    _fill(INTAKE, intake)
    _fill(WORK, work)


def nothing_is_dropped_by_a_wrong_command_line():
    _queues(3, 2)
    assert "--yes" in _purge({}, code=2)
    _purge({}, "--yes", "another.queue", code=2)
    _purge({"backend": "proxy", "rpc.listen": "127.0.0.1:1"}, "--yes", "--timeout", "soon", code=2)
    equal((queue_ready(INTAKE), queue_ready(WORK)), (3, 2), "jobs")


def the_sidecar_loses_intake_and_work_queue():
    _queues(3, 2)
    said = _purge({}, "--yes", "--json")
    equal([said[name] for name in ("intake", "work", "held", "complete")], [3, 2, None, True], "the result")
    equal((queue_ready(INTAKE), queue_ready(WORK)), (0, 0), "jobs")


def what_is_out_of_reach_is_named():
    _queues(3, 2)
    assert "rpc.listen is off" in _purge({"backend": "proxy", "rpc.listen": "", "reports.share": "false"}, "--yes", code=3)
    with tempfile.TemporaryDirectory() as folder:
        said = _purge({"backend": "proxy"}, "--yes", "--json", "--connect", f"unix:{folder}/none", code=3)
    equal((said["intake"], said["held"], said["complete"]), (0, None, False), "without a daemon")
    equal(said["not_covered"][0]["what"], "the jobs that harbingerd holds")
    assert "NOT_FOUND" in _purge(harness.listing("missing"), "--yes", code=1)
    equal(queue_ready(WORK), 2, "jobs in the work queue")


def the_proxy_drops_what_waits_and_keeps_what_runs():
    if rpc.grpc is None:
        raise harness.Missing("python3-grpcio is not installed")
    harness.delete_topology()
    with tempfile.TemporaryDirectory() as folder:
        pathlib.Path(folder, "token").write_text("sesame\n", encoding="ascii")
        token, socket = {"admin.token_file": f"{folder}/token"}, {"admin.socket": f"{folder}/admin.sock"}
        with Daemon({"backend": "proxy", "rpc.listen": "127.0.0.1:0", "intake.channels": 1, "intake.window": 10,
                     "intake.idle_after": "1h", **token, **socket}) as daemon:
            address = re.findall(r"event=rpc.up address=(\S+)", daemon.log())[-1]
            settings = {"backend": "proxy", "rpc.listen": address}
            with rpc.Client(address).register() as worker:
                _fill(INTAKE, 30)
                running = worker.pull()
                wait_until(lambda: worker.stats().waiting == 9, what="a full window")
                worker.submit(b"submitted")

                said = _purge(settings, "--yes", "--json", code=1)
                equal((said["intake"], said["held"]), (20, None), "without the token")
                assert "PERMISSION_DENIED" in said["not_covered"][0]["why"], said
                with harness.connect() as connection:
                    connection.channel().queue_declare("another", durable=True)
                _purge({**settings, **token, **harness.listing("another")}, "--yes", code=4)
                harness.delete_queues("another")

                said = _purge({**settings, **token}, "--yes", "--json")
                equal((said["held"], said["complete"]), (9, True), "with the token")
                assert "purged: 0 from harbingerd at 'unix:" in _purge({**settings, **socket}, "--yes")
                equal(worker.pull().payload, b"submitted", "what is left")
                worker.ack(running)
                wait_until(lambda: harness.message_count(INTAKE) == 0, what="an empty intake")


harness.main(globals())
