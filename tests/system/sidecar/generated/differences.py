"""Compares a backlog's fates with the sidecar and on plain RabbitMQ. The module is pure.

Any difference fails unless a row of DIFFERENCES explains it. No row explains the loss of a job: `_losses` looks for those first.
"""
import dataclasses
import typing

from .jobs import INTAKE, Backlog, Fate
from .rules import SHORT_TTL_MS
from .scenarios import LENGTH_RULES, Scenario

# The package's second consumer holds a job, and the daemon and each quorum queue can exceed a length limit by one.
SPARE_PLACES = 4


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
    def has_short_ttl(self):
        return self.plain.rules.get("message-ttl", SHORT_TTL_MS + 1) <= SHORT_TTL_MS

    @property
    def dead_ends(self):
        """Where plain RabbitMQ sends dead letters, from this backlog on."""
        return {end for backlog in filter(None, (self.plain, self.later)) for fate in backlog.fates.values() for end in fate.ends
                if end.queue.startswith("kept.dead")}

    def ends_as_dead(self, fate):
        return not fate.n_acks and set(fate.ends) <= self.dead_ends


class OtherFate(typing.NamedTuple):
    """A job runs or ends otherwise than on plain RabbitMQ."""
    name: str
    plain: Fate
    sidecar: Fate


class OtherValue(typing.NamedTuple):
    """A field of a job has another value. `place` is "handler", or the queue in which the job has ended."""
    name: str
    place: str
    field: str
    plain: object
    sidecar: object


# ---- fates

def _ends_like_its_peers(c, fate):
    """Whether a job that plain RabbitMQ has not run ends as those that it has run, or as its dead letters."""
    peers = [peer for peer in c.plain.fates.values() if peer.conduct == fate.conduct and peer.n_runs]
    if fate.n_runs == 0 or not peers:
        return fate.n_acks == 1 or c.ends_as_dead(fate)
    return any(peer.summary() == fate.summary() or _explains(c, OtherFate("", peer, fate), but=_SHEDDING) for peer in peers)


def _ttl(c, d):
    """A job in the package's prefetch does not expire. One that is published again gets the TTL that the intake has by then."""
    had_short_ttl = c.has_short_ttl or (c.is_first and c.scenario.has_rule("short-ttl"))
    if d.plain.n_runs == 0:
        return had_short_ttl and _ends_like_its_peers(c, d.sidecar)
    is_published_again = c.has_met("stop", "kill") or c.sidecar.was_restored or d.plain.conduct == "poison"
    return c.has_short_ttl and is_published_again and c.ends_as_dead(d.sidecar)


def _length_limits(c, d):
    """Other jobs find room, and others meet a full queue when they are requeued. `_counts` checks how many run."""
    if not c.scenario.has_rule(*LENGTH_RULES) or not (c.is_first or "max-length" in c.plain.rules):
        return False
    is_pushed_out = d.plain.conduct in ("requeue", "crash", "poison") and c.scenario.has_rule("drop-head")
    return (is_pushed_out and c.ends_as_dead(d.sidecar)) or _ends_like_its_peers(c, d.sidecar)


def _changed_policies(c, d):
    """The daemon has stepped aside. A job that it had forwarded fares as without the change, or the work queue's policy
    dead-letters it."""
    if c.unchanged is None or c.sidecar.obstacle != "work_queue_drops" or not d.name:
        return False
    if d.plain.conduct in ("reject", "poison") and d.sidecar.n_runs and d.sidecar.ends and not d.sidecar.n_acks:
        return d.plain.conduct == "poison" or d.sidecar.n_runs == 1
    before = c.unchanged.fates[d.name]
    return before.summary() == d.sidecar.summary() or _explains(
        dataclasses.replace(c, plain=c.unchanged, unchanged=None), OtherFate(d.name, before, d.sidecar))


def _delivery_limit(c, d):
    return d.plain.conduct == "poison" and d.sidecar.n_runs > d.plain.n_runs and (
        (d.sidecar.n_acks, set(d.sidecar.ends)) == (d.plain.n_acks, set(d.plain.ends)))


