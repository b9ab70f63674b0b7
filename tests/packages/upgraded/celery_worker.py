"""celery_worker.py URI QUEUE: a worker that knows nothing of Harbinger. It rejects the tasks of the kind `bad`."""
import sys

import celery

import job

uri, queue = sys.argv[1:]
app = celery.Celery(broker=uri)
app.conf.update(task_default_queue=queue, task_acks_late=True, worker_prefetch_multiplier=1, worker_enable_remote_control=False)
for kind in "gate", "report", "mail":
    app.task(name=kind)(job.run)


@app.task(name="bad")
def bad(*arguments):
    job.run(*arguments)
    raise celery.exceptions.Reject(requeue=False)


app.worker_main(["--quiet", "worker", "--concurrency=1", "--without-gossip", "--without-mingle"])
