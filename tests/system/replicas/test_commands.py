"""Every operator's command with the file that `harbinger init` writes, and how the commands find the daemon."""
import json
import os
import re
import signal
import subprocess

from group import Group, harness, meet, wait_for, workers
from listed import QueuesWorker

equal, wait_until = harness.equal, harness.wait_until

CLI = str(harness.BUILD / "src/cli/harbinger")
KINDS = {"media": "thumbnail", "orders": "invoice"}
QUORUM = {"x-queue-type": "quorum"}
FILE = ("-c", "harbinger.yaml")


class Setup(Group):
    """The first steps of the README, in a folder of their own and with free ports."""

    def __init__(self, *, arguments=None, listed=tuple(KINDS), backend="proxy", **changes):
        super().__init__()
        for name in KINDS:
            self.vhost.declare(name, arguments)
        self.file, self.http = self.folder / "harbinger.yaml", workers.free_address()
        uri = self.vhost.uri(self.vhost.user(".*", ".*", ".*", password="secret"), "secret")
        listen = ["--listen", workers.free_address()] if backend == "proxy" else []
        self.run("init", "--backend", backend, "--uri", uri, *listen, "--http", self.http, "--no-policies",
                 *(f"--queue={name}" for name in listed))
        for key, value in changes.items():
            self.edit(re.search(rf"^{key}: .*", self.file.read_text(), re.M)[0], f"{key}: {value}")

    def edit(self, old, new):
        text = self.file.read_text()
        assert old in text, text
        self.file.write_text(text.replace(old, new))

    def start(self, settings=None):
        """Without settings, the daemon has only the file."""
        class AsWritten(harness.Daemon):
            def arguments(self):
                return [str(harness.DAEMON), "-c", str(self.config), *(f"--set={k}={v}" for k, v in (settings or {}).items())]
        return self.enter_context(AsWritten(config=self.file))

    def replica(self, name, **settings):
        return self.start({"instance": name, "http.listen": "127.0.0.1:0", "proxy.listen": "127.0.0.1:0", **settings})

    def consumer(self, daemon, queue):
        port = re.search(r"event=proxy.up address=\S*:(\d+)", daemon.log())
        worker = QueuesWorker(self.vhost.uri(port=int(port[1])) if port else self.vhost.uri(), [queue])
        self.callback(worker.close)
        return worker

    def call(self, *words, code=0, **variables):
        done = subprocess.run([CLI, *words], cwd=self.folder, env={**os.environ, **variables}, text=True, capture_output=True,
                              timeout=120, check=False)
        assert code in (None, done.returncode), f"{words}: exit code {done.returncode}: {done.stdout} {done.stderr}"
        return done

    def run(self, *words, **options):
        done = self.call(*words, **options)
        return done.stdout + done.stderr

    def json(self, *words, **options):
        return json.loads(self.call(*words, "--json", **options).stdout)

    def top(self, *words):
        """The table of queues, which ends with their number."""
        with subprocess.Popen([CLI, "top", *words], cwd=self.folder, text=True, stdout=subprocess.PIPE) as top:
            table = "".join(top.stdout.readline() for _ in range(len(KINDS) + 2))
            top.terminate()
        return table


def _summary(daemon, queue):
    return next((one for one in daemon.status()["queues"] if one["name"] == queue), {"waiting": 0, "hold": {"state": ""}})


def _holds(daemon, queue):
    wait_until(lambda: _summary(daemon, queue)["hold"]["state"] == "holding", what=lambda: f"holding: {_summary(daemon, queue)}")


def _needs_default_file():
    if os.path.exists("/etc/harbinger/harbinger.yaml"):
        raise harness.Skip("this machine's /etc/harbinger/harbinger.yaml comes before the test's file")


def _ways_to_name_the_file():
    return [FILE] if os.path.exists("/etc/harbinger/harbinger.yaml") else [FILE, ()]


