"""`harbinger jobs`, /jobs, and the metrics by kind."""
import re

import pika

from backlog_estimate import JOBS, Group, counts, equal, harness, jobs, printed, teach, wait_counts, wait_for, wait_until


def _polling_channel(group, daemon, name):
    uri = group.vhost.uri(port=int(daemon.settings["proxy.listen"].split(":")[1]))
    return group.enter_context(harness.connect(uri, client_properties={"connection_name": name})).channel()


def it_lists_the_waiting_work_by_kind_and_says_when_it_is_done():
    with Group() as group:
        daemon = group.daemon()
        teach(group, daemon)
        worker = group.worker(daemon)
        wait_for(daemon, "hold.state", "holding")
        group.channel.basic_publish("", JOBS, "a secret body", pika.BasicProperties(type="long", app_id="p"))
        worker.take()
        group.publish(4, "long")
        group.publish(5, "short")
        wait_counts(daemon, {"p/long": (4, 1), "p/short": (5, 0)})
        now = jobs(daemon)
        left = 30000 - now["running"][0]["elapsed_ms"]
        equal([(kind["name"], kind["work_ms"], round(kind["done_in_ms"] - left)) for kind in now["kinds"]],
              [("p/long", 120000, 120000), ("p/short", 30000, 30000)])
        equal(now["kinds"][1]["inexact"]["done_in_ms"]["is"], "at_least", "long jobs get their turns in between")
        equal([now["ordered"], now["slots"], now["waiting_work_ms"], round(now["done_in_ms"] - left)], [True, 1, 150000, 150000])
        assert now["kinds"][0]["oldest_ms"] >= now["kinds"][1]["oldest_ms"] > 0, now
        text = printed(daemon)
        for line in (r"9 waiting, 1 running; 2 min of work, done in about [23] min",
                     r"Worker slots: 1 of 1 busy, 4 wanted\.",
                     r"p/short +5 .* 30\.0 s +>\S+ (s|min) +0", r"p/long +127\.0\.0\.1:\d+ .* 30\.0 s"):
            assert re.search(f"^{line}$", text, re.MULTILINE), f"{line} in {text}"
        assert "secret" not in text + printed(daemon, "--json")
        equal(daemon.metrics()['harbinger_kind_waiting_jobs{kind="p/short"}'], 5)


def a_job_far_over_its_estimate_is_marked_with_its_worker_whether_it_is_held_or_passed():
    for mode in "predictive", "shadow":
        with Group() as group:
            daemon = group.daemon({"mode": mode})
            teach(group, daemon, {"quick": 5, "slow": 3600000})
            for kind, name in ("slow", "patient"), ("quick", "stuck\x1b[2J"):
                channel = _polling_channel(group, daemon, name)
                group.publish(1, kind)
                wait_until(lambda: channel.basic_get(JOBS)[0], what="a job")
            wait_until(lambda: jobs(daemon)["running"][0]["overdue"], what=lambda: jobs(daemon))
            equal([(job["name"], job["worker"], job["overdue"]) for job in jobs(daemon)["running"]],
                  [("p/quick", "stuck\x1b[2J", True), ("p/slow", "patient", False)], mode)
            assert re.search(r"p/quick +stuck\\x1b\[2J .* overdue\n", printed(daemon)), printed(daemon)
            equal({client["name"] for client in daemon.status()["broker"]["proxy"]["clients"]}, {"patient", "stuck\x1b[2J"})


def jobs_without_a_worker_have_an_age_and_no_end():
    with Group() as group:
        daemon = group.daemon()
        teach(group, daemon)
        group.publish(3, "short")
        wait_counts(daemon, {"intake": 3})
        wait_until(lambda: (jobs(daemon)["elsewhere"][0]["oldest_ms"] or 0) > 1000, what=lambda: jobs(daemon))
        equal((jobs(daemon)["done_in_ms"], jobs(daemon)["slots"]), (None, 0))


@harness.idle_workers()
def metrics_have_the_waits_of_twenty_kinds_and_the_gain():
    with Group() as group:
        daemon = group.daemon(backend="sidecar")
        for number in range(30):
            group.publish(3 if number < 20 else 1, f'k"{number}')
        wait_until(lambda: len(counts(daemon)) == 30, what=lambda: jobs(daemon))
        wait_until(lambda: group.ready(harness.WORK) == 70, what="the work queue")
        for _ in range(70):
            headers = group.channel.basic_get(harness.WORK, auto_ack=True)[1].headers
            group.channel.basic_publish("harbinger.reports", "", f'{{"id": "{headers["x-harbinger-id"]}", "duration_ms": 1}}')
        wait_for(daemon, "predictor.learned", 70)
        wait_until(lambda: "harbinger_gain_forecast" in daemon.metrics(), what="the gain")
        metrics = daemon.metrics()
        equal({name for name in metrics if name.startswith("harbinger_kind_wait_p99_seconds")},
              {f'harbinger_kind_wait_p99_seconds{{kind="p/k\\"{number}"}}' for number in range(20)})
        assert metrics['harbinger_kind_wait_median_seconds{kind="p/k\\"0"}'] > 0, metrics
        assert min(metrics[f'harbinger_gain_mean_latency_seconds{{order="{order}"}}'] for order in ("fifo", "harbinger")) > 0
        equal(metrics["harbinger_gain_forecast"], 0)


harness.main(globals())
