"""What docs/proxy.md says about the ports: their defaults, what they expose, and the warnings."""
import itertools
import json
import os
import pathlib
import re
import socket as sockets
import struct
import subprocess
from typing import Any

import pika
import yaml

from secured import TOKEN, get, harness, make_certificate

import rpc
from group import JOBS, Group

equal = harness.equal
CLI = harness.BUILD / "src/cli/harbinger"
PORTS = ("http", "rpc", "proxy")


def _run(*command: object) -> subprocess.CompletedProcess[str]:
    return subprocess.run(list(map(str, command)), capture_output=True, text=True, check=False, timeout=200)


def _check(daemon: Any, *more: str) -> subprocess.CompletedProcess[str]:
    return _run(CLI, "check", *daemon.arguments()[1:], *more)


def _port(daemon: Any, name: str) -> int:
    return int(re.findall(rf"event={name}\.up address=\S*:(\d+)", daemon.log())[-1])


def _listening_ports(daemon: Any) -> set[int]:
    process = pathlib.Path(f"/proc/{daemon.process.pid}")
    own = {os.path.realpath(fd).rpartition("/")[2] for fd in (process / "fd").iterdir()}
    rows = [line.split() for table in (process / "net").glob("tcp*") for line in table.read_text("ascii").splitlines()[1:]]
    return {int(row[1].split(":")[1], 16) for row in rows if row[3] == "0A" and f"socket:[{row[9]}]" in own}


def _token_file(group: Any) -> Any:
    (group.folder / "token").write_text(TOKEN + "\n", encoding="ascii")
    return group.folder / "token"


def _warnings(daemon: Any) -> list[tuple[str, str]]:
    """Returns (port, option to set) for each warning, after checking that the log, /status and `check` agree."""
    warnings = json.loads(get(daemon, "/status", TOKEN)[2])["warnings"]
    equal(json.loads(_check(daemon, "--json").stdout)["warnings"], warnings, "check --json")
    equal(re.findall(r"^warning: (.*)", _check(daemon).stdout, re.M),
          [f"{one['where']}: {one['what']}; fix: {one['fix']}" for one in warnings], "check")
    equal(re.findall(r'level=warning event=port.exposed option=(\S+) .* fix="(.*)"', daemon.log()),
          [(one["where"], one["fix"]) for one in warnings], "the log")
    return [(one["where"], one["fix"].split()[1].rstrip(",")) for one in warnings]


def the_page_states_the_defaults() -> None:
    defaults = yaml.safe_load(_run(harness.DAEMON, "--print-defaults").stdout)
    equal([defaults[name]["listen"] for name in PORTS], ["127.0.0.1:9690", "", ""])
    page = (harness.ROOT / "docs/proxy.md").read_text("utf-8")
    for name in PORTS:
        address = defaults[name]["listen"]
        assert f"| `{name}.listen` | {f'`{address}`' if address else 'off'}" in page, name
        assert not defaults[name]["certificate"] and not defaults[name].get("token_file"), defaults[name]


def init_and_the_examples_leave_grpc_off() -> None:
    with Group() as group:
        written = yaml.safe_load(_run(CLI, "init", "--backend=proxy", f"--uri={group.vhost.uri()}", "--no-policies",
                                      "--out=-").stdout)
    equal([written.get(name, {}).get("listen") for name in PORTS], ["127.0.0.1:9690", None, "127.0.0.1:5673"])
    config_map = next(yaml.safe_load_all((harness.ROOT / "deploy/kubernetes/harbinger.yaml").read_text("utf-8")))
    assert "rpc" not in yaml.safe_load(config_map["data"]["harbinger.yaml"])
    services = yaml.safe_load((harness.ROOT / "deploy/container/compose.yaml").read_text("utf-8"))["services"]
    equal([port for one in services.values() for port in one.get("ports", []) if not port.startswith("127.0.0.1:")], [])


def a_proxy_without_a_port_for_workers_is_refused() -> None:
    for lines in ["backend=proxy", "queues=[{name: jobs}]"], ["queues=[{name: jobs, backend: proxy}]"]:
        check = [harness.DAEMON, "--check", "--config=/dev/null", *(f"--set={line}" for line in lines)]
        refused = _run(*check)
        assert refused.returncode == 2 and "set proxy.listen" in refused.stderr and "rpc.listen" in refused.stderr, refused
        equal([_run(*check, f"--set={name}.listen=127.0.0.1:0").returncode for name in ("proxy", "rpc")], [0, 0])


