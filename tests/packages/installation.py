"""The package in the throw-away root HARBINGER_PACKAGE_ROOT, and its service. Needs root.

The root has no systemd, so `Service` runs the unit's command and sends the signals that systemctl would send.
"""
import contextlib
import json
import os
import pathlib
import re
import select
import shlex
import shutil
import signal
import subprocess
import sys
import urllib.request

import harness

ROOT = pathlib.Path(os.environ["HARBINGER_PACKAGE_ROOT"]).resolve(strict=True)
assert (ROOT / "debs/current.deb").exists(), f"{ROOT} was not prepared by tests/packages/run"
CONFIG = "/etc/harbinger/harbinger.yaml"
FOLDERS = {"STATE_DIRECTORY": "/var/lib/harbinger", "RUNTIME_DIRECTORY": "/run/harbinger"}
PATIENCE_S = 180


def outside(path):
    """The path by which this process reaches a file of the root."""
    return ROOT / path.lstrip("/")


def _entering(user):
    return ["unshare", "--mount", str(pathlib.Path(__file__).with_name("enter")), user, str(ROOT)]


def run(*words):
    done = subprocess.run([*_entering("root"), *words], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                          timeout=PATIENCE_S, check=False)
    assert done.returncode == 0, f"{words} has exit status {done.returncode}: {done.stdout}{done.stderr}"
    return done.stdout


def install(name):
    """dpkg, unlike apt, also replaces a package by another one with the same version number."""
    run("dpkg", "--install", f"/debs/{name}.deb")


def install_afresh(name):
    run("dpkg", "--purge", "harbinger")
    for folder in "/etc/harbinger", *FOLDERS.values():
        shutil.rmtree(outside(folder), ignore_errors=True)
    install(name)
    for folder in FOLDERS.values():
        run("install", "-d", "-o", "nobody", folder)


def configure(init_words):
    """Runs the installed `harbinger init`, and turns ordering on."""
    run("harbinger", "init", *init_words, "--out", CONFIG)
    text = outside(CONFIG).read_text(encoding="utf-8")
    assert "\nmode: shadow" in text, text
    outside(CONFIG).write_text(text.replace("\nmode: shadow", "\nmode: predictive"), encoding="utf-8")
    run("chown", "-R", "nobody", "/etc/harbinger")


class Service:
    """`pid` is the main process. A replica has `replica_options`, and none of the unit's folders. Use `with`."""

    def __init__(self, http_address, replica_options=()):
        self.http_address, self.log_path = http_address, outside(f"/tmp/harbingerd-{http_address}.log")
        self.options, self.folders = replica_options, {} if replica_options else FOLDERS
        self.log_path.write_bytes(b"")
        self.children, self.pid, self.mark = [], 0, 0

    def __enter__(self):
        return self

    def __exit__(self, kind, *_):
        for child in self.children:
            with contextlib.suppress(ProcessLookupError):
                os.killpg(child.pid, signal.SIGKILL)  # the group includes the successor of a takeover
            child.wait()
        if kind is not None:
            print(f"# the daemons' log:\n{self.log_path.read_text(encoding='utf-8')[-12000:]}", file=sys.stderr)

    def wait_log(self, pattern):
        """Returns the first match since the latest start, stop or takeover."""
        def match():
            return re.search(pattern, self.log_path.read_bytes()[self.mark:].decode())
        return harness.wait_until(match, PATIENCE_S, pattern)

    def start(self):
        unit = outside("/usr/lib/systemd/system/harbingerd.service").read_text(encoding="utf-8")
        command = [*shlex.split(re.findall(r"^ExecStart=(.*)", unit, re.M)[0]), *self.options]
        self.mark = self.log_path.stat().st_size
        with open(self.log_path, "ab") as log:
            self.children.append(subprocess.Popen([*_entering("nobody"), "env", *map("=".join, self.folders.items()), *command],
                                                  stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True))
        self.pid = self.children[-1].pid
        self.wait_log("event=ready")

    def take_over(self):
        self.mark = self.log_path.stat().st_size
        os.kill(self.pid, signal.SIGUSR2)
        self.pid = int(self.wait_log(r"event=takeover.done pid=(\d+)\n")[1])

    def wait_first(self):
        """The exit status of the process that was started first."""
        return self.children[0].wait(PATIENCE_S)

    def stop(self, meanwhile=lambda: None):
        with open(os.pidfd_open(self.pid), "rb") as process:
            self.mark = self.log_path.stat().st_size
            os.kill(self.pid, signal.SIGTERM)
            self.wait_log("event=stopping")
            meanwhile()
            assert select.select([process], [], [], PATIENCE_S)[0], "the daemon does not stop"

    def runs_the_installed_program(self):
        return outside("/usr/bin/harbingerd").samefile(f"/proc/{self.pid}/exe")

    def get(self, path):
        opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        with opener.open(f"http://{self.http_address}{path}", timeout=PATIENCE_S) as response:
            return json.load(response)
