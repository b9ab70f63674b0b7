"""The unit's watchdog and credentials under a real systemd, which runs as a private user instance. Needs root.

A user instance cannot set up the unit's sandbox, so the test leaves that out.
"""
import contextlib
import os
import pathlib
import re
import signal
import subprocess
import sys
import time

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "system/replicas"))
from group import JOBS, Group, harness, workers  # noqa: E402

import cgroup  # noqa: E402
import drop_in  # noqa: E402
import frozen  # noqa: E402

equal, wait_until = harness.equal, harness.wait_until
UNIT = (harness.ROOT / "deploy/systemd/harbingerd.service").read_text(encoding="utf-8")
OPTIONS = dict(re.findall(r"^((?:Type|Notify|Restart|Timeout|Watchdog|Kill|Send|Final)\w*)=(.*)", UNIT, re.M))
CREDENTIALS = "".join(re.findall(r"^\w+Credential=.*\n", UNIT, re.M))
DROP_IN = drop_in.text("/etc/harbinger/password")


class Service:
    """harbingerd.service with the shipped values, in a systemd that ends with `group`. `prefix` wraps the daemon."""

    def __init__(self, group, prefix=""):
        self.folder, self.address = group.folder, workers.free_address()
        self._write_units(group, prefix)
        manager = group.enter_context(cgroup.private_systemd(
            "env", "-i", f"HOME={self.folder}", f"XDG_RUNTIME_DIR={self.folder}", f"SYSTEMD_UNIT_PATH={self.folder}/units",
            "/lib/systemd/systemd", "--user"))
        wait_until(lambda: manager.poll() is not None or (self.folder / "systemd/private").exists(), what="systemd")
        equal(manager.poll(), None, "systemd's exit code")

    def _write_units(self, group, prefix):
        (self.folder / "harbingerd").symlink_to(harness.DAEMON)  # the build's path may have a space
        (self.folder / "harbinger.yaml").write_text(
            f"backend: proxy\namqp: {{uri: '{group.vhost.uri()}', reconnect_max: 1s}}\nqueues: [{{name: {JOBS}}}]\n"
            f"intake: {{ignore_rules: [policies]}}\nproxy: {{listen: '{self.address}'}}\nhttp: {{listen: ''}}\n",
            encoding="utf-8")
        options = {**OPTIONS, "ExecStart": f"{prefix} {self.folder}/harbingerd -c {self.folder}/harbinger.yaml",
                   "StandardOutput": f"append:{self.folder}/log", "LimitCORE": "0"}
        units = self.folder / "units"
        units.mkdir()
        (units / "default.target").write_text("[Unit]\n", encoding="ascii")
        (units / "harbingerd.service").write_text("[Unit]\nDefaultDependencies=no\n[Service]\n" + "".join(
            f"{name}={value}\n" for name, value in options.items()) + self.localize(CREDENTIALS), encoding="utf-8")

    def localize(self, text):
        """Puts the test's folder in place of /etc/harbinger and /usr/bin, also in the names of credentials."""
        text = re.sub("/etc/harbinger|/usr/bin", lambda _: str(self.folder), text)
        return text.replace("etc_harbinger", str(self.folder)[1:].replace("/", "_"))

    def configure_login(self, login):
        """`login` replaces the URI in the section amqp."""
        file = self.folder / "harbinger.yaml"
        file.write_text(re.sub("uri: '.*?'", lambda _: login, file.read_text(encoding="utf-8")), encoding="utf-8")

    def systemctl(self, *words):
        return self.manage(*words, "harbingerd")

    def manage(self, *words):
        return subprocess.check_output(["systemctl", "--user", *words], text=True, timeout=120,
                                       env={"PATH": "/usr/bin:/bin", "XDG_RUNTIME_DIR": str(self.folder)}).strip()

    def show(self, name):
        return self.systemctl("show", "--value", f"--property={name}")

    def wait_log(self, text):
        log = self.folder / "log"
        log.touch()
        wait_until(lambda: text in log.read_text(encoding="utf-8"), what=lambda: f"{text} in {log.read_text(encoding='utf-8')}")

    def outlives_the_watchdog(self, state):
        """Waits until systemd has heard from the same process for longer than the watchdog allows between two reports."""
        pid, since = self.show("MainPID"), time.monotonic()

        def is_long_enough():
            equal([self.show(name) for name in ("ActiveState", "MainPID", "NRestarts")], [state, pid, "0"], "the service")
            return int(self.show("WatchdogTimestampMonotonic")) / 1e6 > since + int(OPTIONS["WatchdogSec"]) + 1
        wait_until(is_long_enough, what="reports to the watchdog")


