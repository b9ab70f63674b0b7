"""Plays a scenario on plain RabbitMQ, or with the sidecar and the file that `harbinger init` writes.

A run has two backlogs. The worker holds a job while each is published, so the rules act on the same counts in both runs.

1. The first backlog meets the change of the policy, and the scenario's fault.
2. The second comes when the daemon and the worker's package are back, and shows how the queue behaves from then on. If the
   queue refuses jobs, the producer keeps it full, so that each rejected job meets a full queue.

If the daemon has then stepped aside, the run follows its advice, which must bring it back.
"""
import json
import pathlib
import re
import subprocess
import tempfile
import time

import pika
from rig import equal, harness, wait_until

from . import jobs, rules
from .broker import DEAD_QUEUES, FAILED, Broker
from .jobs import INTAKE, SHORT, WORK
from .link import Link
from .retry_loop import RetryLoop
from .scenarios import PASSES
from .seat import Seat

STRANDED_AFTER = 120  # seconds without a delivery; only a failing run waits so long
PATIENCE_S = 0.2  # for a job, before RabbitMQ is asked for its counts
OUTAGE_S = 65  # longer than each of the daemon's timeouts
MOVED = b"x-harbinger-arrived"  # a header of each job that a pass moves


def _are_empty(intake, work):
    return intake.total + work.total == 0


def _only_dead_letters_can_move(intake, work):
    """The dead letters that a queue keeps count towards its length limit, so they can keep the other queue's jobs waiting."""
    waits_for_intake = intake.live == 0 and (work.live == 0 or intake.total > 0)
    return waits_for_intake or (intake.ready + work.live == 0 and work.total > 0)


