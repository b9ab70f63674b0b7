"""A cgroup for a systemd that a test starts. Needs root."""
import contextlib
import os
import pathlib
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator

from harness import wait_until


@contextlib.contextmanager
def _empty() -> Iterator[pathlib.Path]:
    """A child of this process's cgroup."""
    top = re.findall(r"^\S+ (\S+) cgroup2 ", pathlib.Path("/proc/mounts").read_text(encoding="utf-8"), re.M)[0]
    own = re.findall(r"^0::(.*)", pathlib.Path("/proc/self/cgroup").read_text(encoding="utf-8"), re.M)[0]
    cgroup = pathlib.Path(tempfile.mkdtemp(prefix="harbinger-test.", dir=top + own))
    try:
        yield cgroup
    finally:
        (cgroup / "cgroup.kill").write_text("1", encoding="ascii")
        wait_until(lambda: "populated 0" in (cgroup / "cgroup.events").read_text(encoding="ascii"), what="an empty cgroup")
        for folder, _, _ in os.walk(cgroup, topdown=False):
            os.rmdir(folder)


@contextlib.contextmanager
def private_systemd(*command: str) -> Iterator["subprocess.Popen[bytes]"]:
    """Runs a command that starts systemd, and kills it in the end with all that it has started."""
    with _empty() as cgroup, subprocess.Popen([pathlib.Path(__file__).with_name("private-systemd"), cgroup, *command],
                                              stdin=subprocess.DEVNULL, stdout=sys.stderr) as process:
        try:
            yield process
        finally:
            process.kill()