def _assert_starts(service):
    service.systemctl("start", "--no-block")
    service.wait_log("event=ready")


def a_password_file_that_the_daemon_may_not_read_comes_as_a_credential():
    """Without these capabilities, root may not read another user's file."""
    for name in "password", "harbinger.password":
        with Group() as group:
            service, file = Service(group, "/usr/bin/setpriv --bounding-set=-dac_override,-dac_read_search"), group.folder / name
            file.write_text("guest\n", encoding="ascii")
            file.chmod(0o600)
            os.chown(file, 65534, 65534)
            service.configure_login(f"uri: '{group.vhost.uri(password='wrong')}', password_file: '{file}'")
            _assert_starts(service)


def a_password_in_the_uri_works_with_and_without_a_password_file():
    with Group() as group:
        service = Service(group)
        _assert_starts(service)
        service.systemctl("stop")
        (group.folder / "log").unlink()
        (group.folder / "password").write_text("stale\n", encoding="ascii")
        _assert_starts(service)


def the_drop_in_passes_the_password():
    with Group() as group:
        service = Service(group)
        (group.folder / "password").write_text("guest\n", encoding="ascii")
        service.configure_login(f"uri: '{group.vhost.uri(password='wrong')}'")
        (group.folder / "units/harbingerd.service.d").mkdir()
        (group.folder / "units/harbingerd.service.d/password.conf").write_text(service.localize(DROP_IN), encoding="utf-8")
        service.manage("daemon-reload")
        _assert_starts(service)


def a_frozen_daemon_is_replaced_and_its_jobs_run():
    with Group() as group:
        service = Service(group)
        service.systemctl("start")
        frozen.jobs_flow_again(group, service.address, int(service.show("MainPID")))
        equal(service.show("NRestarts"), "1", "restarts")


def so_is_one_that_survives_sigabrt():
    """systemd follows SIGABRT with SIGCONT, so the test stops the daemon again and again."""
    with Group() as group:
        service = Service(group, "/usr/bin/env --block-signal=ABRT")
        service.systemctl("start")
        pid = int(service.show("MainPID"))

        def keep_frozen():
            def is_gone():
                with contextlib.suppress(ProcessLookupError):
                    return os.kill(pid, signal.SIGSTOP)
                return True
            wait_until(is_gone, what="the end of the frozen process")
        frozen.jobs_flow_again(group, service.address, pid, keep_frozen)
        equal(service.show("NRestarts"), "1", "restarts")


def the_successor_of_a_takeover_is_spared_until_it_freezes():
    with Group() as group:
        service = Service(group)
        service.systemctl("start")
        old = int(service.show("MainPID"))
        os.kill(old, signal.SIGUSR2)
        wait_until(lambda: int(service.show("MainPID")) != old, what="a new main process")
        service.outlives_the_watchdog("active")
        frozen.jobs_flow_again(group, service.address, int(service.show("MainPID")))


def a_slow_stop_is_spared():
    with Group() as group:
        service = Service(group)
        service.systemctl("start")
        worker = frozen.connect_worker(group, service.address)
        group.publish(1)
        _, tag, _ = worker.take()
        service.systemctl("stop", "--no-block")
        service.wait_log("event=stopping")
        service.outlives_the_watchdog("deactivating")
        worker.channel.basic_ack(tag)
        wait_until(lambda: service.show("ActiveState") != "deactivating", what="the end of the stop")
        equal(service.show("ActiveState"), "inactive", "the service")
        service.wait_log("event=stopped")


def an_outage_of_rabbitmq_kills_neither_a_running_nor_a_starting_daemon():
    with Group() as group:
        service = Service(group)
        service.systemctl("start")
        with frozen.outage(group):
            service.outlives_the_watchdog("active")
            service.systemctl("stop")
            service.systemctl("start", "--no-block")
            wait_until(lambda: service.show("MainPID") != "0", what="a process")
            service.outlives_the_watchdog("activating")
        wait_until(lambda: service.show("ActiveState") == "active", what="the end of the start")


harness.main(globals())
