"""The command line harbinger: against the real server and a scripted one, and beside a RabbitMQ."""
import json
import os
import pathlib
import pty
import re
import socket
import ssl
import subprocess
import sys
import tempfile
import termios
import threading
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from harness import INTAKE, PARKED, REPORTS, WORK, equal, wait_until  # noqa: E402
import grpc  # noqa: E402
import pika  # noqa: E402
import rpc  # noqa: E402
from rpc_script import Client, Script, pb  # noqa: E402

PROGRAM = harness.BUILD / "src/cli/harbinger"


def _ask(address, *words, code=0, environment=None):
    """Runs it; returns standard output, or standard error when it is to fail."""
    done = subprocess.run([str(PROGRAM), *(["--connect", address] if address else []), *words], text=True, check=False,
                          stdout=subprocess.PIPE, stderr=subprocess.PIPE, timeout=60, env={**os.environ, **(environment or {})})
    equal(done.returncode, code, f"exit code of {words} ({done.stdout} {done.stderr})")
    return done.stderr if code else done.stdout


def _ask_any(*words, code):
    """Standard output, whatever the exit code is to be."""
    done = subprocess.run([str(PROGRAM), *words], text=True, check=False, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                          timeout=60)
    equal(done.returncode, code, f"exit code of {words} ({done.stdout} {done.stderr})")
    return done.stdout


def _with_dead(server, dead, waiting):
    Client("submit", server.address, count=dead + waiting).end()
    Client("consume", server.address, fail=dead, stop_after=dead).end()


def _ids(text):
    return re.findall(r"^(\S+-\d+) ", text, re.M)


def status_shows_levels_and_totals():
    with rpc.Server(max_attempts=1) as s:
        _with_dead(s, 3, 2)
        text = _ask(s.address, "status")
        assert text.startswith(f"{s.address}: 2 waiting, 0 in flight, 3 dead\n"), text
        assert re.search(r"^ +1 +2 +0 +\S+ m?s +3 +0 +0\.0$", text, re.M), text
        assert re.search(r"^submitted +5$", text, re.M) and re.search(r"^nacked +3$", text, re.M), text
        status = json.loads(_ask(s.address, "status", "--json"))
        equal((status["waiting"], status["dead"], status["draining"]), (2, 3, False))
        equal(([l["waiting"] for l in status["levels"]], status["totals"]["submitted"]), ([0, 2, 0], 5))


def dead_letters_are_listed_shown_redriven_and_purged():
    with rpc.Server(max_attempts=1) as s:
        _with_dead(s, 130, 0)
        equal(len(_ids(_ask(s.address, "dlq", "list"))), 20)
        text = _ask(s.address, "dlq", "list", "--limit", "1000", "--offset", "5")
        ids = _ids(text)
        equal((len(ids), len(set(ids))), (125, 125))
        assert "130 dead letters in all" in text and "told to fail" in text
        listed = json.loads(_ask(s.address, "dlq", "list", "--json", "--limit", "2"))
        equal((listed["total"], [e["payload"] for e in listed["entries"]]), (130, ["xxxxx"] * 2))
        shown = _ask(s.address, "dlq", "show", ids[124])
        assert f"id        {ids[124]}\n" in shown and "header    job_type: test\n" in shown, shown
        equal(json.loads(_ask(s.address, "dlq", "show", ids[0], "--json"))["id"], ids[0])
        equal(_ask(s.address, "dlq", "redrive", ids[0]), "redriven: 1\n")
        equal(_ask(s.address, "dlq", "redrive", "--limit", "9"), "redriven: 9\n")
        equal(_ask(s.address, "dlq", "purge", ids[20], "--yes"), "purged: 1\n")
        equal(_ask(s.address, "dlq", "redrive", "--all"), "redriven: 119\n")
        equal(_ask(s.address, "dlq", "purge", "--all", "--yes"), "purged: 0\n")
        equal(_ask(s.address, "dlq", "list"), "0 dead letters in all\n")
        equal(json.loads(_ask(s.address, "status", "--json"))["waiting"], 129)
        for words in (["dlq", "show", "nope"], ["dlq", "redrive", ids[20]], ["dlq", "purge", ids[20], "--yes"]):
            assert "no " in _ask(s.address, *words, code=4)


