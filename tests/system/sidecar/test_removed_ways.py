"""An operator of release 0.7.0 does what the daemon's refusal says, or takes a short cut. No job may be stranded or lost."""
import json
import pathlib
import shutil
import subprocess
import tempfile

import pika

from rig import INTAKE, Application, equal, harness, wait_until

STORED = harness.ROOT / "tests/stored"
OLD_WORK, OLD_PARKED = "harbinger.work", "harbinger.parked"
CONFIRMED = "work: {routing_key: original}\n"


class OldSetUp(Application):
    """Has the queues that release 0.7.0 declared for `intake.queue`, and a folder with a file and a snapshot."""

    def __init__(self, arguments=None):
        super().__init__()
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.file, self.snapshot = self.folder / "harbinger.yaml", self.folder / "learned"
        shutil.copy(STORED / "snapshots/0.2.0-sept.snapshot", self.snapshot)
        self.declare_intake(arguments)
        self.v.declare(OLD_WORK, {"x-max-priority": 2, **(arguments or {})})
        self.v.declare(OLD_PARKED)

    @property
    def work(self):
        return OLD_WORK

    def write(self, text):
        self.file.write_text(f"amqp: {{uri: '{self.v.uri()}'}}\nsnapshot: {{path: '{self.snapshot}'}}\n{text}", encoding="utf-8")

    def refusal(self, text):
        self.write(text)
        done = subprocess.run([harness.DAEMON, "-c", self.file], capture_output=True, text=True, timeout=60, check=False)
        equal(done.returncode, 2, f"the exit code after {done.stderr}")
        return done.stderr

    def printed_list(self):
        _, word, rest = self.refusal(f"intake: {{queue: {INTAKE}}}\n").partition("queues:\n")
        return word + rest

    def start(self, text, **options):
        self.write(text)
        return self.start_daemon({"snapshot.path": None}, config=self.file, **options)

    def command(self, *words):
        return subprocess.run([harness.BUILD / "src/cli/harbinger", *words], cwd=self.folder, capture_output=True, text=True,
                              timeout=120, check=False)

    def findings(self):
        """Those about the old queues."""
        said = self.command("check", "--json", "-c", self.file).stdout
        return {one["where"]: one["fix"] for one in json.loads(said)["findings"]
                if one["where"] in (f"queue '{OLD_WORK}'", f"queue '{OLD_PARKED}'")}

    def run(self, worker, count):
        """The sorted bodies of so many jobs."""
        jobs = []
        for _ in range(count):
            jobs.append(worker.take())
            worker.finish(jobs[-1])
        return sorted(job.body.decode() for job in jobs)


def the_printed_list_keeps_waiting_jobs_parked_jobs_and_durations():
    with OldSetUp() as app:
        app.enqueue(["forwarded"], key=OLD_WORK)
        app.enqueue(["parked"], key=OLD_PARKED)
        app.enqueue(["waiting"])
        daemon = app.start(app.printed_list() + CONFIRMED)
        assert f'event=snapshot.load vhost="{app.v.name}" queue="{INTAKE}" path="{app.snapshot}"' in daemon.log(), daemon.log()
        assert json.loads(daemon.http("/keys")[1])["keys"], "the old durations"
        worker = app.start_worker()
        equal(app.run(worker, 2), ["forwarded", "waiting"])
        equal(app.command("parked", "redrive", "all", "--yes", "-c", app.file).returncode, 0)
        equal(app.run(worker, 1), ["parked"])
        equal(app.findings(), {})


def a_bare_entry_is_told_of_the_jobs_that_it_leaves_behind():
    with OldSetUp() as app:
        app.enqueue(["forwarded"], key=OLD_WORK)
        app.enqueue(["parked"], key=OLD_PARKED)
        daemon = app.start(f"queues: [{{name: {INTAKE}}}]\n", is_managed=True)
        fixes = app.findings()
        assert f"work: {{queue: {OLD_WORK}}}" in fixes[f"queue '{OLD_WORK}'"], fixes
        assert f"parked: {{queue: {OLD_PARKED}}}" in fixes[f"queue '{OLD_PARKED}'"], fixes
        wait_until(lambda: all(f"queue '{name}'" in json.dumps(daemon.status()["problems"]) for name in (OLD_WORK, OLD_PARKED)),
                   what=lambda: f"both queues in {daemon.status()['problems']}")
        app.stop_daemon()

        app.start(f"queues: [{{name: {INTAKE}, work: {{queue: {OLD_WORK}}}, parked: {{queue: {OLD_PARKED}}}}}]\n{CONFIRMED}")
        equal(app.run(app.start_worker(), 1), ["forwarded"])
        equal(app.findings(), {})


def a_binding_with_the_work_queues_name_is_replaced_before_the_daemon_starts():
    with OldSetUp({"x-dead-letter-exchange": "amq.direct"}) as app:
        app.v.channel.queue_bind(app.v.declare("dead"), "amq.direct", OLD_WORK)
        printed = app.printed_list()
        assert "bind your dead-letter queues with the jobs' own keys" in app.refusal(printed)

        app.v.channel.queue_bind("dead", "amq.direct", INTAKE)
        app.start(printed + CONFIRMED)
        worker = app.start_worker()
        app.publish(["a", "b"])
        worker.reject(2)
        equal([letter[:2] for letter in app.dead_letters(2, worker)], [("a", INTAKE), ("b", INTAKE)])


def a_retry_runs_once_and_one_that_still_has_both_keys_is_not_lost():
    with OldSetUp({"x-dead-letter-exchange": "amq.fanout"}) as app:
        app.v.channel.queue_bind(app.v.declare("delay", {"x-dead-letter-exchange": "", "x-message-ttl": 50}), "amq.fanout")
        printed = app.printed_list()
        assert "let the work queue and any delay queues empty" in app.refusal(printed + "work: {routing_key: both}\n")

        app.start(printed + CONFIRMED)
        worker = app.start_worker()
        app.publish(["new"])
        worker.reject(1)
        equal(app.run(worker, 1), ["new"])
        app.v.channel.basic_publish("amq.fanout", OLD_WORK, "old", pika.BasicProperties(headers={"BCC": [INTAKE]}))
        equal(app.run(worker, 2), ["old", "old"])  # the price of skipping the refusal's step
        app.publish(["last"])
        equal(app.run(worker, 1), ["last"])


def a_journal_replays_with_its_file_without_a_list():
    with OldSetUp() as app:
        app.write(f"intake: {{queue: {INTAKE}}}\n" + (STORED / "configurations/sept.yaml").read_text(encoding="utf-8"))
        done = app.command("replay", STORED / "journals/0.2.0-sept.journal", "-c", app.file)
        equal(done.returncode, 0, done.stdout + done.stderr)


def init_keeps_the_old_names_once_the_routing_key_is_confirmed():
    with OldSetUp() as app:
        def init(text):
            app.write(f"intake: {{queue: {INTAKE}}}\n{text}")
            return app.command("init", "--force", "--uri", app.v.uri(), "--queue", INTAKE)

        for text in "", "work: {routing_key: both}\n":
            done = init(text)
            assert done.returncode == 1 and "work.routing_key: original" in done.stderr, done
            assert "queues:" not in app.file.read_text(encoding="utf-8")
        equal(init(CONFIRMED).returncode, 0)
        app.enqueue(["forwarded"], key=OLD_WORK)
        app.start_daemon(config=app.file)
        equal(app.run(app.start_worker(), 1), ["forwarded"])
        equal(app.findings(), {})


if __name__ == "__main__":
    harness.main(globals())
