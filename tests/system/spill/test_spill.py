"""Spilling reaches short jobs behind any backlog, and a spilled job keeps its place and its looks."""
import subprocess

import deep
from deep import CLASSIC, LANE_WINDOW, WINDOW, equal, everywhere, flood, harness, numbers, proxied, spill, wait_until

DEPTH = 600


def _wait_until_held(stage, before):
    wait_until(lambda: stage.daemon.status()["broker"]["submitted"] > before, what="the short job in the scheduler")


@proxied()
def a_short_job_overtakes_the_backlog_which_keeps_its_order(stage):
    stage.declare()
    deep.start(stage)
    worker, job = deep.backlog(stage, DEPTH)
    assert stage.held() <= 2 * WINDOW + LANE_WINDOW, f"{stage.held()} jobs are held"
    before = stage.daemon.status()["broker"]["submitted"]
    stage.publish(["mail"], type="short")
    _wait_until_held(stage, before)
    job.ack()
    equal(worker.work(1), ["mail"], "the next job")
    equal(sorted(worker.work(DEPTH), key=int), numbers(DEPTH), "the long jobs")
    deep.expect_empty(stage)


@proxied(CLASSIC)
def spilled_jobs_of_one_kind_run_in_their_order_of_arrival(stage):
    stage.declare()
    deep.start(stage)
    worker, job = stage.busy_worker()
    flood(stage, range(DEPTH), type="unheard-of")
    deep.wait_spilled(stage, DEPTH - 2 * WINDOW)
    job.ack()
    order = [int(body) for body in worker.work(DEPTH)]
    equal(sorted(order), list(range(DEPTH)), "the jobs")
    # Jobs change lanes while their kind is learned, and one that is on its way can be overtaken by those that are held.
    worst = max(position - number for position, number in enumerate(order))
    assert worst <= 2 * WINDOW, f"a job was overtaken {worst} times"


@proxied(CLASSIC)
def a_short_job_is_reached_once_the_kinds_of_a_cold_backlog_are_known(stage):
    stage.declare()
    deep.start(stage, taught=False)
    worker, job = stage.busy_worker()
    flood(stage, range(DEPTH), type="long")
    stage.publish(["mail"], type="short")
    deep.wait_spilled(stage, DEPTH - 2 * WINDOW)
    deep.teach(stage)
    unknown = next(lane for lane in deep.lanes(stage) if lane.endswith(".unknown"))
    wait_until(lambda: stage.ready(unknown) == 0 and spill(stage)["unconfirmed"] == 0, what="the unknown jobs to be sorted")
    job.ack()
    order = worker.work(DEPTH + 1)
    assert order.index("mail") < WINDOW, f"the short job ran after {order.index('mail')} long ones"
    equal(sorted(order), sorted([*numbers(DEPTH), "mail"]), "the jobs")


@everywhere()
def a_spilled_job_looks_as_its_producer_sent_it(stage):
    stage.declare()
    exchange = f"{stage.intake}.exchange"
    stage.direct.exchange_declare(exchange, "topic", auto_delete=True)
    stage.direct.queue_bind(stage.intake, exchange, "report.*")
    for lane in deep.lanes(stage):  # as if the intake had been classic before
        stage.direct.queue_declare(lane, durable=True)
    deep.start(stage)
    worker, _ = stage.busy_worker()
    sent = {"type": "long", "user_id": "guest", "expiration": "3600000", "message_id": "m", "reply_to": "answers", "priority": 4,
            "timestamp": 1, "content_type": "text/plain", "headers": {"tenant": "ä", "CC": ["nowhere"], "n": 7},
            "delivery_mode": 1}
    flood(stage, range(200), exchange, "report.monthly", **sent)
    deep.wait_spilled(stage, 80)
    if stage.daemon:
        equal(deep.persistent_jobs(deep.lanes(stage)) > 0, stage.kind != CLASSIC, "whether spilled jobs outlast a restart")
    channel, seen = stage.channel(), {}
    channel.basic_qos(prefetch_count=5)
    for method, properties, body in channel.consume(stage.intake, inactivity_timeout=60):
        got = {name: getattr(properties, name) for name in sent}
        got["headers"] = harness.as_delivered(got["headers"])
        seen[body.decode()] = (method.exchange, method.routing_key, method.redelivered, got)
        channel.basic_ack(method.delivery_tag)
        if len(seen) == 200:
            break
    equal(seen, dict.fromkeys(numbers(200), (exchange, "report.monthly", False, sent)), "the deliveries")
    worker.close()


