"""Workers that use the shipped modules. Each is a process that prints the number of every job that it has run."""
import contextlib
import json
import os
import signal
import subprocess
import threading
import uuid

import harness
import pika
import traffic

PYTHON = """
import json, os, sys, time
uri, queue, durations = sys.argv[1:]
def run(text):
    number, kind = text.split()
    time.sleep(json.loads(durations)[kind])
    os.write(1, f"{number}\\n".encode())
"""
PIKA = PYTHON + """
import harbinger_pika
harbinger_pika.consume(uri, queue, lambda body: run(body.decode()))
"""
CELERY = PYTHON + """
import celery, kombu, harbinger_celery
app = celery.Celery(broker=uri)
app.conf.update(task_queues=[kombu.Queue(queue, no_declare=True)], task_acks_late=True, worker_enable_remote_control=False)
for kind in json.loads(durations):
    app.task(name=kind)(run)
harbinger_celery.use_work_queue(app, [queue])
app.start(["-q", "worker", "-c", "2", "-n", f"{os.getpid()}@soak", "--without-mingle", "--without-gossip"])
"""
NODE = """
import { writeSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { consume } from './harbinger.mjs';
const [uri, queue, durations] = process.argv.slice(1);
await consume(uri, queue, async (body) => {
  const [number, kind] = String(body).split(' ');
  await sleep(1000 * JSON.parse(durations)[kind]);
  writeSync(1, `${number}\\n`);
}, { concurrency: 2 });
"""


def _program(module):
    """The command, and the folder in which it finds the module."""
    if module == "node":
        return ["/usr/bin/node", "--input-type=module", "-e", NODE], harness.node_modules("deploy/examples/node", "node")
    source, folder = {"pika": (PIKA, "examples/python"), "celery": (CELERY, "clients/python")}[module]
    return ["/usr/bin/python3", "-B", "-W", "ignore", "-c", source], harness.ROOT / "deploy" / folder


class CeleryProducer(traffic.BurstProducer):
    def message(self, text, kind):
        return json.dumps([[text], {}, {}]), pika.BasicProperties(
            delivery_mode=2, content_type="application/json", content_encoding="utf-8",
            headers={"task": kind, "id": str(uuid.uuid4())})


class ModuleWorker(threading.Thread):
    """Starts the process again after `crash`. The thread ends if the process exits by itself."""

    def __init__(self, module, uri, queue, ledger):
        super().__init__(daemon=True, name=f"the {module} worker at {uri}")
        program, self.folder = _program(module)
        self.command = [*program, uri, queue, json.dumps(traffic.DURATIONS_S)]
        self.ledger, self.process, self.is_stopping, self.lock = ledger, None, False, threading.Lock()

    def run(self):
        while self._spawn():
            with self.process:
                for line in self.process.stdout:
                    self.ledger.complete(int(line))
            if self.process.returncode != -signal.SIGKILL:
                return

    def _spawn(self):
        with self.lock:
            if not self.is_stopping:
                self.process = subprocess.Popen(self.command, cwd=self.folder, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                                start_new_session=True)
            return not self.is_stopping

    def crash(self):
        with self.lock, contextlib.suppress(ProcessLookupError):
            if self.process is not None and self.process.returncode is None:
                os.killpg(self.process.pid, signal.SIGKILL)

    def stop(self):
        self.is_stopping = True
        self.crash()
