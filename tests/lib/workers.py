"""Workers of the proxy over gRPC (tests/lib/worker.c), and what they have handled."""
import collections
import os
import pathlib
import re
import shutil
import signal
import socket
import subprocess
import tempfile

import harness
import oracle


_kept = []  # sockets that have an address and do not listen


def free_address():
    """An address for a daemon that is started again and again. As long as we live the kernel gives its port to nobody
    who asks for any; the daemon may have it beside us, for both say SO_REUSEADDR."""
    kept = socket.socket()
    kept.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    kept.bind(("127.0.0.1", 0))
    _kept.append(kept)
    return f"127.0.0.1:{kept.getsockname()[1]}"


def _catches_sigterm(process):
    status = pathlib.Path(f"/proc/{process.pid}/status").read_text(encoding="ascii")
    return int(re.search(r"SigCgt:\s+(\w+)", status).group(1), 16) >> (signal.SIGTERM - 1) & 1


class Gate:
    """Limits how many jobs AmqpWorkers may begin, all together. They share a pipe, and each job takes one byte from it."""

    def __init__(self):
        self.output, write_end = os.pipe()
        self.input = os.fdopen(write_end, "wb", buffering=0)
        self.allowed = 0

    def allow(self, total):
        """Raises the limit to `total` jobs since the start."""
        self.input.write(bytes(total - self.allowed))
        self.allowed = total

    def open(self):
        """Removes the limit."""
        self.input.close()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.open()
        os.close(self.output)


class Workers:
    """`count` of them, each with a log of what it has begun with. Leaves no process behind (use `with`)."""

    def __init__(self, address, count=2, gate=None, **options):
        self.stdin = gate.output if gate else subprocess.DEVNULL
        self.dir = pathlib.Path(tempfile.mkdtemp(prefix="harbinger-workers."))
        self.command = self.command_for(address, **options)
        self.processes = [self._start(number) for number in range(count)]

    @staticmethod
    def command_for(address, **options):
        return [str(harness.BUILD / "tests/lib/worker"), address, *(f"{name}={value}" for name, value in options.items())]

    def _start(self, number):
        with open(self.dir / str(number), "ab") as log:
            return subprocess.Popen(self.command, stdin=self.stdin, stdout=log)

    def revive(self):
        """Starts those again that have ended."""
        self.processes = [p if p.poll() is None else self._start(n) for n, p in enumerate(self.processes)]

    def lines(self):
        """[(number, digest)] of all messages that were begun with, as often as they were."""
        out = []
        for log in sorted(self.dir.iterdir()):
            for line in log.read_text(encoding="ascii").splitlines():
                fields = line.split(" ")
                if len(fields) == 2 and len(fields[1]) == 64:
                    out.append((int(fields[0]), fields[1]))
        return out

    def seen(self):
        return collections.Counter(number for number, _ in self.lines())

    def stop(self):
        """SIGTERM; each must end by itself."""
        harness.wait_until(lambda: all(p.poll() is not None or _catches_sigterm(p) for p in self.processes),
                           what="workers that handle SIGTERM")
        for process in self.processes:
            process.terminate()
        for process in self.processes:
            harness.equal(process.wait(40), 0, "a worker's exit code")

    def kill(self):
        for process in self.processes:
            if process.poll() is None:
                process.kill()
            process.wait()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.kill()
        shutil.rmtree(self.dir, ignore_errors=True)


class AmqpWorkers(Workers):
    """The same on AMQP (tests/lib/amqp_worker.py): `address` is a URI."""

    @staticmethod
    def command_for(address, queue=oracle.INTAKE, prefetch=1, handle_ms=0):  # pylint: disable=arguments-differ
        script = pathlib.Path(__file__).with_name("amqp_worker.py")
        return ["/usr/bin/python3", str(script), address, queue, str(prefetch), str(handle_ms)]

    def _start(self, number):
        log = self.dir / str(number)
        self.begins_at = {**getattr(self, "begins_at", {}), number: log.stat().st_size if log.exists() else 0}
        return super()._start(number)

    def stop(self):
        """When all are ready: Python would not know what to do with a signal before."""
        for number in range(len(self.processes)):
            harness.wait_until(lambda n=number: b"ready" in (self.dir / str(n)).read_bytes()[self.begins_at[n]:],
                               what="a worker that is ready")
        super().stop()


def wait_handled(daemon, limit=60):
    """Until the intake has nothing, nothing is held, and nothing is on its way to the parked queue."""
    def idle():
        status = daemon.status()
        if status["intake"].get("held", 1) != 0 or status["broker"]["in_flight"] != 0:
            return False
        return oracle.queue_ready(oracle.INTAKE) == 0 and oracle.unsettled() == 0  # the slow questions last
    harness.wait_until(idle, limit, lambda: f"all handled: {daemon.status()['intake']} {daemon.status()['broker']}")


def judge(producers, workers, at_most_duplicated=0, at_least_duplicated=0, elsewhere=()):
    """The oracle's verdict over what the workers have begun with; `elsewhere`: numbers that came out otherwise."""
    confirmed = set().union(*(p.confirmed for p in producers))
    bodies = {n: d for p in producers for n, d in p.body_digests.items()}
    lines = workers.lines()
    seen = collections.Counter(number for number, _ in lines)
    lost = confirmed - set(seen) - set(elsewhere)
    duplicated = sum(count - 1 for count in seen.values())
    assert confirmed, "nothing was confirmed"
    assert not lost, f"lost: {len(lost)} of {len(confirmed)}: {sorted(lost)[:10]}"
    assert set(seen) <= set(bodies), f"unexpected: {sorted(set(seen) - set(bodies))[:10]}"
    changed = {n for n, digest in lines if bodies[n] != digest}
    assert not changed, f"changed: {sorted(changed)[:10]}"
    assert at_least_duplicated <= duplicated <= at_most_duplicated, \
        f"duplicated: {duplicated}, wanted {at_least_duplicated} to {at_most_duplicated}"
    print(f"# confirmed {len(confirmed)}, lost 0, duplicated {duplicated}", flush=True)