def an_empty_address_closes_its_port() -> None:
    for closed in PORTS:
        with Group() as group:
            socket = group.folder / "admin.sock"
            daemon = group.daemon({"admin.socket": socket,
                                   **{f"{name}.listen": "" if name == closed else "127.0.0.1:0" for name in PORTS}})
            equal(_listening_ports(daemon), {_port(daemon, name) for name in PORTS if name != closed})
            assert socket.is_socket()


def the_commands_use_the_admin_socket_while_grpc_is_off() -> None:
    with Group() as group:
        socket = group.folder / "admin.sock"
        daemon = group.daemon({"admin.socket": socket, "rpc.listen": "", "rpc.token_file": group.folder / "unused"})
        config = group.folder / "harbinger.yaml"
        config.write_text(f"backend: proxy\nqueues: [{{name: {JOBS}}}]\nadmin: {{socket: {socket}}}\n", encoding="ascii")
        listed = _run(CLI, "dlq", "list", "--config", config)
        equal(listed.returncode, 0, listed.stderr)
        equal(_run(CLI, "drain", "--connect", f"unix:{socket}").returncode, 0)
        daemon.wait_log("event=rpc.drain")


def without_a_token_only_probes_answer_to_a_foreign_host() -> None:
    own = ["127.0.0.1", "192.0.2.7:9690", "[::1]:9690", "localhost", "LocalHost:80"]
    foreign = ["rebound.example", "rebound.example:9690", "127.0.0.1.rebound.example", "localhost.rebound.example", "example."]
    for listen, accepted, refused in (("127.0.0.1:0", own, [*foreign, "harbinger:9690", "local"]),
                                      ("0.0.0.0:0", [*own, "harbinger:9690"], foreign)):
        with Group() as group:
            daemon = group.daemon({"http.listen": listen})
            equal([get(daemon, "/status", Host=host)[0] for host in accepted], [200] * len(accepted))
            for host, path in itertools.product(refused, ("/", "/web/app.js", "/status", "/metrics", "/overview")):
                status, _, text = get(daemon, path, Host=host)
                assert status == 403 and "set http.token_file" in text, (host, path, status, text)
            equal([get(daemon, path, Host=foreign[0])[::2] for path in ("/livez", "/readyz")], [(200, "ok\n")] * 2)
    with Group() as group:
        daemon = group.daemon({"http.token_file": _token_file(group)})
        equal([get(daemon, "/status", token, Host=foreign[0])[0] for token in (TOKEN, None)], [200, 401])


def the_sidecar_has_no_grpc_port() -> None:
    with Group() as group:
        daemon = group.daemon({"rpc.listen": "0.0.0.0:0"}, backend="sidecar")
        equal((_listening_ports(daemon), _warnings(daemon)), ({_port(daemon, "http")}, []))


def grpc_hands_out_jobs_without_a_login_even_beside_the_proxy() -> None:
    rpc.need_grpc()
    with Group() as group:
        daemon = group.daemon({"rpc.listen": "127.0.0.1:0"})
        group.publish(1)
        with rpc.Client(f"127.0.0.1:{_port(daemon, 'rpc')}") as client:
            job = client.register().pull()
            equal(job.payload, b"0")
            client.ack(job)
            assert client.submit(b"new")


def a_token_protects_grpc_and_does_not_allow_draining() -> None:
    rpc.need_grpc()
    with Group() as group:
        token, socket = _token_file(group), group.folder / "admin.sock"
        daemon = group.daemon({"rpc.listen": "127.0.0.1:0", "rpc.token_file": token, "admin.socket": socket})
        address = f"127.0.0.1:{_port(daemon, 'rpc')}"
        with rpc.Client(address) as client:
            equal(rpc.refused(client.register)[0], "UNAUTHENTICATED")
        refused = _run(CLI, "drain", "--connect", address, "--token-file", token)
        assert refused.returncode == 1 and "admin.token_file" in refused.stderr, refused
        equal(socket.stat().st_mode & 0o777, 0o660)
        equal(_run(CLI, "drain", "--connect", f"unix:{socket}").returncode, 0)


def status_shows_names_unless_it_has_a_token() -> None:
    with Group() as group:
        daemon = group.daemon()
        group.worker(daemon)
        group.publish(1, kind="send_invoice")
        harness.wait_until(lambda: "send_invoice" in get(daemon, "/keys")[2], what="the task's name")
        status = daemon.status()
        equal((status["intake"]["queue"], status["broker"]["proxy"]["clients"][0]["user"]), (JOBS, "guest"))
    with Group() as group:
        daemon = group.daemon({"http.token_file": _token_file(group)})
        equal([get(daemon, path)[0] for path in ("/status", "/keys", "/metrics", "/livez")], [401, 401, 401, 200])


