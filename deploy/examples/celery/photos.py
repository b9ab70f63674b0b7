"""A Celery application with one queue, for trying the sidecar as README.md describes. It has no code for Harbinger.

    celery -A photos worker -c 4     runs the tasks
    python3 photos.py                sends a burst of tasks, and waits for their results

Both commands take RabbitMQ's address from CELERY_BROKER_URL. The results are files in the folder photos-results beside this
file, so run both on one machine.
"""
# mypy: allow-untyped-decorators
import pathlib
import random
import sys
import time

import celery

RESULTS = pathlib.Path(__file__).absolute().with_name("photos-results")
RESULTS.mkdir(exist_ok=True)

app = celery.Celery("photos", backend=f"file://{RESULTS}")
# RabbitMQ 4.3 accepts a transient queue only if it is exclusive. Celery has these settings from version 5.6 on.
app.conf.control_queue_exclusive = True
app.conf.event_queue_exclusive = True


@app.task(name="photos.thumbnail")
def thumbnail() -> None:
    time.sleep(0.02)


@app.task(name="photos.export_album")
def export_album() -> None:
    time.sleep(1.25)


def main() -> None:
    if len(sys.argv) != 1:
        sys.exit(__doc__)
    tasks = [thumbnail] * 200 + [export_album] * 50
    random.shuffle(tasks)
    results = [task.delay() for task in tasks]
    print(f"Sent {len(results)} tasks. Waiting for the workers.", flush=True)
    for result in results:
        result.get(interval=0.1)
        result.forget()
    print("All tasks are done.")


if __name__ == "__main__":
    main()
