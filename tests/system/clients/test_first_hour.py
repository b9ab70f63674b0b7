"""An ordinary Celery application goes through the steps of "Getting started", beside the same one on plain RabbitMQ.

It has three queues on one worker, chains, ETAs, tasks that fail, a dead-letter exchange from a policy, a tracing agent and
restricted users. Both arms get each burst at the same time, so a busy machine slows them alike.
"""
import collections
import contextlib
import json
import os
import pathlib
import re
import shlex
import signal
import statistics
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parent / "integration"))
from vhost import Daemon, Vhost, harness  # noqa: E402

equal, wait_until = harness.equal, harness.wait_until
QUEUES = "celery", "media", "notices"
OWN_NAMES = r"^(celery|media$|notices$|amq\.default$|reply\.celery\.|.*\.pidbox$)"
LONG_KINDS = "report", "export"
UNDER_AGENT = "from opentelemetry.instrumentation.auto_instrumentation import run; run()"


def _lines(path):
    text = path.read_text(encoding="ascii") if path.exists() else ""
    return [json.loads(line) for line in text.splitlines(keepends=True) if line.endswith("\n")]


def _end_group(process):
    with contextlib.suppress(ProcessLookupError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


class Application:
    def __init__(self, stack):
        self.stack, self.sent, self.worker = stack, [], None
        self.python = harness.from_conda("Celery 5.6", "conda-celery")
        agents = pathlib.Path(harness.from_conda("OpenTelemetry", "conda-opentelemetry")).parents[1]
        self.folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="harbinger-hour.")))
        self.site = self.folder / "lib/python3.12/site-packages"
        metadata = self.site / "celery_agent-1.dist-info"
        metadata.mkdir(parents=True)
        (metadata / "METADATA").write_text("Name: celery_agent\nVersion: 1\n")
        (metadata / "entry_points.txt").write_text("[opentelemetry_instrumentor]\nagent = celery_agent:Instrumentor\n")
        self.vhost = stack.enter_context(Vhost())
        self.vhost.channel.exchange_declare("failed", "fanout", durable=True)
        self.vhost.channel.queue_bind(self.vhost.declare("failed"), "failed")
        self.vhost.policy(f"({'|'.join(QUEUES)})", {"dead-letter-exchange": "failed"})
        self.user = self.vhost.user(*[OWN_NAMES] * 3)
        self.env = {**os.environ, "BROKER": self.vhost.uri(self.user), "PYTHONUSERBASE": str(self.folder),
                    "PYTHONPATH": f"{agents}/lib/python3.12/site-packages:{HERE}"}
        self.producer = self._spawn(str(HERE / "ordinary_app.py"), stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def _spawn(self, *arguments, **options):
        process = subprocess.Popen([self.python, "-c", UNDER_AGENT, self.python, *arguments], cwd=self.folder, env=self.env,
                                   start_new_session=True, **options)
        self.stack.callback(_end_group, process)
        return process

    def log(self):
        return (self.folder / "log").read_text(errors="replace")

    def start_worker(self):
        with open(self.folder / "log", "wb") as log:
            self.worker = self._spawn("-m", "celery", "-A", "ordinary_app", "worker", "-c", "4", "-l", "INFO",
                                      "-Q", ",".join(QUEUES), stdin=subprocess.DEVNULL, stdout=log, stderr=log)

    def wait_ready(self):
        wait_until(lambda: " ready." in self.log(), 120, self.log)

    def add_package(self, variable):
        for path in (harness.ROOT / "deploy/clients/python").glob("harbinger_*"):
            (self.site / path.name).symlink_to(path)
        self.env.update([variable.split("=", 1)])
        self.worker.terminate()
        self.worker.wait(60)
        self.start_worker()
        self.wait_ready()

    def runs(self, burst=""):
        return [run for run in _lines(self.folder / "runs") if run["name"].startswith(burst)]

    def successes(self, burst):
        return [run for run in self.runs(burst) if not re.search("bounce|refund", run["name"])]

    def long_ones_ahead(self, burst):
        """How many long tasks have ended before a short one, on average."""
        is_long = [run["kind"] in LONG_KINDS for run in self.successes(burst)]
        return statistics.fmean(sum(is_long[:place]) for place, long in enumerate(is_long) if not long)

    def dead_letters(self):
        """Each one's task, address and history, as the application's own consumer of dead letters would read them."""
        n_rejected = sum("refund" in name for name in self.sent)
        wait_until(lambda: self.vhost.depth("failed") >= n_rejected, what="the dead letters")
        letters = harness.get_all(self.vhost.channel, "failed")
        equal(len(letters), n_rejected, f"the dead letters {[(body[:40], p.headers['x-death']) for _, p, body in letters]}")
        return sorted((json.loads(body)[0][0], method.routing_key,
                       [(death["queue"], death["reason"], death["count"]) for death in properties.headers["x-death"]
                        if not death["queue"].startswith("harbinger.")])
                      for method, properties, body in letters)

    def spans(self):
        """Counts the spans by their name and their parent's."""
        wait_until(lambda: len(_lines(self.folder / "spans")) >= 2 * len(self.sent), what="two spans for each task")
        spans = _lines(self.folder / "spans")
        names = {span_id: name for name, span_id, _ in spans}
        return collections.Counter((name, names.get(parent)) for name, _, parent in spans)


def _play(burst, *applications):
    for application in applications:
        print(burst, file=application.producer.stdin, flush=True)
    for application in applications:
        application.sent += json.loads(application.producer.stdout.readline())
    for application in applications:
        wait_until(lambda one=application: len(one.runs()) >= len(one.sent), 120, lambda one=application: one.log()[-3000:])


def _harbinger(application, *words):
    done = subprocess.run([harness.BUILD / "src/cli/harbinger", *words], cwd=application.folder, text=True, timeout=120,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    equal(done.returncode, 0, f"the exit code of {words[0]}, which said {done.stdout}")
    return done.stdout


def _wait_for_statistics(application):
    """The management API shows a new queue's policy and workers only after some seconds."""
    def shown():
        return {queue["name"] for queue in harness.manage(f"queues/{application.vhost.name}")
                if queue.get("effective_policy_definition") and queue.get("consumers") == 1}
    wait_until(lambda: shown() >= set(QUEUES), what="the policy and the worker in the management API")


def _set_up(application):
    """Runs `init` for a new user, and the commands that it prints. Returns the workers' variable."""
    user = application.vhost.user("^$", "^$", "^$")
    harness.ctl("set_user_tags", user, "monitoring")
    said = _harbinger(application, "init", "--backend=sidecar", f"--uri={application.vhost.uri(user)}",
                      f"--management=http://127.0.0.1:{harness.fact('http')}", *(f"--queue={queue}" for queue in QUEUES))
    equal(re.findall(r"^(\w+) +classic +1 +dead letters", said, re.M), list(QUEUES), said)
    for_daemon, *for_workers = map(shlex.split, re.findall(r"^  rabbitmqctl (.*)", said, re.M))
    equal(len(for_workers), len(QUEUES), f"the workers' commands in {said}")
    harness.ctl(*for_daemon)
    patterns = [OWN_NAMES] * 3
    for command in for_workers:  # each adds to the patterns that the previous one has left
        patterns = [present + word.removeprefix(name)
                    for present, name, word in zip(patterns, ("CONFIGURE", "WRITE", "READ"), command[-3:])]
        harness.ctl(*(word.replace("WORKER", application.user) for word in command[:-3]), *patterns)
    return shlex.split(re.search(r"export (HARBINGER_WORKER_QUEUES=\S*)", said)[1])[0]


def _warnings(daemon):
    return re.findall(r".*level=(?:warn|error).*", daemon.log())


def _roll_out(application, daemon, variable):
    """Replaces the worker after the daemon has warned that it lacks the package. Returns those warnings."""
    def warned():
        return set(re.findall(r'event=work.no_workers .* intake="(\w+)" .* obstacle=intake_workers', daemon.log()))
    wait_until(lambda: warned() == set(QUEUES), what=daemon.log)
    application.add_package(variable)
    wait_until(lambda: daemon.log().count("event=work.taking") == len(QUEUES), what=daemon.log)
    return [line for line in _warnings(daemon) if line.endswith("obstacle=intake_workers")]


def _gain(daemon, n_jobs):
    """The comparison of the three queues, once it covers the latest burst."""
    def replayed():
        queue = json.loads(daemon.http("/gain?max_age_ms=500")[1])["queues"][0]
        return not queue["pending"] and queue["jobs"] >= n_jobs and queue
    return wait_until(replayed, what=lambda: daemon.http("/gain")[1])


def an_ordinary_application_gains_and_notices_nothing_else():
    with contextlib.ExitStack() as stack:
        plain, ordered = both = Application(stack), Application(stack)
        for application in both:
            application.start_worker()
        for application in both:
            application.wait_ready()
            application.producer.stdout.readline()

        _wait_for_statistics(ordered)
        variable = _set_up(ordered)
        config = ordered.folder / "harbinger.yaml"
        _harbinger(ordered, "check", "-c", config)
        daemon = stack.enter_context(Daemon(uri=re.search(r'- "(amqp://.*)"', config.read_text())[1], config=config))
        rollout_warnings = _roll_out(ordered, daemon, variable)
        _play("shadow", *both)

        config.write_text(config.read_text().replace("\nmode: shadow", "\nmode: predictive"))
        daemon.signal(signal.SIGHUP)
        daemon.wait_log("event=reloaded")
        _play("ordered", *both)

        for application in both:
            equal(sorted(run["name"] for run in application.runs()), sorted(application.sent), "the tasks that ran")
        dead_letters = plain.dead_letters()
        equal([name for name, *_ in dead_letters], sorted(name for name in plain.sent if "refund" in name), "the dead letters")
        equal(ordered.dead_letters(), dead_letters, "the dead letters")
        equal(ordered.spans(), plain.spans(), "the spans")

        ahead = [application.long_ones_ahead("ordered") for application in both]
        assert ahead[1] < ahead[0] / 2, f"long tasks ahead of a short one, on plain RabbitMQ and with ordering: {ahead}"
        gain = _gain(daemon, sum("eta" not in run["name"] for run in ordered.successes("ordered")))
        equal((gain["measured"], gain["compared_queues"]), ("harbinger", 3), "what gain compares")

        _harbinger(ordered, "check", "-c", config)
        equal(daemon.status()["problems"], [], "the daemon's problems")
        equal(_warnings(daemon), rollout_warnings, "the daemon's warnings")
        equal(re.findall(r"(?i).*(?:WARNING|ERROR).*harbinger.*", ordered.log()), [], "the worker's warnings")


harness.main(globals())
