"""Queues join and leave a running daemon, by SIGHUP and by globs, and their workers do not notice."""
from listed import Site, harness, publish
import proxy
import rpc
from harness import equal, wait_until


def a_daemon_with_only_globs_is_not_ready_without_rabbitmq():
    with Site() as site:
        with proxy.Proxy(harness.amqp_port()) as path:
            daemon = site.start([{"match": "reports.*"}], uri=site.home.uri(port=path.port))
            equal(daemon.http("/readyz")[0], 200)
        wait_until(lambda: "cannot reach RabbitMQ" in daemon.http("/readyz")[1], what="the reason in /readyz")
        equal(daemon.http("/readyz")[0], 503)


def a_reload_that_brings_the_first_glob_keeps_readiness_true():
    with Site() as site:
        with proxy.Proxy(harness.amqp_port()) as path:
            daemon = site.start([{"name": site.home.declare("jobs")}], uri=site.home.uri(port=path.port))
            site.reload([{"match": "reports.*"}])
            wait_until(lambda: not site.queues(), what="the end of the named queue")
            equal(daemon.http("/readyz")[0], 200)
        wait_until(lambda: "cannot reach RabbitMQ" in daemon.http("/readyz")[1], what="the reason in /readyz")


def a_reload_that_takes_the_last_glob_away_ends_the_check_of_rabbitmq():
    with Site() as site:
        with proxy.Proxy(harness.amqp_port()) as path:
            daemon = site.start([{"match": "reports.*"}], uri=site.home.uri(port=path.port))
        wait_until(lambda: "cannot reach RabbitMQ" in daemon.http("/readyz")[1], what="the check's reason in /readyz")
        site.reload([{"name": site.home.declare("jobs")}])
        wait_until(lambda: "cannot reach RabbitMQ" not in daemon.http("/readyz")[1], what="the queue's own reason")
        equal(daemon.http("/readyz")[0], 503)


def a_glob_takes_on_what_workers_consume():
    with Site() as site:
        other = site.vhost()
        for name in "reports.daily", "unmatched":
            other.declare(name)
        daemon = site.start([{"match": "reports.*"}])
        equal((daemon.http("/readyz")[0], daemon.http("/metrics")[0], site.queues()), (200, 200, {}))
        worker = site.worker("reports.daily", "unmatched", vhost=other)
        site.wait_served("reports.daily", vhost=other)
        publish(other, "reports.daily", range(10))
        publish(other, "unmatched", ["direct"])
        equal(len(set(worker.run(11))), 11, "jobs")
        equal(list(site.queues()), [(other.name, "reports.daily")])
        equal(site.status("reports.daily", other)["broker"]["proxy"]["delivered"], 10)

        other.channel.queue_delete("reports.daily")
        worker.until(lambda: worker.cancelled == 1 and not site.queues(), "the cancel, and the end of the queue")
        worker.consume(other.declare("reports.daily"))
        site.wait_served("reports.daily", vhost=other)


def no_glob_takes_on_a_private_queue():
    with Site() as site:
        daemon = site.start([{"match": "*"}], {"journal.path": site.folder / "journal.tsv"})
        worker = site.worker()
        private = [worker.channel.queue_declare("", exclusive=True).method.queue,
                   worker.channel.queue_declare("mine", exclusive=True).method.queue,
                   site.home.declare("short-lived", auto_delete=True),
                   site.home.declare("w1.celery.pidbox"), site.home.declare("harbinger.parked.x")]
        for name in *private, site.home.declare("jobs"):
            worker.consume(name)
        site.wait_served("jobs")
        wait_until(lambda: daemon.log().count("event=queue.removed") == 2, what="that two queues were looked at and left")
        equal([name for _, name in site.queues()], ["jobs"])
        made = [name for name in site.home.queues() if name not in private and ".replicas." not in name and ".inbox." not in name]
        equal(sorted(made), ["harbinger.reports.jobs", "jobs"])
        equal([path.name for path in site.folder.glob("journal*")], [f"journal.{site.home.name}.jobs.tsv"])
        for name in private:
            publish(site.home, name, [name])
        equal(sorted(worker.run(len(private))), sorted(zip(private, private)))


