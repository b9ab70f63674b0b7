"""An application with several queues, whose daemon has the file that `harbinger init` writes. The set `figures` uses it too."""
import pathlib
import re
import subprocess
import tempfile

import pika
from rig import Application, equal, harness, wait_until

from . import launch
from .scenarios import Scenario


class Site(Application):
    """`scenario` describes its queues and workers."""

    def __init__(self, scenario: Scenario, is_plain: bool) -> None:
        super().__init__(is_plain)
        self.scenario = scenario
        self.queues = [self.with_queue(intake) for intake in scenario.intakes]
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="harbinger-generated.")))
        self.all_daemons: list[harness.Daemon] = []

    def declare_queues(self) -> None:
        for intake in self.scenario.intakes:
            self.v.declare(intake, launch.queue_arguments(self.scenario))
        if self.scenario.library == "celery":  # as earlier workers have left it
            self.v.channel.exchange_declare("celeryev", "topic", durable=True)

    def harbinger(self, *words: str) -> str:
        done = subprocess.run([harness.BUILD / "src/cli/harbinger", *words], cwd=self.folder, capture_output=True, text=True,
                              timeout=120, check=False)
        equal(done.returncode, 0, f"the exit code of {words[0]}, which says {done.stdout}{done.stderr}")
        return done.stdout

    def ask(self, *words: str) -> str:
        """Runs a command that asks the daemon."""
        return self.harbinger(*words, "--http", self.daemon.log().rpartition("event=http.up address=")[2].split()[0])

    def write_configuration(self, amqp_port: int, management_port: int) -> None:
        self.harbinger("init", "--backend", "sidecar", "--uri", self.v.uri(port=amqp_port),
                       "--management", f"http://127.0.0.1:{management_port}",
                       *(f"--queue={name}" for name in self.scenario.intakes))

    def write_mode(self, mode: str) -> None:
        path = self.folder / "harbinger.yaml"
        text, n_found = re.subn(r"^mode: \w+", f"mode: {mode}", path.read_text(encoding="utf-8"), flags=re.M)
        equal(n_found, 1, "the lines with the mode")
        path.write_text(text, encoding="utf-8")

    def start_sidecar(self) -> None:
        if not self.is_plain:
            settings = {"intake.ignore_rules": None, "snapshot.path": self.folder / "snapshot"}
            self.all_daemons.append(self.start_daemon(settings, config=self.folder / "harbinger.yaml"))

    def await_forwarding(self) -> None:
        for queue in self.queues:
            equal(queue.await_decision(), "", f"the obstacle of {queue.intake}")

    def await_workers(self, count: int, newest: launch.Worker) -> None:
        """Waits until so many workers consume each queue."""
        def have_subscribed() -> bool:
            consumers = queue.consumers()
            return consumers.n_intake_workers >= count and (self.is_plain or consumers.n_work_workers >= count)
        for queue in self.queues:
            wait_until(have_subscribed, 120, lambda: f"the worker's consumers: {newest.output()[-9:]}")

    def send_job(self, name: str, kind: str, queue: str, headers: dict[str, str], expiration: str | None = None) -> None:
        """Publishes a job as the library's producer would, and returns when RabbitMQ has confirmed it."""
        body, properties = name, pika.BasicProperties(message_id=name, type=kind, delivery_mode=2, headers=headers or None,
                                                      expiration=expiration)
        if self.scenario.library == "celery":
            body, properties.headers, properties.correlation_id = "[[], {}, {}]", {"task": kind, "id": name, **headers}, name
            properties.content_type, properties.content_encoding = "application/json", "utf-8"
        self.v.channel.basic_publish("", queue, body, properties)

    def n_in_queues(self) -> int:
        return sum(harness.message_count(name, self.v.name) for queue in self.queues for name in (queue.intake, queue.work))
