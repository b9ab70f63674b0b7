"""The scenarios about the queue's rules. A scenario has one value from each row. The module is pure.

The rows vary the queue, two rules, where each rule stands, when the first rule's policy comes, the library, what the handler
does, what happens meanwhile, and the mode. For each job, the comparison covers how often it ran, where it ended and with which
routing key, and the properties that the handler saw.

The whole set has about 120 scenarios. It covers every pair of values, each rule in each place at each time, and the ways in which
dead letters meet a length limit. It leaves out hidden policies, replicas and retry loops, which the simulation has.
"""
import typing

from .covering import Table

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
    meanwhile=("nothing", "stop", "kill", "rollback", "full-dead-letters", "pass"),
    mode=("shadow", "predictive"))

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
    if values.get("meanwhile") == "pass" and values.get("mode") == "shadow":
        return "shadow mode makes no pass"
    return ""


TABLE = Table(Scenario, ROWS, objection)
parse, cover, _group = TABLE.parse, TABLE.cover, TABLE.group

# What a rule does depends on where it stands and on when it comes. A queue's own policy hides the one for all queues from that
# queue, but not from its work queue.
WHOLE = (*TABLE.pairs(), _group("rule", "place", "time"),
         _group("place", "second_rule", "second_place", place=["own-policy"], second_place=["all-policy"]),
         # The way of a dead letter depends on whether the queue has a length limit, and since when. A full dead-letter queue
         # would hide a lost one.
         _group("rule", "place", "second_rule", rule=DEAD_LETTER_RULES, place=["argument"], second_rule=LENGTH_RULES),
         _group("queue", "rule", "place", "time", "second_rule", "second_place", "meanwhile", rule=LENGTH_RULES,
                place=["all-policy"], time=["added"], second_rule=["exchange"], second_place=["all-policy"],
                meanwhile=["nothing"]),
         # Most rules prevent a pass, so each library gets one under a rule that does not.
         _group("meanwhile", "library", "exchange", "rule", "second_rule", meanwhile=["pass"], rule=["exchange"],
                second_rule=["none"]))
# The sample has every value, and each rule both from the start and added later, and a pass that takes place.
SAMPLE = (_group("rule", "time", time=["before", "added"]), *TABLE.singles(),
          _group("meanwhile", "rule", "second_rule", meanwhile=["pass"], rule=["exchange"], second_rule=["none"]))