class Run(Broker):
    """`driver` starts the library's worker, as in tests/workers/contract/drivers.py."""

    def __init__(self, scenario, driver, is_plain):
        super().__init__(scenario, is_plain)
        self.driver = driver
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="harbinger-generated.")))
        self.seats, self.is_packaged = [self.enter_context(Seat())], not is_plain
        self.fates, self.all_daemons = {}, []
        self.loop = RetryLoop(self.v, *scenario.address)
        self.api = self.enter_context(Link(harness.management_port()))  # the daemon's
        self.amqp = self.enter_context(Link(harness.amqp_port())) if scenario.meanwhile == "alarm-in-pass" else None
        self.cannot_gain = scenario.queue == "quorum" and harness.rabbitmq_major() < 4  # it has no priorities
        self.is_overloaded = False

    # ---- the daemon

    def write_configuration(self):
        uri = self.v.uri(port=self.amqp and self.amqp.port)
        done = subprocess.run([harness.BUILD / "src/cli/harbinger", "init", "--backend", "sidecar", "--uri", uri,
                               "--queue", INTAKE, "--management", f"http://127.0.0.1:{self.api.port}"],
                              cwd=self.folder, capture_output=True, text=True, timeout=120, check=False)
        equal(done.returncode, 0, f"the exit code of init, which says {done.stdout}{done.stderr}")

    def start_sidecar(self):
        if not self.is_plain:
            keys = {"key.producer": "[app_id]", "key.label": "[header:size]"} if self.scenario.has_sizes else {}
            mode = "predictive" if self.scenario.has_short_worker else self.scenario.mode
            settings = {"mode": mode, "intake.ignore_rules": None, **keys}
            self.all_daemons.append(self.start_daemon(settings, config=self.folder / "harbinger.yaml"))

    def log(self):
        return "".join(daemon.log() for daemon in self.all_daemons)

    def work_status(self):
        return self.statuses()[0]["work"]

    def peak_mib(self):
        status = pathlib.Path(f"/proc/{self.daemon.process.pid}/status").read_text(encoding="ascii")
        return int(re.search(r"VmHWM:\s+(\d+)", status)[1]) // 1024

    def must_step_aside(self, obstacle):
        """No fix within the scenario's rules removes the obstacle. A quorum queue treats reject-publish-dlx as drop-head."""
        is_quorum = self.scenario.queue == "quorum"
        if obstacle == "length_limit":
            limits = [one["max-length"] for one in (self.rules_in_force(), self.policy_of(WORK)) if "max-length" in one]
            return is_quorum and any(limit < jobs.JOBS_IN_BACKLOG for limit in limits)
        overflows = ["drop-head"] + ["reject-publish-dlx"] * is_quorum
        return self.cannot_gain or (obstacle == "drop_head" and self.scenario.has_rule(*overflows))

    def _policy_seen(self, queue):
        lines = re.findall(rf'event=check\.policy .*queue="{re.escape(queue)}" definition=(".*")', self.daemon.log())
        return json.loads(json.loads(lines[-1])) if lines else {}

    def await_verdict(self):
        """Returns the obstacle, or "", when the daemon has acted on both queues' policies and on the worker."""
        if not self.daemon:
            return ""
        wait_until(lambda: self.consumers().n_work_workers, STRANDED_AFTER, "the package's consumer of the work queue")
        if self.api.is_cut:
            return wait_until(self.await_decision, what="an obstacle while the API fails")
        for queue in INTAKE, WORK:
            policy = self.policy_of(queue)
            wait_until(lambda: self._policy_seen(queue) == policy, 90, f"the policy of {queue} in the daemon's log")
        self.let_pass(1)  # the daemon compares the queues once a second

        def has_acted():
            work = self.work_status()
            return "loss" not in work or self.cannot_gain or bool(work["loss"]) == (work["obstacle"] == "work_queue_drops")
        wait_until(has_acted, what=lambda: f"an obstacle if and only if there is a loss: {self.work_status()}")
        if self.scenario.queue == "classic" and "dead-letter-room" in self.work_status()["differences"]:
            self.await_way_back(detour="")
        return self.await_decision()

    def await_lasting_verdict(self):
        """Does what await_verdict does, once the daemon has seen that both queues are empty."""
        def verdict():
            return (obstacle := self.await_verdict()) != "old_backlog" and (obstacle,)
        return wait_until(verdict, what=self.work_status)[0]

    def await_backlog(self):
        """Waits until the daemon has forwarded what it can, so that the rules meet the jobs in the work queue."""
        def is_done():
            work = self.work_status()
            return work["unconfirmed"] == 0 and (work["obstacle"] or work["full"] or self.v.depth(INTAKE) == 0)
        wait_until(lambda: not self.daemon or is_done(), what=lambda: f"a forwarded backlog: {self.statuses()}")

    def follow_advice(self):
        """Does what the obstacle's fix says, until the daemon forwards. No fix may be needed twice."""
        tried = []
        if self.api.is_cut:
            self.api.mend()
            self.reload_daemon()  # it would ask again only in a minute
            wait_until(lambda: self.work_status()["obstacle"] != "unseen_policies", 90, self.work_status)
        while (obstacle := self.await_lasting_verdict()) and not self.must_step_aside(obstacle):
            work = self.work_status()
            assert work["fix"] not in tried, f"the fix has not worked: {work['why']}; {work['fix']}"
            tried.append(work["fix"])
            if "let one policy match both queues" in work["fix"]:
                pattern = re.search(r"the pattern (\S+)", work["fix"])[1].replace("QUEUE", INTAKE)
                self.set_policy("own-policy", pattern, self.policies["own-policy"], priority=1)
            else:
                assert "replace the work queue" in work["fix"], f"an unknown fix: {work['why']}; {work['fix']}"
                self.stop_daemon()
                for queue in WORK, SHORT:
                    self.v.channel.queue_delete(queue)
                self.start_sidecar()
                self.replace_workers()

    # ---- the workers

    def n_workers(self):
        """Those that RabbitMQ has."""
        return self.consumers().n_intake_workers

    def kill_workers(self, *seats):
        """Kills the workers of these seats, or else all."""
        for seat in seats or self.seats:
            seat.kill()
        n_left = sum(seat.is_taken for seat in self.seats)
        wait_until(lambda: max(self.n_workers(), self.consumers().n_work_workers) <= n_left,
                   what="the end of the worker's consumers")

    def replace_workers(self, *seats):
        """Does what kill_workers does, and returns when new ones consume."""
        self.kill_workers(*seats)
        declaration = [json.dumps(rules.arguments(self.scenario), separators=(",", ":"))] * (self.scenario.library == "celery")
        for seat in seats or self.seats:
            seat.start(self.driver.packaged if self.is_packaged else self.driver.plain, self.v.uri(), *declaration)
            wait_until(lambda: self.n_workers() >= sum(one.is_taken for one in self.seats),
                       what=lambda: f"the worker's consumer: {self.workers_say()}")

    def workers_say(self):
        return [seat.puppet.stderr[-9:] for seat in self.seats if seat.is_taken]

    def busy_seat(self):
        """One whose worker holds a job, or None if no job comes soon. A short worker goes first, so its queue does not stall."""
        for patience in 0, PATIENCE_S / len(self.seats):
            for seat in reversed(self.seats):
                if seat.job_in_hand(patience):
                    return seat
        return None

    def handle(self, seat):
        event = seat.take()
        name, fate = event["body"], self.fates[event["body"]]
        fate.views.append(jobs.view_of(event["exchange"], event["routing_key"], event, event["headers"]))
        fate.marks.append(event["redelivered"])
        action = jobs.action(fate.conduct, fate.n_runs)
        fate.n_acks += action in ("ack", "republish")
        previous, seat.latest = seat.latest, fate
        if action == "reject" and self.is_overloaded:
            self.refill()
        if action == "crash":
            if previous:  # a rollback returns the gate, and a limit can then drop it
                previous.precedes_crash = True
            self.replace_workers(seat)
        elif action == "requeue":
            seat.puppet.do("reject", name, "requeue")
        elif action == "republish":
            seat.puppet.do("move", name, FAILED)
        else:
            seat.puppet.do(action, name)

    # ---- jobs

    def send(self, job):
        fate = self.fates[job.name] = jobs.Fate(job.conduct)
        body, properties = job.name, dict(job.properties)
        if self.scenario.library == "celery":
            body = "[[], {}, {}]" + " " * job.padding
            properties.update(content_encoding="utf-8", headers={**properties["headers"], "task": "job", "id": job.name})
        try:
            self.enqueue([body], *self.scenario.address, **properties)
        except pika.exceptions.NackError:
            fate.is_refused = True
        return fate

    def fail_once(self, job):
        """Leaves the job in the retry loop, if the queue has a dead-letter exchange."""
        self.send(job)
        self.work_until(_are_empty)

    def retry(self, name):
        """Returns when the job has left the retry loop, and its queue has taken or dropped it."""
        self.loop.release(name)
        if self.scenario.queue == "quorum":
            for _ in range(2):  # the first command can overtake a dead letter, which has a low priority in Ra
                self.await_quorum_queues()

    def add_to_backlog(self, job):
        """A job's fate begins here, although it may have a history."""
        if job.name not in self.loop.waiting():
            return self.send(job)
        self.fates[job.name] = jobs.Fate(job.conduct)
        self.retry(job.name)
        return self.fates[job.name]

    def close_gate(self, size=None):
        """Returns when each worker holds a job. A short TTL can end one on its way there."""
        def idle_seats(patience=0):
            return [seat for seat in self.seats if not seat.job_in_hand(patience)]

        def send_gate():
            n_idle = len(idle_seats())
            self.send(jobs.gate(self.scenario, f"gate{len(self.fates)}", size))
            wait_until(lambda: len(idle_seats(PATIENCE_S)) < n_idle
                       or sum(counts.live for counts in self.counts()) <= len(self.seats) - n_idle, what="a job at the worker")
            return not idle_seats()
        wait_until(send_gate, STRANDED_AFTER, "a job that reaches the worker")

    def refill(self):
        """Publishes until the queue refuses a job, as the producers of an overloaded application do."""
        for _ in range(jobs.JOBS_IN_BACKLOG):
            if self.send(jobs.gate(self.scenario, f"filler{len(self.fates)}")).is_refused:
                return

    def outwait(self, fates):
        """Returns when a short TTL or expiration of these jobs is over. It counts again from the daemon's receipt."""
        time.sleep(rules.SHORT_TTL_MS / 1000)
        if self.daemon:
            self.await_backlog()
            time.sleep(rules.SHORT_TTL_MS / 1000)
        for fate in fates:
            fate.is_overdue = True

    def build_backlog(self, is_first):
        """Returns when the time of each job with a short TTL or expiration is over."""
        planned = jobs.backlog(self.scenario, is_first)
        # A quorum queue that changes to drop-head while it refuses a channel's jobs goes on refusing them (RabbitMQ 4.2 and 4.3).
        self.v.channel = self.v.connection.channel()
        self.v.channel.confirm_delivery()
        for job in planned:
            if job.conduct == "retry":
                self.fail_once(job)
        self.close_gate()
        if self.scenario.fills_dead_letter_queues:
            self.fill_dead_letter_queues(True)
        backlog = jobs.Backlog({job.name: self.add_to_backlog(job) for job in planned})
        self.await_backlog()
        if self.rules_in_force().get("message-ttl", rules.LONG_TTL_MS) <= rules.SHORT_TTL_MS:
            self.outwait(backlog.fates.values())
            wait_until(lambda: not any(counts.ready for counts in self.counts()), what=lambda: f"the expiry of {self.counts()}")
        elif self.scenario.has_rule("expiration"):
            self.outwait(backlog.fates[job.name] for job in planned if job.expires_soon)
        return backlog

    def work_until(self, condition):
        """Lets the workers handle jobs until condition(intake, work) holds for the queues' counts."""
        def describe():
            return f"jobs are stranded: {self.counts()}; the workers say {self.workers_say()}"

        def next_step():
            return self.busy_seat() or condition(*self.counts())
        while (seat := wait_until(next_step, STRANDED_AFTER, describe)) is not True:
            self.handle(seat)

    def work_off(self, backlog):
        backlog.rules = self.rules_in_force()
        if self.scenario.fills_dead_letter_queues:
            self.work_until(_only_dead_letters_can_move)
            self.fill_dead_letter_queues(False)
        self.work_until(_are_empty)
        while waiting := self.loop.waiting():
            self.fates[waiting[0]].is_overdue = False
            self.retry(waiting[0])
            self.work_until(_are_empty)
        backlog.was_restored = not self.is_packaged and "event=work.restoring" in self.log()
        for queue in *DEAD_QUEUES, FAILED:
            for method, properties, _ in harness.get_all(self.v.channel, queue):
                view = jobs.view_of(method.exchange, method.routing_key, vars(properties), properties.headers)
                self.fates[properties.message_id].copies.append((jobs.End(queue, method.routing_key), view))
        return backlog

    # ---- the story

    def is_pass_due(self):
        """A rule or an obstacle may prevent it, and an earlier rule may have ended jobs. Jobs from a named exchange must not have
        been retried. They also need the way back, which a work queue lacks if it has copied the intake's exchange."""
        can_move = self.scenario.exchange == "default" or (self.has_way_back() and self.scenario.handler != "retry")
        has_rules = self.rules_in_force() or self.scenario.has_rule("expiration")
        is_whole = self.counts()[1].ready > jobs.JOBS_IN_BACKLOG - jobs.LONG_JOB
        return can_move and is_whole and not has_rules and not self.work_status()["obstacle"]

    def sort_backlog(self):
        """The daemon learns that one job is long, and must then make a pass if one is due. An alarm catches the second job."""
        is_due = self.is_pass_due()
        if is_due and self.amqp:
            self.amqp.hold_at(MOVED, 2)
        self.teach({"shop/short": 10, "shop/long": 600_000})
        if not is_due:
            self.let_pass(2)
            return
        if self.amqp:
            wait_until(lambda: self.amqp.is_holding, what=self.work_status)
            self.set_alarm(True)
            self.amqp.release()
            time.sleep(OUTAGE_S)
            self.set_alarm(False)
        wait_until(lambda: (work := self.work_status())["sorted"] and not work["sorting"], what=self.work_status)
        self.await_backlog()

    def strike(self):
        meanwhile = self.scenario.meanwhile
        if meanwhile == "stop":
            self.stop_daemon()
        elif meanwhile == "kill":
            self.kill_daemon()
            self.start_sidecar()
        elif meanwhile in PASSES and self.daemon:
            self.sort_backlog()
        elif meanwhile == "workers-away":
            self.kill_workers()
            time.sleep(OUTAGE_S if self.daemon else 0)
            self.replace_workers()
        elif meanwhile == "rollback":
            self.is_packaged = False
            self.replace_workers()

    def recover(self):
        """On RabbitMQ 3.10, each job that reaches the delivery limit raises its consumer's prefetch by one. So both runs go on
        with a new consumer."""
        if not self.daemon:
            self.start_sidecar()
        if self.scenario.meanwhile == "rollback" or self.scenario.has_rule("delivery-limit"):
            self.is_packaged = not self.is_plain
            self.replace_workers()

    def begin(self):
        """A new work queue must be fit for use, unless the rules forbid forwarding, or it has a policy that the intake lacks."""
        self.declare()
        self.loop.begin()
        if not self.is_plain:
            self.write_configuration()
        self.start_sidecar()
        self.replace_workers()
        obstacle = self.await_lasting_verdict()
        assert not obstacle or self.must_step_aside(obstacle) or self.policy_of(WORK) not in ({}, self.policy_of(INTAKE)), (
            f"the daemon steps aside from the start: {self.work_status()}")
        return obstacle

    def first_backlog(self, with_change=True):
        obstacle = self.begin()
        backlog = self.build_backlog(is_first=True)
        assert not self.daemon or obstacle or self.work_status()["published"], "the daemon has forwarded no job"
        backlog.obstacle = obstacle
        if self.scenario.meanwhile == "api-fails" and self.daemon:
            self.api.cut()
            time.sleep(OUTAGE_S)
            backlog.obstacle = self.await_verdict()
        if with_change and self.scenario.time != "before":
            self.set_policies(is_changed=True)
            backlog.obstacle = self.await_verdict()
        backlog.n_unforwarded = self.counts()[0].live
        self.strike()
        return self.work_off(backlog)

    def second_backlog(self):
        self.recover()
        obstacle = self.await_lasting_verdict()
        backlog = self.build_backlog(is_first=False)
        self.is_overloaded = any(fate.is_refused for fate in backlog.fates.values())
        backlog.obstacle = obstacle
        return self.work_off(backlog)