def _failures(c, d):
    """A kill repeats a job in flight, and a worker's crash can lose its last ack. The end of a daemon or a worker costs the jobs
    that it holds a delivery."""
    is_repeated = (c.has_met("kill") or d.sidecar.precedes_crash) and d.plain.n_runs < d.sidecar.n_runs <= 2 * d.plain.n_runs
    has_lost_deliveries = (d.plain.conduct == "poison" and d.plain.n_runs - 2 <= d.sidecar.n_runs < d.plain.n_runs
                           and (c.has_met("stop", "kill", "rollback") or c.scenario.handler == "crash"))
    if d.sidecar.precedes_crash and d.sidecar.n_acks and c.scenario.has_rule("drop-head"):  # the repeat can meet a full queue
        return set(d.sidecar.ends) <= c.dead_ends | set(d.plain.ends) and d.sidecar.n_runs <= 2
    return (is_repeated or has_lost_deliveries) and (
        (bool(d.sidecar.n_acks), set(d.sidecar.ends)) == (bool(d.plain.n_acks), set(d.plain.ends)))


def _late_dead_letter(c, d):
    """A quorum queue may send a dead letter twice. One that comes a moment later may find room in a queue that was full."""
    if d.sidecar.summary()[:3] != d.plain.summary()[:3]:
        return False
    if c.scenario.queue == "quorum" and set(d.sidecar.ends) == set(d.plain.ends):
        return True
    return is_dead_letter_queue_full(c.scenario) and not d.plain.ends and not d.plain.n_acks


def is_dead_letter_queue_full(scenario):
    """The strategy at-least-once shows only while the target refuses dead letters."""
    return scenario.meanwhile == "full-dead-letters" or scenario.has_rule("at-least-once")


# ---- values

_DEATH_HEADERS = ("header x-death", "header x-first-death-", "header x-last-death-")


def _dead_letters_values(c, d):
    return d.place.startswith("kept.dead") and (d.field.startswith(_DEATH_HEADERS) or d.field == "priority")


def _later_round(c, d):
    """A job that the daemon forwards again after a limit of the work queue has that death in its headers."""
    may_meet_limit = c.sidecar.fates[d.name].conduct == "poison" or c.scenario.has_rule("drop-head")
    return may_meet_limit and d.field.startswith(_DEATH_HEADERS)


def _message_properties(c, d):
    if d.field == "delivery_mode":
        return c.scenario.queue == "quorum" and d.sidecar == 2
    if d.field == "priority":  # the intake's default stands for none
        return d.plain in (None, 0) and d.sidecar == (4 if c.scenario.queue == "quorum" else 0)
    return d.field.startswith("header x-harbinger-")


def _delivery_counts(c, d):
    return d.field in ("header x-delivery-count", "header x-acquired-count")


def _restored_jobs(c, d):
    if not c.sidecar.was_restored:
        return False
    if d.field == "routing_key":
        return c.scenario.library == "celery"
    return d.field == "exchange" or (d.field == "priority" and d.plain in (None, 0))


def _restored_tasks_key(c, d):
    """A restored Celery task has its queue's name as its routing key, also as a dead letter. With plain RabbitMQ's key in its
    place, the task must fare as there, or as another row allows."""
    if not (c.sidecar.was_restored and c.scenario.library == "celery"):
        return False
    plains = {end.queue: end for end in (*c.dead_ends, *d.plain.ends)}
    fate = dataclasses.replace(d.sidecar, copies=[(plains.get(end.queue, end) if end.routing_key == INTAKE else end, view)
                                                  for end, view in d.sidecar.copies])
    return fate.ends != d.sidecar.ends and (fate.summary() == d.plain.summary() or _explains(c, d._replace(sidecar=fate)))


class Row(typing.NamedTuple):
    """Predicates that say which differences a row of the manual explains."""
    fate: typing.Callable[[Comparison, OtherFate], bool] | None = None
    value: typing.Callable[[Comparison, OtherValue], bool] | None = None


