"""Replicas divide a backlog. The workers ack only when a test says so."""
from group import JOBS, Group, harness, meet, value, wait_for

equal = harness.equal


def _finish(group, workers):
    """Runs all jobs, and checks that each ran once."""
    done = []

    def all_done():
        for worker in workers:
            worker.connection.process_data_events(0)
            while worker.inbox:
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


def giving_back_uses_up_no_delivery_limit():
    """Each job has been returned twice before the first replica gets it."""
    with Group({"x-queue-type": "quorum", "x-delivery-limit": 3}) as group:
        first, second = group.daemon(), group.daemon()
        meet(first, second)
        group.publish(100)
        _return_all(group)
        _return_all(group)
        workers = [group.worker(first)]
        wait_for(first, "broker.waiting", 99)
        workers += [group.worker(second) for _ in range(9)]
        wait_for(first, "intake.held", lambda held: held <= 20)
        _finish(group, workers)


def giving_back_leaves_each_job_two_returns():
    """Each job has been returned once. The second replica would copy any job that reached it with a count of 2."""
    with Group({"x-queue-type": "quorum", "x-delivery-limit": 3}) as group:
        first, second = group.daemon(), group.daemon()
        meet(first, second)
        group.publish(100)
        _return_all(group)
        workers = [group.worker(first)]
        wait_for(first, "broker.waiting", 99)
        workers += [group.worker(second) for _ in range(9)]
        wait_for(first, "intake.held", lambda held: held <= 20)
        _finish(group, workers)
        equal(value(second, "intake.republished"), 0, "jobs that reached the second replica worn")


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


harness.main(globals())
