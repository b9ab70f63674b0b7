"""The scenarios about workers. A scenario has one value from each row of Celery's table, or of the other libraries'.

The module is pure.
"""
import typing

from ..covering import Table

SLOTS = 3  # of a pool


class Scenario(typing.NamedTuple):
    library: str
    pool: str
    acks: str
    prefetch: str  # Celery's multiplier; "fixed" for two jobs per slot; "auto" for 20, with HARBINGER_WORKER_PREFETCH=auto
    queues: str
    queue: str  # "default-quorum" is the vhost's default type, which the application does not name
    tasks: str
    meanwhile: str
    global_qos: str  # RabbitMQ's setting; "unasked" if the library wants no global prefetch, like kombu 5.7 on RabbitMQ 4

    def __str__(self):
        return ",".join(self)

    @property
    def slots(self):
        return 1 if self.pool in ("solo", "serial") else SLOTS

    @property
    def multiplier(self):
        return int({"fixed": 2, "auto": 20}.get(self.prefetch, self.prefetch))

    @property
    def own_prefetch(self):
        """The count in the application's basic.qos."""
        return self.slots * self.multiplier

    @property
    def is_quorum(self):
        return self.queue != "classic"

    @property
    def has_global_prefetch(self):
        return self.global_qos == "permitted" and not self.is_quorum

    @property
    def intakes(self):
        return [f"jobs{number}" for number in range(int(self.queues))]


def objection(values):
    if values.get("acks") == "early" and (values.get("tasks") in _REQUEUED or values.get("meanwhile") == "sick"):
        return "a task that was acked early cannot be requeued"
    if values.get("queue") == "default-quorum" and values.get("global_qos") == "permitted":
        return "plain Celery would ask for a global prefetch, which a quorum queue refuses"
    return ""


_QUEUE = ("classic", "quorum", "default-quorum")
_MEANWHILE = ("nothing", "slower-link", "join", "restart", "sick", "short-worker")
_REQUEUED = ("requeued", "paused", "always-requeued")
_TASKS = ("plain", "failing", *_REQUEUED)

CELERY = Table(Scenario, dict(
    library=("celery",),
    pool=("prefork", "autoscale", "solo", "threads", "gevent"),
    acks=("early", "late"),
    prefetch=("1", "4", "10"),
    queues=("1", "2", "6"),
    queue=_QUEUE,
    tasks=(*_TASKS, "eta", "rate-limit"),
    meanwhile=(*_MEANWHILE, "control"),
    global_qos=("permitted", "denied", "unasked")), objection)
OTHERS = Table(Scenario, dict(
    library=("pika", "aio-pika", "amqplib", "java"),
    pool=("serial", "pool"),
    acks=("late",),
    prefetch=("fixed", "auto"),
    queues=("1",),
    queue=_QUEUE,
    tasks=_TASKS,
    meanwhile=_MEANWHILE,
    global_qos=("unasked",)), objection)
LIBRARIES = (*CELERY.rows["library"], *OTHERS.rows["library"])
_NARROW = dict(library=("pika", "amqplib", "java"), pool=["serial"], prefetch=["auto"])


def _cell(**values):
    """A group with a single combination."""
    return {row: [value] for row, value in values.items()}


# These faults need more than a pair of values, so every set has their scenarios.
_CELERYS_TRAPS = (_cell(tasks="eta", global_qos="denied", queue="classic", pool="prefork", acks="early", prefetch="4"),
                  _cell(tasks="paused", queue="classic", prefetch="1", queues="1"),
                  _cell(queue="default-quorum", global_qos="unasked"))
_OTHERS_TRAPS = (_cell(tasks="paused", queue="classic", prefetch="fixed"),)


def parse(text):
    return (CELERY if text.startswith("celery,") else OTHERS).parse(text)


def _cover(of_celery, of_others, seed):
    """The scenarios with pauses take longest, so they come first."""
    scenarios = CELERY.cover((*of_celery, *_CELERYS_TRAPS), seed) + OTHERS.cover((*of_others, *_OTHERS_TRAPS), seed)
    return sorted(scenarios, key=lambda scenario: scenario.tasks != "paused")


def whole(seed):
    """Every pair of values. Celery's defaults, which most workers have, also meet each number of queues on each type.

    Only a handler that blocks keeps an automatic prefetch narrow. So in each package, it meets all jobs and all events.
    """
    defaults = CELERY.group("pool", "acks", "prefetch", "queues", "queue", pool=["prefork"], acks=["early"], prefetch=["4"])
    narrow = [OTHERS.group(*_NARROW, row, **_NARROW) for row in ("tasks", "meanwhile")]
    return _cover((*CELERY.pairs(), defaults), (*OTHERS.pairs(), *narrow), seed)


def sample(seed):
    """Every value."""
    return _cover(CELERY.singles(), OTHERS.singles(), seed)
