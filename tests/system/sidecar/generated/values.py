"""Which other properties and headers each row of the manual's "Differences" explains. The module is pure.

Each predicate takes a Comparison and an OtherValue. The values that it allows are those of docs/protocol.md.
"""
from .comparison import MOST_LOST_DELIVERIES
from .jobs import DELAY, INTAKE
from .scenarios import LENGTH_RULES

_DEATHS = "header x-death"
_SUMMARIES = ("header x-first-death-", "header x-last-death-")
_DETOUR = (f"harbinger.back.{INTAKE}", f"harbinger.back.amq.{INTAKE}")
_INTAKES_EXCHANGES = (f"harbinger.back.{INTAKE}", f"harbinger.copies.{INTAKE}")
_LEVELS = 3
_QUORUM_DEFAULT_PRIORITY, _QUORUM_HIGH_PRIORITY = 4, 5


def _deaths(view):
    return view.get(_DEATHS) or []


def _is_about_deaths(d):
    return d.field.startswith((_DEATHS, *_SUMMARIES))


def _has_sound_history(c, d):
    """Each death lies in one of Harbinger's queues or where plain RabbitMQ has one, and has the job's routing key or the queue's.
    A header about the first or the last death describes one of them, or one in the work queue that has been merged."""
    deaths, plains = _deaths(d.view), _deaths(d.plain_view)
    if d.field.startswith(_SUMMARIES):
        part = d.field.rpartition("-")[2]
        exchanges = (*(f"harbinger.to.{queue}" for queue in c.work_queues), *_INTAKES_EXCHANGES)
        merged = {"queue": c.work_queues, "exchange": exchanges, "reason": ["maxlen"] * c.scenario.has_rule("drop-head")}
        return d.sidecar in (*merged[part], *(death[part] for death in deaths))
    keys = [[key] for key in (*c.dead_keys, *[INTAKE] * c.sidecar.was_restored)] + [death["routing-keys"] for death in plains]
    queues = (INTAKE, *c.work_queues, *_DETOUR, *(death["queue"] for death in plains))
    return all(death["queue"] in queues and death["routing-keys"] in keys for death in deaths)


def _has_true_reason(c, d):
    """A job that has not run may be shed by another of the scenario's rules than on plain RabbitMQ."""
    s = c.scenario
    reasons = {death["reason"] for death in _deaths(d.plain_view)}
    if s.has_rule(*LENGTH_RULES, "short-ttl", "expiration") or c.has_short_ttl:
        reasons |= {"maxlen"} if s.has_rule(*LENGTH_RULES) else set()
        reasons |= {"expired"} if c.has_short_ttl or c.sidecar.fates[d.name].is_overdue else set()
        reasons |= {"reject": {"rejected"}, "poison": {"delivery_limit"}}.get(c.sidecar.fates[d.name].conduct, set())
    return any(death["queue"] in (INTAKE, *c.work_queues) and death["reason"] in reasons for death in _deaths(d.view))


def _has_work_priority(c, d):
    """The header x-harbinger-priority names it. A job without that header has its level's."""
    if named := d.view.get("header x-harbinger-priority"):
        return str(d.sidecar) == named.partition("/")[2]
    return d.sidecar in (None, *range(_LEVELS), *[_QUORUM_HIGH_PRIORITY] * (c.scenario.queue == "quorum"))


def _rounds(view, queue):
    return sum(death["count"] for death in _deaths(view) if death["queue"] == queue)


def _has_retry_counts(c, d):
    """A job has been round the loop as often as on plain RabbitMQ, unless a rule has shed it in one run. Each round counts
    once for the intake too, which needs the package, and no detour."""
    n_rounds = _rounds(d.view, DELAY)
    may_be_shed = c.scenario.has_rule(*LENGTH_RULES, "short-ttl") or c.has_short_ttl
    is_as_on_plain = any(n_rounds == _rounds(view, DELAY) for view in c.plain.fates[d.name].views)
    may_miscount = c.has_met("rollback") or (c.has_met_change and c.scenario.has_rule(*LENGTH_RULES, "wide-limit"))
    return (is_as_on_plain or (may_be_shed and n_rounds > 0)) and (may_miscount or _rounds(d.view, INTAKE) == n_rounds)


def _is_as_retried(c, d):
    """A job without a priority can keep its level's, if the intake ranks the two alike. Only a package restores a dead letter's
    priority."""
    if d.field == "priority" and c.has_met("rollback") and d.view.get("header x-harbinger-priority"):
        return _has_work_priority(c, d)
    if d.field == "priority":
        has_no_ranks = (c.scenario.queue, c.scenario.priorities) == ("classic", "no-priorities")
        return d.plain in (None, 0) and d.sidecar in range(_LEVELS if has_no_ranks else 1)
    return _is_about_deaths(d) and _has_sound_history(c, d) and _has_retry_counts(c, d)


def dead_letters(c, d):
    if d.place == "handler":
        return c.sidecar.fates[d.name].conduct == "retry" and _is_as_retried(c, d)
    if not d.place.startswith("kept.dead"):
        return False
    if d.field == "priority":
        return _has_work_priority(c, d)
    return _is_about_deaths(d) and _has_sound_history(c, d) and _has_true_reason(c, d)


def delivery_limit(c, d):
    """A job that the daemon forwards again after a limit of the work queue has that death in its headers, and no other."""
    reasons = ["delivery_limit"] * (c.sidecar.fates[d.name].conduct == "poison") + ["maxlen"] * c.scenario.has_rule("drop-head")
    deaths = _deaths(d.view)
    return (_is_about_deaths(d) and not d.place.startswith("kept.dead") and _has_sound_history(c, d) and bool(deaths)
            and all(death["reason"] in reasons for death in deaths))


def delivery_counts(c, d):
    """A count may start again, but never exceeds the job's deliveries. On RabbitMQ 4.3 these include a retry loop's earlier
    rounds, which only the count on plain RabbitMQ shows."""
    return (c.scenario.queue == "quorum" and d.field in ("header x-delivery-count", "header x-acquired-count")
            and (d.sidecar or 0) <= max(c.sidecar.fates[d.name].n_runs, d.plain or 0) + MOST_LOST_DELIVERIES)


def restored_jobs(c, d):
    if not c.sidecar.was_restored:
        return False
    if d.field == "routing_key":
        return c.scenario.library == "celery" and d.sidecar == INTAKE
    if d.field == "exchange":
        return d.place == "handler" and d.sidecar in ("", f"harbinger.copies.{INTAKE}")
    return d.field == "priority" and d.plain in (None, 0) and _has_work_priority(c, d)


def message_properties(c, d):
    if d.field == "delivery_mode":
        return c.scenario.queue == "quorum" and d.sidecar == 2
    if d.field == "priority":  # the intake's default stands for none
        return d.plain in (None, 0) and d.sidecar == (_QUORUM_DEFAULT_PRIORITY if c.scenario.queue == "quorum" else 0)
    return d.field.startswith("header x-harbinger-")


PREDICATES = dead_letters, delivery_limit, delivery_counts, restored_jobs, message_properties


def is_explained(c, d):
    return any(row(c, d) for row in PREDICATES)
