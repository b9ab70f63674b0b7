"""A healthy set-up passes a whole day without a problem, a warning or an alert.

The set-up is the file from `harbinger init` with ordering turned on, RabbitMQ with its management API, and two pika workers.

The day is a simulation of discrete events around the real programs. The daemon's clock stands still, and the test moves it to the
next arrival, end of a job, or scrape. Before each move it waits until the previous event has had all its effects, and until
RabbitMQ has answered the daemon (relay.py). So no job and no answer seems late, however slow the machine is.
"""
import collections
import contextlib
import json
import os
import pathlib
import random
import re
import subprocess
import sys
import tempfile
import time
import urllib.error

import pika
from clock import Clock
from relay import AmqpConnection, HttpConnection, Relay

HERE = pathlib.Path(__file__).resolve().parent
sys.path.insert(0, str(HERE.parents[1] / "lib"))
import harness  # noqa: E402
from workers import free_address  # noqa: E402

equal = harness.equal

JOBS, WORK, REPORTS = "jobs", "harbinger.work.jobs", "harbinger.reports.jobs"
N_WORKERS, LARGEST_BURST = 2, 150
MINUTE, HOUR, DAY = 60, 3600, 24 * 3600
RULES = harness.ROOT / "deploy/prometheus/alerts.yaml"

# The longest step of the clock. The verdict on health counts periods of this length, and a longer step would skip some.
SCRAPE_EVERY = 3 * MINUTE

# The daemon gathers acks and publishes for some milliseconds, so the clock must creep while the test waits for an event.
# The limit keeps a slow machine from using up the daemon's patience, which is 5 s.
CREEP, MOST_CREEP = 0.025, 2

USUAL_SECONDS = {"mail": 1, "thumbnail": 8, "export": 120}
Job = collections.namedtuple("Job", "arrives_at kind seconds")


def _jobs_of_the_day():
    """The jobs in the order of their arrival. The workers stay connected through the idle hours in between."""
    rng, jobs = random.Random(1), []

    def add(at, kinds):
        jobs.extend(Job(at, kind, USUAL_SECONDS[kind] * rng.uniform(0.8, 1.2)) for kind in kinds)

    def mixed(n):
        return rng.choices(list(USUAL_SECONDS), weights=(6, 3, 1), k=n)

    for minute in range(10, 40):  # light traffic
        add(minute * MINUTE, mixed(2))
    add(6 * HOUR, mixed(LARGEST_BURST))  # its backlog outlasts the 15 minutes after which most alerts fire
    for minute in range(40):  # a rush, which keeps the workers busy most of the time
        add(9 * HOUR + minute * MINUTE, mixed(6))
    add(13 * HOUR, ["mail"] * 120)  # a newsletter, so that all jobs of a minute are alike
    add(15 * HOUR, ["export"] * N_WORKERS)  # jobs arrive while every worker is busy, so that a minute has no report
    add(15 * HOUR + 10, mixed(30))
    for hour in range(16, 20):  # a timer's jobs, whose kind the daemon has forgotten each time
        add(hour * HOUR, ["export"])
    add(23 * HOUR + 30 * MINUTE, mixed(20))
    return jobs


class Daemon(harness.Daemon):
    """It has only the options of its file."""

    def arguments(self):
        return [str(harness.DAEMON), "-c", str(self.config)]

    def status(self):
        return self.get("/status")

    def get(self, path):
        """The JSON of a route, for the queue and the daemon together."""
        code, text = self.http(f"{path}?queue={JOBS}")
        equal(code, 200, f"the status of {path} ({text.strip()[:200]})")
        return json.loads(text)

    def is_asleep(self):
        """Input makes a thread runnable at once, so a daemon whose threads all sleep has handled everything."""
        assert self.process.poll() is None, f"the daemon has ended ({self.process.returncode})"
        tasks = f"/proc/{self.process.pid}/task"
        try:
            for thread in os.listdir(tasks):
                with open(f"{tasks}/{thread}/stat", "rb", buffering=0) as stat:
                    if not stat.read().rpartition(b") ")[2].startswith(b"S"):
                        return False
        except (FileNotFoundError, ProcessLookupError):  # a thread has just ended
            return False
        return True


