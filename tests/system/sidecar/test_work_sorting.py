"""The sidecar sorts a backlog again once it has learned the kinds. The simulation covers faults during such a pass.

A worker holds its first job while the backlog waits, and reports teach the daemon, so no duration decides.
"""
import json
import pathlib
import subprocess
import tempfile

from rig import CLASSIC, INTAKE, QUORUM, WORK, Application, Puppet, drivers, equal, harness, side_by_side, wait_until

N_JOBS = 240
DURATIONS = {"-/short": 10, "-/long": 60_000}
PREVIOUS_RELEASE = "0f63aeec"
DAY_MS = 86_400_000  # the backlog of 80 minutes must fit into a quarter of it
MOVED = "x-harbinger-arrived"
MARK = "x-harbinger-redelivered"


def _kind_of(number):
    return "long" if number % 3 == 0 else "short"


def _send_backlog(app, exchange="", key=None, **properties):
    for number in range(N_JOBS):
        app.enqueue([str(number)], exchange, key, type=_kind_of(number), **properties)
    app.await_forwarded()


def _teach(app):
    """The rig's worker has no package, so this also sends a status for it."""
    status = {"name": "worker", "rests": True, "queues": [{"queue": app.intake, "slots": 1}]}
    app.enqueue(["[]"], harness.REPORTS_EXCHANGE, "", expiration="5000", headers={"x-harbinger-worker": json.dumps(status)})
    app.teach(DURATIONS)


def _await_pass(app):
    wait_until(lambda: any("event=work.sorted" in daemon.log() for daemon in app.daemons), what=app.statuses)
    wait_until(lambda: not any(status["work"]["sorting"] for status in app.statuses()), what=app.statuses)
    app.v.wait_depth(app.intake, 0)
    wait_until(lambda: not any(status["intake"]["held"] for status in app.statuses()), what=app.statuses)


def _work_off(worker):
    """Returns the jobs in the order of their delivery."""
    while len(worker.done) < N_JOBS:
        worker.finish(worker.take())
    equal(sorted(int(job.body) for job in worker.done), list(range(N_JOBS)))
    return worker.done


def _assert_sorted(kinds, n_taken):
    """The first few jobs were at the worker before the pass had ended."""
    equal(kinds[n_taken:], sorted(kinds[n_taken:], reverse=True), "the order of the kinds")


def _sorts(kind, n_replicas):
    with Application(kind=kind) as app:
        app.declare_intake()
        for number in range(n_replicas):
            app.start_daemon({"instance": f"r{number}", "work.type": "classic"}, is_managed=True)
        app.await_replicas()
        worker = app.start_worker(WORK)  # on a quorum intake, it would take jobs while the daemon's prefetch grows
        _send_backlog(app)
        app.consume(worker, INTAKE)
        _teach(app)
        _await_pass(app)
        statuses = app.statuses()
        equal(sum(status["work"]["passes"] for status in statuses), 1)
        equal(sum(status["work"]["sorted"] for status in statuses), N_JOBS - 1)
        equal([problem for status in statuses for problem in status["problems"] if kind == CLASSIC], [])
        equal(sum(status["arrived"] for status in statuses), N_JOBS)
        jobs = _work_off(worker)
        _assert_sorted([job.properties.type for job in jobs], 3)
        equal([job.body for job in jobs if job.method.redelivered], [])
        moved, = [job for job in jobs if MOVED in (job.properties.headers or {})]
        # With strict priorities, x-harbinger-priority names the intake's default (docs/protocol.md).
        priority = 4 if kind == QUORUM and harness.rabbitmq_version() >= (4, 3) else None
        equal((moved.queue, moved.method.exchange, moved.method.routing_key, moved.properties.priority),
              (INTAKE, "", INTAKE, priority))


def a_backlog_is_sorted_when_its_kinds_become_known():
    side_by_side([(_sorts, CLASSIC, 1), (_sorts, QUORUM, 1), (_sorts, CLASSIC, 2)])


def _is_marked(job):
    """As a package reads it."""
    return job.method.redelivered or (job.properties.headers or {}).get(MARK) == ("work" if job.queue == WORK else "intake")


def a_redelivered_job_is_sorted_and_keeps_its_mark():
    with Application() as app:
        app.declare_intake()
        app.start_daemon(is_managed=True)
        worker = app.start_worker()
        _send_backlog(app)
        with app.v.connection.channel() as channel:
            marked = [channel.basic_get(WORK)[2] for _ in range(3)]
        app.v.wait_depth(WORK, N_JOBS - 1)
        _teach(app)
        _await_pass(app)
        equal(app.daemon.status()["work"]["sorted"], N_JOBS - 1)
        equal(sorted(job.body for job in _work_off(worker) if _is_marked(job)), marked)


