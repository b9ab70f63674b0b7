"""Replicas exchange samples and summaries, and notice a shared work queue."""
import json
import signal

from group import JOBS, Group, harness, meet, value, wait_for

import rpc

equal = harness.equal
EXCHANGE = "harbinger.reports.replicas"


def _report(group, count, kind="job", duration_ms=50):
    """These reports have no id, so nothing but the protocol keeps them from being learned twice."""
    for _ in range(count):
        group.channel.basic_publish("harbinger.reports", "", json.dumps({"key": f"p/{kind}", "duration_ms": duration_ms}))


def _known(daemon):
    """{key: samples}"""
    return {row["key"]: row["samples"] for row in json.loads(daemon.http("/keys")[1])["keys"] if row["samples"] > 0}


def _all_know(daemons, key, count):
    """Stops the replicas one by one. Each sends all that it has before it says goodbye."""
    for daemon in daemons:
        harness.wait_until(lambda d=daemon: _known(d).get(key, 0) >= count, what=lambda d=daemon: f"{count} in {_known(d)}")
    for index, daemon in enumerate(daemons):
        wait_for(daemon, "replicas.peers", len(daemons) - 1 - index)
        equal(_known(daemon)[key], count, f"samples at replica {index}")
        equal(daemon.stop(), 0, "exit code")


def replicas_with_inboxes_learn_each_report_once():
    with Group() as group:
        daemons = [group.daemon(backend="sidecar") for _ in range(3)]
        meet(*daemons)
        _report(group, 90)
        _all_know(daemons, "p/job", 90)


def replicas_with_one_reports_queue_learn_each_report_once():
    for backend in ("sidecar", "proxy"):
        with Group() as group:
            daemons = [group.daemon(backend=backend, reports="harbinger.reports.shared") for _ in range(3)]
            meet(*daemons)
            _report(group, 90)
            wait_for(daemons[0], "replicas.samples.learned", lambda count: count > 0)
            _all_know(daemons, "p/job", 90)


def replicas_with_their_own_reports_queues_learn_each_report_once():
    with Group() as group:
        daemons = [group.daemon(backend="sidecar", reports=f"harbinger.reports.{name}") for name in "ab"]
        meet(*daemons)
        _report(group, 40)
        wait_for(daemons[0], "replicas.samples.sent", 40)
        _all_know(daemons, "p/job", 40)


def the_duration_of_an_acked_job_reaches_the_other_replica():
    rpc.need_grpc()
    with Group() as group:
        first = group.daemon({"rpc.listen": "127.0.0.1:0"}, reports="harbinger.reports.a")
        second = group.daemon()
        meet(first, second)
        group.publish(20)
        with rpc.Client(value(first, "broker.rpc.address")) as client:
            client.register()
            for _ in range(20):
                client.ack(harness.wait_until(client.pull), 30)
        _all_know([first, second], "p/job", 20)


def a_new_replica_gets_a_summary_and_orders_by_it():
    with Group() as group:
        first = group.daemon()
        _report(group, 30, "long", 20000)
        _report(group, 300, "short", 5)
        wait_for(first, "predictor.learned", 330)
        first.signal(signal.SIGSTOP)  # so that the jobs are at the new replica before the summary is
        second = group.daemon()
        worker = group.worker(second)
        group.publish(1, "first")
        _, tag, _ = worker.take()
        group.publish(3, "long")
        group.publish(3, "short")
        wait_for(second, "broker.waiting", 6)
        first.signal(signal.SIGCONT)
        wait_for(second, "replicas.summaries.learned", 1)
        equal(_known(second), _known(first), "what the new replica knows")
        sent = value(second, "replicas.messages.sent")
        wait_for(second, "replicas.messages.sent", lambda count: count > sent)
        worker.channel.basic_ack(tag)
        equal([body for _, body in worker.run(3)], ["4", "5", "6"], "the jobs that go first")


def every_link_of_the_chain_reaches_the_other_replicas():
    """The second replica gets five durations in a summary, and the next five as samples."""
    settings = {"key.chain": "true", "key.size": "body"}
    with Group() as group:
        first = group.daemon(settings, "sidecar")
        _report(group, 5, "job/s3")
        wait_for(first, "predictor.learned", 5)
        second = group.daemon(settings, "sidecar")
        wait_for(second, "replicas.summaries.learned", 1)
        meet(first, second)
        _report(group, 5, "job/s9")
        wanted = {"p/": 10, "p/job": 10, "p/job/s3": 5, "p/job/s9": 5}
        for daemon in (first, second):
            harness.wait_until(lambda d=daemon: _known(d) == wanted, what=lambda d=daemon: _known(d))


def replicas_with_other_keys_ignore_each_other():
    with Group() as group:
        first = group.daemon(backend="sidecar")
        _report(group, 20)
        wait_for(first, "predictor.learned", 20)
        second = group.daemon({"key.label": "[header:kind]"}, "sidecar")
        second.wait_log("event=replicas.keys_differ")
        equal(first.stop(), 0, "exit code")
        wait_for(second, "replicas.peers", 0)
        equal(_known(second), {}, "what the second replica knows")


