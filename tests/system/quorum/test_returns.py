"""Each way in which Harbinger returns jobs, repeated more often than the delivery limit allows: no job is lost."""
from scene import (DEAD, FULL_WORK_QUEUE, HOLD_ALL, INTAKE, QUORUM, TO_DEAD, WITH_GRPC, WORK, Scene, count_of, cut, equal,
                   harness, intake, only_failures_count, wait_asleep, wait_calm, wait_for, wait_until, worker_for_held)
from proxy import Proxy

ROUNDS = 5


def _holds_all(scene, daemon):
    wait_for(daemon, "all jobs held", lambda s: s["held"] == scene.outstanding() and s["republishing"] == s["unbacked"] == 0)
    wait_calm(daemon)


def _holds_some(daemon):
    wait_for(daemon, "a job held", lambda s: s["held"] > s["unbacked"])
    wait_calm(daemon)


def a_worker_that_comes_and_goes_loses_nothing():
    """The jobs have a user_id, so they are requeued."""
    with Scene() as scene:
        scene.publish(150, user_id="guest")
        daemon = scene.daemon()
        for visit in range(ROUNDS):
            worker = scene.worker(daemon)
            worker.work(1)
            if visit == 0:
                _holds_all(scene, daemon)
            _holds_some(daemon)
            worker.close()
            wait_asleep(daemon)
            wait_until(lambda: scene.ready() == scene.outstanding(), what="the backlog visible in RabbitMQ")
        equal(intake(daemon)["republished"], 0, "copies")
        scene.finish_all(daemon)


def _restarts_and_kills_lose_nothing(count):
    with Scene() as scene:
        scene.publish(count, user_id="guest")
        daemon = scene.daemon(settings=HOLD_ALL)
        _holds_all(scene, daemon)
        for end in [daemon.stop] * 4 + [daemon.kill] * 4:
            end()
            daemon.start()
            _holds_some(daemon)
        scene.finish_all(daemon)


def restarts_and_kills_lose_nothing():
    _restarts_and_kills_lose_nothing(150)


def restarts_and_kills_do_not_wear_out_a_single_job():
    """Among many returned jobs, each return strikes another one, because RabbitMQ puts it behind the others."""
    _restarts_and_kills_lose_nothing(1)


def kills_do_not_wear_out_the_jobs_of_a_paused_kind():
    """The worker uses gRPC, because the trial of an AMQP worker at RabbitMQ could bring it an export."""
    with Scene() as scene:
        daemon = scene.daemon(settings={**WITH_GRPC, "key.label": "[type]", "max_running.export": 0})
        scene.publish(3, type="export")
        for _ in range(4):
            scene.publish(1, type="mail")
            equal(scene.pull_one(daemon), scene.published - 1, "the job")
            scene.wait_unsettled(3)
            wait_calm(daemon)
            daemon.kill()
            daemon.start()
        equal(daemon.stop(), 0, "exit code")
        scene.finish_all(scene.daemon())


def a_kill_costs_one_delivery_whatever_the_number_of_channels():
    with Scene() as scene:
        scene.publish(90)
        daemon = scene.daemon(settings={**HOLD_ALL, "intake.channels": 8, "intake.window": 40})
        _holds_all(scene, daemon)
        daemon.kill()
        wait_until(lambda: scene.ready() + scene.ready(DEAD) == 90, what="all jobs returned")
        equal([count_of(job) for job in harness.get_all(scene.channel, INTAKE)], [1] * 90, "delivery counts")


def a_stop_or_a_kill_costs_only_one_of_the_returned_jobs_a_delivery():
    with Scene() as scene:
        scene.publish(30)
        scene.wear(1)
        daemon = scene.daemon(settings=HOLD_ALL)
        _holds_some(daemon)
        daemon.stop()
        daemon.start()
        _holds_some(daemon)
        daemon.kill()
        counts = [count_of(job) for job in scene.take_all(30)]
        assert min(counts) == 1 and sum(counts) <= 30 + 2, counts


def _restarts_before_a_full_work_queue_lose_nothing(count, settings=None):
    with Scene() as scene:
        scene.set_policy(WORK, FULL_WORK_QUEUE)
        scene.publish(count)
        daemon = scene.daemon("sidecar", settings)
        busy = scene.worker(daemon)
        _holds_some(daemon)
        for end in [daemon.stop, daemon.kill] * 3:
            end()
            daemon.start()
            _holds_some(daemon)
        scene.clear_policy(WORK)
        busy.close()
        scene.finish_all(daemon, at_most_twice=3)


def restarts_before_a_full_work_queue_lose_nothing():
    _restarts_before_a_full_work_queue_lose_nothing(100)


def restarts_before_a_full_work_queue_do_not_wear_out_a_single_job():
    """A quorum work queue refuses jobs only when it is over its limit, so all would fit."""
    _restarts_before_a_full_work_queue_lose_nothing(3, {"work.type": "classic"})


def consumer_timeouts_lose_nothing():
    with harness.delivery_timeout(1), Scene() as scene:
        scene.publish(40)
        daemon = scene.daemon(settings={**HOLD_ALL, "intake.channels": 1})
        daemon.wait_log("event=consumer.down")
        if only_failures_count():  # RabbitMQ does not name the timeout, and the daemon guesses none so short
            wait_until(lambda: daemon.log().count("event=consumer.down") >= ROUNDS,
                       what=lambda: f"more timeouts than the limit allows:\n{daemon.log()[-3000:]}")
        else:  # now the daemon knows the node's setting, and returns what it holds just before the next timeout
            wait_for(daemon, "three renewals", lambda s: s["renewed"] >= 3)
            equal(intake(daemon)["prefetch"], 1, "the prefetch")
        scene.finish_all(daemon, at_most_twice=40)  # a timeout may strike while the worker has them


