"""Plays a scenario on plain RabbitMQ, or with the sidecar and the file that `harbinger init` writes.

The daemon first learns each kind from reports with fixed durations, so the machine's load does not change its estimates. Two
backlogs follow. Each is published while the gate keeps a job in every slot.

1. Long jobs, and then short ones, in every queue. The worker is new, so it has not adapted its prefetch to the machine's load.
   This backlog shows whether short jobs go first.
2. The scenario's special tasks and its event meet a burst of long jobs. When most of those have started, short jobs flood in,
   through the other queues if there are any.

An operator's commands come between the two. A sick worker shows itself after them, when the queues are nearly idle. A short
worker joins then too, and only with the sidecar.
"""
import datetime
import functools
import json
import time

from rig import harness, wait_until

from . import jobs, launch, promises
from .floor import Floor
from .remote import QUESTIONS, Remote
from .site import Site
from .tap import Tap

DELAY_S = 0.05  # of the slower link, in each direction
LESSONS_AT_ONCE = 6
LOGGED_EVENTS = 2000
N_CORRECTING_LESSONS = 500
N_SICK_REQUEUES = 6
TRICKLE_S = 0.2  # between two jobs, so that a package never sees a second of silence


class Stalled(Exception):
    """The run cannot go on. What it has recorded so far is still judged."""


