"""With nothing configured, both backends find the kind of job, and `harbinger keys` shows it at once."""
import contextlib
import json
import re
import subprocess

import pika
from vhost import INTAKE, WORK, Daemon, Vhost, harness

equal = harness.equal
BACKENDS = ({"backend": "sidecar"}, {"backend": "proxy", "proxy.listen": "127.0.0.1:0"})
SYMFONY = (r'O:36:\"Symfony\\Component\\Messenger\\Envelope\":2:{'
           r's:44:\"\0Symfony\\Component\\Messenger\\Envelope\0stamps\";a:0:{}'
           r's:45:\"\0Symfony\\Component\\Messenger\\Envelope\0message\";O:8:\"App\\Ping\":0:{}}')


def _cli(daemon, *words):
    address = re.findall(r"event=http.up address=(\S+)", daemon.log())[-1]
    return subprocess.run([str(harness.BUILD / "src/cli/harbinger"), *words, "--http", address], encoding="utf-8", check=True,
                          timeout=60, stdout=subprocess.PIPE).stdout


def _publish(v, body="", key=INTAKE, headers=None):
    text = body if isinstance(body, str) else json.dumps(body)
    v.channel.basic_publish("amq.topic", key, text, pika.BasicProperties(headers=headers))


def _wait_for_keys(daemon, jobs):
    """Returns {name: (source, jobs)} once so many jobs have arrived."""
    def listed():
        return {key["name"]: (key["source"], key["jobs"]) for key in json.loads(daemon.http("/keys")[1])["keys"]}
    harness.wait_until(lambda: sum(count for _, count in listed().values()) == jobs, what=listed)
    return listed()


@contextlib.contextmanager
def _worker(v, daemon):
    """The daemon takes no job until a worker consumes."""
    if "proxy.listen" in daemon.settings:
        daemon.wait_log("event=proxy.up")
    ports = re.findall(r"event=proxy.up address=\S*:(\d+)", daemon.log())
    with harness.connect(v.uri(port=ports[-1] if ports else None)) as connection:
        connection.channel().basic_consume(INTAKE if ports else WORK, lambda *_: None)
        yield


def _with_each_backend(test, settings=None):
    for backend in BACKENDS:
        with Vhost() as v:
            v.channel.queue_bind(v.declare(INTAKE), "amq.topic", "#")
            with Daemon({**backend, **(settings or {})}, uri=v.uri()) as daemon, _worker(v, daemon):
                test(v, daemon)


def kinds_are_listed_before_any_duration_is_known():
    def test(v, daemon):
        _publish(v, headers={"retries": 1, "__TypeId__": "com.shop.Order"})
        _publish(v, headers={"job_type": 7})
        _publish(v, {"job_class": "Billing::InvoiceJob", "arguments": ["x" * 100000]})
        _publish(v, {"pattern": "größe/ändern"})
        _publish(v, SYMFONY)
        for key in ("order.17.paid", "order.18.paid", INTAKE, WORK):
            _publish(v, key=key)
        equal(_wait_for_keys(daemon, 9), {
            "-/com.shop.Order": ("header:__TypeId__", 1), "-/7": ("header:job_type", 1),
            "-/Billing::InvoiceJob": ("json:job_class", 1), "-/größe/ändern": ("json:pattern", 1),
            "-/App\\Ping": ("symfony", 1), "-/order.*.paid": ("routing_key", 2), "-": (None, 2)})
        table = _cli(daemon, "keys")
        assert re.search(r"^Billing::InvoiceJob +0 +- +- .* \d+ \w+$", table, re.M), table
        assert "\n(unnamed jobs) " in table, table
        assert max(map(len, table.splitlines())) <= 80, table
        for typed, name in (("-/größe/ändern", "größe/ändern"), ("größe/ändern",) * 2, ("Billing::InvoiceJob",) * 2,
                            ("-/App%5CPing", "App\\Ping")):
            said = _cli(daemon, "why", typed)
            assert said.startswith(f"{name}: ") and "\nsource      " in said and "none yet" in said, said
    _with_each_backend(test)


