"""The scenarios about the queue's rules. A scenario has one value from each row. The module is pure.

The rows vary the queue, two rules, where each rule stands, when the first rule's policy comes, the library, what the handler
does, what happens meanwhile, and the mode. For each job, the comparison covers how often it ran, where it ended and with which
routing key, the properties that the handler saw, and whether a repeat was marked as redelivered.

The whole set has about 200 scenarios. It covers every pair of values, each rule in each place at each time, and the ways in which
dead letters meet a length limit. It leaves out replicas, which the simulation has.

About 15 further scenarios have the mode `short-worker`, which is predictive mode with a second worker that is a short one. They
cover no pairs, because most rules only keep the daemon from using the short queue.
"""
import dataclasses
import typing

from .covering import Table

INTAKE = "jobs"
DEAD_LETTER_RULES = ("exchange", "key", "at-least-once")
LENGTH_RULES = ("drop-head", "reject-publish", "reject-publish-dlx")
RULES = ("none", *DEAD_LETTER_RULES, "short-ttl", "long-ttl", "expiration", *LENGTH_RULES, "wide-limit", "delivery-limit")
PLACES = ("argument", "own-policy", "all-policy", "operator-policy")
QUICK_EVENTS = ("nothing", "stop", "kill", "rollback", "full-dead-letters", "pass")
OUTAGES = ("workers-away", "api-fails", "alarm-in-pass")  # each lasts a minute
PASSES = ("pass", "alarm-in-pass", "large-pass")
SHORT_WORKER = "short-worker"  # a mode
SHORT_EVENTS = ("purge", "leave")  # only with a short worker, which is the one that leaves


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

    @property
    def has_short_worker(self):
        return self.mode == SHORT_WORKER

    @property
    def has_sizes(self):
        """Whether a header tells the short jobs from the long ones."""
        return self.has_short_worker or self.meanwhile in PASSES

    @property
    def address(self):
        """The producer's exchange and routing key."""
        return ("amq.topic", "order.new") if self.exchange == "topic" else ("", INTAKE)

    @property
    def fills_dead_letter_queues(self):
        """The strategy at-least-once shows only while the target refuses dead letters."""
        return self.meanwhile == "full-dead-letters" or self.has_rule("at-least-once")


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
    handler=("ack", "reject", "requeue", "republish", "crash", "retry"),
    meanwhile=(*QUICK_EVENTS, *OUTAGES, "large-pass"),
    mode=("shadow", "predictive"))

_ONLY_FOR = {"at-least-once": "quorum", "delivery-limit": "quorum", "reject-publish-dlx": "classic"}
_PLACELESS = ("none", "expiration")  # the producer gives half of the jobs a short expiration


def objection(values):
    """Why RabbitMQ or the rows rule out these values, or "". `values` may lack rows."""
    for rule, place in (values.get("rule"), values.get("place")), (values.get("second_rule"), values.get("second_place")):
        if rule in _ONLY_FOR and values.get("queue", _ONLY_FOR[rule]) != _ONLY_FOR[rule]:
            return f"only a {_ONLY_FOR[rule]} queue has the rule {rule}"
        if rule in DEAD_LETTER_RULES and place == "operator-policy":
            return f"an operator policy cannot have the rule {rule}"
        if rule in _PLACELESS and place not in (None, "argument"):
            return f"the rule {rule} takes the place argument"
    if len({_ONLY_FOR.get(values.get(row)) for row in ("rule", "second_rule")} - {None}) > 1:
        return "no type of queue has both rules"
    if values.get("time", "before") != "before" and (values.get("place") == "argument" or values.get("rule") in _PLACELESS):
        return "only a policy can change"
    rules = values.get("rule"), values.get("second_rule")
    has_short_ttl = "short-ttl" in rules or (values.get("rule"), values.get("time")) == ("long-ttl", "changed")
    if values.get("handler") == "retry" and "at-least-once" in rules and has_short_ttl:
        return "a job that expires in a retry loop is a cycle, and with at-least-once plain RabbitMQ keeps it for ever"
    if values.get("meanwhile") in PASSES and values.get("mode") == "shadow":
        return "shadow mode makes no pass"
    if values.get("meanwhile") in PASSES and values.get("mode") == SHORT_WORKER:
        return "a pass needs a daemon that learns late, and a short worker one that has learned"
    if values.get("meanwhile") in SHORT_EVENTS and values.get("mode", SHORT_WORKER) != SHORT_WORKER:
        return f"the event {values['meanwhile']} needs the mode {SHORT_WORKER}"
    if values.get("meanwhile") == "large-pass" and values.get("library", "celery") != "celery":
        return "only Celery's puppet can take large jobs, because the others print each body"
    return ""