class Site(contextlib.ExitStack):
    """The daemon, its workers and a producer, on one clock."""

    def __init__(self, backend, jobs):
        super().__init__()
        self.backend, self.is_sidecar, self.jobs = backend, backend == "sidecar", jobs
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.clock = Clock(self.folder / "clock")
        self.relay = self.enter_context(contextlib.closing(Relay()))
        self.channel = self.enter_context(harness.connect()).channel()
        self.daemon = None
        self.n_published = self.n_ended = 0
        self.started = []  # the jobs' numbers
        self.ends_at = {}  # for each busy worker

    # --- the start ---

    def start(self):
        harness.delete_queues(JOBS, WORK, REPORTS)
        self.channel.queue_declare(JOBS, durable=True)
        self.channel.confirm_delivery()
        harness.wait_until(lambda: _listed_consumers(JOBS) == 0, what="the queue's first statistics")
        proxy = free_address()
        library, = pathlib.Path("/usr/lib").glob("*/faketime/libfaketimeMT.so.1")
        env = {**harness.preload(library), **self.clock.environment()}
        self.daemon = self.enter_context(Daemon(config=self._init(proxy), env=env, wait=False))
        self.daemon.wait_log("event=http.up")
        self._wait_in_real_time(lambda: "event=ready" in self.daemon.log(), "the daemon's start")
        for _ in range(N_WORKERS):
            self._start_worker(harness.AMQP if self.is_sidecar else f"amqp://guest:guest@{proxy}/%2f")
        if self.is_sidecar:  # time stands still, because a worker that is slow to subscribe to the work queue deserves a warning
            self._pump_until(lambda: self._count(WORK).consumer_count == N_WORKERS, "workers on the work queue")
        self._wait_in_real_time(self._is_serving, "workers that get their jobs from the daemon")

    def _init(self, proxy):
        path = self.folder / "harbinger.yaml"
        amqp = self.relay.listen(AmqpConnection, harness.amqp_port())
        management = self.relay.listen(HttpConnection, harness.management_port())
        options = ["--backend", self.backend, "--queue", JOBS, "--out", path, "--http", free_address(),
                   "--uri", f"amqp://guest:guest@127.0.0.1:{amqp}/", "--management", f"http://127.0.0.1:{management}",
                   *([] if self.is_sidecar else ["--listen", proxy])]
        init = self._spawn([harness.BUILD / "src/cli/harbinger", "init", *options], stdout=subprocess.DEVNULL)
        self._pump_until(lambda: init.poll() is not None, "the end of harbinger init")
        equal(init.returncode, 0, "the exit code of harbinger init")
        text, n = re.subn(r"^mode: shadow", "mode: predictive", path.read_text(encoding="utf-8"), flags=re.M)
        equal(n, 1, "lines that set the mode")
        path.write_text(text, encoding="utf-8")
        return path

    def _spawn(self, command, **options):
        process = self.enter_context(subprocess.Popen(command, **options))
        self.callback(process.kill)
        return process

    def _start_worker(self, uri):
        with open(self.folder / "workers.log", "ab") as log:
            worker = self._spawn([sys.executable, HERE / "gated_worker.py", uri, JOBS, *([self.clock.path] * self.is_sidecar)],
                                 stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log, bufsize=0,
                                 env={**os.environ, "PYTHONPATH": str(harness.ROOT / "deploy/clients/python")})

        def on_start():
            line = worker.stdout.readline()
            assert line, f"a worker has ended: {self.workers_log()}"
            self.started.append(int(line))
            self.ends_at[worker] = self.clock.now + self.jobs[int(line)].seconds
        self.relay.watch(worker.stdout, on_start)

    def _is_serving(self):
        """The management API must show the consumers too. It lags in real time, and a second is half an hour of the day."""
        if not _listed_consumers(REPORTS):
            return False
        if self.is_sidecar:  # the workers would get a job from the intake if the daemon had no room for it
            return _listed_consumers(WORK) == N_WORKERS and sum(harness.prefetches(JOBS, "^harbinger[.]")) >= LARGEST_BURST
        status = self.daemon.status()
        return (status["hold"]["state"] == "holding" and status["broker"]["proxy"]["consumers"] == N_WORKERS
                and _listed_consumers(JOBS))

    def _count(self, queue):
        return self.channel.queue_declare(queue, passive=True).method

    # --- time ---

    def _pump_until(self, condition, what):
        deadline = time.monotonic() + 60
        while not condition():
            assert time.monotonic() < deadline, f"not within 60 s: {what}"
            self.relay.pump(0.001)

    def _settle(self):
        """Returns when the daemon has nothing to do and waits for no answer."""
        self._pump_until(lambda: not self.relay.awaits_answer() and self.daemon.is_asleep() and not self.relay.pump(0),
                         "a daemon that has its answers")

    def move_clock(self, to):
        self._settle()
        self.clock.set(max(to, self.clock.now))
        self.relay.beat()
        self.daemon.http("/livez")  # the event loop sleeps in real time, and runs the timers that are due when it wakes
        self._settle()

    def _wait_in_real_time(self, condition, what):
        """While programs start, the clock runs no faster than the real one."""
        def is_true():
            time.sleep(0.05)
            self.move_clock(self.clock.now + 0.05)
            return condition()
        self._pump_until(is_true, what)

    def wait(self, condition, what):
        limit = self.clock.now + MOST_CREEP

        def is_true():
            self._settle()
            if condition():
                return True
            if not self.relay.pump(0.002):
                self.move_clock(min(self.clock.now + CREEP, limit))
            return False
        self._pump_until(is_true, what)

    # --- jobs ---

    def next_event_at(self):
        return min([*self.ends_at.values(), *(job.arrives_at for job in self.jobs[self.n_published:][:1])], default=DAY)

    def play_due_events(self):
        now = self.clock.now
        for worker in [worker for worker, at in self.ends_at.items() if at <= now]:
            del self.ends_at[worker]
            worker.stdin.write(b"\n")
            self.n_ended += 1
        while self.n_published < len(self.jobs) and self.jobs[self.n_published].arrives_at <= now:
            properties = pika.BasicProperties(type=self.jobs[self.n_published].kind)
            self.channel.basic_publish("", JOBS, str(self.n_published), properties)
            self.n_published += 1
        self.wait(lambda: len(self.ends_at) == min(N_WORKERS, self.n_published - self.n_ended), "a job for each free worker")
        self.wait(self._has_caught_up, "the daemon to forward each job and to learn each duration")

    def _has_caught_up(self):
        status = self.daemon.status()
        return (status["predictor"]["learned"] == self.n_ended
                and (not self.is_sidecar or status["work"]["confirmed"] == self.n_published))

    # --- what an operator sees ---

    def lists_workers(self):
        return len(self.daemon.get("/jobs")["queues"][0]["workers"] or []) == N_WORKERS

    def workers_log(self):
        return (self.folder / "workers.log").read_text(encoding="utf-8")

    def rabbitmq_metrics(self):
        """The series of RabbitMQ's plugin that the rules use. The plugin's own figures lag in real time, so these are counted."""
        series, n_ready = {}, 0
        for queue in [JOBS, WORK] if self.is_sidecar else [JOBS]:
            count = self._count(queue)
            series[f'rabbitmq_queue_messages_ready{{vhost="/",queue="{queue}"}}'] = count.message_count
            series[f'rabbitmq_queue_consumers{{vhost="/",queue="{queue}"}}'] = count.consumer_count
            n_ready += count.message_count
        series[f'rabbitmq_queue_messages_unacked{{vhost="/",queue="{queue}"}}'] = self.n_published - self.n_ended - n_ready
        return series


