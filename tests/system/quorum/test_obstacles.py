"""Jobs have one return to spare and Harbinger cannot publish: it takes no backlog, and still serves workers."""
from scene import (FULL_WORK_QUEUE, INTAKE, OWN_COUNT, QUORUM, TO_DEAD, WORK, Scene, alarm, cut, equal, harness, intake, managed,
                   only_failures_count, wait_calm, wait_until)
from proxy import Proxy

NO_WRITE = (".*", "^harbinger[.]reports", ".*")


def _serves_without_a_backlog(scene, daemon):
    """Through three crashes, each of which costs every held job a delivery."""
    for _ in range(3):
        worker = scene.worker(daemon)
        worker.work(2)
        wait_calm(daemon)
        assert intake(daemon)["held"] <= 1, intake(daemon)
        equal(daemon.http("/readyz")[0], 200, "/readyz")
        daemon.kill()
        worker.close()
        daemon.start()
    scene.finish_all(daemon, at_most_twice=3)


def a_missing_permission():
    with Scene() as scene:
        scene.publish(60)
        scene.wear(2)
        daemon = scene.daemon(settings=OWN_COUNT, uri=scene.user("sidecar", *NO_WRITE))
        _serves_without_a_backlog(scene, daemon)


def a_job_that_cannot_be_parked_either_keeps_no_job_out():
    with Scene() as scene:
        scene.publish(5)
        scene.wear(2)
        daemon = scene.daemon(settings={"broker.max_attempts": 1}, uri=scene.user("sidecar", *NO_WRITE))
        worker = scene.worker(daemon)
        worker.work(1)  # a new consumer's first job can come straight from RabbitMQ
        worker.channel.basic_nack(worker.take()[0].delivery_tag)
        worker.work(3)
        wait_until(lambda: daemon.status()["broker"]["parking"]["stuck"] == 1, what="one job that cannot be parked")


def an_alarm():
    with Scene() as scene:
        scene.publish(60)
        scene.wear(2)
        daemon = scene.daemon(settings=OWN_COUNT)
        with alarm():
            _serves_without_a_backlog(scene, daemon)


def a_spent_job_stays_until_it_can_be_copied():
    """Where a requeue costs it nothing, it goes back at once."""
    with Scene() as scene:
        scene.publish(1, type="export")
        scene.wear(3)
        with alarm():
            daemon = scene.daemon(settings={"key.label": "[type]", "max_running.export": 0})
            with harness.connect(scene.address(daemon)[0]) as connection:  # a poll has no trial, which could bring it the job
                channel = connection.channel()
                wait_until(lambda: not channel.basic_get(INTAKE)[0] and intake(daemon)["held"] == 1, what="the job in Harbinger")
            if only_failures_count():
                wait_until(lambda: intake(daemon)["held"] == 0, what="the job's return during the alarm")
            else:
                daemon.wait_log("event=intake.copies_wait")
        wait_until(lambda: intake(daemon)["held"] == 0, what="the job's return")
        equal(daemon.log().count("event=intake.copies_wait"), 0 if only_failures_count() else 1, "log lines")
        equal(daemon.stop(), 0, "exit code")
        scene.finish_all(scene.daemon())


def a_full_intake():
    with Scene({**QUORUM, **TO_DEAD, "x-overflow": "reject-publish"}) as scene:
        scene.publish(60)
        scene.wear(2)
        scene.set_policy(INTAKE, {"max-length": 5})
        daemon = scene.daemon(settings={**OWN_COUNT, **managed()})
        _serves_without_a_backlog(scene, daemon)


def the_sidecar_takes_nothing_during_an_alarm():
    with Scene() as scene:
        scene.publish(3)
        scene.wear(2)
        with alarm():
            daemon = scene.daemon("sidecar")
            worker = scene.worker(daemon)
            for _ in range(4):
                wait_until(lambda: "alarm" in daemon.http("/readyz")[1], what="the reason in /readyz")
                equal(intake(daemon)["received"], 0, "deliveries")
                daemon.kill()
                daemon.start()
        worker.close()
        scene.finish_all(daemon)


def the_sidecar_waits_while_both_queues_are_full():
    with Scene({**QUORUM, **TO_DEAD, "x-overflow": "reject-publish"}) as scene, Proxy(harness.amqp_port()) as proxy:
        scene.publish(100)
        scene.wear(2)
        scene.set_policy(INTAKE, {"max-length": 5})
        scene.set_policy(WORK, FULL_WORK_QUEUE)
        daemon = scene.daemon("sidecar", uri=proxy.uri())  # it creates the work queue
        equal(daemon.stop(), 0, "exit code")
        busy = scene.worker(daemon)
        with harness.delivery_timeout(2):  # a channel reads the setting when it opens
            daemon.start()
            daemon.wait_log("event=consumer.down")
        if only_failures_count():  # the timeout has cost no delivery, so the daemon may take the job again
            cut(daemon, proxy)
        received = intake(daemon)["received"]
        harness.time.sleep(3)  # it would have consumed again by now
        equal(intake(daemon)["received"], received, "deliveries")
        equal(daemon.http("/readyz")[0], 503, "/readyz")
        scene.clear_policy(WORK)
        busy.close()
        scene.finish_all(daemon, at_most_twice=2)


def the_sidecar_takes_no_more_than_fits_into_the_work_queue():
    with Scene({**QUORUM, **TO_DEAD, "x-overflow": "reject-publish"}) as scene:
        scene.channel.queue_declare(WORK, durable=True,
                                    arguments={"x-max-priority": 2, "x-max-length": 2, "x-overflow": "reject-publish"})
        scene.publish(100)
        scene.wear(2)
        scene.set_policy(INTAKE, {"max-length": 5})
        daemon = scene.daemon("sidecar", managed())
        worker = scene.worker(daemon)
        for _ in range(60):
            worker.work(1)
            assert intake(daemon)["prefetch"] <= 2, intake(daemon)
        worker.close()
        scene.finish_all(daemon, at_most_twice=2)


harness.main(globals())