TABLE = Table(Scenario, ROWS, objection)
parse = Table(Scenario, {**ROWS, "meanwhile": (*ROWS["meanwhile"], *SHORT_EVENTS), "mode": (*ROWS["mode"], SHORT_WORKER)},
              objection).parse
_group = TABLE.group

# Dead jobs take the way back only if a policy names their exchange, and most other rules prevent a pass.
_ONLY_AN_EXCHANGE = dict(rule=["exchange"], place=["all-policy"], time=["before"], second_rule=["none"])


def _whole_backlog_meets(events):
    """Its jobs come from a named exchange, which shows if they are published again."""
    return _group("meanwhile", "queue", "exchange", "handler", *_ONLY_AN_EXCHANGE, meanwhile=events, queue=["classic"],
                  exchange=["topic"], handler=["requeue"], **_ONLY_AN_EXCHANGE)


# What a rule does depends on where it stands and on when it comes. A queue's own policy hides the one for all queues from that
# queue, but not from its work queue.
_WHOLE = (*TABLE.pairs(), _group("rule", "place", "time"),
          _group("place", "second_rule", "second_place", place=["own-policy"], second_place=["all-policy"]),
          # The way of a dead letter depends on whether the queue has a length limit, and since when. A full dead-letter queue
          # would hide a lost one.
          _group("rule", "place", "second_rule", rule=DEAD_LETTER_RULES, place=["argument"], second_rule=LENGTH_RULES),
          *(_group("queue", "rule", "place", "time", "second_rule", "second_place", "meanwhile", "handler",
                   rule=[*LENGTH_RULES, "wide-limit"], place=[place], time=["added"], second_rule=["exchange"],
                   second_place=[place], meanwhile=["nothing"], handler=["retry"]) for place in ("own-policy", "all-policy")),
          # A rule that sheds jobs can leave an event nothing to act on. So each event also meets a whole backlog, and one whose
          # jobs expire behind others.
          _whole_backlog_meets(ROWS["meanwhile"]),
          _group("meanwhile", "queue", "rule", "second_rule", queue=["classic"], rule=["expiration"], second_rule=["none"]),
          _group("meanwhile", "library", "exchange", "rule", "second_rule", meanwhile=["pass"], rule=["exchange"],
                 second_rule=["none"]))


def _short_objection(values):
    if (values.get("place"), values.get("second_place")) == ("own-policy", "all-policy"):
        return "the work queue would have a policy that the intake lacks, so the daemon may not forward at all"
    return objection(values)


def _short_table(**rows):
    """With these second rules, each scenario has a dead-letter exchange."""
    return Table(Scenario, {**ROWS, "second_rule": ("exchange", "long-ttl"), "second_place": ("argument", "all-policy"),
                            "mode": (SHORT_WORKER,), **rows}, _short_objection)


def _with_short_worker(seed):
    """Each event meets jobs in a short queue of each type. The rules that bar that queue come while it has jobs, and a limit is
    also there from the start."""
    usable = _short_table(rule=(*DEAD_LETTER_RULES, "long-ttl", "delivery-limit"),
                          meanwhile=("stop", "kill", "rollback", *SHORT_EVENTS))
    barring = _short_table(rule=("short-ttl", "expiration", "drop-head", "reject-publish"), time=("before", "added"),
                           meanwhile=("nothing",))
    return (usable.cover([usable.group("queue", "meanwhile"), usable.group("queue", "handler", handler=["retry"]),
                          *usable.singles()], seed)
            + barring.cover([barring.group("rule", "time", rule=["short-ttl", "drop-head"], time=["added"]),
                             barring.group("rule", "time", rule=["expiration", "reject-publish"], time=["before"])], seed))


def _slow_ones_first(scenarios):
    """The others then play while those wait."""
    return sorted(scenarios, key=lambda one: one.meanwhile not in OUTAGES)


def whole(seed):
    return _slow_ones_first(TABLE.cover(_WHOLE, seed)) + _with_short_worker(seed)


def sample(seed):
    """It has every value but the large bodies, each rule both from the start and added later, a pass that takes place, and a
    retry loop that jobs go round. Each outage comes only once, and so does a short worker, which leaves."""
    quick = dataclasses.replace(TABLE, rows={**ROWS, "meanwhile": QUICK_EVENTS})
    groups = (_group("rule", "time", time=["before", "added"]), *quick.singles(),
              _whole_backlog_meets(["pass"]), _group("handler", *_ONLY_AN_EXCHANGE, handler=["retry"], **_ONLY_AN_EXCHANGE))
    short = _short_table(queue=["classic"], handler=["retry"], meanwhile=["leave"], **_ONLY_AN_EXCHANGE,
                         second_place=["argument"])
    return (TABLE.cover([_whole_backlog_meets(OUTAGES)], seed) + quick.cover(groups, seed)
            + short.cover([short.group("mode")], seed))
