"""Workers and producers on real job frameworks, for test_frameworks.py and `scripts/bench workers`.

All programs in this folder follow one protocol. They connect to the URI in JOBS_BROKER. A producer reads lines of
"KIND NUMBER MILLISECONDS", where KIND is short or long, and prints "sent NUMBER" just before it publishes the job. A worker
prints "begun NUMBER", sleeps for that long, and prints "done NUMBER". Lines are timed here as they arrive, so the
programs need no common clock. Celery also has the kind "limited", with a rate limit of four tasks per second.
"""
import collections
import contextlib
import dataclasses
import fcntl
import functools
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import threading
import time
from typing import Callable

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[1] / "lib"))
import harness  # noqa: E402
from workers import free_address  # noqa: E402

PYTHON = "/usr/bin/python3"
BUILT = harness.BUILD / "frameworks"
JARS = "/usr/share/java/amqp-client.jar:/usr/share/java/slf4j-api.jar:/usr/share/java/slf4j-nop.jar"
LIMIT_S = 90
SORTED_QUEUES = ("mail", "reports", "exports")


@dataclasses.dataclass(frozen=True)
class Programs:
    worker: list[str]
    producer: list[str]
    env: dict[str, str] = dataclasses.field(default_factory=dict)


@dataclasses.dataclass(frozen=True)
class Framework:
    name: str
    prepare: Callable[[], Programs]  # builds what is missing; raises harness.Skip if this machine cannot have it
    concurrency: int = 1
    queue: str = "jobs"
    more_queues: tuple[str, ...] = ()
    limited_share: float = 0  # the benchmark adds this many jobs with a rate limit for each other job
    autoscaled: bool = False  # `concurrency` is the largest size of its pool, which the benchmark's warm-up keeps small

    @property
    def queues(self):
        return (self.queue, *self.more_queues)


# --- the frameworks -----------------------------------------------------------------------------

def _with_roles(*command):
    words = [str(word) for word in command]
    return Programs([*words, "work"], [*words, "produce"])


def _compile(source, product, command, **env):
    BUILT.mkdir(parents=True, exist_ok=True)
    with open(BUILT / "lock", "w", encoding="ascii") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)  # the test may run on two brokers at once
        if not product.exists() or product.stat().st_mtime < source.stat().st_mtime:
            subprocess.run([*command, source], env={**os.environ, **env}, stdout=sys.stderr, check=True)


def _conda_python():
    return harness.from_conda("Celery 5.6", "conda-celery")


def _celery(find_python, late_acks):
    python = find_python()
    worker = [python, "-m", "celery", "-A", "celery_app", "worker", "--concurrency", "4"]
    producer = [python, "celery_app.py"]
    return Programs(worker, producer, {"JOBS_ACKS_LATE": "1"}) if late_acks else Programs([*worker, "-E"], producer)


def _celery_on_two_queues(late_acks):
    one = _celery(lambda: PYTHON, late_acks)
    return Programs([*one.worker, "-Q", "orders,media"], one.producer, {**one.env, "JOBS_QUEUES": "orders,media"})


def _celery_on_sorted_queues(late_acks):
    """One queue has the short jobs, and two have the long ones."""
    one, queues = _celery(lambda: PYTHON, late_acks), ",".join(SORTED_QUEUES)
    return Programs([*one.worker, "-Q", queues], one.producer, {**one.env, "JOBS_QUEUES": queues, "JOBS_SORTED": "1"})


def _autoscaled_celery():
    worker = [PYTHON, "-m", "celery", "-A", "celery_app", "worker", "--autoscale=4,1", "-E"]
    return Programs(worker, [PYTHON, "celery_app.py"], {"JOBS_ACKS_LATE": "1"})


def java_command(classes):
    """The two options halve the JVM's CPU time at start-up."""
    return ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", f"{classes}:{JARS}", "SpringPattern"]


def _java():
    _compile(HERE / "SpringPattern.java", BUILT / "SpringPattern.class", ["javac", "-cp", JARS, "-d", BUILT])
    return _with_roles(*java_command(BUILT))


