"""What Celery's package restores in a task."""
import pathlib
import sys
import types

ROOT = pathlib.Path(__file__).resolve().parents[3]
# The module is loaded without its package, which needs Celery.
sys.path[:0] = [str(ROOT / folder) for folder in ("tests/lib", "deploy/clients/python", "deploy/clients/python/harbinger_celery")]
import harness  # noqa: E402
from _deliveries import restore_unordered_task  # noqa: E402
from harness import equal  # noqa: E402


def a_task_that_a_retry_loop_leads_to_the_intake_gets_its_producers_priority():
    def restored(priority, headers):
        message = types.SimpleNamespace(headers=headers, properties={"priority": priority}, delivery_info={"exchange": ""})
        restore_unordered_task(message, "jobs", "harbinger.work.jobs")
        return message.properties["priority"]

    equal(restored(5, {"x-harbinger-priority": "1/5"}), 1)
    equal(restored(7, {"x-harbinger-priority": "1/5"}), 7, "a priority that the application has set since")
    equal(restored(5, None), 5, "a new task's priority")


harness.main(globals())