def _both_queues_are_shown(s, c):
    for said in s.top(*c), s.run("status", *c), s.run("gain", *c), s.run("spill", "status", *c), s.run("parked", "list", *c):
        assert all(name in said for name in KINDS), said
    assert re.search(r"(?s)queue 'media'.*p/thumbnail.*queue 'orders'.*p/invoice", s.run("keys", *c))
    said = s.run("why", "p/invoice", *c)
    assert said.startswith("queue 'orders'") and "no such key" not in said and "'media'" not in said, said
    equal(s.json("why", "p/invoice", *c)["queue"], "orders")
    said = s.run("why", "p/unknown", *c)
    assert "none of the 2 queues" in said and "'orders'" in said, said
    assert re.search(r"only about queue 'media'.*\n  queue 'orders'", s.call("keys", "--export", "static", *c).stderr)
    assert {("media", "p/thumbnail"), ("orders", "p/invoice")} <= {(key["queue"], key["name"]) for key in s.json("keys", *c)}
    assert "p/invoice" in {key["name"] for key in s.json("keys", "--queue=orders", *c)}
    for command in "purge --yes", "parked show 1", "parked redrive all", "spill restore", "work restore", "pause x":
        said = s.run(*command.split(), *c, code=2)
        assert all(f"'{name}'" in said for name in KINDS), said


def _tour(arguments=None, **changes):
    with Setup(arguments=arguments, **changes) as s:
        daemon = s.start()
        consumers = {name: s.consumer(daemon, name) for name in KINDS}
        for name, kind in KINDS.items():
            wait_until(lambda: len(daemon.status()["queues"]) == 2 and _summary(daemon, name)["ready"], what=name)
            if changes:
                _holds(daemon, name)
            s.publish(3, kind, name)
            consumers[name].run(3)
            wait_until(lambda: kind in daemon.http(f"/keys?queue={name}")[1], what=kind)
        for c in _ways_to_name_the_file():
            _both_queues_are_shown(s, c)
            equal(s.json("check", *c, code=None)["findings"], [])
            assert "is bypassed on 1 replica" in s.run("bypass", "orders", *c)
            assert "'orders'" in s.run("bypass", *c)
            s.run("bypass", "orders", "--off", *c)
            if changes:
                _holds(daemon, "orders")
            s.run("pause", "x", "--queue=orders", *c, code=0 if changes else 1)
            s.run("resume", "x", "--queue=orders", *c)
            s.run("parked", "show", "1", "--queue=orders", *c, code=4)
            assert "redriven: 0" in s.run("parked", "redrive", "all", "--queue=orders", *c)
            _purge_keeps_what_runs_and_what_follows(s, daemon, consumers["orders"], c, holds=bool(changes))
        for command in ["list"], ["show", "1"], ["redrive", "--all"], ["purge", "--all", "--yes"]:
            assert "harbinger parked list" in s.run("dlq", *command, *FILE, code=3)
        equal(s.json("drain", "--wait", *FILE), {"draining": True, "waiting": 0, "in_flight": 0})
        daemon.wait_log("event=rpc.drain")
        for worker in consumers.values():
            worker.close()
        equal(daemon.stop(), 0)
        s.run("spill", "restore", "--queue=orders", *FILE)


def _purge_keeps_what_runs_and_what_follows(s, daemon, worker, c, holds):
    s.publish(40, "invoice", "orders")
    _, tag, _ = worker.take()
    if holds:
        wait_until(lambda: _summary(daemon, "orders")["waiting"] > 0, what="held jobs")
    said = s.json("purge", "--yes", "--queue=orders", *c)
    equal((said["intake"] + said["held"], said["held"] > 0, said["complete"], said["not_covered"]), (39, holds, True, []), said)
    s.publish(1, "invoice", "orders")
    worker.channel.basic_ack(tag)
    equal(worker.run(1), [("orders", str(s.published - 1))])
    wait_until(lambda: _summary(daemon, "orders")["in_flight"] == 0, what="the ack")


def every_command_works_in_shadow_mode():
    _tour()


def every_command_works_while_jobs_are_held():
    _tour(mode="predictive")


def every_command_works_with_quorum_queues():
    _tour(QUORUM, mode="predictive")


