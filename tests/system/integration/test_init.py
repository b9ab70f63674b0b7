"""harbinger init, on a node with the management plugin."""
import ast
import contextlib
import json
import os
import pathlib
import re
import shlex
import shutil
import socket
import subprocess
import tempfile
import urllib.parse

import pika
from vhost import QUORUM, Daemon, Vhost, harness

equal, wait_until = harness.equal, harness.wait_until
CLI = harness.BUILD / "src/cli/harbinger"


def _management(login=""):
    return f"--management=http://{login}127.0.0.1:{harness.fact('http')}"


@contextlib.contextmanager
def _folder():
    with tempfile.TemporaryDirectory() as name:
        yield pathlib.Path(name)


def _init(folder, *words, code=0, env=None):
    done = subprocess.run([str(CLI), "init", *words], cwd=folder, text=True,
                          capture_output=True, timeout=120, check=False, env={**os.environ, **(env or {})})
    equal(done.returncode, code, f"exit code ({done.stdout}{done.stderr})")
    return done.stdout if "--out=-" in words else done.stdout + done.stderr


def _init_proxy(folder, *words, **options):
    return _init(folder, "--backend=proxy", *words, **options)


def _entries(path):
    """What harbingerd reads in the file: {(vhost, name or glob)}."""
    done = subprocess.run([str(harness.DAEMON), "--check", "-c", str(path)], text=True, capture_output=True, check=False)
    equal(done.returncode, 0, done.stderr + path.read_text())
    return {(vhost, name) for name, vhost in re.findall(r"^  queue[^']*'(.*)' in vhost '(.*)'$", done.stdout, re.M)}


def the_file_lists_what_can_be_reordered():
    names = {"orders", "007", "no", "null", "*", "a: b # c", 'say "\\n"', "- é", "[x]"}
    with Vhost() as v, _folder() as folder:
        for name in names | {"celery@h.celery.pidbox", "harbinger.parked.orders", "x\tmode: static\u2028"}:
            v.declare(name, QUORUM if name == "orders" else None)
        v.declare("ordered", {"x-single-active-consumer": True})
        v.declare("stream", {"x-queue-type": "stream"})
        v.channel.queue_declare("private", exclusive=True)
        before = v.queues()
        said = _init_proxy(folder, f"--uri={v.uri()}", _management(), f"--vhost={v.name}")
        text = (folder / "harbinger.yaml").read_text()
        equal(_entries(folder / "harbinger.yaml"), {(v.name, name) for name in names}, text)
        for words in "\nmode: shadow\n", '\n# rpc: ', "\nmanagement:", "is a stream", "single active", "exclusive":
            assert words in text, (words, text)
        assert f"with {len(names)} queues" in said and "Next steps" in said, said
        for words in "-I harbinger_celery", "HAProxy", " -E", "harbinger gain", "http://127.0.0.1:9690/", "celery.enable_events":
            assert words in said, (words, said)
        equal((v.queues(), os.listdir(folder)), (before, ["harbinger.yaml"]))


def only_vhosts_that_the_user_can_enter_are_listed():
    with Vhost() as v, Vhost() as w, Vhost() as closed, _folder() as folder:
        user = v.user(".*", ".*", ".*")
        w.permit(user, ".*", ".*", ".*")
        for vhost in v, w, closed:
            vhost.declare("jobs")
        _init_proxy(folder, f"--uri={v.uri(user)}", _management("guest:guest@"))
        text = (folder / "harbinger.yaml").read_text()
        equal(_entries(folder / "harbinger.yaml"), {(v.name, "jobs"), (w.name, "jobs")}, text)
        assert f'"{closed.name}": this user could not log in' in text and "guest" not in text, text


