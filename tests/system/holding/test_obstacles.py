"""Each obstacle passes the workers to RabbitMQ on their old connections, and its end brings ordering back."""
import re
import signal
import socket

import held
from held import ALL, CLASSIC, JOBS, QUORUM, equal, everywhere, harness, proxied, wait_state, wait_until

import rpc


def _own_user(stage):
    """Adds a user for the daemon, and returns its URI."""
    harness.ctl("add_user", "daemon", "secret")
    harness.ctl("set_permissions", "-p", "/", "daemon", ".*", ".*", ".*")
    return harness.AMQP.replace("guest:guest", "daemon:secret")


@everywhere()
def a_consumer_at_rabbitmq_gets_the_jobs_that_were_held(stage):
    stage.declare()
    stage.start()
    worker, job = held.backlog(stage)
    foreign = stage.worker(uri=harness.AMQP)
    if stage.daemon:
        # The count is uncertain, and so 0, for a second after the intake's subscriptions and the passed worker change.
        wait_until(lambda: wait_state(stage, "passing", "foreign")["foreign_consumers"] == 1, what="one foreign consumer")
        equal(stage.daemon.metrics()['harbinger_hold_obstacle{obstacle="foreign"}'], 1, "the metric")
        assert f'event=queue.passes vhost="/" queue="{stage.intake}" obstacle=foreign' in stage.daemon.log()
    jobs = []

    def all_have_come():
        for one in foreign.poll():
            jobs.append(one)
            one.ack()
        foreign.in_hand.clear()
        return len(jobs) + len(worker.poll()) == JOBS  # a worker that is passed gets its prefetch again
    wait_until(all_have_come, what=lambda: f"{JOBS} jobs, not {len(jobs)}")
    equal(sorted((one.body, one.redelivered) for one in jobs + worker.in_hand), [(body, False) for body in ALL], "the jobs")
    job.ack()
    worker.work(len(worker.in_hand))
    foreign.close()
    stage.expect_empty()
    if stage.daemon:
        held.expect_ordering(stage, worker)


@proxied(QUORUM)
def a_worker_that_comes_after_a_foreign_consumer_is_passed_before_any_job_is_held(stage):
    stage.declare()
    stage.start()
    foreign = stage.worker(uri=harness.AMQP)
    stage.publish(range(JOBS))
    foreign.take()
    stage.worker().take()
    wait_state(stage, "passing", "foreign")
    equal((stage.daemon.status()["intake"]["received"], stage.ready()), (0, JOBS - 2), "jobs taken, and jobs that are ready")


@proxied(CLASSIC)
def arrivals_and_deliveries_are_told_apart_in_shadow_mode(stage):
    stage.declare()
    stage.start({"mode": "shadow"})
    stage.busy_worker()
    stage.publish(range(JOBS))
    wait_until(lambda: stage.daemon.status()["arrived"] == JOBS + 1, what=lambda: f"{stage.daemon.status()['arrived']} arrivals")
    equal([client["delivered"] for client in stage.daemon.status()["broker"]["proxy"]["clients"]], [1], "jobs delivered")


@proxied(CLASSIC)
def hold_always_ignores_a_foreign_consumer(stage):
    stage.declare()
    stage.start({"intake.hold": "always"})
    held.backlog(stage)
    stage.worker(uri=harness.AMQP)
    wait_until(lambda: stage.daemon.status()["hold"]["foreign_consumers"] == 1, what="the foreign consumer in /status")
    equal((stage.daemon.status()["hold"]["state"], stage.held()), ("holding", JOBS), "the state and the held jobs")


@proxied(CLASSIC)
def workers_are_served_while_the_daemons_user_is_deleted(stage):
    stage.declare()
    stage.start(uri=_own_user(stage))
    stage.callback(harness.ctl, "delete_user", "daemon", check=False)
    worker, job = held.backlog(stage)
    harness.ctl("delete_user", "daemon")
    assert "access refused" in wait_state(stage, "passing", "connection")["reason"]
    stage.wait_readyz(200)
    job.ack()
    equal(sorted(worker.work(JOBS + 1)), [*ALL, "first"], "the jobs, with the one that was running")
    _own_user(stage)
    stage.daemon.signal(signal.SIGHUP)
    held.expect_ordering(stage, worker)


@proxied(CLASSIC)
def a_daemon_whose_login_is_refused_from_the_start_is_a_wire(stage):
    stage.declare()
    stage.start(uri=harness.AMQP.replace("guest:guest", "nobody:secret"), wait=False)
    stage.wait_readyz(200)
    stage.publish(["job"])
    equal(stage.worker().work(1), ["job"], "the job")


