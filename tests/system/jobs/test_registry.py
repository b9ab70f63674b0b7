"""The sidecar lists the workers that tell of themselves, and their running jobs."""
import json
import re
import subprocess
import time

import pika
from backlog_estimate import JOBS, Group, counts, equal, harness, jobs, meet, printed, teach, wait_for, wait_slots, wait_until

from proxy import Proxy

WORK = harness.WORK


def _workers(daemon):
    return [(row["name"], row["slots"], row["running"]) for row in jobs(daemon)["workers"] or []]


def _waiting(daemon):
    now = jobs(daemon)
    return [row["waiting"] for row in now["kinds"] + now["elsewhere"]]


def _done_in(daemon):
    return {kind["name"]: kind["done_in_ms"] for kind in jobs(daemon)["kinds"]}


def _marks(row):
    return {member: (mark["is"], mark["reason"]) for member, mark in row["inexact"].items()}


def _consume(group, prefetch, queue=WORK):
    """Returns a function that gives the ids of the jobs that the new consumer has got."""
    connection, ids = group.enter_context(harness.connect(group.vhost.uri())), []
    channel = connection.channel()
    channel.basic_qos(prefetch_count=prefetch)
    channel.basic_consume(queue, lambda _, __, properties, ___: ids.append(properties.headers.get("x-harbinger-id")))
    return lambda: connection.process_data_events(0) or ids


def _tell(group, name, queues, expiration="60000", body="[]"):
    headers = {"x-harbinger-worker": json.dumps({"name": name, "queues": queues})}
    group.channel.basic_publish("harbinger.reports", "", body, pika.BasicProperties(headers=headers, expiration=expiration))


def a_status_gives_the_slots_the_running_jobs_and_the_verdict():
    with Group() as group:
        daemon = group.daemon(backend="sidecar")
        teach(group, daemon)
        group.publish(12, "short")
        wait_until(lambda: jobs(daemon)["waiting_jobs"] == sum(_waiting(daemon)) == 12, what=lambda: jobs(daemon))
        taken = _consume(group, 4)
        wait_until(lambda: len(taken()) == 4 and counts(daemon) == {"p/short": (8, None)}, what=lambda: jobs(daemon))
        equal(jobs(daemon)["running"], None)

        running = [{"id": taken()[0], "running_ms": 600_000, "message_id": "order 7"}]
        entries = [{"queue": JOBS, "slots": 4, "busy": 4, "running": running}, {"queue": "other", "slots": 9, "busy": 9}]
        wait_until(lambda: _tell(group, "<b>", entries) or jobs(daemon)["problem"] == "hung", what=lambda: jobs(daemon))
        now = jobs(daemon)
        equal([(job["name"], job["worker"], job["id"], job["overdue"]) for job in now["running"]],
              [("p/short", "<b>", "order 7", True)])
        equal((now["slots"], now["running_jobs"], now["unlisted_consumers"], round(now["done_in_ms"], -3)), (4, 4, 0, 12000))
        equal((_workers(daemon), daemon.metrics()["harbinger_overdue_jobs"]), ([("<b>", 4, 4)], 1))
        equal(now["workers"][0]["prefetch"], None)
        wait_slots(daemon, 4 + 8 / 10)

        _consume(group, 1)  # a worker that tells nothing
        wait_until(lambda: _tell(group, "<b>", entries)
                   or [jobs(daemon)[name] for name in ("slots", "running_jobs", "unlisted_consumers")] == [5, 5, 1],
                   what=lambda: jobs(daemon))


