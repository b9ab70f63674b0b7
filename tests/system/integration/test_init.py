"""harbinger init, on a node with the management plugin."""
import contextlib
import os
import pathlib
import re
import socket
import subprocess
import tempfile
import urllib.parse

from vhost import QUORUM, Daemon, Vhost, harness

equal, wait_until = harness.equal, harness.wait_until


def _management(login=""):
    return f"--management=http://{login}127.0.0.1:{harness.fact('http')}"


@contextlib.contextmanager
def _folder():
    with tempfile.TemporaryDirectory() as name:
        yield pathlib.Path(name)


def _init(folder, *words, code=0, env=None):
    done = subprocess.run([str(harness.BUILD / "src/cli/harbinger"), "init", *words], cwd=folder, text=True,
                          capture_output=True, timeout=120, check=False, env={**os.environ, **(env or {})})
    equal(done.returncode, code, f"exit code ({done.stdout}{done.stderr})")
    return done.stdout if "--out=-" in words else done.stdout + done.stderr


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
        said = _init(folder, f"--uri={v.uri()}", _management(), f"--vhost={v.name}")
        text = (folder / "harbinger.yaml").read_text()
        equal(_entries(folder / "harbinger.yaml"), {(v.name, name) for name in names}, text)
        for words in "\nmode: shadow\n", 'rpc:\n  listen: ""', "\nmanagement:", "is a stream", "single active", "exclusive":
            assert words in text, (words, text)
        assert f"with {len(names)} queues" in said and "Next steps" in said, said
        assert "-I harbinger_celery" in said and "HAProxy" in said, said
        equal((v.queues(), os.listdir(folder)), (before, ["harbinger.yaml"]))


def only_vhosts_that_the_user_can_enter_are_listed():
    with Vhost() as v, Vhost() as w, Vhost() as closed, _folder() as folder:
        user = v.user(".*", ".*", ".*")
        w.permit(user, ".*", ".*", ".*")
        for vhost in v, w, closed:
            vhost.declare("jobs")
        _init(folder, f"--uri={v.uri(user)}", _management("guest:guest@"))
        text = (folder / "harbinger.yaml").read_text()
        equal(_entries(folder / "harbinger.yaml"), {(v.name, "jobs"), (w.name, "jobs")}, text)
        assert f'"{closed.name}": this user could not log in' in text and "guest" not in text, text


def without_the_api_the_file_has_the_given_names_or_a_glob():
    with Vhost() as v, _folder() as folder:
        v.declare("jobs")
        v.channel.queue_declare("private", exclusive=True)
        _init(folder, f"--uri={v.uri()}", "--queue=jobs", "--queue=jbos", "--queue=jobs", "--out=a.yaml")
        equal(_entries(folder / "a.yaml"), {(v.name, "jobs"), (v.name, "jbos")})
        assert '"jbos" # does not exist yet' in (folder / "a.yaml").read_text()
        _init(folder, "--out=b.yaml", env={"HARBINGER_AMQP_URI": v.uri(), "HARBINGER_INTAKE_QUEUE": "other"})
        equal(_entries(folder / "b.yaml"), {("*", "*")})
        _init(folder, f"--uri={harness.AMQP}", f"--vhost={v.name}", "--out=c.yaml")
        equal(_entries(folder / "c.yaml"), {(v.name, "*")})
        assert "exclusive" in _init(folder, f"--uri={v.uri()}", "--queue=private", code=1)
        equal(sorted(os.listdir(folder)), ["a.yaml", "b.yaml", "c.yaml"])


def the_password_gets_a_file_of_its_own_and_the_daemon_runs():
    password = "se/s@me: 1"
    with Vhost() as v, _folder() as folder:
        user = v.user(".*", ".*", ".*", password=password)
        uri = v.uri(user, urllib.parse.quote(password, safe=""))
        printed = _init(folder, f"--uri={uri}", "--out=-")
        assert "se%2F" not in printed and "# password_file" in printed and not os.listdir(folder), printed
        said = _init(folder, f"--uri={uri}", f"--queue={v.declare('jobs')}", "--listen=127.0.0.1:0")
        text = (folder / "harbinger.yaml").read_text()
        assert not any(secret in said + text for secret in (password, "se%2F")), said + text
        equal((folder / "harbinger.password").stat().st_mode & 0o777, 0o600)
        written = re.search(r'- "(amqp://.*)"', text)[1]
        with Daemon(uri=written, config=folder / "harbinger.yaml") as daemon:
            port = wait_until(lambda: re.search(r"event=proxy\.\w+ address=\S*:(\d+)", daemon.log()), what=daemon.log)[1]
            v.channel.basic_publish("", "jobs", b"job")
            with harness.connect(v.uri(port=int(port))) as worker:
                equal(next(worker.channel().consume("jobs", auto_ack=True, inactivity_timeout=60))[2], b"job")
        _init(folder, f"--uri={written}", "--password-file=harbinger.password", "--out=again.yaml")
        assert f'password_file: "{folder.resolve()}/harbinger.password"' in (folder / "again.yaml").read_text()


def no_file_is_replaced_unasked():
    with Vhost() as v, _folder() as folder:
        uri = f"--uri={v.uri(v.user('.*', '.*', '.*', password='secret'), 'secret')}"
        for name in "harbinger.yaml", "harbinger.password":
            (folder / name).write_text("mine")
            assert "--force" in _init(folder, uri, code=1)
            equal({one.name: one.read_text() for one in folder.iterdir()}, {name: "mine"})
            (folder / name).unlink()
        (folder / "link.yaml").symlink_to("elsewhere")
        _init(folder, uri, "--out=link.yaml", "--force", code=1)
        (folder / "harbinger.password").write_text("mine")
        _init(folder, uri, "--force")
        equal(sorted(os.listdir(folder)), ["harbinger.password", "harbinger.yaml", "link.yaml"])
        equal((folder / "harbinger.password").stat().st_mode & 0o777, 0o600)


def nothing_is_written_after_a_failure():
    with Vhost() as v, _folder() as folder, socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        port = deaf.getsockname()[1]
        _init(folder, f"--uri={v.uri(port=port)}", code=3)
        _init(folder, f"--uri={v.uri(password='wrong')}", code=1)
        _init(folder, f"--uri={v.uri()}", f"--management=http://127.0.0.1:{port}", code=3)
        assert "monitoring" in _init(folder, f"--uri={v.uri(v.user('.*', '.*', '.*'))}", _management(), code=1)
        said = _init(folder, "--uri=http://user:secret@127.0.0.1", code=2)
        assert "--uri" in said and "secret" not in said, said
        _init(folder, f"--uri={v.uri()}", "--out=missing/harbinger.yaml", code=1)
        equal(os.listdir(folder), [])


if __name__ == "__main__":
    harness.main(globals())