def large_jobs_are_never_returned():
    with Scene() as scene:
        scene.publish(60, size=20_000)
        daemon = scene.daemon(settings={"intake.window_bytes": "256KiB", **HOLD_ALL})
        wait_for(daemon, "half of the bytes held", lambda s: s["held_bytes"] > 128 << 10)
        scene.finish_all(daemon)
        equal(intake(daemon)["redelivered"], 0, "redeliveries")


def bursts_of_large_jobs_after_small_ones_lose_nothing():
    with Scene() as scene:
        daemon = scene.daemon(settings={"intake.window_bytes": "256KiB", **HOLD_ALL})
        for _ in range(3):
            scene.publish(120)
            wait_for(daemon, "a large prefetch", lambda s: s["prefetch"] > 60)
            daemon.signal(harness.signal.SIGSTOP)  # so that the whole burst is in flight at once
            scene.publish(40, size=30_000)
            daemon.signal(harness.signal.SIGCONT)
            wait_for(daemon, "a pause", lambda s: s["state"] == "paused")
            wait_calm(daemon)
            assert intake(daemon)["held_bytes"] <= (256 << 10) + 31_000, intake(daemon)
            scene.finish_all(daemon)
        assert daemon.metrics()["harbinger_intake_overflow_total"] > 0


def lost_connections_after_a_burst_of_large_jobs_leave_each_job_a_delivery():
    """The daemon knows only the limit of 3, so the policy dead-letters a job that it would leave without a delivery to spare."""
    with Scene() as scene, Proxy(harness.amqp_port()) as proxy:
        scene.set_policy(INTAKE, {"delivery-limit": 2})
        daemon = scene.daemon(settings={"intake.window_bytes": "256KiB", "proxy.upstream": f"127.0.0.1:{harness.amqp_port()}",
                                        **HOLD_ALL}, uri=proxy.uri())
        scene.publish(120)
        wait_for(daemon, "all jobs held", lambda s: s["held"] == 120)
        daemon.signal(harness.signal.SIGSTOP)  # so that the whole burst is in flight at once
        for _ in range(12):
            scene.publish(10, size=30_000)
            scene.publish(30)
        daemon.signal(harness.signal.SIGCONT)
        wait_for(daemon, "a pause", lambda s: s["state"] == "paused")
        wait_calm(daemon)
        for _ in range(2):
            cut(daemon, proxy)
            wait_for(daemon, "redeliveries", lambda s: s["unbacked"] < s["held"])
            wait_calm(daemon)
        assert daemon.metrics()["harbinger_intake_overflow_total"] > 0
        scene.finish_all(daemon)


def a_replica_that_is_full_after_a_lost_connection_returns_nothing_in_a_loop():
    settings = {"intake.window_bytes": "256KiB", **HOLD_ALL}
    with Scene(limit=4) as scene, Proxy(harness.amqp_port()) as proxy:
        first = scene.daemon(settings={**settings, "proxy.upstream": f"127.0.0.1:{harness.amqp_port()}"}, uri=proxy.uri())
        busy = scene.worker(first)
        scene.publish(100, size=10_000)  # only now, or the trial of the worker would get a job from behind the window
        long_job = busy.take()
        wait_calm(first)
        proxy("refuse on")
        for number in proxy.connections():
            proxy(f"close {number} rst")
        wait_until(lambda: scene.ready() == 100, what="all jobs back in the intake")
        second = scene.daemon(settings={**settings, "instance": "second"})
        other = scene.worker(second, 15)
        other.fill()
        proxy("refuse off")
        wait_for(first, "a subscription", lambda s: s["channels_up"] > 0)
        wait_calm(first)
        assert intake(first)["redelivered"] <= 100, intake(first)
        busy.finish(long_job)
        busy.close()
        other.close()
        second.stop()
        scene.finish_all(first, at_most_twice=1)


def a_job_that_runs_through_three_lost_connections_runs_once():
    """The job's redelivery may come last, so its worker stays. An intake that sleeps forgets the acks that it could not apply."""
    with Scene() as scene, Proxy(harness.amqp_port()) as proxy:
        scene.publish(20)
        daemon = scene.daemon(settings={**HOLD_ALL, "proxy.upstream": f"127.0.0.1:{harness.amqp_port()}"}, uri=proxy.uri())
        busy = worker_for_held(scene, daemon, 20)
        long_job = busy.take()
        _holds_all(scene, daemon)
        for _ in range(3):
            cut(daemon, proxy)
            _holds_some(daemon)
        busy.finish(long_job)
        busy.work(19)
        wait_for(daemon, "the redelivery of each job", lambda s: s["recognised"] >= 20 and s["held"] == scene.ready() == 0)
        busy.close()
        scene.finish_all(daemon)


def with_a_known_limit_below_3_it_holds_only_what_workers_can_start():
    for limit in (0, 2):
        with Scene({**QUORUM, **TO_DEAD, "x-delivery-limit": limit}, limit=None) as scene:
            scene.publish(30)
            daemon = scene.daemon()
            for _ in range(4):
                worker = scene.worker(daemon)
                worker.work(2)
                wait_calm(daemon)
                assert intake(daemon)["held"] <= 2, intake(daemon)
                last = worker.take()  # a close would return it, which costs it a delivery as it does without Harbinger
                worker.channel.basic_cancel(last[0].consumer_tag)
                worker.finish(last)
                worker.close()
                wait_asleep(daemon)
            assert "set it to 3 or more" in intake(daemon)["limited"] and "event=intake.limited" in daemon.log()
            equal(scene.ready(DEAD), 0, f"dead-lettered from {INTAKE}")
            scene.finish_all(daemon)


harness.main(globals())
