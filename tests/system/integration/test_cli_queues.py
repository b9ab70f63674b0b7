"""The operator commands with a list of queues, and where `parked redrive` sends a job."""
import concurrent.futures
import contextlib
import http.server
import json
import pathlib
import re
import subprocess
import tempfile
import threading

import grpc
import pika

from vhost import Daemon, Vhost, harness

equal = harness.equal

CLI = harness.BUILD / "src/cli/harbinger"
PROXY = {"backend": "proxy", "proxy": {"listen": "127.0.0.1:0"}}
PARKED = "harbinger.parked"  # the base of each queue's own parked queue
SHARED = "shared.parked"


def _run(*words, code=0):
    done = subprocess.run([str(CLI), *words], text=True, capture_output=True, timeout=120, check=False)
    assert code in (None, done.returncode), f"{words}: exit code {done.returncode}: {done.stdout} {done.stderr}"
    return json.loads(done.stdout) if "--json" in words and done.stdout else done.stdout + done.stderr


@contextlib.contextmanager
def _configuration(v, *entries, **options):
    with tempfile.TemporaryDirectory() as folder:
        path = pathlib.Path(folder) / "harbinger.yaml"
        intake = {"ignore_rules": ["policies"], **options.get("intake", {})}
        path.write_text(json.dumps({"amqp": {"uri": v.uri()}, **options, "intake": intake, "queues": entries}))
        yield f"--config={path}"


def _park(v, parked, body, origin=None, key=None):
    headers = {"x-harbinger-parked-reason": "refused", "x-harbinger-origin": origin, "x-harbinger-routing-key": key}
    v.channel.basic_publish("", v.declare(parked), body,
                            pika.BasicProperties(headers={name: value for name, value in headers.items() if value}))


def _sharing(name):
    """The entry of a queue that parks where others do."""
    return {"name": name, "parked": {"queue": SHARED}}


def a_command_for_one_queue_never_guesses():
    with Vhost() as v, Vhost() as w:
        for vhost, name in (v, "a"), (v, "b"), (w, "a"):
            vhost.declare(f"harbinger.work.{name}")
            vhost.channel.basic_publish("", vhost.declare(name), b"job")
        with _configuration(v, {"name": "a"}, {"name": "b"}, {"name": "a", "vhost": w.name}) as config:
            said = _run("purge", "--yes", config, code=2)
            assert "--queue" in said and f"'b' in vhost '{v.name}'" in said, said
            assert "add --vhost" in _run("purge", "--yes", config, "--queue=a", code=2)
            assert "no entry covers" in _run("purge", "--yes", config, "--queue=c", code=2)
            assert "is empty" in _run("purge", "--yes", config, "--queue=", code=2)
            equal(_run("purge", "--yes", "--json", config, "--queue=a", f"--vhost={w.name}")["intake"], 1)
            equal((v.depth("a"), v.depth("b"), w.depth("a")), (1, 1, 0))
        with _configuration(v, {"name": "b"}, {"match": "*"}, **PROXY) as config:
            assert "match '*'" in _run("purge", "--yes", config, code=2)
        with _configuration(v, {"name": "b"}) as config:
            equal(_run("purge", "--yes", "--json", config)["intake"], 1)
        equal((v.depth("a"), v.depth("b")), (1, 0))


def parked_list_covers_all_named_queues():
    with Vhost() as v, Vhost() as w:
        _park(v, f"{PARKED}.a", b"1")
        _park(w, f"{PARKED}.b", b"2")
        _park(v, f"{PARKED}.r.1", b"3")
        entries = {"name": "a"}, {"name": "unused"}, {"name": "b", "vhost": w.name}, {"match": "r.*"}
        with _configuration(v, *entries, **PROXY) as config:
            listed = _run("parked", "list", "--json", config)
            equal([(one["vhost"], one["queue"]) for one in listed["messages"]], [(v.name, "a"), (w.name, "b")])
            equal(([one["total"] for one in listed["queues"]], listed["total"]), ([1, 0, 1], 2))
            said = _run("parked", "list", config, f"--vhost={w.name}")
            assert f"queue 'b' in vhost '{w.name}':" in said and "'a'" not in said and "match entry" in said, said
            equal(_run("parked", "show", "1", "--json", config, "--queue=r.1")["payload"], "3")