def short_workers_are_marked_and_why_says_which_kinds_go_to_them():
    def tell(**role):
        _tell(group, "any", [{"queue": JOBS, "slots": 3}])
        _tell(group, "quick", [{"queue": JOBS, "slots": 1, "only": "short", **role}])
        return [(row["name"], row["only"], row["is_short"]) for row in jobs(daemon)["workers"] or []]

    def cli(*words):
        address = re.findall(r"event=http.up address=(\S+)", daemon.log())[-1]
        return subprocess.check_output([harness.BUILD / "src/cli/harbinger", *words, "--http", address], text=True)

    with Group() as group:
        daemon = group.daemon({"mode": "shadow"}, backend="sidecar")
        teach(group, daemon, {"mail": 200, "export": 60_000})
        assert "\nshort " not in cli("why", "p/mail")
        _consume(group, 1)
        for kind in "mail", "export":
            group.publish(20, kind)
        wait_for(daemon, "work.confirmed", 40)
        wait_until(lambda: tell() == [("any", None, False), ("quick", "short", False)], what=tell)
        assert re.search(r"^any .*\nquick .*\n  a short worker, which runs all jobs for now$", cli("jobs"), re.M), cli("jobs")
        for kind, words in ("mail", "yes, below "), ("export", "no: only jobs "), ("new", "no: only a job "):
            wait_until(lambda: tell() and f"\nshort       {words}" in cli("why", f"p/{kind}"),
                       what=lambda: cli("why", f"p/{kind}"))
        wait_until(lambda: tell(is_short=True)[1] == ("quick", "short", True), what=tell)
        assert "\n  a short worker\n" in cli("jobs"), cli("jobs")


def a_prefetch_that_holds_the_backlog_is_named_until_it_is_lowered():
    seconds = {"long": 1.2, "short": 0.02}

    def tell(prefetch):
        _tell(group, "w", [{"queue": JOBS, "slots": 1, "prefetch": prefetch}])

    def problems():
        return [one["problem"] for one in daemon.status()["problems"]]

    def warnings():
        said = json.loads(group.vhost.cli("check", "--json", settings={"backend": "sidecar"}, code=None))
        return [one["fix"] for one in said["warnings"] if "large prefetch" in one["what"]]

    def says(words):
        [gain] = json.loads(daemon.http("/gain?max_age_ms=0")[1])["queues"]
        return gain["jobs"] == 24 and words in gain["verdict"]
    with Group() as group:
        daemon = group.daemon({"mode": "shadow"}, "sidecar")
        teach(group, daemon, {kind: 1000 * s for kind, s in seconds.items()})
        channel = group.enter_context(harness.connect(group.vhost.uri())).channel()
        channel.basic_qos(prefetch_count=24)
        deliveries = channel.consume(WORK, inactivity_timeout=20)
        wait_until(lambda: tell(24) or [row["prefetch"] for row in jobs(daemon)["workers"] or []] == [24])
        assert re.search(r"^w +1 +- +24$", printed(daemon), re.M), printed(daemon)
        equal((problems(), warnings()), ([], []), "before a job has waited")

        for kind in [*seconds] * 12:
            group.publish(1, kind)
        for _ in range(24):
            method, properties, _ = next(deliveries)
            time.sleep(seconds[properties.type])
            report = {"id": properties.headers["x-harbinger-id"], "duration_ms": 1000 * seconds[properties.type]}
            group.channel.basic_publish("harbinger.reports", "", json.dumps(report))
            channel.basic_ack(method.delivery_tag)
            tell(24)
        wait_until(lambda: tell(24) or problems() == ["large_prefetch"] and says("the workers' prefetch"),
                   what=lambda: (problems(), daemon.http("/gain")))
        daemon.wait_log("event=useless.large_prefetch")
        equal(daemon.metrics()["harbinger_useless_large_prefetch"], 1)
        [fix] = warnings()
        assert fix.startswith("set HARBINGER_WORKER_PREFETCH") and fix.endswith("idempotent)"), fix

        wait_until(lambda: tell(1) or problems() == [] and says("would cut"), what=lambda: (problems(), daemon.http("/gain")))
        equal(warnings(), [])


def short_jobs_are_done_first_only_with_strict_priorities():
    for work_type, is_strict in ("classic", True), ("quorum", harness.rabbitmq_version() >= (4, 3)):
        with Group() as group:
            daemon = group.daemon({"work.type": work_type}, backend="sidecar")
            teach(group, daemon)
            _consume(group, 1)
            group.publish(4, "long")
            group.publish(4, "short")
            wait_until(lambda: len(done_in := _done_in(daemon)) == 2 and all(done_in.values()), what=lambda: jobs(daemon))
            done_in = _done_in(daemon)
            equal(done_in["p/short"] < done_in["p/long"], is_strict, f"{work_type}: {done_in}")


