"""Plays a scenario, and asks the daemon for its figures before, during and after each event, and while the backlog drains.

The control plays in step with that run, so a busy machine slows both alike. It is plain RabbitMQ. But in shadow mode
`harbinger gain` forecasts what ordering would do, so there the control is a sidecar that orders. A forecast is for a daemon that
has learned the jobs already, so that control first rehearses the warm-up.
"""
import concurrent.futures
import contextlib
import functools
import time
import typing

from rig import Proxy, drivers, harness, wait_until

from ..workers import launch
from ..workers.site import Site
from . import jobs
from .ledger import Entry, Ledger
from .producer import Producer
from .record import Answer, Event, Record
from .scenarios import Scenario

SETTLE_S = 5  # between an event and the next questions
AWAY_S = 18  # longer than the daemon waits before it wakes an autoscaler
DOWN_S = 3  # of the daemon, and twice of RabbitMQ
DRAIN_S = 6  # between the questions while the backlog drains


class Run(Site):
    """`mode` is the daemon's first, or None for plain RabbitMQ. `driver` is as in tests/workers/contract/drivers.py."""

    def __init__(self, scenario: Scenario, driver: drivers.Driver, mode: str | None) -> None:
        super().__init__(scenario.worker, is_plain=mode is None)
        self.driver, self.ledger = driver, Ledger()
        self.producer = Producer(jobs.plan(scenario), self._send)
        self.workers: list[launch.Worker] = []
        self._mode = mode
        self._links: list[Proxy] = []

    def _send(self, job: jobs.Job) -> Entry:
        entry = self.ledger.note_sent(job)
        self.send_job(job.name, job.kind, job.queue, {"customer": job.customer} if job.customer else {},
                      expiration=f"{1000 * job.life_s:.0f}" if job.life_s else None)
        entry.sending_s = time.monotonic() - entry.sent_at
        return entry

    def begin(self) -> None:
        self.declare_queues()
        if self._mode:
            self._links = [self.enter_context(Proxy(port)) for port in (harness.amqp_port(), harness.management_port())]
            self.write_configuration(*(link.port for link in self._links))
            self.write_mode(self._mode)
            self.start_sidecar()
        self.add_worker()
        self.await_forwarding()

    def rehearse(self, plan: jobs.Plan) -> None:
        Producer(plan, self._send).produce()
        self.await_end()
        self.ledger.entries.clear()

    def add_worker(self) -> None:
        perform = functools.partial(self.ledger.perform, len(self.workers))
        self.workers.append(self.enter_context(launch.start(self.scenario, self.driver, self.is_plain, self.v.uri(), perform)))
        self.await_workers(sum(worker.process.poll() is None for worker in self.workers), self.workers[-1])

    def lose_rabbitmq(self) -> None:
        """Other scenarios share the node, so only this run's clients lose it. The worker exits, as most do."""
        self.producer.pause()
        for link in self._links:
            link("refuse on")
            link("close all rst")
        self.ledger.note_kill(len(self.workers) - 1)
        self.workers[-1].close()

    def regain_rabbitmq(self) -> None:
        for link in self._links:
            link("refuse off")
        self.producer.resume()
        self.add_worker()

    def is_drained(self) -> bool:
        now = time.monotonic()
        return all(entry.has_run or entry.expires_at < now for entry in list(self.ledger.entries.values()))

    def await_end(self) -> None:
        """A job that has outlived its deadline inside the worker still runs."""
        wait_until(lambda: self.is_drained() and self.n_in_queues() == 0, 120,
                   lambda: f"the last jobs, of which RabbitMQ has {self.n_in_queues()}")


class Story(contextlib.ExitStack):
    def __init__(self, scenario: Scenario, driver: drivers.Driver) -> None:
        super().__init__()
        first_mode, last_mode = scenario.modes
        self._scenario = scenario
        self._own = self.enter_context(Run(scenario, driver, first_mode))
        self._control = self.enter_context(Run(scenario, driver, "predictive" if last_mode == "shadow" else None))
        self._runs = self._own, self._control
        self._threads = self.enter_context(concurrent.futures.ThreadPoolExecutor(4))
        self._events: list[Event] = []
        self._answers: list[Answer] = []
        for run in self._runs:
            self.callback(run.producer.stop)

    def log(self) -> str:
        return "".join([*(daemon.log() for daemon in self._own.all_daemons),
                        *(f"worker: {line}\n" for worker in self._own.workers if worker.process.poll() is None
                          for line in worker.output()[-20:])])

    def _in_both(self, action: typing.Callable[[Run], object]) -> None:
        list(self._threads.map(action, self._runs))

    def _look(self, label: str, after_s: float) -> None:
        time.sleep(after_s)
        for source in "jobs", "metrics", "gain":
            asked_at = time.monotonic()
            text = self._own.daemon.http("/metrics")[1] if source == "metrics" else self._own.ask(source, "--json")
            self._answers.append(Answer(source, text, asked_at, time.monotonic(), label))

    # ---- the events

    def _leave(self) -> None:
        self._in_both(lambda run: run.workers[-1].retire())
        self._look("while the worker is away", AWAY_S / 2)
        time.sleep(AWAY_S / 2)
        self._in_both(Run.add_worker)

    def _replace_worker(self) -> None:
        self._in_both(Run.add_worker)
        self._in_both(lambda run: run.workers[-2].retire())

    def _restart(self) -> None:
        self._in_both(Run.stop_daemon)
        time.sleep(DOWN_S)
        self._in_both(Run.start_sidecar)

    def _outage(self) -> None:
        self._in_both(Run.lose_rabbitmq)
        self._look("while RabbitMQ is down", DOWN_S)
        time.sleep(DOWN_S)
        self._in_both(Run.regain_rabbitmq)

    def _change_mode(self) -> None:
        self._own.write_mode(self._scenario.modes[1])
        self._own.reload_daemon()

    def _strike(self, name: str) -> None:
        began_at = time.monotonic()
        {"leave": self._leave, "replaced": self._replace_worker, "restart": self._restart, "outage": self._outage,
         "turned-on": self._change_mode, "turned-off": self._change_mode}[name]()
        self._events.append(Event(name, began_at, time.monotonic()))
        self._look(f"after the event {name}", SETTLE_S)

    # ---- the story

    def play(self) -> Record:
        self._in_both(Run.begin)
        if self._scenario.mode == "shadow":
            self._control.rehearse(jobs.rehearsal(self._scenario))
        producers = [self._threads.submit(run.producer.produce) for run in self._runs]
        self._look("under load", jobs.warm_up_s(self._scenario) + jobs.CALM_S - 1)
        for name in self._scenario.events:
            self._strike(name)
        self._look("late in the load", jobs.CALM_S - 1)
        for producer in producers:
            producer.result()
        for number in range(1, 2 * jobs.BACKLOG_S // DRAIN_S):
            if not self._own.is_drained():
                self._look(f"in the drain ({number})", DRAIN_S if number > 1 else DRAIN_S / 2)
        self._in_both(Run.await_end)
        self._look("in the end", SETTLE_S)
        own, control = (list(run.ledger.entries.values()) for run in self._runs)
        return Record(self._scenario, own, control, self._events, self._answers)