def what_is_no_text_is_shown_all_the_same():
    with Script() as s:
        s.answers["InspectDlq"] = pb.InspectDlqResponse(total_size=1, entries=[pb.DlqEntry(
            message_id="a-1", payload=b"\x1b[2J\xc3\xa9\xff\x00", reason=2, details="x\ny", dlq_age_ms=7200000,
            retry_count=3, headers={"job_type": "caf\u00e9"})])
        shown = _ask(s.address, "dlq", "show", "a-1")
        for line in ("reason    ttl_expired", "details   x\\x0ay", "age       2 h", "header    job_type: café",
                     "payload   8 bytes", "\\x1b[2Jé\\xff\\x00"):
            assert f"{line}\n" in shown, (line, shown)
        entry = json.loads(_ask(s.address, "dlq", "show", "a-1", "--json"))
        equal((entry["payload_hex"], entry["details"], entry["failures"]), ("1b5b324ac3a9ff00", "x\ny", 3))


def nothing_is_dropped_without_yes_or_a_choice():
    with Script() as s:
        for words in (["dlq", "purge", "--all"], ["dlq", "purge", "a-1"], ["dlq", "purge", "--yes"],
                      ["dlq", "purge", "a-1", "--all", "--yes"], ["dlq", "purge", "", "--yes"], ["dlq", "redrive"],
                      ["dlq", "redrive", ""], ["dlq", "redrive", "--all", "--limit", "3"]):
            _ask(s.address, *words, code=2)
        equal(s.calls, [])


def drain_waits_for_what_is_there():
    with rpc.Server() as s:
        Client("submit", s.address, count=3).end()
        assert _ask(s.address, "drain") == "draining: 3 waiting, 0 in flight\n"
        assert ", draining\n" in _ask(s.address, "status")
        with Client("submit", s.address) as c:
            c.end(1)
        process = subprocess.Popen([str(PROGRAM), "--connect", s.address, "drain", "--wait"], text=True,
                                   stdout=subprocess.PIPE, stderr=subprocess.PIPE)
        equal(process.stderr.readline(), "3 waiting, 0 in flight\n")
        equal(process.poll(), None)
        Client("consume", s.address, stop_after=3).end()
        out, _ = process.communicate(timeout=60)
        equal((process.returncode, out), (0, "draining: 0 waiting, 0 in flight\n"))


def status_watches():
    with Script() as s:
        process = subprocess.Popen([str(PROGRAM), "--connect", s.address, "status", "--watch=20ms", "--json"], text=True,
                                   stdout=subprocess.PIPE)
        lines = [json.loads(process.stdout.readline()) for _ in range(3)]
        process.terminate()
        process.wait()
        process.stdout.close()
        equal(lines[2]["waiting"], 0)


def errors_are_named_and_have_their_exit_codes():
    equal(_ask("127.0.0.1:1", "status", code=3), "harbinger: Stats at 127.0.0.1:1: UNAVAILABLE: Connection refused\n")
    assert "not of the form HOST:PORT" in _ask("nonsense", "status", code=3)
    with Script(Stats=["hang"]) as s:
        assert "DEADLINE_EXCEEDED" in _ask(s.address, "status", "--timeout", "200ms", code=3)
    with Script(Stats=[grpc.StatusCode.UNAUTHENTICATED]) as s:
        assert "UNAUTHENTICATED: as the script says" in _ask(s.address, "status", code=1)
        equal(_ask(None, "status", environment={"HARBINGER_CONNECT": s.address})[:15], s.address[:15])
        token = pathlib.Path(__file__).resolve()  # any file will do
        _ask(s.address, "status", "--token-file", str(token))
        wait_until(lambda: s.calls[-1].metadata["authorization"] == "Bearer " + token.read_text("utf-8").split("\n")[0])


def changing_things_needs_a_token_or_the_socket():
    with tempfile.TemporaryDirectory() as folder:
        token, worker, path = (pathlib.Path(folder, name) for name in ("admin", "worker", "socket"))
        token.write_text("s3cret\n", encoding="ascii")
        worker.write_text("other\n", encoding="ascii")
        changes = (["dlq", "redrive", "--all"], ["dlq", "purge", "--all", "--yes"], ["drain"])
        with rpc.Server(admin_token_file=token, socket=path) as s:
            for words in changes:
                for more in ([], ["--token-file", str(worker)]):
                    said = _ask(s.address, *words, *more, code=1)
                    assert "admin.token_file (--token-file)" in said and "--connect unix:PATH" in said, said
            _ask(s.address, "status")
            _ask(s.address, "dlq", "list")
            for words in changes:
                _ask(s.address, *words, "--token-file", str(token))
                _ask(f"unix:{path}", *words)
        with rpc.Server(admin_token_file="", token_file=worker, socket=path) as s:  # a daemon that died left its socket
            assert "UNAUTHENTICATED" in _ask(s.address, "status", code=1)
            _ask(s.address, "status", "--token-file", str(worker))
            assert "PERMISSION_DENIED" in _ask(s.address, "drain", "--token-file", str(worker), code=1)
            assert f"unix:{path}: 0 waiting" in _ask(f"unix:{path}", "status")
            equal(path.stat().st_mode & 0o777, 0o660)
            _ask(f"unix:{path}", "drain")
            equal(s.stop(), 0)
        assert not path.exists()
        assert "No such file" in _ask(f"unix:{path}", "status", code=3)


