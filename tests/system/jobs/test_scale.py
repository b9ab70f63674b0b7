"""harbinger_wanted_slots and /scale: running jobs + the waiting jobs' seconds / 60, in every state of a queue."""
import json

import pika

from backlog_estimate import JOBS, Group, equal, harness, jobs, meet, teach, wait_counts, wait_for, wait_slots, wait_until

from listed import Site, publish


def _busy_worker(group, daemon, kind="long", **options):
    worker = group.worker(daemon, **options)
    wait_for(daemon, "hold.state", "holding")
    group.publish(1, kind)
    worker.take()
    return worker


def it_follows_the_work_and_not_the_length():
    for arguments in None, {"x-queue-type": "quorum"}:
        with Group(arguments) as group:
            daemon = group.daemon({"intake.delivery_timeout": "6h"})  # a quorum queue is held only as far as that allows
            teach(group, daemon, {"short": 6000, "long": 30000, "huge": 600000})
            wait_slots(daemon, 0)
            _busy_worker(group, daemon)
            wait_slots(daemon, 1)
            group.publish(10, "short")
            wait_slots(daemon, 1 + 1)
            group.publish(10, "long")
            wait_slots(daemon, 1 + 1 + 5)
            group.publish(3, "huge")  # a job can use only one slot
            wait_slots(daemon, 1 + 1 + 5 + 3)


def without_workers_it_counts_mean_jobs_also_after_a_restart():
    with Group() as group:
        daemon = group.daemon({"snapshot.path": str(group.folder / "snapshot")})
        group.publish(1, "short")
        wait_slots(daemon, 1)  # no duration is known, and a first worker is needed
        teach(group, daemon)
        group.publish(99, "short")
        wait_slots(daemon, 100 * 18 / 60)
        equal(daemon.stop(), 0)
        daemon.start()
        wait_slots(daemon, 100 * 18 / 60)
        equal(group.ready(), 100, "jobs that stay in RabbitMQ")


def in_shadow_mode_a_prefetched_job_is_waiting():
    with Group() as group:
        daemon = group.daemon({"mode": "shadow"})
        teach(group, daemon)
        worker = group.worker(daemon, prefetch=5)
        group.publish(25, "long")
        worker.until(lambda: len(worker.in_hand) == 5, "the prefetch")
        wait_counts(daemon, {"p/long": (4, 1), "intake": 20})
        wait_slots(daemon, 1 + 4 * 30 / 60 + 20 * 18 / 60)
        equal(jobs(daemon)["ordered"], False)


def each_replica_answers_for_the_queue_and_counts_rabbitmq_once():
    with Group() as group:
        daemons = [group.daemon() for _ in range(3)]
        meet(*daemons)
        for one in daemons:
            wait_for(one, "reports.consuming", True)
        group.channel.basic_publish("harbinger.reports", "", json.dumps([{"key": "p/long", "duration_ms": 30000}] * 20))
        group.publish(40, "long")
        for one in daemons:
            wait_slots(one, 40 / 2)
        for one in daemons[:2]:
            group.worker(one).take()
        for one in daemons:
            wait_slots(one, 2 + 38 / 2)
        equal([jobs(one)["replicas"] for one in daemons], [3] * 3)


def jobs_beyond_the_window_count_whether_they_are_spilled_or_not():
    for spills in False, True:
        with Group() as group:
            daemon = group.daemon({"intake.window": 20, "spill.enabled": spills, "spill.window": 10})
            teach(group, daemon, {"long": 30000})
            _busy_worker(group, daemon)
            group.publish(200, "long")
            place = "spilled" if spills else "intake"
            wait_until(lambda: any(pile["place"] == place and pile["waiting"] > 30 for pile in jobs(daemon)["elsewhere"]),
                       what=lambda: jobs(daemon))
            wait_until(lambda: jobs(daemon)["waiting_jobs"] == 200 and 95 < (jobs(daemon)["wanted_slots"] or 0) < 107,
                       what=lambda: jobs(daemon))  # a spill queue knows its jobs' estimates, which are medians of a histogram


def paused_limited_and_scheduled_jobs_call_for_no_more_than_they_can_use():
    with Group() as group:
        daemon = group.daemon({"max_running.short": 0, "max_running.long": 3})
        teach(group, daemon)
        _busy_worker(group, daemon)
        group.publish(50, "short")
        group.publish(50, "long")
        later = pika.BasicProperties(headers={"task": "mail", "eta": "2099-01-01T00:00:00+00:00"})
        for _ in range(7):
            group.channel.basic_publish("", JOBS, "", later)
        wait_counts(daemon, {"p/short": (50, 0), "p/long": (50, 1)})
        wait_until(lambda: jobs(daemon)["scheduled_jobs"] == 7, what=lambda: jobs(daemon))
        wait_slots(daemon, 3)


@harness.idle_workers()
def the_work_queue_is_counted_by_rabbitmq():
    with Group() as group:
        daemon = group.daemon(backend="sidecar")
        teach(group, daemon)
        group.publish(10, "short")
        group.publish(10, "long")
        wait_counts(daemon, {"p/short": (10, None), "p/long": (10, None)})
        wait_slots(daemon, 1 + 1 + 5)  # a consumer that leaves jobs waiting counts as busy
        daemon.idle_worker.stop()  # or it could have prefetched the purged jobs
        wait_slots(daemon, 1 + 5)
        group.channel.queue_purge(harness.WORK)
        wait_slots(daemon, 0)


def jobs_that_stay_in_the_intake_for_lack_of_workers_count_too():
    with Group() as group:
        daemon = group.daemon(backend="sidecar")
        wait_for(daemon, "reports.consuming", True)
        group.publish(600)
        wait_slots(daemon, 600 / 60)
        equal((group.ready(), group.ready(harness.WORK)), (600, 0))


def it_sums_up_the_queues_or_answers_for_one():
    with Site() as site:
        daemon = site.start([{"name": site.home.declare(name)} for name in ("a", "b")])
        publish(site.home, "a", range(120))
        publish(site.home, "b", range(180))

        def slots():  # a job counts as one second while no duration is known
            return [json.loads(daemon.http(f"/scale{query}")[1]).get("wanted_slots") for query in ("", "?queue=a", "?queue=b")]
        wait_until(lambda: slots() == [5, 2, 3], what=slots)
        equal(daemon.http("/scale?queue=c")[0], 404)


def a_missing_queue_counts_as_empty_and_one_that_cannot_be_counted_gives_no_figure():
    with Site() as site:
        daemon = site.start([{"name": site.home.declare("a")}, {"name": "missing"}, {"name": "gone", "backend": "sidecar"}])
        wait_until(lambda: daemon.http("/scale")[0] == 200, what=lambda: daemon.http("/scale"))
        site.reload([{"name": site.home.declare("expiring", {"x-expires": 600000})}])
        wait_until(lambda: daemon.http("/readyz?queue=expiring")[0] == 200, what="the expiring queue")
        equal(daemon.http("/scale?queue=expiring")[0], 503)
    with Site() as site:
        equal(site.start([{"match": "*"}]).http("/scale")[0], 503)


def without_rabbitmq_there_is_no_figure():
    with harness.Daemon() as daemon:
        wait_slots(daemon, 0)
        harness.ctl("stop_app")
        try:
            wait_until(lambda: daemon.http("/scale")[0] == 503, what=lambda: daemon.http("/scale"))
            assert "harbinger_wanted_slots" not in daemon.metrics()
        finally:
            harness.ctl("start_app")
        wait_slots(daemon, 0)
    harness.delete_topology()


harness.main(globals())
