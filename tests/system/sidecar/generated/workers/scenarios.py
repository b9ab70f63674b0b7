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
    queue: str
    tasks: str
    meanwhile: str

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
    def intakes(self):
        return [f"jobs{number}" for number in range(int(self.queues))]


def objection(values):
    if values.get("acks") == "early" and values.get("tasks") in ("requeued", "always-requeued"):
        return "a task that was acked early cannot be requeued"
    return ""


_QUEUE, _MEANWHILE = ("classic", "quorum"), ("nothing", "slower-link", "join", "restart")
_TASKS = ("plain", "failing", "requeued", "always-requeued")

CELERY = Table(Scenario, dict(
    library=("celery",),
    pool=("prefork", "autoscale", "solo", "threads", "gevent"),
    acks=("early", "late"),
    prefetch=("1", "4", "10"),
    queues=("1", "2", "6"),
    queue=_QUEUE,
    tasks=(*_TASKS, "eta", "rate-limit"),
    meanwhile=_MEANWHILE), objection)
OTHERS = Table(Scenario, dict(
    library=("pika", "aio-pika", "amqplib", "java"),
    pool=("serial", "pool"),
    acks=("late",),
    prefetch=("fixed", "auto"),
    queues=("1",),
    queue=_QUEUE,
    tasks=_TASKS,
    meanwhile=_MEANWHILE), objection)
LIBRARIES = (*CELERY.rows["library"], *OTHERS.rows["library"])
_NARROW = dict(library=("pika", "amqplib", "java"), pool=["serial"], prefetch=["auto"])


def parse(text):
    return (CELERY if text.startswith("celery,") else OTHERS).parse(text)


def whole(seed):
    """Every pair of values. Celery's defaults, which most workers have, also meet each number of queues on each type.

    Only a handler that blocks keeps an automatic prefetch narrow. So in each package, it meets all jobs and all events.
    """
    defaults = CELERY.group("pool", "acks", "prefetch", "queues", "queue", pool=["prefork"], acks=["early"], prefetch=["4"])
    narrow = [OTHERS.group(*_NARROW, row, **_NARROW) for row in ("tasks", "meanwhile")]
    return CELERY.cover((*CELERY.pairs(), defaults), seed) + OTHERS.cover((*OTHERS.pairs(), *narrow), seed)


def sample(seed):
    """Every value."""
    return CELERY.cover(CELERY.singles(), seed) + OTHERS.cover(OTHERS.singles(), seed)