def check_covers_all_named_queues():
    with Vhost() as v, Vhost() as w:
        v.declare("a")
        with _configuration(v, {"name": "a"}, {"name": "typo", "vhost": w.name}, {"match": "r.*"}, **PROXY) as config:
            result = _run("check", "--json", config, code=1)
            equal({(one["vhost"], one["queue"]) for one in result["findings"]}, {(w.name, "typo")})
            assert "match entry" in result["not_checked"][-1]["what"], result
            assert f"queue 'typo' in vhost '{w.name}':\n" in _run("check", config, code=1)
            equal(_run("check", "--json", config, "--queue=a", code=None)["findings"], [])
            _run("check", config, "--queue=other", code=2)


def check_prints_what_queues_have_in_common_once():
    with Vhost() as v:
        entries = [{"name": v.declare(name, {"x-max-priority": 2} if name in "bd" else None)} for name in "abcd"]
        with _configuration(v, *entries, **PROXY) as config:
            lines = _run("check", config, code=3).splitlines()
        rules = [line.rpartition("; for ")[2] for line in lines if line.startswith("rule: ")]
        equal(rules, [", ".join(f"queue '{name}' in vhost '{v.name}'" for name in "bd")], lines)
        equal([line.endswith("; for all 4 queues") for line in lines], [False, True, True, False], lines)


def a_parked_job_goes_back_to_where_it_came_from():
    with Vhost() as v:
        v.declare("orders")
        settings = {"broker.max_attempts": 1, "backend": "proxy", "rpc.listen": "", "proxy.listen": "127.0.0.1:0",
                    "broker.ttl": "1ms", "intake.idle_after": "0"}
        with Daemon(settings, uri=v.uri(), queue=_sharing("media")):
            v.channel.basic_publish("", "media", b"expired", pika.BasicProperties(headers={"x-harbinger-origin": "forged"}))
            v.wait_depth(SHARED, 1)
        _park(v, SHARED, b"without an origin")
        said = v.cli("parked", "redrive", "all", queue=_sharing("orders"))
        assert "redriven: 2\n1 of them came from another queue" in said, said
        equal(v.get("orders")[2], b"without an origin")
        _, properties, body = v.get("media")
        equal((body, properties.headers or {}), (b"expired", {}))


def a_job_stays_parked_if_its_origin_cannot_take_it():
    with Vhost() as v:
        orders = _sharing(v.declare("orders"))
        _park(v, SHARED, b"job", origin="gone", key="k")
        assert "no queue 'gone'" in v.cli("parked", "redrive", "all", queue=orders, code=1)
        v.wait_depth(SHARED, 1)
        v.cli("parked", "redrive", "all", "--ignore-origin", queue=orders)
        equal(v.get("orders")[0].routing_key, "k")


def two_queues_can_be_redriven_at_once():
    with Vhost() as v, _configuration(v, {"name": "a"}, {"name": "b"}) as config:
        for name in "ab" * 50:
            _park(v, f"{PARKED}.{name}", name.encode(), origin=v.declare(name), key="k")
        with concurrent.futures.ThreadPoolExecutor() as pool:
            list(pool.map(lambda name: _run("parked", "redrive", "all", config, f"--queue={name}"), "ab"))
        for name in "ab":
            equal({(got[0].routing_key, got[2]) for got in (v.get(name) for _ in range(50))}, {("k", name.encode())})
            equal(v.depth(name), 0)