def without_the_api_the_file_has_the_given_names_or_a_glob():
    with Vhost() as v, _folder() as folder:
        v.declare("jobs")
        v.channel.queue_declare("private", exclusive=True)
        _init_proxy(folder, f"--uri={v.uri()}", "--queue=jobs", "--queue=jbos", "--queue=jobs", "--out=a.yaml")
        equal(_entries(folder / "a.yaml"), {(v.name, "jobs"), (v.name, "jbos")})
        assert '"jbos" # does not exist yet' in (folder / "a.yaml").read_text()
        _init_proxy(folder, "--out=b.yaml", env={"HARBINGER_AMQP_URI": v.uri(), "HARBINGER_INTAKE_QUEUE": "other"})
        equal(_entries(folder / "b.yaml"), {("*", "*")})
        _init_proxy(folder, f"--uri={harness.AMQP}", f"--vhost={v.name}", "--out=c.yaml")
        equal(_entries(folder / "c.yaml"), {(v.name, "*")})
        assert "exclusive" in _init_proxy(folder, f"--uri={v.uri()}", "--queue=private", code=1)
        equal(sorted(os.listdir(folder)), ["a.yaml", "b.yaml", "c.yaml"])


def every_address_and_any_number_of_queues_are_kept():
    with Vhost() as v, _folder() as folder:
        user = v.user(".*", ".*", ".*", password="a;b,c")
        first, second, third, fourth = (v.uri(user, "a;b,c", port) for port in (None, 1, 2, 3))
        names = [f"jobs{number}" for number in range(200)]
        _init(folder, f"--uri={first};{second}", f"--uri=py{third}; py{fourth}", "--backend=sidecar",
              *(f"--queue={name}" for name in names))
        equal(re.findall(r'- "amqp://.*:(\d+)/', (folder / "harbinger.yaml").read_text()),
              [str(harness.amqp_port()), "1", "2", "3"])
        equal((folder / "harbinger.password").read_text().strip(), "a;b,c")
        equal(_entries(folder / "harbinger.yaml"), {(v.name, name) for name in names})
        assert "same password" in _init(folder, f"--uri={first}", f"--uri={v.uri(user, 'other', 1)}", "--out=-x", code=2)


def the_password_gets_a_file_of_its_own_and_the_daemon_runs():
    password = "se/s@me: 1"
    with Vhost() as v, _folder() as folder:
        user = v.user(".*", ".*", ".*", password=password)
        uri = v.uri(user, urllib.parse.quote(password, safe=""))
        printed = _init_proxy(folder, f"--uri={uri}", "--out=-")
        assert "se%2F" not in printed and "# password_file" in printed and not os.listdir(folder), printed
        said = _init_proxy(folder, f"--uri={uri}", f"--queue={v.declare('jobs')}", "--listen=127.0.0.1:0")
        text = (folder / "harbinger.yaml").read_text()
        assert not any(secret in said + text for secret in (password, "se%2F")), said + text
        equal((folder / "harbinger.password").stat().st_mode & 0o777, 0o600)
        written = re.search(r'- "(amqp://.*)"', text)[1]
        with Daemon(uri=written, config=folder / "harbinger.yaml") as daemon:
            port = wait_until(lambda: re.search(r"event=proxy\.\w+ address=\S*:(\d+)", daemon.log()), what=daemon.log)[1]
            v.channel.basic_publish("", "jobs", b"job")
            with harness.connect(v.uri(port=int(port))) as worker:
                equal(next(worker.channel().consume("jobs", auto_ack=True, inactivity_timeout=60))[2], b"job")
        _init_proxy(folder, f"--uri={written}", "--password-file=harbinger.password", "--out=again.yaml")
        assert f'password_file: "{folder.resolve()}/harbinger.password"' in (folder / "again.yaml").read_text()


def _variables(said):
    """What a shell makes of each printed export: [queues, reports exchange]."""
    show = 'printf "%s\\n" "$HARBINGER_WORKER_QUEUES" "$HARBINGER_WORKER_REPORTS"'
    return [subprocess.check_output(["/bin/sh", "-c", f"{line}\n{show}"], env={}, text=True).splitlines()
            for line in re.findall(r"^ +(export .*)", said, re.M)]


def _work_queues(said):
    """Each queue's work queue, on which the variable and Celery's calls must agree."""
    calls = re.findall(r'harbinger_celery\.use_work_queue\(app, queue=(".*"), work=(".*")\)', said)
    pairs = dict(map(ast.literal_eval, call) for call in calls)
    for names in re.findall(r"use_work_queue\(app, queue=(\[.*\])\)", said):
        pairs |= {name: f"harbinger.work.{name}" for name in ast.literal_eval(names)}
    entries = [entry.partition("=") for queues, _ in _variables(said) for entry in queues.split(",")]
    equal({name: work or f"harbinger.work.{name}" for name, _, work in entries}, pairs, said)
    return pairs