def bash_completes_commands_and_options():
    def complete(*words):
        script = ('source <("$1" completion bash); shift; COMP_WORDS=(harbinger "$@"); COMP_CWORD=$#; _harbinger; '
                  'printf "%s\\n" "${COMPREPLY[@]}"')
        return subprocess.run(["bash", "-c", script, "bash", str(PROGRAM), *words], text=True, check=True,
                              stdout=subprocess.PIPE).stdout.split()
    equal(complete("dr"), ["drain"])
    equal(complete("init", "--backend", ""), ["sidecar", "proxy"])
    equal(complete("dlq", ""), ["list", "show", "redrive", "purge", "--help"])
    equal(complete("--connect", "a:1", "dlq", "list", "--l"), ["--limit"])
    equal(complete("check", "--s"), ["--set"])
    equal(complete("check", "--config", ""), [])  # then bash itself offers files
    text = _ask(None, "--help")
    for command in re.findall(r"^  ([a-z]+)", text, re.M):
        assert command in complete(""), command


def half_a_command_says_what_follows():
    for words, code in ((["dlq"], 2), (["dlq", "--help"], 0), (["dlq", "lst"], 2)):
        said = _ask(None, *words, code=code)
        equal(re.findall(r"^  dlq (\w+)", said, re.M), ["list", "show", "redrive", "purge"], words)
    for words in (["stauts"], ["dlqx"], ["d"]):
        assert f"there is no command '{words[0]}'" in _ask(None, *words, code=2), words


def an_option_before_the_command_keeps_its_value():
    for option in ("-c", "--config"):
        assert "/none.yaml: cannot open" in _ask(None, option, "/none.yaml", "parked", "list", code=1), option


def a_wrong_command_line_is_2_and_help_is_output():
    for words in ([], ["nonsense"], ["dlq"], ["dlq", "nonsense"], ["status", "--limit", "3"], ["status", "more"],
                  ["dlq", "show"], ["dlq", "list", "--limit", "0"], ["dlq", "list", "--limit", "x"],
                  ["dlq", "list", "--offset", "-1"], ["status", "--nonsense"], ["status", "--timeout", "5"]):
        assert _ask(None, *words, code=2), words
    text = _ask(None, "--help")
    for command in ("status", "dlq list", "dlq show", "dlq redrive", "dlq purge", "drain"):
        assert f"  {command}" in text
        assert _ask(None, *command.split(), "--help").startswith(f"usage: harbinger {command} ")
    assert re.fullmatch(r"harbinger \d+\.\d+\.\d+\n", _ask(None, "--version"))
    page = (harness.ROOT / "deploy/man/harbinger.1").read_text("utf-8")
    for option in re.findall(r"^  --([a-z-]+)", text, re.M):
        assert f"Fl Fl {option}" in page, option


# --- beside a RabbitMQ ---------------------------------------------------------------------------

def _sets(queue=INTAKE, **settings):
    """work__type="quorum" is --set=work.type=quorum, over nothing that this machine may have installed"""
    listed = harness.listing(queue)
    if "management__uri" in settings:
        del listed["intake.ignore_rules"]
    return ["--config=/dev/null", *(f"--set={name.replace('__', '.')}={value}"
                                    for name, value in {"amqp__uri": harness.AMQP, **listed, **settings}.items())]


def _start_afresh():
    """Only the application's queue exists."""
    harness.delete_topology()
    harness.declare_if_missing(INTAKE)


def _beside(*words, code=0, **settings):
    """A command that reads the daemon's configuration."""
    return _ask(None, *words, *_sets(**settings), code=code)


def _management():
    return f"http://127.0.0.1:{harness.fact('http')}/"


