"""What lies in deploy/ for others to run: each file is read, checked or started by the program that it is made for.

tests/kubernetes has the tests of the image and the Helm chart.
"""
import functools
import json
import os
import pathlib
import re
import shlex
import signal
import socket
import subprocess
import sys
import tempfile

import pika
import yaml

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
import oracle  # noqa: E402
import workers  # noqa: E402
from harness import Daemon, equal, wait_until  # noqa: E402

DEPLOY = harness.ROOT / "deploy"
PROXY = {"backend": "proxy", "proxy.listen": "127.0.0.1:0", "rpc.listen": "127.0.0.1:0"}


def _run(*command, code=0, **options):
    """Its output, once it has ended with this exit code."""
    done = subprocess.run(list(map(str, command)), stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False,
                          **options)
    equal(done.returncode, code, f"{shlex.join(map(str, command))}: {done.stdout}\nexit code")
    return done.stdout


def _labels(text):
    """{metric: names of its labels} of an answer in Prometheus' format."""
    out = {}
    for name, labels in re.findall(r"^([a-z_]+)(?:\{(.*)\})? ", text, re.M):
        out.setdefault(name, set()).update(re.findall(r'([a-z_]+)="', labels))
    return out


def _teach(daemon, count):
    """As many jobs, of as many keys, with a report for each."""
    with harness.connect() as connection:
        channel = connection.channel()
        for number in range(count):
            channel.basic_publish("", oracle.INTAKE, b"", pika.BasicProperties(app_id=f"app{number}", type=f"t{number}"))
            channel.basic_publish(harness.REPORTS_EXCHANGE, "", json.dumps(
                {"key": f"app{number}/t{number}", "duration_ms": number, "outcome": "ok"}).encode())
    wait_until(lambda: daemon.status()["predictor"]["learned"] == count, what=f"{count} reports")
    oracle.wait_forwarded(daemon)


def _finish_one_job(daemon):
    """The histograms of waits appear with the first job that a report names by its id."""
    with harness.connect() as connection:
        channel = connection.channel()
        properties = wait_until(lambda: channel.basic_get(oracle.WORK, auto_ack=True)[1], what="a job")
        report = {"id": properties.headers["x-harbinger-id"], "duration_ms": 0}
        channel.basic_publish(harness.REPORTS_EXCHANGE, "", json.dumps(report))
    wait_until(lambda: 'harbinger_job_wait_seconds_count{size="0-100ms"}' in daemon.metrics(), what="its wait")


@functools.cache
@harness.idle_workers()
def _all_metrics():
    out = {"up": {"job"}}
    for settings in ({"policy": "paper", "predictor.global_min_samples": 1, "predictor.boundary_refresh_every": 1},
                     {**PROXY, "spill.enabled": "true"}):
        harness.delete_topology()
        with Daemon(settings) as daemon:
            if "backend" not in settings:
                _teach(daemon, 1)  # the levels' boundaries are shown once there are some
                _finish_one_job(daemon)
            text = daemon.http("/metrics")[1]
            equal(_run("promtool", "check", "metrics", input=text), "", "what promtool says of the metrics")
            out.update(_labels(text))
    harness.delete_queues(*harness.spill_queues(oracle.INTAKE))  # a later daemon would find them and add their metrics
    with Daemon({**PROXY, "queues": "[{name: jobs}, {name: other, backend: sidecar}]"}) as daemon:
        text = daemon.http("/metrics")[1]
        equal(_run("promtool", "check", "metrics", input=text), "", "what promtool says of the metrics of both backends")
        out.update(_labels(text))
    url = f"http://127.0.0.1:{harness.fact('prom')}/metrics/per-object"
    out.update(_labels(_run("curl", "-fsS", url)))
    return {name: labels | {"job", "instance"} for name, labels in out.items()}


def _expressions():
    """Of the alerts and of the dashboard."""
    groups = yaml.safe_load((DEPLOY / "prometheus/alerts.yaml").read_text(encoding="utf-8"))["groups"]
    dashboard = json.loads((DEPLOY / "grafana/harbinger.json").read_text(encoding="utf-8"))
    return [rule["expr"] for group in groups for rule in group["rules"]], \
        [target["expr"].replace("$__rate_interval", "5m") for panel in dashboard["panels"] for target in panel["targets"]]