def _follow_steps(v, folder, said, work_queues):
    """Runs the daemon on the new file, consumes as the printed lines say, and runs the printed commands."""
    pairs = _work_queues(said)
    equal(len(set(pairs.values())), work_queues, said)
    assert not re.search("systemctl|sudo|definitions|proxy", said), said
    path = folder / "my file.yaml"
    with Daemon({"intake.ignore_rules": None}, uri=re.search(r'- "(amqp://.*)"', path.read_text())[1], config=path) as daemon:
        for queue, work in pairs.items():
            wait_until(lambda name=work: name in v.queues(), what=daemon.log)
            v.channel.basic_publish("", queue, queue.encode())
            with harness.connect(v.uri()) as worker:
                equal(next(worker.channel().consume(work, auto_ack=True, inactivity_timeout=60))[2], queue.encode())
        port = re.search(r"event=http\.\w+ address=\S*:(\d+)", daemon.log())[1]
        path.write_text(path.read_text().replace("127.0.0.1:9690", f"127.0.0.1:{port}"))
        commands = [shlex.split(words) for words in re.findall(r": harbinger (.*)", said)]
        equal([words[0] for words in commands], ["check", "keys", "gain"])
        for words in commands:
            done = subprocess.run([str(CLI), *words], cwd=folder, text=True, capture_output=True, timeout=120, check=False)
            # Without the management API, the check is incomplete.
            assert done.returncode in ((0, 3) if words[0] == "check" else (0,)), (words, done)
    return pairs


def the_steps_for_the_sidecar_work_with_one_queue():
    with Vhost() as v, _folder() as folder:
        said = _init(folder, "--no-policies", f"--uri={v.uri()}", f"--queue={v.declare('jobs')}", "--out=my file.yaml")
        text = (folder / "my file.yaml").read_text()
        assert "\nmode: shadow\n" in text and "wait_for_workers" not in text and "proxy" not in text, text
        equal(_follow_steps(v, folder, said, 1), {"jobs": "harbinger.work.jobs"})
        assert "both queues" in said and f'path: "{folder}/harbinger.snapshot"' in text, said + text


def the_table_shows_what_exists_and_names_what_does_not():
    with Vhost() as v, _folder() as folder:
        v.channel.basic_consume(v.declare("jobs", {"x-message-ttl": 60000, "x-dead-letter-exchange": "dead"}), print)
        said = _init(folder, "--backend=sidecar", f"--uri={v.uri()}", "--queue=jobs", "--queue=jbos")
        assert re.search(r"^jbos +does not exist yet.*\njobs +classic +1 +dead letters, TTL$", said, re.M), said
        assert "cannot see its policies" in said and "set_permissions" not in said, said


def _is_allowed(connection, action, queue):
    try:
        with connection.channel() as channel:
            getattr(channel, action)(queue)
        return True
    except pika.exceptions.ChannelClosedByBroker as refusal:
        equal(refusal.reply_code, 403, refusal.reply_text)
        return False


