"""Starts the workers of each library. A worker's handlers call perform(name), which says how the job ends.

`driver` is as in tests/workers/contract/drivers.py. A worker has `process`, output() and retire(), which ends it cleanly once
its running jobs have ended. Use it with `with`, which kills it.
"""
import concurrent.futures
import contextlib
import json
import os
import pathlib
import signal
import socketserver
import subprocess
import sys
import tempfile
import threading
import time
import uuid

from rig import Puppet, harness, packaged

from . import jobs

_POOLS = {"autoscale": "--autoscale={slots},1", "solo": "--pool=solo --concurrency=1"}


def queue_arguments(scenario):
    """Plain RabbitMQ would drop a job that is always requeued at the default delivery limit."""
    limit = {"x-delivery-limit": 100_000} if scenario.tasks == "always-requeued" or scenario.meanwhile == "sick" else {}
    return {"classic": {}, "quorum": {"x-queue-type": "quorum", **limit}, "default-quorum": limit}[scenario.queue]


class CeleryWorker(contextlib.ExitStack):
    def __init__(self, scenario, driver, is_plain, uri, perform, only=""):
        super().__init__()
        self._folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="harbinger-celery.")))
        self._is_plain = is_plain
        self._serve(perform)
        *launcher, python, _ = driver.plain if is_plain else driver.packaged
        path = []
        if scenario.pool == "gevent":  # only Debian's Python has it, and Celery 5.6 is pure Python
            harness.need("gevent")
            launcher = []  # the driver has installed the package for the other Python
            python, path = sys.executable, [str(next(pathlib.Path(python).parents[1].glob("lib/python3*/site-packages")))]
        setup = {"path": path, "floor": str(self._folder / "floor"), "broker": uri, "queues": scenario.intakes,
                 "arguments": queue_arguments(scenario), "acks_late": scenario.acks == "late", "multiplier": scenario.multiplier,
                 "asks_for_global_qos": scenario.global_qos != "unasked",
                 "rate_limits": {kind: jobs.RATE_LIMITS.get(kind) for kind in jobs.kinds_of(scenario)}}
        pool = _POOLS.get(scenario.pool, "--pool={pool} --concurrency={slots}").format(pool=scenario.pool, slots=scenario.slots)
        environment = {name: value for name, value in os.environ.items() if not name.startswith("HARBINGER_WORKER_")}
        environment.update({} if is_plain else packaged.variables(",".join(scenario.intakes)), C_FORCE_ROOT="1",
                           HARBINGER_WORKER_ONLY=only)
        with open(self._folder / "log", "wb") as log:
            self.process = subprocess.Popen(
                [*launcher, python, pathlib.Path(__file__).with_name("celery_app.py"), json.dumps(setup), *pool.split(),
                 f"--hostname={uuid.uuid4().hex[:8]}@test"],
                env=environment, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        self.callback(self._kill)

    def _serve(self, perform):
        class Handler(socketserver.StreamRequestHandler):
            def handle(self):
                outcome = perform(self.rfile.readline().decode().strip())
                with contextlib.suppress(OSError):  # the worker has been killed
                    self.wfile.write(outcome.encode())

        server = self.enter_context(socketserver.ThreadingUnixStreamServer(str(self._folder / "floor"), Handler))
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, daemon=True).start()
        self.callback(server.shutdown)

    def _kill(self):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.wait()

    def retire(self):
        self.process.terminate()
        try:
            self.process.wait(120)
        except subprocess.TimeoutExpired as error:
            self.process.send_signal(signal.SIGUSR1)  # Celery prints its threads' stacks
            time.sleep(1)
            print(*self.output(), sep="\n", file=sys.stderr, flush=True)
            raise AssertionError(f"the worker {'without' if self._is_plain else 'with'} the package does not end") from error

    def output(self):
        return (self._folder / "log").read_text(encoding="utf-8", errors="replace").splitlines()


class PuppetWorker(contextlib.ExitStack):
    """A serial worker does each job inside its handler, if the library allows that. Otherwise the handler returns at once, and
    the deliveries wait in a line for a slot, as behind an executor."""

    _COMMANDS = {"ack": "ack {}", "fail": "reject {}", "requeue": "reject {} requeue"}

    def __init__(self, scenario, driver, is_plain, uri, perform, only=""):
        super().__init__()
        self._perform, self._lock = perform, threading.Lock()
        self._slots = concurrent.futures.ThreadPoolExecutor(scenario.slots)
        self.callback(self._slots.shutdown, wait=False, cancel_futures=True)
        settings = {"prefetch": "auto"} if scenario.prefetch == "auto" else {}
        command = driver.plain if is_plain else driver.packaged
        self._puppet = self.enter_context(Puppet(command, queues=",".join(scenario.intakes), only=only, **settings))
        self.process = self._puppet.process
        self._puppet.connect(uri)
        self._puppet.do("qos", scenario.own_prefetch)
        for intake in scenario.intakes:
            self._puppet.do("consume", intake, *["block"] * (scenario.pool == "serial"))
        threading.Thread(target=self._dispatch, daemon=True).start()

    def _dispatch(self):
        n_seen = 0
        with contextlib.suppress(RuntimeError):  # the slots have been shut down
            while self.process.poll() is None:
                if event := self._puppet.next_job(n_seen, 1):
                    n_seen += 1
                    self._slots.submit(self._handle, event["body"])

    def _handle(self, name):
        command = self._COMMANDS[self._perform(name)].format(name)
        with self._lock:
            self._puppet.do(command)

    def retire(self):
        self._slots.shutdown(cancel_futures=True)
        self._puppet.end()

    def output(self):
        return self._puppet.stderr


Worker = CeleryWorker | PuppetWorker


def start(scenario, *arguments):
    return (CeleryWorker if scenario.library == "celery" else PuppetWorker)(scenario, *arguments)