def alerts_and_dashboard_ask_for_metrics_that_exist():
    known = _all_metrics()
    for expression in sum(_expressions(), []):
        used = re.findall(r"\b(up|(?:harbinger|rabbitmq|process)_\w+)\b(?:\{(.*?)\})?", re.sub(r'"[^"]*"', '""', expression))
        assert used, f"no metric in {expression}"
        for name, selectors in used:
            assert name in known, f"there is no {name}: {expression}"
            grouped = " ".join(re.findall(r"\bby \((.*?)\)", expression))
            asked = set(re.findall(r"\w+", grouped)) | set(re.findall(r"(\w+)=", selectors))
            assert asked <= known[name], f"{name} has the labels {known[name]}: {expression}"


def what_fills_up_has_its_bound_beside_it():
    bounds = {"broker_max_bytes", "broker_max_dead", "broker_max_dead_bytes", "broker_max_history", "broker_max_messages",
              "intake_window", "intake_window_bytes", "max_keys", "max_remembered_ids", "proxy_max_connections",
              "rpc_max_connections"}
    equal({name for name in bounds if f"harbinger_{name}" not in _all_metrics()}, set(), "missing")


def promtool_takes_rules_and_expressions_and_the_alerts_fire():
    _run("promtool", "check", "config", DEPLOY / "prometheus/prometheus.yaml")
    _run("promtool", "test", "rules", harness.ROOT / "tests/repo/docs/alerts.yaml")
    with tempfile.NamedTemporaryFile("w", suffix=".yaml", encoding="utf-8") as rules:
        records = [{"record": f"panel{n}", "expr": expression} for n, expression in enumerate(_expressions()[1])]
        yaml.safe_dump({"groups": [{"name": "dashboard", "rules": records}]}, rules)
        rules.flush()
        _run("promtool", "check", "rules", rules.name)


@harness.idle_workers()
def no_metric_grows_with_what_producers_send():
    """Two hundred keys add no series but the levels' boundaries, those of at most 20 kinds, and one mark for each inexact series."""
    harness.delete_topology()
    with Daemon() as daemon:
        # Absent until RabbitMQ has said it, which is asked once a second.
        wait_until(lambda: "harbinger_work_waiting" in daemon.metrics(), what="the length of the work queue")
        wait_until(lambda: "harbinger_check_findings" in daemon.metrics(), what="the end of the first check")
        before = set(daemon.metrics())
        _teach(daemon, 200)
        equal(daemon.status()["predictor"]["keys"], 400, "keys, with those of their producers")
        wait_until(lambda: any(series.startswith("harbinger_kind_") for series in daemon.metrics()), what="the series of kinds")
        metrics = daemon.metrics()
        new = set(metrics) - before  # how many jobs had an estimate decides whether there are boundaries yet
        per_kind = {series for series in new if series.startswith("harbinger_kind_")}
        names = [series.partition("{")[0] for series in per_kind]
        assert all(names.count(name) <= 20 for name in names), per_kind
        marks = {series for series in new if series.startswith("harbinger_inexact{")}
        marked = [re.sub(r'.*metric="(\w+)",is="\w+",reason="\w+",?', r"\1{", mark).removesuffix("{}") for mark in marks]
        assert len(set(marked)) == len(marked) and set(marked) <= metrics.keys(), marks
        assert new - per_kind - marks <= {f'harbinger_boundary_seconds{{level="{level}"}}' for level in (1, 2)}, new
        equal(metrics["harbinger_job_duration_seconds_count"], 200, "durations counted")
        equal(round(metrics["harbinger_job_duration_seconds_sum"], 6), sum(range(200)) / 1000, "their sum")
        equal(metrics['harbinger_job_duration_seconds_bucket{le="0.01"}'], 11, "up to 10 ms")
        equal(sum(metrics[f'harbinger_jobs_predicted_total{{level="{level}"}}'] for level in range(3)), 200, "predicted")