def the_printed_command_grants_what_the_user_lacks():
    with Vhost() as v, _folder() as folder, contextlib.ExitStack() as stack:
        harness.ctl("add_user", v.name, "secret")
        stack.callback(harness.ctl, "delete_user", v.name)
        harness.ctl("set_permissions", "-p", v.name, v.name, "^$", "^$", "^$")
        uri = v.uri().replace("guest:guest", f"{v.name}:secret")
        words = [f"--uri={uri}", "--no-policies", "--force", *("--queue=" + v.declare(name) for name in ("a.b", "it's (1)"))]
        arguments = {"x-dead-letter-exchange": "dead.letters"}
        words.append("--queue=" + v.declare("bounded", arguments))
        harness.ctl("set_permissions", "-p", v.name, v.name, "^bounded$", "^$", "^$")  # so that init sees the arguments
        grant, *workers = re.findall(r"^  rabbitmqctl (.*)", _init(folder, *words), re.M)
        equal([bool(re.search(pattern, "dead.letters")) for pattern in shlex.split(grant)[-3:]], [False, True, False], grant)
        harness.ctl(*shlex.split(grant))
        equal(re.findall(r"^  rabbitmqctl (.*)", _init(folder, *words), re.M), workers, "the commands after the first")
        done = subprocess.run([str(CLI), "check", "-c", "harbinger.yaml"], cwd=folder, text=True, capture_output=True,
                              check=False)
        assert done.returncode in (0, 3) and "permission" not in done.stdout, done

        own = [v.declare(f"harbinger.work.{name}") for name in ("a.b", "bounded", "it's (1)")]
        others = [v.declare(f"harbinger.work.{name}") for name in ("a.b.c", "a-b")]
        equal(len(workers), len(own), "the workers' commands")
        for work, command in zip(own, workers):
            worker = v.user("^$", "^$", "^$")
            harness.ctl(*shlex.split(re.sub("CONFIGURE|WRITE|READ", "^$", command).replace("WORKER", worker)))
            with harness.connect(v.uri(worker)) as connection:  # a refusal raises
                channel = connection.channel()
                channel.confirm_delivery()
                channel.exchange_declare("celeryev", "topic", durable=True)
                channel.basic_publish("celeryev", "task.multi", b"[]")
                for action in "basic_get", "queue_delete":
                    equal([queue for queue in own + others if _is_allowed(connection, action, queue)], [work], action)
            v.declare(work)


def a_policy_that_would_govern_only_the_work_queue_is_named():
    with Vhost() as v, _folder() as folder:
        user = v.user(".*", ".*", ".*")
        harness.ctl("set_user_tags", user, "monitoring")
        harness.ctl("set_policy", "-p", v.name, "all", ".*", '{"message-ttl": 60000}')
        v.declare("a.b")

        def advice(pattern):
            harness.ctl("set_policy", "-p", v.name, "--priority", "1", "own", pattern, '{"dead-letter-exchange": "dlx"}')
            wait_until(lambda: harness.manage(f"queues/{v.name}/a.b").get("policy") == "own", what="the policy in the API")
            said = _init(folder, "--backend=sidecar", f"--uri={v.uri(user)}", _management(), "--queue=a.b", "--force")
            return re.findall(r'policy "all" would govern.*\n  jobs expire earlier.*\n.*match both queues.*\n  \'(.*)\'', said)
        pattern, = advice(r"^a\.b$")
        equal(advice(pattern), [], f"the advice after the pattern {pattern}")


def the_sidecar_names_the_choices_for_a_quorum_queue():
    with Vhost() as v, _folder() as folder:
        for name, kind, words in ("plain", None, []), ("probed", QUORUM, []), ("listed", QUORUM, [_management()]):
            said = _init(folder, "--backend=sidecar", f"--uri={v.uri()}", f"--queue={v.declare(name, kind)}", "--out=-", *words)
            equal("or set work.type: classic" in said, kind == QUORUM and harness.rabbitmq_version() < (4, 3), said)


def the_steps_for_the_sidecar_name_each_work_queue():
    names = "jobs", 'say "\\n" é', "it's $HOME", "x" * 250
    with Vhost() as v, _folder() as folder:
        queues = [f"--queue={v.declare(name)}" for name in names]
        said = _init(folder, "--no-policies", f"--uri={v.uri()}", *queues, "--out=my file.yaml")
        equal(_follow_steps(v, folder, said, len(names))["jobs"], "harbinger.work.jobs")
        said = _init(folder, "--backend=sidecar", f"--uri={v.uri()}", *(f"--queue=q{i}" for i in range(6)))
        equal((said.count("use_work_queue"), _variables(said)), (1, [["q0,q1,q2,q3,q4,q5", ""]]), said)


def a_name_that_the_variable_cannot_hold_gets_a_note():
    with Vhost() as v, _folder() as folder:
        said, _ = _force(v, folder, "a,b", "jobs", "c=d")
        equal((_variables(said), re.findall('cannot hold "(.*)"', said)), ([["jobs", ""]], ["a,b", "c=d"]), said)
        equal(_variables(_force(v, folder, "a,b")[0]), [])


