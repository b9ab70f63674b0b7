"""Harbinger's own queues exist only while they are needed."""
from listed import Site, harness, publish
from harness import equal, wait_until
from vhost import QUORUM

EXPIRING = {"broker.ttl": "1ms"}  # parks each job that has to wait


def _own(site):
    return sorted(name.rsplit(".", 1)[0] if ".inbox." in name else name
                  for name in site.home.queues() if name.startswith("harbinger.") and ".replicas." not in name)


def _park_one(site, name):
    """The worker has room for one of two jobs."""
    site.worker(name)
    site.wait_holding(name)
    publish(site.home, name, range(2))
    parked = f"harbinger.parked.{name}"
    wait_until(lambda: site.home.depth(parked) + site.status(name)["broker"]["in_flight"] == 2, what="parking")


def the_reports_queue_comes_with_a_worker_and_goes_with_the_intake():
    with Site() as site:
        site.start([{"name": site.home.declare("jobs")}])
        equal(_own(site), [])
        equal(site.home.cli("parked", "redrive", "all"), "redriven: 0\n")
        for _ in range(2):
            publish(site.home, site.home.declare("jobs"), range(3))
            worker = site.worker("jobs")
            site.wait_holding("jobs")
            reports = site.home.channel.queue_declare("harbinger.reports.jobs", passive=True).method
            equal(reports.consumer_count, 1, "consumers of the reports queue")
            wait_until(lambda: _own(site) == ["harbinger.reports.inbox", "harbinger.reports.jobs"], what=lambda: _own(site))
            wait_until(lambda: site.status("jobs")["ready"], what="the inbox's binding")
            site.home.channel.basic_publish("harbinger.reports", "", "{}", mandatory=True)
            worker.close()
            site.home.channel.queue_delete("jobs")
            wait_until(lambda: not _own(site), what="the end of the reports queue")


def the_parked_queue_comes_with_a_job_and_goes_only_if_it_is_empty():
    for arguments, kind in (None, "classic"), (QUORUM, "quorum"):
        with Site() as site:
            daemon = site.start([{"match": "jobs.*"}], EXPIRING)
            for name in "jobs.full", "jobs.empty":
                _park_one(site, site.home.declare(name, arguments))
                equal(site.home.queues()[f"harbinger.parked.{name}"][0], kind)
            site.home.channel.queue_delete("jobs.full")
            site.home.channel.queue_purge("harbinger.parked.jobs.empty")
            site.home.channel.queue_delete("jobs.empty")
            wait_until(lambda: _own(site) == ["harbinger.parked.jobs.full"], what=lambda: _own(site))
            assert site.home.depth("harbinger.parked.jobs.full") > 0
            assert "event=parking.failed" not in daemon.log() and "event=link.down" not in daemon.log(), daemon.log()


def spill_queues_go_with_a_deleted_queue():
    with Site() as site:
        site.start([{"match": "jobs"}], {"spill.enabled": "true"})
        site.worker(site.home.declare("jobs"))
        wait_until(lambda: set(_own(site)) >= set(harness.spill_queues("jobs")), what="the spill queues")
        site.wait_holding("jobs")
        site.home.channel.queue_delete("jobs")
        wait_until(lambda: not _own(site), what=lambda: _own(site))


def a_queue_that_an_entry_names_stays():
    with Site() as site:
        mine = site.home.declare("harbinger.mine")
        daemon = site.start([{"name": site.home.declare("jobs"), "parked": {"queue": mine}}])
        site.worker("jobs")
        site.wait_holding("jobs")
        site.home.channel.queue_delete("jobs")
        daemon.wait_log("queue 'harbinger.reports.jobs' was deleted")
        wait_until(lambda: "harbinger.reports.inbox" not in _own(site), what="RabbitMQ to delete the inbox")
        equal(_own(site), [mine])


def dead_letters_find_the_parked_queue():
    with Site() as site:
        to_parked = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "harbinger.parked.jobs"}
        site.start([{"name": site.home.declare("jobs", to_parked)}])
        equal(_own(site), ["harbinger.parked.jobs"])


harness.main(globals())