def go_program():
    program = BUILT / "amqp091_app"
    _compile(HERE / "amqp091_app.go", program, ["/usr/bin/go", "build", "-o", program],
             GO111MODULE="off", GOPATH="/usr/share/gocode", GOCACHE=str(BUILT / "go-cache"))
    return program


def _nestjs():
    return _with_roles(harness.nodejs(), harness.node_modules("tests/system/frameworks/nestjs", "nestjs") / "app.js")


FRAMEWORKS = (
    *(Framework(f"celery-{version}-{acks}", functools.partial(_celery, find_python, acks == "late-acks"), 4, "celery")
      for version, find_python in (("5.2", lambda: PYTHON), ("5.6", _conda_python)) for acks in ("events", "late-acks")),
    Framework("celery-autoscale", _autoscaled_celery, 4, "celery", autoscaled=True),
    Framework("aio-pika", lambda: _with_roles(PYTHON, "aio_pika_app.py"), concurrency=10),
    Framework("symfony", lambda: _with_roles("/usr/bin/php", "symfony_app.php"), queue="messages"),
    Framework("java", _java),
    Framework("go", lambda: _with_roles(go_program())),
    Framework("nestjs", _nestjs),
)

# Workers that pause in a narrow window although they have free handlers. Only the benchmark runs them.
PAUSING = (
    Framework("laravel-loop", lambda: _with_roles("/usr/bin/php", "laravel_loop.php")),
    *(Framework(f"celery-limit-{acks}", functools.partial(_celery, lambda: PYTHON, acks == "late-acks"), 4, "celery",
                limited_share=0.025) for acks in ("events", "late-acks")),
)

PIKA = Framework("pika", lambda: _with_roles(PYTHON, "pika_app.py"))

BY_NAME = {framework.name: framework for framework in (*FRAMEWORKS, *PAUSING, PIKA)}

ON_TWO_QUEUES = tuple(
    Framework(f"celery-two-queues-{acks}", functools.partial(_celery_on_two_queues, acks == "late-acks"), 4, "orders", ("media",))
    for acks in ("events", "late-acks"))

ON_SORTED_QUEUES = tuple(
    Framework(f"celery-queues-{acks}", functools.partial(_celery_on_sorted_queues, acks == "late-acks"), 4,
              SORTED_QUEUES[0], SORTED_QUEUES[1:])
    for acks in ("events", "late-acks"))


# --- running one --------------------------------------------------------------------------------

