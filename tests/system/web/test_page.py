"""The web page in headless Chromium, on daemons with real queues and workers."""
import re
import subprocess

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
    for backend in "proxy", "sidecar":
        with Group() as group, Page(group.daemon(backend=backend)) as page:
            page.wait_text("#queue-facts", f" · {backend} ")
            page.wait_text("#kinds", "No job has arrived yet")
            page.wait_text("#waits-chart", "Nothing has been measured yet")
            if backend == "proxy":
                page.wait_text("#workers", "No AMQP worker")
            else:
                equal((page.text("#workers-card"), page.text("#running-card")), ("", ""), "panels that cannot be filled")
            equal(page.text("#parked-card"), "")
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
            for title, wanted in ("Kind", "abc"), ("Kind", "cba"), ("Mean duration", "cab"), ("Mean duration", "bac"):
                page.sort("#kinds", title)
                equal(page.column("#kinds"), [f"p/{kind}" for kind in wanted], title)
            page.find("#kinds-filter").send_keys("/A")
            equal(page.column("#kinds"), ["p/a"])
            asked = page.run("return performance.getEntriesByType('resource').map(e => new URL(e.name).origin + '/')")
            equal(set(asked), {page.url}, "the servers that the page has asked")
            assert page.text("#state").startswith("ordering") and "proxy (holding)" in page.text("#queue-facts")
            group.vhost.cli("bypass", JOBS, settings={"backend": "proxy", **harness.listing(JOBS)})
            page.wait_text("#queue-facts", "proxy (passing)")
            page.wait_text("#state", "Obstacle: bypass")
            page.wait_text("#warnings", "harbinger bypass QUEUE --off")
            equal(page.text("#warnings .command"), f"harbinger bypass --off -c /dev/null --vhost {group.vhost.name} {JOBS}")
            for column, wanted in (2, "bypassed"), (3, "6"), (5, "1"):  # a passed worker gets its prefetch anew
                page.wait_column("#queues", [wanted], column)


def it_shows_what_waits_what_is_overdue_and_how_many_slots_are_wanted():
    with Group() as group:
        daemon = group.daemon()
        _teach(group, daemon, {"thumbnail": 40, "invoice": 6000, "export": 90000})
        for number, kind in enumerate(("export", "thumbnail")):
            worker = group.worker(daemon, client_properties={"connection_name": f"<b>worker-{number}"})
            wait_for(daemon, "hold.state", "holding")
            group.publish(1, kind)
            worker.take()
        for kind, count in ("export", 6), ("invoice", 20), ("thumbnail", 300):
            group.publish(count, kind)
        with Page(daemon) as page:
            page.wait_column("#waiting", ["6", "20", "300"], 1)
            equal((page.column("#waiting"), page.column("#waiting", 3)),
                  (["p/export", "p/invoice", "p/thumbnail"], ["9 min", "2 min", "12 s"]))
            page.wait_text("#running-count", "2, 1 overdue")
            equal((page.column("#running", 1), page.column("#workers")),
                  (["<b>worker-1", "<b>worker-0"], ["<b>worker-0", "<b>worker-1"]))
            tiles = page.text("#tiles")
            assert "2 of 2 busy, 11 wanted" in tiles, tiles
            assert re.search(r"≥\s[56](\.\d+)? min\s+jobs run that are overdue", tiles), tiles
            equal((page.text("#health .good"), page.text("#state .good")), ("ready", "ordering"))
            page.check_looks("jobs")


def the_command_beside_a_warning_works_in_a_shell_whatever_the_queue_is_called():
    name = "-it's $(a) \"queue\""
    with Site() as site:
        daemon = site.start([{"name": site.home.declare(name)}])
        environment = {"PATH": str(harness.BUILD / "src/cli"), "HARBINGER_AMQP_URI": site.home.uri(),
                       "HARBINGER_BACKEND": "proxy"}
        subprocess.run(["harbinger", "bypass", "-c", site.folder / "harbinger.yaml", "--", name], env=environment, check=True,
                       stdout=subprocess.DEVNULL)
        with Page(daemon) as page:
            page.wait_text("#warnings", "bypassed the queue")
            page.check_looks("command")
            subprocess.run(["/bin/sh", "-c", page.text("#warnings .command")], env=environment, check=True,
                           stdout=subprocess.DEVNULL)
            harness.wait_until(lambda: page.text("#warnings") == "", what=lambda: page.text("#warnings"))


def a_comparison_has_one_unit_and_a_kind_no_missing_producer():
    pairs = {(120000, 118000): ["120 s", "118 s"], (8180, 60.3): ["8.18 s", "0.06 s"], (900, 0.5): ["900 ms", "0.5 ms"],
             (7200e3, 180e3): ["120 min", "3 min"], (600e3, 2): ["600 s", "0.002 s"], (40, None): ["40 ms", "–"]}
    bare, whole = ["mail", "a/b", "sale 50%"], ["-", "-/", "-/-", "-/job/s3", "-/%2541", "shop/mail"]
    with Group() as group, Page(group.daemon()) as page:
        def call(module, function, *arguments):
            return page.run(f"return import('{page.url}web/{module}').then(m => m.{function}(...arguments))", *arguments)
        for pair, wanted in pairs.items():
            equal([call("format.js", "durationBeside", *order) for order in (pair, pair[::-1])], wanted)
        equal([call("dom.js", "shownKind", name) for name in (*(f"-/{kind}" for kind in bare), *whole)], bare + whole)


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
            page.find("#queues a[href*='%3Cb%3E']").click()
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
        worker.until(lambda: group.ready(harness.PARKED) == 3, "three parked jobs")
        with Page(daemon) as page:
            page.wait_text("#parked-depth", "holds 3 jobs")
            equal((page.column("#parked"), page.column("#parked", 1)), (["max_retries"], ["3"]))
            assert "secret" not in page.driver.page_source + get(daemon, f"/overview?queue={JOBS}")[2]
            equal([group.channel.basic_get(harness.PARKED, auto_ack=True)[0].redelivered for _ in range(2)], [False] * 2)
            page.wait_text("#parked-depth", "holds 1 job.")


harness.main(globals())
