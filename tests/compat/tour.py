"""Asks a running daemon everything, and compares the names in its answers with those of release 0.2.0 and later ones.

Each line of the releases' lists begins with the set-ups that show it. "rabbitmq" and "harbinger" are connected daemons with
these backends, and "list" has a list of queues. With "-alone", the daemon has no RabbitMQ. With "busy-", one job
runs and others wait, and a daemon with a proxy has tenants, a limit and a reserve. "fields" is a sidecar that has
split a kind by a field and has seen failures. Releases 0.5.0 and 0.6.0 have only the set-ups "sidecar" and "proxy", which
are daemons with these backends and a list of queues. That sidecar has a worker that has sent its status.
"""
import contextlib
import http.client
import json
import pathlib
import random
import tempfile
import time

import pika

import harness
import online
import parse
import product
import sidecar
import topology
from oracle import INTAKE, WORK
from release import V0_2, V0_3, V0_4, V0_5, V0_6, assert_kept, shown_by

N_JOBS = 40  # enough for an estimate of both kinds
N_EXPORTS = 200  # enough for the choice of a field
ROUTES_WITH_MEMBERS = ("/status", "/keys", "/why?key=shop/mail", "/waits")


def _settings(backend, folder):
    admin = {"admin.socket": f"{folder}/admin"} if backend == "harbinger" else {}
    return {**product.listeners(backend), "recorder.path": f"{folder}/recording", **admin}


def _get(daemon, route, query):
    """The status, the media type and the body."""
    if query:
        route += ("&" if "?" in route else "?") + query
    with contextlib.closing(http.client.HTTPConnection(product.address(daemon, "http"), timeout=60)) as connection:
        connection.request("GET", route)
        reply = connection.getresponse()
        return reply.status, reply.headers.get_content_type(), reply.read().decode()


def _assert_routes(daemon, setup, query=""):
    released = shown_by("routes.txt", setup)
    replies = {route: _get(daemon, route, query) for route in sorted(line.split()[0] for line in released)}
    assert_kept(released, {f"{route} {status} {media_type}" for route, (status, media_type, _) in replies.items()})


def _metrics(daemon):
    text = daemon.http("/metrics")[1]
    return parse.metrics(text) | {line.replace('"', "") for line in parse.label_values(text)}


def _assert_routes_metrics_and_members(daemon, setup, outputs, query=""):
    """`outputs` has the JSON that commands have printed about the daemon."""
    _assert_routes(daemon, setup, query)
    assert_kept(shown_by("metrics.txt", setup), _metrics(daemon))
    answers = {route.split("?")[0]: json.loads(_get(daemon, route, query)[2]) for route in ROUTES_WITH_MEMBERS}
    assert_kept(shown_by("json.txt", setup), parse.members_by_source({**outputs, **answers}, " "))


def _assert_log_fields(daemon, setup):
    """Stops the daemon. Which events an ordinary run logs may change, but an event keeps its fields."""
    harness.equal(daemon.stop(), 0, "the daemon's exit status")
    present = parse.log_fields(daemon.log())
    logged = {line.split()[0] for line in present}
    assert_kept({"starting", "stopped"}, logged)
    assert_kept({line for line in shown_by("log-fields.txt", setup) if line.split()[0] in logged}, present)


def assert_offline_daemon_keeps_its_names(backend):
    with tempfile.TemporaryDirectory() as folder, product.offline_daemon(_settings(backend, folder)) as daemon:
        _assert_routes_metrics_and_members(daemon, f"{backend}-alone", {})
        _assert_log_fields(daemon, f"{backend}-alone")


def _publish(channel, kinds):
    for kind in kinds:
        channel.basic_publish(topology.JOBS, "job", b"job", pika.BasicProperties(
            app_id="shop", type=kind, user_id="guest", headers={"CC": ["audit"]}))


