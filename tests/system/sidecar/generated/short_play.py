"""Plays a scenario with a second worker, which is a short one with the sidecar and an ordinary one on plain RabbitMQ.

The first worker holds a long job while a backlog is published, so the backlog's short jobs belong in the short queue. The run
fails if they are not there although the rules allow it, or if they are there although a rule bars it.
"""
import re
import sys

from rig import equal, harness, wait_until

from . import jobs, rules
from .jobs import INTAKE, SHORT
from .play import STRANDED_AFTER, Run
from .seat import Seat

# A short job is long enough that the gate does not look like a stall, and no backlog takes a quarter of a long TTL.
DURATIONS = {"shop/short": 4000, "shop/long": 80_000}
N_LESSONS = 10  # they outweigh the reports of the jobs, which take next to no time
LASTING_BLOCKERS = ("length_limit", "deadlines", "obstacle")
NOT_THE_DAEMONS = "^(?!harbinger[.][0-9]+$)"  # consumer tags


class ShortRun(Run):
    def __init__(self, scenario, driver, is_plain):
        super().__init__(scenario, driver, is_plain)
        self.short_seat, self.is_short = self.enter_context(Seat(only="short")), False
        self.seats.append(self.short_seat)

    def n_short_consumers(self):
        return len(harness.prefetches(SHORT, NOT_THE_DAEMONS, self.v.name))

    def n_workers(self):
        return super().n_workers() + self.n_short_consumers()

    def short_status(self):
        return self.work_status().get("short") or {}

    def await_role(self, must_be_short):
        """Returns when the second worker has the role that the daemon gives it, and the daemon has counted it."""
        def has_role():
            short, workers = self.short_status(), (*self.consumers()[2:], self.n_short_consumers())
            self.is_short = bool(short.get("open")) and short["consumers"] == 1 and workers == (1, 1, 1)
            return self.is_short or (not must_be_short and short.get("blocker") in LASTING_BLOCKERS and workers == (2, 2, 0))
        for _ in range(N_LESSONS):
            self.teach(DURATIONS)
        wait_until(has_role, STRANDED_AFTER, lambda: f"the short worker's role: {self.work_status()} {self.workers_say()}")
        self.await_decision()

    def close_gate(self, size="long"):
        """The short worker gets its job first. For a moment after a move of its jobs, the daemon still prefers the work queue."""
        def send_gate():
            self.send(jobs.gate(self.scenario, f"gate{len(self.fates)}", "short"))
            seat = wait_until(self.busy_seat, what="a job at a worker")
            return seat is self.short_seat or self.handle(seat)
        if self.is_short:
            wait_until(send_gate, STRANDED_AFTER, lambda: f"a job that reaches the short worker: {self.work_status()}")
        super().close_gate(size)

    def send(self, job):
        fate = super().send(job)
        self.keep_from_intakes_consumers()
        return fate

    def retry(self, name):
        super().retry(name)
        self.keep_from_intakes_consumers()

    def keep_from_intakes_consumers(self):
        """A job that overflows the daemon's prefetch would wait inside a worker, where no purge finds it."""
        if self.scenario.meanwhile == "purge" and self.is_short:
            self.await_forwarded()

    def build_backlog(self, is_first):
        if not self.daemon:
            return super().build_backlog(is_first)
        is_allowed = not self.work_status()["obstacle"] and rules.allow_short_queue(self.scenario, is_changed=not is_first)
        self.await_role(must_be_short=is_allowed)
        backlog = super().build_backlog(is_first)
        n_waiting = self.v.depth(SHORT) if SHORT in self.v.queues() else 0
        print(f"# {self.scenario}: {n_waiting} jobs wait in the short queue", file=sys.stderr, flush=True)
        if rules.bars_short_queue(self.rules_in_force()):
            equal((self.is_short, n_waiting), (False, 0), "the short role and its jobs, which a rule bars")
        elif is_allowed and not rules.limit_overtaking(self.scenario, harness.rabbitmq_version()):
            planned = jobs.backlog(self.scenario, is_first)
            n_due = 0 if any(job.expires_soon for job in planned) else sum(job.suits_short_worker for job in planned)
            assert 2 * n_waiting >= n_due, f"the short queue has {n_waiting} of {n_due} short jobs: {self.work_status()}"
        return backlog

    def strike(self):
        if self.scenario.meanwhile == "leave":
            self.kill_workers(self.short_seat)
        elif self.scenario.meanwhile == "purge" and self.daemon:
            self.v.cli("purge", "--yes")
        elif self.scenario.meanwhile == "purge":
            self.v.channel.queue_purge(INTAKE)
        else:
            super().strike()

    def work_off(self, backlog):
        self.is_short = False  # from here on the worker's role may change
        super().work_off(backlog)
        backlog.n_moved_on = sum(map(int, re.findall(r"event=work\.moved_on .* jobs=(\d+)", self.log())))
        return backlog

    def recover(self):
        super().recover()
        if not self.short_seat.is_taken:
            self.replace_workers(self.short_seat)