def _listed_consumers(queue):
    """The number in the management API's statistics, or None if it has none yet."""
    try:
        return harness.manage(f"queues/%2f/{queue}").get("consumers")
    except urllib.error.HTTPError as error:
        equal(error.code, 404, "the management API's status")
        return None


def _warnings_in_logs(site):
    lines = [line for line in site.daemon.log().splitlines() if not re.search(r"\blevel=(info|debug) ", line)]
    return lines + site.workers_log().splitlines()


def _warnings(site, metrics):
    """Everything that would worry an operator now, apart from the alerts."""
    status, overview = site.daemon.status(), site.daemon.get("/overview")
    row, = overview["queues"]
    signs = {
        "/readyz": site.daemon.http("/readyz")[0] != 200,
        "/status problems": status["problems"],
        "/status warnings": status["warnings"],
        "/status health": [name for name, value in status["health"].items() if value],
        "/status findings": status["check"]["findings"],
        "/status queues": [queue["name"] for queue in status["queues"] if queue["warnings"] or queue["problem"]],
        "/overview warnings": overview["warnings"],
        "/overview queue": row["warnings"] or row["problem"] or not row["ready"],
        "/metrics": [series for series, value in metrics.items() if value and re.match(
            r"harbinger_(health_problem|useless_|check_findings|topology_|drift_alert|intake_limited|stuck)", series)],
        "log": _warnings_in_logs(site),
    }
    return {where: what for where, what in signs.items() if what}