class Run(Site):
    """`driver` starts the library's worker, as in tests/workers/contract/drivers.py."""

    def __init__(self, scenario, driver, is_plain):
        super().__init__(scenario, is_plain)
        self.driver, self.plan = driver, jobs.plan(scenario)
        self.floor, self.workers, self.taps = Floor(), [], []
        self.producer = None  # as the daemon's keys name it
        self.gain = ""  # what `harbinger gain` has said, once the daemon had the problem large_prefetch
        self.callback(self.floor.set_gate, True)
        self.outcome = promises.Outcome(scenario, self.plan)

    def log(self):
        workers = "".join(f"worker {number}: {line}\n" for number, worker in enumerate(self.workers)
                          for line in worker.output()[-20:])
        record = ", ".join(f"{worker} {what} {job.name} {queue} {consumer}".rstrip()
                           for what, worker, job, queue, consumer in self.floor.record[:LOGGED_EVENTS])
        return "".join(daemon.log() for daemon in self.all_daemons) + f"{workers}{self.gain}the record: {record}\n"

    # ---- the daemon

    def report(self, lessons, n_each):
        """A lesson is a kind and the members that name its job. Returns when each queue has learned `n_each` more durations."""
        def learned():
            return [queue.statuses()[0]["reports"]["learned"] for queue in self.queues]
        before = learned()
        reports = [{**members, "duration_ms": 1000 * jobs.KINDS[kind].seconds, "outcome": "ok"} for kind, members in lessons]
        self.enqueue([json.dumps(reports)], "harbinger.reports", "")
        wait_until(lambda: all(now >= then + n_each for now, then in zip(learned(), before)), what="the reports")

    def report_by_key(self, kind, count):
        self.report([(kind, {"key": f"{self.producer}/{kind}"})] * count, count)

    def teach(self):
        """Plays a worker that only reports. The daemon orders once its estimates have proved right, so it takes some rounds."""
        teacher = self.subscribe(*(queue.work for queue in self.queues), auto_ack=True)
        self.await_forwarding()
        for first in range(0, max(kind.lessons for kind in jobs.KINDS.values()), LESSONS_AT_ONCE):
            kinds = [kind for number in range(first, first + LESSONS_AT_ONCE) for kind in jobs.kinds_of(self.scenario)
                     if number < jobs.KINDS[kind].lessons]
            lessons = [jobs.Job("lesson", kind, intake) for kind in kinds for intake in self.scenario.intakes]
            for job in lessons:
                self.send(job)
            taken = [teacher.take().properties for _ in lessons]
            self.report([(one.type, {"id": one.headers["x-harbinger-id"]}) for one in taken], len(kinds))
        self.producer = taken[0].headers["x-harbinger-id"].split("/")[1]
        teacher.close()
        for queue in self.queues:
            queue.await_obstacle("no_workers")

    def problems(self):
        return {problem["problem"] for queue in self.queues for status in queue.statuses() for problem in status["problems"]}

    def is_prefetch_named(self):
        if "large_prefetch" in self.problems():
            self.gain = self.ask("gain")
        return "prefetch" in self.gain

    # ---- workers

    def start_worker(self, only=""):
        number = len(self.workers)
        tap = self.enter_context(Tap(harness.amqp_port(), lambda what, *job: self.floor.note(what, number, *job),
                                     denies_global_qos=self.scenario.global_qos == "denied"))
        self.taps.append(tap)
        self.workers.append(self.enter_context(launch.start(self.scenario, self.driver, self.is_plain, self.v.uri(port=tap.port),
                                                            functools.partial(self.floor.perform, number), only)))

    def add_worker(self):
        """Returns when it consumes each queue, and the daemon forwards."""
        self.start_worker()
        self.await_workers(len(self.workers), self.workers[-1])
        self.await_forwarding()

    def add_short_worker(self):
        """Returns when it has left each intake and work queue to the first worker."""
        def is_short():
            consumers = queue.consumers()
            return (consumers.n_intake_workers == consumers.n_work_workers == 1
                    and harness.prefetches(f"{queue.work}.only-short", "", self.v.name))
        self.start_worker("short")
        for queue in self.queues:
            wait_until(is_short, 120, lambda: f"the short role: {self.problems()} {self.workers[-1].output()[-9:]}")
        self.await_forwarding()

    def await_full_slots(self):
        def counts():
            return [self.floor.n_at_gate(number) for number in range(len(self.workers))]
        if not self.floor.wait(lambda: min(counts()) >= self.scenario.slots):
            self.outcome.failures.append(f"slots stay idle beside waiting jobs: {counts()} of {self.scenario.slots} have a job")

    def await_narrow_prefetch(self, n_running):
        """Celery's package widens its prefetch if a busy machine has delayed the first jobs, and narrows it again after a while.
        A worker that does not tell its prefetch counts as narrow."""
        def entries():
            return [worker for queue in json.loads(self.daemon.http("/jobs")[1])["queues"] for worker in queue["workers"] or []]

        def is_narrow():
            told = entries()
            return (told and sum(one["running"] or 0 for one in told) == n_running
                    and all((one.get("prefetch") or 0) <= 2 * self.scenario.slots for one in told))
        if self.daemon and self.scenario.prefetch == "4":
            wait_until(is_narrow, what=lambda: f"a narrow prefetch beside {n_running} running jobs: {entries()}")

    # ---- jobs

    def send(self, job):
        headers = {}
        if job.kind in jobs.COUNTDOWNS and job.name != "lesson":
            due = datetime.datetime.now(datetime.timezone.utc) + datetime.timedelta(seconds=jobs.COUNTDOWNS[job.kind])
            headers["eta"] = due.isoformat()
        self.send_job(job.name, job.kind, job.queue, headers)

    def submit(self, backlog):
        for job in backlog:
            self.floor.expect(job)
            self.send(job)

    def await_intakes(self):
        """Waits until the daemon has forwarded each job, or a worker has it."""
        def are_empty():
            return sum(map(self.v.unsettled, self.scenario.intakes)) <= self.floor.n_taken_from(self.scenario.intakes)
        if self.daemon:
            wait_until(are_empty, what="a forwarded backlog")

    def feed(self, backlog):
        """Lets the daemon forward all these jobs. On a quorum queue its prefetch begins at 1, and workers get the rest."""
        at_once = len(self.queues) if self.scenario.is_quorum else len(backlog)
        for first in range(0, len(backlog), at_once):
            self.submit(backlog[first:first + at_once])
            self.await_intakes()

    def await_ends(self, backlog):
        if not self.floor.wait(lambda: not self.floor.unfinished(backlog)):
            left = self.floor.unfinished(backlog)
            raise Stalled(f"{len(left)} jobs did not run, and RabbitMQ has {self.n_in_queues()}: "
                          f"{' '.join(job.name for job in left[:5])}")

    # ---- the story

    def begin(self):
        if self.scenario.queue == "default-quorum":
            harness.evaluate(f'ok = rabbit_vhost:update_metadata(<<"{self.v.name}">>, #{{default_queue_type => <<"quorum">>}}, '
                             '<<"test">>).')
        self.declare_queues()
        if not self.is_plain:
            self.write_configuration(harness.amqp_port(), harness.management_port())
            self.write_mode("predictive")
            self.start_sidecar()
            self.teach()
        self.submit(self.plan.waiting)
        self.add_worker()

    def first_backlog(self):
        """The other jobs come when the slots are full, so that no slot waits for a delivery beside them."""
        long_ones, slots = self.plan.long_ones, self.scenario.slots
        self.floor.set_gate(False)
        if self.scenario.pool == "solo":  # it tells nothing during a task
            self.await_narrow_prefetch(0)
        self.feed(long_ones[:slots])
        self.await_full_slots()
        if self.scenario.pool != "solo":
            self.await_narrow_prefetch(slots)
        self.feed(long_ones[slots:] + self.plan.short_ones)
        self.floor.set_gate(True)
        self.await_ends(long_ones + self.plan.short_ones)

    def maintain(self):
        """Plays a script that inspects the worker, and pauses and resumes it. It gives each name back as it has got it."""
        remote = Remote(self.v.channel)
        answers = {question: remote.ask(question) for question in QUESTIONS}
        remote.ask("query_task", ids=[one["request"]["id"] for one in answers["scheduled"]])
        for task in answers["registered"]:
            remote.ask("time_limit", task_name=task.split()[0])
        names = remote.queues()
        for name in names:
            remote.ask("cancel_consumer", queue=name)
        remote.await_queues([])
        for name in names:
            remote.ask("add_consumer", queue=name)
        remote.await_queues(names)
        self.await_forwarding()

    def strike(self, backlog):
        """The scenario's event comes before these jobs. A daemon that restarts is away while they are published."""
        meanwhile = self.scenario.meanwhile
        if meanwhile == "restart" and self.daemon:
            self.outcome.daemon_left_at = len(self.floor.record)
            self.stop_daemon()
        self.submit(backlog)
        if meanwhile == "restart":
            self.start_sidecar()
            self.await_forwarding()

    def second_backlog(self):
        plan, scenario = self.plan, self.scenario
        if self.daemon and plan.burst[0].kind == "report":
            self.report_by_key("report", LESSONS_AT_ONCE)
        if scenario.meanwhile == "control":
            self.maintain()
        self.submit(plan.routine)
        self.await_ends(plan.routine)
        self.submit(plan.blockers)
        if scenario.meanwhile == "join":
            self.add_worker()
        elif scenario.meanwhile == "slower-link":
            self.taps[0].delay_s = DELAY_S
        self.floor.set_gate(False)
        self.submit(plan.burst[:4 * scenario.slots])
        self.await_intakes()
        self.strike(plan.burst[4 * scenario.slots:])
        self.await_full_slots()
        self.await_intakes()
        self.outcome.burst_shared_at = len(self.floor.record)
        self.floor.set_gate(True)
        self.floor.wait(lambda: self.floor.n_started(plan.burst[:8 * scenario.slots]) >= 6 * scenario.slots)
        self.submit(plan.flood)
        self.await_ends(plan.burst + plan.flood)

    def forget_lessons(self):
        """They ended sooner than their reports say, so `harbinger gain` would replay them as a long backlog. With several
        queues they outnumber the real jobs. A new daemon keeps the estimates, but not the record."""
        if len(self.queues) > 1:
            self.stop_daemon()
            self.start_sidecar()
            self.await_forwarding()

    def await_explanation(self):
        """The daemon judges a prefetch only in a backlog that lasts."""
        self.outcome.record = list(self.floor.record)
        if self.daemon and not promises.is_ordered(self.outcome):
            batches = jobs.lasting_backlog(self.scenario)
            if not self.is_prefetch_named():
                self.forget_lessons()
            while not (is_named := self.is_prefetch_named()) and batches:
                batch = batches.pop(0)
                self.submit(batch)
                self.await_ends(batch)
            self.outcome.is_prefetch_named = is_named

    def relieve_sick_worker(self, text):
        """Each mail waits for the one before, so a busy machine lets fewer of them pass the text."""
        def is_given_back():
            return self.floor.n_requeues(text) >= N_SICK_REQUEUES

        sent = [text]
        self.submit(sent)
        for mail in self.plan.trickle:
            sent.append(mail)
            self.submit([mail])
            if not self.floor.wait(lambda: is_given_back() or not self.floor.unfinished(sent[-1:])) or is_given_back():
                break
            time.sleep(TRICKLE_S)
        if not is_given_back():
            self.outcome.failures.append(f"a sick worker kept a job from its peers while {len(sent) - 1} later ones were sent")
        self.add_worker()
        self.await_ends(sent)

    def pass_the_long_jobs(self):
        """The daemon needs a moment to hear that long jobs fill the first worker. Until then, a mail may go to the work queue.

        On a busy machine the real mails have been too slow to count as short, so new lessons outweigh them first.
        """
        self.add_short_worker()
        self.report_by_key("mail", N_CORRECTING_LESSONS)
        began_at, sent = len(self.floor.record), list(self.plan.occupying)
        self.floor.set_gate(False)
        self.feed(sent)
        if not self.floor.wait(lambda: self.floor.n_at_gate(0) >= self.scenario.slots):
            self.outcome.failures.append("slots stay idle beside the short worker")
        for mail in self.plan.urgent:
            if self.floor.n_at_gate(1):
                break
            sent.append(mail)
            self.feed([mail])
            time.sleep(TRICKLE_S)
        if not self.floor.wait(lambda: self.floor.n_at_gate(1)):
            self.outcome.failures.append("no mail has reached the short worker while long jobs filled the other: "
                                         + " ".join(self.ask("why", f"{self.producer}/mail").split()))
        self.floor.set_gate(True)
        self.await_ends(sent)
        taken = {event.job for event in self.floor.record[began_at:] if event.worker == 1}
        if long_ones := taken.intersection(self.plan.occupying):
            self.outcome.failures.append(f"the short worker took {len(long_ones)} long jobs")

    def finish(self):
        """Only the parked jobs may be left. A job that RabbitMQ has twice runs again meanwhile."""
        blockers = self.plan.waiting + self.plan.blockers
        self.floor.cure_poison()
        self.await_ends([job for job in blockers if not jobs.KINDS[job.kind].is_parked])
        for text in self.plan.texts:
            self.relieve_sick_worker(text)
        if self.plan.urgent and self.daemon:
            self.pass_the_long_jobs()
        wait_until(lambda: self.n_in_queues() == len(self.floor.unfinished(blockers)),
                   what=lambda: f"{len(self.floor.unfinished(blockers))} jobs in RabbitMQ, not {self.n_in_queues()}")
        self.await_forwarding()
        assert self.scenario.multiplier > 4 or "large_prefetch" not in self.problems(), "the daemon calls a usual prefetch large"

    def play(self):
        try:
            self.begin()
            self.first_backlog()
            self.second_backlog()
            self.await_explanation()
            self.finish()
        except (AssertionError, Stalled) as error:
            self.outcome.failures.append(" ".join(str(error).split()))
        self.outcome.record = list(self.floor.record)
        self.outcome.failures += [f"a worker has ended with {worker.process.returncode}: {worker.output()[-3:]}"
                                  for worker in self.workers if worker.process.poll() is not None]
        return self.outcome
