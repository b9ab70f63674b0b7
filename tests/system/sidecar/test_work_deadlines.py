"""The sidecar keeps deadlines, and leaves some backlogs to the workers. The simulation covers time, replicas and faults.

Reports teach the daemon, and no job expires during a test, so no duration decides.
"""
from rig import QUORUM, WORK, Application, equal, harness, side_by_side, wait_until

AN_HOUR_MS = 3_600_000
LIVES = (({"x-message-ttl": AN_HOUR_MS}, {}), ({}, {"expiration": str(AN_HOUR_MS)}))
BODIES = [str(number).encode() for number in range(60)]


def _assert_healthy(app):
    """The check points out any TTL or limit that drops jobs, whatever the sidecar does."""
    problems = [problem for problem in app.daemon.status()["problems"] if problem["problem"] != "finding"]
    warnings = [line for line in app.daemon.log().splitlines() if "level=warning event=work." in line
                and "intake_workers" not in line]
    equal([*problems, *warnings], [])


def _order(arguments, properties, long_ms, is_held_back, why="could expire"):
    with Application() as app:
        app.declare_intake(arguments)
        app.start_daemon(is_managed=True)
        app.occupy()
        equal(app.await_decision(), "")
        app.teach({"-/short": 10, "-/long": long_ms})
        wait_until(lambda: app.daemon.status()["reports"]["learned"] == 40, what=app.daemon.status)
        for number, body in enumerate(BODIES):
            app.enqueue([body], type="short" if number % 3 else "long", **properties)
        app.await_forwarded()
        if is_held_back:
            wait_until(lambda: why in app.daemon.status()["work"]["in_order"], what=app.daemon.status)
        _assert_healthy(app)
        bodies = [body for _, _, body in harness.get_all(app.v.channel, WORK)]
        equal(sorted(bodies), sorted(BODIES))
        equal(bodies == BODIES, is_held_back, f"whether the jobs keep their order: {bodies}")


def short_jobs_overtake_only_while_the_backlog_is_far_from_the_deadline():
    side_by_side([(_order, *life, long_ms, long_ms > 1000) for life in LIVES for long_ms in (1000, AN_HOUR_MS // 2)])


def short_jobs_do_not_overtake_a_backlog_in_which_requeues_could_use_up_their_deliveries():
    """A work queue with a length limit has no way back, so it cannot give a job a second set. The other one can."""
    if not (4, 0) <= harness.rabbitmq_version() < (4, 3):
        raise harness.Skip("only RabbitMQ 4.0 to 4.2 let a job overtake and count its nacks")
    bounded = {**QUORUM, "x-delivery-limit": 100, "x-max-length": 1_000_000, "x-overflow": "reject-publish"}
    side_by_side([(_order, bounded, {}, 1000, False), (_order, bounded, {}, 600_000, True, "delivery limit"),
                  (_order, QUORUM, {}, 600_000, False)])


def _leaves(arguments, properties, obstacle):
    with Application() as app:
        app.declare_intake(arguments)
        app.enqueue(BODIES, **properties)
        app.start_daemon(is_managed=True)
        worker = app.subscribe(app.intake, app.work)  # a worker of only the work queue would get the backlog
        app.await_obstacle(obstacle)
        _assert_healthy(app)
        equal(sorted(worker.work(len(BODIES))), sorted(BODIES))
        equal({job.queue for job in worker.done}, {app.intake})
        app.await_obstacle("")
        equal(app.await_decision(), "")
        app.publish([b"new"], **properties)
        equal(worker.take().queue, WORK)


def a_backlog_of_unknown_age_stays_in_the_intake_if_its_jobs_can_expire():
    side_by_side([(_leaves, *life, "old_backlog") for life in LIVES])


def a_queue_with_drop_head_is_left_alone_until_it_refuses_jobs_instead():
    with Application() as app:
        app.declare_intake({"x-max-length": 20})
        app.start_daemon(is_managed=True)
        worker = app.start_worker(obstacle="drop_head")
        app.enqueue(BODIES)  # the worker holds the first
        equal(worker.work(21), BODIES[:1] + BODIES[-20:])
        app.v.policy(app.intake, {"overflow": "reject-publish"})
        app.await_obstacle("")


if __name__ == "__main__":
    harness.main(globals())
