"""The web page of a daemon with 200 queues."""
import signal

from browser import Page
from secured import harness

from listed import Site, publish

equal, wait_until = harness.equal, harness.wait_until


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
            page.check_looks("many")
            page.find("#queues-filter").send_keys("jobs.198")
            equal(page.column("#queues"), ["jobs.198"])
            page.find("#queues a").click()
            page.wait_text("#queue-name", "jobs.198")
            page.driver.refresh()
            page.wait_text("#queue-name", "jobs.198")


harness.main(globals())
