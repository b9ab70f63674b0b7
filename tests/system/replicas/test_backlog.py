"""Replicas divide a backlog. The workers ack only when a test says so."""
from group import JOBS, Group, harness, meet, value, wait_for

equal = harness.equal


def _finish(group, workers):
    """Runs all jobs, and checks that each ran once."""
    done = []

    def all_done():
        for worker in workers:
            worker.connection.process_data_events(0)
            while worker.in_hand:
                done.extend(int(body) for _, body in worker.run(1))
        return len(done) >= group.published
    harness.wait_until(all_done, what=lambda: f"{len(done)} of {group.published} jobs")
    equal(sorted(done), list(range(group.published)), "jobs that ran")


def _return_all(group):
    harness.wait_until(lambda: group.ready() == group.published, what="all jobs in the intake")
    with harness.connect(group.vhost.uri()) as connection:
        got = []
        connection.channel().basic_consume(JOBS, lambda *delivery: got.append(delivery))
        harness.wait_until(lambda: connection.process_data_events(0.01) or len(got) == group.published, what="all jobs")


def a_replica_gives_back_what_exceeds_its_share():
    with Group() as group:
        first, second = group.daemon(), group.daemon()
        meet(first, second)
        workers = [group.worker(first)]
        group.publish(200)
        wait_for(first, "intake.held", 200)
        workers += [group.worker(second) for _ in range(9)]
        wait_for(first, "intake.held", lambda held: held <= 40)
        wait_for(second, "intake.held", lambda held: held >= 160)
        assert value(first, "replicas.given_back") >= 160
        _finish(group, workers)


def returned_jobs_stay_in_rabbitmq_for_whichever_replica_has_a_free_worker():
    """Each job has been returned twice, so it could not afford to move between the replicas."""
    with Group({"x-queue-type": "quorum", "x-delivery-limit": 4}) as group:
        first, second = group.daemon(), group.daemon()
        meet(first, second)
        group.publish(100)
        _return_all(group)
        _return_all(group)
        workers = [group.worker(first)] + [group.worker(second) for _ in range(9)]
        harness.wait_until(lambda: all(worker.connection.process_data_events(0) or worker.in_hand for worker in workers),
                           what="a job at each worker")
        assert group.ready() >= 80, group.ready()  # a worker's first job can come straight from RabbitMQ
        _finish(group, workers)
        equal([value(daemon, "replicas.given_back") for daemon in (first, second)], [0, 0], "jobs that were given back")


def replicas_that_are_too_many_for_the_delivery_limit_step_aside():
    with Group({"x-queue-type": "quorum", "x-delivery-limit": 4}) as group:
        daemons = [group.daemon() for _ in range(3)]
        for daemon in daemons:
            wait_for(daemon, "intake.stepped_aside", lambda reason: "number of replicas" in (reason or ""))
        workers = [group.worker(daemon) for daemon in daemons]
        group.publish(30)
        harness.wait_until(lambda: group.ready() == 27, what="the waiting jobs in RabbitMQ")
        _finish(group, workers)


def a_replica_takes_its_whole_window_when_the_other_is_gone():
    with Group() as group:
        first, second = group.daemon(), group.daemon()
        group.worker(first)
        group.publish(400)
        wait_for(first, "intake.held", 400)
        for _ in range(9):
            group.worker(second)
        wait_for(first, "intake.held", lambda held: held <= 80)
        second.kill()
        wait_for(first, "intake.held", 400)
        equal(value(first, "replicas.share"), 0, "the cap")


def a_replica_without_workers_takes_nothing_from_the_other():
    with Group() as group:
        first, second = group.daemon(), group.daemon()
        meet(first, second)
        group.worker(first)
        group.publish(300)
        wait_for(first, "intake.held", 300)
        heard = value(first, "replicas.messages.received")
        wait_for(first, "replicas.messages.received", lambda count: count >= heard + 2)
        equal((value(first, "replicas.share"), value(first, "replicas.given_back")), (0, 0), "cap and returns")


def jobs_do_not_wait_at_a_replica_whose_worker_has_gone_to_the_other():
    with Group() as group:
        first, second = (group.daemon({"intake.idle_after": "1h"}) for _ in range(2))
        meet(first, second)
        worker = group.worker(first)
        wait_for(first, "hold.state", "holding")
        worker.close()
        group.publish(30)
        wait_for(first, "intake.held", 30)
        _finish(group, [group.worker(second)])
        harness.wait_until(lambda: "obstacle=turnover" in first.log(), what="the obstacle in the log")


harness.main(globals())
