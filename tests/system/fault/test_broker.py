"""The broker dies, blocks, closes connections or loses queues. (Faults 6, 8, 12 to 14 and 16 to 18)

A death of the broker counts only if at least 100 messages were held, and at least one came again.
"""
import os
import pathlib
import signal
import sys
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
import oracle  # noqa: E402
import proxy  # noqa: E402
from harness import Daemon, ctl, equal, wait_until  # noqa: E402
from oracle import INTAKE, PARKED, REPORTS, WORK, queue_ready  # noqa: E402

WINDOW = 500  # how many messages a test publishes, and what it allows, follows from it
KILLS, STOPS = (int(os.environ.get("HARBINGER_FAULT_COUNT", many if harness.LONG else "1")) for many in ("50", "3"))


def _fresh(settings=None, **options):
    harness.delete_topology()
    return Daemon({"intake.window": WINDOW, **(settings or {})}, **options)


def _by_hand(**options):
    """A daemon that leaves the topology to others, with everything there that it needs."""
    with _fresh():
        pass
    return Daemon({"amqp.topology": "off", "intake.window": WINDOW}, **options)


def _declare_work():
    with harness.connect() as connection:
        connection.channel().queue_declare(WORK, durable=True, arguments={"x-max-priority": 2})


def _work(daemon):
    return daemon.status()["work"]


def _one_death(daemon, between, producers, end, begin):
    """One end of the broker under load: (held and not acked at that moment, delivered again).

    Confirms take half a second, or a fast broker would mostly be ended while nothing is held.
    """
    intake = daemon.status()["intake"]
    links = between.connections()
    between(f"delay {max(links, key=lambda number: links[number][1])} down 500")  # publishing sends most
    producers.append(oracle.Producer(100000, sum(len(p.digests) for p in producers)))
    wait_until(lambda: daemon.status()["intake"]["held"] >= 200, 30, "a window with something in it")
    end()
    wait_until(lambda: not daemon.status()["ready"], 30, "a daemon that is not ready")
    begin()
    producers[-1].stop().done(90)
    wait_until(lambda: daemon.status()["ready"], 40, lambda: f"ready again: {daemon.status()}")
    oracle.wait_forwarded(daemon, 180)  # what was held has been given up, and came again
    after = daemon.status()["intake"]
    return after["stale"] - intake["stale"], after["redelivered"] - intake["redelivered"]


def _broker_death_under_load_loses_nothing(rounds, end, begin):
    with proxy.Proxy(harness.amqp_port()) as between, _fresh(uri=between.uri()) as daemon:
        producers, tally, counted, deaths = [oracle.publish(4000)], oracle.Tally(), 0, 0
        oracle.wait_forwarded(daemon)
        while counted < rounds:
            assert deaths < 4 * rounds + 4, f"only {counted} of {deaths} rounds counted"
            held, redelivered = _one_death(daemon, between, producers, end, begin)
            tally.drain()  # or RabbitMQ would take longer to start each time
            deaths += 1
            counted += held >= 100 and redelivered > 0
            print(f"# death {deaths}: {held} held, {redelivered} redelivered", flush=True)
        equal(daemon.process.poll(), None, "exit code")
        oracle.Verdict(producers, tally).expect(at_most_duplicated=2 * WINDOW * deaths)
        print(f"# {counted} of {deaths} deaths counted", flush=True)


def broker_sigkill_and_restart_lose_nothing():
    _broker_death_under_load_loses_nothing(KILLS, lambda: harness.rabbit_node("kill"),
                                           lambda: harness.rabbit_node("start"))


def broker_stop_app_and_start_app_lose_nothing():
    _broker_death_under_load_loses_nothing(STOPS, lambda: ctl("stop_app"), lambda: ctl("start_app"))


def _close_link(role):
    """RabbitMQ closes the daemon's connection for "consume" or "publish". Of those that publish, the jobs' has sent most."""
    harness.evaluate(f"""{{_, Busiest}} = lists:max([{{Bytes, P}} || P <- rabbit_networking:connections(),
        [{{client_properties, L}}, {{recv_oct, Bytes}}] <-
            [catch rabbit_networking:connection_info(P, [client_properties, recv_oct])],
        {{<<"connection_name">>, _, Name}} <- L, binary:match(Name, <<"{role}">>) =/= nomatch]),
        rabbit_networking:close_connection(Busiest, "test").""")


