"""Compares a backlog's fates with the sidecar and on plain RabbitMQ. The module is pure.

Any difference fails unless a row of DIFFERENCES explains it. No row explains the loss of a job, a repeat without the mark, or too
many or too few jobs that run.
"""
from . import fates, values
from .comparison import HELD_JOBS, OtherFate, OtherValue
from .scenarios import LENGTH_RULES

# The package's second consumer holds a job, and the daemon and each quorum queue can exceed a length limit by one.
SPARE_PLACES = HELD_JOBS + 3

# The rows of docs/what-changes.md, "Differences", with the predicates that say what each explains.
DIFFERENCES = {
    "TTL": [fates.ttl],
    "length limits": [fates.length_limits],
    "changed policies": [fates.changed_policies],
    "failures": [fates.failures],
    "dead letters": [fates.dead_letters, fates.cycles, values.dead_letters],
    "delivery limit": [fates.delivery_limit, values.delivery_limit],
    "delivery counts": [values.delivery_counts],
    "restored jobs": [fates.restored_jobs, values.restored_jobs],
    "message properties": [values.message_properties],
}


def _is_nowhere(fate):
    return not (fate.is_refused or fate.n_acks or fate.ends)


def _was_ended(fate):
    """Whether the handler has given the job up. Any other job that is not acked was shed by a limit or a TTL."""
    return fate.n_runs > 0 and fate.conduct in ("reject", "retry", "poison")


def _losses(c):
    """A job may vanish only as jobs vanish on plain RabbitMQ, for lack of a dead-letter exchange or of room behind it. A job that
    is shed in a retry loop can also vanish as a cycle, which excuses only its like."""
    def excuses(other, fate):
        if other.conduct == "retry" and not _was_ended(other):
            return fate.conduct == "retry" and not _was_ended(fate)
        return _was_ended(fate) or not _was_ended(other)

    controls = filter(None, (c.plain, c.later, c.sidecar.obstacle and c.unchanged))
    vanished = [fate for control in controls for fate in control.fates.values() if _is_nowhere(fate)]
    return [name for name, fate in c.sidecar.fates.items()
            if _is_nowhere(fate) and not any(excuses(other, fate) for other in vanished)]


def _n_run(backlog):
    return sum(fate.n_runs > 0 and not fate.is_overdue for fate in backlog.fates.values())


def _counts(c):
    """Under a length limit no fewer jobs run than on plain RabbitMQ, and the limit holds for both queues and the daemon."""
    if c.has_short_ttl or not c.scenario.has_rule(*LENGTH_RULES):
        return []
    of_plain, n_run = _n_run(c.plain), _n_run(c.sidecar)
    controls = [of_plain, *([_n_run(c.unchanged)] if c.unchanged else [])]
    n_retried = c.count(lambda plain, sidecar: c.is_dropped_as_cycle(plain) and sidecar.n_runs and not plain.n_runs)
    if min(controls) <= n_run <= 3 * max(controls) + SPARE_PLACES + n_retried:
        return []
    return [f"{n_run} jobs run, and {of_plain} on plain RabbitMQ"]


def _overdue_runs(c):
    """Only a job that the worker has held can start after its TTL or expiration."""
    names = [name for name, fate in c.sidecar.fates.items() if fate.is_overdue and fate.n_runs and not c.plain.fates[name].n_runs]
    return [f"{len(names)} jobs run after they have expired: {', '.join(names)}"] * (len(names) > HELD_JOBS)


def _lacks_mark(c, fate):
    """Plain RabbitMQ marks each run but the first, unless the job has gone round a retry loop. After a kill of the daemon, the
    marked copy of a job can run before the other."""
    n_firsts = 1 + (fate.conduct == "retry")
    if c.has_met("kill") or fate.conduct == "retry":
        return fate.marks.count(False) > n_firsts + (c.has_met("kill") and fate.conduct == "retry")
    return not all(fate.marks[1:])


def _other_values(name, plain, sidecar):
    """Each of the handler's views is compared with that of the same run on plain RabbitMQ, or else of the last. A retry has
    no counterpart in an earlier run."""
    views = sidecar.views[:plain.n_runs] if plain.conduct == "retry" else sidecar.views
    pairs = [("handler", plain.views[min(run, plain.n_runs - 1)], view) for run, view in enumerate(views) if plain.views]
    pairs += [(end.queue, expected, view) for end, view in sidecar.copies for same, expected in plain.copies if same == end]
    return [OtherValue(name, place, field, expected, view) for place, expected, view in pairs
            for field in sorted({*expected, *view}) if expected.get(field) != view.get(field)]


def findings(c):
    """One sentence for each difference that the table does not explain."""
    lost = _losses(c)
    found = [f"job {name} ({c.sidecar.fates[name].conduct}) is lost; on plain RabbitMQ it {c.plain.fates[name]}" for name in lost]
    found += _counts(c) + _overdue_runs(c)
    for name, plain in c.plain.fates.items():
        sidecar = c.sidecar.fates[name]
        if name not in lost and not fates.is_explained(c, OtherFate(name, plain, sidecar)):
            found.append(f"job {name} ({plain.conduct}) {sidecar}; on plain RabbitMQ it {plain}")
        if _lacks_mark(c, sidecar) and not _lacks_mark(c, plain):
            found.append(f"job {name} ({plain.conduct}) is repeated without the mark redelivered: {sidecar.marks}")
        found += [f"job {name} has {d.field} = {d.sidecar!r} in {d.place}, and {d.plain!r} on plain RabbitMQ"
                  for d in _other_values(name, plain, sidecar) if not values.is_explained(c, d)]
    return list(dict.fromkeys(found))
