"""Which configuration file harbingerd finds without -c, and when it reads its password from a systemd credential."""
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import tempfile
from collections.abc import Iterator

from vhost import INTAKE, Vhost, harness

equal, wait_until = harness.equal, harness.wait_until
ENV = {"PATH": os.environ["PATH"], **{name: value for name, value in os.environ.items() if name.endswith("SAN_OPTIONS")}}
# Root reads every file unless it gives up these capabilities.
UNPRIVILEGED = ["setpriv", "--bounding-set=-dac_override,-dac_read_search"] if os.geteuid() == 0 else []
LIST = f"queues: [{{name: {INTAKE}}}]\n"
SET_LIST = [f"--set={name}={value}" for name, value in harness.listing().items()]
OK = f": ok\n  queue '{INTAKE}' in vhost '/'\n"


class Daemon(harness.Daemon):
    """Runs in `folder` with exactly these words and variables."""

    def __init__(self, folder: pathlib.Path, *words: str, **variables: str) -> None:
        self.command = [*UNPRIVILEGED, "env", "-i", f"--chdir={folder}",
                        *(f"{name}={value}" for name, value in {**ENV, **variables}.items()), str(harness.DAEMON), *words]
        super().__init__(declare=False)

    def arguments(self) -> list[str]:
        return self.command


@contextlib.contextmanager
def _folder() -> Iterator[pathlib.Path]:
    with tempfile.TemporaryDirectory() as name:
        yield pathlib.Path(name)


@contextlib.contextmanager
def _working_directory(text: str = f"{LIST}mode: shadow\n") -> Iterator[pathlib.Path]:
    if os.path.exists("/etc/harbinger/harbinger.yaml"):
        raise harness.Skip("the service's file on this machine would win")
    with _folder() as folder:
        (folder / "harbinger.yaml").write_text(text, encoding="utf-8")
        yield folder


def _check(folder: pathlib.Path, *words: str, **variables: str) -> str:
    return subprocess.run([*UNPRIVILEGED, harness.DAEMON, "--check", *words], cwd=folder, env={**ENV, **variables}, text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False).stdout


def _skipped(reason: str) -> str:
    return f"./harbinger.yaml is not read, because {reason}; -c reads it\n"


def _lacks_a_list(said: str, hint: str = "") -> None:
    assert said.startswith("defaults: no queue is listed") and said.endswith(hint) and bool(hint) == ("not read" in said), said


def the_local_file_applies_only_without_other_settings() -> None:
    with _working_directory() as folder:
        equal(_check(folder), f"./harbinger.yaml{OK}")
        equal(_check(folder, HARBINGER_HTTP="127.0.0.1:1", HARBINGER_WORKER_QUEUES="jobs"), f"./harbinger.yaml{OK}")
        equal(_check(folder, "-c", "/dev/null", *SET_LIST), f"/dev/null{OK}")
        equal(_check(folder, *SET_LIST), _skipped("--set is given") + f"the settings{OK}")
        _lacks_a_list(_check(folder, "--set=mode=static"), _skipped("--set is given"))
        _lacks_a_list(_check(folder, HARBINGER_MODE="static"), _skipped("an environment variable sets an option"))
        _lacks_a_list(_check(folder, "--takeover-fd=3"))  # the successor of a daemon that has no file
        (folder / "harbinger.yaml").write_text("mode: wrong\n", encoding="utf-8")
        assert _check(folder).startswith("./harbinger.yaml:1:"), _check(folder)
        (folder / "harbinger.yaml").unlink()
        _lacks_a_list(_check(folder))


def a_file_or_a_link_of_another_user_is_not_read() -> None:
    if os.geteuid() != 0:
        raise harness.Skip("only root can give a file to another user")
    with _working_directory() as folder:
        file = folder / "harbinger.yaml"
        os.chown(file, 65534, 65534)
        _lacks_a_list(_check(folder), _skipped("it belongs to another user"))
        file.unlink()
        file.symlink_to("/dev/null")
        os.lchown(file, 65534, 65534)
        _lacks_a_list(_check(folder), _skipped("it belongs to another user"))