def every_command_works_or_says_why_not_with_the_sidecar():
    with Setup(backend="sidecar", mode="predictive") as s:
        daemon = s.start()
        with s.vhost.connection.channel() as channel:  # its workers leave without an ack
            for name, kind in KINDS.items():
                channel.basic_consume(f"harbinger.work.{name}", lambda *_: None)
                s.publish(3, kind, name)
                wait_until(lambda: s.vhost.unsettled(f"harbinger.work.{name}") == 3, what="the forwarded jobs")
        for c in _ways_to_name_the_file():
            _both_queues_are_shown(s, c)
            equal({one["queue"] for one in s.json("check", *c, code=1)["findings"]}, set(KINDS), "queues without workers")
        equal(s.json("purge", "--yes", "--queue=orders", *FILE)["work"], 3)
        for command, code in (["drain"], 3), (["bypass", "orders"], 1), (["pause", "x", "--queue=orders"], 1):
            assert "backend: sidecar" in s.run(*command, *FILE, code=code)
        equal(daemon.stop(), 0)
        s.run("work", "restore", "--queue=media", *FILE)
        equal([s.ready(name) for name in KINDS], [3, 0])


def the_queues_of_a_glob_are_covered_or_named():
    with Setup(listed=(), mode="predictive") as s:
        daemon = s.start()
        consumers = {name: s.consumer(daemon, name) for name in KINDS}
        for name, kind in KINDS.items():
            _holds(daemon, name)
            s.publish(1, kind, name)
            consumers[name].run(1)
        assert re.search(r"(?s)queue 'media'.*p/thumbnail.*queue 'orders'.*p/invoice", s.run("keys", *FILE))
        equal(s.json("why", "p/invoice", *FILE)["queue"], "orders")
        for command in ["check"], ["parked", "list"], ["spill", "status"], ["bypass"], ["purge", "--yes"], ["pause", "x"]:
            assert "match" in s.run(*command, *FILE, code=None), command
        _purge_keeps_what_runs_and_what_follows(s, daemon, consumers["orders"], FILE, holds=True)
        s.run("drain", *FILE)
        daemon.wait_log("event=rpc.drain")


# ---- replicas ----

def _two_that_hold(s):
    """Each has a busy worker and waiting jobs. The first is the one that the file leads to."""
    daemons = s.start({"instance": "a"}), s.replica("b")
    meet(*daemons)
    consumers = [s.consumer(daemon, "media") for daemon in daemons]
    for daemon in daemons:
        _holds(daemon, "media")
    s.publish(60, queue="media")
    for worker in consumers:
        worker.take()
    wait_until(lambda: all(_summary(daemon, "media")["waiting"] > 0 for daemon in daemons), what="jobs in both replicas")
    return daemons, consumers


def purge_reaches_all_replicas():
    with Setup(mode="predictive") as s:
        daemons, _ = _two_that_hold(s)
        s.publish(2, queue="orders")
        said = s.run("purge", "--yes", "--queue=media", *FILE)
        assert "held by 2 replicas" in said and "not covered" not in said, said
        equal([_summary(daemon, "media")["waiting"] for daemon in daemons] + [s.ready(name) for name in KINDS], [0, 0, 0, 2])


def purge_covers_the_jobs_that_replicas_have_spilled():
    with Setup(mode="predictive") as s:
        s.edit("\nintake:", "\nspill: {enabled: true}\nintake:\n  channels: 1\n  window: 20")
        _, consumers = _two_that_hold(s)
        s.publish(300, queue="media")
        wait_until(lambda: s.json("spill", "status", "--queue=media", *FILE)["ready"] > 100, what="spilled jobs")
        assert s.json("purge", "--yes", "--queue=media", *FILE)["spilled"] > 0
        s.publish(100, queue="media")
        for worker in consumers:
            worker.channel.basic_ack(0, multiple=True)
        ran = []

        def all_have_run():
            for worker in consumers:
                worker.connection.process_data_events(0.01)
                ran.extend(int(body) for _, body in worker.run(len(worker.in_hand)))
            return len(ran) >= 100
        wait_until(all_have_run, what=lambda: f"100 jobs, not {ran}")
        equal(sorted(ran), list(range(360, 460)))