def users_name_their_own_sources():
    def test(v, daemon):
        _publish(v, {"job": {"name": "ocr", "pages": [300]}, "type": "ignored"})
        _publish(v, "not JSON", key="scan.9fceb02d")
        equal(_wait_for_keys(daemon, 2), {"amq.topic/ocr/s8": ("json:job.name", 1), "amq.topic/scan.*": ("routing_key", 1)})
    _with_each_backend(test, {"key.producer": "[exchange]", "key.label": "[json:job.name, routing_key]",
                              "key.size": "json:job.pages.0"})


@harness.idle_workers()
def a_report_teaches_the_kind_that_was_found():
    with Vhost() as v:
        v.channel.queue_bind(v.declare(INTAKE), "amq.topic", "#")
        with Daemon(uri=v.uri()) as daemon:
            _publish(v, {"job_class": "Billing::InvoiceJob"})
            report = {"id": v.get(WORK)[1].headers["x-harbinger-id"], "duration_ms": 40}
            v.channel.basic_publish("harbinger.reports", "", json.dumps(report))
            harness.wait_until(lambda: daemon.status()["predictor"]["learned"] == 1, what=daemon.status)
            keys = json.loads(_cli(daemon, "keys", "--json", "--sort", "key"))
            equal([(key["key"], key["samples"], key["source"]) for key in keys],
                  [("-/", 1, None), ("-/Billing%3A%3AInvoiceJob", 1, "json:job_class")])


@harness.idle_workers()
def the_chain_estimates_a_new_size_from_its_kind():
    """Each backend learns one duration: from a report, or from an ack at the proxy."""
    for backend in BACKENDS:
        with Vhost() as v:
            v.channel.queue_bind(v.declare(INTAKE), "amq.topic", "#")
            with Daemon({**backend, "key.chain": "true", "key.size": "header:pages"}, uri=v.uri()) as daemon:
                _publish(v, headers={"job_type": "ocr", "pages": 300})
                _finish_one_job(v, daemon)
                harness.wait_until(lambda: daemon.status()["predictor"]["learned"] == 1, what=daemon.status)
                keys = json.loads(_cli(daemon, "keys", "--json", "--sort", "key"))
                equal([(key["key"], key["samples"]) for key in keys], [("-/", 1), ("-/ocr", 1), ("-/ocr/s8", 1)])
                why = json.loads(_cli(daemon, "why", "--json", "-/ocr/s2"))
                equal((why["reason"], why["estimate_ms"]), ("family", keys[1]["estimate_ms"]))
                said = _cli(daemon, "why", "-/ocr/s2")
                assert re.search(r"for ocr \(.* from 1 duration\)\n.* for -/ocr/s2 \(no durations\)", said), said


def _finish_one_job(v, daemon):
    if "proxy.listen" not in daemon.settings:
        report = {"id": v.get(WORK)[1].headers["x-harbinger-id"], "duration_ms": 40}
        v.channel.basic_publish("harbinger.reports", "", json.dumps(report))
        return
    daemon.wait_log("event=proxy.up")
    with harness.connect(v.uri(port=re.findall(r"event=proxy.up address=\S*:(\d+)", daemon.log())[-1])) as connection:
        channel = connection.channel()
        channel.basic_qos(prefetch_count=1)
        method, _, _ = next(channel.consume(INTAKE, inactivity_timeout=60))
        connection.sleep(0.05)
        channel.basic_ack(method.delivery_tag)


@harness.idle_workers()
def a_source_full_of_ids_is_reported():
    with Vhost() as v:
        v.channel.queue_bind(v.declare(INTAKE), "amq.topic", "#")
        with Daemon(uri=v.uri()) as daemon:
            for number in range(500):
                _publish(v, {"type": f"ticket {number}"})
            v.wait_depth(WORK, 500)
            assert "ignored because json:type keeps producing new values" in _cli(daemon, "keys")


if __name__ == "__main__":
    harness.main(globals())
