"""The permission probes of `harbinger check`, and the daemon's own check with the policies that it reads."""
import json
import re
import signal
import socket
import subprocess

from vhost import INTAKE, PARKED, QUORUM, RELEASED_PERMISSIONS, REPORTS, WORK, Daemon, Vhost, harness

equal, wait_until = harness.equal, harness.wait_until

PROXY = {"backend": "proxy", "proxy.listen": "127.0.0.1:0", "rpc.listen": ""}


def _managed(settings=None):
    return {"management.uri": f"http://127.0.0.1:{harness.fact('http')}/", **(settings or {})}


def _check(v, **options):
    return json.loads(v.cli("check", "--json", code=None, **options))


def _refused(result):
    """{(where, permission)}"""
    return {(one["where"], one["what"].split()[4]) for one in result["findings"]
            if one["what"].startswith("the user has no ")}


def _verdict(daemon, words=""):
    return wait_until(lambda: (check := daemon.status()["check"]) and words in json.dumps(check) and check,
                      what=lambda: f"{words!r} in {daemon.status()['check']}")


def _reloaded_until(daemon, condition):
    """The management API shows a change after its next collection, so one reload may be too early."""
    def holds():
        daemon.signal(signal.SIGHUP)
        return condition()
    wait_until(holds, what=lambda: json.dumps(daemon.status()["check"]))


def each_missing_permission_is_named():
    but = "^(?!{}$)".format
    cases = (  # configure, write, read, what is refused
        (".*", ".*", ".*", set()),
        (".*", ".*", but(INTAKE), {(f"queue '{INTAKE}'", "read")}),
        (".*", but("amq.default"), ".*", {("exchange 'amq.default'", "write")}),
        (".*", but(REPORTS), ".*", {(f"queue '{REPORTS}'", "write")}),
        (".*", but("dead"), ".*", set()),
        (".*", ".*", but(WORK), {(f"queue '{WORK}'", "read")}),
    )
    with Vhost() as v:
        v.declare(INTAKE, {"x-dead-letter-exchange": "dead"})
        user = v.user(".*", ".*", ".*")
        for *permissions, refused in cases:
            v.permit(user, *permissions)
            equal(_refused(_check(v, uri=v.uri(user))), refused, permissions)
        v.permit(user, but(f"({PARKED}|{REPORTS}|{harness.REPORTS_EXCHANGE})"), ".*", ".*")
        equal(_refused(_check(v, uri=v.uri(user))),
              {(f"queue '{PARKED}'", "configure"), (f"queue '{REPORTS}'", "configure"),
               (f"exchange '{harness.REPORTS_EXCHANGE}'", "configure")})


def a_check_creates_nothing_and_takes_no_message():
    for arguments in (None, QUORUM):
        with Vhost() as v:
            v.declare(INTAKE, arguments, auto_delete=arguments is None)  # a consumer's end would delete it
            v.channel.basic_publish("", INTAKE, b"job")
            v.cli("check", code=None)
            equal(set(v.queues()), {INTAKE})
            assert "harbinger" not in harness.ctl("list_exchanges", "-p", v.name, "name")
            equal(v.channel.queue_declare(INTAKE, passive=True).method.consumer_count, 0)
            equal(v.get(INTAKE)[0].redelivered, False)


def check_reassures_only_when_it_has_seen_everything():
    with Vhost() as v:
        v.declare(INTAKE, QUORUM)
        said = v.cli("check", code=3, settings=PROXY)
        assert "nothing wrong" not in said and "the check is incomplete" in said, said
        assert "not checked: the consumers' prefetch" in said, said
        assert "cannot see its policies" in v.findings(INTAKE, settings={**PROXY, "intake.ignore_rules": None})
        wait_until(lambda: "nothing wrong found" in v.cli("check", code=None, settings=_managed(PROXY)).splitlines()[0])


def jobs_without_a_consumer_are_a_warning():
    for settings in _managed(), _managed(PROXY):
        with Vhost() as v:
            with Daemon(settings, uri=v.uri()):  # before its first start, the sidecar expects no workers
                pass
            wait_until(lambda: "nothing wrong found" in v.cli("check", code=None, settings=settings))
            v.channel.basic_publish("", INTAKE, b"job")
            v.wait_depth(INTAKE, 1)
            said = v.cli("check", code=0, settings=settings)
            assert "has no consumer, and jobs wait (1)" in said and "nothing wrong" not in said, said
            v.channel.basic_qos(prefetch_count=1)
            v.channel.basic_consume(INTAKE, print)
            v.channel.basic_publish("", INTAKE, b"job")
            equal([one for one in _warnings(v, settings=settings) if "(intake_workers)" not in one], [])