def _found(result):
    """{where: [what]}"""
    out = {}
    for one in result["findings"]:
        out.setdefault(one["where"], []).append(one["what"])
    return out


def _check(**settings):
    """Exit code and the whole result."""
    done = subprocess.run([str(PROGRAM), "check", "--json", *_sets(**settings)], text=True, check=False,
                          stdout=subprocess.PIPE, timeout=60)
    return done.returncode, json.loads(done.stdout)


def check_finds_nothing_where_nothing_is_wrong():
    _start_afresh()
    code, result = _check()
    equal((code, result["findings"]), (3, []), "what was not looked at is not well")
    equal({one["why"] for one in result["not_checked"]}, {"management.uri is not set"})
    with harness.Daemon():
        code, result = wait_until(lambda: (r := _check(management__uri=_management()))[0] == 0 and r, 60)
        equal((code, result["findings"], result["not_checked"]), (0, [], []))
    assert "nothing wrong found" in _beside("check", management__uri=_management())


def check_names_what_goes_wrong_and_the_fix():
    harness.delete_topology()
    harness.ctl("set_policy", "t", f"^{PARKED}$", '{"expires": 10000000}', "--apply-to", "queues")
    with harness.connect() as connection:
        channel = connection.channel()
        channel.queue_declare(INTAKE, durable=True,
                              arguments={"x-queue-type": "quorum", "x-delivery-limit": 2})
        channel.queue_declare(WORK, durable=True, arguments={"x-max-priority": 9, "x-max-length": 100})
        channel.queue_declare(PARKED, durable=True, arguments={"x-overflow": "reject-publish", "x-max-length": 9})
        channel.basic_qos(prefetch_count=250)
        channel.basic_consume(WORK, lambda *_: None)
        code, result = _check()
        equal(code, 1)
        found = _found(result)
        equal(set(found), {f"queue '{INTAKE}'", f"queue '{WORK}'"}, "policies and consumers are not seen")
        assert "a delivery limit of 2" in found[f"queue '{INTAKE}'"][0], found
        full, classic, *more = found[f"queue '{WORK}'"]
        lacks = ["no consumer timeout", "too few priorities"] if harness.rabbitmq_version() >= (4, 3) else []
        assert len(more) == len(lacks) and all(map(str.__contains__, more, lacks)), more
        equal(full, "when it is full, x-max-length 100 with drop-head throws away the highest priorities first")
        assert "a job that always fails is delivered for ever" in classic, classic
        assert all(one["fix"] for one in result["findings"])
        lines = _ask_any("check", *_sets(), code=1).splitlines()
        assert any(line.startswith(f"queue '{WORK}': {full}; fix: ") for line in lines), lines

        def all_is_seen():  # a quorum queue tells its policies after 10 s
            found = _found(_check(management__uri=_management())[1])
            return f"queue '{PARKED}'" in found and len(found[f"queue '{WORK}'"]) > 2 + len(more) and found
        found = wait_until(all_is_seen, 60, "policies and consumers")
        assert "1 of 1 consumers have a large prefetch (up to 250)" in found[f"queue '{WORK}'"][1], found
        assert found[f"queue '{PARKED}'"][0].startswith("expires 10000000 by a policy: "), found
    harness.ctl("clear_policy", "t")
    harness.delete_topology()