def a_frozen_replica_is_named_and_drops_nothing_when_it_wakes():
    with Setup(mode="predictive") as s:
        (_, frozen), _ = _two_that_hold(s)
        frozen.signal(signal.SIGSTOP)
        said = s.json("purge", "--yes", "--queue=media", *FILE, code=3)
        assert not said["complete"] and "1 of the queue's daemons did not answer" in said["not_covered"][0]["why"], said
        frozen.signal(signal.SIGCONT)
        wait_until(lambda: len(s.json("check", "--queue=media", *FILE, code=None)["hold"]) == 2, what="a later call's answers")
        assert "event=rpc.purge" not in frozen.log()


def an_alarm_lets_purge_empty_the_intake_and_name_the_rest():
    with Setup() as s:
        s.start()
        s.publish(5, queue="media")
        harness.ctl("set_vm_memory_high_watermark", "0.00001")
        try:
            said = wait_until(lambda: (got := s.json("purge", "--yes", "--queue=media", *FILE, code=None))["not_covered"] and got)
        finally:
            harness.ctl("set_vm_memory_high_watermark", "0.4")
        assert "resource alarm" in said["not_covered"][0]["why"] and not said["complete"], said
        equal(s.ready("media"), 0)


def drain_stops_only_the_replica_that_the_file_leads_to():
    with Setup(mode="predictive") as s:
        (first, second), consumers = _two_that_hold(s)
        said = s.json("drain", *FILE)
        assert said["waiting"] > 0 and said["in_flight"] == 1, said
        wait_for(first, "hold.obstacle", "drain")
        assert "event=rpc.drain" not in second.log()
        with subprocess.Popen([CLI, "drain", "--wait", *FILE], cwd=s.folder, stdout=subprocess.PIPE, stderr=subprocess.PIPE,
                              text=True) as drain:
            assert any("1 in flight" in line for line in iter(drain.stderr.readline, ""))
            consumers[0].close()
            equal(drain.communicate(timeout=90)[0], "draining: 0 waiting, 0 in flight\n")


def drain_tells_daemons_of_the_same_name_apart():
    with Setup() as s, Setup() as staging:
        first, twin, other = s.start({"instance": "a"}), s.replica("a"), staging.start({"instance": "a"})
        meet(first, twin)
        address = workers.free_address()
        unreachable = s.replica("a", **{"http.listen": address, "reports.share": "false"})
        assert "check that this is its configuration" in s.run("drain", *FILE, "--http", staging.http, code=1)
        assert "did not answer through RabbitMQ" in s.run("drain", *FILE, "--http", address, code=3)
        assert all("event=rpc.drain" not in daemon.log() for daemon in (first, twin, other, unreachable))
        s.run("drain", *FILE)
        first.wait_log("event=rpc.drain")
        assert "event=rpc.drain" not in twin.log()


def a_peer_query_is_no_way_around_the_administrators_token():
    with Setup() as s:
        (s.folder / "token").write_text("sesame\n")
        daemon = s.start({"rpc.listen": "127.0.0.1:0", "admin.token_file": s.folder / "token"})
        for command in ["purge", "--yes", "--queue=media"], ["drain"]:
            assert "has admin.token_file" in s.run(*command, *FILE, code=1)
        assert "event=rpc.purge" not in daemon.log() and "event=rpc.drain" not in daemon.log()


def another_user_can_neither_purge_nor_drain_the_daemon():
    with Setup() as s:
        daemon = s.start()
        other = ["--set", f"amqp.uri={s.vhost.uri()}", "--set", "amqp.password_file="]
        assert "another RabbitMQ user" in s.run("purge", "--yes", "--queue=media", *FILE, *other, code=1)
        s.edit(re.search(r"amqp://t-[^\s\"]*", s.file.read_text())[0], s.vhost.uri())
        s.edit(re.search(r"password_file: .*harbinger.password.*", s.file.read_text())[0], "")
        said = s.run("drain", *FILE, code=1)
        assert "another RabbitMQ user" in said, said
        assert "event=rpc.purge" not in daemon.log() and "event=rpc.drain" not in daemon.log()


# ---- finding the daemon ----

