"""celery_worker.py URI QUEUE: a worker with the copied module harbinger_celery.py."""
import sys

import celery

import harbinger_celery
import job

uri, queue = sys.argv[1:]
app = celery.Celery(broker=uri)
app.conf.update(task_default_queue=queue, task_acks_late=True, worker_enable_remote_control=False)
harbinger_celery.use_work_queue(app, queue=queue)
for kind in "gate", "report", "mail":
    app.task(name=kind)(job.run)
app.worker_main(["--quiet", "worker", "--concurrency=1", "--without-gossip", "--without-mingle"])
