"""bench_split_worker.py celery|pika URI QUEUE SLOTS NAME: a worker of the sidecar's part of `scripts/bench split`.

It uses Harbinger's package if HARBINGER_WORKER_QUEUES is set. A job's id is NUMBER_SECONDS, because the daemon would learn from
a duration in the body. The worker creates the file NAME once it consumes, and each job adds a line to it.
"""
import concurrent.futures
import os
import pathlib
import sys
import time
from typing import Any

KINDS = "mail", "export", "render"


def work(job_id: str, ledger: str) -> None:
    number, seconds = job_id.split("_")
    began = time.monotonic()
    time.sleep(float(seconds))
    with open(ledger, "a", encoding="ascii") as file:
        file.write(f"{number} {began} {time.monotonic()}\n")


def run_celery(uri: str, queue: str, slots: int, name: str) -> None:
    import celery

    def task(self: Any, **_: Any) -> None:
        work(self.request.id, name)

    app = celery.Celery(broker=uri)
    # RabbitMQ 4.3 refuses the queues of remote control, which no job needs.
    app.conf.update(task_default_queue=queue, broker_connection_timeout=60, worker_enable_remote_control=False)
    for kind in KINDS:
        app.task(task, bind=True, name=kind)
    celery.signals.worker_ready.connect(lambda **_: pathlib.Path(name).touch(), weak=False)
    app.worker_main(["worker", "-c", str(slots), "-n", name, "--without-mingle", "--without-gossip"])


def run_pika(uri: str, queue: str, slots: int, name: str) -> None:
    import pika

    def finish(tag: int, job_id: str) -> None:
        work(job_id, name)
        connection.add_callback_threadsafe(lambda: channel.basic_ack(tag))

    pool = concurrent.futures.ThreadPoolExecutor(slots)
    connection = pika.BlockingConnection(pika.URLParameters(f"{uri}?stack_timeout=60&heartbeat=0"))
    channel = connection.channel()
    channel.basic_qos(prefetch_count=slots)
    channel.basic_consume(queue, lambda _c, method, p, _body: pool.submit(finish, method.delivery_tag, p.message_id))
    pathlib.Path(name).touch()
    channel.start_consuming()


def main(library: str, uri: str, queue: str, slots: str, name: str) -> None:
    if os.environ.get("HARBINGER_WORKER_QUEUES"):
        import harbinger_worker
        harbinger_worker.instrument()
    {"celery": run_celery, "pika": run_pika}[library](uri, queue, int(slots), name)


if __name__ == "__main__":
    main(*sys.argv[1:])
