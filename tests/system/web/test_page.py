"""The web page in headless Chromium, on daemons with real queues and workers."""
import signal
import time

from browser import Page
from secured import TOKEN, get, harness, secure_settings

from group import JOBS, Group, wait_for
from listed import Site, publish
from workers import free_address

equal, wait_until = harness.equal, harness.wait_until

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


def it_shows_the_backlog_the_workers_and_sortable_kinds():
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
            equal(page.run("return [...new Set(performance.getEntriesByType('resource').map(e => new URL(e.name).origin + '/'))]"),
                  [page.url], "the servers that the page has asked")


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


def two_hundred_queues_can_be_filtered_and_warnings_name_their_fix():
    with Site() as site:
        names = [site.home.declare(f"jobs.{number}") for number in range(199)]
        daemon = site.start([{"name": name} for name in names + ["missing"]])
        wait_until(lambda: sum(one["ready"] for one in site.queues().values()) >= len(names), 180, "all queues")
        site.worker("jobs.150", "jobs.7")
        publish(site.home, "jobs.150", range(30))
        publish(site.home, "jobs.7", range(10))
        site.wait_for("jobs.150", received=30)
        (site.folder / "harbinger.yaml").write_text("nonsense: 1\n", encoding="ascii")
        daemon.signal(signal.SIGHUP)
        with Page(daemon) as page:
            page.wait_text("#warnings", "Fix: correct the configuration")
            page.wait_text("#warnings", "missing: the intake queue does not exist")
            page.wait_text("#warnings", "Fix: start the application")
            wait_until(lambda: page.column("#queues")[:2] == ["jobs.150", "jobs.7"], what="the largest backlogs first")
            equal(len(page.column("#queues")), 200)
            page.check_looks("many")
            page.find("#queues-filter").send_keys("jobs.198")
            equal(page.column("#queues"), ["jobs.198"])
            page.find("#queues a").click()
            page.wait_text("#queue-name", "jobs.198")
            page.driver.refresh()
            page.wait_text("#queue-name", "jobs.198")


def a_hidden_tab_does_not_poll():
    with Group() as group, Page(group.daemon()) as page:
        page.wait_text("#queues", JOBS)
        page.run("""window.seen = [];
                    const plain = fetch;
                    window.fetch = (path, options) => {
                      if (path.startsWith("overview")) seen.push(document.hidden ? "asked while hidden" : "asked");
                      return plain(path, options);
                    };
                    document.addEventListener("visibilitychange", () => seen.push(document.visibilityState));""")
        first = page.driver.current_window_handle
        page.driver.switch_to.new_window("tab")
        time.sleep(5)  # two periods; a slow machine can only hide a fault here, not invent one
        page.driver.close()
        page.driver.switch_to.window(first)
        wait_until(lambda: page.run("return seen.includes('hidden') && seen.at(-1) === 'asked'"),
                   what=lambda: f"polling after the tab was hidden: {page.run('return seen')}")
        assert "asked while hidden" not in page.run("return seen")


def it_asks_for_the_token_and_survives_a_restart():
    with Group() as group:
        daemon = group.daemon({**secure_settings(group.folder), "http.listen": free_address()})
        with Page(daemon, expected=["401", "net::ERR_", "Failed to fetch"]) as page:
            page.wait_text("#login", "needs a token")
            equal((page.text("#main"), page.text("#refused")), ("", ""))
            page.find("#token").send_keys("wrong\n")
            page.wait_text("#refused", "refused this token")
            page.check_looks("token")
            page.find("#token").send_keys(TOKEN + "\n")
            page.wait_text("#queues", JOBS)
            assert TOKEN not in page.driver.current_url
            equal(daemon.stop(), 0)
            page.wait_text("#trouble", "does not answer")
            daemon.start()
            page.wait_text("#health", "ready")
            assert "does not answer" not in page.text("#trouble")


harness.main(globals())