def a_running_daemon_answers_for_the_named_queue():
    options = {"backend": "proxy", "rpc": {"listen": "127.0.0.1:0"}, "intake": {"idle_after": 0}}
    with Vhost() as v, _configuration(v, {"name": v.declare("a")}, {"name": v.declare("b c")}, **options) as config:
        v.channel.basic_publish("", "b c", b"job", pika.BasicProperties(type="resize"))
        with Daemon(uri=v.uri(), config=config.removeprefix("--config=")) as daemon:
            ports = dict(re.findall(r"event=(http|rpc)\.up address=(\S+)", daemon.log().replace('"', "")))
            web, connect = f"--http={ports['http']}", f"--connect={ports['rpc']}"
            harness.wait_until(lambda: "resize" in _run("keys", web, "--queue=b c"))
            assert "resize" not in _run("keys", web, "--queue=a")
            assert "no such queue" in _run("keys", web, "--queue=c", code=1)
            equal([_run("status", "--json", connect, f"--queue={name}")["waiting"] for name in ("a", "b c")], [0, 1])
            assert "no such queue" in _run("status", connect, "--queue=c", code=4)
            status = _run("status", "--json", connect)
            equal((status["waiting"], [(one["name"], one["waiting"]) for one in status["queues"]]), (0, [("a", 0), ("b c", 1)]))
            assert f"queue 'b c' in vhost '{v.name}': 1 waiting" in _run("status", connect)
            assert "queue 'a'" not in _run("status", connect, "--queue=b c")
            assert re.search("only about queue 'a'.*\n  queue 'b c'", _run("dlq", "list", connect))
            assert "only about" not in _run("dlq", "list", connect, "--queue=a")


def keys_why_and_top_tell_the_queues_apart():
    kind = "a_kind_whose_name_is_wider_than_its_column"
    with Vhost() as v, _configuration(v, *({"name": v.declare(name)} for name in "abc"), **PROXY) as config, \
            Daemon(uri=v.uri(), config=config.removeprefix("--config=")) as daemon, contextlib.ExitStack() as stack:
        ports = dict(re.findall(r"event=(http|proxy)\.up address=\S*:(\d+)", daemon.log().replace('"', "")))
        web = f"--http=127.0.0.1:{ports['http']}"
        for name in "bc":
            parameters = pika.URLParameters(v.uri(port=int(ports["proxy"])))
            parameters.client_properties, parameters.heartbeat = {"connection_name": f"worker-of-{name}"}, 0
            stack.enter_context(pika.BlockingConnection(parameters)).channel().basic_consume(name, print)
            v.channel.basic_publish("", name, b"job", pika.BasicProperties(type=kind))

        def queues_with_the_kind():
            return [key["queue"] for key in _run("keys", "--json", web) if key["name"] == f"-/{kind}"]
        harness.wait_until(lambda: queues_with_the_kind() == ["b", "c"], what=queues_with_the_kind)
        table = _run("keys", web)
        assert table.count(f"\n{kind}\n") == 2 and max(map(len, table.splitlines())) <= 80, table
        why = _run("why", f"-/{kind}", "--json", web)
        equal((why["queue"], [one["queue"] for one in why["queues"]]), ("b", ["b", "c"]))
        said = _run("status", web, "--queue=c")  # one screen of top
        assert "worker-of-c" in said and "worker-of-b" not in said, said


def the_queue_is_sent_over_http():
    paths = []

    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            paths.append(self.path)
            self.send_response(404)
            self.end_headers()
            self.wfile.write(b'{"error": "there is no such queue"}')

        def log_message(self, *_):
            pass

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        for words in ["keys"], ["why", "p/l"], ["top"], ["status"], ["status", "--json"]:
            said = _run(*words, f"--http=127.0.0.1:{server.server_port}", "--queue=a&b c", "--vhost=/", code=1)
            assert "there is no such queue" in said, said
        server.shutdown()
    equal(paths, [f"{path}queue=a%26b%20c&vhost=%2F"
                  for path in ("/keys?limit=1000&", "/why?key=p%2Fl&", "/status?", "/status?", "/status?")])


