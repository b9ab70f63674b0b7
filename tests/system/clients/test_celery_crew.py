"""With the module's one line, the sidecar lists a Celery worker and its running tasks."""
import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from celery_shop import Shop  # noqa: E402
from harness import Daemon, wait_until  # noqa: E402

LINE = 'import harbinger_celery; harbinger_celery.use_work_queue(app, queue=["orders", "media"])\n'


def _expect(daemon, tasks):
    def seen(queue):
        detail = json.loads(daemon.http(f"/overview?queue={queue}")[1])["detail"]
        jobs = detail["jobs"]
        return ([(row["name"], row["slots"], row["running"]) for row in detail["jobs"]["workers"] or []],
                jobs["slots"], jobs["running_jobs"], sorted(job["id"] for job in jobs["running"] or []))
    for queue, ids in tasks.items():
        wait_until(lambda: seen(queue) == ([("shop@host", 4, len(ids))], 4, len(ids), sorted(ids)), what=lambda: seen(queue))


def four_processes_are_four_slots_and_each_task_runs_on_one_queue_also_after_a_restart():
    with Shop(LINE) as shop:
        config = shop.dir / "harbinger.yaml"
        config.write_text("queues: [{name: orders}, {name: media}]", encoding="ascii")
        with Daemon(config=config) as daemon:
            shop.work(harness.AMQP, "-c", "4", "-Q", "orders,media", "-n", "shop@host", "--without-mingle")
            for queue in "orders", "media":  # the worker would get the tasks that the daemon has no room for
                wait_until(lambda: sum(harness.prefetches(queue, "^harbinger[.]")) >= 2)
            tasks = shop.run("{queue: [sleep.apply_async([600], queue=queue).id for _ in range(count)]"
                             " for queue, count in (('orders', 2), ('media', 1))}")
            _expect(daemon, tasks)
            wait_until(lambda: json.loads(daemon.http("/gain?max_age_ms=0")[1])["queues"][0]["compared_queues"] == 2,
                       what="one comparison for both queues")
        with Daemon(config=config) as daemon:
            _expect(daemon, tasks)


harness.main(globals())
