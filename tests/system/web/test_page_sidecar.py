"""The sidecar's workers and running jobs on the page, in `jobs` and in `top`."""
import json
import os
import re
import subprocess
import sys
from typing import Any

import pika
from browser import Page
from secured import HERE, harness, url_of

from group import JOBS, Group, wait_for

sys.path.insert(0, str(HERE.parent / "clients"))
from celery_shop import SETTINGS, Shop  # noqa: E402

equal, wait_until = harness.equal, harness.wait_until

WORK = harness.WORK
ODD_NAME = "<img src=x>\x1b[2J\u202e" + "W" * 100
# Each job runs until a line comes.
WORKER = """
import sys, harbinger_worker, pika
harbinger_worker.instrument(["jobs"])
channel = pika.BlockingConnection(pika.URLParameters(sys.argv[1])).channel()
channel.basic_qos(prefetch_count=1)
channel.basic_consume("jobs", lambda _, method, *__: (input(), channel.basic_ack(method.delivery_tag)))
channel.start_consuming()
"""


def _commands(daemon: Any) -> list[str]:
    """The output of `jobs`, and one picture of `top`."""
    texts = [subprocess.check_output([harness.BUILD / "src/cli/harbinger", command, "--http", url_of(daemon)], text=True)
             for command in ("jobs", "status")]
    for text in texts:
        assert max(map(len, text.splitlines())) <= 80 and "\x1b" not in text and "-/" not in text, text
    return texts


def it_lists_a_celery_worker_and_its_tasks() -> None:
    with Shop(SETTINGS) as shop, harness.Daemon(queue="celery") as daemon, Page(daemon) as page:
        shop.work(harness.AMQP, "-c", "2", "-n", "shop@host", "--without-mingle")
        wait_until(lambda: shop.run("sleep.delay(0.05).get(timeout=50)") and daemon.status()["predictor"]["learned"] > 0,
                   what="a duration from an event")
        # A task beyond the intake's prefetch goes straight to the worker, and is counted but not listed.
        wait_until(lambda: daemon.status()["intake"]["prefetch"] >= 12, what="room for all tasks")
        shop.run("[sleep.delay(600).id for _ in range(12)]")
        page.wait_column("#running", ["shop@host"] * 2, 1)
        for column, wanted in enumerate(("shop@host", "2", "2")):
            page.wait_column("#registry", [wanted], column)
        equal(page.text("#running .name"), "sleep")
        page.wait_text("#tiles", "2 of 2 busy, ")
        page.wait_column("#kinds", ["sleep"])
        jobs, top = _commands(daemon)
        assert re.search(r"^sleep +shop@host ", jobs, re.M) and re.search(r"^shop@host +2 +2 +\d+$", jobs, re.M), jobs
        assert re.search(r" sleep .* at shop@host$", top, re.M) and re.search(r"shop@host +slots 2, running 2", top), top
        page.check_looks("sidecar-celery")


def it_lists_a_worker_with_the_package_and_its_long_job() -> None:
    with harness.idle_workers(), Group() as group:
        daemon = group.daemon(backend="sidecar")
        group.channel.basic_publish("harbinger.reports", "", json.dumps([{"key": "p/export", "duration_ms": 90000}] * 20))
        wait_for(daemon, "predictor.learned", 20)
        group.publish(6, "export")
        wait_for(daemon, "work.confirmed", 6)
        environment = {**os.environ, "PYTHONPATH": str(harness.ROOT / "deploy/clients/python")}
        worker = group.enter_context(subprocess.Popen([sys.executable, "-c", WORKER, group.vhost.uri()], stdin=subprocess.PIPE,
                                                      env=environment))
        group.callback(worker.kill)
        with Page(daemon) as page:
            page.wait_text("#running", "p/export")
            page.wait_text("#registry", f":{worker.pid}")
            equal(page.column("#running", 1), page.column("#registry"))
            page.wait_column("#waiting", ["5"], 1)
            wait_until(lambda: page.column("#waiting", 4)[0].endswith(" min"), what=lambda: page.text("#waiting"))
            page.check_looks("sidecar-package")


def a_workers_name_stays_text_and_its_panels_leave_with_it() -> None:
    with Group() as group:
        def is_shown_after(queues: list[dict[str, Any]]) -> bool:
            headers = {"x-harbinger-worker": json.dumps({"name": ODD_NAME, "queues": queues})}
            group.channel.basic_publish("harbinger.reports", "", "[]", pika.BasicProperties(headers=headers, expiration="5000"))
            return bool(page.text("#workers-card"))
        daemon = group.daemon(backend="sidecar")
        wait_for(daemon, "work.obstacle", "no_workers")
        assert "\nFix: start workers" in _commands(daemon)[0]
        group.channel.basic_consume(WORK, lambda *_: None)
        wait_for(daemon, "work.obstacle", "")
        with Page(daemon) as page:
            wait_until(lambda: is_shown_after([{"queue": JOBS, "slots": 4, "busy": 3, "running": []}]), what="the worker")
            assert page.column("#registry")[0].startswith("<img src=x>"), page.text("#registry")
            equal(page.run("return document.querySelectorAll('main img').length"), 0)
            assert "No job runs" not in page.text("#running-card")
            assert all("<img src=" in text for text in _commands(daemon))
            page.check_looks("sidecar-names")
            wait_until(lambda: is_shown_after([{"queue": JOBS, "slots": 1, "only": "short", "is_short": True}])
                       and page.column("#registry")[0].endswith("short worker"), what=lambda: page.text("#registry"))
            wait_until(lambda: not is_shown_after([]), what="no worker")
            equal(page.text("#running-card"), "")


harness.main(globals())