def closing_one_link_stops_the_other_and_loses_nothing():
    with _fresh() as daemon:
        producers = []
        for role in ("publish", "consume"):
            before = daemon.status()
            producers.append(oracle.Producer(100000, sum(len(p.digests) for p in producers)))
            wait_until(lambda: daemon.status()["intake"]["acked"] > before["intake"]["acked"] + WINDOW, what="a flow")
            _close_link(role)
            wait_until(lambda: daemon.status()["links"][role]["losses"] > before["links"][role]["losses"],
                       what=f"a lost {role} link")
            producers[-1].stop().done()
            oracle.wait_forwarded(daemon)
        equal(daemon.process.poll(), None, "exit code")
        oracle.settle(daemon, producers, at_most_duplicated=2 * WINDOW)


def memory_alarm_blocks_publishing_but_not_acks_and_ends():
    with _fresh() as daemon:
        first = oracle.publish(2000)
        oracle.wait_forwarded(daemon)
        daemon.signal(signal.SIGSTOP)  # or all would be through before there is an alarm
        second = oracle.publish(3000, 2000)
        memory = daemon.memory_kib()
        ctl("set_vm_memory_high_watermark", "0.00001")
        try:
            daemon.signal(signal.SIGCONT)
            third = oracle.Producer(500, 5000)  # blocked as well
            with harness.connect() as connection:  # has never published: it is served
                channel = connection.channel()
                channel.queue_declare("alarm", exclusive=True)
            wait_until(lambda: daemon.status()["links"]["publish"]["blocked"], what="a blocked publish link")
            time.sleep(1)
            status = daemon.status()
            assert status["intake"]["held"] <= WINDOW, status
            # A sanitizer keeps what each look at the status has freed.
            assert daemon.memory_kib() < memory + (20 if harness.PLAIN else 100) * 1024, "grows"
        finally:
            ctl("set_vm_memory_high_watermark", "0.4")
        third.done()
        wait_until(lambda: not daemon.status()["links"]["publish"]["blocked"], what="an unblocked link")
        oracle.settle(daemon, [first, second, third], at_most_duplicated=WINDOW)


def disk_alarm_that_is_on_at_the_start_is_reported_and_waited_for():
    with _fresh() as daemon:
        equal(daemon.stop(), 0, "exit code")
        producer = oracle.publish(1500)
        ctl("set_disk_free_limit", "999GB")
        try:
            daemon.start(wait=False)
            daemon.wait_log(f'event=link.blocked vhost="/" queue="{INTAKE}" link=publish')
            wait_until(lambda: daemon.status()["links"]["publish"]["blocked"], what="blocked in the status")
            equal(daemon.http("/livez")[0], 200, "livez")
            assert daemon.status()["intake"]["held"] <= WINDOW, daemon.status()
        finally:
            ctl("set_disk_free_limit", "50MB")
        daemon.wait_log(f'event=link.unblocked vhost="/" queue="{INTAKE}" link=publish')
        oracle.settle(daemon, [producer], at_most_duplicated=WINDOW)


def deleted_work_queue_pauses_and_nothing_is_parked_or_acked():
    with proxy.Proxy(harness.amqp_port()) as between, _by_hand(uri=between.uri()) as daemon:
        first = oracle.publish(500)
        oracle.wait_forwarded(daemon)
        tally = oracle.Tally().drain()
        acked = daemon.status()["intake"]["acked"]
        with oracle.work_queue_deleted_in_flight(daemon, between):
            second = oracle.publish(10, 500)
        third = oracle.publish(1490, 510)
        returned = _work(daemon)["returned"]
        assert returned > 0, "no job was returned"
        time.sleep(2.5)  # a few trials
        status = daemon.status()
        equal(status["intake"]["acked"], acked, "acked")
        equal(queue_ready(PARKED), 0, "parked")
        assert status["intake"]["held"] <= WINDOW, status
        assert status["work"]["returned"] < returned + WINDOW, "it does not back off"
        _declare_work()
        wait_until(lambda: _work(daemon)["state"] == "flowing", 40, lambda: f"flowing: {_work(daemon)}")
        oracle.wait_forwarded(daemon)
        oracle.Verdict([first, second, third], tally.drain()).expect()


