"""Turns a scenario's rules into the arguments and policies of its queue. The module is pure."""
from .scenarios import LENGTH_RULES, PLACES

SHORT_TTL_MS, LONG_TTL_MS = 1500, 3_600_000
DEAD_EXCHANGES = ("dead.1", "dead.2", "dead.3")
DEAD_KEYS = ("key.1", "key.2", "key.3")
DEFAULT_DELIVERY_LIMIT = 20  # from RabbitMQ 4 on

# A rule's key, and its values: as the first rule, after a change, and as the second rule. Some changes tighten and some loosen.
_VALUES = {
    "exchange": ("dead-letter-exchange", *DEAD_EXCHANGES),
    "key": ("dead-letter-routing-key", *DEAD_KEYS),
    "at-least-once": ("dead-letter-strategy", "at-least-once", "at-most-once", "at-least-once"),
    "short-ttl": ("message-ttl", SHORT_TTL_MS, LONG_TTL_MS, SHORT_TTL_MS - 100),
    "long-ttl": ("message-ttl", LONG_TTL_MS, SHORT_TTL_MS, LONG_TTL_MS // 2),
    "drop-head": ("max-length", 5, 3, 4),
    "reject-publish": ("max-length", 3, 5, 4),
    "reject-publish-dlx": ("max-length", 5, 3, 4),
    "wide-limit": ("max-length", 1000, 500, 2000),  # no backlog reaches it
    "delivery-limit": ("delivery-limit", 11, 15, 10),
}
_LIMITS = {**{rule: rule for rule in LENGTH_RULES}, "wide-limit": "reject-publish"}  # with their overflow
_FIRST, _CHANGED, _SECOND = 1, 2, 3
_VALUE_AT = {"before": (_FIRST, _FIRST), "added": (None, _FIRST), "changed": (_FIRST, _CHANGED), "removed": (_FIRST, None)}


def _add(places, rule, place, which):
    if rule not in _VALUES or which is None:
        return
    places[place][_VALUES[rule][0]] = _VALUES[rule][which]
    if rule in _LIMITS or rule == "at-least-once":  # an operator policy of RabbitMQ 3.10 cannot have the overflow
        places["argument" if place == "operator-policy" else place]["overflow"] = _LIMITS.get(rule, "reject-publish")


def _add_exchange(places, rule, place, other_rule):
    """A dead-letter exchange stands beside a rule from the start, so that jobs can be followed to their end.

    A limit that is the only rule has none, and a limit beside the rule `exchange` uses that one.
    """
    if rule in ("key", "at-least-once") or (rule not in ("none", "exchange") and other_rule not in ("none", "exchange")):
        places["all-policy" if place == "operator-policy" else place].setdefault("dead-letter-exchange", DEAD_EXCHANGES[0])


def settings(scenario, is_changed):
    """{place: definition} before or after the scenario's change. The arguments are the same both times."""
    s = scenario
    places = {place: {} for place in PLACES}
    _add(places, s.second_rule, s.second_place, _SECOND)
    if s.place == "operator-policy" and s.rule in _LIMITS:
        places["argument"]["overflow"] = _LIMITS[s.rule]
    _add(places, s.rule, s.place, _VALUE_AT[s.time][is_changed])
    _add_exchange(places, s.rule, s.place, s.second_rule)
    if s.second_rule in ("key", "at-least-once") or s.rule == "none":
        _add_exchange(places, s.second_rule, s.second_place, s.rule)
    return places


def delivery_limits(scenario):
    """The limits that a work queue can have by rights: the one that the intake has at first, or a lower one from a policy that
    matches both queues."""
    def least(places, *names):
        return min((places[name]["delivery-limit"] for name in names if "delivery-limit" in places[name]),
                   default=DEFAULT_DELIVERY_LIMIT)

    before, after = settings(scenario, False), settings(scenario, True)
    first = least(before, "argument", "own-policy" if before["own-policy"] else "all-policy", "operator-policy")
    return {min(first, least(places, "all-policy", "operator-policy")) for places in (before, after)}


def bars_short_queue(definition):
    return "max-length" in definition or definition.get("message-ttl", LONG_TTL_MS) <= SHORT_TTL_MS


def limit_overtaking(scenario, version):
    """Whether a requeued job could use up its deliveries, so that jobs overtake only in a short backlog."""
    return version < (4, 3) and {"delivery-limit", "dead-letter-exchange"} <= set(settings(scenario, False)["argument"])


def allow_short_queue(scenario, is_changed):
    """Whether no rule has barred it so far. A rule that is gone can live on in the work queue's arguments, or as a caution."""
    definitions = [one for when in {False, is_changed} for one in settings(scenario, when).values()]
    return not (scenario.has_rule("expiration") and is_changed) and not any(map(bars_short_queue, definitions))


def arguments(scenario):
    own = {f"x-{key}": value for key, value in settings(scenario, False)["argument"].items()}
    has_max_priority = scenario.queue == "classic" and scenario.priorities == "priorities"
    return {"x-queue-type": scenario.queue, **own, **({"x-max-priority": 3} if has_max_priority else {})}


def policies(scenario, is_changed):
    return {place: definition for place, definition in settings(scenario, is_changed).items() if place != "argument"}
