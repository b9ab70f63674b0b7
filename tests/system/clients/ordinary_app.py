"""An ordinary Celery application that knows nothing of Harbinger. Run as a script, it sends a burst for each line on stdin.

Each attempt of a task adds a line to the file `runs`. The tasks only sleep.
"""
import json
import os
import random
import sys
import time

import celery

ROUTES = {"mail": "notices", "thumbnail": "media", "export": "media", "refund": "celery", "report": "celery"}
SECONDS = {"mail": 0.05, "thumbnail": 0.1, "refund": 0.05, "report": 1.0, "export": 2.0}
BURST = {"mail": 60, "thumbnail": 40, "report": 16, "export": 16, "bounce": 5, "refund": 5, "chain": 5, "eta": 5}
COUNTDOWN_S = 2

app = celery.Celery("ordinary", broker=os.environ["BROKER"])
app.conf.update(task_routes={kind: {"queue": queue} for kind, queue in ROUTES.items()},
                control_queue_exclusive=True, event_queue_exclusive=True)  # RabbitMQ 4.3 needs these two


@celery.signals.before_task_publish.connect
def note_time(headers, **_):
    headers["due_at"] = repr(time.monotonic() + (COUNTDOWN_S if headers["eta"] else 0))


def work(task, name):
    time.sleep(SECONDS[task.name])
    with open("runs", "a", encoding="ascii") as runs:
        latency = time.monotonic() - float(task.request.get("due_at") or task.request.headers["due_at"])
        print(json.dumps({"name": name, "kind": task.name, "latency": latency}), file=runs)
    if "bounce" in name:
        raise ConnectionError("the address does not exist")
    if task.name == "refund":
        raise celery.exceptions.Reject("needs a person", requeue=False)


for task_name in SECONDS:
    app.task(work, bind=True, name=task_name, acks_late=task_name == "refund")


def send_burst(burst):
    """Returns the names of the tasks."""
    names, kinds = [], [kind for kind, count in BURST.items() for _ in range(count)]
    random.Random(1).shuffle(kinds)

    def task(kind):
        names.append(f"{burst}-{kind}-{len(names)}")
        return app.tasks[kind if kind in SECONDS else "mail"].si(names[-1])

    for kind in kinds:
        if kind == "chain":
            celery.chain(task("thumbnail"), task("mail")).delay()
        elif kind == "eta":
            task(kind).apply_async(countdown=COUNTDOWN_S)
        else:
            task(kind).delay()
    return names


if __name__ == "__main__":
    print(flush=True)
    for line in sys.stdin:
        print(json.dumps(send_burst(line.strip())), flush=True)