def check_knows_the_traps_of_each_queue():
    serving = {"backend": "proxy", "proxy__listen": "127.0.0.1:5673"}
    quorum = {"x-queue-type": "quorum"}
    traps = (  # the queue, its arguments, other options, what is said
        (INTAKE, {"x-queue-type": "stream"}, {}, "is a stream"),
        (INTAKE, {"x-max-length-bytes": 9}, {}, "x-max-length-bytes 9 with drop-head throws away the oldest messages"),
        (INTAKE, {"x-message-ttl": 9000}, {}, "x-message-ttl 9000: messages that wait longer"),
        (INTAKE, {"x-expires": 900000}, {}, "x-expires 900000: the queue is deleted"),
        (PARKED, {**quorum, "x-delivery-limit": 9}, {}, "drops a message after 9 deliveries"),
        (INTAKE, {**quorum, "x-delivery-limit": 2, "x-dead-letter-exchange": "x"}, serving, "Harbinger steps aside"),
        (PARKED, {"x-max-length": 9}, {}, "throws away the oldest parked messages"),
        (WORK, quorum, {}, "too few priorities" if harness.rabbitmq_version() < (4, 3) else "delivery limit differs"),
        (REPORTS, {}, {}, "exists with x-max-length none, configured 100000"),
    )
    harmless = (
        (INTAKE, {"x-max-length": 9, "x-overflow": "reject-publish"}, {}),
        (INTAKE, {"x-message-ttl": 9000, "x-dead-letter-exchange": "x"}, {}),
        (INTAKE, {"x-message-ttl": 9000, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "x"}, {}),
        (INTAKE, {**quorum, "x-delivery-limit": 9, "x-dead-letter-exchange": "x"}, {"work__type": "quorum", "levels": 1}),
        (WORK, {"x-max-priority": 2, "x-max-length": 9, "x-overflow": "reject-publish-dlx"}, {}),
        (INTAKE, {**quorum, "x-delivery-limit": 9}, serving),
    )
    harness.delete_topology()
    with harness.connect() as connection:
        channel = connection.channel()
        for queue, arguments, more, *said in (*traps, *harmless):
            channel.queue_declare(queue, durable=True, arguments=arguments)
            harness.declare_if_missing(INTAKE)
            found = _found(_check(**more)[1])
            harness.delete_queues(queue, INTAKE)
            if said:
                assert any(said[0] in what for what in found[f"queue '{queue}'"]), (queue, arguments, found)
            else:
                equal(found, {}, f"{queue} {arguments}")
        durable = harness.rabbitmq_version() >= (4, 3)  # it refuses a transient queue that is not exclusive
        channel.queue_declare("t.queue", durable=durable, auto_delete=True)
        found = _found(_check(queue="t.queue")[1])
        equal([what.split(":")[0] for what in found["queue 't.queue'"]],
              ([] if durable else ["is not durable"]) + ["is deleted when its last consumer leaves"])
    harness.delete_topology()


def check_tells_when_rejected_jobs_are_kept_no_longer():
    harness.delete_topology()
    with harness.connect() as connection:
        channel = connection.channel()
        channel.queue_declare(INTAKE, durable=True, arguments={"x-dead-letter-exchange": "x"})
        channel.queue_declare(WORK, durable=True, arguments={"x-max-priority": 2})
        work = f"queue '{WORK}'"
        found = wait_until(lambda: _found(_check(management__uri=_management())[1]).get(work), 60, "what is missing")
        assert len(found) == 1 and "the intake has a dead-letter exchange" in found[0], found
        equal(_found(_check()[1]), {work: found}, "a policy may have one, but the daemon steps aside")
        harness.ctl("set_policy", "t", f"^{WORK}$", '{"dead-letter-exchange": "x"}', "--apply-to", "queues")
        wait_until(lambda: not _found(_check(management__uri=_management())[1]), 60, "the policy")
    harness.ctl("clear_policy", "t")
    harness.delete_topology()


def check_tells_a_queue_that_is_down_from_one_that_is_missing():
    with harness.connect() as connection:
        connection.channel().queue_declare("t.down", durable=True)
        harness.set_queue_state("t.down", "crashed")
        code, result = _check(queue="t.down")
        harness.set_queue_state("t.down", "live")
    equal(code, 1)
    assert "cannot be reached" in _found(result)["queue 't.down'"][0], result
    harness.delete_queues("t.down")


def check_says_that_it_cannot_see_who_gets_the_reports():
    _start_afresh()
    with harness.connect() as connection:
        connection.channel().exchange_declare("harbinger.reports", "fanout", durable=True)
    why = {one["what"]: one["why"] for one in _check(management__uri="http://127.0.0.1:1")[1]["not_checked"]}
    assert "no answer from the management API" in why["the queues behind exchange 'harbinger.reports'"], why
    harness.delete_topology()


class _Secure:
    """The management API over TLS, as behind a proxy: each connection is one request."""

    def __init__(self, folder):
        self.certificate = f"{folder}/certificate"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-days", "1", "-subj", "/CN=t", "-addext",
                        "subjectAltName=IP:127.0.0.1", "-keyout", f"{folder}/key", "-out", self.certificate],
                       check=True, stderr=subprocess.DEVNULL)
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.certificate, f"{folder}/key")
        self.listener = context.wrap_socket(socket.create_server(("127.0.0.1", 0)), server_side=True)
        self.uri = f"https://127.0.0.1:{self.listener.getsockname()[1]}"
        threading.Thread(target=self._serve, daemon=True).start()

    def _serve(self):
        while True:
            try:
                with self.listener.accept()[0] as client, socket.create_connection(("127.0.0.1", harness.fact("http"))) as api:
                    api.sendall(client.recv(65536))
                    while answer := api.recv(65536):
                        client.sendall(answer)
            except ssl.SSLError:  # a client that does not trust us
                continue