def deleted_and_recreated_intake_is_consumed_again():
    with _by_hand() as daemon:
        first = oracle.publish(300)
        oracle.wait_forwarded(daemon)
        ctl("delete_queue", INTAKE)
        daemon.wait_log(f'event=consumer.down vhost="/" queue={INTAKE} ')
        harness.declare_if_missing(INTAKE)
        wait_until(lambda: daemon.status()["intake"]["state"] == "consuming", 40,
                   lambda: f"consuming: {daemon.status()['intake']}")
        second = oracle.publish(300, 300)
        oracle.settle(daemon, [first, second])


def the_daemons_own_queues_are_made_again_under_declare():
    with _fresh() as daemon:
        for queue in (WORK, REPORTS, INTAKE):
            ctl("delete_queue", queue)
        harness.declare_if_missing(INTAKE)
        wait_until(lambda: {WORK, REPORTS} <= set(ctl("list_queues", "name").split()), what="new queues for work and reports")
        wait_until(lambda: daemon.status()["intake"]["state"] == "consuming", 40,
                   lambda: f"consuming: {daemon.status()['intake']}")
        oracle.settle(daemon, [oracle.publish(300)])


def full_work_queue_that_rejects_is_waited_for_without_spinning():
    with _fresh() as daemon:
        ctl("set_policy", "full", f"^{WORK}$", '{"max-length":100,"overflow":"reject-publish"}',
            "--apply-to", "queues")
        try:
            producer = oracle.publish(600)
            wait_until(lambda: _work(daemon)["state"] == "paused", what=lambda: f"paused: {_work(daemon)}")
            nacked, cpu = _work(daemon)["nacked"], _cpu_s(daemon)
            assert nacked > 0, "nothing was nacked"
            time.sleep(3)
            assert _cpu_s(daemon) - cpu < 0.5, "it spins"
            assert _work(daemon)["nacked"] < nacked + 2 * WINDOW, "it does not back off"
            equal(queue_ready(PARKED), 0, "parked")
        finally:
            ctl("clear_policy", "full")
        oracle.settle(daemon, [producer])


def a_work_queue_with_a_bound_is_filled_again_as_soon_each_time():
    """Else workers that empty it in between would wait longer and longer: up to 30 s for a handful of jobs."""
    with _fresh() as daemon, harness.connect() as connection:
        channel = connection.channel()
        ctl("set_policy", "full", f"^{WORK}$", '{"max-length":10,"overflow":"reject-publish"}', "--apply-to", "queues")

        def is_full():  # and all answers are here, or what is still under way would fill it again at once
            work = _work(daemon)
            return harness.ready_count(channel, WORK) >= 10 and (work["state"] == "paused" or work["full"]) and work["unconfirmed"] == 0
        try:
            oracle.publish(600)
            wait_until(is_full, what=lambda: f"a full queue: {_work(daemon)}")
            started = time.monotonic()
            for _ in range(5):
                channel.queue_purge(WORK)
                wait_until(is_full, what=lambda: f"a full queue again: {_work(daemon)}")
            # Up to 2 s each time; pauses that doubled would be 1, 2, 4, 8 and 15 s at least.
            assert time.monotonic() - started < 25, "it takes longer each time"
        finally:
            ctl("clear_policy", "full")


def a_work_queue_that_drops_is_told():
    harness.delete_topology()
    with harness.connect() as connection:
        connection.channel().queue_declare(WORK, durable=True, arguments={"x-max-priority": 2, "x-max-length": 100})
    with Daemon() as daemon:
        assert "event=topology.warning" in daemon.log(), daemon.log()
        equal(daemon.metrics()["harbinger_topology_warning"], 1, "in the metrics")


def a_path_slower_than_the_confirm_timeout_gets_through():
    harness.delete_topology()
    with proxy.Proxy(harness.amqp_port()) as slow, Daemon({"amqp.confirm_timeout": "1s"}, uri=slow.uri()) as daemon:
        slow("rate all up 150000")
        with harness.connect() as connection:
            connection.channel().basic_publish("", INTAKE, b"z" * 500000)
        wait_until(lambda: _work(daemon)["confirmed"] == 1, 30, lambda: f"confirmed: {_work(daemon)}")
        assert _work(daemon)["published"] <= 4, f"copies: {_work(daemon)}"


def _cpu_s(daemon):
    fields = pathlib.Path(f"/proc/{daemon.process.pid}/stat").read_text(encoding="ascii").rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")


with harness.idle_workers():
    harness.main(globals())
