"""A sidecar takes over a queue whose proxy has crashed with spilled and paused jobs."""
import deep
from deep import WINDOW, cli, equal, flood, harness, numbers, proxied, wait_until

N_JOBS = 4 * WINDOW
PAUSED = [f"export {n}" for n in range(20)]


def _leave_spilled_jobs(stage, paused=()):
    """Returns the bodies of the jobs that are not paused."""
    stage.declare()
    stage.callback(harness.delete_queues, *harness.pause_queues(stage.intake))
    deep.start(stage)
    worker, job = deep.backlog(stage, N_JOBS)
    if paused:
        cli(stage, "pause", "export")
        flood(stage, paused, type="export")
        wait_until(lambda: stage.daemon.status()["fairness"]["paused_jobs"] == len(paused), what=stage.daemon.status)
    assert deep.crash(stage, N_JOBS + 1) < N_JOBS / 2, "most jobs are spilled"
    return sorted([job.body, *numbers(N_JOBS)])


def _start_sidecar(stage):
    stage.start({"backend": "sidecar", "proxy.listen": "", "management.uri": f"http://127.0.0.1:{harness.management_port()}"})
    stage.uri = harness.AMQP


def _problems(stage):
    return [one["what"] for one in stage.daemon.status()["problems"] if one["problem"] == "stranded"]


@proxied()
def spilled_jobs_run_once_and_paused_ones_wait_for_their_resume(stage):
    bodies = _leave_spilled_jobs(stage, PAUSED)
    _start_sidecar(stage)
    worker = stage.worker(prefetch=10, queue=stage.work)
    equal(sorted(worker.work(len(bodies))), bodies)
    deep.expect_empty(stage)
    equal(stage.ready(harness.pause_queues(stage.intake)[0]), len(PAUSED), "paused jobs")
    wait_until(lambda: _problems(stage) == ["jobs that the proxy has paused wait in its spill queues"], what=stage.daemon.status)

    assert f"restored: {len(PAUSED)}" in cli(stage, "resume", "export")
    equal(sorted(worker.work(len(PAUSED))), sorted(PAUSED))
    wait_until(lambda: not _problems(stage), what=stage.daemon.status)
    equal((stage.ready(stage.work), stage.ready(stage.dead)), (0, 0), "repeated and dead jobs")


@proxied()
def spilled_jobs_push_none_out_of_an_intake_with_a_limit_and_outlast_a_stop(stage):
    bodies = _leave_spilled_jobs(stage)
    wait_until(lambda: stage.ready() == stage.unsettled(), what="the proxy's jobs to return")
    n_in_intake = stage.ready()
    stage.set_policy({"max-length": n_in_intake})
    _start_sidecar(stage)
    worker = stage.worker()
    done = worker.work(n_in_intake + WINDOW // 2)
    equal(stage.daemon.stop(), 0)
    assert "event=spill.left" in stage.daemon.log(), stage.daemon.log()

    stage.daemon.start()
    equal(sorted(done + worker.work(len(bodies) - len(done))), bodies)
    deep.expect_empty(stage)
    equal(stage.ready(stage.dead), 0, "dead jobs")


harness.main(globals())