def a_job_keeps_the_age_that_it_has_got_without_workers():
    with Group() as group:
        daemon = group.daemon(backend="sidecar")
        teach(group, daemon)
        wait_for(daemon, "backlog", 0)
        counted_at = daemon.status()["uptime_s"]
        wait_for(daemon, "uptime_s", lambda uptime: uptime > counted_at + 2)  # two ticks have seen the queue empty
        group.publish(12, "short")
        wait_until(lambda: (jobs(daemon)["oldest_ms"] or 0) > 2000, what=lambda: jobs(daemon))
        equal(_marks(jobs(daemon))["done_in_ms"], ("unknown", "no_workers"))
        _consume(group, 1)
        wait_until(lambda: counts(daemon) == {"p/short": (11, None)}, what=lambda: jobs(daemon))
        now = jobs(daemon)
        assert now["kinds"][0]["oldest_ms"] == now["oldest_ms"] > 2000 and "oldest_ms" not in _marks(now), now
        assert daemon.metrics()["harbinger_oldest_wait_seconds"] > 2


def after_a_restart_the_age_and_the_finish_are_lower_bounds():
    with Group() as group:
        daemon = group.daemon({"snapshot.path": str(group.folder / "snapshot")}, backend="sidecar")
        teach(group, daemon)
        _consume(group, 1)
        group.publish(12, "long")
        wait_until(lambda: counts(daemon) == {"p/long": (11, None)}, what=lambda: jobs(daemon))
        equal(daemon.stop(), 0)
        daemon.start()
        wait_until(lambda: counts(daemon) == {"work_queue": 11} and jobs(daemon)["oldest_ms"], what=lambda: jobs(daemon))
        of_jobs = dict.fromkeys(["oldest_ms", "waiting_work_ms", "done_in_ms"], ("at_least", "unseen_jobs"))
        of_jobs["failed_kinds"] = "at_least", "other_failures"
        of_silent_worker = dict.fromkeys(["running_jobs", "slots", "busy_slots"], ("at_least", "guessed_slots"))
        # It may hold more jobs of the earlier process.
        of_silent_worker |= dict.fromkeys(["waiting_jobs", "kinds"], ("at_least", "inside_workers"))
        wait_until(lambda: _marks(jobs(daemon)) == of_jobs | of_silent_worker, what=lambda: jobs(daemon))
        wait_until(lambda: _tell(group, "w", [{"queue": JOBS, "slots": 1, "prefetch": 1, "busy": 1}])
                   or _marks(jobs(daemon)) == of_jobs, what=lambda: jobs(daemon))
        assert jobs(daemon)["done_in_ms"] <= 11 * 30000, jobs(daemon)
        equal(daemon.metrics()['harbinger_inexact{metric="harbinger_oldest_wait_seconds",is="at_least",reason="unseen_jobs"}'], 1)
        text = printed(daemon)
        assert re.search(r"done in >.*^  jobs wait whose kinds this daemon has not seen$", text, re.M | re.S), text


def a_backlog_that_cannot_be_sorted_is_done_in_its_present_order():
    with Group() as group:
        daemon = group.daemon(backend="sidecar")
        _consume(group, 1)
        for kind in ["long", "short"] * 20:
            group.publish(1, kind)
        wait_until(lambda: jobs(daemon)["waiting_jobs"] == 39 and not jobs(daemon)["elsewhere"], what=lambda: jobs(daemon))
        teach(group, daemon, {"short": 40, "long": 30000})
        wait_until(lambda: jobs(daemon)["work"]["unsorted"], what=lambda: jobs(daemon))
        equal(jobs(daemon)["ordered"], False)
        assert 20 * 30000 / 1.5 < _done_in(daemon)["p/short"] < 20 * 30000 * 1.5, jobs(daemon)  # behind all long jobs
        equal(daemon.status()["work"]["passes"], 0)


