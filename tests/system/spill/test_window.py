"""The window bounds the jobs that wait. It never idles a worker, and it grows with the backlog of a classic queue."""
from deep import CLASSIC, QUORUM, equal, everywhere, flood, harness, proxied, wait_until


@everywhere()
def jobs_larger_than_the_window_keep_every_worker_busy(stage):
    stage.declare()
    stage.start({"intake.window_bytes": "256KiB"})
    flood(stage, [f"{n:02}" + "x" * 200_000 for n in range(24)])
    workers = [stage.worker() for _ in range(8)]
    done = []
    for _ in range(3):
        jobs = [worker.take() for worker in workers]
        done += [job.ack()[:2] for job in jobs]
    equal(sorted(done), [f"{n:02}" for n in range(24)], "the jobs that ran")
    stage.expect_empty()


@everywhere()
def tasks_that_wait_for_their_eta_leave_room_for_others(stage):
    stage.declare()
    stage.start({"intake.channels": 2, "intake.window": 20})
    flood(stage, range(500), headers={"task": "remind", "eta": "2099-01-01T00:00:00+00:00"})
    worker = stage.worker(prefetch=504)
    wait_until(lambda: len(worker.poll()) == 500, what=lambda: f"500 tasks at the worker, not {len(worker.in_hand)}")
    stage.publish(["now"], headers={"task": "mail"})
    wait_until(lambda: worker.poll()[-1].body == "now", what="the task for now")


@proxied(CLASSIC)
def jobs_at_workers_count_again_beyond_worker_bytes(stage):
    stage.declare()
    stage.start({"intake.window_bytes": "256KiB", "intake.worker_bytes": "1MiB"})
    flood(stage, ["x" * 50_000] * 200, headers={"task": "remind", "eta": "2099-01-01T00:00:00+00:00"})
    worker = stage.worker(prefetch=200)
    wait_until(lambda: len(worker.poll()) >= 20, what="a mebibyte at the worker")
    since = stage.daemon.status()["uptime_s"]
    wait_until(lambda: (worker.poll(), stage.daemon.status()["uptime_s"] > since + 2)[1], what="two ticks")
    held = stage.daemon.status()["intake"]["held_bytes"]
    assert held <= (1024 + 256 + 50) * 1024, f"the daemon holds {held} bytes"


@proxied(CLASSIC)
def the_default_window_grows_with_a_backlog_and_shrinks_for_other_consumers(stage):
    stage.declare()
    stage.start()
    stage.busy_worker()
    flood(stage, range(9000))
    stage.wait_held(9000)
    stage.worker(uri=harness.AMQP).take()
    # Some of the jobs that are given back return through the prefetch that stays.
    wait_until(lambda: stage.ready() >= 3000, what=lambda: f"jobs for the other consumer; {stage.held()} are held")


@proxied(QUORUM)
def a_backlog_beyond_the_window_gets_the_advice_to_spill(stage):
    stage.declare()
    stage.start()
    stage.busy_worker()
    flood(stage, range(5000))
    stage.daemon.wait_log("event=useless.deep_backlog")
    assert stage.held() <= 4000, "the window of a quorum queue has grown"
    assert any("spill.enabled" in problem["fix"] for problem in stage.daemon.status()["problems"])
    wait_until(lambda: stage.daemon.metrics()["harbinger_backlog_jobs"] == 5000, what="the whole backlog in the metric")


harness.main(globals())