# The rows of docs/what-changes.md, "Differences". An empty one does not show in these scenarios.
DIFFERENCES = {
    "TTL": Row(fate=_ttl),
    "length limits": Row(fate=_length_limits),
    "purge and if-empty": Row(),
    "unused queue": Row(),
    "priorities": Row(),
    "RabbitMQ's own view": Row(),
    "changed policies": Row(fate=_changed_policies),
    "copies on quorum queues": Row(),
    "failures": Row(fate=_failures),
    "work queue": Row(),
    "queue length": Row(),
    "order": Row(),
    "expired jobs": Row(),
    "alarms": Row(),
    "dead letters": Row(fate=_late_dead_letter, value=_dead_letters_values),
    "delivery limit": Row(fate=_delivery_limit, value=_later_round),
    "delivery counts": Row(value=_delivery_counts),
    "rollbacks": Row(),
    "restored jobs": Row(fate=_restored_tasks_key, value=_restored_jobs),
    "alternate exchanges": Row(),
    "batches": Row(),
    "merged priorities": Row(),
    "message properties": Row(value=_message_properties),
}
_SHEDDING = (_ttl, _length_limits)


# ---- the comparison

def _explains(c, difference, but=()):
    predicates = (row.fate if isinstance(difference, OtherFate) else row.value for row in DIFFERENCES.values())
    return any(predicate(c, difference) for predicate in predicates if predicate and predicate not in but)


def _is_nowhere(fate):
    return not (fate.is_refused or fate.n_acks or fate.ends)


def _was_ended(fate):
    """Whether the handler has given the job up. Any other job that is not acked was shed by a limit or a TTL."""
    return fate.n_runs > 0 and fate.conduct in ("reject", "poison")


def _losses(c):
    """A job may vanish only as jobs vanish on plain RabbitMQ, for lack of a dead-letter exchange or of room behind it."""
    controls = filter(None, (c.plain, c.later, c.sidecar.obstacle and c.unchanged))
    vanished = [fate for control in controls for fate in control.fates.values() if _is_nowhere(fate)]
    sheds = any(not _was_ended(fate) for fate in vanished)
    return [name for name, fate in c.sidecar.fates.items() if _is_nowhere(fate) and not (vanished if _was_ended(fate) else sheds)]


def _n_run(backlog):
    return sum(fate.n_runs > 0 for fate in backlog.fates.values())


def _counts(c):
    """Under a length limit no fewer jobs run than on plain RabbitMQ, and the limit holds for both queues and the daemon."""
    if c.has_short_ttl or not c.scenario.has_rule(*LENGTH_RULES):
        return []
    of_plain, n_run = _n_run(c.plain), _n_run(c.sidecar)
    controls = [of_plain, *([_n_run(c.unchanged)] if c.unchanged else [])]
    if min(controls) <= n_run <= 3 * max(controls) + SPARE_PLACES:
        return []
    return [f"{n_run} jobs run, and {of_plain} on plain RabbitMQ"]


def _other_values(name, plain, sidecar):
    views = [("handler", plain.views[0], view) for view in sidecar.views] if plain.views else []
    views += [(end.queue, expected, view) for end, view in sidecar.copies for same, expected in plain.copies if same == end]
    return {repr(difference := OtherValue(name, place, field, expected.get(field), view.get(field))): difference
            for place, expected, view in views for field in sorted({*expected, *view})
            if expected.get(field) != view.get(field)}.values()


def findings(c):
    """One sentence for each difference that the table does not explain."""
    lost = _losses(c)
    found = [f"job {name} ({c.sidecar.fates[name].conduct}) is lost; on plain RabbitMQ it {c.plain.fates[name]}" for name in lost]
    found += _counts(c)
    for name, plain in c.plain.fates.items():
        sidecar = c.sidecar.fates[name]
        if name not in lost and plain.summary() != sidecar.summary() and not _explains(c, OtherFate(name, plain, sidecar)):
            found.append(f"job {name} ({plain.conduct}) {sidecar}; on plain RabbitMQ it {plain}")
        found += [f"job {name} has {d.field} = {d.sidecar!r} in {d.place}, and {d.plain!r} on plain RabbitMQ"
                  for d in _other_values(name, plain, sidecar) if not _explains(c, d)]
    return found
