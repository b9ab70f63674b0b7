"""What the tests of holding and passing share."""
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "spill"))
import deep  # noqa: E402
from deep import CLASSIC, QUORUM, equal, everywhere, harness, pika, proxied, wait_until  # noqa: E402

__all__ = ["CLASSIC", "QUORUM", "deep", "equal", "everywhere", "harness", "pika", "proxied", "wait_until"]

JOBS = 30
ALL = sorted(deep.numbers(JOBS))


def wait_state(stage, state, obstacle=""):
    """Returns the member `hold` of /status."""
    def reached():
        hold = stage.daemon.status()["hold"]
        return (hold["state"], hold["obstacle"]) == (state, obstacle) and hold
    return wait_until(reached, what=lambda: f"{state} with the obstacle {obstacle!r}: {stage.daemon.status()['hold']}")


def backlog(stage, **properties):
    """Returns a worker and its job, with JOBS jobs behind it that the daemon holds."""
    worker, job = stage.busy_worker()
    stage.publish(range(JOBS), **properties)
    stage.wait_held(JOBS)
    return worker, job


def expect_ordering(stage, worker):
    """The daemon holds jobs again, and the worker gets them from it on its old connection."""
    wait_state(stage, "holding")
    wait_until(lambda: stage.daemon.status()["broker"]["proxy"]["consumers"] > 0, what="a consumer that the daemon serves")
    stage.publish(["one", "two"])
    stage.wait_held(1)
    equal(worker.work(2), ["one", "two"], "the jobs after the obstacle")
