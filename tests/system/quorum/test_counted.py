"""Jobs that come with a delivery count are not held back, and the other jobs are still ordered."""
import signal
import time

from scene import (DEAD, HOLD_ALL, INTAKE, Scene, count_of, cut, equal, harness, intake, only_failures_count, wait_calm,
                   wait_for, wait_until)
from proxy import Proxy

KINDS = {"key.label": "[type]"}


def _learn(scene, worker):
    """Shows the daemon that jobs of the type `long` take longer than those of the type `short`."""
    for _ in range(3):
        scene.publish(1, type="long")
        job = worker.take()
        time.sleep(0.15)
        worker.finish(job)
        scene.publish(1, type="short")
        worker.work(1)


def _publish_long_then_short(scene):
    """Returns the numbers of the short jobs."""
    scene.publish(10, type="long")
    scene.publish(5, type="short")
    return list(range(scene.published - 5, scene.published))


def _replica(scene, name):
    return scene.daemon(settings={"instance": name, "intake.idle_after": "60s"})


def _serve_returned(scene, settings, *prefetches):
    """Returns a daemon and its workers. The jobs return once while these start, so that no worker's trial gets one."""
    wait_until(lambda: scene.ready() == scene.published, what="all jobs in the intake")
    with harness.connect() as connection:
        channel = connection.channel()
        for _ in range(scene.published):
            channel.basic_get(INTAKE)
        daemon = scene.daemon(settings={**settings, "intake.hold": "always"})
        workers = [scene.worker(daemon, prefetch) for prefetch in prefetches]
        daemon.wait_serving()
        wait_until(lambda: not harness.prefetches(INTAKE, "^(ctag|amq.harbinger)"), what="the end of the trials")
    return daemon, workers


def returned_jobs_are_taken_one_for_each_slot():
    """So a crash costs only the running jobs a delivery, as on plain RabbitMQ."""
    with Scene() as scene:
        scene.publish(20)
        scene.wear(1)
        daemon, workers = _serve_returned(scene, {}, 1, 2)
        for worker in workers:
            worker.fill()
        wait_calm(daemon)
        running = {int(body) for worker in workers for _, _, body in worker.in_hand}
        equal(scene.ready(), 17, "jobs left in RabbitMQ")
        daemon.kill()
        equal({int(job[2]): count_of(job) for job in scene.take_all(20)},
              {number: 3 if number in running else 2 for number in range(20)}, "the counts")


def returned_jobs_run_first_and_the_ordering_resumes_after_them():
    with Scene() as scene, Proxy(harness.amqp_port()) as proxy:
        daemon = scene.daemon(settings={**KINDS, "proxy.upstream": f"127.0.0.1:{harness.amqp_port()}"}, uri=proxy.uri())
        worker = scene.worker(daemon)
        _learn(scene, worker)
        returned = list(range(scene.published, scene.published + 8))
        scene.publish(8, type="long")
        worker.fill()
        wait_for(daemon, "all jobs held", lambda s: s["held"] == 8)
        cut(daemon, proxy)
        short = _publish_long_then_short(scene)
        equal(sorted(worker.work(8)), returned, "the first jobs")
        worker.fill()
        wait_for(daemon, "the new jobs held", lambda s: s["held"] == 15)
        equal(worker.work(6)[1:], short, "the jobs after the one that was running")
        worker.close()
        scene.finish_all(daemon)


def returned_jobs_overtake_the_jobs_that_a_replica_holds():
    """The replica that dies has no worker. With one, it could give jobs away between the count and the kill."""
    with Scene(limit=4) as scene:
        survivor = _replica(scene, "b")
        worker = scene.worker(survivor)
        scene.publish(50)  # its prefetch grows only with a backlog, and no longer once returned jobs come
        wait_for(survivor, "a wide prefetch", lambda s: s["prefetch"] >= 40)
        worker.work(50)
        wait_for(survivor, "the acks", lambda s: s["held"] == 0)
        victim = scene.daemon(settings={**HOLD_ALL, "instance": "a"})
        victim.wait_log(f'event=consumer.up vhost="/" queue={INTAKE} ')
        scene.publish(40)
        wait_until(lambda: intake(victim)["held"] + intake(survivor)["held"] == 40, what="all jobs held")
        n_returned = intake(victim)["held"]
        assert 0 < n_returned < 39, n_returned
        worker.fill()
        victim.kill()
        wait_for(survivor, "all jobs held", lambda s: s["held"] == 40)
        worker.work(1)
        marks = []
        for _ in range(39):
            job = worker.take()
            marks.append(job[0].redelivered)
            worker.finish(job)
        equal(marks, n_returned * [True] + (39 - n_returned) * [False], "the marks")


