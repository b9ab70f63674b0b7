"""Plays a scenario on plain RabbitMQ, or with the sidecar and the file that `harbinger init` writes.

A run has two backlogs. The worker holds a job while each is published, so the rules act on the same counts in both runs.

1. The first backlog meets the change of the policy, and the scenario's fault.
2. The second comes when the daemon and the worker's package are back, and shows how the queue behaves from then on. If the
   queue refuses jobs, the producer keeps it full, so that each rejected job meets a full queue.

If the daemon has then stepped aside, the run follows its advice, which must bring it back.
"""
import base64
import json
import pathlib
import re
import subprocess
import tempfile
import typing

import pika
from rig import Application, Puppet, equal, erlang, evaluate, harness, wait_until

from . import jobs, rules
from .differences import is_dead_letter_queue_full
from .jobs import INTAKE

WORK, FAILED = "harbinger.work.jobs", "kept.failed"
DEAD_QUEUES = [f"kept.{exchange}" for exchange in rules.DEAD_EXCHANGES]
ALL_QUEUES = r"^(?!kept\.)"  # but those in which the jobs end
PATTERNS = {"own-policy": f"^{INTAKE}$", "all-policy": ALL_QUEUES, "operator-policy": ALL_QUEUES}
STRANDED_AFTER = 120  # seconds without a delivery; only a failing run waits so long


def hurry_the_node():
    """Makes RabbitMQ offer a refused dead letter again sooner, and show a quorum queue's policy sooner in its API."""
    evaluate("application:set_env(rabbit, dead_letter_worker_publisher_confirm_timeout, 3000), "
             "application:set_env(rabbit, quorum_tick_interval, 2000).")


class Counts(typing.NamedTuple):
    ready: int
    unacked: int
    total: int  # with the dead letters that a quorum queue keeps

    @property
    def live(self):
        return self.ready + self.unacked


def _only_dead_letters_can_move(intake, work):
    """The dead letters that a queue keeps count towards its length limit, so they can keep the other queue's jobs waiting."""
    waits_for_intake = intake.live == 0 and (work.live == 0 or intake.total > 0)
    return waits_for_intake or (intake.ready + work.live == 0 and work.total > 0)


