"""Jobs that need not run twice, and queues that must not disappear with their jobs."""
import signal

import pika
from scene import INTAKE, WITH_GRPC, Scene, equal, harness, intake, wait_calm, wait_for, wait_until
from proxy import Proxy


def a_clean_stop_runs_no_job_twice():
    with Scene() as scene:
        scene.publish(400)
        daemon = scene.daemon()
        for _ in range(4):
            workers = [scene.worker(daemon) for _ in range(4)]
            jobs = [worker.take() for worker in workers]
            # A worker's trial of its permissions may take one job straight from RabbitMQ, which the daemon then does not hold.
            wait_for(daemon, "an empty intake", lambda s: s["republishing"] == 0 and scene.ready() == 0)
            daemon.signal(signal.SIGTERM)
            daemon.wait_log("event=stopping")
            for worker, job in zip(reversed(workers), reversed(jobs)):
                worker.finish(job)
            equal(daemon.process.wait(60), 0, "exit code")
            daemon.start()
        scene.finish_all(daemon)


def _starts_nothing_while_cut_off(scene, other_consumers_seen):
    with Proxy(harness.amqp_port()) as proxy:
        daemon = scene.daemon(settings={"proxy.upstream": f"127.0.0.1:{harness.amqp_port()}"}, uri=proxy.uri())
        worker = scene.worker(daemon)
        wait_until(lambda: daemon.status()["hold"]["state"] == "holding", what="a held queue")
        scene.publish(50)
        job = worker.take()
        wait_for(daemon, "all jobs held", lambda s: s["held"] == 50)
        other = scene.daemon(settings={"instance": "second", "intake.idle_after": "0"})
        wait_for(daemon, "the other replica", other_consumers_seen)
        proxy("refuse on")
        for number in proxy.connections():
            proxy(f"close {number} rst")
        wait_for(daemon, "a lost connection", lambda s: s["unbacked"] == 50)
        worker.finish(job)
        scene.finish_all(other, at_most_twice=1)
        equal(worker.poll(), [], "jobs started from memory")


def a_replica_that_is_cut_off_from_a_quorum_queue_starts_nothing():
    with Scene(limit=4) as scene:
        _starts_nothing_while_cut_off(scene, lambda s: True)


def a_replica_that_is_cut_off_from_a_shared_classic_queue_starts_nothing():
    with Scene({"x-queue-type": "classic"}, limit=None) as scene:
        _starts_nothing_while_cut_off(scene, lambda s: s["shared"])


def an_auto_delete_intake_outlives_a_burst_of_large_jobs():
    """The daemon's user cannot see that the queue is auto-delete, or the daemon would step aside."""
    with Scene({}, limit=None, auto_delete=True) as scene:
        daemon = scene.daemon(settings={"intake.window_bytes": "256KiB"}, uri=scene.user("blind", "^harbinger", ".*", ".*"))
        worker = scene.worker(daemon)
        daemon.wait_serving()
        scene.publish(100)
        wait_for(daemon, "a large prefetch", lambda s: s["held"] == 100)
        daemon.signal(signal.SIGSTOP)
        scene.publish(40, size=30_000)
        daemon.signal(signal.SIGCONT)
        wait_for(daemon, "a pause", lambda s: s["state"] == "paused")
        worker.work(140)
        scene.finish_all(daemon)


def an_auto_delete_intake_outlives_the_pause_between_two_pulls():
    """The proxy passes AMQP workers of such a queue to RabbitMQ, but it has to serve those of gRPC."""
    with Scene({}, limit=None, auto_delete=True) as scene:
        scene.publish(20)
        daemon = scene.daemon(settings=WITH_GRPC)
        scene.pull_one(daemon)
        wait_for(daemon, "an intake that keeps one subscription", lambda s: s["limit"] == 1 and s["held"] <= 1)
        wait_calm(daemon)
        wait_until(lambda: scene.ready() >= 18, what="the jobs back in the intake")
        scene.finish_all(daemon)


def delete_if_empty_is_refused_while_jobs_are_held():
    with Scene({}, limit=None) as scene:
        scene.publish(5)
        daemon = scene.daemon(settings={"intake.idle_after": "0"})
        wait_for(daemon, "all jobs held", lambda s: s["held"] == 5)
        with harness.connect(scene.address(daemon)[0]) as connection:
            try:
                connection.channel().queue_delete(INTAKE, if_empty=True)
                refusal = None
            except pika.exceptions.ChannelClosedByBroker as error:
                refusal = error.reply_code, error.reply_text
            equal(refusal, (406, f"PRECONDITION_FAILED - queue '{INTAKE}' in vhost '/' not empty"), "the answer")
            scene.finish_all(daemon)
            equal(connection.channel().queue_delete(INTAKE, if_empty=True).method.message_count, 0, "deleted jobs")


def a_single_active_consumer_queue_that_the_daemon_cannot_recognise_gets_a_whole_window():
    """Although the first job is never acknowledged. The daemon lacks the permission to see the queue's arguments."""
    for kind in ("classic", "quorum"):
        with Scene({"x-queue-type": kind, "x-single-active-consumer": True}, limit=None) as scene:
            scene.publish(200)
            daemon = scene.daemon(settings={"intake.channels": 1, "intake.window": 50},
                                  uri=scene.user("sidecar", "^harbinger[.]", ".*", ".*"))
            worker = scene.worker(daemon, 2)
            endless = worker.take()
            worker.work(100)
            wait_for(daemon, "a whole window", lambda s: s["held"] >= 50)
            assert intake(daemon)["held"] <= 101, intake(daemon)
            worker.finish(endless)
            worker.close()
            scene.finish_all(daemon)


harness.main(globals())