def _keeps_jobs(driver):
    """The daemon and the worker have the permissions that `harbinger init` prints."""
    with Application() as app:
        app.v.channel.queue_bind(app.declare_intake(), "amq.topic", "order.*")
        own, queues = r"^(harbinger\.|jobs$)", r"^jobs$|^harbinger\.work\.jobs$"
        daemon_user = app.v.user(own, r"^(harbinger\.|jobs$|amq\.default$)", own, tags="monitoring, impersonator")
        app.start_daemon({"key.producer": "[app_id]", "work.impersonate": "true"}, user=daemon_user, is_managed=True)
        with Puppet(driver.packaged, queues="jobs") as worker:
            worker.connect(app.v.uri(app.v.user(queues, r"^harbinger\.reports$", queues)))
            worker.do("qos", 1)
            worker.do("consume", "jobs")
            wait_until(lambda: app.consumers().n_work_workers, what="the package's consumer")
            app.await_decision()
            _send_backlog(app, "amq.topic", "order.new", user_id="guest", headers={"CC": ["audit"]})
            app.teach(DURATIONS)
            _await_pass(app)
            for number in range(N_JOBS):
                worker.do("ack", worker.next_job(number, 60)["body"])
            jobs = worker.events("job")
    equal(sorted(int(job["body"]) for job in jobs), list(range(N_JOBS)))
    _assert_sorted([job["type"] for job in jobs], 3)
    equal({(job["exchange"], job["routing_key"], job["user_id"], job["priority"], job["redelivered"], *job["headers"]["CC"])
           for job in jobs}, {("amq.topic", "order.new", "guest", None, False, "audit")})
    return [job for job in jobs if MOVED in job["headers"]]


def a_sorted_job_looks_as_its_producer_sent_it():
    with tempfile.TemporaryDirectory() as folder:
        _keeps_jobs(drivers.INSTALLERS["pika"](pathlib.Path(folder)))


def a_worker_of_the_previous_release_restores_a_job_that_it_takes_during_the_pass():
    archive = subprocess.run(["git", "-C", harness.ROOT, "archive", PREVIOUS_RELEASE, "deploy/clients/python"],
                             capture_output=True, check=False)
    if archive.returncode != 0:
        raise harness.Skip("the checkout lacks the previous release")
    with tempfile.TemporaryDirectory() as folder:
        subprocess.run(["tar", "-x", "-C", folder], input=archive.stdout, check=True)
        driver = drivers.python(pathlib.Path(folder), "pika_puppet.py", clients=pathlib.Path(folder, "deploy/clients"))
        assert _keeps_jobs(driver), "the worker took no job from the intake"


def _stays(reason, arguments=None, queues=(), **properties):
    with Application() as app:
        app.declare_intake(arguments)
        daemon = app.start_daemon(is_managed=True)
        worker = app.start_worker(*queues)
        _send_backlog(app, **properties)
        _teach(app)
        wait_until(lambda: reason in daemon.status()["work"]["unsorted"], what=daemon.status)
        assert reason in json.loads(daemon.http("/gain")[1])["queues"][0]["notes"], daemon.http("/gain")
        equal(daemon.status()["work"]["passes"], 0)
        equal([int(job.body) for job in _work_off(worker)], list(range(N_JOBS)))


def gain_says_why_a_backlog_stays_as_it_is():
    side_by_side([(lambda: _stays("length limit", {"x-max-length": 1000, "x-overflow": "reject-publish"}),),
                  (lambda: _stays("length limit", {"x-max-length-bytes": 2**30, "x-overflow": "reject-publish"},
                                  [WORK]),),  # the prefetch begins at 1
                  (lambda: _stays("only the work queue", queues=[WORK]),)])


def _restart(app, arguments=None, **properties):
    app.declare_intake(arguments)
    with app.running_daemon({"mode": "shadow"}, is_managed=True):
        worker = app.start_worker()
        _send_backlog(app, **properties)
    app.start_daemon(is_managed=True)
    app.await_decision()
    _teach(app)
    _await_pass(app)
    return _work_off(worker)


def _inherits(arguments):
    with Application() as app:
        _assert_sorted([job.properties.type for job in _restart(app, arguments)], 3)


def _inherits_expiring_jobs(arguments, expiration):
    """A new daemon waits for 10 s before its pass. A job whose life had started again would still have its whole day."""
    with Application() as app:
        jobs = _restart(app, arguments, expiration=expiration)
    _assert_sorted([job.properties.type for job in jobs], 3)
    equal([job.body for job in jobs if _is_marked(job)], [])
    for job in jobs[1:]:
        assert DAY_MS / 2 < int(job.properties.expiration) < DAY_MS - 5000, job
        equal(job.properties.headers["x-harbinger-ttl"], f"{expiration or ''}/{job.properties.expiration}")


def a_restart_that_turns_ordering_on_sorts_the_backlog():
    side_by_side([(_inherits, None), (_inherits, {"x-max-length": 8_000_000, "x-overflow": "reject-publish"}),
                  (_inherits_expiring_jobs, None, str(DAY_MS)), (_inherits_expiring_jobs, {"x-message-ttl": DAY_MS}, None)])


if __name__ == "__main__":
    harness.main(globals())