def check_finds_a_mistyped_name_and_jobs_without_workers():
    with Vhost() as v:
        assert "does not exist" in v.findings("jbos", queue="jbos")
        v.declare(WORK, {"x-max-priority": 2})
        v.channel.basic_publish("", WORK, b"job")
        assert "has jobs and no consumer" in v.findings(WORK)
        v.declare(INTAKE)
        v.channel.basic_publish("", INTAKE, b"job")
        v.wait_depth(INTAKE, 1)
        equal(v.cli("check", code=1).count("no consumer,"), 0, "warnings beside the finding")
        v.channel.basic_consume(INTAKE, lambda *_: None)
        wait_until(lambda: "the work queue has none" in v.findings(INTAKE, settings=_managed()))


def _warnings(v, **options):
    return [f"{one['where']}: {one['what']}; {one['fix']}" for one in _check(v, **options)["warnings"]]


def a_work_queue_that_two_intakes_feed_is_reported():
    second = {"name": "media", "work": {"queue": WORK, "routing_key": "original"}}
    with Vhost() as v, Daemon({}, uri=v.uri()):
        v.declare("media")
        equal(_warnings(v), [])
        warning, = _warnings(v, queue=second)
        assert f"'{INTAKE}' into the same work queue '{WORK}'" in warning, warning
        with Daemon(uri=v.uri(), queue=second) as daemon:
            daemon.wait_log("event=work.shared")
            warning, = _warnings(v, queue=second)
            assert f"'{INTAKE}' into the same work queue" in warning, warning


def the_permissions_for_a_restore_are_warnings():
    with Vhost() as v:
        v.declare(INTAKE)
        result = _check(v, uri=v.uri(v.user(*RELEASED_PERMISSIONS)))
        equal(_refused(result), set())
        equal([one["where"] for one in result["warnings"]], [f"queue '{WORK}'", f"exchange 'harbinger.copies.{INTAKE}'"])


def a_low_delivery_limit_stops_the_sidecar_unless_a_worker_depends_on_it():
    with Vhost() as v:
        v.declare(INTAKE, {"x-queue-type": "quorum", "x-delivery-limit": 2})
        with Daemon(uri=v.uri()) as daemon:
            got = []
            tag = v.channel.basic_consume(INTAKE, lambda *_: None)
            v.channel.basic_consume(WORK, lambda *delivery: got.append(delivery[3]), auto_ack=True)
            wait_until(lambda: daemon.status()["work"]["obstacle"] == "delivery_limit", what=daemon.status)
            assert "event=intake.limited" in daemon.log(), daemon.log()
            v.channel.basic_cancel(tag)
            for _ in range(40):
                v.channel.basic_publish("", INTAKE, b"job")
            wait_until(lambda: v.connection.process_data_events(0.02) or len(got) == 40, what=daemon.status)


def a_forgotten_line_is_named_everywhere():
    for mode in "predictive", "shadow":
        with Vhost() as v:
            v.declare(INTAKE)
            v.channel.basic_qos(prefetch_count=1)
            tag = v.channel.basic_consume(INTAKE, lambda *_: None)
            for _ in range(4):
                v.channel.basic_publish("", INTAKE, b"job")
            equal(_warnings(v), [], "before the first start")
            v.declare(WORK, {"x-max-priority": 2})
            predicted, = _warnings(v)
            with Daemon({"mode": mode}, uri=v.uri()) as daemon:
                def get(path):
                    return json.loads(daemon.http(path)[1])
                wait_until(lambda: (now := daemon.status())["work"]["obstacle"] == "intake_workers" and now["backlog"] == 3,
                           what=daemon.status)
                fix = daemon.status()["work"]["fix"]
                told, = _warnings(v)
                assert "use_work_queue" in fix and fix in predicted and fix in told, (fix, predicted, told)
                equal([one["fix"] for one in get("/overview")["warnings"]], [fix])
                equal(get("/overview")["queues"][0]["workers"], 1)
                jobs, = get("/jobs")["queues"]
                equal((jobs["ordered"], jobs["slots"], jobs["running_jobs"], jobs["waiting_jobs"]), (False, 1, 1, 3))
                equal(daemon.metrics()['harbinger_work_obstacle{obstacle="intake_workers"}'], 1)
                address = re.findall(r"event=http.up address=(\S+)", daemon.log())[-1]
                for command in "jobs", "gain", "status":
                    said = subprocess.check_output([v.command()[0], command, "--http", address], text=True, timeout=120)
                    assert "use_work_queue" in said and "too early" not in said, said
                v.channel.queue_purge(INTAKE)
                v.channel.basic_cancel(tag)
                wait_until(lambda: not get("/overview")["warnings"], what=daemon.status)