def slots_that_run_another_queues_jobs_are_busy_and_prefetched_jobs_wait():
    with Group() as group:
        daemon = group.daemon(backend="sidecar")
        teach(group, daemon)
        _consume(group, 3)
        group.publish(12, "short")
        entries = [{"queue": JOBS, "slots": 3, "prefetch": 3, "busy": 1}, {"queue": "other", "slots": 3, "busy": 2}]
        wait_until(lambda: _tell(group, "w", entries)
                   or (jobs(daemon)["slots"], jobs(daemon)["waiting_jobs"], daemon.status()["backlog"]) == (3, 12, 9),
                   what=lambda: jobs(daemon))
        now = jobs(daemon)
        equal((now["running_jobs"], now["busy_slots"], _marks(now)["done_in_ms"]), (1, 3, ("at_least", "shared_workers")))
        equal(_marks(now)["waiting_jobs"], ("at_most", "inside_workers"))  # the slot may have turned to the other queue
        assert "Worker slots: 3 of 3 busy" in printed(daemon), printed(daemon)


def after_a_restart_a_shared_worker_may_hold_more_jobs_than_are_counted():
    with Group() as group:
        daemon = group.daemon(backend="sidecar")
        _consume(group, 3)
        group.publish(12, "long")
        wait_for(daemon, "backlog", 9)
        equal(daemon.stop(), 0)
        daemon.start()
        for n_busy in 1, 3:  # the slots may have turned to the other queue since the status
            entries = [{"queue": JOBS, "slots": 3, "prefetch": 3, "busy": n_busy},
                       {"queue": "other", "slots": 3, "busy": 3 - n_busy}]
            wait_until(lambda: _tell(group, "w", entries) or ((now := jobs(daemon))["waiting_jobs"], now["running_jobs"],
                       now["unlisted_consumers"]) == (9, n_busy, 0), what=lambda: jobs(daemon))
            equal(_marks(jobs(daemon)).get("waiting_jobs"), ("at_least", "inside_workers"))


def the_table_may_lack_the_kinds_that_a_worker_has_taken_from_the_intake():
    with Group() as group:
        daemon = group.daemon(backend="sidecar")
        group.publish(3, "rare")
        group.publish(200, "long")
        _consume(group, 3, JOBS)
        _consume(group, 3)
        entries = [{"queue": JOBS, "slots": 1, "prefetch": 3, "busy": 1}]
        wait_until(lambda: _tell(group, "w", entries) or (list(counts(daemon)) == ["p/long"] and _workers(daemon)
                   and "waiting_jobs" not in _marks(jobs(daemon))), what=lambda: jobs(daemon))
        equal(_marks(jobs(daemon)).get("kinds"), ("at_least", "inside_workers"))


def a_worker_that_goes_may_take_the_reports_of_failures_with_it():
    with Group() as group:
        daemon = group.daemon(backend="sidecar")
        _consume(group, 1)
        with harness.connect(group.vhost.uri()) as connection:
            leaving = connection.channel()
            leaving.basic_qos(prefetch_count=1)
            leaving.basic_consume(WORK, lambda *_: None)
            wait_for(daemon, "work.obstacle", "")
            forwards_at = daemon.status()["uptime_s"]
            wait_for(daemon, "uptime_s", lambda uptime: uptime > forwards_at + 2)  # two ticks have seen the workers
            group.publish(12, "long")
            wait_for(daemon, "backlog", 10)
            equal(_marks(jobs(daemon)).get("failed_kinds"), None)
        wait_until(lambda: _marks(jobs(daemon)).get("failed_kinds") == ("at_least", "other_failures"), what=lambda: jobs(daemon))