class Deployment:
    """One worker and one producer on an empty queue. Leaves no process behind (use `with`).

    The producer always connects to RabbitMQ. With `proxied`, the worker connects to a new harbingerd, which is told only
    the name of the queue and where to listen.
    """

    queue_arguments: dict[str, str] = {}

    def __init__(self, framework, proxied, settings=None):
        self.framework, self.proxied, self.daemon = framework, proxied, None
        self.settings = settings or {}  # more settings for the daemon
        self.kinds = []  # by job number
        self.sent, self.begun = {}, {}  # job number: time
        self.done = []  # (job number, time), in order of completion
        self._processes, self._output = [], collections.deque(maxlen=60)

    def __enter__(self):
        programs, queues = self._prepare(), self.framework.queues
        with contextlib.ExitStack() as stack:
            if self.framework.name.startswith("celery"):  # at its default settings
                stack.enter_context(harness.permitted("transient_nonexcl_queues"))
            stack.callback(harness.delete_queues, *queues, exchanges=queues)
            with harness.connect() as connection:
                for queue in queues:
                    connection.channel().queue_declare(queue, durable=True, arguments=self.queue_arguments)
            uri = self._start_harbinger(stack)
            self._programs = stack.enter_context(contextlib.ExitStack())
            self._start(programs.worker, {**programs.env, "JOBS_BROKER": uri})
            self._producer = self._start(programs.producer, {**programs.env, "JOBS_BROKER": harness.AMQP})
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *details):
        self._stack.__exit__(*details)

    def _prepare(self):
        return self.framework.prepare()

    def _start_harbinger(self, stack):
        """Returns the URI that the worker connects to."""
        if not self.proxied:
            return harness.AMQP
        address = free_address()
        self.daemon = stack.enter_context(self._daemon(address))
        return self._worker_uri(stack, address)

    def _worker_uri(self, _stack, address):
        return f"amqp://guest:guest@{address}/%2f"

    def _daemon(self, address):
        settings = {"backend": "proxy", "proxy.listen": address, "rpc.listen": "", **self.settings}
        return harness.Daemon({**settings, "queues": self._queue_list()})

    def _queue_list(self):
        return json.dumps([{"name": name} for name in self.framework.queues])

    def _start(self, command, env):
        process = subprocess.Popen(command, cwd=HERE, env={**os.environ, "PYTHONDONTWRITEBYTECODE": "1", **env}, text=True,
                                   errors="replace", stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                                   start_new_session=True)
        reader = threading.Thread(target=self._read, args=[process.stdout], daemon=True)
        reader.start()
        self._processes.append(process)
        self._programs.callback(self._kill, process, reader)
        return process

    @staticmethod
    def _kill(process, reader):
        with contextlib.suppress(ProcessLookupError):
            os.killpg(process.pid, signal.SIGKILL)  # the group includes Celery's pool
        process.wait()
        reader.join()
        process.stdout.close()
        with contextlib.suppress(BrokenPipeError):
            process.stdin.close()

    def _read(self, lines):
        for line in lines:
            now, note = time.monotonic(), re.fullmatch(r"(sent|begun|done) (\d+)\n", line)
            if note is None:
                self._output.append(line)
            elif note[1] == "done":
                self.done.append((int(note[2]), now))
            else:
                (self.sent if note[1] == "sent" else self.begun).setdefault(int(note[2]), now)

    def send(self, kinds, milliseconds):
        """Has the producer publish a job of each of `kinds`; `milliseconds` maps kinds to durations. Returns the numbers."""
        numbers = range(len(self.kinds), len(self.kinds) + len(kinds))
        self.kinds += kinds
        self._producer.stdin.write("".join(f"{kind} {n} {milliseconds[kind]}\n" for n, kind in zip(numbers, kinds)))
        self._producer.stdin.flush()
        return numbers

    def wait(self, condition, what, limit=LIMIT_S):
        """Waits for the condition. Fails at once if the worker or the producer exits."""
        def holds():
            for process in self._processes:
                if process.poll() is not None:
                    raise RuntimeError(f"{process.args} exited with {process.returncode}:\n{''.join(self._output)}")
            return condition()
        harness.wait_until(holds, limit, lambda: f"{what}; {len(self.lost())} jobs have not run\n{''.join(self._output)}")

    def wait_done(self, limit=LIMIT_S):
        self.wait(lambda: len(self.done) >= len(self.kinds) and not self.lost(), "the end of all jobs", limit)

    def finish(self):
        """Waits until RabbitMQ has no message left that could run again, then stops the programs and reads their last lines."""
        self.wait(lambda: not any(map(harness.message_count, self.framework.queues)), "empty queues")
        self._programs.close()

    def output(self):
        """The last lines that the programs have printed, apart from those of the protocol."""
        return "".join(self._output.copy())

    def lost(self):
        return sorted(set(range(len(self.kinds))) - {number for number, _ in self.done})

    def duplicated(self):
        return sorted(number for number, runs in collections.Counter(n for n, _ in self.done).items() if runs > 1)

    def _ask(self, route, queue):
        return json.loads(self.daemon.http(f"{route}?queue={queue}")[1])

    def keys(self, queue=None):
        return self._ask("/keys", queue or self.framework.queue)["keys"]

    def state(self):
        return [{route: self._ask(route, queue) for route in ("/keys", "/status")} for queue in self.framework.queues]

    def received(self):
        """The jobs that the daemon has taken from RabbitMQ."""
        return sum(self._ask("/status", queue)["intake"]["received"] for queue in self.framework.queues)
