"""Asks a running daemon everything, and compares the names in its answers with those of release 0.2.0.

Each line of the release's lists begins with the set-ups that show it. "rabbitmq" and "harbinger" are connected daemons with
these backends, and "list" has a list of queues. With "-alone", the daemon has no RabbitMQ.
"""
import contextlib
import http.client
import json
import pathlib
import tempfile

import pika

import harness
import online
import parse
import product
import topology
from oracle import INTAKE, WORK
from release import V0_2, assert_kept

N_JOBS = 40  # enough for an estimate of both kinds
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


def _assert_routes_metrics_and_members(daemon, setup, outputs, query=""):
    """`outputs` has the JSON that commands have printed about the daemon."""
    released = V0_2.shown_by("routes.txt", setup)
    replies = {route: _get(daemon, route, query) for route in sorted(line.split()[0] for line in released)}
    assert_kept(released, {f"{route} {status} {media_type}" for route, (status, media_type, _) in replies.items()})

    metrics = daemon.http("/metrics")[1]
    assert_kept(V0_2.shown_by("metrics.txt", setup),
                parse.metrics(metrics) | {line.replace('"', "") for line in parse.label_values(metrics)})

    answers = {route.split("?")[0]: json.loads(replies[route][2]) for route in ROUTES_WITH_MEMBERS}
    assert_kept(V0_2.shown_by("json.txt", setup), parse.members_by_source({**outputs, **answers}, " "))


def _assert_log_fields(daemon, setup):
    """Stops the daemon. Which events an ordinary run logs may change, but an event keeps its fields."""
    harness.equal(daemon.stop(), 0, "the daemon's exit status")
    present = parse.log_fields(daemon.log())
    logged = {line.split()[0] for line in present}
    assert_kept({"starting", "stopped"}, logged)
    assert_kept({line for line in V0_2.shown_by("log-fields.txt", setup) if line.split()[0] in logged}, present)


def assert_offline_daemon_keeps_its_names(backend):
    with tempfile.TemporaryDirectory() as folder, product.offline_daemon(_settings(backend, folder)) as daemon:
        _assert_routes_metrics_and_members(daemon, f"{backend}-alone", {})
        _assert_log_fields(daemon, f"{backend}-alone")


def _publish(channel, kinds):
    for kind in kinds:
        channel.basic_publish(topology.JOBS, "job", b"job", pika.BasicProperties(
            app_id="shop", type=kind, user_id="guest", headers={"CC": ["audit"]}))


def _run_jobs(channel, daemon):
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

        headers = _run_jobs(channel, daemon)
        harness.wait_until(lambda: status()["predictor"]["learned"] >= N_JOBS, what="all durations are learned")
        harness.wait_until(lambda: status()["check"], what="the result of the daemon's check")
        if setup == "rabbitmq":
            assert_kept(V0_2.shown_by("worker-headers.txt", setup), headers)
            harness.wait_until(lambda: status()["work"]["waiting"] is not None, what="the work queue's depth")
        _assert_routes_metrics_and_members(daemon, setup, _ask_with_commands(daemon, setup, selected), query)
        _assert_log_fields(daemon, setup)
