"""gated_worker.py URI QUEUE [CLOCK]: a pika worker whose jobs last as long as the test says.

It prints each job's body, and acks the job when it reads a line. With CLOCK it uses the worker package, on that clock.
"""
import sys
import time

import clock
import pika


def add_package(queue, clock_path):
    """The package must measure durations and send its status on the daemon's clock. libfaketime would also freeze the timeouts of
    pika and of Python's threads, so only the package gets that clock."""
    import harbinger_worker
    from harbinger_worker import _reporter
    pika.compat.time_now = time.monotonic
    time.monotonic = lambda: clock.read(clock_path)
    _reporter.BATCH_SECONDS = 0.005  # a pause in real time, which the test would sit through after each job
    harbinger_worker.instrument([queue])


def handle(channel, method, _properties, body):
    print(body.decode(), flush=True)
    if not sys.stdin.readline():
        sys.exit()
    channel.basic_ack(method.delivery_tag)


def main(uri, queue, clock_path=None):
    if clock_path:
        add_package(queue, clock_path)
    # A blocking worker sends no heartbeats during a job, so one with jobs of several minutes has to turn them off.
    channel = pika.BlockingConnection(pika.URLParameters(f"{uri}?heartbeat=0")).channel()
    channel.queue_declare(queue, durable=True)
    channel.basic_qos(prefetch_count=1)
    channel.basic_consume(queue, handle)
    channel.start_consuming()


if __name__ == "__main__":
    main(*sys.argv[1:])