def _scrape(site):
    """Checks the daemon, and returns the series that Prometheus would store."""
    if site.is_sidecar:  # a step of the clock outlasts the workers' statuses
        site.wait(site.lists_workers, "the workers' statuses")
    metrics = site.daemon.metrics()
    equal(_warnings(site, metrics), {}, f"warnings at {time.strftime('%H:%M', time.gmtime(site.clock.now))}")
    return {**{_with_job(series, "harbinger"): value for series, value in {**metrics, "up": 1}.items()},
            **{_with_job(series, "rabbitmq"): value for series, value in site.rabbitmq_metrics().items()}}


def _with_job(series, job):
    name, _, labels = series.partition("{")
    return f'{name}{{job="{job}",instance="{job}",{labels or "}"}'


def _check_alerts(folder, scrapes):
    """Evaluates the real rules on the day's series. After the day the daemon is down, which shows that an alert would be seen."""
    used = set(re.findall(r"\w+", RULES.read_text(encoding="utf-8")))
    scrapes = scrapes + [{_with_job("up", "harbinger"): 0}] * 2
    series = sorted(each for each in set().union(*scrapes) if each.partition("{")[0] in used)
    fired = 'group by (alertname) (count_over_time(ALERTS{alertstate="firing"}[2d]))'
    test = {
        "interval": f"{SCRAPE_EVERY}s",
        "input_series": [{"series": each, "values": " ".join(str(scrape.get(each, "stale")) for scrape in scrapes)}
                         for each in series],
        "promql_expr_test": [
            {"expr": fired, "eval_time": f"{DAY}s", "exp_samples": []},
            {"expr": fired, "eval_time": f"{DAY + 2 * SCRAPE_EVERY}s",
             "exp_samples": [{"labels": '{alertname="HarbingerDown"}', "value": 1}]}],
    }
    path = folder / "alerts.json"
    path.write_text(json.dumps({"rule_files": [str(RULES)], "evaluation_interval": test["interval"], "tests": [test]}),
                    encoding="utf-8")
    done = subprocess.run(["promtool", "test", "rules", path], stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
    assert done.returncode == 0, f"alerts: {done.stdout}"


def _check_the_day_was_real(site):
    status, n_jobs = site.daemon.status(), len(site.jobs)
    assert status["uptime_s"] >= DAY, status["uptime_s"]
    equal(sorted(site.started), list(range(n_jobs)), "the jobs that have run")
    assert site.started != sorted(site.started), "no job was overtaken"
    equal([harness.message_count(queue) for queue in (JOBS, WORK)], [0, 0], "jobs in RabbitMQ")
    equal(status["work"]["confirmed"] if site.is_sidecar else status["broker"]["acked"], n_jobs, "forwarded or held jobs")
    equal(status["predictor"]["learned"], n_jobs, "learned durations")
    learned = site.daemon.metrics()[f'harbinger_job_duration_seconds_sum{{vhost="/",queue="{JOBS}"}}']
    assert learned > 0.9 * sum(job.seconds for job in site.jobs), f"the jobs took only {learned} s on the day's clock"


def _pass_a_day(backend):
    harness.need("faketime", "promtool")
    with Site(backend, _jobs_of_the_day()) as site:
        site.start()
        scrapes = []
        for scrape_at in range(0, DAY + 1, SCRAPE_EVERY):
            while site.next_event_at() < scrape_at:
                site.move_clock(site.next_event_at())
                site.play_due_events()
            site.move_clock(scrape_at)
            scrapes.append(_scrape(site))
        _check_the_day_was_real(site)
        _check_alerts(site.folder, scrapes)


def a_healthy_sidecar_shows_no_warning_in_a_day():
    _pass_a_day("sidecar")


def a_healthy_proxy_shows_no_warning_in_a_day():
    _pass_a_day("proxy")


if __name__ == "__main__":
    harness.main(globals())