@proxied(CLASSIC)
def a_worker_that_cannot_be_passed_gets_one_job_at_a_time_during_an_obstacle(stage):
    rpc.need_grpc()
    stage.declare()
    stage.start({"mode": "shadow", "rpc.listen": "127.0.0.1:0"})
    stage.publish(range(JOBS))
    worker = stage.enter_context(rpc.Client(re.search(r"event=rpc.up address=(\S+)", stage.daemon.log())[1])).register()
    for number in range(JOBS):
        job = worker.pull()
        equal((int(job.payload), stage.ready()), (number, JOBS - number - 1), "the job, and those that are ready behind it")
        worker.ack(job)
    wait_state(stage, "passing", "shadow")


@proxied(CLASSIC)
def a_stall_passes_the_workers(stage):
    """One job at a worker uses up all the bytes, so the daemon takes none for the other worker."""
    stage.declare()
    stage.start({"intake.window_bytes": "4KiB", "intake.worker_bytes": 0})
    busy = stage.worker()
    stage.publish(["a" * 20_000])
    job = busy.take()
    idle = stage.worker()
    stage.publish(["b" * 20_000])
    wait_until(lambda: busy.poll() or idle.poll(), what="the second job")
    wait_state(stage, "passing", "stall")
    job.ack()
    equal([one.ack()[0] for one in busy.in_hand + idle.in_hand], ["b"], "the second job")
    idle.close()
    busy.in_hand.clear()
    held.expect_ordering(stage, busy)


def _fill_without_worker(stage, channels):
    """The daemon holds the jobs 0 to 9 of JOBS, and has a window of ten for each channel."""
    stage.declare()
    stage.start({"intake.channels": channels, "intake.window": 10, "intake.per_worker": 10, "intake.idle_after": "1h"})
    worker = stage.worker()
    wait_state(stage, "holding")
    worker.close()
    stage.publish(range(JOBS))
    stage.wait_held(10)


def _connect_for_one_job(stage):
    worker = stage.worker()
    job = worker.take()
    worker.channel.basic_cancel(worker.channel.consumer_tags[0])
    job.ack()
    worker.close()
    return int(job.body), job.redelivered


@proxied(CLASSIC)
def workers_that_connect_for_each_job_get_the_held_jobs(stage):
    _fill_without_worker(stage, channels=8)
    equal([_connect_for_one_job(stage) for _ in range(2)], [(10, False), (11, False)], "the jobs of the first two trials")
    stage.wait_held(JOBS - 2)
    equal([_connect_for_one_job(stage) for _ in range(3)], [(0, False), (1, False), (2, False)], "the next jobs")


@proxied(CLASSIC)
def behind_a_deeper_backlog_such_workers_are_passed_to_rabbitmq(stage):
    _fill_without_worker(stage, channels=1)
    equal([_connect_for_one_job(stage)[0] for _ in range(16)], list(range(10, 26)), "the jobs of the trials")
    done = [_connect_for_one_job(stage)[0]]  # the sixteenth worker may have been connected when its job was counted
    wait_until(lambda: "obstacle=turnover" in stage.daemon.log(), what="the obstacle in the log")
    done += map(int, stage.worker().work(JOBS - 17))
    equal(sorted(done), [*range(10), *range(26, JOBS)], "the remaining jobs")


@proxied(QUORUM)
def the_acks_of_a_worker_that_has_moved_with_its_jobs_count_however_it_goes_on(stage):
    """Before RabbitMQ 4.3, the proxy withholds them at first."""
    stage.declare()
    stage.start({"shutdown.timeout": "1s"})
    foreign = stage.worker(uri=harness.AMQP)
    workers = [stage.worker(prefetch=3) for _ in range(6)]
    wait_state(stage, "passing", "foreign")
    wait_until(lambda: stage.daemon.status()["hold"]["passed_workers"] == 6, what="passed workers")
    stage.publish(range(19))
    finishes, commits, recovers, closes, dies, _stays = hands = [[worker.take() for _ in range(3)] for worker in workers]
    foreign.take().ack()
    foreign.close()
    wait_until(lambda: stage.daemon.status()["broker"]["proxy"]["consumers"] == 6, what="workers that the daemon serves")
    for hand in hands:
        hand[1].ack()
    finishes[2].channel.basic_ack(finishes[2].tag, multiple=True)
    commits[0].channel.tx_select()
    commits[0].ack()
    commits[0].channel.tx_commit()
    recovers[0].channel.basic_recover(requeue=True)
    closes[0].channel.close()
    dies[0].channel.connection._impl._transport._sock.shutdown(socket.SHUT_WR)
    wait_until(lambda: stage.unsettled() <= 10, what="the acks of the first five workers")
    stage.daemon.stop()
    wait_until(lambda: stage.unsettled() == 9, what=lambda: f"9 unfinished jobs, not {stage.unsettled()}")


harness.main(globals())
