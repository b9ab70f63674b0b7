"""Plays the scenes of bench_split_loads.py on RabbitMQ.

The jobs sleep, so the scenes of a seed play side by side, and each arm has a vhost of its own. One producer sends each job to all
arms of its scene in turn, so a busy machine disturbs them alike. Floods need the processors, and therefore play apart from the
other loads, and a few seconds after each other.
"""
import contextlib
import json
import os
import pathlib
import random
import subprocess
import sys
import tempfile
import time
import uuid
from typing import Any, Callable

from measure import say  # first: it finds what the tests share
import harness
import pika
from bench_apps import add_vhosts, end_group, python_with_celery, sleep_until
from bench_split_loads import FLOOD, SHORT_WORKER, SIDECAR, SPLIT, Job, Scene, best_split, timetable, warm_up
from bench_split_tables import Run, Seeds, figures

WORKER = pathlib.Path(__file__).resolve().with_name("bench_split_worker.py")
QUEUE, BY_HAND = "jobs", "mails"
WORKERS = FIRST, SECOND = "first", "second"
FLOODS_APART_S, OTHERS_APART_S = 5.0, 0.3
MOST_WARM_UPS = 8
REPORTED_WITHIN_S = 1.5
START_S, DRAIN_S = 300, 180


def message(library: str, number: int, job: Job) -> tuple[bytes, Any]:
    """All ids have the same length, so that no header shows a job's duration."""
    job_id, arguments = f"{number:06}_{job.seconds:06.3f}", {"customer": job.customer}
    common = {"content_type": "application/json", "delivery_mode": 2}
    if library == "pika":
        return json.dumps(arguments).encode(), pika.BasicProperties(type=job.kind, message_id=job_id, **common)
    return json.dumps([[], arguments, {}]).encode(), pika.BasicProperties(
        content_encoding="utf-8", correlation_id=job_id, headers={"lang": "py", "task": job.kind, "id": job_id}, **common)


class Site:
    """One arm of one scene: its vhost, its two workers, and its daemon if it has one."""

    def __init__(self, stack: contextlib.ExitStack, scene: Scene, arm: str, short_slots: int, python: str) -> None:
        self.stack, self.scene, self.arm = stack, scene, arm
        self.sent: list[tuple[Job, float]] = []
        self.folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="harbinger-split.")))
        vhost = f"split-{uuid.uuid4().hex}"
        add_vhosts([vhost])
        stack.callback(harness.evaluate, f'rabbit_vhost:delete(<<"{vhost}">>, <<>>).')
        self.uri = f"{harness.AMQP.rsplit('/', 1)[0]}/{vhost}"
        self.channel = stack.enter_context(harness.connect(self.uri)).channel()
        self.short_queue = BY_HAND if arm == SPLIT else QUEUE
        for queue in QUEUE, self.short_queue:
            self.channel.queue_declare(queue, durable=True)
        self.daemon: Any = None
        if arm in (SIDECAR, SHORT_WORKER):
            self.daemon = stack.enter_context(harness.Daemon({"backend": "sidecar", "mode": "predictive"}, self.uri, queue=QUEUE))
        self.workers = [self.start_worker(python, FIRST, self.short_queue, short_slots),
                        self.start_worker(python, SECOND, QUEUE, scene.slots - short_slots)]

    def __str__(self) -> str:
        return f"{self.scene}, {self.arm}"

    def start_worker(self, python: str, name: str, queue: str, slots: int) -> "subprocess.Popen[bytes]":
        env = {key: value for key, value in os.environ.items() if not key.startswith("HARBINGER_WORKER_")}
        if self.daemon:
            env.update(PYTHONPATH=str(harness.ROOT / "deploy/clients/python"), HARBINGER_WORKER_QUEUES=QUEUE)
        if self.arm == SHORT_WORKER and name == FIRST:
            env.update(HARBINGER_WORKER_ONLY="short")
        with open(self.folder / "log", "ab") as log:
            process = subprocess.Popen([python, str(WORKER), self.scene.library, self.uri, queue, str(slots), name], env=env,
                                       cwd=self.folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True)
        self.stack.callback(process.wait)
        self.stack.callback(end_group, process.pid)
        return process

    def work(self) -> dict[str, Any]:
        return dict(self.daemon.status()["work"])

    def describe(self) -> str:
        return f"{self}: {self.work() if self.daemon else ''}\n{(self.folder / 'log').read_text(errors='replace')[-2000:]}"

    def wait(self, condition: Callable[[], bool], limit_s: float, what: str) -> None:
        def holds() -> bool:
            if any(worker.poll() is not None for worker in self.workers):
                sys.exit(f"bench: a worker has ended in {self.describe()}")
            return condition()
        harness.wait_until(holds, limit_s, lambda: f"{what} in {self.describe()}")

    def has_started(self) -> bool:
        """Until the daemon forwards, the workers would take the jobs straight from the queue, and it would learn nothing."""
        if not all((self.folder / name).exists() for name in WORKERS):
            return False
        return not self.daemon or (not (work := self.work())["obstacle"] and work.get("consumers", 0) >= len(WORKERS))

    def is_learning(self) -> bool:
        return bool(self.daemon and self.work()["learning"])

    def has_its_roles(self) -> bool:
        if self.arm != SHORT_WORKER:
            return True
        short = self.work().get("short") or {}
        return bool(short.get("open") and short.get("consumers"))

    def publish(self, job: Job) -> None:
        body, properties = message(self.scene.library, len(self.sent), job)
        self.sent.append((job, time.monotonic()))
        self.channel.basic_publish("", self.short_queue if job.is_short else QUEUE, body, properties)

    def runs(self) -> dict[int, Run]:
        """By the job's number."""
        runs: dict[int, Run] = {}
        for name in WORKERS:
            for line in (self.folder / name).read_text(encoding="ascii").split("\n")[:-1]:
                number, began, ended = line.split()
                if int(number) in runs:
                    sys.exit(f"bench: a job ran twice in {self.describe()}")
                job, sent = self.sent[int(number)]
                runs[int(number)] = Run(job.is_short, name == FIRST, sent, float(began), float(ended))
        return runs

    def has_run_all(self) -> bool:
        return len(self.runs()) == len(self.sent)