def the_proxy_needs_a_rabbitmq_login() -> None:
    with Group() as group:
        uri = group.vhost.uri(port=_port(group.daemon(), "proxy"))
        harness.connect(uri).close()
        try:
            pika.BlockingConnection(pika.URLParameters(uri.replace(":guest@", ":wrong@"))).close()
        except pika.exceptions.AMQPConnectionError as error:
            assert "ACCESS_REFUSED" in str(error), error
        else:
            raise AssertionError("a wrong password was accepted")


def _answer_to_login(daemon: Any, client: str, user: str, is_hasty: bool = False) -> bytes:
    """Logs in as a load balancer's client. A hasty one does not wait for the server's first method."""
    response = f"\0{user}\0{user}".encode()
    start_ok = struct.pack(">HHI", 10, 11, 0) + b"\x05PLAIN" + struct.pack(">I", len(response)) + response + b"\x05en_US"
    login = struct.pack(">BHI", 1, 0, len(start_ok)) + start_ok + b"\xce"
    greeting = f"PROXY TCP4 {client} 127.0.0.1 1234 5673\r\n".encode() + b"AMQP\0\0\x09\x01"
    with sockets.create_connection(("127.0.0.1", _port(daemon, "proxy")), 60) as link, link.makefile("rb") as stream:
        def method() -> bytes:
            return stream.read(struct.unpack(">BHI", stream.read(7))[2] + 1)
        link.sendall(greeting + login if is_hasty else greeting)
        if not is_hasty:
            method()
            link.sendall(login)
        return method()


def a_loopback_user_cannot_come_from_elsewhere() -> None:
    tune, user = struct.pack(">HH", 10, 30), "operator"
    with Group() as group:
        harness.ctl("add_user", user, user)
        group.callback(harness.ctl, "delete_user", user)
        harness.evaluate(f'application:set_env(rabbit, loopback_users, [<<"guest">>, <<"{user}">>]).')
        daemon = group.daemon({"proxy.proxy_protocol": "true"})
        assert _answer_to_login(daemon, "127.0.0.1", user).startswith(tune)
        for is_hasty in False, True:
            answer = _answer_to_login(daemon, "192.0.2.7", user, is_hasty)
            assert b"ACCESS_REFUSED" in answer and b"set proxy.upstream" in answer, answer
        daemon = group.daemon({"proxy.proxy_protocol": "true", "proxy.allow_guest": "true"})
        assert _answer_to_login(daemon, "192.0.2.7", user).startswith(tune)


def a_public_proxy_that_must_refuse_other_machines_says_so() -> None:
    for allows, wanted in ("false", 1), ("true", 0):
        with Group() as group:
            daemon = group.daemon({"proxy.listen": "0.0.0.0:0", "proxy.allow_guest": allows})
            equal(_warnings(daemon).count(("proxy.listen", "proxy.upstream")), wanted)


def each_missing_protection_of_a_public_port_is_a_warning() -> None:
    tokens = [("http.listen", "http.token_file"), ("rpc.listen", "rpc.token_file")]
    certificates = [(f"{name}.listen", f"{name}.certificate") for name in PORTS]
    exit_codes = set()
    for host, has_token, has_tls in [("127.0.0.1", False, False), ("0.0.0.0", False, False), ("0.0.0.0", True, False),
                                     ("0.0.0.0", False, True), ("0.0.0.0", True, True)]:
        with Group() as group:
            settings = {"proxy.allow_guest": "true", **{f"{name}.listen": f"{host}:0" for name in PORTS}}
            certificate, key = make_certificate(group.folder)
            if has_token:
                settings |= {option: _token_file(group) for _, option in tokens}
            if has_tls:
                settings |= {f"{name}.certificate": certificate for name in PORTS} | {f"{name}.key": key for name in PORTS}
            daemon = group.daemon(settings)
            missing = [] if host == "127.0.0.1" else ([] if has_token else tokens) + ([] if has_tls else certificates)
            equal(sorted(_warnings(daemon)), sorted(missing))
            exit_codes.add(_check(daemon).returncode)
    equal(exit_codes, {3}, "the exit status of check, which is 3 without management.uri")


harness.main(globals())