def sighup_adds_and_removes_queues_under_their_workers():
    with Site() as site:
        for name in "stays", "goes", "comes":
            site.home.declare(name)
        daemon = site.start([{"name": "goes"}, {"name": "stays"}])
        workers = {name: site.worker(name) for name in ("stays", "goes", "comes")}
        for name in workers:
            publish(site.home, name, range(20))
        for name in "stays", "goes":
            site.wait_for(name, waiting=19)
        _, running, first = workers["goes"].take()

        site.reload([{"name": "stays", "mode": "shadow"}, {"name": "comes"}])
        site.wait_served("comes")
        site.wait_for("goes", state="stopping", in_flight=1)
        workers["goes"].channel.basic_ack(running)
        wait_until(lambda: not site.summary("goes"), what="the end of the removed queue")
        done = {name: [body for _, body in worker.run(20 - (name == "goes"))] for name, worker in workers.items()}
        done["goes"].append(first)
        for name, bodies in done.items():
            equal(sorted(map(int, bodies)), list(range(20)), f"the jobs of {name}")
            equal(workers[name].cancelled, 0, "cancels")
        stays = site.status("stays")
        equal((stays["mode"], stays["intake"]["received"], stays["links"]["consume"]["losses"]), ("shadow", 20, 0))

        site.reload([{"name": "goes"}])
        site.wait_served("goes")
        wait_until(lambda: len(site.queues()) == 1, what="the end of the others")
        equal([harness.ready_count(site.home.channel, name) for name in workers], [0, 0, 0], "jobs that came back")
        equal(daemon.status()["reload"]["waits_for_restart"], "")


def a_queue_that_is_added_again_waits_for_its_running_job():
    with Site() as site:
        publish(site.home, site.home.declare("jobs"), ["running"])
        site.start([{"name": "jobs"}])
        worker = site.worker("jobs")
        _, running, _ = worker.take()
        site.reload([])
        site.reload([{"name": "jobs"}])
        site.wait_for("jobs", state="stopping")
        worker.channel.basic_ack(running)
        site.wait_served("jobs")
        publish(site.home, "jobs", ["next"])
        equal(worker.run(1), [("jobs", "next")])


def an_auto_delete_queue_with_hidden_arguments_survives_the_takeover():
    with Site() as site:
        publish(site.home, site.home.declare("jobs", auto_delete=True), range(20))
        site.start([{"match": "*"}], uri=site.home.uri(site.home.user(r"^harbinger\.", ".*", ".*")))
        worker = site.worker("jobs")
        site.wait_served("jobs")
        equal(sorted(int(body) for _, body in worker.run(20)), list(range(20)))


def a_reload_moves_no_grpc_client_to_another_queue():
    rpc.need()
    with Site() as site:
        for name in "first", "inserted":
            publish(site.home, site.home.declare(name), [name])
        site.start([{"name": "first"}], {"rpc.listen": "127.0.0.1:0"})
        with rpc.Client(f"127.0.0.1:{site.port('rpc')}") as client:
            client.register()
            site.reload([{"name": "inserted"}, {"name": "first"}])
            message = wait_until(client.pull, what="a job")
            equal(message.payload, b"first")
            site.reload([{"name": "inserted"}])
            equal(rpc.refused(client.submit)[0], "UNAVAILABLE", "a submission to a queue that is leaving")
            client.ack(message)
            wait_until(lambda: not site.summary("first"), what="the end of the removed queue")
            equal(rpc.refused(client.pull)[0], "FAILED_PRECONDITION")


def each_queue_keeps_its_own_snapshot():
    with Site() as site:
        for name in "a", "b/c":
            site.home.declare(name)
        daemon = site.start([{"name": "a"}, {"name": "b/c"}], {"snapshot.path": site.folder / "predictor.snapshot"})
        worker = site.worker("a")
        site.wait_holding("a")
        worker.close()
        site.home.channel.basic_publish("harbinger.reports", "", '{"key": "/job", "queue": "a", "duration_ms": 5}')
        keys = wait_until(lambda: site.summary("a")["keys"], what="the key")
        equal(daemon.stop(), 0)
        daemon.start()
        equal([site.summary(name)["keys"] for name in ("a", "b/c")], [keys, 0])


harness.main(globals())
