"""The web page in headless Chromium, on daemons with real queues and workers."""
from browser import Page
from secured import get, harness

from group import JOBS, Group, wait_for
from listed import Site, publish

equal = harness.equal

ODD_NAMES = ["<img src=x onerror=document.title=1>", "<script>document.title=1</script>", "\"'`&amp;${x}", "__proto__",
             "W" * 60, "日本語 ✉"]
ODD_QUEUE = "<b>a+b c&d=#?%41</b>\u202egnp.exe"


def _teach(group, daemon, durations):
    for kind, ms in durations.items():
        for _ in range(20):
            group.channel.basic_publish("harbinger.reports", "", f'{{"key": "p/{kind}", "duration_ms": {ms}}}')
    wait_for(daemon, "predictor.learned", 20 * len(durations))


def a_daemon_without_queues_says_so():
    with Site() as site, Page(site.start([{"match": "jobs.*"}])) as page:
        page.wait_text("#queues", "No queue yet")
        equal((page.text("#health"), page.text("#detail")), ("ready", ""))
        page.check_looks("empty")


def a_queue_without_jobs_says_so_with_both_backends():
    for backend, workers in ("harbinger", "No AMQP worker"), ("rabbitmq", "consume from RabbitMQ"):
        with Group() as group, Page(group.daemon(backend=backend)) as page:
            page.wait_text("#kinds", "No job has arrived yet")
            page.wait_text("#waits-chart", "Nothing has been measured yet")
            page.wait_text("#workers", workers)
            page.wait_text("#parked-depth", "harbinger.parked holds 0 jobs")
            page.check_looks(f"idle-{backend}")


def it_shows_the_backlog_the_workers_sortable_kinds_and_a_bypass():
    with Group() as group:
        daemon = group.daemon()
        _teach(group, daemon, {"a": 900, "b": 5, "c": 12000})
        worker = group.worker(daemon)
        group.publish(8, "b")
        worker.take()
        with Page(daemon) as page:
            page.wait_column("#queues", ["7"], 3)
            page.wait_column("#workers", ["1"], 5)
            page.wait_column("#kinds", ["p/c", "p/a", "p/b"])
            for title, wanted in ("Kind", "abc"), ("Kind", "cba"), ("Duration", "cab"), ("Duration", "bac"):
                page.sort("#kinds", title)
                equal(page.column("#kinds"), [f"p/{kind}" for kind in wanted], title)
            page.find("#kinds-filter").send_keys("/A")
            equal(page.column("#kinds"), ["p/a"])
            asked = page.run("return performance.getEntriesByType('resource').map(e => new URL(e.name).origin + '/')")
            equal(set(asked), {page.url}, "the servers that the page has asked")
            assert page.text("#hold").startswith("holding")
            group.vhost.cli("bypass", JOBS, settings={"backend": "harbinger", "intake.queue": JOBS})
            page.wait_text("#hold", "passing")
            page.wait_text("#hold", "Obstacle: bypass")
            page.wait_text("#warnings", "harbinger bypass QUEUE --off")
            for column, wanted in (2, "bypassed"), (3, "6"), (6, "1"):  # a passed worker gets its prefetch anew
                page.wait_column("#queues", [wanted], column)


def names_stay_text():
    with Site() as site:
        site.home.declare(ODD_QUEUE)
        daemon = site.start([{"name": site.home.declare("jobs")}, {"match": "<b>*"}])
        worker = site.worker(ODD_QUEUE)
        site.wait_served(ODD_QUEUE)
        for name in ODD_NAMES:
            publish(site.home, ODD_QUEUE, [1, 2], type=name, app_id="p")
        worker.run(len(ODD_NAMES))
        with Page(daemon) as page:
            page.wait_text("#queues", "<b>")
            page.find("#queues a[title^='<b>']").click()
            page.wait_text("#queue-name", ODD_QUEUE.replace("\u202e", "\\u202e"))
            page.wait_text("#kinds", "<img src=x onerror=document.title=1>")
            page.wait_text("#kinds", "<script>document.title=1<")
            equal(page.run("return document.querySelectorAll('main img, main script, td b, h2 b').length"), 0)
            equal(page.driver.title, "Harbinger · t")
            page.check_looks("names")


def parked_jobs_are_counted_but_neither_consumed_nor_shown():
    with Group() as group:
        daemon = group.daemon({"broker.max_attempts": 1})
        worker = group.worker(daemon)
        for _ in range(3):
            group.channel.basic_publish("", JOBS, "a secret body")
            worker.channel.basic_nack(worker.take()[1])
        worker.until(lambda: group.ready("harbinger.parked") == 3, "three parked jobs")
        with Page(daemon) as page:
            page.wait_text("#parked-depth", "holds 3 jobs")
            equal((page.column("#parked"), page.column("#parked", 1)), (["max_retries"], ["3"]))
            assert "secret" not in page.driver.page_source + get(daemon, f"/overview?queue={JOBS}")[2]
            equal([group.channel.basic_get("harbinger.parked", auto_ack=True)[0].redelivered for _ in range(2)], [False] * 2)
            page.wait_text("#parked-depth", "holds 1 job.")


harness.main(globals())
