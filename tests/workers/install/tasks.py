"""The Celery counterpart of worker.py, for the solo pool."""
import os

import celery

app = celery.Celery(broker=os.environ["URL"])
app.conf.update(task_default_queue="jobs", task_acks_late=True, worker_prefetch_multiplier=1, worker_redirect_stdouts=False)


def handle(task):
    print(task.name, flush=True)
    input()


for kind in "mail", "report":
    app.task(handle, name=kind, bind=True)
