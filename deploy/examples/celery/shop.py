"""A Celery application with two queues, for trying Harbinger as README.md describes. It has no code for Harbinger.

    celery -A shop -b URL worker -Q orders,media -c 4 -E     runs the tasks
    python3 shop.py URL                                      sends a burst of tasks, and waits for their results

With `backend: rabbitmq`, add this line at the end:

    import harbinger_celery; harbinger_celery.use_work_queue(app, queue=["orders", "media"])
"""
# mypy: allow-untyped-decorators
import random
import sys
import time

import celery
import celery.result

app = celery.Celery("shop", backend="rpc://")
app.conf.task_routes = {"orders.*": {"queue": "orders"}, "media.*": {"queue": "media"}}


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
    celery.result.ResultSet(results).join_native()  # get() would wait a second for each result that has already arrived
    print("All tasks are done.")


if __name__ == "__main__":
    main()
