"""The sidecar returns the work queue's jobs to the intake when only the intake has workers (docs/reference/work-queue.md).

A daemon waits about 15 s before it does so. The scenarios therefore run side by side, each in its own vhost.
test_mover.py covers the failures of a run.
"""
import concurrent.futures
import contextlib

from vhost import INTAKE, QUORUM, WORK, Daemon, Vhost, harness

equal, wait_until = harness.equal, harness.wait_until
CLASSIC: dict = {}
JOBS = [b"%02d" % number for number in range(40)]


class _Worker:
    """Has a prefetch of 1, and keeps its first job until it is told to work."""

    def __init__(self, v, queue):
        self.connection, self.channel = v.connection, v.connection.channel()
        self.held, self.done = [], []
        self.channel.basic_qos(prefetch_count=1)
        self.channel.basic_consume(queue, lambda _, method, __, body: self.held.append((method, body)))

    def work(self, retries=False):
        """Returns the sorted bodies so far. With `retries`, each job is retried once, as Celery does it."""
        while self.connection.process_data_events(0.05) or self.held:
            method, body = self.held.pop()
            if retries and body in JOBS:
                self.channel.basic_publish(method.exchange, method.routing_key, b"retry")
            self.channel.basic_ack(method.delivery_tag)
            self.done.append((method.routing_key, body))
        return sorted(body for _, body in self.done)


def _daemon(v, instance="t"):
    return Daemon({"instance": instance}, uri=v.uri())


def _declare_work(v, kind):
    v.declare(WORK, kind or {"x-max-priority": 9})


def _publish(v, key, exchange="", bodies=tuple(JOBS)):
    for body in bodies:
        v.channel.basic_publish(exchange, key, body)


def _roll_back(v):
    """Lets the daemons forward all jobs, and replaces the work queue's worker with one of the intake."""
    new = _Worker(v, WORK)
    v.wait_depth(WORK, len(JOBS) - 1)
    old = _Worker(v, INTAKE)
    new.channel.close()
    return old


def _rollback(v, kind, n_replicas):
    """The jobs make the round trip twice: the command restores them first, and then the daemons do."""
    _declare_work(v, kind)
    for queue in v.declare(INTAKE, kind), v.declare("audit"):
        v.channel.queue_bind(queue, "amq.topic", "task.#")
    _publish(v, "task.mail", "amq.topic")
    with Daemon({"work.limit_without_workers": 0}, uri=v.uri()):
        v.wait_depth(WORK, len(JOBS))
    assert f"restored: {len(JOBS)}\n" in v.cli("work", "restore")
    with contextlib.ExitStack() as stack:
        daemons = [stack.enter_context(_daemon(v, f"r{number}")) for number in range(n_replicas)]
        worker = _roll_back(v)
        wait_until(lambda: len(worker.work(retries=True)) >= 2 * len(JOBS), what=lambda: worker.done)
        wait_until(lambda: any("event=work.restored" in daemon.log() for daemon in daemons))
    equal(worker.work(), JOBS + [b"retry"] * len(JOBS))
    equal({key for key, _ in worker.done}, {"task.mail"})
    equal((v.depth(WORK), v.depth("audit")), (0, len(JOBS)))


def _full_intake(v, kind, overflow, by_policy):
    rules = {"max-length": 6, "overflow": overflow, "dead-letter-exchange": "amq.fanout"}
    v.channel.queue_bind(v.declare("dead"), "amq.fanout")
    if by_policy:
        v.policy(INTAKE, rules)
    v.declare(INTAKE, kind if by_policy else {**kind, **{f"x-{name}": value for name, value in rules.items()}})
    _declare_work(v, kind)
    worker = _Worker(v, INTAKE)
    _publish(v, INTAKE, bodies=JOBS[:7])
    _publish(v, WORK, bodies=JOBS[7:])
    with _daemon(v) as daemon:
        daemon.wait_log("event=work.restoring")
        equal(v.depth(INTAKE), 6)
        wait_until(lambda: worker.work() == JOBS, what=lambda: worker.done)
    equal((v.depth(WORK), v.depth("dead")), (0, 0))


def _stranded_jobs(v, kind):
    """Returns the intake's worker."""
    v.declare(INTAKE, kind)
    _declare_work(v, kind)
    _publish(v, WORK)
    return _Worker(v, INTAKE)


def _returning_worker(v, kind):
    old = _stranded_jobs(v, kind)
    with _daemon(v) as daemon:
        v.wait_depth(INTAKE, 1)
        new = _Worker(v, WORK)
        daemon.wait_log("event=work.restored")
        wait_until(lambda: len(new.work()) >= len(JOBS) - 2, what=lambda: new.done)
        wait_until(lambda: sorted(old.work() + new.work()) == JOBS, what=lambda: (old.done, new.done))


def _clean_stop(v, kind):
    _stranded_jobs(v, kind).channel.close()
    bodies = []
    v.channel.basic_consume(INTAKE, lambda *delivery: bodies.append(delivery[3]), auto_ack=True)
    with _daemon(v) as daemon:
        daemon.wait_log("event=work.no_workers")
    wait_until(lambda: v.connection.process_data_events(0.05) or bodies == JOBS, what=lambda: bodies)


def _stop_without_room(v):
    worker = _stranded_jobs(v, CLASSIC)
    with _daemon(v) as daemon:
        daemon.wait_log("event=work.no_workers")
        equal(daemon.stop(), 0)
        assert "event=work.left" in daemon.log()
    v.cli("work", "restore")
    wait_until(lambda: worker.work() == JOBS, what=lambda: worker.done)


def _play(scenario, *arguments):
    try:
        with Vhost() as v:
            scenario(v, *arguments)
    except AssertionError as error:
        raise AssertionError(f"{scenario.__name__}{arguments}: {error}") from error


def jobs_come_back_by_themselves():
    scenarios = [
        (_rollback, CLASSIC, 1), (_rollback, CLASSIC, 2), (_rollback, QUORUM, 1), (_rollback, QUORUM, 2),
        (_full_intake, CLASSIC, "drop-head", False), (_full_intake, QUORUM, "drop-head", True),
        (_full_intake, CLASSIC, "reject-publish-dlx", True),
        (_returning_worker, CLASSIC), (_returning_worker, QUORUM),
        (_clean_stop, CLASSIC), (_clean_stop, QUORUM), (_stop_without_room,),
    ]
    with concurrent.futures.ThreadPoolExecutor(len(scenarios)) as pool:
        for future in [pool.submit(_play, *scenario) for scenario in scenarios]:
            future.result()


if __name__ == "__main__":
    harness.main(globals())