def definitions_are_what_the_daemon_needs():
    """The user has no password until it gets one. Then the minimal configuration forwards a job without a warning."""
    with open(DEPLOY / "rabbitmq/definitions.json", encoding="utf-8") as definitions:
        _run(harness.ROOT / "scripts/lab/rabbit-node", "ctl", harness.NODE_DIR, "import_definitions", stdin=definitions)
    address = harness.AMQP.split("@")[1]
    wait_until(lambda: "celeryev" in harness.ctl("list_permissions"), what="the import")
    for password in ("", "harbinger"):
        try:
            harness.connect(f"amqp://harbinger:{password}@{address}").close()
            raise AssertionError("the user can log in before it was given a password")
        except pika.exceptions.AMQPError:
            pass
    harness.ctl("change_password", "harbinger", "secret")
    harness.delete_topology()
    minimal = harness.ROOT / "config/harbinger-minimal.yaml"
    settings = {"amqp.password_file": "", "management.uri": "", "intake.ignore_rules": "[policies]"}
    with harness.connect() as connection:
        channel = connection.channel()
        channel.queue_declare("jobs", durable=True)
        with Daemon(settings, uri=f"amqp://harbinger:secret@{address}", config=minimal) as daemon:
            jobs = []
            channel.basic_consume("harbinger.work.jobs", lambda *delivery: jobs.append(delivery[3]), auto_ack=True)
            channel.basic_publish("", "jobs", b"job")
            wait_until(lambda: connection.process_data_events(0.1) or jobs, what="the job")
            equal(jobs, [b"job"], "the jobs")
            equal(re.findall(r"level=(?:warning|error).*", daemon.log()), [], "complaints")
    harness.delete_queues("jobs", "harbinger.work.jobs", "harbinger.reports.jobs")


def _drop_in():
    """The drop-in for a password file, as harbingerd(8) shows it."""
    page = (DEPLOY / "man/harbingerd.8").read_text(encoding="utf-8").replace("\\e", "\\")
    return re.search(r"^(\[Service\]\n.*?)^\.Ed", page, re.M | re.S)[1]


def _unit(folder, with_drop_in=False):
    """[(option, value)] of the unit and the drop-in, as they are installed; writes both with the path of this daemon."""
    lines, program = [], folder / "harbingerd"  # a folder of the build's may have a space
    program.symlink_to(harness.DAEMON)
    files = {"harbingerd.service": (DEPLOY / "systemd/harbingerd.service").read_text(encoding="utf-8")}
    if with_drop_in:
        (folder / "harbingerd.service.d").mkdir()
        files["harbingerd.service.d/password.conf"] = _drop_in()
    for name, installed in files.items():
        text = installed.replace("/usr/bin/harbingerd", str(program))
        lines += re.findall(r"^(\w+)=(.*)$", text.replace("\\\n", " "), re.M)
        (folder / name).write_text(text.replace("Documentation=", "#"), encoding="utf-8")
    return lines


def systemd_takes_the_unit_and_finds_it_closed():
    with tempfile.TemporaryDirectory() as name:
        folder = pathlib.Path(name)
        _unit(folder, with_drop_in=True)
        equal(_run("systemd-analyze", "verify", folder / "harbingerd.service"), "", "complaints of systemd-analyze")
        _run("systemd-analyze", "security", "--offline=true", "--threshold=15", folder / "harbingerd.service")  # 1.5 of 10


def the_unit_replaces_a_frozen_daemon_within_15_s():
    """Two seconds are left for the new daemon's start. tests/packages/test_systemd.py freezes one under a real systemd."""
    with tempfile.TemporaryDirectory() as name:
        options = dict(_unit(pathlib.Path(name)))
    assert sum(int(options[name]) for name in ("WatchdogSec", "TimeoutAbortSec", "RestartSec")) + 2 <= 15, options


