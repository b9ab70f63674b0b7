"""The faults for the tests of a supervisor: a frozen daemon, which it must replace, and an outage, during which it must not."""
import contextlib
import os
import signal
import time

import pika

import harness
from group import JOBS
from listed import QueuesWorker

LIMIT_S = 15  # the promise; the tests check the supervisors' settings against it, and only print the time that they measure
RESTART_S = 2  # of that, for the supervisor's reaction and the new daemon's start
N_JOBS = 20


def connect_worker(group, address):
    def attempt():
        try:
            return QueuesWorker(group.vhost.uri(port=int(address.split(":")[1])), [JOBS])
        except pika.exceptions.AMQPError:
            return None
    return harness.wait_until(attempt, what="a connection to the proxy")


def _is_disconnected(worker):
    """The worker has no heartbeats, so only the end of the daemon's process can free it."""
    try:
        worker.connection.process_data_events(0.05)
    except pika.exceptions.AMQPError:
        return True
    return False


def jobs_flow_again(group, address, pid, supervise=lambda: None):
    """`address` is the proxy's. `supervise` acts as the supervisor, unless a real one runs."""
    worker, first = connect_worker(group, address), group.published
    group.publish(N_JOBS)
    worker.take()
    harness.wait_until(lambda: group.ready() == 0, what="the daemon to hold all jobs")
    os.kill(pid, signal.SIGSTOP)
    frozen_at = time.monotonic()
    supervise()
    harness.wait_until(lambda: _is_disconnected(worker), what="the end of the worker's connection")
    worker = connect_worker(group, address)
    done = worker.run(1)
    print(f"# jobs flowed again {time.monotonic() - frozen_at:.1f} s after SIGSTOP")
    done += worker.run(N_JOBS - 1)
    worker.close()
    harness.equal(sorted(int(body) for _, body in done), list(range(first, first + N_JOBS)), "the finished jobs")


@contextlib.contextmanager
def outage(group):
    """Stops RabbitMQ meanwhile, and then reconnects `group`."""
    group.vhost.connection.close()
    harness.ctl("stop_app")
    try:
        yield
    finally:
        harness.ctl("start_app")
        group.vhost.connection = harness.connect(group.vhost.uri())
        group.channel = group.vhost.channel = group.vhost.connection.channel()
