"""The web page over time: charts, polling, and a daemon that restarts."""
import json
import time

from browser import Page
from secured import TOKEN, get, harness, secure_settings

from group import JOBS, Group
from workers import free_address

equal, wait_until = harness.equal, harness.wait_until


def it_draws_the_waits_and_the_gain_of_jobs_that_ran():
    with Group() as group:
        daemon = group.daemon({"mode": "shadow"})
        worker = group.worker(daemon)

        def run_jobs():
            group.publish(5, "long")
            group.publish(40, "short")
            for number in range(45):
                _, tag, _ = worker.take()
                time.sleep(0.1 if number < 5 else 0.005)
                worker.channel.basic_ack(tag)
            points = json.loads(get(daemon, "/waits")[2])["points"]
            has_chart = len(points) > 1 and any(point["short"]["jobs"] for point in points)
            return has_chart and json.loads(get(daemon, "/gain?max_age_ms=0")[2])["queues"][0]["fifo"]
        wait_until(run_jobs, 120, "enough jobs for the gain and the chart")
        with Page(daemon) as page:
            page.wait_text("#gain-note", "FIFO column was measured")
            equal(page.column("#gain"), ["Mean latency", "Median latency", "p99 latency", "Longest wait"])
            assert "predicted:" in page.text("#queues"), page.text("#queues")
            assert page.text("#state").startswith("shadow "), page.text("#state")
            assert "Short" in page.text("#waits-chart") and "Waiting jobs" in page.text("#backlog-chart")
            assert "–" not in page.column("#kinds", 9) + page.column("#kinds", 11), page.text("#kinds")
            page.check_looks("shadow")


def it_shows_tenants_and_limited_kinds():
    with Group() as group:
        daemon = group.daemon({"fair.tenant": "[type]", "max_running.<b>export": 0})
        group.worker(daemon)
        wait_until(lambda: daemon.status()["hold"]["state"] == "holding", what="holding")
        group.publish(3, "<b>export")
        with Page(daemon) as page:
            page.wait_text("#limits", "paused")
            wait_until(lambda: page.column("#tenants", 2) == ["3"], what=lambda: page.text("#tenants"))
            equal((page.column("#tenants"), page.column("#limits")), (["<b>export"], ["<b>export"]))
            page.check_looks("fairness")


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
            equal(page.text("#trouble"), "")


harness.main(globals())
