"""A pause lasts until it is resumed, and its jobs wait where no worker consumes them. Spilling is off."""
import json
import re
import subprocess
import time

import deep
from deep import CLASSIC, QUORUM, WINDOW, cli, equal, flood, harness, numbers, proxied, wait_until

# It needs several parts in the record, and has characters that RabbitMQ's refusals could garble.
LONG_KIND = "App\\Jobs\\Exporter's::Übersicht." + "x" * 90


def _start(stage, arguments=None, settings=None):
    """Returns the names of the lanes."""
    lanes = harness.pause_queues(stage.intake)
    stage.declare(arguments)
    stage.callback(harness.delete_queues, *lanes)
    stage.start({**deep.SETTINGS, "spill.enabled": "false", "intake.channels": 1, "intake.window": WINDOW, **(settings or {})})
    return lanes


def _wait_put_aside(stage, count):
    """Waits until RabbitMQ has read the acks too, so that no job runs twice after a crash."""
    wait_until(lambda: stage.daemon.status()["fairness"]["paused_jobs"] == count and stage.unsettled() == 0,
               what=stage.daemon.status)


def _wait_no_slot_wanted(stage):
    wait_until(lambda: json.loads(stage.daemon.http("/scale")[1]).get("wanted_slots") == 0, what="no wanted slot")


def _holding_worker(stage):
    worker = stage.worker()
    wait_until(lambda: stage.daemon.status()["hold"]["state"] == "holding", what="holding")
    return worker