def each_reports_exchange_gets_its_own_variables():
    with Vhost() as v, _folder() as folder:
        old = "queues: [{name: b, reports: {exchange: my times}}]"
        (folder / "harbinger.yaml").write_text(f"amqp: {{uri: '{v.uri()}'}}\n{old}\n")
        equal(_variables(_force(v, folder, "a", "b", "c")[0]), [["a,c", ""], ["b", "my times"]])


def the_sidecar_gets_only_the_queues_that_have_a_consumer():
    with Vhost() as v, Vhost() as w, _folder() as folder:
        user = v.user(".*", ".*", ".*")
        w.permit(user, ".*", ".*", ".*")
        words = "--backend=sidecar", f"--uri={v.uri(user)}", _management("guest:guest@")
        w.declare("dead")
        assert "--queue" in _init(folder, *words, code=1)
        equal(os.listdir(folder), [])
        w.channel.basic_consume(w.declare("jobs"), print)
        command = [str(CLI), "init", *words]
        wait_until(lambda: subprocess.run(command, cwd=folder, capture_output=True, check=False).returncode == 0,
                   what=lambda: "the management API to count the consumer")
        text = (folder / "harbinger.yaml").read_text()
        assert f'vhost: "{w.name}"\n' in text and '- name: "jobs" # 1 consumer' in text, text
        assert f'"dead" in vhost "{w.name}": the management API shows no consumer' in text, text


def init_and_check_propose_events_when_they_see_celery():
    def propose(*words, backend="proxy"):
        """Whether init does, and where check does."""
        said = _init(folder, f"--uri={v.uri()}", "--force", f"--backend={backend}", *words)
        equal("enable_events" in said, "enable_events" in path.read_text(), said)
        return "enable_events" in said, warnings()

    def warnings():
        done = subprocess.run([str(CLI), "check", "-c", str(path), "--json"], capture_output=True, timeout=120, check=False)
        return [one["where"] for one in json.loads(done.stdout)["warnings"] if "celery.enable_events" in one["fix"]]

    with Vhost() as v, _folder() as folder:
        path, once = folder / "harbinger.yaml", [f"vhost '{v.name}'"]
        queues = [f"--queue={v.declare(name)}" for name in ("orders", "media")]
        equal(propose(*queues), (False, []), "without Celery")
        equal(propose(f"--queue={v.declare('celery')}"), (True, once), "with its default queue")
        v.channel.exchange_declare("celery.pidbox", "fanout")
        equal(propose(*queues), (True, once), "with its control exchange")
        path.write_text(path.read_text().replace("# celery:\n#   enable_events", "celery:\n  enable_events"))
        equal((len(_entries(path)), warnings()), (2, []), "with the option")
        equal(propose(queues[0], backend="sidecar"), (False, []), "for the sidecar, whose package turns them on")


def check_after_init_leaves_the_workers_to_the_next_steps():
    def check():
        done = subprocess.run([str(CLI), "check", "-c", str(folder / "harbinger.yaml")], capture_output=True, text=True,
                              timeout=120, check=False)
        return done.returncode, done.stdout

    def passes():
        return check() == (0, f"{folder / 'harbinger.yaml'}: nothing wrong found\n")

    with Vhost() as v, _folder() as folder:
        v.channel.basic_consume(v.declare("celery"), print)  # a worker without the package
        v.channel.basic_publish("", v.declare("media"), b"a job whose worker has not started")
        _init(folder, "--backend=sidecar", f"--uri={v.uri()}", _management(), "--queue=celery", "--queue=media")
        wait_until(passes, what=check)
        v.declare("harbinger.work.celery", {"x-max-priority": 3})  # as the daemon's first start does
        wait_until(lambda: "has workers, and the work queue has none" in check()[1], what=check)


def words_that_do_not_fit_the_backend_are_refused():
    with Vhost() as v, _folder() as folder:
        for words, expected in ((["--backend=redis", "--queue=jobs"], "--backend: .*sidecar or proxy"),
                                (["--backend=", "--queue=jobs"], "--backend"),
                                (["--backend=rabbitmq", "--queue=jobs"], "--backend: .*sidecar"),
                                (["--backend=harbinger", "--queue=jobs"], "--backend: .*proxy"),
                                (["--queue=jobs", "--listen=127.0.0.1:0"], "--listen: needs --backend proxy"),
                                ([], "--queue.*--management")):
            said = _init(folder, f"--uri={v.uri()}", *words, code=2)
            assert re.search(expected, said), said
        equal(os.listdir(folder), [])


