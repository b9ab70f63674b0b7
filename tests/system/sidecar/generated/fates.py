"""Which other fates each row of the manual's "Differences" explains. The module is pure.

Each predicate takes a Comparison and an OtherFate. It checks the row's cause, and bounds the effect.
"""
import dataclasses

from .comparison import HELD_JOBS, MOST_LOST_DELIVERIES, OtherFate
from .jobs import INTAKE
from .scenarios import LENGTH_RULES


def _ends_alike(d):
    return (d.sidecar.n_acks, set(d.sidecar.ends)) == (d.plain.n_acks, set(d.plain.ends))


def _ends_like_its_peers(c, fate):
    """Whether a job that plain RabbitMQ has not run ends as those that it has run, or as its dead letters."""
    peers = [peer for peer in c.plain.fates.values() if peer.conduct == fate.conduct and peer.n_runs]
    if fate.n_runs == 0 or not peers:
        return (fate.n_acks == 1 and c.is_within_bounds(fate)) or c.ends_as_dead(fate)
    return any(is_explained(c, OtherFate("", peer, fate), but=(ttl, length_limits)) for peer in peers)


def ttl(c, d):
    """A job in the package's prefetch does not expire, and an expired one can go round a retry loop. `differences` counts the
    overdue jobs that run. A job that is published again gets the TTL that the intake has by then."""
    if d.plain.is_overdue or d.sidecar.is_overdue:
        return _ends_like_its_peers(c, d.sidecar) or c.ends_as_dead(d.sidecar)
    if not (c.has_short_ttl and c.ends_as_dead(d.sidecar)):
        return False
    n_expired = c.count(lambda plain, sidecar: plain.n_runs and not sidecar.n_runs)
    was_in_flight = c.has_met("stop", "kill") and n_expired <= c.sidecar.n_unforwarded
    was_moved_into_new_ttl = c.has_met_change and 0 < n_expired <= c.sidecar.n_moved_on
    return (was_in_flight or c.sidecar.was_restored or was_moved_into_new_ttl
            or (d.plain.conduct in ("poison", "retry") and d.sidecar.n_runs > 0))


def length_limits(c, d):
    """Other jobs find room, and others meet a full queue when they are requeued. `differences` counts how many run."""
    if not c.scenario.has_rule(*LENGTH_RULES) or not (c.is_first or "max-length" in c.plain.rules):
        return False
    is_pushed_out = d.plain.conduct in ("requeue", "crash", "poison") and c.scenario.has_rule("drop-head")
    return (is_pushed_out and c.ends_as_dead(d.sidecar)) or _ends_like_its_peers(c, d.sidecar)


def changed_policies(c, d):
    """The daemon has stepped aside. A job that it had forwarded fares as without the change, or the work queue's policy
    dead-letters it."""
    if c.unchanged is None or c.sidecar.obstacle not in ("work_queue_drops", "drop_head", "unseen_policies") or not d.name:
        return False
    if d.plain.conduct in ("reject", "poison") and d.sidecar.n_runs and d.sidecar.ends and not d.sidecar.n_acks:
        return c.is_within_bounds(d.sidecar)
    return is_explained(dataclasses.replace(c, plain=c.unchanged, unchanged=None), d._replace(plain=c.unchanged.fates[d.name]))


def delivery_limit(c, d):
    return (d.plain.conduct == "poison" and d.plain.n_runs < d.sidecar.n_runs <= c.most_deliveries(d.plain.n_runs)
            and _ends_alike(d) and c.is_within_bounds(d.sidecar))


def _is_repeated(plain, sidecar):
    """Extra deliveries of a job that always fails are not counted here, unless it also ends twice."""
    return len(sidecar.ends) > len(plain.ends) > 0 or (plain.conduct != "poison" and sidecar.n_runs > plain.n_runs > 0)


def _has_lost_deliveries(plain, sidecar):
    return plain.conduct == "poison" and 0 < sidecar.n_runs < plain.n_runs


def failures(c, d):
    """A kill repeats the jobs in flight, and a worker's crash can lose its last ack. The end of a daemon or a worker costs the
    jobs that it holds a delivery."""
    if d.sidecar.precedes_crash and d.sidecar.n_acks and c.scenario.has_rule("drop-head"):  # the repeat can meet a full queue
        return set(d.sidecar.ends) <= c.dead_ends | set(d.plain.ends) and d.sidecar.n_runs <= 2 and len(d.sidecar.ends) <= 2
    if (bool(d.sidecar.n_acks), set(d.sidecar.ends)) != (bool(d.plain.n_acks), set(d.plain.ends)):
        return False
    if _has_lost_deliveries(d.plain, d.sidecar):
        n_worker_ends = c.has_met("rollback", "workers-away") + 2 * (c.scenario.handler == "crash")
        n_held = c.has_met("stop", "kill") * c.sidecar.n_unforwarded + n_worker_ends * (1 + HELD_JOBS)
        return (d.plain.n_runs - d.sidecar.n_runs <= MOST_LOST_DELIVERIES and c.count(_has_lost_deliveries) <= n_held
                and c.is_within_bounds(d.sidecar))
    n_repeated = c.count(lambda plain, sidecar: _is_repeated(plain, sidecar) and not sidecar.precedes_crash)
    was_in_flight = c.has_met("kill") and n_repeated <= c.sidecar.n_unforwarded
    most_runs = 2 * d.plain.n_runs if was_in_flight else d.plain.n_runs + d.sidecar.precedes_crash
    return d.plain.n_runs < d.sidecar.n_runs <= most_runs and len(d.sidecar.ends) <= 2 * len(d.plain.ends)


def dead_letters(c, d):
    """The strategy at-least-once may send a dead letter twice. One that comes a moment later may find room in a queue that was
    full."""
    if d.sidecar.summary()[:3] != d.plain.summary()[:3] or not c.is_within_bounds(d.sidecar):
        return False
    if _ends_alike(d):
        return c.scenario.has_rule("at-least-once")
    return c.scenario.fills_dead_letter_queues and not d.plain.ends and all(
        end.queue.startswith("kept.dead") and end.routing_key in c.dead_keys for end in d.sidecar.ends)


def cycles(c, d):
    """A job that plain RabbitMQ drops as a cycle can finish its retry."""
    return c.is_dropped_as_cycle(d.plain) and d.sidecar.n_acks == 1 and not d.sidecar.is_overdue and c.is_within_bounds(d.sidecar)


def restored_jobs(c, d):
    """A restored Celery task has its queue's name as its routing key, also as a dead letter. With plain RabbitMQ's key in its
    place, the task must fare as there, or as another row allows."""
    if not (c.sidecar.was_restored and c.scenario.library == "celery"):
        return False
    plains = {end.queue: end for end in (*c.dead_ends, *d.plain.ends)}
    fate = dataclasses.replace(d.sidecar, copies=[(plains.get(end.queue, end) if end.routing_key == INTAKE else end, view)
                                                  for end, view in d.sidecar.copies])
    return fate.ends != d.sidecar.ends and is_explained(c, d._replace(sidecar=fate))


PREDICATES = ttl, length_limits, changed_policies, delivery_limit, failures, dead_letters, cycles, restored_jobs


def is_explained(c, d, but=()):
    return d.plain.summary() == d.sidecar.summary() or any(row(c, d) for row in PREDICATES if row not in but)