def the_file_gives_address_token_and_certificate():
    with Setup() as s:
        def openssl(name, *words):
            subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes",
                            "-days", "2", "-subj", f"/CN={name}", "-keyout", f"{name}.key", "-out", f"{name}.pem", *words],
                           cwd=s.folder, check=True, capture_output=True)
        openssl("ca")
        openssl("server", "-CA", "ca.pem", "-CAkey", "ca.key", "-addext", "subjectAltName=DNS:*.harbinger.example")
        (s.folder / "token").write_text("sesame\n")
        s.edit(f'"{s.http}"', f"{s.http.replace('127.0.0.1', '0.0.0.0')}\n  token_file: {s.folder}/token\n"
                              f"  certificate: {s.folder}/server.pem\n  key: {s.folder}/server.key")
        s.start()
        s.run("drain", *FILE)
        (s.folder / "harbinger.password").unlink()
        assert f"\n{s.http}: harbingerd" in s.run("status", *FILE)
        s.run("keys", "--ca-file=ca.pem", *FILE)
        assert "-c FILE --set amqp.password_file" in s.run("purge", "--yes", "--queue=media", *FILE, code=1)
        (s.folder / "token").rename(s.folder / "copy")
        assert "needs a token, but http.token_file" in s.run("keys", *FILE, code=1)
        s.run("keys", "--token-file=copy", *FILE)


def a_named_address_comes_before_the_file():
    with Setup() as s:
        daemon = s.start()
        s.edit(f'"{s.http}"', '""')
        for command in ["keys"], ["why", "p/x"], ["gain"], ["status"], ["top"], ["drain"]:
            assert "harbinger.yaml: http.listen is off" in s.run(*command, *FILE, code=3)
            assert "missing.yaml" in s.run(*command, "-c", "missing.yaml", code=1)
        for command in "keys", "status", "drain":
            s.run(command, *FILE, "--http", s.http)
            s.run(command, *FILE, HARBINGER_HTTP=s.http)
        daemon.wait_log("event=rpc.drain")


def the_file_leads_to_the_grpc_port():
    with Setup() as s:
        (s.folder / "token").write_text("sesame\n")
        s.edit("\nqueues:", f"\nrpc:\n  listen: {workers.free_address()}\n"
                            f"admin:\n  socket: ''\n  token_file: {s.folder}/token\nqueues:")
        daemon = s.start()
        said = s.run("dlq", "list", *FILE)
        assert "0 dead letters" in said and "only about queue 'media'" in said and "'orders'" in said, said
        equal(s.run("dlq", "purge", "--all", "--yes", "--queue=orders", *FILE), "purged: 0\n")
        assert "from harbingerd at" in s.run("purge", "--yes", "--queue=orders", *FILE)
        s.run("drain", *FILE)
        daemon.wait_log("event=rpc.drain")


def the_file_in_the_working_directory_never_redirects_a_purge():
    _needs_default_file()
    with Setup(listed=["media"]) as s:
        s.publish(2, queue="media")
        s.publish(3, queue="orders")
        s.vhost.declare("harbinger.work.orders")
        said = s.run("purge", "--yes", f"--set=amqp.uri={s.vhost.uri()}", "--set=queues=[{name: orders}]")
        assert "purged: 3 from the queue 'orders'" in said and "not read, because --set" in said, said
        assert "the environment" in s.run("purge", "--yes", HARBINGER_AMQP_URI=s.vhost.uri(), code=1)
        if os.geteuid() == 0:
            os.chown(s.file, 1, 1)
            assert "belongs to another user" in s.run("purge", "--yes", "--queue=media", code=1)
            os.chown(s.file, 0, 0)
        equal(s.ready("media"), 2)
        said = s.json("purge", "--yes", "--queue=media")
        equal((said["intake"], said["held"], said["complete"]), (2, 0, True), "without a daemon")


def the_help_leads_with_the_everyday_commands():
    text = subprocess.check_output([CLI, "--help"], text=True)
    first = [name for name in re.findall(r"^  (\w+)", text.split("\n\n")[1], re.M) if name != "jobs"]
    equal(first, ["init", "check", "gain", "status", "top", "keys", "why"])
    equal(re.findall(r"^(To move or drop jobs|With the proxy):\n\n  (\w+)", text, re.M),
          [("To move or drop jobs", "purge"), ("With the proxy", "bypass")])


harness.main(globals())
