"""The Celery application of `scripts/bench apps`, with Celery's defaults. Run as a script, it is the producer.

The environment names the broker, the shape or backlog, the arm, the seed and the timetable's length. Each task adds a line to the
file `runs`.
"""
# mypy: allow-untyped-decorators, allow-subclassing-any
import fcntl
import os
import sys
import time
from typing import Any

import celery
import celery.backends.filesystem

from bench_apps_shapes import APPLICATIONS, Flow, Step, plan

SHAPE = os.environ["APPS_SHAPE"]
WARM_UP, TIMETABLE = plan(SHAPE, int(os.environ["APPS_SEED"]), float(os.environ["APPS_SECONDS"]),
                          is_known=os.environ["APPS_ARM"] == "known")
STEPS = {step.number: step for flow in WARM_UP + TIMETABLE for step in flow.all_steps()}


class CountingFiles(celery.backends.filesystem.FilesystemBackend):
    """With a counter, as in Redis, a chord's last member sends the callback. Otherwise a task would poll for it."""
    implements_incr = True

    def incr(self, key: bytes) -> int:
        with open(self._filename(key), "ab") as counter:
            fcntl.flock(counter, fcntl.LOCK_EX)
            os.write(counter.fileno(), b".")
            return os.fstat(counter.fileno()).st_size


app = celery.Celery(broker=os.environ["APPS_BROKER"])
app.conf.update(task_routes={kind: {"queue": queue} for kind, queue in APPLICATIONS[SHAPE].routes.items()},
                broker_connection_timeout=60)
if any(flow.canvas == "chord" for flow in TIMETABLE):
    os.makedirs("results", exist_ok=True)
    app.conf.result_backend = f"bench_apps_celery:CountingFiles+file://{os.path.abspath('results')}"


@celery.signals.before_task_publish.connect
def note_time(headers: dict[str, Any], **_: Any) -> None:
    headers["sent_at"] = repr(time.monotonic())


@celery.signals.worker_ready.connect
def say_ready(**_: Any) -> None:
    open("runs", "ab").close()


def signature(step: Step) -> Any:
    return app.tasks[step.kind].si(step.number, **({} if step.customer is None else {"customer": step.customer}))


def work(task: Any, number: int, **_: Any) -> None:
    step, began = STEPS[number], time.monotonic()
    time.sleep(step.seconds)
    for further in step.sends:
        signature(further).delay()
    with open("runs", "a", encoding="ascii") as runs:
        print(number, task.request.get("sent_at") or task.request.headers["sent_at"], began, time.monotonic(), file=runs)
    if step.fails:
        raise TimeoutError("the service does not answer")


for name in {step.kind for step in STEPS.values()}:
    app.task(work, bind=True, name=name)


def send(flow: Flow) -> None:
    steps = [signature(step) for step in flow.steps]
    if flow.canvas == "chord":
        celery.chord(steps[:-1], steps[-1]).delay()
    elif flow.canvas == "chain":
        celery.chain(steps).delay()
    else:
        steps[0].apply_async(countdown=flow.countdown or None)


def produce() -> None:
    """Sends the warm-up after a first line on stdin. The second line has the time at which the timetable begins."""
    sys.stdin.readline()
    for flow in WARM_UP:
        send(flow)
    start = float(sys.stdin.readline())
    for flow in TIMETABLE:
        time.sleep(max(start + flow.at - time.monotonic(), 0))
        send(flow)
    sys.stdin.read()  # Celery uses no confirms, so the end of a burst can be lost if its connection ends with it


if __name__ == "__main__":
    produce()