def _run_jobs(channel, daemon, query):
    """Runs jobs of two kinds. Returns the names and types of the headers that Harbinger has added.

    The proxy takes no duration from an ack that comes at once, so the worker reports with either backend. The histogram of
    waits needs one timed ack, so the first job lasts until the others are published.
    """
    is_forwarded, added = daemon.settings["backend"] == "rabbitmq", set()
    _publish(channel, ["mail"])
    with online.connect_worker(daemon) as connection:
        worker = connection.channel()
        worker.basic_qos(prefetch_count=1)
        for number in range(N_JOBS):
            method, properties, _ = online.receive(worker, WORK if is_forwarded else INTAKE)
            if number == 0:
                online.wait_for_reports(daemon, query)
                _publish(channel, ["report"] + ["mail", "report"] * (N_JOBS // 2 - 1))
            job = {"id": properties.headers["x-harbinger-id"]} if is_forwarded else {"key": f"guest/{properties.type}"}
            online.report(channel, **job, queue=INTAKE, duration_ms=2 if properties.type == "mail" else 12)
            worker.basic_ack(method.delivery_tag)
            added |= online.typed_headers(properties.headers)
    return added


def _ask_with_commands(daemon, setup, selected):
    """{command: its JSON}"""
    configured, by_http = daemon.arguments()[1:], ["--http", product.address(daemon, "http"), *selected]
    commands = {"gain": by_http, "keys": by_http, "why": ["shop/mail", *by_http]}
    if setup != "rabbitmq":
        by_rpc = ["--connect", f"unix:{daemon.settings['admin.socket']}", *selected]
        commands |= {"status": by_rpc, "dlq-list": by_rpc, "purge": ["--yes", *configured, *by_rpc],
                     "spill-status": [*configured, *selected], "parked-list": configured}
    outputs = {name: product.harbinger_json(*name.split("-"), *arguments) for name, arguments in commands.items()}
    if setup != "list":
        outputs["check"] = product.harbinger_json("check", *configured, statuses=(0, 1, 3))
    return outputs


@contextlib.contextmanager
def _connected_daemon(setup):
    """The intakes have a TTL, so that the check has a rule to describe."""
    with tempfile.TemporaryDirectory() as folder, topology.empty() as channel:
        channel.exchange_declare(topology.JOBS, "direct")
        for queue in INTAKE, topology.OTHER:
            channel.queue_declare(queue, durable=True, arguments={"x-message-ttl": 600000})
        channel.queue_bind(INTAKE, topology.JOBS, "job")
        config = pathlib.Path(folder, "harbinger.yaml")
        config.write_text({"rabbitmq": "", "harbinger": "spill: {enabled: true}\n",
                           "list": f"queues:\n  - name: {INTAKE}\n  - name: {topology.OTHER}\n"}[setup], encoding="utf-8")
        with harness.Daemon(_settings("rabbitmq" if setup == "rabbitmq" else "harbinger", folder), config=config) as daemon:
            yield daemon, channel


def assert_connected_daemon_keeps_its_names(setup):
    selected, query = (["--queue", INTAKE], f"queue={INTAKE}") if setup == "list" else ([], "")
    with _connected_daemon(setup) as (daemon, channel):
        def status():
            return json.loads(_get(daemon, "/status", query)[2])

        headers = _run_jobs(channel, daemon, query)
        harness.wait_until(lambda: status()["predictor"]["learned"] >= N_JOBS, what="all durations are learned")
        harness.wait_until(lambda: status()["check"], what="the result of the daemon's check")
        if setup == "rabbitmq":
            assert_kept(V0_2.shown_by("worker-headers.txt", setup), headers)
            harness.wait_until(lambda: status()["work"]["waiting"] is not None, what="the work queue's depth")
        _assert_routes_metrics_and_members(daemon, setup, _ask_with_commands(daemon, setup, selected), query)
        _assert_log_fields(daemon, setup)


@contextlib.contextmanager
def _busy_daemon(setup):
    with tempfile.TemporaryDirectory() as folder, topology.empty() as channel:
        channel.queue_declare(INTAKE, durable=True)
        config = pathlib.Path(folder, "harbinger.yaml")
        config.write_text({"busy-rabbitmq": "", "busy-harbinger": V0_3.text("fair.yaml"),
                           "busy-list": V0_3.text("fair.yaml") + f"queues:\n  - name: {INTAKE}\n"}[setup], encoding="utf-8")
        backend = "rabbitmq" if setup == "busy-rabbitmq" else "harbinger"
        with harness.Daemon(_settings(backend, folder), config=config) as daemon:
            yield daemon, channel


@contextlib.contextmanager
def _busy_worker(channel, daemon, query):
    """Runs jobs of two kinds and tenants until both kinds have an estimate. Then it keeps one job, while others wait."""
    def publish(kind, tenant, count):
        for _ in range(count):
            channel.basic_publish("", INTAKE, b"job", pika.BasicProperties(app_id="shop", type=kind, headers={"tenant": tenant}))

    is_forwarded = daemon.settings["backend"] == "rabbitmq"
    with online.subscribed_worker(daemon, WORK if is_forwarded else INTAKE) as (worker, take):
        if not is_forwarded:
            online.wait_until_holding(daemon, query)
            online.wait_for_reports(daemon, query)
        publish("mail", "a", N_JOBS)
        publish("report", "b", N_JOBS)
        for _ in range(N_JOBS * 3 // 2):
            method, properties, _ = take()
            duration_ms = 2 if properties.type == "mail" else 12
            if is_forwarded:
                online.report(channel, id=properties.headers["x-harbinger-id"], duration_ms=duration_ms)
            else:
                time.sleep(duration_ms / 1000)  # the gain is computed from the durations that the proxy has measured
            worker.basic_ack(method.delivery_tag)
        take()
        publish("mail", "a", 10)
        yield


def assert_busy_daemon_keeps_its_names(setup):
    selected, query = (["--queue", INTAKE], f"queue={INTAKE}") if setup == "busy-list" else ([], "")
    has_proxy = setup != "busy-rabbitmq"
    with _busy_daemon(setup) as (daemon, channel):
        def wants_slots():
            status, _, body = _get(daemon, "/scale", query)
            return status == 200 and json.loads(body)["wanted_slots"]

        configured, by_http = daemon.arguments()[1:], ["--http", product.address(daemon, "http"), *selected]
        with _busy_worker(channel, daemon, query):
            if has_proxy:
                product.harbinger("pause", "mail", *configured, *selected)
            harness.wait_until(wants_slots, what="an answer of /scale")
            harness.wait_until(lambda: "harbinger_gain_mean_latency_seconds{" in daemon.http("/metrics")[1], what="the gain")
            outputs = {command: product.harbinger_json(command, *by_http) for command in ("jobs", "gain", "keys")}
            answers = {route: json.loads(_get(daemon, route, query)[2]) for route in ("/jobs", "/scale", "/status")}
            assert_kept(shown_by("json.txt", setup, (V0_3, V0_4)), parse.members_by_source({**outputs, **answers}, " "))
            _assert_routes(daemon, setup)
            metrics = _metrics(daemon)
            if has_proxy:
                product.harbinger("resume", "mail", *configured, *selected)
                product.harbinger("bypass", INTAKE, *configured)
                metrics |= _metrics(daemon)
                product.harbinger("bypass", INTAKE, "--off", *configured)
            assert_kept(shown_by("metrics.txt", setup), metrics)
        _assert_log_fields(daemon, setup)


def assert_daemon_with_a_field_keeps_its_names():
    with topology.empty() as channel, harness.Daemon(sidecar.SETTINGS) as daemon:
        sidecar.run_exports(channel, random.Random(1).choices(list(sidecar.DURATIONS_MS), k=N_EXPORTS), "ok")
        harness.wait_until(lambda: daemon.status()["predictor"]["learned"] >= N_EXPORTS, what="all durations are learned")
        daemon.wait_log("event=key.field_chosen")
        sidecar.run_exports(channel, ["acme"] * 6, "error")
        harness.wait_until(lambda: product.http_json(daemon, "/jobs")["queues"][0]["failed_kinds"], what="a failed kind")
        outputs = {words[0]: product.harbinger_json(*words, "--http", product.address(daemon, "http"))
                   for words in (["keys"], ["gain"], ["jobs"], ["why", "shop/export"])}
        answers = {route.split("?")[0]: product.http_json(daemon, route)
                   for route in ("/keys", "/jobs", "/status", "/why?key=shop/export")}
        assert_kept(V0_4.shown_by("json.txt", "fields"), parse.members_by_source({**outputs, **answers}, " "))
        assert_kept(V0_4.shown_by("metrics.txt", "fields"), _metrics(daemon))
        _assert_log_fields(daemon, "fields")


def _problems_without_rabbitmq(settings):
    with product.offline_daemon(settings) as daemon:
        return harness.wait_until(lambda: daemon.status()["problems"], what="a problem")


def assert_daemon_keeps_the_names_of_0_5_and_0_6(backend):
    """`backend` is "sidecar" or "proxy". JSON still has the backend's older name, which is a line of json.txt."""
    settings = {**product.listeners("harbinger" if backend == "proxy" else "rabbitmq"), "backend": backend}
    problems = _problems_without_rabbitmq(settings)
    with tempfile.TemporaryDirectory() as folder, topology.empty() as channel, contextlib.ExitStack() as stack:
        channel.queue_declare(INTAKE, durable=True)
        config = pathlib.Path(folder, "harbinger.yaml")
        config.write_text(f"queues:\n  - name: {INTAKE}\n", encoding="utf-8")
        daemon = stack.enter_context(product.running_daemon(settings, config=config))
        if backend == "sidecar":
            stack.enter_context(sidecar.idle_worker(f"{WORK}.{INTAKE}"))
            sidecar.repeat_until_listed(daemon, lambda: sidecar.send_status(channel, "python launcher"))
        answers = {"jobs": product.harbinger_json("jobs", "--http", product.address(daemon, "http")),
                   "/jobs": product.http_json(daemon, "/jobs"), "/status": product.http_json(daemon, f"/status?queue={INTAKE}")}
        answers["/status problems"] = problems
        assert_kept(shown_by("json.txt", backend, (V0_5, V0_6)),
                    parse.members_by_source(answers, " ") | {f"backend {answers['/status']['backend']}"})
        assert_kept(shown_by("metrics.txt", backend, (V0_5, V0_6)), _metrics(daemon))
