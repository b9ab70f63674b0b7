"""The installed package as a service, on a minimal Debian that systemd-nspawn boots. Needs root.

tests/packages/run installs systemd and the package in HARBINGER_PACKAGE_ROOT. The system shares this machine's network, so it
reaches the private RabbitMQ. Unlike in test_systemd.py, the unit is the installed file, with its sandbox.
"""
import contextlib
import json
import os
import pathlib
import re
import shutil
import subprocess
import sys
import urllib.request
from typing import Any

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import drop_in  # noqa: E402
import harness  # noqa: E402
import workers  # noqa: E402
from harness import equal, wait_until  # noqa: E402

import cgroup  # noqa: E402

ROOT = pathlib.Path(os.environ["HARBINGER_PACKAGE_ROOT"]).resolve(strict=True)
CONFIG = "/etc/harbinger/harbinger.yaml"
DROP_INS = "/etc/systemd/system/harbingerd.service.d"
PRIORITIES = {"error": "3", "warning": "4", "info": "6", "debug": "7"}


def _outside(path: str) -> pathlib.Path:
    return ROOT / path.lstrip("/")


def _children(pid: str) -> list[str]:
    return pathlib.Path(f"/proc/{pid}/task/{pid}/children").read_text(encoding="ascii").split()


class Machine(contextlib.ExitStack):
    """A system that has just booted. It has a password file that only root may read, and no configuration."""

    def __init__(self) -> None:
        super().__init__()
        self.address, self.init_pid = workers.free_address(), ""

    def __enter__(self) -> "Machine":
        for folder in "/etc/harbinger", DROP_INS, "/var/log/journal":
            shutil.rmtree(_outside(folder), ignore_errors=True)
            _outside(folder).mkdir()
        _outside("/etc/harbinger/password").touch(0o600)
        _outside("/etc/harbinger/password").write_text("guest\n", encoding="ascii")
        with contextlib.ExitStack() as booting:
            # systemd-nspawn looks at the cgroup of process 1, so it must be that process. Later targets start apt's timers.
            nspawn = booting.enter_context(cgroup.private_systemd(
                "unshare", "--pid", "--fork", "--mount-proc",
                "systemd-nspawn", "--quiet", "--register=no", "--keep-unit", "--link-journal=no", "--console=passive",
                "--machine=harbinger-test", f"--directory={ROOT}", "--boot", "systemd.unit=sysinit.target"))
            wait_until(lambda: self._has_booted(nspawn), what="the boot")
            self.push(booting.pop_all())
        return self

    def _has_booted(self, nspawn: "subprocess.Popen[bytes]") -> bool:
        equal(nspawn.poll(), None, "systemd-nspawn's exit code")
        for pid in (pid for child in _children(str(nspawn.pid)) for pid in _children(child)):
            if os.path.exists(f"/proc/{pid}/root/run/systemd/private"):
                self.init_pid = pid
                return self.run("systemctl is-system-running || true").strip() in ("running", "degraded")
        return False

    def run(self, command: str, code: int = 0) -> str:
        """Runs a shell command as root, and returns its output."""
        done = subprocess.run(["nsenter", "--all", f"--target={self.init_pid}", "sh", "-c", command], stdin=subprocess.DEVNULL,
                              stdout=subprocess.PIPE, stderr=subprocess.STDOUT, env={"PATH": "/usr/sbin:/usr/bin"}, text=True,
                              timeout=180, check=False)
        equal(done.returncode, code, f"{command}: {done.stdout}\nexit code")
        return done.stdout

    def init(self, words: str = f"--out {CONFIG}", folder: str = "/") -> str:
        with harness.connect() as connection:
            connection.channel().queue_declare("jobs", durable=True)
        return self.run(f"cd {folder} && harbinger init --backend sidecar --queue jobs --no-policies --http {self.address} "
                        f"--uri amqp://guest@127.0.0.1:{harness.amqp_port()}/ --password-file /etc/harbinger/password {words}")

    def start(self) -> None:
        self.init()
        self.run("systemctl start harbingerd")

    def set_mode(self, mode: str) -> None:
        self.run(f"sed -i 's/^mode: .*/mode: {mode}/' {CONFIG}")

    def status(self) -> Any:
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{self.address}/status", timeout=60) as response:
            return json.load(response)

    def wait_mode(self, mode: str) -> None:
        wait_until(lambda: self.status()["mode"] == mode, what=f"the mode {mode}")

    def main_pid(self) -> str:
        return self.run("systemctl show --value --property=MainPID harbingerd")

    def journal(self) -> list[tuple[str, str]]:
        """Returns the priority and the text of each line of the service."""
        entries = map(json.loads, self.run("journalctl --quiet --all --unit=harbingerd --output=json").splitlines())
        return [(entry["PRIORITY"], entry["MESSAGE"]) for entry in entries]

    def wait_priority(self, pattern: str) -> str:
        """Returns the priority of the first line that matches."""
        return wait_until(lambda: next((priority for priority, text in self.journal() if re.search(pattern, text)), None),
                          what=lambda: f"{pattern} in {self.journal()}")