def the_default_is_the_sidecar():
    with Vhost() as v, _folder() as folder:
        words = f"--uri={v.uri()}", "--queue=jobs", "--out=-"
        text = _init(folder, *words)
        assert "\nbackend: sidecar\n" in text, text
        equal(_init(folder, *words, "--backend=sidecar"), text)


def the_manual_shows_the_call_and_the_variable_that_init_prints():
    readme = (harness.ROOT / "README.md").read_text()
    words = re.search(r"^harbinger init (--uri .* --queue celery)$", readme, re.M)[1]
    with Vhost() as v, _folder() as folder:
        said = _init(folder, *re.sub(r"amqp://\S+", v.uri(), words).split())
        call = r"harbinger_celery\.use_work_queue\(.*?\)"
        equal(re.findall(call, said), re.findall(call, (harness.ROOT / "docs/workers.md").read_text())[:1])
        assert f"`HARBINGER_WORKER_QUEUES={_variables(said)[0][0]}`" in readme, said


def _force(v, folder, *queues, backend="sidecar"):
    """Returns what init says, and the new file without its comments, on one line. A second run must change nothing."""
    def run():
        said = _init(folder, f"--backend={backend}", f"--uri={v.uri()}", "--force", *(f"--queue={name}" for name in queues))
        return said, " ".join(re.sub('#.*|"', "", (folder / "harbinger.yaml").read_text()).split())
    said, text = run()
    equal(run()[1], text, "the file after a second run")
    return said, text


def force_keeps_the_names_and_the_snapshot_of_an_intake():
    with Vhost() as v, _folder() as folder:
        path = folder / "harbinger.yaml"
        path.write_text(f"amqp: {{uri: '{v.uri()}'}}\nintake: {{queue: {v.declare('jobs')}, create: false}}\n"
                        "work: {routing_key: original}\n")
        said, text = _force(v, folder, "jobs")
        equal(_work_queues(said), {"jobs": "harbinger.work"})
        assert " HARBINGER_WORKER_QUEUES=jobs=harbinger.work\n" in said, said
        kept = (":9690 work: routing_key: original queues: - name: jobs work: queue: harbinger.work "
                "parked: queue: harbinger.parked reports: queue: harbinger.reports snapshot: path: auto")
        assert text.endswith(kept), text
        options = {"uri": v.uri(), "config": path, "env": {"STATE_DIRECTORY": str(folder)}}
        shutil.copy(harness.ROOT / "tests/stored/snapshots/version-2.snapshot", folder / "predictor.snapshot")
        said, text = _force(v, folder, "jobs", v.declare("media"))
        equal(_work_queues(said), {"jobs": "harbinger.work", "media": "harbinger.work.media"})
        assert text.endswith(f"{kept} - name: media"), text
        for n_inherited in 1, 0:
            with Daemon({"snapshot.path": "auto"}, **options) as daemon:
                wait_until(lambda: daemon.log().count("event=snapshot.load") == 2, what=daemon.log)
                daemon.stop()
                equal(len(re.findall(r"event=snapshot\.load.*/predictor\.snapshot", daemon.log())), n_inherited, daemon.log())