def the_unit_starts_reloads_and_stops():
    """As systemd would: with its folders, a credential, and a socket that is told the state."""
    with tempfile.TemporaryDirectory() as name, socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as notify:
        folder, heard = pathlib.Path(name), []
        unit = _unit(folder, with_drop_in=True)
        harness.declare_if_missing("jobs")
        options = dict(unit)
        (folder / "password").write_text("guest\n", encoding="ascii")
        (folder / "harbinger.yaml").write_text(f"amqp:\n  uri: {harness.AMQP.replace(':guest@', ':wrong@')}\n"
                                               "http:\n  listen: 127.0.0.1:0\nintake:\n  ignore_rules: [policies]\n"
                                               "queues:\n  - name: jobs\n", encoding="ascii")
        notify.bind(str(folder / "notify"))
        notify.setblocking(False)

        def told(word):
            try:
                heard.extend(notify.recv(4096).decode().split("\n"))
            except BlockingIOError:
                pass
            return word in heard
        command = options["ExecStart"].replace("%d", name).replace("/etc/harbinger", name)
        env = {**os.environ, "NOTIFY_SOCKET": str(folder / "notify"), "STATE_DIRECTORY": name, "CREDENTIALS_DIRECTORY": name,
               "WATCHDOG_USEC": str(1000000 * int(options["WatchdogSec"]))}
        with open(folder / "log", "wb") as log, subprocess.Popen(shlex.split(command), env=env, stderr=log) as process:
            try:
                wait_until(lambda: told("READY=1"), what=lambda: (folder / "log").read_text(encoding="utf-8"))
                for reload in (value for option, value in unit if option == "ExecReload"):
                    _run(*shlex.split(reload.replace("/etc/harbinger", name)), env={**os.environ, "MAINPID": str(process.pid)})
                wait_until(lambda: told("RELOADING=1"), what="RELOADING=1")
                wait_until(lambda: told("WATCHDOG=1"), what="WATCHDOG=1")
                process.send_signal(signal.SIGTERM)
                equal(process.wait(60), 0, "exit code")
            finally:
                process.kill()
        wait_until(lambda: told("STOPPING=1"), what="STOPPING=1")
        assert (folder / "predictor.%2F.jobs.snapshot").exists(), "nothing was kept in the state folder"


def the_composed_daemon_accepts_its_configuration():
    text = (DEPLOY / "container/compose.yaml").read_text(encoding="utf-8").replace("${HARBINGER_PASSWORD}", "sesame")
    # podman-compose knows no secrets from the environment, and Docker puts none into a read-only container.
    assert "secrets" not in text, "secrets"
    services = yaml.safe_load(text)["services"]
    arguments, env = ["--config", str(DEPLOY / "container/harbinger.yaml")], {**os.environ, **services["harbinger"]["environment"]}
    equal(_run(harness.DAEMON, "--check", *arguments, env=env).splitlines()[0], f"{arguments[1]}: ok", "what --check says")
    printed = _run(harness.DAEMON, "--print-config", *arguments, env=env)
    assert "uri: amqp://harbinger:***@rabbitmq/ # HARBINGER_AMQP_URI\n" in printed, printed
    scraped = yaml.safe_load((DEPLOY / "prometheus/prometheus.yaml").read_text(encoding="utf-8"))["scrape_configs"]
    for job in scraped:
        host = job["static_configs"][0]["targets"][0].split(":")[0]
        assert host in services, f"Prometheus asks {host}, which is no service"


def _false_clock(folder):
    """The environment of a process whose time follows a file, and that file: minutes are short with it."""
    library, = pathlib.Path("/usr/lib").glob("*/faketime/libfaketime.so.1")
    clock = pathlib.Path(folder, "clock")
    clock.write_text("+0", encoding="ascii")
    return {"LD_PRELOAD": str(library), "FAKETIME_TIMESTAMP_FILE": str(clock), "FAKETIME_NO_CACHE": "1"}, clock


def _advice_on_the_order(daemon):
    """Without the problems of health, such as that these jobs have no worker."""
    status = daemon.status()
    return status["problems"][status["health"]["problems"]:]


def _ack_ten_at_once(channel, method, *_):
    if method.delivery_tag % 10 == 0:
        channel.basic_ack(method.delivery_tag, multiple=True)
    if method.delivery_tag == 200:
        channel.stop_consuming()


