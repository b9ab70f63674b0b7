"""Workers that use the packages. Each is a process that prints the number of every job that it has run."""
import contextlib
import json
import os
import signal
import subprocess
import threading
import uuid

import harness
import packaged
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
import contextlib, pika
def handle(channel, method, _properties, body):
    run(body.decode())
    channel.basic_ack(method.delivery_tag)
while True:
    with contextlib.suppress(pika.exceptions.AMQPError, pika.adapters.utils.connection_workflow.AMQPConnectorException, OSError):
        with pika.BlockingConnection(pika.URLParameters(uri)) as connection:
            channel = connection.channel()
            channel.basic_qos(prefetch_count=1)
            channel.basic_consume(queue, handle)
            channel.start_consuming()
    time.sleep(0.3)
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
const { writeSync } = require('node:fs');
const { setTimeout: sleep } = require('node:timers/promises');
const [uri, queue, durations] = process.argv.slice(1);
async function run(channel, job) {
  const [number, kind] = String(job.content).split(' ');
  await sleep(1000 * JSON.parse(durations)[kind]);
  writeSync(1, `${number}\\n`);
  channel.ack(job);
}
async function serve(connection) {
  const channel = await connection.createChannel();
  await new Promise((end, fail) => {
    channel.on('error', fail).on('close', end).prefetch(2)
      .then(() => channel.consume(queue, (job) => (job ? run(channel, job).catch(fail) : end()))).catch(fail);
  });
}
(async () => {
  const ignore = () => {};
  for (;; await sleep(300)) {
    const connection = await require('amqplib').connect(uri).catch(ignore);
    if (!connection) continue;
    await serve(connection.on('error', ignore)).catch(ignore);
    connection.close().catch(ignore);
  }
})();
"""


def _program(module):
    """The command, and the folder in which it finds its libraries."""
    if module == "node":
        return [harness.nodejs(), "-e", NODE], harness.node_modules("deploy/examples/node", "node")
    return ["/usr/bin/python3", "-B", "-W", "ignore", "-c", {"pika": PIKA, "celery": CELERY}[module]], None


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
        self.env = {**os.environ, **packaged.variables(queue)}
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
                self.process = subprocess.Popen(self.command, cwd=self.folder, env=self.env, stdin=subprocess.DEVNULL,
                                                stdout=subprocess.PIPE, start_new_session=True)
            return not self.is_stopping

    def crash(self):
        with self.lock, contextlib.suppress(ProcessLookupError):
            if self.process is not None and self.process.returncode is None:
                os.killpg(self.process.pid, signal.SIGKILL)

    def stop(self):
        self.is_stopping = True
        self.crash()