def a_count_from_another_queue_does_not_narrow_the_window():
    with Scene() as scene:
        scene.publish(20, headers={"x-delivery-count": 7})
        daemon = scene.daemon()
        scene.worker(daemon).fill()
        wait_for(daemon, "all jobs held", lambda s: s["held"] >= 19)  # the worker's trial job may have passed by
        equal(intake(daemon)["republished"], 0, "copies")


def _gets_every_returned_job(batch):
    with Scene() as scene:
        scene.publish(20)
        scene.wear(2)
        daemon = scene.daemon(settings={"intake.idle_after": "60s"})
        with harness.connect(scene.address(daemon)[0]) as connection:
            channel = connection.channel()
            numbers = []
            for _ in range(20 // batch):
                jobs = [channel.basic_get(INTAKE) for _ in range(batch)]
                numbers += [body and int(body) for _, _, body in jobs]
                assert None not in numbers, f"an empty answer: {numbers}"
                channel.basic_ack(jobs[-1][0].delivery_tag, multiple=True)
            equal(sorted(numbers), list(range(20)), "the jobs")
            equal(daemon.status()["hold"]["state"], "holding", "the state")
        equal((intake(daemon)["republished"], scene.ready(DEAD)), (0, 0), "copies and dead letters")


def a_worker_that_polls_gets_every_returned_job_without_an_empty_answer():
    _gets_every_returned_job(batch=1)


def a_worker_that_polls_gets_several_returned_jobs_without_an_ack():
    _gets_every_returned_job(batch=10)


def a_limit_for_a_kind_applies_to_returned_jobs_and_blocks_no_others():
    with Scene() as scene:
        scene.publish(6, type="export")
        scene.publish(6, type="mail")
        daemon, (worker,) = _serve_returned(scene, {**KINDS, "max_running.export": 1}, 3)
        export = worker.take()
        equal(export[1].type, "export", "the first job")
        equal(sorted(worker.work(6)), list(range(6, 12)), "the jobs beside it")
        wait_calm(daemon)
        equal(worker.poll(), [], "further jobs")
        worker.finish(export)
        worker.work(5)
        worker.close()
        scene.finish_all(daemon)


def many_returned_jobs_of_a_paused_kind_block_no_others():
    with Scene() as scene:
        scene.publish(300, type="export")
        scene.publish(1, type="mail")
        scene.wear(1)
        daemon = scene.daemon(settings={**KINDS, "max_running.export": 0})
        worker = scene.worker(daemon)
        while worker.work(1) != [300]:
            assert len(scene.runs) == 1, "a paused job has run, apart from the one of the worker's trial"


def retries_of_workers_neither_end_the_ordering_nor_replace_a_subscription():
    def subscriptions():
        return harness.evaluate('erlang:phash2(lists:sort([proplists:get_value(consumer_tag, C) '
                                '|| C <- rabbit_amqqueue:consumers_all(<<"/">>)])).')

    with Scene() as scene:
        daemon = scene.daemon(settings=KINDS)
        worker = scene.worker(daemon)
        _learn(scene, worker)
        scene.publish(20, type="long")
        wait_for(daemon, "all jobs held", lambda s: s["held"] == 20)
        before = subscriptions(), intake(daemon)["prefetch"]
        for retry in range(1, 9):
            worker.channel.basic_reject(worker.take()[0].delivery_tag)
            wait_for(daemon, "the retry", lambda s, retry=retry: s["redelivered"] == retry)
            worker.work(2)
        worker.fill()
        short = _publish_long_then_short(scene)
        wait_for(daemon, "the new jobs held", lambda s: s["held"] == scene.outstanding())
        equal((subscriptions(), intake(daemon)["prefetch"]), before, "the subscriptions and the prefetch")
        equal(worker.work(6)[1:], short, "the jobs after the one that was running")
        worker.close()
        scene.finish_all(daemon)


def two_replicas_lose_nothing_through_kills_and_stops():
    """New jobs widen the prefetch of a replica, which then receives what the other one returns. The jobs have a user_id, so
    that a stop requeues them."""
    with Scene(limit=4) as scene:
        daemons = [_replica(scene, name) for name in "ab"]
        workers = [scene.worker(daemon) for daemon in daemons]
        for turn, end in enumerate(["kill", "kill", "stop", "stop", "kill", "stop"]):
            scene.publish(30, user_id="guest")
            for daemon, worker in zip(daemons, workers):
                worker.work(1)
                worker.fill_with_unseen()
                wait_calm(daemon)
            victim = daemons[turn % 2]
            if end == "stop":
                workers[turn % 2].close()
            getattr(victim, end)()
            victim.start()
            workers[turn % 2] = scene.worker(victim)
        for worker in workers:
            worker.close()
        equal(daemons[1].stop(), 0, "exit code")
        scene.finish_all(daemons[0], at_most_twice=3)


def replicas_do_not_pass_returned_jobs_to_and_fro():
    """Each replica is killed in turn, and then both are. RabbitMQ hands the jobs of the first to the second, which is frozen,
    so that last fault costs a job two deliveries. With an idle_after of 0, the replicas hold jobs without workers and give none
    away."""
    def publish(count):
        scene.publish(count)
        for daemon in daemons:
            wait_calm(daemon)

    with Scene(limit=4) as scene:
        daemons = [scene.daemon(settings={"instance": name, "intake.idle_after": 0}) for name in "ab"]
        wait_until(lambda: all(daemon.status()["hold"]["state"] == "holding" for daemon in daemons), what="two held queues")
        publish(40)
        for victim in daemons:
            victim.kill()
            victim.start()
            wait_until(lambda: victim.status()["hold"]["state"] == "holding", what="a held queue")
            publish(24)
        daemons[1].signal(signal.SIGSTOP)
        daemons[0].kill()
        daemons[1].kill()
        wait_until(lambda: scene.ready() + scene.ready(DEAD) == scene.published, what="the return of all jobs")
        equal(scene.ready(DEAD), 0, "dead-lettered jobs")


def a_replica_lets_go_for_an_idle_one():
    """Jobs of a named exchange are not copied, and a requeue would bring them straight back to a wide prefetch. Where that
    costs them nothing, the replica requeues them and keeps its prefetch."""
    with Scene(limit=4) as scene:
        scene.channel.queue_bind(INTAKE, "amq.direct", "order")
        first = _replica(scene, "a")
        busy = scene.worker(first)
        wait_until(lambda: first.status()["hold"]["state"] == "holding", what="a held queue")
        scene.publish(30, exchange="amq.direct", key="order")
        wait_for(first, "all jobs held", lambda s: s["held"] == 30)
        second = _replica(scene, "b")
        idle = scene.worker(second)
        for _ in range(25):
            job = idle.take()
            equal((job[0].exchange, job[0].redelivered), ("amq.direct", True), "the delivery")
            idle.finish(job)
        equal(first.log().count("event=intake.lets_go"), 0 if only_failures_count() else 1, "log events")
        equal(intake(first)["republished"], 0, "copies")
        for worker in idle, busy:
            worker.close()
        equal(first.stop(), 0, "exit code")
        scene.finish_all(second)


def identical_messages_all_run_across_a_lost_connection():
    """One ack is swallowed, and one job is running, when the connection ends."""
    with Scene() as scene, Proxy(harness.amqp_port()) as proxy:
        daemon = scene.daemon(settings={"proxy.upstream": f"127.0.0.1:{harness.amqp_port()}"}, uri=proxy.uri())
        worker = scene.worker(daemon, 2)
        wait_until(lambda: daemon.status()["hold"]["state"] == "holding", what="a held queue")
        for _ in range(30):
            scene.channel.basic_publish("", INTAKE, b"00000000")
        wait_for(daemon, "all jobs held", lambda s: s["held"] == 30)
        worker.work(5)
        worker.fill()
        scene.wait_unsettled(25)
        for number in proxy.connections():
            proxy(f"drop {number} up")
        worker.work(1)
        wait_for(daemon, "the ack", lambda s: s["acked"] == 6)
        cut(daemon, proxy)

        def all_ran():
            worker.work_off()
            return scene.runs[0] >= 30 and intake(daemon)["held"] == 0 and scene.ready() == 0
        wait_until(all_ran, what=lambda: f"the end, after {scene.runs[0]} runs: {intake(daemon)}")
        assert scene.runs[0] <= 30 + worker.prefetch, scene.runs
        equal(scene.ready(DEAD), 0, "dead-lettered")


harness.main(globals())