@proxied()
def spill_queues_have_the_type_of_the_intake_and_stay_empty_without_a_deep_backlog(stage):
    stage.declare()
    deep.start(stage)
    worker, job = stage.busy_worker()
    flood(stage, range(WINDOW // 2), type="long")
    stage.wait_held(WINDOW // 2)
    job.ack()
    worker.work(WINDOW // 2)
    equal(spill(stage)["published"], 0, "spilled jobs")
    for lane in deep.lanes(stage):
        kind = harness.evaluate(f'{{ok, Q}} = rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"{lane}">>)), '
                                "{amqqueue:get_type(Q), amqqueue:is_durable(Q)}.")
        assert stage.kind in kind and "true" in kind, f"{lane}: {kind}"


@proxied()
def spill_queues_are_drained_after_a_crash_with_spilling_off(stage):
    stage.declare()
    deep.start(stage)
    deep.backlog(stage, DEPTH)
    deep.crash(stage, DEPTH + 1)
    stage.daemon.settings["spill.enabled"] = "false"
    stage.daemon.start()
    equal(sorted(stage.worker().work(DEPTH + 1)), sorted([*numbers(DEPTH), "first"]), "the jobs")
    deep.expect_empty(stage)


@proxied(CLASSIC)
def the_jobs_that_were_held_stay_ahead_of_the_spilled_ones_after_a_crash(stage):
    stage.declare()
    deep.start(stage)
    deep.backlog(stage, DEPTH)
    n_held = deep.crash(stage, DEPTH + 1)
    held = deep.peek(stage, n_held)
    assert len(held) > WINDOW + 1, f"the window has room for all of {held}"
    stage.daemon.start()
    deep.teach(stage)
    worker = stage.worker()
    job = worker.take()
    wait_until(lambda: stage.ready() == 0, what="the redeliveries")
    order = [job.ack(), *worker.work(DEPTH // 2)]
    equal(held - set(order), set(), f"the held jobs that are not among {order}")


@proxied(CLASSIC)
def large_jobs_are_spilled_when_they_fill_the_bytes(stage):
    stage.declare()
    deep.start(stage, {"intake.window_bytes": "256KiB"})
    worker, job = stage.busy_worker()
    flood(stage, [f"{n:02}" + "x" * 100_000 for n in range(30)], type="long")
    deep.wait_spilled(stage, 25)
    stage.publish(["mail"], type="short")
    wait_until(lambda: any(key["key"] == "-/short" and key["jobs"] for key in deep.keys(stage)), what="the short job")
    job.ack()
    equal(worker.work(1), ["mail"], "the next job")
    equal(sorted(body[:2] for body in worker.work(30)), [f"{n:02}" for n in range(30)], "the large jobs")


def _command(stage, *words):
    settings = [word for key, value in stage.daemon.settings.items() for word in ("--set", f"{key}={value}")]
    return subprocess.run([harness.BUILD / "src/cli/harbinger", *words, "-c", "/dev/null", *settings],
                          capture_output=True, text=True)


@proxied()
def restore_waits_for_the_daemon_to_stop_and_then_returns_every_job(stage):
    stage.declare()
    deep.start(stage)
    worker, job = deep.backlog(stage, DEPTH)
    assert _command(stage, "spill", "restore").returncode != 0, "restore ran beside the daemon"
    job.ack()
    worker.close()
    equal(stage.daemon.stop(), 0, "the exit code of the daemon")
    done = _command(stage, "spill", "restore", "--delete")
    equal(done.returncode, 0, f"the exit code of restore ({done.stderr})")
    equal(sorted(stage.worker(uri=harness.AMQP).work(DEPTH), key=int), numbers(DEPTH), "the jobs that a plain worker gets")


harness.main(globals())
