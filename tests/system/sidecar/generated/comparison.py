"""A backlog on plain RabbitMQ and with the sidecar, and the bounds that follow from its scenario. The module is pure.

No bound is read from the daemon or from its work queue, because a wrong daemon would then set its own.
"""
import dataclasses
import math
import typing

from . import rules
from .jobs import SHORT, WORK, Backlog, Fate
from .scenarios import SHORT_EVENTS, Scenario

HELD_JOBS = 1  # beside the running one, by the package's second consumer
MOST_LOST_DELIVERIES = 2  # of a job that a daemon or a worker holds at its end; a backlog has up to two such events


@dataclasses.dataclass
class Comparison:
    """`is_first` says that the backlog has met the scenario's change and its fault. `unchanged` is that backlog on plain
    RabbitMQ without the change, if it has been played. `later` is the next backlog there."""
    scenario: Scenario
    plain: Backlog
    sidecar: Backlog
    is_first: bool
    unchanged: Backlog | None = None
    later: Backlog | None = None

    def has_met(self, *faults):
        return self.is_first and self.scenario.meanwhile in faults

    @property
    def has_met_change(self):
        return self.is_first and self.scenario.time != "before"

    @property
    def work_queues(self):
        return WORK, *[SHORT] * self.scenario.has_short_worker

    @property
    def has_short_ttl(self):
        return self.plain.rules.get("message-ttl", rules.LONG_TTL_MS) <= rules.SHORT_TTL_MS

    def is_dropped_as_cycle(self, fate):
        """Takes a fate on plain RabbitMQ, which drops a retried job that has once expired in the intake."""
        could_expire = self.has_short_ttl or (self.has_met_change and self.scenario.rule == "short-ttl")
        return could_expire and fate.conduct == "retry" and not (fate.n_acks or fate.ends or fate.is_refused)

    @property
    def dead_ends(self):
        """Where plain RabbitMQ sends dead letters, from this backlog on."""
        return {end for backlog in filter(None, (self.plain, self.later)) for fate in backlog.fates.values() for end in fate.ends
                if end.queue.startswith("kept.dead")}

    @property
    def dead_keys(self):
        """The routing keys that a dead letter can have."""
        return self.scenario.address[1], *rules.DEAD_KEYS * self.scenario.has_rule("key")

    @property
    def workers_may_read_intake(self):
        """Whether the daemon has left the intake to the workers, if only for a moment."""
        has_met_event = self.is_first and self.scenario.meanwhile not in ("nothing", "full-dead-letters", *SHORT_EVENTS)
        return (has_met_event or bool(self.sidecar.obstacle) or self.scenario.handler == "crash"
                or self.scenario.has_rule("drop-head"))

    @property
    def most_dead_letters(self):
        """Of one job."""
        return 1 + self.scenario.has_rule("at-least-once")

    def most_deliveries(self, n_plain):
        """Of a job that always fails, and gets `n_plain` on plain RabbitMQ. It goes round the work queue until it has had as
        many. That is the same number if both queues have the same limit. A worker that takes the returning job from the intake
        cannot charge it for those rounds."""
        in_rounds = max(math.ceil(n_plain / (limit + 1)) * (limit + 1) for limit in rules.delivery_limits(self.scenario))
        return in_rounds + n_plain * self.workers_may_read_intake

    def most_runs(self, conduct):
        if conduct == "poison":
            fates = (fate for backlog in filter(None, (self.plain, self.unchanged)) for fate in backlog.fates.values())
            return self.most_deliveries(max(fate.n_runs for fate in fates) or max(rules.delivery_limits(self.scenario)) + 1)
        return 2 if conduct in ("requeue", "crash", "retry") else 1

    def is_within_bounds(self, fate):
        """Whether a job could run, be acked and be dead-lettered so often on plain RabbitMQ."""
        most_ends = 1 if fate.n_acks and fate.conduct == "republish" else 0 if fate.n_acks else self.most_dead_letters
        return fate.n_runs <= self.most_runs(fate.conduct) and fate.n_acks <= 1 and len(fate.ends) <= most_ends

    def ends_as_dead(self, fate):
        return not fate.n_acks and set(fate.ends) <= self.dead_ends and self.is_within_bounds(fate)

    def count(self, condition):
        """The jobs for which condition(plain, sidecar) holds."""
        return sum(bool(condition(fate, self.sidecar.fates[name])) for name, fate in self.plain.fates.items())


class OtherFate(typing.NamedTuple):
    """A job runs or ends otherwise than on plain RabbitMQ."""
    name: str
    plain: Fate
    sidecar: Fate


class OtherValue(typing.NamedTuple):
    """A field of a job has another value in two views. `place` is "handler", or the queue in which the job has ended."""
    name: str
    place: str
    field: str
    plain_view: dict
    view: dict

    @property
    def plain(self):
        return self.plain_view.get(self.field)

    @property
    def sidecar(self):
        return self.view.get(self.field)
