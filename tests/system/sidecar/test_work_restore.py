"""The sidecar returns the work queue's jobs to the intake when only the intake has workers.

A daemon waits about 15 s before it does so. The scenarios therefore run side by side, each in its own vhost.
integration/test_mover.py covers the failures of a run.
"""
from rig import CLASSIC, INTAKE, QUORUM, WORK, Application, equal, harness, side_by_side, wait_until

JOBS = [b"%02d" % number for number in range(40)]
ROOM_FOR_ONE = {"x-max-length": 1, "x-overflow": "reject-publish"}  # so that a restore lasts while the intake's worker is busy


def _work(worker, retries=False):
    """Finishes the jobs that have come, and returns the sorted bodies so far. With `retries`, it retries each as Celery does."""
    while worker.connection.process_data_events(0.05) or worker.in_hand:
        job = worker.take()
        if retries and job.body in JOBS:
            worker.channel.basic_publish(job.method.exchange, job.method.routing_key, b"retry")
        worker.finish(job)
    return sorted(job.body for job in worker.done)


def _subscribe(app, queue):
    """The worker keeps its first job until it is told to work."""
    return app.subscribe(queue, is_fallback=False)


def _declare_work(app, kind):
    app.v.declare(WORK, kind or {"x-max-priority": 9})


def _roll_back(app):
    """Lets the daemons forward all jobs, and replaces the work queue's worker with one of the intake."""
    new = _subscribe(app, WORK)
    app.v.wait_depth(WORK, len(JOBS) - 1)
    old = _subscribe(app, INTAKE)
    app.stop_worker(new)
    return old


def _rollback(app, kind, n_replicas):
    """The jobs make the round trip twice: the command restores them first, and then the daemons do."""
    _declare_work(app, kind)
    for queue in app.v.declare(INTAKE, kind), app.v.declare("audit"):
        app.v.channel.queue_bind(queue, "amq.topic", "task.#")
    app.enqueue(JOBS, "amq.topic", "task.mail")
    with app.forwarding_daemon():
        app.v.wait_depth(WORK, len(JOBS))
    app.release()
    assert f"restored: {len(JOBS)}\n" in app.v.cli("work", "restore")
    daemons = [app.start_daemon({"instance": f"r{number}"}) for number in range(n_replicas)]
    worker = _roll_back(app)
    wait_until(lambda: len(_work(worker, retries=True)) >= 2 * len(JOBS), what=lambda: worker.done)
    wait_until(lambda: any("event=work.restored" in daemon.log() for daemon in daemons))
    app.stop_daemon()
    equal(_work(worker), JOBS + [b"retry"] * len(JOBS))
    equal({job.method.routing_key for job in worker.done}, {"task.mail"})
    equal((app.v.depth(WORK), app.v.depth("audit")), (0, len(JOBS)))


def _full_intake(app, kind, overflow, by_policy):
    rules = {"max-length": 6, "overflow": overflow, "dead-letter-exchange": "amq.fanout"}
    app.v.channel.queue_bind(app.v.declare("dead"), "amq.fanout")
    if by_policy:
        app.v.policy(INTAKE, rules)
    app.v.declare(INTAKE, kind if by_policy else {**kind, **{f"x-{name}": value for name, value in rules.items()}})
    _declare_work(app, kind)
    worker = _subscribe(app, INTAKE)
    app.enqueue(JOBS[:7])
    app.enqueue(JOBS[7:], key=WORK)
    with app.running_daemon(is_managed=by_policy) as daemon:
        daemon.wait_log("event=work.restoring")
        equal(app.v.depth(INTAKE), 6)
        wait_until(lambda: _work(worker) == JOBS, what=lambda: worker.done)
    equal((app.v.depth(WORK), app.v.depth("dead")), (0, 0))


def _stranded_jobs(app, kind, rules=None):
    """Returns the intake's worker."""
    app.v.declare(INTAKE, {**kind, **(rules or {})})
    _declare_work(app, kind)
    app.enqueue(JOBS, key=WORK)
    return _subscribe(app, INTAKE)


def _returning_worker(app, kind):
    old = _stranded_jobs(app, kind, ROOM_FOR_ONE)
    with app.running_daemon() as daemon:
        app.v.wait_depth(INTAKE, 1)
        new = _subscribe(app, WORK)
        daemon.wait_log("event=work.restored")
        wait_until(lambda: len(_work(new)) >= len(JOBS) - 2, what=lambda: new.done)
        wait_until(lambda: sorted(_work(old) + _work(new)) == JOBS, what=lambda: (old.done, new.done))


def _clean_stop(app, kind):
    app.stop_worker(_stranded_jobs(app, kind))
    worker = app.subscribe(INTAKE, is_fallback=False, auto_ack=True)
    with app.running_daemon() as daemon:
        daemon.wait_log("event=work.no_workers")
    wait_until(lambda: worker.bodies() == JOBS, what=worker.bodies)


def _stop_without_room(app):
    """The command stops at a full intake too, so the limit is raised for it."""
    worker = _stranded_jobs(app, CLASSIC)
    app.v.policy(INTAKE, {"max-length": 1, "overflow": "reject-publish"})
    with app.running_daemon(is_managed=True) as daemon:
        daemon.wait_log("event=work.no_workers")
    assert "event=work.left" in daemon.log()
    app.v.policy(INTAKE, {"max-length": 1000})
    app.v.cli("work", "restore")
    wait_until(lambda: _work(worker) == JOBS, what=lambda: worker.done)


def _play(scenario, *arguments):
    with Application() as app:
        scenario(app, *arguments)


def jobs_come_back_by_themselves():
    scenarios = [
        (_rollback, CLASSIC, 1), (_rollback, CLASSIC, 2), (_rollback, QUORUM, 1), (_rollback, QUORUM, 2),
        (_full_intake, CLASSIC, "drop-head", False), (_full_intake, QUORUM, "drop-head", True),
        (_full_intake, CLASSIC, "reject-publish-dlx", True),
        (_returning_worker, CLASSIC), (_returning_worker, QUORUM),
        (_clean_stop, CLASSIC), (_clean_stop, QUORUM), (_stop_without_room,),
    ]
    side_by_side([(_play, *scenario) for scenario in scenarios])


if __name__ == "__main__":
    harness.main(globals())
