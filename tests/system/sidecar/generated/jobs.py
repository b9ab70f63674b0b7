"""The jobs of a scenario, and what is observed of each. The module is pure."""
import dataclasses
import itertools
import typing

from .rules import LONG_TTL_MS

INTAKE = "jobs"
JOBS_IN_BACKLOG = 24
LONG_JOB = 2  # a pass is to put it behind the others
MOST_ATTEMPTS = 45  # of a job that always fails; two rounds at RabbitMQ's default delivery limit have 42

PROPERTIES = ("content_type", "delivery_mode", "priority", "correlation_id", "reply_to", "expiration", "message_id", "type",
              "user_id", "app_id")


class Job(typing.NamedTuple):
    name: str
    conduct: str  # a value of the row `handler`, or "poison"
    properties: dict


class End(typing.NamedTuple):
    """A queue in which a job has ended, and its routing key there."""
    queue: str
    routing_key: str


@dataclasses.dataclass
class Fate:
    """What became of a job. A view holds a message's address, properties and headers under flat names."""
    conduct: str
    is_refused: bool = False
    views: list[dict] = dataclasses.field(default_factory=list)  # the handler's, one for each run
    n_acks: int = 0
    precedes_crash: bool = False  # the worker was killed in its next job
    copies: list[tuple[End, dict]] = dataclasses.field(default_factory=list)

    @property
    def n_runs(self):
        return len(self.views)

    @property
    def ends(self):
        return sorted(end for end, _ in self.copies)

    def summary(self):
        return self.is_refused, self.n_runs, self.n_acks, self.ends

    def __str__(self):
        ends = ", ".join(f"{end.queue} with the key {end.routing_key}" for end in self.ends) or "no queue"
        return f"{'is refused, ' * self.is_refused}runs {self.n_runs}, is acked {self.n_acks} times, and ends in {ends}"


@dataclasses.dataclass
class Backlog:
    """What a run has observed of one backlog. `rules` are the intake's when the jobs are worked off."""
    fates: dict[str, Fate]
    rules: dict = dataclasses.field(default_factory=dict)
    obstacle: str = ""
    was_restored: bool = False  # in a rollback, or because a crashed worker took long to start


def _properties(scenario, name, number, conduct):
    own = {"content_type": "application/json", "delivery_mode": 1 if number % 5 == 0 else 2, "correlation_id": name,
           "reply_to": "answers", "message_id": name, "type": conduct, "user_id": "guest", "app_id": "shop",
           "headers": {"customer": f"c{number}"}}
    if scenario.meanwhile == "pass":  # an expiration would prevent it
        own["headers"]["size"] = "long" if number == LONG_JOB else "short"
    elif number % 2:
        own["expiration"] = str(2 * LONG_TTL_MS)
    if scenario.priorities == "priorities" and number % 7:
        own["priority"] = (0, 1, 3, 9)[number % 7 % 4]
    return own


def gate(scenario, name):
    """A job that only keeps the worker busy or the queue full, and is not compared."""
    return Job(name, "ack", _properties(scenario, name, 0, "ack"))


def backlog(scenario, prefix):
    """The handler's row applies to every third or fourth job. Others are acked or rejected, or use up the delivery limit.

    A crash costs the start of a worker, so only the jobs at both ends of the backlog cause one.
    """
    conducts = [scenario.handler, "reject", "ack", *["poison"] * scenario.has_rule("delivery-limit")]
    last_turn = JOBS_IN_BACKLOG - len(conducts)
    jobs = []
    for number, conduct in zip(range(JOBS_IN_BACKLOG), itertools.cycle(conducts)):
        conduct = "ack" if conduct == "crash" and number not in (0, last_turn) else conduct
        name = f"{prefix}{number:02}"
        jobs.append(Job(name, conduct, _properties(scenario, name, number, conduct)))
    return jobs


def action(conduct, attempt):
    """What the handler does at a job's first, second or later attempt."""
    if conduct == "poison":
        return "requeue" if attempt < MOST_ATTEMPTS else "ack"
    return "ack" if conduct in ("requeue", "crash") and attempt > 1 else conduct


def view_of(exchange, routing_key, properties, headers):
    return {"exchange": exchange, "routing_key": routing_key, **{name: properties.get(name) for name in PROPERTIES},
            **{f"header {name}": value for name, value in (headers or {}).items()}}