def check_asks_the_management_api_over_tls():
    _start_afresh()
    with tempfile.TemporaryDirectory() as folder:
        secure = _Secure(folder)
        code, result = _check(management__uri=secure.uri, amqp__ca_file=secure.certificate)
        equal((code, result["not_checked"]), (0, []))
        code, result = _check(management__uri=secure.uri)
        equal(code, 1)
        assert "cannot see its policies" in _found(result)[f"queue '{INTAKE}'"][0], result
        assert "put that authority's certificate into amqp.ca_file" in result["not_checked"][0]["why"], result


def check_says_what_its_user_may_not_see():
    harness.delete_topology()
    harness.manage("users/t.blind", {"password": "b", "tags": ""})
    harness.manage("permissions/%2F/t.blind", {"configure": "^$", "write": "^$", "read": "^$"})
    with harness.connect() as connection:
        channel = connection.channel()
        channel.queue_declare(INTAKE, durable=True, arguments={"x-expires": 9000000})
        channel.queue_declare(WORK, durable=True, arguments={"x-max-priority": 2})
        channel.exchange_declare("harbinger.reports", "fanout", durable=True)
        code, result = _check(amqp__uri=f"amqp://t.blind:b@127.0.0.1:{harness.amqp_port()}/", management__uri=_management())
        other, = (one["what"] for one in result["findings"] if "the user has no" not in one["what"])
        assert code == 1 and "cannot see its policies" in other, result
        why = {one["what"]: one["why"] for one in result["not_checked"]}
        for what in (f"queue '{INTAKE}'", f"queue '{WORK}'", "exchange 'harbinger.reports'"):
            assert "has no configure permission on it" in why[what], why
        assert "the management API refuses the user" in why["the consumers' prefetch"], why
        with tempfile.NamedTemporaryFile("w") as secret:
            print("guest", file=secret, flush=True)
            uri = f"amqp://guest:wrong@127.0.0.1:{harness.amqp_port()}/"
            code, result = _check(amqp__uri=uri, amqp__password_file=secret.name, management__uri=_management())
        equal((code, list(_found(result))), (1, [f"queue '{INTAKE}'"]))
    harness.delete_topology()


def check_tells_a_wrong_configuration_and_a_silent_rabbitmq():
    _start_afresh()
    found = _found(json.loads(_ask_any("check", "--json", *_sets(levels=11), code=1)))
    assert "levels: '11' is out of range" in found["configuration"][0], found
    said = _ask_any("check", *_sets(amqp__uri="amqp://127.0.0.1:1/"), code=3)
    assert said.startswith("not checked: RabbitMQ: amqp://guest@127.0.0.1:1/"), said
    code, result = _check(amqp__uri=harness.AMQP.replace(":guest@", ":wrong@"))
    equal((code, list(_found(result)), result["not_checked"]), (1, ["RabbitMQ"], []), "a wrong password")
    assert "access refused (403)" in result["findings"][0]["what"], result
    unseen = _check(management__uri="http://127.0.0.1:1")[1]["not_checked"]
    assert "no answer from the management API" in unseen[0]["why"], unseen
    unseen = _check(management__uri=f"{_management()}api/")[1]["not_checked"]
    assert "answered /api/api/whoami with status" in unseen[0]["why"], unseen
    for words in (["check", "operand"], ["parked", "list", "operand"], ["parked", "show"], ["parked", "redrive"]):
        _ask_any(*words, code=2)


def _park(channel, number, **headers):
    channel.basic_publish("", PARKED, f"body {number}", pika.BasicProperties(
        delivery_mode=2, priority=7, type="t", headers={
            "x-harbinger-id": f"a-{number}", "x-harbinger-key": "shop/slow", "x-harbinger-parked-reason": "refused",
            "x-harbinger-user-id": "guest", "x-harbinger-expiration": "600000", "x-harbinger-routing-key": "a.b",
            "job_type": "slow", **headers}))


