"""A sidecar with many queues hears each report and event once, shares its connections, and leaves nothing that fills up."""
import json
import re
import time

import pika

from listed import Site, harness, publish
from harness import equal, wait_until
from scripted import Worker

SIDECAR = {"backend": "sidecar", "proxy.listen": ""}
REPORTS = "harbinger.reports"


def _start(site, names, settings=None, **options):
    daemon = site.start([{"name": site.home.declare(name)} for name in names], SIDECAR | (settings or {}), **options)
    for name in names:
        site.wait_for(name, ready=True)
    return daemon


def _bound(site, exchange=REPORTS):
    """The queues that get a message of this exchange. A name's random part is left out."""
    said = harness.evaluate(
        'lists:flatten(lists:join(" ", lists:usort([binary_to_list(element(4, element(4, B))) || B <- '
        f'rabbit_binding:list_for_source(rabbit_misc:r(<<"{site.home.name}">>, exchange, <<"{exchange}">>))]))).')
    return [re.sub(r"\.[0-9a-f]{16}$", "", name) for name in said.strip('"[]').split()]


def _wait_bound(site, *wanted, exchange=REPORTS):
    wait_until(lambda: _bound(site, exchange) == list(wanted), what=lambda: f"{wanted}, not {_bound(site, exchange)}")


def _n_connections(site):
    return int(harness.evaluate(
        "length([C || C <- rabbit_networking:connections(), [{vhost, V}] <- [catch rabbit_reader:info(C, [vhost])], "
        f'V =:= <<"{site.home.name}">>]).'))


def _report(site, queue, **fields):
    report = {"queue": queue, "key": "-/kind", "duration_ms": 5, **fields}
    site.home.channel.basic_publish(REPORTS, "", json.dumps(report))


def _status(site, name, queues, **fields):
    status = {"name": name, "queues": [{"queue": queue, "slots": 3, "busy": 0} for queue in queues], **fields}
    site.home.channel.basic_publish(
        REPORTS, "", "[]", pika.BasicProperties(expiration="1000", headers={"x-harbinger-worker": json.dumps(status)}))


def _wait_learned(site, queue, count):
    wait_until(lambda: site.status(queue)["reports"]["learned"] == count, what=lambda: site.status(queue)["reports"])


def _workers(site, queue):
    """The daemon's list is null while no worker tells what it runs."""
    return sorted(worker["name"] for worker in json.loads(site.ask("/jobs", queue)[1])["queues"][0]["workers"] or [])


def _let_run(daemon, seconds):
    """Unlike a sleep, it ends only when the daemon has got to the timers that are due by then."""
    until = daemon.status()["uptime_s"] + seconds
    wait_until(lambda: daemon.status()["uptime_s"] > until, what="the daemon's clock")
    daemon.http("/livez")  # the previous answer may have come before the timers of its turn


def _consume(site, *queues):
    """The consumer stays until its connection is closed."""
    connection = site.enter_context(harness.connect(site.home.uri()))
    channel = connection.channel()
    for queue in queues:
        channel.basic_consume(queue, lambda *_: None)
    return channel


def forty_queues_have_one_queue_for_reports_and_two_connections():
    names = [f"jobs{number}" for number in range(40)]
    with Site() as site:
        before = _n_connections(site)
        _start(site, names)
        _wait_bound(site, f"{REPORTS}.inbox")
        equal(_n_connections(site) - before, 2, "the daemon's connections")
        _report(site, "jobs7")
        _report(site, "jobs8")
        _wait_learned(site, "jobs8", 1)
        equal([[site.status(name)["reports"][field] for field in ("messages", "learned", "other_queue")] for name in names[6:8]],
              [[0, 0, 2], [1, 1, 1]], "the counts of reports")


def further_connections_are_opened_if_rabbitmq_allows_few_channels():
    names = [f"jobs{number}" for number in range(20)]
    old = harness.evaluate("element(2, application:get_env(rabbit, channel_max)).").strip()
    with Site() as site:
        harness.evaluate("application:set_env(rabbit, channel_max, 64).")
        site.callback(harness.evaluate, f"application:set_env(rabbit, channel_max, {old}).")
        before = _n_connections(site)
        daemon = _start(site, names)
        equal(_n_connections(site) - before, 6, "the daemon's connections")
        for name in names:
            publish(site.home, name, ["job"])
        for name in names:
            equal(site.home.consume_one(f"harbinger.work.{name}"), b"job")
        _wait_bound(site, f"{REPORTS}.inbox")
        assert "no channel number left" not in daemon.log()


