"""With the module's one line, the sidecar lists a Celery worker and its running tasks, and leaves it to end expired ones."""
import json
import pathlib
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from celery_shop import SETTINGS, WORK, Shop  # noqa: E402
from harness import Daemon, equal, wait_until  # noqa: E402

LINE = 'import harbinger_celery; harbinger_celery.use_work_queue(app, queue=["orders", "media"])\n'
GATE = """
@app.task
def gated():
    while not os.path.exists("open"):
        time.sleep(0.01)

@celery.signals.task_revoked.connect
def note_revoked(request, expired, **_):
    with open("notes", "a") as file:
        print(request.args[0], "expired" if expired else "revoked", file=file)
"""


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


def a_task_that_expires_beyond_the_narrow_prefetch_is_revoked():
    """Plain Celery prefetches all five tasks. If RabbitMQ dropped the last one, its result would stay PENDING."""
    with Shop(SETTINGS + GATE) as shop, Daemon(queue="celery") as daemon:
        shop.work(harness.AMQP, "--without-mingle")
        daemon.wait_room(5)
        shop.run("note.delay('first').get(timeout=50)")
        wait_until(lambda: json.loads(daemon.http("/overview?queue=celery")[1])["detail"]["jobs"]["workers"], what="the worker")
        shop.run("[[gated.delay().id for _ in range(4)], note.apply_async(['late'], expires=2).id]")
        wait_until(lambda: daemon.status()["work"]["confirmed"] == 6, what=daemon.status)
        time.sleep(2)  # the task's life
        (shop.dir / "open").touch()
        wait_until(lambda: harness.message_count(WORK) == 0, what="an empty work queue")
        shop.run("note.delay('last').get(timeout=50)")
        equal(shop.notes(), ["first ordered", "late expired", "last ordered"])
        wait_until(lambda: daemon.status()["work"]["expired"] == 1, what=daemon.status)


harness.main(globals())
