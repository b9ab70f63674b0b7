"""Plays an application on plain RabbitMQ or with the sidecar.

Each action returns only when its effect has arrived, so a test needs no wait of its own between two actions. The daemon's
status shows a subscription or an ack before RabbitMQ has read it, so the rig asks RabbitMQ too.

Several threads may each play an Application of their own.

If a test must wait for something else before it can go on, add that wait to the rig. `like_plain_rabbitmq` plays a test without a
daemon and then with the sidecar, on a classic and on a quorum intake, and the results must be equal:

    @like_plain_rabbitmq
    def a_rejected_job_reaches_the_policys_exchange(app):
        app.declare_intake()
        app.v.channel.queue_bind(app.v.declare("dead"), "amq.fanout")
        app.v.policy(INTAKE, {"dead-letter-exchange": "amq.fanout"})
        app.start_daemon()
        worker = app.start_worker()  # returns when RabbitMQ has the daemon's prefetch, and reports can arrive
        app.publish(["a", "b"])      # returns when RabbitMQ has the daemon's acks
        worker.reject(2)
        return [letter.body for letter in app.dead_letters(2, worker)]

Use `enqueue` instead of `publish` for jobs that the daemon must not forward at once, and `subscribe` instead of `start_worker` to
act before the daemon has counted the worker.
"""
import concurrent.futures
import contextlib
import copy
import functools
import json
import pathlib
import signal
import subprocess
import sys
import typing
import urllib.parse

import pika

sys.path += [str(pathlib.Path(__file__).resolve().parents[2] / folder)
             for folder in ("lib", "system/integration", "workers/contract")]
import drivers  # noqa: E402
import harness  # noqa: E402
import packaged  # noqa: E402
import scripted  # noqa: E402
from harness import equal, wait_until  # noqa: E402
from later_rabbit import LaterRabbit  # noqa: E402
from proxy import Proxy  # noqa: E402
from puppet import Puppet  # noqa: E402
from vhost import INTAKE, PARKED, QUORUM, RELEASED_PERMISSIONS, WORK, Vhost, erlang  # noqa: E402

__all__ = ["CLASSIC", "INTAKE", "KINDS", "PARKED", "QUORUM", "RELEASED_PERMISSIONS", "WORK", "Application", "DeadLetter",
           "LaterRabbit", "Proxy", "Puppet", "Vhost", "Worker", "drivers", "equal", "erlang", "evaluate", "forwarded_kinds",
           "harness", "like_plain_rabbitmq", "packaged", "side_by_side", "wait_until"]

CLASSIC: dict = {}
KINDS = (CLASSIC, QUORUM)

# The worker packages consume the intake with this priority, so that RabbitMQ prefers the daemon.
FALLBACK = {"x-priority": -1}

# The daemon leaves these obstacles by itself once workers have subscribed.
PASSING_OBSTACLES = ("connection", "uncounted", "no_workers")


def forwarded_kinds(kinds=KINDS):
    """Those that the sidecar forwards for workers with a package. It leaves a quorum queue of RabbitMQ 3 alone."""
    forwarded = [kind for kind in kinds if kind != QUORUM or harness.rabbitmq_major() >= 4]
    if not forwarded:
        raise harness.Skip("quorum queues have priorities from RabbitMQ 4.0 on")
    return forwarded


@functools.cache
def _erl_call():
    return ["/usr/bin/erl_call", "-R", "-address", f"127.0.0.1:{harness.fact('dist')}", "-timeout", "120", "-e"]


def evaluate(expression):
    """Does what harness.evaluate does at a third of its cost, for polling. Debian's erl_call can talk to every RabbitMQ."""
    done = subprocess.run(_erl_call(), input=f"{expression}\n", env={"HOME": f"{harness.NODE_DIR}/home"}, capture_output=True,
                          text=True, check=False)
    assert done.stdout.startswith("{ok, "), f"the node's answer to {expression}: {done.stdout}{done.stderr}"
    return done.stdout.strip().removeprefix("{ok, ").removesuffix("}")


class Job(typing.NamedTuple):
    queue: str
    method: pika.spec.Basic.Deliver
    properties: pika.BasicProperties
    body: bytes

    @property
    def tag(self):
        return self.method.delivery_tag


class DeadLetter(typing.NamedTuple):
    """The last three fields describe the latest death."""
    body: str
    routing_key: str
    queue: str
    reason: str
    n_deaths: int


