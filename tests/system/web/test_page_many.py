"""The web page and the commands of a daemon with several queues."""
import json
import re
import signal
import subprocess
import time
from typing import Any

from browser import Page
from secured import harness, url_of

from listed import Site, publish

equal, wait_until = harness.equal, harness.wait_until

QUEUES = [f"company.production.europe-west.background-jobs.{name}" for name in ("mail", "media", "reports")]
TASKS = "shop.billing.subscriptions.tasks."
LONG = [f"{TASKS * 5}{name}" for name in ("renew", "cancel")]
# The page's clock then moves only when a test sets `later`.
FREEZE = "const start = performance.now(); window.later = 0; performance.now = () => start + later"


def _cli(daemon: Any, *command: str, code: int = 0) -> str:
    done = subprocess.run([harness.BUILD / "src/cli/harbinger", *command, "--http", url_of(daemon)], text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    equal(done.returncode, code, done.stdout)
    return done.stdout


def _start_three(site: Site) -> Any:
    """Returns the one worker of all three queues."""
    site.start([{"name": site.home.declare(name)} for name in QUEUES])
    worker = site.worker(*QUEUES, shared=True)
    for name in QUEUES:
        site.wait_holding(name)
    return worker


def _choose(page: Page, name: str) -> None:
    page.find(f"#queues a[href$='{name}']").click()
    page.wait_text("#queue-name", name)


def _changes_of_ping(site: Site) -> dict[str, list[float]]:
    """In per cent, for each queue; a range has two ends. The daemon rests between replays, so a later one may have more jobs."""
    def latest() -> Any:
        answers = json.loads(site.daemon.http("/gain?max_age_ms=0")[1])["queues"]
        return all(not one["pending"] and one["unfinished"] == 0 for one in answers) and answers
    return {one["queue"]: [100 * kind["luck"][end] for end in ("least", "most")] if kind["luck"]
            else [100 * (kind["harbinger"]["mean_ms"] / kind["fifo"]["mean_ms"] - 1)]
            for one in wait_until(latest, what="the replays") for kind in one["kinds"]
            if (kind["queue"], kind["name"]) == (one["queue"], "-/ping")}


def each_queue_has_its_own_gain_of_a_common_kind() -> None:
    def play() -> bool:
        """Only in the first queue does `ping` arrive behind long jobs."""
        publish(site.home, QUEUES[0], ["0.05"] * 6, type="export")
        for name in QUEUES:
            publish(site.home, name, ["0.005"] * 10, type="ping")
        for _ in range(36):
            job = worker.take()
            time.sleep(float(job[2]))
            worker.finish(job)
        changes = [ends[0] for ends in _changes_of_ping(site).values()]
        return len(changes) == 3 and max(changes) - min(changes) > 10

    def shows_own_gain() -> bool:
        page.run("later += 11000")
        page.refresh()
        shown, = page.wait_row("#kinds", "ping", "vs FIFO")
        ends, wanted = [int(end.rstrip(" %").replace("−", "-")) for end in shown.split(" to ")], _changes_of_ping(site)[name]
        return len(ends) == len(wanted) and all(abs(end - other) <= 0.5 for end, other in zip(ends, wanted))

    with Site() as site:
        worker = _start_three(site)
        with Page(site.daemon) as page:
            page.wait_text("#verdict", "has 0")
            page.run(FREEZE)
            wait_until(play, 120, "a gain that differs between the queues")
            page.run("later = 11000")
            page.refresh()
            for name in QUEUES:
                page.wait_row("#queues", name, "vs FIFO")
            for name in QUEUES:
                _choose(page, name)
                wait_until(shows_own_gain, what=lambda: f"{_changes_of_ping(site)} for {name}: {page.text('#kinds')}")
            page.check_looks("three-queues")


def long_names_can_be_told_apart_and_typed() -> None:
    kinds = [TASKS + "renew", TASKS + "cancel", "reports/monthly", "sale 50%", "billing.tick"]
    with Site() as site:
        _start_three(site)
        for kind in kinds + LONG:
            publish(site.home, QUEUES[1], range(2), type=kind)
        site.wait_for(QUEUES[1], received=14)
        with Page(site.daemon) as page:
            shown = wait_until(lambda: len(page.column("#kinds")) == 7 and page.column("#kinds"), what="all kinds")
            shortened = sorted(set(shown) - set(kinds))
            equal({re.sub(r"^shop\.billing\..*\.\.\..*tasks\.|~\w{8}$", "", name) for name in shortened}, {"cancel", "renew"})
            for width in 375, 1280:
                page.resize(width)
                equal(page.run("return [...document.querySelectorAll('.name')].filter(e => e.scrollWidth > e.clientWidth)"
                               ".map(e => e.textContent)"), [], "names that are cut")
            page.check_looks("long-names")
            page.find("#kinds-filter").send_keys("tick ")
            equal(page.column("#kinds"), ["billing.tick"])
        said = _cli(site.daemon, "status") + _cli(site.daemon, "jobs", "--queue", QUEUES[1])
        for end in ".mail ", ".media ", ".reports ", ".renew ", ".cancel ", "\nreports/monthly ", "\nsale 50% ":
            assert end in said, (end, said)
        for kind in *kinds, *shortened:
            assert f"\n{kind}: " in _cli(site.daemon, "why", kind), kind
        for typed in "tick", "biling.tick":
            equal(_cli(site.daemon, "why", typed, code=4),
                  f"harbinger: none of the 3 queues has seen '{typed}'; did you mean:\n  billing.tick\n")


def the_focus_stays_with_its_queue_and_an_address_means_what_it_says() -> None:
    with Site() as site:
        _start_three(site)
        with Page(site.daemon, expected=["404"]) as page:
            page.wait_column("#queues", QUEUES)
            page.find("#queues th:nth-child(9) button").send_keys("")
            page.press("\t" * 3)
            equal(page.focused(), QUEUES[1])
            publish(site.home, QUEUES[2], range(9))
            page.wait_column("#queues", [QUEUES[2], *QUEUES[:2]])
            equal(page.focused(), QUEUES[1])
            page.press("\n")
            page.wait_text("#queue-name", QUEUES[1])

            page.find("#pause").click()
            assert re.fullmatch(r"figures from \d+:\d\d:\d\d.*", page.text("#health .muted")), page.text("#health")
            equal(page.find("#state .pill").value_of_css_property("color"), page.find("#daemon").value_of_css_property("color"))
            page.check_looks("paused")
            page.run("location.hash = 'queue=<b>typo'")
            page.wait_text("#trouble", "This daemon has no queue '<b>typo'.")
            assert page.text("#detail") == "" and "figures from" in page.text("#health")
            page.check_looks("unknown-queue")
            page.run(f"location.hash = 'queue={QUEUES[0]}'")
            page.wait_text("#queue-name", QUEUES[0])
            page.find("#pause").click()
            page.wait_text("#health", "ready")
            equal(page.text("#trouble"), "")


def two_hundred_queues_can_be_filtered_and_warnings_name_their_fix():
    with Site() as site:
        names = [site.home.declare(f"jobs.{number}") for number in range(199)]
        daemon = site.start([{"name": name} for name in names + ["missing"]])
        wait_until(lambda: sum(one["ready"] for one in site.queues().values()) >= len(names), 180, "all queues")
        site.worker("jobs.150", "jobs.7")
        site.wait_holding("jobs.150")  # until then, RabbitMQ would deliver to the worker itself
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
            listed = [(one["queue"], one["problem"]) for one in daemon.status()["problems"]]
            assert {(None, "reload_refused"), ("missing", "not_ready")} <= set(listed), listed
            equal([one["problem"] for one in site.status("jobs.0")["problems"]], ["reload_refused"])
            page.check_looks("many")
            page.find("#queues-filter").send_keys("jobs.198")
            equal(page.column("#queues"), ["jobs.198"])
            page.find("#queues a").click()
            page.wait_text("#queue-name", "jobs.198")
            page.driver.refresh()
            page.wait_text("#queue-name", "jobs.198")


harness.main(globals())