def parked_messages_are_looked_at_and_stay():
    harness.delete_topology()
    with harness.connect() as connection:
        channel = connection.channel()
        channel.queue_declare(PARKED, durable=True)
        channel.confirm_delivery()
        for number in range(1, 30):
            _park(channel, number)
        channel.basic_publish("", PARKED, b"body 30", pika.BasicProperties(
            delivery_mode=2, headers={"x-harbinger-id": "a-30/shop/slow"}))  # as a worker has rejected it
        text = _beside("parked", "list")
        equal(re.findall(r"^ +(\d+)  (\S+) +shop/slow +refused$", text, re.M), [(str(n), f"a-{n}") for n in range(1, 21)])
        assert f"30 messages in '{PARKED}'" in text
        listed = json.loads(_beside("parked", "list", "--json", "--limit", "65535"))
        equal((listed["total"], [m["number"] for m in listed["messages"]]), (30, list(range(1, 31))))
        shown = _beside("parked", "show", "25")
        assert "header            job_type: slow\n" in shown and shown.endswith("payload           7 bytes\nbody 25\n"), shown
        equal(json.loads(_beside("parked", "show", "a-3", "--json"))["payload"], "body 3")
        assert re.search(r"^ +30  a-30 +shop/slow +-$", _beside("parked", "list", "--limit", "30"), re.M)
        for name in ("a-30", "a-30/shop/slow"):
            equal(json.loads(_beside("parked", "show", name, "--json"))["payload"], "body 30")
        assert "there is no message '31'" in _beside("parked", "show", "31", code=4)
        wait_until(lambda: harness.ready_count(channel, PARKED) == 30, what="all 30 back in the queue")
        equal([m[2] for m in harness.get_all(channel, PARKED)], [b"body %d" % n for n in range(1, 31)])


def a_user_who_may_not_read_the_parked_queue_is_told():
    with harness.connect() as connection:
        channel = connection.channel()
        channel.queue_declare("t.parked", durable=True, arguments={"x-queue-type": "quorum"})
        channel.basic_publish("", "t.parked", b"x")
        wait_until(lambda: harness.ready_count(channel, "t.parked") == 1)
        harness.manage("users/t.reader", {"password": "r", "tags": ""})
        reader = {"amqp__uri": f"amqp://t.reader:r@127.0.0.1:{harness.amqp_port()}/",
                  "queue": {"name": INTAKE, "parked": {"queue": "t.parked"}}}
        for write in ("^$", ".*"):
            harness.manage("permissions/%2F/t.reader", {"configure": "^$", "write": write, "read": "^$"})
            assert "access to queue 't.parked'" in _beside("parked", "list", "--yes", code=1, **reader)
        channel.queue_delete("t.parked")


def parked_messages_go_back_as_they_came():
    with harness.connect() as connection:
        channel = connection.channel()
        for queue in (PARKED, INTAKE):
            channel.queue_declare(queue, durable=True)
        channel.confirm_delivery()
        for number in range(1, 41):
            _park(channel, number)
        said = _beside("parked", "redrive", "all", code=1, queue={"name": "t.none", "parked": {"queue": PARKED}})
        assert "the intake is not there: no queue 't.none'" in said, said
        wait_until(lambda: harness.ready_count(channel, PARKED) == 40, what="all 40 back in the queue")
        equal(_beside("parked", "redrive", "30"), "redriven: 1\n")
        equal(_beside("parked", "redrive", "a-2"), "redriven: 1\n")
        assert "there is no message 'a-2'" in _beside("parked", "redrive", "a-2", code=4)
        equal(_beside("parked", "redrive", "all"), "redriven: 38\n")
        back = harness.get_all(channel, INTAKE)
        equal([m[2] for m in back[:3]], [b"body 30", b"body 2", b"body 1"])
        equal((len(back), len({m[2] for m in back})), (40, 40))
        p = back[0][1]
        equal((p.headers, p.priority, p.delivery_mode, p.type, p.user_id, p.expiration),
              ({"job_type": "slow"}, 7, 2, "t", "guest", "600000"))
        _park(channel, 1, **{"x-harbinger-left-out": 9000})
        _park(channel, 2)
        _park(channel, 3, **{"x-harbinger-properties": b"\x10\0\2"})  # they are readable, so Harbinger has not put them there
        said = _beside("parked", "redrive", "all", code=1)
        assert f"the rest stays in '{PARKED}': 1 without their headers" in said, said
        equal([(m[2], m[1].delivery_mode, m[1].headers) for m in harness.get_all(channel, INTAKE)],
              [(b"body 2", 2, {"job_type": "slow"}), (b"body 3", 2, {"job_type": "slow"})])
        wait_until(lambda: harness.ready_count(channel, PARKED) == 1, what="the one that was kept")
        equal([m[2] for m in harness.get_all(channel, PARKED)], [b"body 1"])
        _park(channel, 1)
        detour = back[0][0].exchange
        channel.exchange_declare(detour, "fanout")  # of one that was interrupted
        other = channel.queue_declare("", exclusive=True).method.queue
        channel.queue_bind(other, detour)
        equal(_beside("parked", "redrive", "all"), "redriven: 1\n")
        equal(harness.ready_count(channel, other), 0, "messages in another intake")
        equal(harness.get_all(channel, INTAKE)[0][0].routing_key, "a.b")
        equal(harness.ready_count(channel, PARKED), 0)
    assert "harbinger.redrive" not in harness.ctl("list_exchanges", "name")
    harness.delete_topology()