def the_local_file_is_logged_reloaded_and_passed_to_a_successor() -> None:
    with Vhost() as v:
        text = f"amqp: {{uri: '{v.uri()}'}}\nhttp: {{listen: '127.0.0.1:0'}}\nintake: {{ignore_rules: [policies]}}\n{LIST}"
        v.declare(INTAKE)
        with _working_directory(f"{text}mode: shadow\n") as folder:
            assert _check(folder).startswith("./harbinger.yaml: ok\n"), _check(folder)
            with Daemon(folder) as daemon:
                assert 'config="./harbinger.yaml"' in daemon.log(), daemon.log()
                equal(daemon.status()["mode"], "shadow")
                (folder / "harbinger.yaml").write_text(f"{text}mode: predictive\n", encoding="utf-8")
                daemon.signal(signal.SIGHUP)
                daemon.wait_log('event=reloaded file="./harbinger.yaml"')
                equal(daemon.status()["mode"], "predictive")
                daemon.signal(signal.SIGUSR2)
                successor = int(wait_until(lambda: re.search(r"takeover.done pid=(\d+)", daemon.log()), what=daemon.log)[1])
                try:
                    equal(daemon.process.wait(60), 0, "the predecessor's exit code")
                    equal(daemon.log().count('config="./harbinger.yaml"'), 2, "starts with the file")
                finally:
                    os.kill(successor, signal.SIGKILL)


def a_daemon_with_other_settings_ignores_the_local_file_also_at_a_reload() -> None:
    with Vhost() as v, _working_directory() as folder:
        v.declare(INTAKE)
        with Daemon(folder, *SET_LIST, HARBINGER_AMQP_URI=v.uri(), HARBINGER_HTTP_LISTEN="127.0.0.1:0") as daemon:
            daemon.wait_log('level=info event=config.skipped file="./harbinger.yaml" reason="--set is given"')
            daemon.signal(signal.SIGHUP)
            daemon.wait_log('event=reloaded file=""')
            equal(daemon.status()["mode"], "predictive")


def _credential(folder: pathlib.Path) -> pathlib.Path:
    return folder / f"{folder}/password"[1:].replace("/", "_")


def _password(folder: pathlib.Path, text: str, mode: int, credential: "str | None") -> str:
    """Writes a password file and its credential, and returns the flag that names the file."""
    file = folder / "password"
    file.write_text(text, encoding="utf-8")
    file.chmod(mode)
    if credential is not None:
        _credential(folder).write_text(credential, encoding="utf-8")
    return f"--set=amqp.password_file={file}"


def _assert_logs_in_and_reloads(folder: pathlib.Path, uri: str, *words: str) -> None:
    with Daemon(folder, "-c", "/dev/null", f"--set=amqp.uri={uri}", "--set=http.listen=", *SET_LIST, *words,
                CREDENTIALS_DIRECTORY=str(folder)) as daemon:
        daemon.signal(signal.SIGHUP)
        daemon.wait_log("event=reloaded")
        assert "reload.change" not in daemon.log(), daemon.log()


def the_credential_stands_in_for_a_forbidden_password_file() -> None:
    with Vhost() as v, _folder() as folder:
        v.declare(INTAKE)
        _assert_logs_in_and_reloads(folder, v.uri(password="wrong"), _password(folder, "wrong\n", 0, "guest\n"))


def a_readable_file_and_a_password_in_the_uri_win_over_a_credential() -> None:
    with Vhost() as v, _folder() as folder:
        v.declare(INTAKE)
        _assert_logs_in_and_reloads(folder, v.uri(password="wrong"), _password(folder, "guest\n", 0o600, "stale\n"))
        _assert_logs_in_and_reloads(folder, v.uri())


def a_missing_file_and_a_forbidden_one_without_its_credential_are_named() -> None:
    with _folder() as folder:
        flag = _password(folder, "guest\n", 0, None)
        (folder / "etc_harbinger_password").write_text("other\n", encoding="utf-8")
        error = f"--set: amqp.password_file: '{folder}/password' cannot be read: "
        equal(_check(folder, "-c", "/dev/null", *SET_LIST, flag, CREDENTIALS_DIRECTORY=str(folder)),
              f"{error}Permission denied\n")
        (folder / "password").unlink()
        _credential(folder).write_text("\n", encoding="utf-8")  # the unit's default for a missing file
        equal(_check(folder, "-c", "/dev/null", *SET_LIST, flag, CREDENTIALS_DIRECTORY=str(folder)),
              f"{error}No such file or directory\n")


harness.main(globals())
