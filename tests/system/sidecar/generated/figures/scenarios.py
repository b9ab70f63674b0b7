"""The scenarios about figures. A scenario has one value from each row. The module is pure."""
import random
import typing

from ..covering import Table
from ..workers.scenarios import Scenario as WorkerScenario

PRODUCERS = ("steady", "bursty", "waiting")


class Scenario(typing.NamedTuple):
    producers: str
    kinds: str
    library: str
    queues: str
    workers: str
    daemon: str
    rabbitmq: str
    mode: str

    def __str__(self) -> str:
        return ",".join(self)

    @property
    def events(self) -> list[str]:
        """They strike one after the other, in this order."""
        events = [value for value in self if value in EVENTS]
        random.Random(str(self)).shuffle(events)
        return events

    @property
    def modes(self) -> tuple[str, str]:
        """The first and the last."""
        return {"turned-on": ("shadow", "predictive"), "turned-off": ("predictive", "shadow")}.get(self.mode, (self.mode,) * 2)

    @property
    def worker(self) -> WorkerScenario:
        """The worker, which is set up as the manual says. With early acks, an outage would lose Celery's running tasks."""
        is_celery = self.library == "celery"
        return WorkerScenario(self.library, pool="prefork" if is_celery else "pool",
                              acks="early" if is_celery and self.rabbitmq == "up" else "late", prefetch="4" if is_celery else "1",
                              queues=self.queues, queue="classic", tasks="failing", meanwhile="nothing", global_qos="permitted")


class Length(typing.NamedTuple):
    """For how long the producers send during an event, and for how much of that time no worker runs."""
    seconds: float
    idle_s: float = 0


EVENTS = {"leave": Length(25, idle_s=19), "replaced": Length(7), "restart": Length(8), "outage": Length(6, idle_s=1),
          "turned-on": Length(5), "turned-off": Length(5)}

TABLE = Table(Scenario, dict(
    producers=PRODUCERS,
    kinds=("usual", "rare", "split", "failing", "expiring"),
    library=("celery", "pika", "amqplib", "java"),
    queues=("1", "3"),
    workers=("stay", "leave", "replaced"),
    daemon=("runs", "restart"),
    rabbitmq=("up", "outage"),
    mode=("predictive", "shadow", "turned-on", "turned-off")), lambda _: "")
parse = TABLE.parse

_CALM = dict(workers=["stay"], daemon=["runs"], rabbitmq=["up"], mode=["predictive"])


def whole(seed: int) -> list[Scenario]:
    """Every pair of values. An event can excuse an absent figure, so each producer and each mix of kinds also comes without one.

    The longest scenarios come first.
    """
    calm = [TABLE.group(row, *_CALM, **_CALM) for row in ("producers", "kinds")]
    return sorted(TABLE.cover((*TABLE.pairs(), *calm), seed), key=lambda one: -sum(EVENTS[name].seconds for name in one.events))