def workers_that_hold_too_much_are_told():
    """After a whole minute. The second time one worker holds all that workers may have, and the whole window besides."""
    harness.delete_topology()
    address = workers.free_address()
    with tempfile.TemporaryDirectory() as name:
        env, clock = _false_clock(name)
        with Daemon({**PROXY, "proxy.listen": address, "amqp.heartbeat": "1h", "intake.channels": 1, "intake.window": 30,
                     "intake.worker_bytes": 0}, env=env) as daemon:
            with pika.BlockingConnection(pika.URLParameters(f"amqp://guest:guest@{address}/%2f?heartbeat=0")) as batcher:
                channel = batcher.channel()
                channel.basic_qos(prefetch_count=20)
                channel.basic_consume(oracle.INTAKE, _ack_ten_at_once)
                daemon.wait_serving()
                oracle.publish(200)
                channel.start_consuming()
                wait_until(lambda: daemon.status()["intake"]["acked"] == 200, what="200 acks")
                wait_until(lambda: daemon.status()["uptime_s"] > 2, what="a minute that has begun")
                equal(daemon.status()["problems"], [], "problems before the minute is over")
                clock.write_text("+61", encoding="ascii")
                daemon.wait_log("event=useless.large_prefetch")
                equal(daemon.metrics()["harbinger_useless_large_prefetch"], 1, "the metric")
            with pika.BlockingConnection(pika.URLParameters(f"amqp://guest:guest@{address}/%2f?heartbeat=0")) as connection:
                connection.channel().basic_consume(oracle.INTAKE, lambda *_: None)
                daemon.wait_serving()
                oracle.publish(40, first=200)
                wait_until(lambda: daemon.status()["broker"]["in_flight"] == 30, what="a worker with all of the window")
                clock.write_text("+122", encoding="ascii")
                daemon.wait_log("raise intake.worker_bytes")


def jobs_that_are_all_alike_and_workers_that_report_nothing_are_told():
    """After a whole minute, too."""
    harness.delete_topology()
    with tempfile.TemporaryDirectory() as name, harness.connect() as connection:
        env, clock = _false_clock(name)
        with Daemon({"amqp.heartbeat": "1h"}, env=env) as daemon:
            channel = connection.channel()
            channel.basic_consume(oracle.WORK, lambda *_: None, auto_ack=True)
            for _ in range(100):
                channel.basic_publish("", oracle.INTAKE, b"", pika.BasicProperties(type="t"))
            wait_until(lambda: daemon.status()["work"]["confirmed"] == 100, what="100 forwarded jobs")
            wait_until(lambda: daemon.status()["uptime_s"] > 2, what="a minute that has begun")
            clock.write_text("+61", encoding="ascii")
            daemon.wait_log("event=useless.no_reports")
            daemon.wait_log("event=useless.one_key")
            equal(len(_advice_on_the_order(daemon)), 2, "pieces of advice")
            equal([daemon.metrics()[f"harbinger_useless_{what}"] for what in ("no_reports", "one_key")], [1, 1], "metrics")


@harness.idle_workers()
def levels_by_hand_need_no_reports():
    """Nobody is told for a minute without any."""
    harness.delete_topology()
    with tempfile.TemporaryDirectory() as name:
        env, clock = _false_clock(name)
        with Daemon({"mode": "static", "amqp.heartbeat": "1h"}, env=env) as daemon:
            oracle.publish(50)
            oracle.wait_forwarded(daemon)
            wait_until(lambda: daemon.status()["uptime_s"] > 2, what="a minute that has begun")
            clock.write_text("+61", encoding="ascii")
            wait_until(lambda: daemon.status()["uptime_s"] > 65, what="a look at it")
            equal(_advice_on_the_order(daemon), [], "advice")


def _replace_reports_exchange(kind):
    harness.delete_queues(exchanges=[harness.REPORTS_EXCHANGE])
    with harness.connect() as connection:
        connection.channel().exchange_declare(harness.REPORTS_EXCHANGE, kind, durable=True)


def a_difference_that_was_mended_is_told_no_longer():
    """Also one that stops nothing, a minute after the last look."""
    harness.delete_topology()
    with tempfile.TemporaryDirectory() as name:
        env, clock = _false_clock(name)
        with Daemon({"amqp.heartbeat": "1h"}, env=env) as daemon:
            _replace_reports_exchange("direct")
            harness.ctl("close_all_connections", "so that it looks")
            wait_until(lambda: daemon.metrics()["harbinger_topology_problem"] == 1, what="the difference in the metrics")
            _replace_reports_exchange("fanout")
            clock.write_text("+61", encoding="ascii")
            wait_until(lambda: daemon.metrics()["harbinger_topology_problem"] == 0, what="that it is over")
            equal(daemon.status()["problems"], [], "problems")


harness.main(globals())