def _printed(command: str, answer: dict[str, object]) -> str:
    """What the command makes of this answer of the daemon."""
    class Handler(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(200)
            self.end_headers()
            self.wfile.write(json.dumps(answer).encode())

        def log_message(self, *_):
            pass

    with http.server.HTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            return _run(command, f"--http=127.0.0.1:{server.server_port}")
        finally:
            server.shutdown()


def gain_prints_a_range_where_chance_decides_a_kinds_change() -> None:
    def row(luck: dict[str, float] | None, **members: object) -> dict[str, object]:
        return {"jobs": 30, "fifo": {"mean_ms": 2000, "longest_wait_ms": 4000}, "luck": luck,
                "harbinger": {"mean_ms": 3000, "longest_wait_ms": 8000}, **members}

    kinds = [row({"least": -0.124, "most": 0.506}, name="-/export", queue="a",
                 slow=row({"least": -0.002, "most": 0.8}, above_ms=1500)),
             row(None, name="-/mail", queue="b")]
    said = _printed("gain", {"queues": [row(None, vhost="/", queue="a", mode="shadow", compared_queues=2, kinds=kinds)]})
    lines = [" ".join(line.split()) for line in said.partition("kind, by work")[2].strip().splitlines()[1:]]
    equal(lines, ["export 30 2.0 s 3.0 s varies 4.0 s 8.0 s", "changes by -12 to +51 %", "in the queue a",
                  "those above 1.5 s 30 2.0 s 3.0 s varies 4.0 s 8.0 s", "changes by +0 to +80 %",
                  "mail 30 2.0 s 3.0 s +50 % 4.0 s 8.0 s", "in the queue b"])
    said = _printed("gain", {"queues": [row({"least": 0.3, "most": 0.7}, vhost="/", queue="a", mode="shadow", kinds=[])]})
    assert "mean latency 2.0 s 3.0 s varies changes by +30 to +70 % median" in " ".join(said.split()), said


def a_key_without_samples_shows_its_wait_but_no_duration():
    keys = [{"key": "p/new", "name": "p/new", "samples": 0, "mean_ms": 0, "tail_ms": 0, "wait_median_ms": 30},
            {"key": "p/old", "name": "p/old", "samples": 7, "mean_ms": 10, "tail_ms": 20, "wait_median_ms": None}]
    table = _printed("keys", {"keys": keys})
    assert re.search(r"^p/new +0 +- +- +30 ms ", table, re.M) and re.search(r"^p/old +7 +10 ms +20 ms +- ", table, re.M), table


def the_queue_is_sent_over_grpc():
    seen = []

    class Handler(grpc.GenericRpcHandler):
        def service(self, details):
            metadata = dict(details.invocation_metadata)
            seen.append((metadata.get("harbinger-queue"), metadata.get("harbinger-vhost")))

    server = grpc.server(concurrent.futures.ThreadPoolExecutor(2), [Handler()])
    connect = f"--connect=127.0.0.1:{server.add_insecure_port('127.0.0.1:0')}"
    server.start()
    try:
        commands = (["status"], ["drain"], ["dlq", "list"], ["dlq", "show", "1"], ["dlq", "redrive", "--all"],
                    ["dlq", "purge", "--all", "--yes"])
        for words in commands:
            _run(*words, connect, "--queue=a", "--vhost=/", code=1)
        _run("drain", connect, code=1)
        _run("drain", connect, "--queue=a ", code=2)
        with Vhost() as v, _configuration(v, {"name": v.declare("b")}, **PROXY) as config:
            _run("purge", "--yes", config, connect, code=1)
        equal(seen, [("a", "/")] * len(commands) + [(None, None), ("b", v.name)])
    finally:
        server.stop(0)


if __name__ == "__main__":
    harness.main(globals())
