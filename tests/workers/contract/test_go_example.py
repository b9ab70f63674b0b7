"""The Go example as a whole program, beside a real daemon. `test_contract.py go` plays the safety rules against its parts."""
import contextlib
import pathlib
import subprocess
import sys
import tempfile

sys.path.append(str(pathlib.Path(__file__).resolve().parents[2] / "system/sidecar"))
from rig import INTAKE, WORK, Application, drivers, equal, harness, wait_until  # noqa: E402

JOB = '{"ms": 1}'


@contextlib.contextmanager
def _worker(app):
    with subprocess.Popen([PROGRAM, app.v.uri(), INTAKE]) as process:
        try:
            wait_until(lambda: app.consumers().n_intake_workers == 1, what="the worker's consumer")
            yield process
        finally:
            process.kill()


def it_runs_before_beside_and_after_the_daemon():
    with Application() as app:
        app.v.declare("dead")
        app.declare_intake({"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"})
        with _worker(app) as worker:
            app.enqueue([JOB])
            wait_until(lambda: app.v.unsettled(INTAKE) == 0, what="a job without a daemon")
            daemon = app.start_daemon()
            wait_until(lambda: app.consumers().n_work_workers == 1, what="the consumer of the work queue")
            wait_until(lambda: app.await_decision() == "", what="a daemon that forwards")
            app.publish([JOB] * 3, type="mail")
            wait_until(lambda: daemon.status()["reports"]["learned"] == 3, what=lambda: daemon.status()["reports"])
            app.stop_daemon()
            app.enqueue(["no JSON"], key=WORK)
            app.v.wait_depth("dead", 1)
            worker.terminate()
            equal(worker.wait(60), 0, "the exit code after SIGTERM")


def it_exits_with_an_error_when_its_queue_is_deleted():
    with Application() as app:
        app.declare_intake()
        with _worker(app) as worker:
            app.v.channel.queue_delete(INTAKE)
            equal(worker.wait(60), 1, "the exit code")


with tempfile.TemporaryDirectory(prefix="harbinger-go.") as folder:
    PROGRAM = drivers.build_go(harness.ROOT / "deploy/examples/go", pathlib.Path(folder))
    harness.main(globals())
