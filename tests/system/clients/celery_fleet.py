"""A Celery application under load, with workers that can be replaced one by one. Celery has its default settings."""
import contextlib
import os
import signal
import subprocess
import sys
import threading

import harness
from harness import equal, wait_until

APPLICATION = '''
import os, threading, time, celery
# Without a second thread, Celery 5.2 shuts down inside its signal handler, and can hang there.
threading.Thread(target=threading.Event().wait, daemon=True).start()
app = celery.Celery("shop", broker=os.environ["BROKER"])
worker = os.environ["WORKER"]

def work(self, number, seconds):
    with open("runs", "a") as runs:
        print(number, worker, int("x-harbinger-id" in vars(self.request)), file=runs)
    time.sleep(seconds)
    while os.path.exists(f"{worker}.hold"):
        open(f"{worker}.held", "w").close()
        time.sleep(0.02)

for kind in "mail", "export":
    app.task(work, bind=True, name=kind)
'''
SECONDS = {"mail": 0, "export": 0.1}


class Fleet:
    """`load` has the queues that get a steady flow of tasks. Use `with`."""

    def __init__(self, folder, uri):
        import celery
        self.folder, self.uri = folder, uri
        self.workers, self.load, self.n_sent = {}, [], 0
        self._app = celery.Celery(broker=uri, broker_transport_options={"confirm_publish": True})
        self._lock, self._ended = threading.RLock(), threading.Event()
        self._producer = threading.Thread(target=self._produce)
        (folder / "runs").touch()

    def __enter__(self):
        self._producer.start()
        return self

    def __exit__(self, kind, *_):
        self._ended.set()
        self._producer.join()
        self._app.close()
        for name, process in self.workers.items():
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.wait()
            if kind is not None:
                print(f"# the log of {name}:\n{self._log(name)[-2000:]}", file=sys.stderr)

    # ---- tasks

    def _produce(self):
        while not self._ended.wait(0.2):
            with self._lock:
                for queue in self.load:
                    self.send(["export" if self.n_sent % 3 == 0 else "mail"], queue)

    def set_load(self, *queues):
        with self._lock:
            self.load = queues

    def send(self, kinds, queue="celery"):
        """Returns the tasks' numbers."""
        with self._lock:
            numbers = range(self.n_sent, self.n_sent + len(kinds))
            for number, kind in zip(numbers, kinds):
                self._app.send_task(kind, (number, SECONDS[kind]), queue=queue)
            self.n_sent += len(kinds)
        return numbers

    def runs(self):
        """(number, worker, whether Harbinger has forwarded it) of each run, in the order of their starts."""
        lines = (self.folder / "runs").read_text(encoding="ascii").split("\n")[:-1]
        return [(int(number), worker, forwarded == "1") for number, worker, forwarded in map(str.split, lines)]

    def finish(self, numbers):
        """Waits for these tasks, and returns their runs."""
        def missing():
            return set(numbers) - {run[0] for run in self.runs()}
        wait_until(lambda: not missing(), what=lambda: f"the tasks {sorted(missing())}")
        return [run for run in self.runs() if run[0] in numbers]

    # ---- workers

    def _log(self, name):
        return (self.folder / f"{name}.log").read_text(errors="replace")

    def start(self, name, line="", queues="celery", held=False):
        (self.folder / f"{name}.py").write_text(f"{APPLICATION}\n{line}\n", encoding="ascii")
        if held:
            (self.folder / f"{name}.hold").touch()
        env = {**os.environ, "BROKER": self.uri, "WORKER": name, "PYTHONPATH": str(harness.ROOT / "deploy/clients/python"),
               "PYTHONDONTWRITEBYTECODE": "1"}
        with open(self.folder / f"{name}.log", "wb") as log:
            self.workers[name] = subprocess.Popen(
                [sys.executable, "-m", "celery", "-A", name, "worker", "-n", f"{name}@shop", "-Q", queues, "-c", "1",
                 "-l", "DEBUG", "--without-mingle"],
                stdin=subprocess.DEVNULL, stdout=log, stderr=log, cwd=self.folder, env=env, start_new_session=True)
        wait_until(lambda: f"{name}@shop ready." in self._log(name), what=lambda: self._log(name))

    def hold(self, name):
        """Waits until the worker is in a task that lasts until `release`."""
        (self.folder / f"{name}.held").unlink(missing_ok=True)
        (self.folder / f"{name}.hold").touch()
        wait_until((self.folder / f"{name}.held").exists, what=f"a task at {name}")

    def release(self, name):
        (self.folder / f"{name}.hold").unlink()

    def stop(self, name):
        """A warm shutdown in the middle of a task. Celery by itself repeats a task if the signal comes between its start and its
        ack, so the worker's loop first has to answer a ping."""
        self.hold(name)
        assert self._app.control.ping([f"{name}@shop"], timeout=60), f"{name} does not answer"
        self.workers[name].terminate()
        wait_until(lambda: "Stopping Pool" in self._log(name), what=lambda: self._log(name)[-2000:])
        self.release(name)
        equal(self.workers[name].wait(60), 0, f"the exit code of {name}")
        del self.workers[name]