def _commands(said: str) -> list[str]:
    return re.findall(r": sudo (.*)", said)


def the_steps_of_init_start_the_service_and_turn_ordering_on() -> None:
    with Machine() as machine:
        said = machine.init()
        equal(_commands(said), ["harbinger check", "systemctl enable --now harbingerd", "systemctl reload harbingerd"], said)
        assert "SIGHUP" not in said and " -c " not in said, said
        check, start, reload = _commands(said)
        assert f"{CONFIG}: no finding so far" in machine.run(check, code=3)  # incomplete without the management API
        machine.run(start)
        equal(machine.status()["mode"], "shadow")
        machine.set_mode("predictive")
        machine.run(reload)
        machine.wait_mode("predictive")
        machine.run("harbinger keys")


def init_knows_the_services_file_by_any_name_and_no_other() -> None:
    with Machine() as machine:
        assert "systemctl enable --now harbingerd" in _commands(machine.init("", "/etc/harbinger"))
        assert "systemctl restart harbingerd" in _commands(machine.init("--force --out ../etc//harbinger/harbinger.yaml", "/tmp"))
        said = machine.init("--out /etc/harbinger/other.yaml")
        assert "harbingerd -c /etc/harbinger/other.yaml" in said and f"service reads only {CONFIG}" in said, said
        for said in machine.init("", "/tmp"), machine.init("--out -", "/etc/harbinger"):
            assert "harbingerd -c harbinger.yaml" in said and "service" not in said, said


def a_reload_needs_no_kill_program_and_no_access_to_the_password() -> None:
    """The second round has the drop-in, which replaces the unit's command."""
    for text in "", drop_in.text("/etc/harbinger/password"):
        with Machine() as machine:
            _outside(f"{DROP_INS}/password.conf").write_text(text, encoding="utf-8")
            machine.run("test ! -e /bin/kill && systemctl daemon-reload")
            machine.start()
            machine.set_mode("predictive")
            machine.run("systemctl reload harbingerd")
            machine.wait_mode("predictive")


def _assert_reload_fails(machine: Machine, reason: str) -> None:
    """The daemon must get the signal all the same, because its problem and its alert tell those who have not seen the command."""
    pid, refused = machine.main_pid(), machine.status()["reload"]["refused"]
    machine.run("systemctl reload harbingerd", code=1)
    wait_until(lambda: machine.status()["reload"]["refused"] == refused + 1, what="the daemon's refusal")
    equal(machine.wait_priority(f"^{reason}"), PRIORITIES["error"], "the priority of the reason")
    assert re.search(reason, machine.run("systemctl status --full harbingerd"))
    equal((machine.main_pid(), machine.status()["mode"]), (pid, "shadow"), "the daemon")


def a_reload_that_the_daemon_refuses_fails_and_says_why() -> None:
    with Machine() as machine:
        machine.start()
        machine.set_mode("predictiv")
        _assert_reload_fails(machine, rf"{CONFIG}:\d+:\d+: mode: .*'predictiv'")
        machine.set_mode("predictive")
        machine.run(f"chmod 600 {CONFIG}")  # root can still read it
        _assert_reload_fails(machine, f"{CONFIG}.*Permission denied")
        machine.run(f"chmod 644 {CONFIG} && systemctl reload harbingerd")
        machine.wait_mode("predictive")


def the_journal_has_each_lines_level() -> None:
    """Also as JSON, from the successor of a takeover, and for an error that ends the start."""
    with Machine() as machine:
        machine.start()
        machine.run(f"echo 'instance: other' >> {CONFIG} && systemctl kill --kill-whom=main --signal=HUP harbingerd")
        machine.wait_priority("event=reloaded")
        machine.set_mode("wrong")
        machine.run("systemctl kill --kill-whom=main --signal=HUP harbingerd")
        equal([machine.wait_priority(rf"^\S+Z level={line}") for line in
               ("info event=ready", "warning event=reload.change", "error event=reload.refused")], ["6", "4", "3"], "priorities")
        machine.set_mode("shadow")
        machine.run(f"echo 'log: {{format: json, level: debug}}' >> {CONFIG}")
        machine.run("systemctl kill --kill-whom=main --signal=USR2 harbingerd")
        equal(machine.wait_priority('^{.*"event":"ready"'), PRIORITIES["info"], "the successor's priority")
        for priority, text in machine.journal():
            for level in re.findall(r'level(?:=|":")(\w+)', text)[:1]:
                equal(priority, PRIORITIES[level], text)
        machine.set_mode("unknown")
        machine.run("systemctl restart harbingerd", code=1)
        equal(machine.wait_priority(f"^{CONFIG}.*'unknown'"), PRIORITIES["error"], "the priority of an error at the start")


harness.main(globals())
