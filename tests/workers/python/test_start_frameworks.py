"""The package's start under Celery and gevent, without a broker. The short set has neither of them."""
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from harness import equal  # noqa: E402
from processes import check_unlisted, run_installed  # noqa: E402


def a_wrong_variable_stops_a_celery_worker():
    harness.need("celery")
    equal(run_installed("import celery.bin.celery", queues="jobs="), (0, "", ""))
    code, _, said = run_installed("import celery.apps.worker", queues="jobs=")
    assert code == 2 and "QUEUES is 'jobs='" in said, said


def a_process_without_a_listed_queue_warns_once_under_gevent():
    harness.need("gevent")
    check_unlisted("from gevent import monkey; monkey.patch_all()")


harness.main(globals())