def an_upgrade_reads_the_waiting_reports_and_unbinds_their_queue():
    with Site() as site:
        old = site.home.declare(f"{REPORTS}.jobs", {"x-max-length": 100000, "x-message-ttl": 600000, "x-overflow": "drop-head"})
        site.home.channel.exchange_declare(REPORTS, "fanout", durable=True)
        site.home.channel.queue_bind(old, REPORTS, "")
        for _ in range(3):
            _report(site, "jobs")
        site.home.wait_depth(old, 3)
        _start(site, ["jobs"])
        _wait_learned(site, "jobs", 3)
        _wait_bound(site, f"{REPORTS}.inbox")
        site.home.channel.queue_bind(old, REPORTS, "")  # as a replica of an earlier release does when it reconnects
        _report(site, "elsewhere")
        _wait_bound(site, f"{REPORTS}.inbox")


def nothing_is_kept_or_dead_lettered_while_the_daemon_is_down():
    with Site() as site:
        site.home.channel.exchange_declare("dlx", "fanout")
        site.home.channel.queue_bind(site.home.declare("dead"), "dlx")
        site.home.policy("(?!dead$).*", {"dead-letter-exchange": "dlx"})
        daemon = _start(site, ["mail", "media"])
        _wait_bound(site, f"{REPORTS}.inbox")
        daemon.kill()
        _wait_bound(site)
        _status(site, "worker", ["mail"])
        _report(site, "mail")
        time.sleep(2)  # the status has expired by now
        equal([site.home.depth(queue) for queue in ("dead", f"{REPORTS}.mail", f"{REPORTS}.media")], [0, 0, 0], "messages")
        daemon.start()


def a_reports_queue_that_is_named_keeps_reports_while_the_daemon_is_down():
    with Site() as site:
        daemon = site.start([{"name": site.home.declare("jobs"), "reports": {"queue": "mine"}},
                             {"name": site.home.declare("other")}], SIDECAR)
        _wait_bound(site, f"{REPORTS}.inbox", "mine")
        equal(daemon.stop(), 0, "the exit code")
        _wait_bound(site, "mine")  # RabbitMQ nacks a message for an inbox that it is still deleting
        _report(site, "jobs")
        site.home.wait_depth("mine", 1)
        daemon.start()
        _wait_learned(site, "jobs", 1)


def a_user_who_may_not_create_the_inbox_reads_each_queues_own():
    with Site() as site:
        names = r"^(?!harbinger\.reports\.inbox)"
        daemon = _start(site, ["mail", "media"], uri=site.home.uri(site.home.user(names, ".*", ".*")))
        daemon.wait_log("reports.no_inbox")
        _report(site, "media")
        _wait_learned(site, "media", 1)
        equal(_bound(site), [f"{REPORTS}.mail", f"{REPORTS}.media"], "the bound queues")
        assert "level=warning" not in daemon.log(), daemon.log()


def two_applications_in_one_vhost_each_get_their_reports():
    with Site() as site, Site() as other:
        other.home = site.home
        _start(site, ["mail"])
        _start(other, ["orders"])
        _wait_bound(site, f"{REPORTS}.inbox", f"{REPORTS}.inbox")
        for _ in range(10):
            _report(site, "mail")
            _report(site, "orders")
        _wait_learned(site, "mail", 10)
        _wait_learned(other, "orders", 10)


def replicas_each_learn_a_report_once_and_only_its_forwarder_counts_it():
    def n_samples(one):
        return one.status("jobs")["predictor"]["learned"]

    def n_messages(one):
        return one.status("jobs")["replicas"]["messages"]["received"]

    with Site() as site, Site() as other:
        other.home = site.home
        both = site, other
        for one in both:
            _start(one, ["jobs"])
        _wait_bound(site, f"{REPORTS}.inbox", f"{REPORTS}.inbox")
        for one in both:
            wait_until(lambda one=one: one.status("jobs")["replicas"]["peers"] == 1, what="the peer")
        site.idle_workers("jobs")
        publish(site.home, "jobs", range(10), type="kind")
        site.home.wait_depth("harbinger.work.jobs", 10)
        for one in both:  # once a second, a replica looks at its peers and tells them how it hears the reports
            _let_run(one.daemon, 1)
        for one, before in [(one, n_messages(one)) for one in both]:
            wait_until(lambda one=one, before=before: n_messages(one) > before, what="the peer's next message")
        for _ in range(10):
            _, properties, _ = site.home.channel.basic_get("harbinger.work.jobs", auto_ack=True)
            report = {"id": properties.headers["x-harbinger-id"], "duration_ms": 5}
            site.home.channel.basic_publish(REPORTS, "", json.dumps(report))
        wait_until(lambda: [n_samples(one) for one in both] == [10, 10], what="the samples")
        equal(sum(one.status("jobs")["reports"]["learned"] for one in both), 10, "the reports that are counted")
        equal([one.status("jobs")["replicas"]["samples"]["sent"] for one in both], [0, 0], "the samples that were passed on")