def the_daemon_reports_what_check_reports():
    for settings in (_managed(), _managed(PROXY)):
        with Vhost() as v:
            v.declare(INTAKE, {"x-expires": 9000000, "x-max-priority": 1})
            with Daemon(settings, uri=v.uri()) as daemon:
                _reloaded_until(daemon, lambda: (check := daemon.status()["check"]) and not check["not_checked"])
                result = _check(v, settings=settings)
                del result["configuration"], result["hold"]
                for one in (one for part in result.values() for one in part):
                    equal((one.pop("vhost"), one.pop("queue")), (v.name, INTAKE))
                equal(result.pop("warnings"), daemon.status()["warnings"])
                equal(_verdict(daemon), result)
                equal(daemon.log().count("level=warning event=check.finding"), 1, daemon.log())
                equal(daemon.metrics()["harbinger_check_findings"], 1)


def without_read_permission_the_daemon_is_ready_only_if_it_can_pass_workers():
    for settings in ({}, PROXY, {**PROXY, "amqp.topology": "off"}):
        with Vhost() as v:
            with Daemon(settings | {"amqp.topology": "declare"}, uri=v.uri()):
                user = v.user(".*", ".*", f"^(?!{INTAKE}$)")
            with Daemon(settings, uri=v.uri(user)) as daemon:
                equal(daemon.http("/readyz"),
                      (200, "ok\n") if settings else (503, "the user has no read permission on the intake queue\n"))
                _verdict(daemon, "no read permission")
                v.permit(user, ".*", ".*", ".*")
                daemon.wait_log("event=check.cleared")
                assert "no read permission" not in daemon.http("/readyz")[1]


def a_new_work_queue_inherits_a_policy():
    with Vhost() as v:
        v.policy(INTAKE, {"dead-letter-exchange": "dead", "max-length": 7, "overflow": "reject-publish"})
        v.declare(INTAKE, {"x-max-length": 9})
        with Daemon(_managed(), uri=v.uri()):
            arguments = v.queues()[WORK][1]
        equal((arguments["x-dead-letter-exchange"], arguments["x-max-length"]), ("dead", 7))


def the_daemon_follows_a_policy_that_comes_and_goes():
    with Vhost() as v:
        v.declare(INTAKE)
        with Daemon(_managed(PROXY), uri=v.uri()) as daemon:
            v.policy(INTAKE, {"max-length": 0})
            _reloaded_until(daemon, lambda: daemon.status()["intake"]["stepped_aside"])
            _verdict(daemon, "Harbinger steps aside")
            v.policy(INTAKE, {"max-length": 9})
            _reloaded_until(daemon, lambda: not daemon.status()["intake"]["stepped_aside"])


def the_daemon_serves_and_says_what_it_cannot_see():
    with Vhost() as v, socket.create_server(("127.0.0.1", 0)) as silent:
        released = v.uri(v.user(*RELEASED_PERMISSIONS))
        v.declare(PARKED)
        cases = (
            (v.uri(), {"management.uri": f"http://127.0.0.1:{silent.getsockname()[1]}"}, "no answer from the management API"),
            (released, _managed(), "the management API refuses the user"),
            (v.uri(v.user("^$", *RELEASED_PERMISSIONS[1:])), {"amqp.topology": "check"}, "no configure permission on it"),
            (released, {"amqp.topology": "off"}, "amqp.topology is off"),
        )
        for uri, settings, why in cases:
            with Daemon(settings, uri=uri) as daemon:
                v.channel.basic_publish("", INTAKE, b"job")
                v.consume_one(WORK)
                assert why in json.dumps(_verdict(daemon)["not_checked"]) and why in daemon.log(), daemon.log()
                equal(daemon.http("/readyz")[0], 200)


if __name__ == "__main__":
    harness.main(globals())
