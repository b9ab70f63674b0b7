"""What a played scenario leaves for the judge. The module is pure."""
import dataclasses
import math
import typing

from .ledger import Entry
from .scenarios import Scenario


class Answer(typing.NamedTuple):
    """`source` is "jobs" or "gain" for the JSON of that command, or "metrics". `label` names the moment for people."""
    source: str
    text: str
    asked_at: float
    answered_at: float
    label: str


class Event(typing.NamedTuple):
    name: str
    began_at: float
    ended_at: float


@dataclasses.dataclass
class Record:
    """`control` has the same jobs in the other order: on plain RabbitMQ, or ordered if the scenario ends in shadow mode."""
    scenario: Scenario
    own: list[Entry]
    control: list[Entry]
    events: list[Event]
    answers: list[Answer]

    def has_worker_until(self, since: float) -> float:
        """When the worker next begins to leave. That is before `since` if it may be away then."""
        return min((began_at for name, began_at, ended_at in self.events if name in ("leave", "outage") and since < ended_at),
                   default=math.inf)

    def lacks_worker(self, since: float, until: float) -> bool:
        """Whether the worker may be away at some time in between."""
        return self.has_worker_until(since) < until

    def events_before(self, moment: float) -> list[Event]:
        return [event for event in self.events if event.began_at < moment]