def a_worker_that_rests_is_listed_until_its_consumer_ends():
    with Site() as site:
        _start(site, ["mail", "media"])
        _wait_bound(site, f"{REPORTS}.inbox")
        channel = _consume(site, "harbinger.work.mail", "harbinger.work.media")
        _status(site, "worker", ["mail", "media"], rests=True)
        wait_until(lambda: _workers(site, "mail") == _workers(site, "media") == ["worker"], what="the worker")
        _status(site, "worker", ["mail"], rests=True)
        wait_until(lambda: _workers(site, "media") == [], what="that it has left one queue")
        equal(_workers(site, "mail"), ["worker"], "the other queue's workers")
        channel.close()
        wait_until(lambda: _workers(site, "mail") == [], what="the worker's end")


def the_events_of_all_queues_come_through_one_queue():
    with Site() as site:
        site.home.channel.exchange_declare("celeryev", "topic", durable=True)
        names = ["mail", "media", "orders"]
        _start(site, names)
        site.idle_workers(*names)
        for name in names:
            publish(site.home, name, ["[]"], correlation_id=f"task-of-{name}", headers={"task": "shop.job"})
            wait_until(lambda name=name: site.status(name)["celery"]["events"]["consuming"], what="the events")
        equal(_bound(site, "celeryev"), ["harbinger.events"], "the queues for events")
        events = [{"hostname": "w@h", "pid": 7, "type": "task-succeeded", "uuid": f"task-of-{name}", "runtime": 0.5}
                  for name in ("orders", "mail", "unknown")]
        site.home.channel.basic_publish("celeryev", "task.multi", json.dumps(events))
        _wait_learned(site, "mail", 1)
        equal([[site.status(name)["celery"]["events"][field] for field in ("messages", "runtimes")] for name in names],
              [[1, 1], [0, 0], [1, 1]], "the counts of events")


def a_rollback_while_a_queue_rests_strands_no_job():
    names = [f"jobs{number}" for number in range(100)]
    with Site() as site:
        daemon = _start(site, names)
        new = _consume(site, "harbinger.work.jobs0")
        # Each change of the consumers puts the rest off, so the worker's subscription to the intake is to be the last one.
        wait_until(lambda: sum(harness.prefetches("jobs0", "^harbinger[.]", site.home.name))
                   == site.status("jobs0")["intake"]["prefetch"] > 1, what="the daemon's prefetch for a worker")
        new.basic_consume("jobs0", lambda *_: None)
        wait_until(lambda: site.status("jobs0")["work"]["intake_workers"] == 1, what="the worker's count")
        _let_run(daemon, 6)  # the queue rests from the first tick after 5 s, and is then counted every 10 s
        new.close()
        old = site.enter_context(harness.connect(site.home.uri())).channel()
        jobs = old.consume("jobs0", auto_ack=True, inactivity_timeout=0.05)
        next(jobs)
        publish(site.home, "jobs0", ["job"])
        wait_until(lambda: next(jobs)[2] == b"job", what="the job")
        equal(site.status("jobs0")["work"]["published"], 0, "forwarded jobs")


def gain_doubts_the_jobs_that_ran_while_their_worker_took_those_of_another_queue_from_the_intake():
    def gain():
        _status(site, "worker", ["a", "b"])
        return json.loads(site.daemon.http("/gain?queue=a&max_age_ms=0")[1])["queues"][0]

    with Site() as site:
        _start(site, ["a", "b"])
        _consume(site, "b")
        worker = site.enter_context(Worker(harness.connect(site.home.uri()).channel(), ["harbinger.work.a"]))
        wait_until(lambda: [site.status(name)["work"]["obstacle"] for name in "ab"] == ["", "intake_workers"],
                   what="that only one queue is forwarded")
        _let_run(site.daemon, 1)
        publish(site.home, "a", range(40), type="job")
        for _ in range(40):
            job = worker.take()
            worker.connection.sleep(0.05)
            worker.channel.basic_ack(job.tag)
            report = {"id": job.properties.headers["x-harbinger-id"], "duration_ms": 50}
            site.home.channel.basic_publish(REPORTS, "", json.dumps(report))
        _wait_learned(site, "a", 40)
        _consume(site, "harbinger.work.b")
        wait_until(lambda: "could not follow them" in gain()["verdict"], what=gain)


harness.main(globals())