def send(plans: list[tuple[float, list[Job], list[Site]]]) -> None:
    """Each plan has a delay, jobs, and the sites that get them. Returns when all jobs have run."""
    start = time.monotonic()
    steps = [(delay_s + job.at, job, sites) for delay_s, jobs, sites in plans for job in jobs]
    for at, job, sites in sorted(steps, key=lambda step: step[0]):
        sleep_until(start + at)
        for site in sites:
            site.publish(job)
    for _, _, sites in plans:
        for site in sites:
            site.wait(site.has_run_all, DRAIN_S, "the end of all jobs")


def teach(arms: dict[Scene, list[Site]], seed: int) -> None:
    """Repeats a scene's warm-up until its daemons trust their estimates, and then waits until the short workers are short."""
    dice, learning = random.Random(seed), list(arms)
    for _ in range(MOST_WARM_UPS):
        say(f"seed {seed}: warming up {len(learning)} of {len(arms)} scenes")
        send([(0.0, warm_up(scene, dice), arms[scene]) for scene in learning])
        time.sleep(REPORTED_WITHIN_S)
        learning = [scene for scene in arms if any(site.is_learning() for site in arms[scene])]
        if not learning:
            break
    else:
        sys.exit(f"bench: a daemon does not trust its estimates after {MOST_WARM_UPS} warm-ups in {learning[0]}")
    for sites in arms.values():
        for site in sites:
            site.wait(site.has_its_roles, 60, "a worker in the short role")


def play(scenes: list[Scene], seed: int, pythons: dict[str, str]) -> dict[Scene, dict[str, Any]]:
    jobs = {scene: timetable(scene, seed) for scene in scenes}
    short_slots = {scene: best_split(scene, jobs[scene]) for scene in scenes}
    with contextlib.ExitStack() as stack:
        arms = {scene: [Site(stack, scene, arm, short_slots[scene], pythons[scene.library]) for arm in scene.arms]
                for scene in scenes}
        sites = [site for each in arms.values() for site in each]
        for site in sites:
            site.wait(site.has_started, START_S, "the workers' start")
        teach(arms, seed)
        n_uncounted = {site: len(site.sent) for site in sites}
        say(f"seed {seed}: playing {', '.join(dict.fromkeys(scene.load for scene in scenes))}")
        send([(place * scene.scale * (FLOODS_APART_S if scene.load == FLOOD else OTHERS_APART_S), jobs[scene], arms[scene])
              for place, scene in enumerate(scenes)])
        counted = {site: [run for number, run in site.runs().items() if number >= n_uncounted[site]] for site in sites}
    return {scene: {"seed": seed, "short_slots": short_slots[scene],
                    "arms": {site.arm: figures(counted[site]) for site in arms[scene]}} for scene in scenes}


def run(scenes: list[Scene], seeds: list[int]) -> dict[Scene, Seeds]:
    pythons = {"celery": python_with_celery(), "pika": sys.executable}
    if any(scene.library == "celery" for scene in scenes):
        say(f"Celery's workers run {pythons['celery']}")
    groups = [[scene for scene in scenes if (scene.load == FLOOD) == is_flood] for is_flood in (False, True)]
    results: dict[Scene, Seeds] = {scene: [] for scene in scenes}
    for seed in seeds:
        for group in filter(None, groups):
            for scene, result in play(group, seed, pythons).items():
                results[scene].append(result)
    return results
