"""The status in a Celery worker's heartbeats, without a broker."""
import pathlib
import sys
import types

import celery
from celery.events.dispatcher import EventDispatcher
from celery.worker.heartbeat import Heart

ROOT = pathlib.Path(__file__).resolve().parents[3]
sys.path[:0] = [str(ROOT / folder) for folder in ("tests/lib", "deploy/clients/python")]
import harness  # noqa: E402
from harbinger_celery._events import add_status  # noqa: E402
from harness import equal  # noqa: E402


class DirectDispatcher(EventDispatcher):
    """From Celery 5.7 on, send() does not go through publish()."""

    def send(self, type: str, retry: bool = False, **fields: object) -> None:
        EventDispatcher.publish(self, type, fields, self.producer, retry=retry)


def _statuses(dispatcher_class: type) -> list[tuple[str, object]]:
    """Returns the type and the status of each event, while a worker starts, sends one heartbeat and stops."""
    app, events = celery.Celery(broker="memory://"), []
    dispatcher = dispatcher_class(app.connection_for_write(), app=app)
    dispatcher.producer.publish = lambda event, **_: events.append(event)
    consumer = types.SimpleNamespace(event_dispatcher=dispatcher, hostname="shop@host",
                                     pool=types.SimpleNamespace(is_green=False, num_processes=4),
                                     task_consumer=types.SimpleNamespace(consuming_from=lambda _: True))
    add_status(consumer, ["jobs"], lambda: 8, False)
    heart = Heart(types.SimpleNamespace(call_repeatedly=lambda _, beat, arguments: beat(*arguments)), dispatcher)
    heart.start()
    heart.stop()
    return [(event["type"], event.get("harbinger")) for event in events]


def a_heartbeat_has_the_status_however_the_dispatcher_sends_it() -> None:
    status = {"name": "shop@host", "queues": [{"queue": "jobs", "slots": 4, "prefetch": 8, "running": [], "busy": 0}]}
    for dispatcher_class in EventDispatcher, DirectDispatcher:
        equal(_statuses(dispatcher_class), [("worker-online", None), ("worker-heartbeat", status), ("worker-offline", None)],
              dispatcher_class.__name__)


harness.main(globals())
