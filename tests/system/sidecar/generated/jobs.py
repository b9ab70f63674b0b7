"""The jobs of a scenario, and what is observed of each. The module is pure."""
import dataclasses
import itertools
import typing

from .rules import LONG_TTL_MS, SHORT_TTL_MS
from .scenarios import INTAKE, PASSES

WORK = f"harbinger.work.{INTAKE}"
SHORT = f"{WORK}.only-short"
DELAY = "kept.delay"  # the queue of the retry loop
JOBS_IN_BACKLOG = 24
LONG_JOB = 2  # a pass is to put it behind the others
FIRST_LARGE_JOB, LARGE_BYTES = 9, 12_000_000  # a mover has seen only small ones when it gets there
MOST_ATTEMPTS = 60  # of a job that always fails; Comparison.most_deliveries allows 53 at most

PROPERTIES = ("content_type", "delivery_mode", "priority", "correlation_id", "reply_to", "expiration", "message_id", "type",
              "user_id", "app_id")
_DEATH_FIELDS = ("queue", "reason", "count", "exchange", "routing-keys")


class Job(typing.NamedTuple):
    name: str
    conduct: str  # a value of the row `handler`, or "poison"
    properties: dict
    padding: int = 0  # bytes

    @property
    def expires_soon(self):
        return self.properties.get("expiration") == str(SHORT_TTL_MS)

    @property
    def suits_short_worker(self):
        """A retried job does so only in its first round."""
        return self.properties["headers"]["size"] == "short" and self.conduct != "retry"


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
    marks: list[bool] = dataclasses.field(default_factory=list)  # whether each run was marked as redelivered
    n_acks: int = 0
    is_overdue: bool = False  # its TTL or its expiration was over before the worker went on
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
    was_restored: bool = False  # in a rollback
    n_moved_on: int = 0  # from the short queue to the work queue
    n_unforwarded: int = 0  # the jobs that the intake and the daemon had when the fault struck


def _properties(scenario, name, number, conduct):
    own = {"content_type": "application/json", "delivery_mode": 1 if number % 5 == 0 else 2, "correlation_id": name,
           "reply_to": "answers", "message_id": name, "type": conduct, "user_id": "guest", "app_id": "shop",
           "headers": {"customer": f"c{number}", "loops": "yes" if conduct == "retry" else "no"}}
    if scenario.has_sizes:
        own["headers"]["size"] = "long" if number == LONG_JOB else "short"
    # Behind large jobs, one could expire on its way to the work queue, and so before the scenario's change.
    may_lag = scenario.meanwhile == "large-pass" and number >= FIRST_LARGE_JOB
    if number % 2 and scenario.has_rule("expiration") and conduct != "retry" and not may_lag:
        # Without a priority it stays behind the first job, which does not expire. RabbitMQ ends a job only at the head.
        return {**own, "expiration": str(SHORT_TTL_MS)}
    if number % 2 and scenario.meanwhile not in PASSES:
        own["expiration"] = str(2 * LONG_TTL_MS)
    if scenario.priorities == "priorities" and number % 7:
        own["priority"] = (0, 1, 3, 9)[number % 7 % 4]
    return own


def gate(scenario, name, size=None):
    """A job that only keeps a worker busy or the queue full, and is not compared."""
    properties = _properties(scenario, name, 0, "ack")
    if size:
        properties["headers"]["size"] = size
    return Job(name, "ack", properties)


def backlog(scenario, is_first):
    """The handler's row applies to every third or fourth job. Others are acked or rejected, or use up the delivery limit.

    A crash costs the start of a worker, so only the jobs at both ends of the backlog cause one. No job that always
    fails or is retried is large, because each delivery takes long, and the retry loop reads its own only now and then.
    """
    conducts = [scenario.handler, "reject", "ack", *["poison"] * scenario.has_rule("delivery-limit")]
    last_turn = JOBS_IN_BACKLOG - len(conducts)
    jobs = []
    for number, conduct in zip(range(JOBS_IN_BACKLOG), itertools.cycle(conducts)):
        conduct = "ack" if conduct == "crash" and number not in (0, last_turn) else conduct
        name = f"{'a' if is_first else 'b'}{number:02}"
        is_large = is_first and scenario.meanwhile == "large-pass" and number >= FIRST_LARGE_JOB
        padding = LARGE_BYTES * (is_large and conduct not in ("poison", "retry"))
        jobs.append(Job(name, conduct, _properties(scenario, name, number, conduct), padding))
    return jobs


def action(conduct, attempt):
    """What the handler does at a job's first, second or later attempt."""
    if conduct == "poison":
        return "requeue" if attempt < MOST_ATTEMPTS else "ack"
    if conduct in ("requeue", "crash", "retry") and attempt > 1:
        return "ack"
    return "reject" if conduct == "retry" else conduct


def view_of(exchange, routing_key, properties, headers):
    """It leaves out the time of each death."""
    headers = dict(headers or {})
    if "x-death" in headers:
        headers["x-death"] = [{field: death.get(field) for field in _DEATH_FIELDS} for death in headers["x-death"]]
    return {"exchange": exchange, "routing_key": routing_key, **{name: properties.get(name) for name in PROPERTIES},
            **{f"header {name}": value for name, value in headers.items()}}