@proxied()
def a_pause_outlasts_a_full_window_a_bypass_and_a_crash_and_its_jobs_come_back_in_order(stage):
    _start(stage)
    worker, job = stage.busy_worker()
    flood(stage, range(WINDOW // 2), type=LONG_KIND)
    stage.wait_held(WINDOW // 2)
    assert "paused1" in cli(stage, "pause", LONG_KIND)
    flood(stage, range(WINDOW // 2, 3 * WINDOW), type=LONG_KIND)
    wait_until(lambda: stage.unsettled() == 1, what="only the running job in the intake")
    job.ack()
    _wait_put_aside(stage, 3 * WINDOW)
    address = re.findall(r"event=http.up address=(\S+)", stage.daemon.log())[-1]
    shown = subprocess.check_output([str(harness.BUILD / "src/cli/harbinger"), "status", "--http", address], text=True)
    assert "jobs wait in RabbitMQ for 'harbinger resume'" in shown, shown
    _wait_no_slot_wanted(stage)

    assert "The bypass stays recorded" in cli(stage, "bypass", stage.intake, "--timeout", "1", code=1)
    wait_until(lambda: stage.daemon.status()["hold"]["state"] == "passing", what="passing")
    stage.publish(["passed"], type="mail")
    equal(worker.work(1), ["passed"])
    equal(stage.daemon.status()["fairness"]["paused_kinds"], 1)
    cli(stage, "bypass", stage.intake, "--off")
    worker.close()
    _wait_put_aside(stage, 3 * WINDOW)
    stage.daemon.kill()
    stage.daemon.start()

    worker = _holding_worker(stage)
    stage.publish([3 * WINDOW], type=LONG_KIND)
    stage.publish(["mail"], type="mail")
    equal(worker.work(1), ["mail"])
    _wait_put_aside(stage, 3 * WINDOW + 1)
    assert "warning" not in cli(stage, "resume", LONG_KIND)
    equal(worker.work(3 * WINDOW + 1), numbers(3 * WINDOW + 1))


@proxied(CLASSIC)
def a_pause_adds_no_predictions(stage):
    _start(stage)
    worker = _holding_worker(stage)
    cli(stage, "pause", "export")
    wait_until(lambda: stage.daemon.status()["fairness"]["paused_kinds"] == 1, what="the pause")
    stage.publish(["first"], type="export")
    _wait_put_aside(stage, 1)
    before = sum(stage.daemon.status()["predictor"]["outcomes"].values())
    stage.publish(["mail"], type="mail")
    equal(worker.work(1), ["mail"])
    equal(sum(stage.daemon.status()["predictor"]["outcomes"].values()), before + 1, "predictions")


@proxied(CLASSIC)
def without_a_daemon_a_resume_fills_the_queue_only_to_its_limit_and_leaves_other_kinds_paused(stage):
    lanes = _start(stage, {"x-max-length": 20})
    worker = _holding_worker(stage)
    for kind in "export", "import":
        cli(stage, "pause", kind)
    for n in range(0, 30, 10):
        stage.publish(numbers(30)[n:n + 10], type="export")
        _wait_put_aside(stage, n + 10)
    stage.publish(["import"], type="import")
    _wait_put_aside(stage, 31)
    worker.close()
    equal(stage.daemon.stop(), 0)
    equal(stage.ready(), 0, "restored by the stop")

    assert "left: 10" in cli(stage, "resume", "export", code=1)
    worker = stage.worker(uri=harness.AMQP)
    equal(worker.work(20), numbers(20))
    assert "restored: 10" in cli(stage, "resume", "export")
    equal(worker.work(10), numbers(30)[20:])
    equal((stage.ready(lanes[1]), stage.ready(stage.dead)), (1, 0))
    assert "restored: 1" in cli(stage, "spill", "restore", "--delete")
    equal(worker.work(1), ["import"])


@proxied(QUORUM)
def a_purge_covers_paused_jobs_and_a_ttl_keeps_running(stage):
    lanes = _start(stage)
    stage.direct.queue_declare(lanes[0], durable=True)  # as if the intake had been classic before
    worker = _holding_worker(stage)
    cli(stage, "pause", "export")
    stage.publish(["kept"], type="export")
    _wait_put_aside(stage, 1)
    equal(deep.persistent_jobs(lanes[:1]), 1, "paused jobs that outlast a restart")
    stage.publish(["late"], type="export", expiration="500")
    wait_until(lambda: stage.unsettled() == 0, what="an empty intake")
    time.sleep(0.5)  # the job's expiration
    cli(stage, "resume", "export")
    equal(worker.work(1), ["kept"])
    wait_until(lambda: stage.ready(stage.dead) == 1, what="the expired job")
    cli(stage, "pause", "export")
    stage.publish(["purged"], type="export")
    _wait_put_aside(stage, 1)
    assert "purged: 1 from the spill queues" in cli(stage, "purge", "--yes")
    _wait_put_aside(stage, 0)


@proxied(CLASSIC)
def jobs_that_their_lane_refuses_stay_in_the_window_and_the_operator_is_told(stage):
    lanes = _start(stage)
    stage.direct.queue_declare(lanes[0], durable=True, arguments={"x-max-length": 0, "x-overflow": "reject-publish"})
    worker = _holding_worker(stage)
    cli(stage, "pause", "export")
    stage.publish(numbers(5), type="export")
    stage.publish(["mail"], type="mail")
    equal(worker.work(1), ["mail"])
    stage.daemon.wait_log("event=spill.paused")
    stage.daemon.wait_log("paused jobs wait in the window")
    cli(stage, "resume", "export")
    equal(sorted(worker.work(5)), numbers(5))


@proxied(CLASSIC)
def a_pause_without_workers_takes_the_jobs_that_wait_already(stage):
    _start(stage)
    stage.publish(numbers(3), type="export")
    cli(stage, "pause", "export")
    _wait_put_aside(stage, 3)
    _wait_no_slot_wanted(stage)


@proxied(CLASSIC)
def a_lane_goes_to_another_kind_only_when_its_resumed_jobs_have_run(stage):
    lanes = _start(stage)
    worker = _holding_worker(stage)
    cli(stage, "pause", "export")
    stage.publish(numbers(3), type="export")
    _wait_put_aside(stage, 3)
    cli(stage, "resume", "export")
    wait_until(lambda: stage.ready(lanes[0]) == 0, what="the resumed jobs in the daemon")
    assert "paused2" in cli(stage, "pause", "import")
    equal(worker.work(3), numbers(3))
    wait_until(lambda: stage.direct.queue_declare(lanes[0], passive=True).method.consumer_count == 0, what="an unread lane")
    assert "paused1" in cli(stage, "pause", "mail")


@proxied(CLASSIC)
def a_resume_moves_the_jobs_itself_if_the_replica_that_holds_does_not_read_their_lane(stage):
    """The daemon has no permission for names that begin with harbinger.pause, and needs none."""
    harness.ctl("add_user", stage.intake, "secret")
    stage.callback(harness.ctl, "delete_user", stage.intake)
    harness.ctl("set_permissions", "-p", "/", stage.intake, "^(?!harbinger.pause)", "^(?!harbinger.pause)", "^(?!.*[.]paused1$)")
    _start(stage, settings={"amqp.uri": harness.AMQP.replace("guest:guest", f"{stage.intake}:secret")})
    stage.daemon.settings["amqp.uri"] = harness.AMQP  # for the commands
    worker = _holding_worker(stage)
    cli(stage, "pause", "export")
    stage.publish(numbers(3), type="export")
    _wait_put_aside(stage, 3)
    assert "restored: 3" in cli(stage, "resume", "export")
    equal(worker.work(3), numbers(3))
    assert "pause.unavailable" not in stage.daemon.log()


@proxied(CLASSIC)
def a_resume_fails_if_it_cannot_count_the_lane(stage):
    lanes = _start(stage)
    equal(stage.daemon.stop(), 0)
    cli(stage, "pause", "export")
    stage.direct.queue_declare(lanes[0], exclusive=True)
    stage.callback(stage.direct.queue_delete, lanes[0])
    assert "RESOURCE_LOCKED" in cli(stage, "resume", "export", code=1)


@proxied()
def a_bypass_is_done_only_when_the_paused_jobs_are_back_in_their_queue(stage):
    """Its success tells the operator that the queue may be deleted, which would drop them."""
    _start(stage)
    cli(stage, "pause", "export")
    stage.publish(numbers(3), type="export")
    _wait_put_aside(stage, 3)
    cli(stage, "bypass", stage.intake, "--timeout", "1", code=1)
    wait_until(lambda: stage.daemon.status()["hold"]["state"] == "passing", what="passing")
    refusal = cli(stage, "bypass", stage.intake, "--timeout", "1", code=1)
    assert "3 of them belong to paused kinds; 'harbinger resume'" in refusal, refusal
    cli(stage, "resume", "export")
    assert "all waiting jobs are in RabbitMQ" in cli(stage, "bypass", stage.intake)
    wait_until(lambda: stage.ready() == 3, what="the jobs in their queue")


@proxied(CLASSIC)
def paused_jobs_go_with_a_deleted_queue_and_the_pause_stays(stage):
    lanes = _start(stage)
    cli(stage, "pause", "export")
    stage.publish(numbers(3), type="export")
    _wait_put_aside(stage, 3)
    stage.direct.queue_delete(stage.intake)
    wait_until(lambda: stage.ready(lanes[0]) == 0, what="an empty lane")
    equal(stage.daemon.status()["fairness"]["paused_kinds"], 1)


harness.main(globals())
