"""Chooses the scenarios. A scenario has one value from each row. The module is pure."""
import itertools
import random
import typing

DEAD_LETTER_RULES = ("exchange", "key", "at-least-once")
LENGTH_RULES = ("drop-head", "reject-publish", "reject-publish-dlx")
RULES = ("none", *DEAD_LETTER_RULES, "short-ttl", "long-ttl", *LENGTH_RULES, "delivery-limit")
PLACES = ("argument", "own-policy", "all-policy", "operator-policy")


class Scenario(typing.NamedTuple):
    queue: str
    priorities: str
    exchange: str
    rule: str
    place: str
    time: str  # of the first rule's policy; the second rule is there before the first start
    second_rule: str
    second_place: str
    library: str
    handler: str
    meanwhile: str
    mode: str

    def __str__(self):
        return ",".join(self)

    def has_rule(self, *rules):
        return self.rule in rules or self.second_rule in rules


ROWS = dict(
    queue=("classic", "quorum"),
    priorities=("no-priorities", "priorities"),
    exchange=("default", "topic"),
    rule=RULES,
    place=PLACES,
    time=("before", "added", "changed", "removed"),
    second_rule=RULES,
    second_place=PLACES,
    library=("pika", "aio-pika", "amqplib", "java", "celery"),
    handler=("ack", "reject", "requeue", "republish", "crash"),
    meanwhile=("nothing", "stop", "kill", "rollback", "full-dead-letters"),
    mode=("shadow", "predictive"))


def _group(*rows, **narrowed):
    """The rows whose values are to be combined, each with those values."""
    return {row: narrowed.get(row, ROWS[row]) for row in rows}


PAIRS = tuple(_group(*pair) for pair in itertools.combinations(ROWS, 2))
# What a rule does depends on where it stands and on when it comes. A queue's own policy hides the one for all queues from that
# queue, but not from its work queue.
WHOLE = (*PAIRS, _group("rule", "place", "time"),
         _group("place", "second_rule", "second_place", place=["own-policy"], second_place=["all-policy"]),
         # The way of a dead letter depends on whether the queue has a length limit, and since when. A full dead-letter queue
         # would hide a lost one.
         _group("rule", "place", "second_rule", rule=DEAD_LETTER_RULES, place=["argument"], second_rule=LENGTH_RULES),
         _group("queue", "rule", "place", "time", "second_rule", "second_place", "meanwhile", rule=LENGTH_RULES,
                place=["all-policy"], time=["added"], second_rule=["exchange"], second_place=["all-policy"],
                meanwhile=["nothing"]))
# The sample has every value, and each rule both from the start and added later.
SAMPLE = (_group("rule", "time", time=["before", "added"]), *map(_group, ROWS))

_ONLY_FOR = {"at-least-once": "quorum", "delivery-limit": "quorum", "reject-publish-dlx": "classic"}


def objection(values):
    """Why RabbitMQ or the rows rule out these values, or "". `values` may lack rows."""
    for rule, place in (values.get("rule"), values.get("place")), (values.get("second_rule"), values.get("second_place")):
        if rule in _ONLY_FOR and values.get("queue", _ONLY_FOR[rule]) != _ONLY_FOR[rule]:
            return f"only a {_ONLY_FOR[rule]} queue has the rule {rule}"
        if rule in DEAD_LETTER_RULES and place == "operator-policy":
            return f"an operator policy cannot have the rule {rule}"
        if rule == "none" and place not in (None, "argument"):
            return "the rule none takes the place argument"
    if len({_ONLY_FOR.get(values.get(row)) for row in ("rule", "second_rule")} - {None}) > 1:
        return "no type of queue has both rules"
    if values.get("time", "before") != "before" and (values.get("place") == "argument" or values.get("rule") == "none"):
        return "only a policy can change"
    return ""


def parse(text):
    """The inverse of str(scenario). Raises ValueError with the reason."""
    words = text.split(",")
    if len(words) != len(ROWS):
        raise ValueError(f"a scenario has {len(ROWS)} values, not {len(words)}: {','.join(ROWS)}")
    for word, (row, values) in zip(words, ROWS.items()):
        if word not in values:
            raise ValueError(f"{word!r} is no value of the row {row}: {', '.join(values)}")
    if reason := objection(dict(zip(ROWS, words))):
        raise ValueError(reason)
    return Scenario(*words)


def combinations(groups):
    """Every possible combination of the values of each group of rows, as tuples of (row, value)."""
    return [combination for group in groups for values in itertools.product(*group.values())
            if not objection(dict(combination := tuple(zip(group, values))))]


def covered(values, groups):
    """The combinations that these values have."""
    return {tuple((row, values[row]) for row in group) for group in groups if all(row in values for row in group)}


def _complete(values, groups, open_ones, rng):
    """Fills the other rows, each with the value that covers the most open combinations."""
    for row in rng.sample(list(ROWS), len(ROWS)):
        if row not in values:
            own = [group for group in groups if row in group]
            choices = [{**values, row: value} for value in rng.sample(ROWS[row], len(ROWS[row]))]
            values = max((one for one in choices if not objection(one)), key=lambda one: len(covered(one, own) & open_ones))
    return values


def cover(groups, seed):
    """Scenarios that together have every combination of each group. The search is greedy, and takes the best of a few tries."""
    rng = random.Random(seed)
    wanted = combinations(groups)
    rng.shuffle(wanted)
    open_ones, scenarios = set(wanted), []
    for combination in sorted(wanted, key=len, reverse=True):
        if combination in open_ones:
            tries = [_complete(dict(combination), groups, open_ones, rng) for _ in range(5)]
            best = max(tries, key=lambda values: len(covered(values, groups) & open_ones))
            open_ones -= covered(best, groups)
            scenarios.append(Scenario(**best))
    return scenarios