def what_rabbitmq_does_not_confirm_is_not_redriven():
    harness.delete_topology()
    with harness.connect() as connection:
        channel = connection.channel()
        for queue in (PARKED, INTAKE):
            channel.queue_declare(queue, durable=True)
        channel.confirm_delivery()
        _park(channel, 1)
        harness.ctl("set_vm_memory_high_watermark", "0.00001")
        try:
            said = _beside("parked", "redrive", "all", code=1, amqp__confirm_timeout="3s")
            assert f"the rest stays in '{PARKED}': RabbitMQ has not confirmed in time, because it has a memory" in said, said
        finally:
            harness.ctl("set_vm_memory_high_watermark", "0.4")
        wait_until(lambda: harness.ready_count(channel, PARKED) == 1, what="the message in its old place")
    harness.delete_topology()


@harness.idle_workers()
def top_draws_and_leaves_the_terminal_as_it_was():
    harness.delete_topology()
    with harness.Daemon() as daemon, harness.connect() as connection:
        address = wait_until(lambda: re.findall(r"event=http.up address=(\S+)", daemon.log()))[-1]
        for _ in range(30):
            connection.channel().basic_publish("harbinger.reports", "", b'{"key": "shop/slow", "duration_ms": 70}')
            connection.channel().basic_publish("", INTAKE, b"x")
        wait_until(lambda: daemon.status()["predictor"]["learned"] == 30, what="the durations")
        wait_until(lambda: daemon.status()["work"]["waiting"] == 30, what="what RabbitMQ says of the work queue")
        equal([daemon.metrics()[f"harbinger_work_{what}"] for what in ("waiting", "consumers")], [30, 1])
        ours, theirs = pty.openpty()
        before = termios.tcgetattr(theirs)
        top = subprocess.Popen([str(PROGRAM), "top", "--http", address], stdin=theirs, stdout=theirs, stderr=theirs)
        seen = b""
        while seen.count(b"\x1b[J") < 2:
            seen += os.read(ours, 65536)
        os.write(ours, b"q")
        while not seen.endswith(b"\x1b[?1049l"):
            seen += os.read(ours, 65536)
        equal((top.wait(60), termios.tcgetattr(theirs)), (0, before))
        os.close(ours)
        os.close(theirs)
        assert re.search(rb"shop/slow +100.0 % +(-|0.0) +\d", seen), seen
        picture = _ask(None, "status", "--http", address)
        assert f"\n{address}: harbingerd" in picture, picture
        assert f"\nwaiting     30 in {WORK}, consumers 1\n" in picture, picture
        channel = connection.channel()

        def rate():  # 0 when RabbitMQ or we pause for the second that it looks at
            with subprocess.Popen([str(PROGRAM), "status", "--http", address], text=True, stdout=subprocess.PIPE) as status:
                while status.poll() is None:
                    channel.basic_publish("", INTAKE, b"x")
                    time.sleep(0.01)
                return float(re.search(r"^jobs/s      in (\S+), forwarded", status.stdout.read(), re.M)[1])
        wait_until(rate, 30, "jobs that come in")
        equal(json.loads(_ask(None, "status", "--json", "--http", address))["backend"], "sidecar")
        assert "\nbackend     sidecar, " in _ask(None, "status", "--http", address)
        with subprocess.Popen([str(PROGRAM), "top", "--http", address], text=True, stdout=subprocess.PIPE) as plain:
            next(line for line in plain.stdout if line.startswith(address) and "ready" in line)
            equal(plain.poll(), None)
            plain.terminate()
            plain.stdout.read()
        equal(plain.returncode, 0)
        equal(daemon.stop(), 0)
        for command in ("top", "status"):
            assert "no answer" in _ask(None, command, "--http", address, code=3)


if __name__ == "__main__":
    harness.main(globals())