def the_backlog_is_unknown_while_rabbitmq_does_not_answer():
    with Group() as group, Proxy(harness.amqp_port()) as link:
        daemon = group.daemon(backend="sidecar", uri=group.vhost.uri(port=link.port))
        _consume(group, 1)
        group.publish(12, "short")
        wait_until(lambda: counts(daemon) == {"p/short": (11, None)}, what=lambda: jobs(daemon))
        link("hold all down")
        wait_for(daemon, "backlog", None)
        now, metrics = jobs(daemon), daemon.metrics()
        equal((now["waiting_jobs"], now["done_in_ms"], now["kinds"]), (None, None, []))
        equal({_marks(now)["waiting_jobs"], _marks(daemon.status())["backlog"]}, {("unknown", "no_answer")})
        equal(json.loads(daemon.http("/overview")[1])["queues"][0]["backlog"], None)
        assert "harbinger_backlog_jobs" not in metrics
        equal(metrics['harbinger_inexact{metric="harbinger_backlog_jobs",is="unknown",reason="no_answer"}'], 1)
        assert "The backlog is not known." in printed(daemon) and "RabbitMQ does not answer" in printed(daemon), printed(daemon)
        link("resume all down")
        wait_for(daemon, "backlog", 11)


def replicas_pass_statuses_on_and_ignore_those_that_may_be_stale():
    with Group() as group:
        daemons = [group.daemon(backend="sidecar", reports="harbinger.reports.shared") for _ in range(2)]
        meet(*daemons)
        for one in daemons:
            wait_for(one, "reports.consuming", True)
        entries = [{"queue": WORK, "slots": 2, "busy": 1}]
        _tell(group, "stale", entries, expiration=None)
        _tell(group, None, 7, body=json.dumps({"key": "p/long", "duration_ms": 1}))
        for name in "ab":
            _tell(group, name, entries)
        for one in daemons:
            wait_until(lambda: _workers(one) == [("a", 2, 1), ("b", 2, 1)], what=lambda: _workers(one))
            equal((jobs(one)["slots"], jobs(one)["running_jobs"]), (4, 2))
        equal(sum(one.status()["reports"]["learned"] for one in daemons), 1, "reports beside a malformed status")
        equal(sum(one.status()["reports"]["messages"] for one in daemons), 1, "messages with reports")
        for name in "ab":
            _tell(group, name, [])
        wait_until(lambda: all(_workers(one) == jobs(one)["running"] == [] for one in daemons))


def a_celery_worker_without_a_status_is_known_by_its_events():
    with Group() as group:
        def send(kind, pid, **fields):
            event = {"hostname": "celery@host", "pid": pid, "type": kind, **fields}
            group.channel.basic_publish("celeryev", kind.replace("-", "."), json.dumps(event))

        def expect(workers, tasks):
            wait_until(lambda: (_workers(daemon), [job["id"] for job in jobs(daemon)["running"] or []]) == (workers, tasks),
                       what=lambda: (_workers(daemon), jobs(daemon)))
        group.channel.exchange_declare("celeryev", "topic")
        daemon = group.daemon(backend="sidecar")
        taken = _consume(group, 2)
        for task in "t1", "t2":
            group.channel.basic_publish("", JOBS, "", pika.BasicProperties(correlation_id=task, headers={"task": "mail"}))
        wait_until(lambda: len(taken()) == 2)
        wait_for(daemon, "celery.events.consuming", True)
        send("task-started", 2, uuid="of another queue")
        send("task-started", 1, uuid="t1")
        send("worker-heartbeat", 1, active=3, freq=60)
        expect([("celery@host", 3, 1)], ["t1"])
        send("task-retried", 1, uuid="t1")
        send("task-started", 1, uuid="t1")  # the retry has gone to another queue
        send("task-started", 1, uuid="t2")
        expect([("celery@host", 3, 1)], ["t2"])
        status = {"name": "celery@host", "queues": [{"queue": JOBS, "slots": 3, "prefetch": 15}]}
        send("worker-heartbeat", 1, freq=60, harbinger=status)
        wait_until(lambda: jobs(daemon)["workers"][0]["prefetch"] == 15, what=lambda: jobs(daemon))
        send("worker-offline", 1)
        expect([], [])


harness.main(globals())