class Run(Application):
    """`driver` starts the library's worker, as in tests/workers/contract/drivers.py."""

    def __init__(self, scenario, driver, is_plain):
        super().__init__(is_plain, INTAKE, WORK)
        self.scenario, self.driver = scenario, driver
        self.folder = pathlib.Path(self.enter_context(tempfile.TemporaryDirectory(prefix="harbinger-generated.")))
        self.worker, self.is_packaged, self.n_handled = None, not is_plain, 0
        self.fates, self.policies, self.all_daemons = {}, {}, []
        self.is_overloaded = False
        self.latest = None  # the fate of the job that was handled last
        self.n_restores = 0  # before the current backlog
        self.callback(lambda: self.worker and self.worker.kill())

    # ---- RabbitMQ

    def _ask(self, expression):
        """The value of an Erlang expression as JSON. `Find` returns a queue of this vhost in a list, which may be empty."""
        find = f"fun(Name) -> [Q || {{ok, Q}} <- [rabbit_amqqueue:lookup(rabbit_misc:r({erlang(self.v.name)}, queue, Name))]] end"
        said = evaluate(f"Find = {find}, base64:encode_to_string(iolist_to_binary(rabbit_json:encode({expression}))).")
        return json.loads(base64.b64decode(said.strip('"')))

    def counts(self):
        """The intake's and the work queue's. A job can move between them, so each is asked twice and the greater counts apply."""
        answers = self._ask(f"""[lists:append([
            case amqqueue:get_pid(Q) of
                {{_, _}} = Server ->
                    {{ok, {{_, Of}}, _}} = ra:local_query(Server, fun rabbit_fifo:overview/1),
                    [maps:get(Key, Of) || Key <- [num_ready_messages, num_checked_out, num_messages]];
                _ -> [N || {{_, N}} <- rabbit_amqqueue:info(Q, [messages_ready, messages_unacknowledged, messages])]
            end || Q <- Find(Name)]) || _ <- [1, 2], Name <- [{erlang(INTAKE)}, {erlang(WORK)}]]""")
        return [Counts(*map(max, first or (0, 0, 0), second or (0, 0, 0))) for first, second in zip(answers[:2], answers[2:])]

    def policy_of(self, queue):
        return self._ask(f"""maps:from_list(lists:append([rabbit_data_coercion:to_proplist(Definition)
            || Q <- Find({erlang(queue)}), Definition <- [rabbit_policy:effective_definition(Q)], Definition =/= undefined]))""")

    def has_way_back(self):
        exchanges = self._ask(f"""[Exchange || Q <- Find({erlang(WORK)}),
            {{<<"x-dead-letter-exchange">>, _, Exchange}} <- amqqueue:get_arguments(Q)]""")
        return exchanges == [f"harbinger.back.{INTAKE}"]

    def rules_in_force(self):
        """The intake's numbers. The lower one of an argument and a policy applies."""
        sources = self.policy_of(INTAKE), rules.settings(self.scenario, False)["argument"]
        return {key: min(values) for key in ("message-ttl", "max-length")
                if (values := [one[key] for one in sources if key in one])}

    def set_policy(self, name, pattern, definition, priority=0):
        """An empty definition removes the policy. The classic queues have applied the change when this returns."""
        suffix = "_op" if name == "operator-policy" else ""
        if definition:
            words = ", ".join(map(erlang, (self.v.name, name, pattern, json.dumps(definition), str(priority), "queues", "test")))
            change = f"rabbit_policy:parse_set{suffix}({words})"
        else:
            change = f"rabbit_policy:delete{suffix}({erlang(self.v.name)}, {erlang(name)}, {erlang('test')})"
        equal(evaluate(f"ok = {change}, [catch rabbit_amqqueue:info(Q, [messages]) "
                       f"|| Q <- rabbit_amqqueue:list({erlang(self.v.name)}), is_pid(amqqueue:get_pid(Q))], ok."), "ok")

    def set_policies(self, is_changed):
        for place, definition in rules.policies(self.scenario, is_changed).items():
            if definition != self.policies.get(place, {}):
                self.set_policy(place, PATTERNS[place], definition, priority=int(place == "own-policy"))
                self.policies[place] = definition
        if self.scenario.queue == "quorum":
            self._await_quorum_rules()

    def _await_quorum_rules(self):
        """A quorum queue gets its new rules as a command, which is applied once a later query has been answered."""
        self._ask(f"""length([{{ok, _, _}} = ra:process_command(amqqueue:get_pid(Q), rabbit_fifo:make_purge_nodes([]), 60000)
            || Name <- [{erlang(INTAKE)}, {erlang(WORK)}], Q <- Find(Name)])""")

    def fill_dead_letter_queues(self, are_full):
        self.set_policy("full", r"^kept\.dead", {"max-length": 0, "overflow": "reject-publish"} if are_full else {})

    def declare(self):
        channel = self.v.channel
        for exchange, queue in zip(rules.DEAD_EXCHANGES, DEAD_QUEUES):
            channel.exchange_declare(exchange, "fanout", durable=True)
            channel.queue_bind(self.v.declare(queue), exchange)
        self.v.declare(FAILED)
        self.set_policies(is_changed=False)
        channel.queue_bind(self.v.declare(INTAKE, rules.arguments(self.scenario)), "amq.topic", "order.*")

    # ---- the daemon

    def write_configuration(self):
        done = subprocess.run([harness.BUILD / "src/cli/harbinger", "init", "--backend", "sidecar", "--uri", self.v.uri(),
                               "--queue", INTAKE, "--management", f"http://127.0.0.1:{harness.management_port()}"],
                              cwd=self.folder, capture_output=True, text=True, timeout=120, check=False)
        equal(done.returncode, 0, f"the exit code of init, which says {done.stdout}{done.stderr}")

    def start_sidecar(self):
        if not self.is_plain:
            keys = {"key.producer": "[app_id]", "key.label": "[header:size]"} if self.scenario.meanwhile == "pass" else {}
            settings = {"mode": self.scenario.mode, "intake.ignore_rules": None, **keys}
            self.all_daemons.append(self.start_daemon(settings, config=self.folder / "harbinger.yaml"))

    def log(self):
        return "".join(daemon.log() for daemon in self.all_daemons)

    def _policy_seen(self, queue):
        lines = re.findall(rf'event=check\.policy .*queue="{re.escape(queue)}" definition=(".*")', self.daemon.log())
        return json.loads(json.loads(lines[-1])) if lines else {}

    def await_verdict(self):
        """Returns the obstacle, or "", when the daemon has acted on both queues' policies and on the worker."""
        if not self.daemon:
            return ""
        wait_until(lambda: self.consumers().n_work_workers, STRANDED_AFTER, "the package's consumer of the work queue")
        for queue in INTAKE, WORK:
            policy = self.policy_of(queue)
            wait_until(lambda: self._policy_seen(queue) == policy, 90, f"the policy of {queue} in the daemon's log")
        self.let_pass(1)  # the daemon compares the queues once a second

        def has_acted():
            work = self.statuses()[0]["work"]
            return "loss" not in work or bool(work["loss"]) == (work["obstacle"] == "work_queue_drops")
        wait_until(has_acted, what=lambda: f"an obstacle if and only if there is a loss: {self.statuses()[0]['work']}")
        if self.scenario.queue == "classic" and "dead-letter-room" in self.statuses()[0]["work"]["differences"]:
            self.await_way_back(detour="")
        return self.await_decision()

    def await_backlog(self):
        """Waits until the daemon has forwarded what it can, so that the rules meet the jobs in the work queue."""
        def is_done():
            work = self.statuses()[0]["work"]
            return work["obstacle"] or (work["unconfirmed"] == 0 and (work["full"] or self.v.depth(INTAKE) == 0))
        wait_until(lambda: not self.daemon or is_done(), what=lambda: f"a forwarded backlog: {self.statuses()}")

    def follow_advice(self):
        """Does what the obstacle's fix says, until the daemon forwards. No fix may be needed twice."""
        tried = []
        while self.await_verdict():
            work = self.statuses()[0]["work"]
            assert work["fix"] not in tried, f"the fix has not worked: {work['why']}; {work['fix']}"
            tried.append(work["fix"])
            if "let one policy match both queues" in work["fix"]:
                pattern = re.search(r"the pattern (\S+)", work["fix"])[1].replace("QUEUE", INTAKE)
                self.set_policy("own-policy", pattern, self.policies["own-policy"], priority=1)
            else:
                assert "replace the work queue" in work["fix"], f"an unknown fix: {work['why']}; {work['fix']}"
                self.stop_daemon()
                self.v.channel.queue_delete(WORK)
                self.start_sidecar()
                self.replace_worker()

    # ---- the worker

    def replace_worker(self):
        """Kills the worker if there is one. Returns when the new one consumes the intake."""
        if self.worker:
            self.worker.kill()
            wait_until(lambda: self.consumers()[2:] == (0, 0), what="the end of the worker's consumers")
        self.worker, self.n_handled = Puppet(self.driver.packaged if self.is_packaged else self.driver.plain, queues=INTAKE), 0
        self.worker.connect(self.v.uri())
        self.worker.do("qos", 1)
        declaration = [json.dumps(rules.arguments(self.scenario), separators=(",", ":"))] * (self.scenario.library == "celery")
        self.worker.do("consume", INTAKE, *declaration)
        wait_until(lambda: self.consumers().n_intake_workers, what=lambda: f"the worker's consumer: {self.worker.stderr[-9:]}")

    def job_in_hand(self, patience=0):
        return self.worker.next_job(self.n_handled, patience)

    def handle(self, event):
        name, fate = event["body"], self.fates[event["body"]]
        fate.views.append(jobs.view_of(event["exchange"], event["routing_key"], event, event["headers"]))
        self.n_handled += 1
        action = jobs.action(fate.conduct, fate.n_runs)
        fate.n_acks += action in ("ack", "republish")
        previous, self.latest = self.latest, fate
        if action == "reject" and self.is_overloaded:
            self.refill()
        if action == "crash":
            if previous:  # a rollback returns the gate, and a limit can then drop it
                previous.precedes_crash = True
            self.replace_worker()
        elif action == "requeue":
            self.worker.do("reject", name, "requeue")
        elif action == "republish":
            self.worker.do("move", name, FAILED)
        else:
            self.worker.do(action, name)

    # ---- jobs

    def send(self, job):
        fate = self.fates[job.name] = jobs.Fate(job.conduct)
        body, properties = job.name, dict(job.properties)
        if self.scenario.library == "celery":
            body = "[[], {}, {}]"
            properties.update(content_encoding="utf-8", headers={**properties["headers"], "task": "job", "id": job.name})
        exchange, key = ("amq.topic", "order.new") if self.scenario.exchange == "topic" else ("", INTAKE)
        try:
            self.enqueue([body], exchange, key, **properties)
        except pika.exceptions.NackError:
            fate.is_refused = True
        return fate

    def close_gate(self):
        """Returns when the worker holds a job. A short TTL can end one on its way there."""
        def is_over():
            return self.job_in_hand(0.2) or not any(counts.live for counts in self.counts())

        def send_gate():
            self.send(jobs.gate(self.scenario, f"gate{len(self.fates)}"))
            wait_until(is_over, what="a job at the worker")
            return self.job_in_hand()
        wait_until(send_gate, STRANDED_AFTER, "a job that reaches the worker")

    def refill(self):
        """Publishes until the queue refuses a job, as the producers of an overloaded application do."""
        for _ in range(jobs.JOBS_IN_BACKLOG):
            if self.send(jobs.gate(self.scenario, f"filler{len(self.fates)}")).is_refused:
                return

    def build_backlog(self, prefix):
        """Under a short TTL, it returns when the backlog has expired."""
        self.n_restores = self.log().count("event=work.restoring")
        # A quorum queue that changes to drop-head while it refuses a channel's jobs goes on refusing them (RabbitMQ 4.2 and 4.3).
        self.v.channel = self.v.connection.channel()
        self.v.channel.confirm_delivery()
        self.close_gate()
        if is_dead_letter_queue_full(self.scenario):
            self.fill_dead_letter_queues(True)
        backlog = jobs.Backlog({job.name: self.send(job) for job in jobs.backlog(self.scenario, prefix)})
        self.await_backlog()
        if self.rules_in_force().get("message-ttl", rules.LONG_TTL_MS) <= rules.SHORT_TTL_MS:
            wait_until(lambda: not any(counts.ready for counts in self.counts()), what=lambda: f"the expiry of {self.counts()}")
        return backlog

    def work_until(self, condition):
        """Lets the worker handle jobs until condition(intake, work) holds for the queues' counts."""
        def describe():
            return f"jobs are stranded: {self.counts()}; the worker says {self.worker.stderr[-9:]}"

        def next_step():
            return self.job_in_hand(0.2) or condition(*self.counts())
        while (event := wait_until(next_step, STRANDED_AFTER, describe)) is not True:
            self.handle(event)

    def work_off(self, backlog):
        backlog.rules = self.rules_in_force()
        if is_dead_letter_queue_full(self.scenario):
            self.work_until(_only_dead_letters_can_move)
            self.fill_dead_letter_queues(False)
        self.work_until(lambda intake, work: intake.total + work.total == 0)
        backlog.was_restored = self.log().count("event=work.restoring") > self.n_restores
        for queue in *DEAD_QUEUES, FAILED:
            for method, properties, _ in harness.get_all(self.v.channel, queue):
                if properties.message_id in self.fates:  # a policy for all queues also dead-letters reports and events
                    view = jobs.view_of(method.exchange, method.routing_key, vars(properties), properties.headers)
                    self.fates[properties.message_id].copies.append((jobs.End(queue, method.routing_key), view))
        return backlog

    # ---- the story

    def sort_backlog(self):
        """The daemon learns that one job is long. It must then make a pass, unless a rule or an obstacle prevents that. Jobs
        from a named exchange also need the way back, which a work queue lacks if it has copied the intake's exchange."""
        def work():
            return self.statuses()[0]["work"]

        self.teach({"shop/short": 10, "shop/long": 600_000})
        has_priorities = self.scenario.queue == "classic" or harness.rabbitmq_major() >= 4
        can_move = self.scenario.exchange == "default" or self.has_way_back()
        if self.rules_in_force() or work()["obstacle"] or not has_priorities or not can_move:
            self.let_pass(2)
            equal(work()["passes"], 0, "the passes")
        elif self.counts()[1].ready > jobs.JOBS_IN_BACKLOG - jobs.LONG_JOB:  # an earlier rule may have ended jobs
            wait_until(lambda: work()["sorted"] and not work()["sorting"] or "has a TTL" in work()["unsorted"], what=work)
            self.await_backlog()

    def strike(self):
        meanwhile = self.scenario.meanwhile
        if meanwhile == "stop":
            self.stop_daemon()
        elif meanwhile == "kill":
            self.kill_daemon()
            self.start_sidecar()
        elif meanwhile == "pass" and self.daemon:
            self.sort_backlog()
        elif meanwhile == "rollback":
            self.is_packaged = False
            self.replace_worker()

    def recover(self):
        """On RabbitMQ 3.10, each job that reaches the delivery limit raises its consumer's prefetch by one. So both runs go on
        with a new consumer."""
        if not self.daemon:
            self.start_sidecar()
        if self.scenario.meanwhile == "rollback" or self.scenario.has_rule("delivery-limit"):
            self.is_packaged = not self.is_plain
            self.replace_worker()

    def begin(self):
        """A new work queue must be fit for use, unless a policy applies to it and not to the intake."""
        self.declare()
        if not self.is_plain:
            self.write_configuration()
        self.start_sidecar()
        self.replace_worker()
        obstacle = self.await_verdict()
        assert not obstacle or self.policy_of(WORK) not in ({}, self.policy_of(INTAKE)), (
            f"the daemon steps aside from the start: {self.statuses()[0]['work']}")
        return obstacle

    def first_backlog(self, with_change=True):
        obstacle = self.begin()
        backlog = self.build_backlog("a")
        assert not self.daemon or obstacle or self.statuses()[0]["work"]["published"], "the daemon has forwarded no job"
        backlog.obstacle = obstacle
        if with_change and self.scenario.time != "before":
            self.set_policies(is_changed=True)
            backlog.obstacle = self.await_verdict()
        self.strike()
        return self.work_off(backlog)

    def second_backlog(self):
        self.recover()
        obstacle = self.await_verdict()
        backlog = self.build_backlog("b")
        self.is_overloaded = any(fate.is_refused for fate in backlog.fates.values())
        backlog.obstacle = obstacle
        return self.work_off(backlog)
