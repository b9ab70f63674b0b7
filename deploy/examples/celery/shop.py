"""A Celery application with two queues, for trying the proxy as docs/proxy.md describes. It has no code for Harbinger.

    celery -A shop -b URL worker -Q orders,media -c 4 -E     runs the tasks
    python3 shop.py URL                                      sends a burst of tasks, and waits for their results

The results are files in the folder shop-results beside this file, so run both commands on one machine.

With the sidecar, install the wheel harbinger-worker and start the worker with HARBINGER_WORKER_QUEUES=orders,media. Or add this
line at the end:

    import harbinger_celery; harbinger_celery.use_work_queue(app, queue=["orders", "media"])
"""
# mypy: allow-untyped-decorators
import pathlib
import random
import sys
import time

import celery

RESULTS = pathlib.Path(__file__).absolute().with_name("shop-results")
RESULTS.mkdir(exist_ok=True)

app = celery.Celery("shop", backend=f"file://{RESULTS}")
app.conf.task_routes = {"orders.*": {"queue": "orders"}, "media.*": {"queue": "media"}}
# RabbitMQ 4.3 accepts a transient queue only if it is exclusive. Celery has these settings from version 5.6 on.
app.conf.control_queue_exclusive = True
app.conf.event_queue_exclusive = True


@app.task(name="orders.confirm")
def confirm() -> None:
    time.sleep(0.01)


@app.task(name="orders.invoice")
def invoice() -> None:
    time.sleep(1)


@app.task(name="media.thumbnail")
def thumbnail() -> None:
    time.sleep(0.02)


@app.task(name="media.transcode")
def transcode() -> None:
    time.sleep(1.5)


def main() -> None:
    if len(sys.argv) != 2 or not sys.argv[1].startswith("amqp"):
        sys.exit(__doc__)
    app.conf.broker_url = sys.argv[1]
    tasks = [confirm, thumbnail] * 100 + [invoice, transcode] * 25
    random.shuffle(tasks)
    results = [task.delay() for task in tasks]
    print(f"Sent {len(results)} tasks. Waiting for the workers.", flush=True)
    for result in results:
        result.get(interval=0.1)
        result.forget()
    print("All tasks are done.")


if __name__ == "__main__":
    main()