class Consumers(typing.NamedTuple):
    """The consumers that RabbitMQ has in an application's vhost."""
    daemons_prefetches: list[int]  # of the daemons' consumers of the intake
    n_of_daemons: int              # on any queue
    n_intake_workers: int
    n_work_workers: int


class Worker(scripted.Worker):
    """Has a connection of its own. Each job also names the queue that it came from. `done` lists the finished jobs."""

    def __init__(self, uri, prefetch):
        super().__init__(harness.connect(uri).channel(), [], prefetch,
                         read=lambda queue, _channel, *delivery: Job(queue, *delivery))
        self.done = []

    def finish(self, job):
        self.done.append(job)
        return super().finish(job)

    def bodies(self):
        """The bodies of the jobs that have come and were not taken, oldest first."""
        return [job.body for job in self.poll()]

    def reject(self, count):
        """Rejects so many jobs. As the packages do, it also rejects the dead jobs that return, which do not count."""
        while count > 0:
            job = self.take()
            count -= not job.method.exchange.startswith("harbinger.back.")
            self.channel.basic_reject(job.tag, requeue=False)
        self.channel.basic_qos(prefetch_count=self.prefetch)  # RabbitMQ answers when it has read the rejections


class Application(contextlib.ExitStack):
    """A vhost with its producer, workers and daemons. Use `with`. It declares nothing by itself.

    On plain RabbitMQ no daemon starts, and whatever waits for one returns at once. `kind` holds the arguments that give the
    intake its type. `daemons` lists the running replicas, and each of them must stop cleanly in the end.
    """

    def __init__(self, is_plain=False, intake=INTAKE, kind=CLASSIC):
        super().__init__()
        self.is_plain, self.intake, self.kind = is_plain, intake, kind
        self.daemons = []
        self.busy_worker = None
        self.v = self.enter_context(Vhost())

    @property
    def daemon(self):
        """The replica that has run longest, or None."""
        return self.daemons[0] if self.daemons else None

    @property
    def work(self):
        return f"harbinger.work.{self.intake}"

    def with_queue(self, intake):
        """The same vhost and daemons, with questions and waits that are about another queue. Do not use `with` on it."""
        other = copy.copy(self)
        other.intake = intake
        return other

    def declare_intake(self, arguments=None, **flags):
        return self.v.declare(self.intake, {**self.kind, **(arguments or {})}, **flags)

    # ---- what RabbitMQ and the daemons say

    def consumers(self):
        """The packages' tags begin with "harbinger." too, but only the daemon's go on with a number.

        A quorum queue also lists whoever holds a job from basic.get, without a prefetch.
        """
        rows = json.loads(evaluate(f"""lists:flatten(io_lib:format("~w", [[
            [case element(4, proplists:get_value(queue_name, C)) of
                 {erlang(self.intake)} -> 0; {erlang(self.work)} -> 1; _ -> 2 end,
             case re:run(proplists:get_value(consumer_tag, C), "^harbinger[.][0-9]+$") of nomatch -> 0; _ -> 1 end,
             case proplists:get_value(prefetch_count, C) of undefined -> 0; N -> N end]
            || C <- rabbit_amqqueue:consumers_all({erlang(self.v.name)})]])).""").strip('"'))
        workers = [queue for queue, is_daemon, _ in rows if not is_daemon]
        return Consumers([prefetch for queue, is_daemon, prefetch in rows if is_daemon and queue == 0],
                         len(rows) - len(workers), workers.count(0), workers.count(1))

    def statuses(self):
        """Each replica's status of the intake."""
        path = f"/status?queue={urllib.parse.quote(self.intake, safe='')}"
        return [json.loads(daemon.http(path)[1]) for daemon in self.daemons]

    def _await(self, condition, what):
        """Waits until condition(statuses, consumers) is true, and returns its value."""
        def describe():
            parts = [{part: status.get(part) for part in ("intake", "work", "reports")} for status in self.statuses()]
            return f"{what}; RabbitMQ has {self.consumers()}, and the daemons say {parts}"
        return wait_until(lambda: condition(self.statuses(), self.consumers()), what=describe)

    @staticmethod
    def _has_prefetch(statuses, consumers):
        """A daemon whose jobs wait for room in the work queue subscribes only to the rest of its prefetch."""
        wanted = (status["intake"]["prefetch"] - status["intake"]["waiting"] * status["work"]["full"] for status in statuses)
        return sum(consumers.daemons_prefetches) >= sum(wanted)

    # ---- daemons

    def start_daemon(self, settings=None, user="guest", is_managed=False, config=None, until="event=ready"):
        """Starts a further replica, and returns it when it has logged `until`. With `is_managed` it sees policies.

        `config` is the path of a file, whose URI and queues then apply. `settings` override everything else, and None
        removes one.
        """
        if self.is_plain:
            return None
        own = {"amqp.uri": None if config else self.v.uri(user)}
        if is_managed:
            own["management.uri"] = f"http://127.0.0.1:{harness.management_port()}/"
        daemon = self.enter_context(harness.Daemon({**own, **(settings or {})}, wait=False, config=config,
                                                   queue=None if config else self.intake, declare=False))
        self.daemons.append(daemon)
        self.push(functools.partial(self._stop_unless_failed, daemon))
        daemon.wait_log(until)
        return daemon

    def _stop_unless_failed(self, daemon, failure, *_):
        if failure is None and daemon in self.daemons:
            self.daemons.remove(daemon)
            equal(daemon.stop(), 0, "the daemon's exit code")

    @contextlib.contextmanager
    def running_daemon(self, *arguments, **options):
        """Takes the arguments of start_daemon, and stops that daemon at the end of the block."""
        daemon = self.start_daemon(*arguments, **options)
        yield daemon
        if daemon in self.daemons:
            self.stop_daemon(daemon)

    @contextlib.contextmanager
    def forwarding_daemon(self, *arguments, **options):
        """Does what running_daemon does, for a test that looks into the work queue. See occupy."""
        with self.running_daemon(*arguments, **options) as daemon:
            self.occupy()
            yield daemon

    def stop_daemon(self, daemon=None):
        """Stops one replica cleanly, or else all. Returns when RabbitMQ no longer has their consumers."""
        self._end_daemons(daemon, lambda one: equal(one.stop(), 0, "the daemon's exit code"))

    def kill_daemon(self, daemon=None):
        """Does what stop_daemon does, with SIGKILL."""
        self._end_daemons(daemon, lambda one: one.kill())

    def _end_daemons(self, daemon, end):
        def are_gone(statuses, consumers):
            if not statuses:
                return consumers.n_of_daemons == 0
            return len(consumers.daemons_prefetches) <= sum(status["intake"]["consumers"] for status in statuses)

        for one in [daemon] if daemon else list(self.daemons):
            self.daemons.remove(one)
            end(one)
        if not self.is_plain:
            self._await(are_gone, "the end of the daemon's consumers")

    @contextlib.contextmanager
    def frozen_daemon(self):
        """The daemon notices what happens in the block only afterwards, and all at once."""
        if not self.daemon:
            yield
            return
        stat = pathlib.Path(f"/proc/{self.daemon.process.pid}/stat")
        self.daemon.signal(signal.SIGSTOP)
        wait_until(lambda: stat.read_text(encoding="ascii").rpartition(")")[2].split()[0] == "T", what="a stopped process")
        yield
        self.daemon.signal(signal.SIGCONT)

    def reload_daemon(self):
        count = self.daemon.log().count("event=reloaded")
        self.daemon.signal(signal.SIGHUP)
        wait_until(lambda: self.daemon.log().count("event=reloaded") == count + 1, what=self.daemon.log)

    # ---- what the daemons notice

    def await_decision(self):
        """Call it once workers have subscribed.

        Returns "" when the daemons forward, RabbitMQ has their prefetch, and reports can arrive. Returns the obstacle if they
        have stepped aside instead, and RabbitMQ no longer has their consumers of the intake.
        """
        if not self.daemons:
            return ""
        return self._await(self._decision, "a decision about the workers")[0]

    def _decision(self, statuses, consumers):
        """The common obstacle in a tuple, or None. A verdict on a worker between its two subscriptions does not count."""
        obstacle, *others = {status["work"]["obstacle"] for status in statuses}
        has_too_few = consumers.n_intake_workers > consumers.n_work_workers
        if others or obstacle in PASSING_OBSTACLES:
            return None
        if obstacle:
            is_settled = not consumers.daemons_prefetches and (has_too_few or obstacle != "intake_workers")
        else:
            is_settled = (not has_too_few and all(self._forwards(status, consumers) for status in statuses)
                          and self._has_prefetch(statuses, consumers))
        return (obstacle,) if is_settled else None

    @staticmethod
    def _forwards(status, consumers):
        """A daemon does not subscribe while the work queue is nearly full."""
        intake, work = status["intake"], status["work"]
        has_counted = work.get("consumers", 0) > 0 and work["intake_workers"] == consumers.n_intake_workers
        if not has_counted or work["restoring"] or not status["reports"]["consuming"]:
            return False
        if intake["limit"] == 0:
            return work["waiting"] > 0
        return intake["prefetch"] > 0

    def await_obstacle(self, obstacle):
        """Waits until each daemon has this obstacle."""
        if self.daemons:
            self._await(lambda statuses, _: all(status["work"]["obstacle"] == obstacle for status in statuses), obstacle)

    def await_count(self):
        """Waits until each daemon has counted the jobs and consumers of both queues."""
        if self.daemons:
            self._await(lambda statuses, _: all(status["work"]["obstacle"] != "uncounted" and "waiting" in status["work"]
                                                for status in statuses), "a count of both queues")

    def await_subscriptions(self):
        """Waits until each daemon consumes the intake and RabbitMQ has its prefetch. It needs no worker."""
        if self.daemons:
            self._await(lambda statuses, consumers: all(status["intake"]["state"] == "consuming" for status in statuses)
                        and self._has_prefetch(statuses, consumers), "the daemons' subscriptions")

    def await_replicas(self):
        """Waits until each daemon has heard all others."""
        if self.daemons:
            self._await(lambda statuses, _: all(status["replicas"]["peers"] == len(statuses) - 1 for status in statuses),
                        "replicas that know each other")

    def await_policy(self, text):
        """Waits until each daemon has seen a policy of the intake with `text` in its definition."""
        for daemon in self.daemons:
            wait_until(lambda: any("event=check.policy" in line and f'queue="{self.intake}"' in line and text in line
                                   for line in daemon.log().splitlines()), what=daemon.log)

    def await_way_back(self, detour=None):
        """Waits until the way back leads only to the intake, or only to a detour with this text in its queues' arguments."""
        back, fork = f"harbinger.back.{self.intake}", f"harbinger.back.amq.amq.fork.{self.intake}"

        def targets():
            said = evaluate(f"""lists:flatten(io_lib:format("~1000p", [[{{Name, amqqueue:get_arguments(Q)}}
                || From <- [{erlang(back)}, {erlang(f"harbinger.back.amq.{self.intake}")}, {erlang(fork)}],
                   B <- rabbit_binding:list_for_source(rabbit_misc:r({erlang(self.v.name)}, exchange, From)),
                   {{resource, _, _, Name}} = To <- [element(4, B)], {{ok, Q}} <- [rabbit_amqqueue:lookup(To)]]])).""")
            return said.replace("\\", "")

        def is_ready():
            now = targets()
            has_intake, has_detour = f'{{<<"{self.intake}">>,[' in now, '{<<"harbinger.back.' in now
            return has_intake and not has_detour if detour is None else has_detour and detour in now and not has_intake
        wait_until(lambda: not self.daemons or is_ready(), what=lambda: f"the way back, which leads to {targets()}")

    def let_pass(self, seconds):
        """Waits until each daemon's own clock has advanced so far. Use it to show that something does not happen."""
        for daemon, since in [(daemon, daemon.status()["uptime_s"]) for daemon in self.daemons]:
            wait_until(lambda: daemon.status()["uptime_s"] > since + seconds, what=daemon.status)

    # ---- workers

    def subscribe(self, *queues, is_fallback=True, auto_ack=False):
        """Returns a new worker when RabbitMQ has its consumers, whatever the daemons make of it.

        By default it consumes the queues that a worker with a package does. With `is_fallback`, it gets a job from the intake
        only if no daemon has room for that. It takes one job at a time from each queue, or all with `auto_ack`.
        """
        worker = self.enter_context(Worker(self.v.uri(), prefetch=0 if auto_ack else 1))
        for queue in queues or ([self.intake] if self.is_plain else [self.work, self.intake]):
            self.consume(worker, queue, is_fallback, auto_ack)
        return worker

    def consume(self, worker, queue, is_fallback=True, auto_ack=False):
        """Gives a worker a further consumer."""
        worker.consume(queue, auto_ack=auto_ack, arguments=FALLBACK if is_fallback and queue == self.intake else None)

    def start_worker(self, *queues, obstacle="", **options):
        """Does what subscribe does, and returns when the daemons forward, or have stepped aside with `obstacle`."""
        worker = self.subscribe(*queues, **options)
        equal(self.await_decision(), obstacle if self.daemons else "", "the obstacle")
        return worker

    def occupy(self):
        """Gives the empty work queue a worker that is busy with a job of its own, unless it has one already.

        The daemons then forward, and every job stays ready. Unlike an IdleWorker, it also serves a quorum queue.
        """
        if self.busy_worker is None:
            self.enqueue(["busy"], key=self.work)
            self.busy_worker = self.subscribe(self.work)
            self.busy_worker.until(lambda: self.busy_worker.in_hand, "the busy worker's job")

    def release(self):
        """Ends the worker of occupy, which leaves no job behind and takes no other."""
        worker, self.busy_worker = self.busy_worker, None
        worker.channel.basic_cancel(worker.channel.consumer_tags[0])
        worker.finish(worker.take())
        self.stop_worker(worker)

    def stop_worker(self, worker):
        """Returns when RabbitMQ no longer has its consumers. Its unacked jobs go back to their queues."""
        before, n_own = self.consumers(), len(worker.channel.consumer_tags)
        worker.close()
        most = before.n_intake_workers + before.n_work_workers - n_own
        wait_until(lambda: (now := self.consumers()).n_intake_workers + now.n_work_workers <= most, what=self.consumers)

    # ---- jobs

    def enqueue(self, bodies, exchange="", key=None, **properties):
        """Publishes jobs, by default to the intake. Returns when RabbitMQ has confirmed them, wherever they go from there."""
        for body in bodies:
            self.v.channel.basic_publish(exchange, self.intake if key is None else key, body, pika.BasicProperties(**properties))

    def publish(self, bodies, exchange="", key=None, **properties):
        """Does what enqueue does, and returns when the daemons have forwarded the jobs.

        A daemon's prefetch on a quorum queue begins at 1, and a worker of the intake would get the jobs that exceed it. So
        beside such a worker, each job is forwarded before the next is published.
        """
        has_rival = self.daemons and self.consumers().n_intake_workers > 0
        for batch in [[body] for body in bodies] if has_rival else [bodies]:
            self.enqueue(batch, exchange, key, **properties)
            self.await_forwarded()

    def await_forwarded(self):
        """Waits until RabbitMQ has the daemons' acks for everything in the intake, and their prefetch for the next jobs."""
        if self.daemons:
            wait_until(lambda: self.v.unsettled(self.intake) == 0,
                       what=lambda: f"the daemon's acks for {self.v.unsettled(self.intake)} jobs")
            self._await(self._has_prefetch, "the daemons' prefetch")

    def teach(self, durations):
        """Reports each key's duration in ms so often that the daemons trust it."""
        reports = [{"key": key, "duration_ms": ms, "queue": self.intake} for key, ms in durations.items()] * 20
        self.v.channel.basic_publish(harness.REPORTS_EXCHANGE, "", json.dumps(reports))

    def dead_letters(self, count, worker, queue="dead"):
        """Takes the dead letters from `queue` once it has so many, and sorts them. No job may be left for `worker`."""
        worker.until(lambda: self.v.depth(queue) >= count, lambda: f"{count} dead letters, not {self.v.depth(queue)}")
        equal((self.v.depth(self.intake), worker.poll()), (0, []), "what is left")
        letters = []
        for method, properties, body in harness.get_all(self.v.channel, queue):
            death = properties.headers["x-death"][0]
            letters.append(DeadLetter(body.decode(), method.routing_key, death["queue"], death["reason"], death["count"]))
        return sorted(letters)


def like_plain_rabbitmq(test=None, *, kinds=KINDS):
    """Makes a test of a function that takes an Application. It must return with the sidecar what it returns without.

    Use it as a decorator, with or without `kinds`. It plays the function twice for each kind of intake.
    """
    if test is None:
        return functools.partial(like_plain_rabbitmq, kinds=kinds)

    @functools.wraps(test)
    def compare():
        for kind in forwarded_kinds(kinds):
            with Application(is_plain=True, kind=kind) as app:
                expected = test(app)
            with Application(is_plain=False, kind=kind) as app:
                equal(test(app), expected, f"the result with {kind}")
    return compare


def side_by_side(scenarios):
    """Plays scenarios that mostly wait, each in a thread. A scenario is a tuple of a function and its arguments."""
    with concurrent.futures.ThreadPoolExecutor(len(scenarios)) as pool:
        for (function, *arguments), future in [(scenario, pool.submit(*scenario)) for scenario in scenarios]:
            try:
                future.result()
            except AssertionError as error:
                raise AssertionError(f"{function.__name__}{tuple(arguments)}: {error}") from error