def a_work_queue_that_two_intakes_share_is_reported():
    with Group() as group:
        first, replica = group.daemon(backend="sidecar"), group.daemon(backend="sidecar")
        meet(first, replica)
        equal(value(first, "replicas.conflict"), "", "the conflict between replicas")
        entry = {"name": group.vhost.declare("media"), "work": {"queue": harness.WORK, "routing_key": "original"}}
        copy = group.enter_context(harness.Daemon({"instance": "copy"}, uri=group.vhost.uri(), queue=entry))
        for daemon, other in ((first, "media"), (copy, JOBS)):
            daemon.wait_log("event=work.shared")
            assert f"'{other}'" in value(daemon, "replicas.conflict")
            problem, = (one for one in value(daemon, "problems") if one["problem"] == "shared_work_queue")
            equal(f"{problem['what']}: {problem['fix']}", value(daemon, "replicas.conflict"), "the problem")
            equal(daemon.metrics()["harbinger_work_queue_conflict"], 1, "the metric")
        copy.stop()
        wait_for(first, "replicas.conflict", "")


def listed_queues_share_one_mailbox_and_keep_their_samples_apart():
    with Group() as group:
        names = [f"q{number}" for number in range(20)]
        for name in names:
            group.channel.queue_declare(name, durable=True)
        config = group.folder / "harbinger.yaml"
        config.write_text(f"queues: {json.dumps([{'name': name} for name in names])}\n", encoding="utf-8")
        settings = {"backend": "proxy", "rpc.listen": "", "proxy.listen": "127.0.0.1:0"}

        def start():
            return group.enter_context(harness.Daemon(settings, uri=group.vhost.uri(), config=config))

        def status(daemon, name):
            return json.loads(daemon.http(f"/status?queue={name}")[1])
        group.channel.basic_consume("q3", lambda *_: None)  # its reports queue is created for a consumer
        first = start()
        harness.wait_until(lambda: status(first, "q3")["reports"]["consuming"], what="the reports consumer")
        group.channel.basic_publish("harbinger.reports", "", '{"key": "p/job", "queue": "q3", "duration_ms": 5}')
        harness.wait_until(lambda: status(first, "q3")["predictor"]["learned"] == 1, what="the report")
        second = start()
        harness.wait_until(lambda: status(second, "q3")["replicas"]["summaries"]["learned"] == 1, what="the summary")
        harness.wait_until(lambda: all(status(second, name)["replicas"]["peers"] == 1 for name in names), what="the peer")
        equal([name for name in names if status(second, name)["predictor"]["keys"] > 0], ["q3"], "queues with keys")


def a_malformed_message_is_counted_and_changes_nothing():
    with Group() as group:
        first, second = group.daemon(), group.daemon()
        meet(first, second)
        for body in (b"", b"HBRP\x01", b"HBRP\x02" + bytes(40), bytes(3 << 20)):
            group.channel.basic_publish(EXCHANGE, "all", body)
        wait_for(first, "replicas.messages.refused", 4)
        _report(group, 10)
        _all_know([first, second], "p/job", 10)


def the_exchange_outlives_the_last_replica():
    """If RabbitMQ 4.3 deletes the exchange while the next daemon binds to it, nobody can ever declare it again."""
    with Group() as group:
        daemon = group.daemon()
        wait_for(daemon, "replicas.connected", True)
        equal(daemon.stop(), 0, "exit code")
        harness.wait_until(lambda: EXCHANGE not in harness.ctl("list_queues", "-p", group.vhost.name, "name"),
                           what="the queue's end")
        group.channel.exchange_declare(EXCHANGE, passive=True)
        group.channel.exchange_declare(EXCHANGE, "direct", durable=True, auto_delete=True)  # as release 0.7.0 declares it


def _serves_alone(group, daemon, reason):
    wait_for(daemon, "replicas.problem", lambda problem: reason in problem)
    equal(value(daemon, "replicas.connected"), False, "connected")
    worker = group.worker(daemon)
    group.publish(3)
    worker.run(3)
    equal((daemon.http("/readyz")[0], daemon.stop()), (200, 0), "readiness and exit code")


def a_daemon_that_may_not_share_serves_and_says_why():
    with Group() as group:
        _serves_alone(group, group.daemon({"reports.share": "false"}), "reports.share")
        group.channel.queue_declare(harness.PARKED, durable=True)  # a daemon that only checks cannot create it later
        _serves_alone(group, group.daemon({"amqp.topology": "check"}), "amqp.topology")
        name = f"user-{group.vhost.name}"
        known = r"^(jobs|amq\.default|harbinger\.reports|harbinger\.(work|parked|reports)\.jobs)$"
        harness.ctl("add_user", name, "secret")
        group.callback(harness.ctl, "delete_user", name)
        for configure in (known, ".*"):  # without the queue, and without the right to bind or publish
            harness.ctl("set_permissions", "-p", group.vhost.name, name, configure, known, ".*")
            daemon = group.daemon(uri=group.vhost.uri().replace("guest:guest", f"{name}:secret"))
            _serves_alone(group, daemon, "ACCESS_REFUSED")
            assert "event=replicas.unavailable" in daemon.log()


harness.main(globals())