def force_keeps_the_names_of_a_list():
    proxy = "backend: proxy\nproxy: {listen: '127.0.0.1:0'}\nqueues: [{match: '*', parked: {queue: p}}]"
    own = "work: {queue: w, routing_key: original}"
    with Vhost() as v, _folder() as folder:
        for old, work, end in (
                ("queues: [{name: a}, {name: b}]", "harbinger.work.a", "queues: - name: a"),
                ("work: {queue: w}\nqueues: [{name: a}]", "w.a", "work: queue: w queues: - name: a"),
                ("work: {queue: w}\nintake: {queue: b}", "harbinger.work.a", "queues: - name: a"),
                ("queues: [{name: a, vhost: other, work: {queue: w}}]", "harbinger.work.a", "queues: - name: a"),
                ("work: {wait_for_workers: true}\nqueues: [{name: b}]", "harbinger.work.a", "queues: - name: a"),
                (f"typo: 1\nqueues: [{{}}, {{name: a, {own}}}]", "w", "queues: - name: a work: queue: w routing_key: original"),
                ("typo: [", "harbinger.work.a", f"snapshot: path: {folder}/harbinger.snapshot queues: - name: a"),
                (proxy, "harbinger.work.a", "queues: - name: a parked: queue: p.a")):
            (folder / "harbinger.yaml").write_text(f"amqp: {{uri: '{v.uri()}'}}\n{old}\n")
            said, text = _force(v, folder, "a")
            equal((_work_queues(said), text.partition(":9690 ")[2], "warning" in said), ({"a": work}, end, "typo" in old), old)
        assert _force(v, folder, backend="proxy")[1].endswith("parked: queue: p.a - match: *")
        (folder / "harbinger.yaml").write_text(proxy)
        assert _force(v, folder, backend="proxy")[1].endswith("queues: - match: * vhost: * parked: queue: p")


def force_leaves_a_file_that_needs_a_decision():
    with Vhost() as v, _folder() as folder:
        path = folder / "harbinger.yaml"
        for old, code, fix in (
                ("work: {wait_for_workers: false}\nqueues: [{name: a}]", 1, "work.wait_for_workers: was removed"),
                ("intake: {queue: a}", 1, "add work.routing_key: original"),
                ("backend: proxy\nproxy: {listen: '127.0.0.1:0'}\nqueues: [{name: a}]", 2, "add --backend proxy")):
            text = f"amqp: {{uri: '{v.uri()}'}}\n{old}\n"
            path.write_text(text)
            said = _init(folder, f"--uri={v.uri()}", "--force", "--queue=a", code=code)
            assert fix in said, said
            equal(path.read_text(), text)


def the_http_port_can_be_chosen():
    with Vhost() as v, _folder() as folder:
        for backend in "proxy", "sidecar":
            words = f"--uri={v.uri()}", f"--backend={backend}", f"--queue={v.declare('jobs')}", "--out=-"
            text = _init(folder, *words, "--http=127.0.0.1:9700")
            assert 'http:\n  listen: "127.0.0.1:9700"' in text and "http://127.0.0.1:9700/" in text and "9690" not in text, text
        for wrong in "", "9700":
            assert "--http: " in _init(folder, f"--uri={v.uri()}", f"--http={wrong}", code=2)


def no_file_is_replaced_unasked():
    with Vhost() as v, _folder() as folder:
        uri = f"--uri={v.uri(v.user('.*', '.*', '.*', password='secret'), 'secret')}"
        for name in "harbinger.yaml", "harbinger.password":
            (folder / name).write_text("mine")
            assert "--force" in _init_proxy(folder, uri, code=1)
            equal({one.name: one.read_text() for one in folder.iterdir()}, {name: "mine"})
            (folder / name).unlink()
        (folder / "link.yaml").symlink_to("elsewhere")
        _init_proxy(folder, uri, "--out=link.yaml", "--force", code=1)
        (folder / "harbinger.password").write_text("mine")
        _init_proxy(folder, uri, "--force")
        equal(sorted(os.listdir(folder)), ["harbinger.password", "harbinger.yaml", "link.yaml"])
        equal((folder / "harbinger.password").stat().st_mode & 0o777, 0o600)


def nothing_is_written_after_a_failure():
    with Vhost() as v, _folder() as folder, socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        port = deaf.getsockname()[1]
        _init_proxy(folder, f"--uri={v.uri(port=port)}", code=3)
        _init_proxy(folder, f"--uri={v.uri(password='wrong')}", code=1)
        _init_proxy(folder, f"--uri={v.uri()}", f"--management=http://127.0.0.1:{port}", code=3)
        assert "monitoring" in _init_proxy(folder, f"--uri={v.uri(v.user('.*', '.*', '.*'))}", _management(), code=1)
        said = _init_proxy(folder, "--uri=http://user:secret@127.0.0.1", code=2)
        assert "--uri" in said and "secret" not in said, said
        _init_proxy(folder, f"--uri={v.uri()}", "--out=missing/harbinger.yaml", code=1)
        equal(os.listdir(folder), [])


if __name__ == "__main__":
    harness.main(globals())
