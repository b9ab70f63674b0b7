"""test_contract.py LIBRARY [PART-OF-NAME...]: plays the worker contract (CONTRACT.md) against one library's package.

Besides its own claim, each scenario checks that the worker's channel survives, that the process ends by itself, that nothing is
declared, that no report uses the consumer's connection, and that there are only the expected warnings (Scene.check_end).
"""
import contextlib
import functools
import itertools
import pathlib
import signal
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import drivers  # noqa: E402
import harness  # noqa: E402
import pika  # noqa: E402
import safety  # noqa: E402
import way_back  # noqa: E402
from harness import equal  # noqa: E402
from puppet import LIMIT, Refused  # noqa: E402
from scene import QUORUM, Scene, wait_until  # noqa: E402


def _packaged(scenario):
    """The scenario is about something that only a package does."""
    return functools.wraps(scenario)(lambda: Scene(DRIVER, is_packaged=True).play(scenario))


def _controlled(scenario):
    """The scenario must pass without the package too, so a wrong expectation fails there first."""
    @functools.wraps(scenario)
    def test():
        for is_packaged in False, True:
            Scene(DRIVER, is_packaged).play(scenario)
    return test


def _priorities(s, queue):
    return [(frame.method.arguments or {}).get("x-priority") for frame in s.wire.subscriptions(queue)]


def _run_from_intake(s, worker, body):
    s.send(body)
    worker.finish(body)


def _start_with_held_jobs(s):
    """The handler has a and b, which fill its prefetch. A package holds c and d back; the control leaves them in RabbitMQ."""
    s.declare_all()
    worker = s.start(qos=2)
    s.send(*"ab")
    worker.job("b")
    s.forward(*"cd")
    s.expect_jobs(worker, "ab")
    return worker


# --- settings ---

@_packaged
def a_wrong_setting_is_an_error_at_the_start(s):
    s.declare(s.intake)
    commands = "" if s.driver.refuses_settings_at_start else f"connect {harness.AMQP}\nopen_channel\nconsume {s.intake}\n"
    wrong = [("QUEUES", "jobs=", "jobs="), ("QUEUES", "=work", "=work"), ("QUEUES", "q" * 256, "qqqq"),
             ("QUEUES", "twice=a,twice=b", "twice"), ("QUEUES", "a=shared,b=shared", "shared"), ("QUEUES", "a=both,both", "both"),
             ("REPORTS", "r" * 256, "rrrr"), *(("PREFETCH", value, value) for value in ("0", "65536", "1.5", "3x"))]
    for name, value, quoted in wrong:
        variable = f"HARBINGER_WORKER_{name}"
        done = subprocess.run(["env", "HARBINGER_WORKER_QUEUES=jobs", f"{variable}={value}", *s.driver.packaged],
                              input=commands, capture_output=True, text=True, timeout=LIMIT)
        assert done.returncode and variable in done.stderr and quoted in done.stderr, f"{variable}={value}: {done}"


@_packaged
def entries_are_trimmed_and_empty_settings_have_defaults(s):
    s.work, s.reports = f"harbinger.work.{s.intake}", "harbinger.reports"
    s.declare_all()
    s.run_one(s.start(queues=f" unused=elsewhere ,, {s.intake} ,", reports="", prefetch=""), "a")


@_packaged
def without_a_listed_queue_the_worker_sends_the_same_methods_as_the_control(s):
    def methods_sent(is_packaged, queues):
        s.is_packaged = is_packaged
        s.wire.sent.clear()
        worker = s.start("named", queues=queues, prefetch=1, twins=0)
        s.send(*"ab", headers={"x-harbinger-id": "1"}, priority=2)
        equal(worker.job("b")["priority"], 2)
        worker.do("ack", "b", "multiple")
        s.expect_left(worker, "")
        return [repr(frame.method) for frame in s.wire.sent if frame.method.NAME.startswith(("Basic.", "Channel.Open"))]
    s.declare_all()
    control = methods_sent(False, "")
    equal(methods_sent(True, ""), control, "without queues")
    equal(methods_sent(True, "unused"), control, "with another queue")
    equal(s.wire.n_connections, 3, "the connections of three workers")


@_packaged
def a_worker_that_consumes_no_listed_queue_says_so_once(s):
    s.declare_all()
    s.declare(s.other)
    right = s.start()
    right.do("consume", s.other)
    wrong = s.start(queues=f'"{s.intake}", unused', twins=0)
    wrong.do("consume", s.other)
    wrong.wait(lambda: s.warnings(wrong), "a warning")
    warning, = s.warnings(wrong)
    assert all(word in warning for word in ("HARBINGER_WORKER_QUEUES", f'"{s.intake}"', "unused", s.other)), warning
    equal(s.warnings(right), [], "the warnings of a worker that has a listed queue too")
    s.warns_of = None


# --- rule 1: the consumer and its twin ---

@_packaged
def the_consumer_stays_on_the_intake_and_its_twin_shares_the_channel(s):
    s.declare_all()
    worker = s.start()
    equal(worker.do("consume", s.intake, "preferred", "named"), "mine")
    s.wait_twins(2)
    equal(_priorities(s, s.intake), [None, 5])
    channels = {frame[:2] for queue in (s.intake, s.work) for frame in s.wire.subscriptions(queue)}
    equal(len(channels), 1, "the number of channels with consumers")
    assert s.wire.probes() and channels.isdisjoint(frame[:2] for frame in s.wire.probes()), s.wire.probes()
    equal(set(_priorities(s, s.work)), {None, 5}, "the twins' priorities")


@_controlled
def a_worker_shares_the_intake_with_one_that_has_no_package(s):
    s.declare_all()
    worker = s.start("serve", qos=10)
    s.channel.basic_consume(s.intake, print)
    s.send(*"abcdef")
    worker.wait_event("job", 3)
    s.expect_jobs(worker, "ace" if worker.bodies()[0] == "a" else "bdf")


@_packaged
def every_job_runs_once_beside_a_daemon_without_a_consumer_priority(s):
    """The scene plays a daemon up to 0.5.0, which gets only its share of the intake's jobs."""
    def forward(channel, method, _properties, body):
        s.forward(body.decode())
        channel.basic_ack(method.delivery_tag)

    def have_all_run():
        s.channel.connection.process_data_events(0)
        return len(worker.bodies()) >= len(bodies)

    s.declare_all()
    worker, bodies = s.start("serve"), [str(number) for number in range(40)]
    tag = s.channel.basic_consume(s.intake, forward)
    s.send(*bodies)
    wait_until(have_all_run, "all jobs")
    s.channel.basic_cancel(tag)
    s.wait_settled()
    s.expect_left(worker, "")
    equal(sorted(worker.bodies()), sorted(bodies), "the jobs")
    equal({"x-harbinger-id" in (job["headers"] or {}) for job in worker.events("job")}, {False, True}, "which were forwarded")


@_packaged
def each_listed_queue_has_its_own_twin(s):
    s.declare_all()
    s.declare(s.other)
    s.declare(f"harbinger.work.{s.other}")
    worker = s.start(queues=f"{s.intake}={s.work},{s.other}", qos=1)
    other_tag = worker.do("consume", s.other)
    s.forward("a")
    s.send("b", queue=f"harbinger.work.{s.other}", headers={"x-harbinger-id": "b"})
    equal([(job["consumer"], job["routing_key"]) for job in map(worker.job, "ab")],
          [(worker.tag, s.intake), (other_tag, s.other)])


@_controlled
def a_transaction_covers_the_ack_and_the_reply(s):
    if not s.driver.has_transactions:
        raise harness.Skip("the library has no transactions")
    s.declare_all()
    s.declare(s.other)
    worker = s.start()
    worker.do("tx", "select")
    for body, end in ("a", "commit"), ("b", "rollback"):
        s.forward(body)
        worker.finish(body)
        worker.do("publish", s.other, body)
        worker.do("tx", end)
    s.expect_left(worker, "b")
    equal([body for _, _, body in harness.get_all(s.channel, s.other)], [b"a"], "the replies")


@_controlled
def a_job_whose_ack_was_rolled_back_is_still_unsettled(s):
    if not s.driver.has_transactions:
        raise harness.Skip("the library has no transactions")
    worker = _start_with_held_jobs(s)
    worker.do("tx", "select")
    worker.do("ack", "a")
    worker.do("tx", "rollback")
    s.expect_jobs(worker, "ab")
    worker.do("ack", "b", "multiple")
    worker.do("tx", "commit")
    s.expect_jobs(worker, "abcd")
    s.expect_left(worker, "cd")


@_controlled
def a_refused_consume_reaches_the_application_and_leaves_no_twin(s):
    s.declare_all()
    s.channel.basic_consume(s.intake, print, exclusive=True)
    worker = s.connect()
    try:
        answer = worker.do("consume", s.intake)
    except Refused as error:
        answer = str(error)
    assert "ACCESS_REFUSED" in answer, answer
    worker.do("open_channel")
    equal(s.wire.subscriptions(s.work), [])


# --- rule 2: probes ---

@_controlled
def the_worker_runs_without_a_daemon_and_joins_a_late_work_queue(s):
    s.declare(s.intake)
    worker = s.start(twins=0)
    s.wait_warning(worker, s.work)
    s.wait_probes(3)
    _run_from_intake(s, worker, "a")
    s.wait_one_connection()
    equal(s.wire.frames("Basic.Publish"), [], "statuses without a work queue")
    s.declare_reports()
    s.declare(s.work)
    s.run_one(worker, "b")
    s.expect_left(worker, "")


@_packaged
def a_forbidden_work_queue_gets_one_warning_for_all_consumers(s):
    s.declare_all()
    s.use_own_user(read=f"^(?!{s.work}$)")
    worker = s.start(twins=0)
    worker.do("consume", s.intake)
    s.wait_warning(worker, s.work)
    s.wait_probes(3)
    _run_from_intake(s, worker, "a")
    s.permit()
    s.wait_twins(2)
    s.run_one(worker, "b")


@_packaged
def no_job_call_or_exit_waits_for_an_unanswered_probe(s):
    s.declare_all()
    s.wire.swallows_probes = True
    s.warns_of = None
    worker = s.start(twins=0)
    s.wait_probes(1)
    _run_from_intake(s, worker, "a")
    worker.do("cancel", worker.tag)
    worker.do("close_channel")
    worker.do("open_channel")
    worker.do("consume", s.intake)
    _run_from_intake(s, worker, "b")
    s.expect_left(worker, "")


@_packaged
def a_silent_work_queue_blocks_neither_the_channel_nor_the_exit(s):
    """Like a queue whose node is down, it passes the probe's consume, and then stalls any channel that addresses it."""
    s.declare_all()
    s.warns_of = None
    process = f'amqqueue:get_pid(element(2, rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"{s.work}">>))))'
    harness.evaluate(f"sys:suspend({process}).")
    s.callback(harness.evaluate, f"sys:resume({process}).")
    worker = s.start(twins=0)
    wait_until(lambda: s.wire.subscriptions(s.work) or s.work in [frame.method.queue for frame in s.wire.frames("Queue.Declare")],
               "a request to the work queue")
    equal(s.wire.subscriptions(s.work), [], "the twins")
    _run_from_intake(s, worker, "a")


@_controlled
def quorum_queues_serve_and_count_returns(s):
    s.declare_all(QUORUM)
    s.forward("a")
    worker = s.start()
    equal(worker.job("a")["redelivered"], False, "whether the probe has taken the job")
    worker.do("reject", "a", "requeue")
    again = worker.job("a", 2)
    equal((again["redelivered"], again["headers"]["x-delivery-count"]), (True, 1))
    worker.do("ack", "a")
    _run_from_intake(s, worker, "b")
    s.run_one(worker, "c")


def _start_with_global_prefetch(s, work_arguments):
    """A package may do without the twin on such a channel, if it says so."""
    s.enter_context(harness.permitted("global_qos"))
    s.declare(s.intake)
    s.declare(s.work, work_arguments)
    s.declare_reports()
    worker = s.connect()
    worker.do("qos", 2, "global")
    worker.do("consume", s.intake)
    if s.is_packaged:
        wait_until(lambda: s.warnings(worker) or s.consumers(s.work), "a twin or a warning")
        s.warns_of = [] if s.consumers(s.work) else [s.name]
    return worker


def _keep_to_global_prefetch(s, worker):
    s.send(*"ab")
    worker.job("b")
    (s.forward if s.consumers(s.work) else s.send)("c")
    s.expect_jobs(worker, "ab")
    worker.finish(*"abc")
    equal(worker.events("recovered") + worker.events("disconnected"), [])
    s.expect_left(worker, "")


@_controlled
def a_global_prefetch_is_kept(s):
    _keep_to_global_prefetch(s, _start_with_global_prefetch(s, None))


@_packaged
def a_global_prefetch_with_a_quorum_work_queue_keeps_the_connection(s):
    _keep_to_global_prefetch(s, _start_with_global_prefetch(s, QUORUM))


@_packaged
def a_global_prefetch_that_comes_between_two_probes_keeps_the_connection(s):
    s.enter_context(harness.permitted("global_qos"))
    s.declare(s.intake)
    worker = s.start(twins=0)
    s.wait_warning(worker, s.work)
    worker.do("qos", 2, "global")
    s.declare(s.work, QUORUM)
    s.warns_of.append(s.name)
    worker.wait(lambda: len(s.warnings(worker)) == 2, "a warning about the global prefetch")
    _keep_to_global_prefetch(s, worker)


@_controlled
def a_single_active_consumer_stays_single(s):
    s.declare_all({"x-single-active-consumer": True})
    first, second = s.start(), s.start(twins=2)
    s.send(*"ab")
    first.finish(*"ab")
    s.forward(*"cd")
    first.finish(*"cd")
    first.do("cancel", first.tag)
    s.wait_twins(1)
    _run_from_intake(s, second, "e")
    s.run_one(second, "f")
    equal((first.bodies(), second.bodies()), (list("abcd"), list("ef")))


# --- rule 3: cancels and reconnects ---

@_controlled
def the_twin_follows_a_cancel_and_a_closed_channel(s):
    s.declare_all()
    worker = s.start("named")
    s.forward("a")
    worker.job("a")
    worker.do("cancel", "mine")
    s.wait_twins(0)
    s.forward("b")
    worker.do("ack", "a")
    s.expect_jobs(worker, "a")
    worker.do("consume", s.intake, "named")
    equal(worker.job("b")["consumer"], "mine")
    worker.do("close_channel")
    worker.do("open_channel")
    worker.do("consume", s.intake)
    equal(worker.job("b", 2)["redelivered"], True)
    s.wait_twins(1)
    s.expect_left(worker, "b")


@_packaged
def a_consumer_that_was_cancelled_while_probing_gets_no_twin(s):
    s.declare(s.intake)
    worker = s.start(twins=0)
    s.wait_warning(worker, s.work)
    worker.do("consume", s.intake, "named")
    worker.do("cancel", worker.tag)
    s.declare(s.work)
    s.forward(*"ab")
    equal([worker.job(body)["consumer"] for body in "ab"], ["mine", "mine"])
    equal(len(s.wire.subscriptions(s.work)), 1, "the number of twins")


@_packaged
def a_deleted_work_queue_is_hidden_from_the_application(s):
    s.declare_all()
    worker = s.start()
    for body in "ab":
        s.run_one(worker, body)
        n_refusals = s.wire.count_received("Channel.Close")
        s.channel.queue_delete(s.work)
        wait_until(lambda: s.wire.count_received("Channel.Close") > n_refusals, "a refused probe")
        _run_from_intake(s, worker, body.upper())
        s.declare(s.work)
    s.run_one(worker, "c")
    s.wait_warning(worker, s.work)
    equal(worker.events("cancelled"), [])


@_packaged
def the_connection_survives_the_deletion_of_a_quorum_work_queue(s):
    s.declare_all(QUORUM)
    worker = s.start()
    s.run_one(worker, "a")
    s.channel.queue_delete(s.work)
    s.wait_warning(worker, s.work)
    equal(len(s.wire.subscriptions(s.work)), 1, "the number of twins")
    _run_from_intake(s, worker, "b")


def _start_with_a_timeout(s):
    if harness.rabbitmq_version() < (4, 3):
        raise harness.Skip("before RabbitMQ 4.3, a consumer timeout closes the channel")
    s.declare_all({**QUORUM, "x-consumer-timeout": 2000})
    return s.start(qos=1)


@_controlled
def an_overdue_job_cancels_the_consumer_and_the_next_one_gets_all_jobs(s):
    worker = _start_with_a_timeout(s)
    s.forward("overdue")
    worker.job("overdue")
    if s.driver.tells_of_cancels:
        equal(worker.wait_event("cancelled")["consumer"], worker.tag, "the cancelled consumer")
    else:
        s.wait_ready(1)
    worker.do("close_channel")
    worker.do("open_channel")
    worker.do("qos", 1)
    worker.do("consume", s.intake)
    worker.job("overdue", delivery=2)
    worker.do("ack", "overdue")
    s.run_one(worker, "next")
    equal(worker.events("disconnected") + worker.events("recovered"), [], "lost connections")


@_packaged
def a_worker_whose_overdue_job_ends_goes_on_or_is_told(s):
    worker = _start_with_a_timeout(s)
    s.forward("overdue")
    worker.job("overdue")
    wait_until(lambda: s.wire.count_received("Basic.Cancel"), "the timeout")
    worker.do("ack", "overdue")
    worker.wait(lambda: worker.events("cancelled") or worker.bodies() == ["overdue"] * 2, "a cancel, or the job again")
    equal(worker.events("disconnected") + worker.events("recovered"), [], "lost connections")


@_controlled
def a_deleted_intake_cancels_the_consumer_and_its_twin(s):
    s.declare_all()
    worker = s.start()
    s.channel.queue_delete(s.intake)
    s.wait_twins(0)
    if s.driver.tells_of_cancels:
        worker.wait_event("cancelled")
        equal([event["consumer"] for event in worker.events("cancelled")], [worker.tag])


@_controlled
def the_twin_and_the_reports_come_back_after_a_reconnect(s):
    s.declare_all()
    s.warns_of = None
    worker = s.start(qos=1)
    for number, (body, disconnect) in enumerate([("a", s.close_connections), ("b", s.wire.cut)], 1):
        s.forward(body)
        worker.job(body)
        disconnect()
        s.reconnect(worker, number)
        equal(worker.job(body, 2)["redelivered"], True)
        worker.do("ack", body)
        worker.do("sync")
    if s.is_packaged:
        _run_until_reported(s, worker)
        equal(_priorities(s, s.intake), 3 * [None])
        equal(len(s.wire.subscriptions(s.work)), 3, "the number of twins on three connections")
    s.expect_left(worker, "")


@_packaged
def a_reconnect_survives_a_work_queue_that_has_become_unusable(s):
    """The twin is subscribed until the connection breaks, so a library that has recorded it would subscribe it again."""
    s.declare_all()
    s.use_own_user()
    worker = s.start(qos=1)
    s.permit(read=f"^(?!{s.work}$)")
    s.wire.cut()
    s.reconnect(worker)
    s.wait_warning(worker, s.work)
    _run_from_intake(s, worker, "a")
    s.permit()
    s.run_one(worker, "b")


# --- rule 4: the original job ---

def _expect(job, **fields):
    equal({name: job[name] for name in fields}, fields, f"the job {job['body']}")


@_packaged
def only_jobs_from_the_daemons_exchange_get_their_address_and_user_from_headers(s):
    s.declare_all()
    worker = s.start("serve")
    headers = {"x-harbinger-exchange": "shop", "x-harbinger-routing-key": "paid", "x-harbinger-priority": "1/5",
               "x-harbinger-user-id": "alice"}
    s.forward_by_exchange("a", headers, priority=5)
    s.forward("b", priority=2)
    s.send("c", priority=7, headers=headers)
    s.forward("forged", headers=headers)
    _expect(worker.job("forged"), exchange="", routing_key=s.intake, user_id=None)
    _expect(worker.job("a"), consumer=worker.tag, exchange="shop", routing_key="paid", priority=1, user_id="alice")
    _expect(worker.job("b"), consumer=worker.tag, exchange="", routing_key=s.intake, priority=s.driver.no_priority, user_id=None)
    _expect(worker.job("c"), consumer=worker.tag, exchange="", routing_key=s.intake, priority=7, user_id=None)


@_packaged
def the_way_back_vouches_only_for_what_the_daemon_has_forwarded(s):
    s.declare_way_back(is_quorum=True, delivery_limit=1)
    worker = s.start()
    headers = {"x-harbinger-exchange": "shop", "x-harbinger-routing-key": "paid", "x-harbinger-user-id": "alice"}
    s.channel.basic_publish(s.back, s.intake, "moved", pika.BasicProperties(headers=headers))
    _expect(worker.job("moved"), exchange="shop", routing_key="paid", user_id="alice")
    s.forward("forged", headers=headers)
    for delivery in 1, 2:
        worker.job("forged", delivery)
        worker.do("reject", "forged", "requeue")
    _expect(worker.job("forged", 3), exchange="", routing_key=s.intake, user_id=None)
    equal(s.count_sent_back(), 2, "the jobs that have taken the way back")
    headers["x-death"] = [{"queue": s.work, "reason": "maxlen", "count": 1, "exchange": f"harbinger.to.{s.work}"}]
    s.channel.basic_publish(s.back, s.intake, "pushed out", pika.BasicProperties(headers=headers))
    _expect(worker.job("pushed out"), exchange="shop", routing_key="paid", user_id=None)


@_packaged
def the_expiration_is_restored_only_while_it_is_the_daemons(s):
    """The header is removed, so that it cannot apply to an expiration that the handler gives to a retry."""
    s.declare_all()
    worker = s.start("serve")
    cases = [("600000", "/600000", None), ("600000", "900000/600000", "900000"),
             ("600000", "315360000000/600000", "315360000000"),
             ("700000", "/600000", "700000"), (None, "900000/600000", None), (None, "900000/", None)]
    cases += [("600000", f"{bad}/600000", "600000") for bad in ("x", "-1", "1/2", "315360000001", "0" * 300)]
    for number, (expiration, header, wanted) in enumerate(cases):
        for queue in s.work, s.intake:
            s.send(f"{queue}{number}", queue=queue, expiration=expiration, headers={"x-harbinger-ttl": header})
            job = worker.job(f"{queue}{number}")
            equal((job["expiration"], job["headers"].get("x-harbinger-ttl")), (wanted, None), f"{header} in {queue}")


@_packaged
def the_daemons_mark_becomes_the_redelivered_flag(s):
    """The work queue's mark is stale in the intake, where a retry loop has brought it. No retry may inherit the header."""
    s.declare_way_back()
    worker = s.start("serve")
    for exchange, key, valid in ("", s.work, ["work", "intake"]), ("", s.intake, ["intake"]), (s.back, "", ["work", "intake"]):
        for mark in None, "work", "intake", 7:
            body, headers = f"{exchange}/{key}/{mark}", {"x-harbinger-redelivered": mark} if mark else {}
            s.channel.basic_publish(exchange, key, body, pika.BasicProperties(headers={"own": "header", **headers}))
            _expect(worker.job(body), redelivered=mark in valid, headers={"own": "header"})


@_packaged
def malformed_headers_do_not_stop_a_job(s):
    s.declare_all()
    worker = s.start("serve")
    names = ["x-death", *(f"x-harbinger-{name}" for name in ("exchange", "routing-key", "priority", "user-id", "cc", "ttl"))]
    values = [None, 7, True, "", "/", "x/y", "-1/2", "999/2", "9" * 5000, [1, None, {"queue": 3}], {"queue": []}]
    for number, value in enumerate(values):
        s.forward(f"id{number}", headers={"x-harbinger-id": value})
        s.forward_by_exchange(f"rest{number}", dict.fromkeys(names, value), priority=2)
        job = worker.job(f"rest{number}")
        assert isinstance(job["exchange"], str) and isinstance(job["routing_key"], str) and not job["priority"], (value, job)
    s.send("bare", queue=s.work)
    s.forward("last")
    assert all(isinstance(report["id"], str) for report in s.wait_reports("last")), s.batches
    equal(len(worker.bodies()), 2 * len(values) + 2, "the number of jobs")


def _retry_loop(s):
    """Returns the arguments of a queue whose rejected jobs come back through the intake."""
    s.declare(s.other, {"x-message-ttl": 0, "x-dead-letter-exchange": "", "x-dead-letter-routing-key": s.intake})
    return {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": s.other}


def _original_expirations(job):
    return {death["queue"]: death.get("original-expiration") for death in job["headers"]["x-death"]}


def _expect_retries(s, worker, body, n_retries, n_earlier=0):
    worker.job(body)
    for count in range(n_earlier + 1, n_earlier + n_retries + 1):
        worker.do("reject", body)
        headers = worker.job(body, count - n_earlier + 1)["headers"]
        deaths = sorted((death["queue"], death["count"]) for death in headers["x-death"])
        equal(deaths, [(s.intake, count), (s.other, count)], "x-death")
        equal(headers["x-first-death-queue"], s.intake, "x-first-death-queue")


@_controlled
def a_job_that_is_retried_through_the_intake_looks_original(s):
    s.declare_all(_retry_loop(s))
    worker = s.start()
    s.forward("a", priority=5 if s.is_packaged else 1, headers={"x-harbinger-priority": "1/5"})
    _expect_retries(s, worker, "a", 1)
    _expect(worker.job("a", 2), priority=1)


@_controlled
def a_dead_letter_has_no_expiration_and_its_history_names_the_producers(s):
    s.declare_all(_retry_loop(s))
    worker = s.start()
    for body, own in ("a", None), ("b", "900000"):
        s.forward(body, expiration="600000" if s.is_packaged else own, headers={"x-harbinger-ttl": f"{own or ''}/600000"})
        _expect_retries(s, worker, body, 1)
        job = worker.job(body, 2)
        _expect(job, expiration=None)
        equal(_original_expirations(job), {s.intake: own, s.other: None}, "original-expiration")


@_controlled
def deaths_in_both_queues_are_added_up(s):
    s.declare_all(_retry_loop(s))
    s.forward("a")
    _expect_retries(s, s.start(), "a", 2)


@_controlled
def a_death_that_the_intake_repeats_counts_once(s):
    s.declare_way_back(retries=True)
    s.forward("a")
    _expect_retries(s, s.start(), "a", 2)


@_controlled
def a_death_by_expiry_is_not_counted_as_a_rejection(s):
    s.declare_way_back()
    s.forward("a", expiration="0")
    worker = s.start()
    method, properties, body = way_back.take(s.channel, s.other)
    s.channel.basic_publish("", s.intake, body, properties)
    s.channel.basic_ack(method.delivery_tag)
    deaths = worker.job("a")["headers"]["x-death"]
    equal([(death["queue"], death["reason"], death["count"]) for death in deaths], [(s.intake, "expired", 1)], "x-death")


@_controlled
def the_deaths_of_earlier_rounds_are_counted_on(s):
    s.declare_way_back(retries=True)
    s.send("a")
    way_back.fail_rounds(s.channel, s.intake, 2, s.work if s.is_packaged else None)
    _expect_retries(s, s.start(), "a", 2, n_earlier=2)


def _start_with_daemon(s, arguments):
    s.declare(s.intake, arguments)
    daemon = s.start_daemon()
    worker = s.start()
    if daemon:
        daemon.wait_room(20)
    return worker, daemon


@_controlled
def the_daemons_jobs_look_as_the_producer_sent_them(s):
    worker, daemon = _start_with_daemon(s, _retry_loop(s))
    s.channel.queue_bind(s.intake, "amq.topic", f"{s.name}.*")
    s.channel.basic_publish("amq.topic", f"{s.name}.paid", "a",
                            pika.BasicProperties(user_id="guest", headers={"CC": ["audit"], "own": "header"}))
    job = worker.job("a")
    _expect(job, consumer=worker.tag, exchange="amq.topic", routing_key=f"{s.name}.paid", user_id="guest")
    equal((job["headers"].get("CC"), job["headers"]["own"]), (["audit"], "header"))
    s.send("b")
    _expect(worker.job("b"), exchange="", routing_key=s.intake, user_id=None, priority=s.driver.no_priority)
    _expect_retries(s, worker, "b", 2)
    if daemon:
        wait_until(lambda: daemon.status()["work"]["confirmed"] == 4, "four forwarded jobs")


@_controlled
def the_daemons_jobs_keep_the_producers_priority(s):
    worker, _ = _start_with_daemon(s, {"x-max-priority": 5})
    for priority in range(6):
        s.send(str(priority), priority=priority)
        worker.finish(str(priority))
    equal([job["priority"] for job in worker.events("job")], list(range(6)), "the priorities")


@_controlled
def the_daemons_jobs_keep_the_producers_expiration(s):
    """The work queue lacks the intake's TTL, so the daemon gives that to each job."""
    s.declare(s.work, {**_retry_loop(s), "x-max-priority": 2})
    s.declare(s.intake, {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": s.other, "x-message-ttl": 600000})
    daemon = s.start_daemon()
    worker = s.start()
    if daemon:
        daemon.wait_room(20)
    for body, own in ("a", None), ("b", "900000"):
        s.send(body, expiration=own)
        _expect(worker.job(body), expiration=own)
        _expect_retries(s, worker, body, 1)
        _expect(worker.job(body, 2), expiration=None)
        equal(_original_expirations(worker.job(body, 2)), {s.intake: own, s.other: None}, "original-expiration")
    if daemon:
        wait_until(lambda: daemon.status()["work"]["confirmed"] == 4, "four forwarded jobs")


@_packaged
def the_daemon_accepts_the_reports_and_the_worker_outlives_it(s):
    worker, daemon = _start_with_daemon(s, None)
    s.send(*"abc", type="mail")
    worker.finish(*"abc")
    wait_until(lambda: daemon.status()["reports"]["learned"] == 3, lambda: f"three reports: {daemon.status()['reports']}")
    wait_until(lambda: harness.message_count(s.intake) == 0, "the daemon's acks")
    daemon.kill()
    _run_from_intake(s, worker, "d")
    s.expect_left(worker, "")


# --- rule 5: one prefetch ---

@_controlled
def both_consumers_keep_to_one_prefetch(s):
    worker = _start_with_held_jobs(s)
    worker.do("ack", "b")
    s.expect_jobs(worker, "abc")
    worker.do("reject", "a")
    s.expect_jobs(worker, "abcd")
    s.send("e")
    s.expect_jobs(worker, "abcd")
    worker.do("nack", "d")
    s.expect_jobs(worker, "abcde")
    s.expect_left(worker, "ce")


@_controlled
def a_cancel_requeues_the_held_jobs(s):
    worker = _start_with_held_jobs(s)
    worker.do("cancel", worker.tag)
    s.wait_ready(2)
    worker.do("ack", "b", "multiple")
    s.expect_jobs(worker, "ab")
    s.expect_left(worker, "cd")


def _settle_several_past_held_jobs(s, command):
    """The job x has a higher delivery tag than c and d, but the handler gets it before them."""
    worker = _start_with_held_jobs(s)
    s.declare(s.other)
    worker.do("consume", s.other)
    s.send("x", queue=s.other)
    worker.job("x")
    worker.do(command, "x", "multiple")
    s.expect_jobs(worker, "abxcd")
    s.send("y", queue=s.other)
    worker.job("y")
    worker.do(command, "c", "multiple")
    s.expect_left(worker, "d")
    wait_until(lambda: harness.ready_count(s.channel, s.other) == 1, "the return of y alone")


@_controlled
def a_multiple_ack_spares_the_held_jobs(s):
    _settle_several_past_held_jobs(s, "ack")


@_controlled
def a_multiple_nack_spares_the_held_jobs(s):
    _settle_several_past_held_jobs(s, "nack")


@_controlled
def a_multiple_ack_covers_all_that_the_handler_got_before(s):
    worker = _start_with_held_jobs(s)
    s.declare(s.other)
    worker.do("consume", s.other)
    s.send("x", queue=s.other)
    worker.job("x")
    worker.do("ack", "a")
    worker.job("c")
    worker.do("ack", "c", "multiple")
    s.expect_left(worker, "d")
    equal(harness.message_count(s.other), 0, "the other queue's unsettled jobs")


@_controlled
def tags_rise_so_an_ack_of_the_highest_covers_the_whole_batch(s):
    """The jobs x and y overtake c and d. The reject must reach x, and not the held job whose tag x is shown under."""
    worker = _start_with_held_jobs(s)
    s.declare(s.other)
    worker.do("consume", s.other)
    s.send("x", "y", queue=s.other)
    worker.job("y")
    worker.do("reject", "x")
    worker.do("ack", "a")
    s.expect_jobs(worker, "abxyc")
    tags = [job["tag"] for job in worker.events("job")]
    equal(tags, sorted(set(tags)), "the tags in the handler's order")
    worker.do("ack", max(worker.events("job"), key=lambda job: job["tag"])["body"], "multiple")
    s.expect_left(worker, "d")
    equal(harness.message_count(s.other), 0, "the other queue's unsettled jobs")


# --- rule 6: the prefetch changes only on request ---

@_controlled
def a_late_twin_has_the_prefetch_of_its_consumer(s):
    s.declare(s.intake)
    s.declare(s.other)
    worker = s.start(qos=3, twins=0)
    s.wait_warning(worker, s.work)
    worker.do("qos", 1)
    s.declare(s.work)
    s.forward(*"abcd")
    s.expect_jobs(worker, "abc")
    s.wait_ready(1)
    worker.do("consume", s.other)
    equal(harness.prefetches(s.other, ""), [1], "the next consumer's prefetch")


@_packaged
def the_limit_only_lowers_the_prefetch_of_listed_queues(s):
    s.declare_all()
    s.declare(s.other)
    worker = s.connect(prefetch=2)
    for count in 0, 1, 50:
        if count:
            worker.do("qos", count)
        worker.do("consume", s.intake)
        worker.do("consume", s.other)
    s.wait_twins(3)
    equal([sorted(harness.prefetches(queue, "")) for queue in (s.intake, s.work, s.other)], [[1, 2, 2], [1, 2, 2], [0, 1, 50]])
    equal(_priorities(s, s.other), 3 * [None])


@_packaged
def a_large_prefetch_is_kept_and_the_limit_is_suggested_once(s):
    s.declare_all()
    bodies = [str(number) for number in range(250)]
    s.forward(*bodies)
    worker = s.start(qos=250)
    worker.job(bodies[-1])
    worker.finish(*bodies)
    s.wait_warning(worker, "HARBINGER_WORKER_PREFETCH")


def _wait_for_new_twin(s, number):
    wait_until(lambda: len(s.wire.subscriptions(s.work)) >= number and len(s.wire.frames("Basic.Cancel")) >= number - 1,
               f"twin {number}")


def _wait_for_prefetch(s, count):
    def latest():
        s.read_reports()
        return [each["prefetch"] for status in s.statuses[-1:] for each in status["queues"]]
    wait_until(lambda: latest() == [count], lambda: f"a status with the prefetch {count}, not {latest()}")


@_packaged
def auto_starts_narrow_and_gives_a_pool_or_a_batch_the_applications_prefetch(s):
    s.declare_all()
    worker = s.start(qos=8, prefetch="auto")
    _wait_for_prefetch(s, 2 if s.driver.has_synchronous_handlers else 8)
    s.forward(*"abcdefghijkl")
    s.expect_jobs(worker, "abcdefgh")  # without a single ack
    _wait_for_prefetch(s, 8)
    s.wait_twins(1)
    equal({(job["consumer"], job["redelivered"]) for job in worker.events("job")}, {(worker.tag, False)})
    equal((len(s.wire.subscriptions(s.intake)), worker.events("cancelled")), (1, []), "the application's consumer")
    worker.finish("a")
    worker.job("i")
    worker.do("cancel", worker.tag)
    s.wait_twins(0)
    s.expect_left(worker, "bcdefghijkl")


@_controlled
def auto_runs_the_jobs_behind_those_that_always_fail(s):
    s.declare_all()
    s.forward(*(f"bad{number}" for number in range(4)), *"abcdefgh")
    worker = s.start("serve", qos=8, prefetch="auto", twins=0)
    worker.job("h")
    worker.kill()


@_packaged
def auto_widens_when_the_round_trip_rises(s):
    s.declare_all()
    worker = s.start("serve", qos=200, prefetch="auto")
    s.wire.qos_delay = 0.5
    numbers = itertools.count()

    def is_wide():
        body = str(next(numbers))
        s.forward(body)
        worker.job(body)
        return s.wire.prefetches(s.work)[-1] == 200
    wait_until(is_wide, lambda: f"the application's prefetch, not {s.wire.prefetches(s.work)}")
    s.wire.qos_delay = 0


@_packaged
def auto_requeues_nothing_while_jobs_flow(s):
    if not s.driver.has_synchronous_handlers:
        raise harness.Skip("the library runs its handlers at once")
    s.declare_all()
    bodies = [str(number) for number in range(50)]
    s.forward(*bodies)
    worker = s.start("serve", qos=20, prefetch="auto", twins=0)
    s.wire.qos_delay = 0.02  # so that no machine is slow enough for the first prefetch
    while not s.wire.frames("Basic.Cancel") and len(bodies) < 100_000:
        bodies.append(str(len(bodies)))
        s.forward(bodies[-1])
    _wait_for_new_twin(s, 2)
    s.expect_jobs(worker, bodies)
    equal([job for job in worker.events("job") if job["redelivered"]], [], "redeliveries")
    s.wait_settled()
    s.expect_left(worker, [])


# --- rule 7: durations ---

def _timed(action, *arguments):
    """Returns a time before the action and one after it, in ms. The pause keeps the actions apart."""
    time.sleep(0.1)
    before = time.monotonic()
    action(*arguments)
    return 1000 * before, 1000 * time.monotonic()


def _timed_delivery(s, worker, bodies):
    return _timed(lambda: (s.forward(*bodies), worker.job(bodies[-1]), worker.do("sync")))


def _timed_acks(worker, bodies):
    return [_timed(lambda: (worker.do("ack", body), worker.do("sync"))) for body in bodies]


def _expect_durations(s, **spans):
    """A job's start and end each lie between two readings of our clock, however slow the machine is. 1 ms is for rounding."""
    durations = {report["id"]: report["duration_ms"] for report in s.wait_reports(list(spans)[-1])}
    for body, (start, end) in spans.items():
        least, most = end[0] - start[1] - 1, end[1] - start[0] + 1
        assert least <= durations[body] <= most, f"{body} took {durations[body]} ms, not {least:.0f} to {most:.0f}"


@_packaged
def a_duration_excludes_the_wait_behind_older_jobs_of_the_channel(s):
    s.declare_all()
    s.declare(s.other)
    worker = s.start()
    worker.do("consume", s.other)
    s.send("x", queue=s.other)
    worker.job("x")
    _timed_delivery(s, worker, "ab")
    x, a, b = _timed_acks(worker, "xab")
    _expect_durations(s, a=(x, a), b=(a, b))


@_packaged
def an_ack_that_overtakes_adds_a_slot(s):
    s.declare_all()
    worker = s.start()
    s.forward(*"ab")
    worker.finish(*"ba")
    delivery = _timed_delivery(s, worker, "cde")
    c, d, e = _timed_acks(worker, "cde")
    _expect_durations(s, c=(delivery, c), d=(delivery, d), e=(c, e))


@_packaged
def only_a_forwarded_job_that_is_settled_alone_is_reported(s):
    s.declare_all()
    worker = s.start()
    for bodies, command, *flags in [("a", "ack"), ("b", "nack"), ("c", "reject"), ("de", "ack", "multiple"),
                                    ("f", "ack", "multiple")]:
        s.forward(*bodies)
        worker.job(bodies[-1])
        worker.do(command, bodies[-1], *flags)
    _run_from_intake(s, worker, "g")
    equal([(report["id"], report["outcome"]) for report in s.run_one(worker, "h")],
          [("a", "ok"), ("b", "error"), ("c", "error"), ("f", "ok"), ("h", "ok")])


# --- rule 8: reports ---

def _run_until_reported(s, worker):
    """Reports may be lost around a fault, but those of later jobs must arrive."""
    def is_reported():
        body = f"later{len(worker.bodies())}"
        s.forward(body)
        worker.finish(body)
        return any(b"later" in batch for _, _, batch in harness.get_all(s.channel, s.reports))
    wait_until(is_reported, "a report after the fault")


@_packaged
def reports_go_in_batches_on_their_own_connection_and_are_flushed_at_the_end(s):
    s.declare_all()
    worker = s.start()
    s.run_one(worker, "first")
    bodies = [str(number) for number in range(50)]
    s.forward(*bodies)
    worker.finish(*bodies)
    equal(worker.end(), 0, "the exit code")
    reports = s.wait_reports(bodies[-1])
    equal([report["id"] for report in reports], ["first", *bodies])
    assert len(s.batches) < len(reports) and all(report["ended_ago_ms"] >= 0 for report in reports), s.batches


def _survive_failing_reports(s, worker, repair):
    s.forward("a")
    worker.finish("a")
    s.wait_warning(worker, s.reports)
    s.forward(*"bcde")
    worker.finish(*"bcde")
    repair()
    _run_until_reported(s, worker)
    s.expect_left(worker, "")


@_packaged
def a_missing_reports_exchange_gets_one_warning(s):
    s.declare(s.intake)
    s.declare(s.work)
    _survive_failing_reports(s, s.start(), s.declare_reports)


@_packaged
def a_forbidden_reports_exchange_gets_one_warning(s):
    s.declare_all()
    s.use_own_user(write="^$")
    _survive_failing_reports(s, s.start(), s.permit)


@_packaged
def a_refused_second_connection_stops_neither_jobs_nor_the_exit(s):
    s.declare_all()
    s.use_own_user()
    worker = s.start()
    s.wait_rest()
    s.wire.refuses_connections = True
    s.forward(*"abcde")
    worker.finish("a")
    s.wait_warning(worker, s.reports)
    worker.finish(*"bcde")
    s.expect_left(worker, "")


@_controlled
def at_a_connection_limit_the_worker_gets_its_twin_and_drops_its_reports(s):
    s.declare(s.intake)
    s.declare_reports()
    s.use_own_user()
    s.limit_connections(1)
    worker = s.start(twins=0)
    s.wait_warning(worker, s.work)
    s.declare(s.work)
    s.forward("a")
    worker.finish("a")
    s.wait_warning(worker, s.reports)
    s.forward(*"bcde")
    worker.finish(*"bcde")
    equal((s.wire.count_received("Connection.OpenOk"), s.wire.frames("Basic.Publish")), (1, []), "connections and reports")
    if s.is_packaged:
        s.limit_connections(-1)
        _run_until_reported(s, worker)
    s.expect_left(worker, "")


@_packaged
def at_a_connection_limit_an_unanswered_probe_stops_no_job(s):
    """It does delay a clean close, because it uses the application's connection."""
    s.declare_all()
    s.use_own_user()
    s.limit_connections(1)
    s.wire.swallows_probes = True
    worker = s.start(twins=0)
    s.wait_probes(1)
    _run_from_intake(s, worker, "a")
    worker.do("sync")
    worker.process.terminate()
    worker.wait_exit()


@contextlib.contextmanager
def _alarm():
    harness.evaluate("rabbit_alarm:set_alarm({{resource_limit, disk, node()}, []}), rabbit_alarm:get_alarms(), ok.")
    try:
        yield
    finally:
        harness.evaluate("rabbit_alarm:clear_alarm({resource_limit, disk, node()}), rabbit_alarm:get_alarms(), ok.")


def _drain_in_alarm(s, worker, bodies):
    """The handler has the first job. Each of the others comes only after RabbitMQ has read an ack."""
    s.warns_of = None
    worker.finish(bodies[0])
    if s.is_packaged:
        wait_until(lambda: s.wire.count_received("Connection.Blocked"), "the block of the reports' connection")
    worker.finish(*bodies[1:])
    worker.do("sync")
    equal(worker.end(), 0, "the exit code")
    assert len(s.warnings(worker)) <= 1, worker.stderr
    s.wait_settled()


@_controlled
def a_busy_worker_drains_a_backlog_and_exits_during_an_alarm(s):
    s.declare_all()
    worker, bodies = s.start(qos=1), [str(number) for number in range(20)]
    s.run_one(worker, "first")
    s.forward(*bodies)
    with _alarm():
        _drain_in_alarm(s, worker, bodies)


@_controlled
def a_resting_worker_drains_a_backlog_and_exits_during_an_alarm(s):
    """No producer can publish in an alarm, so the jobs come from a consumer that gives them up."""
    s.declare_all()
    bodies = [str(number) for number in range(20)]
    s.forward(*bodies)
    holder = s.enter_context(harness.connect()).channel()
    for _ in bodies:
        assert holder.basic_get(s.work if s.is_packaged else s.intake)[0]
    worker = s.start(qos=1)
    s.wait_rest()
    with _alarm():
        holder.close()
        _drain_in_alarm(s, worker, bodies)


@_controlled
def a_worker_that_starts_during_an_alarm_drains_the_backlog(s):
    s.declare_all()
    bodies = [str(number) for number in range(20)]
    s.forward(*bodies)
    with _alarm():
        _drain_in_alarm(s, s.start(qos=1, twins=0), bodies)


@_controlled
def the_reports_use_the_workers_tls_settings(s):
    s.declare_all()
    s.use_tls()
    s.run_one(s.start(), "a")


@_controlled
def sigterm_ends_the_worker_and_returns_its_jobs(s):
    worker = _start_with_held_jobs(s)
    worker.finish(*"abc")
    worker.do("sync")
    worker.process.terminate()
    assert worker.wait_exit() in (-signal.SIGTERM, 128 + signal.SIGTERM), worker.process.returncode
    s.wait_ready(1)


# --- rule 9: consumers that are left alone ---

def _be_left_alone(s, flag):
    s.declare_all()
    worker = s.start(flag, prefetch=1, twins=0)
    worker.do("cancel", worker.tag)
    worker.do("consume", s.intake, flag)
    s.wait_warning(worker, s.intake)
    s.send(*"abc")
    s.expect_jobs(worker, "abc")
    equal((_priorities(s, s.intake), s.wire.probes(), s.wire.subscriptions(s.work)), ([None, None], [], []))


@_controlled
def an_exclusive_consumer_is_left_alone(s):
    _be_left_alone(s, "exclusive")


@_controlled
def a_consumer_with_automatic_acks_is_left_alone(s):
    _be_left_alone(s, "auto_ack")


# --- rule 10: the status ---

@_packaged
def the_status_follows_the_worker_from_its_twin_to_its_end(s):
    s.declare_all()
    began = time.monotonic()
    worker = s.start(qos=4)
    name = s.wait_status((s.intake, 1, 0, []))["name"]
    assert f":{worker.process.pid}/" in name, name
    s.forward(*"ab", correlation_id="order é")
    worker.finish("b")  # shows a second slot
    s.send("without an id")
    worker.job("without an id")
    s.forward("waiting")
    entry, = s.wait_status((s.intake, 2, 2, ["a"]))["queues"]
    job, = entry["running"]
    equal((entry["consumers"], entry["prefetch"], job["message_id"]), (1, 4, "order é"))
    assert 1000 <= job["running_ms"] <= 1000 * (time.monotonic() - began), job
    assert len(s.statuses) <= 1 + time.monotonic() - began, f"more than one a second: {s.statuses}"
    equal(worker.end(), 0, "the exit code")
    s.wait_status()
    equal({status["name"] for status in s.statuses}, {name})


@_controlled
def an_idle_worker_has_one_connection_and_sends_nothing(s):
    s.declare_all()
    worker = s.start()
    s.wait_rest()
    equal(len(s.statuses), int(s.is_packaged), "the number of statuses at the start")
    worker.do("sync")
    before = s.wire.n_connections, len(s.wire.sent)
    time.sleep(6 if s.is_packaged else 0)  # longer than the pause between two statuses
    equal((s.wire.n_connections, len(s.wire.sent)), before, "the connections and methods so far")


@_packaged
def a_resting_worker_says_when_its_last_consumer_has_ended(s):
    s.declare_all()
    worker = s.start()
    s.wait_rest()
    worker.do("cancel", worker.tag)
    assert "rests" not in s.wait_status(), s.statuses


@_packaged
def a_resting_worker_connects_again_for_its_last_status(s):
    """A worker gives that status only a second, so it may exit in the middle of the handshake."""
    s.declare_all()
    worker = s.start()
    s.wait_rest()
    last = s.wire.n_connections
    equal(worker.end(), 0, "the exit code")
    wait_until(lambda: len(s.wire.ports_at_broker()) > last and s.wire.count_open() == 0, "a new connection and its end")
    if any(frame.connection == last for frame in s.wire.frames("Connection.Close")):
        assert "rests" not in s.wait_status(), s.statuses


@_packaged
def a_trickle_of_jobs_keeps_one_connection_until_the_worker_rests_again(s):
    s.declare_all()
    worker = s.start()
    s.wait_rest()
    n_connections, began = s.wire.n_connections, time.monotonic()
    for body in "abc":
        s.run_one(worker, body)
        wait_until(lambda: s.read_reports() or "rests" not in s.statuses[-1], "a status that does not rest")
        time.sleep(1.5)
    n_possible_rests = (time.monotonic() - began) // 10  # on a very slow machine
    assert s.wire.n_connections <= n_connections + 1 + n_possible_rests, f"{s.wire.n_connections - n_connections} connections"
    s.wait_rest()
    s.run_one(worker, "d")


@_packaged
def a_resting_worker_sends_its_status_again_after_a_reconnect(s):
    s.declare_all()
    worker = s.start()
    s.wait_rest()
    s.statuses.clear()
    s.wire.cut()
    s.reconnect(worker)
    s.wait_rest()


@_packaged
def a_refused_status_gets_no_warning_and_a_report_resumes_it(s):
    s.declare(s.intake)
    s.declare(s.work)
    worker = s.start()
    wait_until(lambda: any(s.reports in getattr(frame.method, "reply_text", "") for frame in s.wire.received), "the refusal")
    s.declare_reports()
    s.run_one(worker, "a")
    s.wait_status((s.intake, 1, 0, []))


# --- rule 11: dead jobs ---

@_controlled
def expired_and_rejected_jobs_do_not_run_while_the_daemon_is_away(s):
    s.declare_way_back()
    s.forward(*"xyz", expiration="0")
    worker = s.start(qos=1)
    s.expect_dead(*"xyz")
    s.forward("a")
    worker.job("a")
    worker.do("reject", "a")
    s.expect_dead("a")
    s.expect_jobs(worker, "a")


@_controlled
def a_dead_job_follows_the_intakes_policy_and_disturbs_no_other(s):
    s.declare_way_back()
    worker = s.start(qos=2)
    s.forward(*"ab")
    worker.job("b")
    s.send("held")
    for body in "xyz":  # more than the prefetch, while that is full
        s.send_dead(body)
        s.expect_dead(body)
    worker.do("reject", "a")
    s.expect_dead("a")
    s.forward("c")
    s.expect_jobs(worker, ["a", "b", "held"])
    worker.do("ack", "held", "multiple")
    worker.finish("c")
    if s.is_packaged:
        equal([report["id"] for report in s.wait_reports("c")], ["a", "c"], "the reports")
    s.expect_left(worker, "")
    equal(len(worker.bodies()), 4, "the number of jobs")


@_controlled
def a_dead_job_commits_none_of_the_applications_transaction(s):
    if not s.driver.has_transactions:
        raise harness.Skip("the library has no transactions")
    replies = f"{s.name}.replies"
    s.declare_way_back()
    s.declare(replies)
    worker = s.start()
    worker.do("tx", "select")
    s.send_dead(*"vw")
    s.expect_dead(*"vw")  # although the application commits nothing
    worker.do("publish", replies, "withdrawn")
    s.send_dead("x")
    worker.do("sync")
    worker.do("tx", "rollback")
    s.expect_dead("x")
    s.send("a")
    worker.finish("a")
    s.send_dead("y")
    s.send("b")
    worker.job("b")
    worker.do("ack", "b", "multiple")
    worker.do("tx", "rollback")
    s.expect_dead("y")
    worker.do("ack", "a")
    s.send_dead("z")
    worker.do("sync")
    worker.do("tx", "commit")
    s.expect_dead("z")
    s.expect_left(worker, "b")
    equal((worker.bodies(), harness.get_all(s.channel, replies)), (["a", "b"], []), "the jobs and the replies")


@_controlled
def a_job_outlives_the_work_queues_delivery_limit_and_is_dead_when_rejected(s):
    s.declare_way_back(is_quorum=True, delivery_limit=1)
    worker = s.start()
    s.channel.queue_bind(s.intake, "amq.direct", s.name)
    if s.is_packaged:
        s.forward_by_exchange("a", {"x-harbinger-exchange": "amq.direct", "x-harbinger-routing-key": s.name}, priority=5)
    else:
        s.channel.basic_publish("amq.direct", s.name, "a")
    for delivery in range(1, 5):
        job = worker.job("a", delivery)
        _expect(job, exchange="amq.direct", routing_key=s.name, priority=s.driver.no_priority, redelivered=delivery > 1)
        equal([name for name in job["headers"] if "death" in name], [], "the headers about deaths")
        worker.do("reject", "a", *(["requeue"] if delivery < 4 else []))
    s.expect_dead("a")
    equal(s.count_sent_back() > 0, s.is_packaged, "whether the job has left the work queue")
    s.forward("b")
    worker.job("b")
    worker.do("reject", "b")
    s.expect_dead("b")
    equal(worker.bodies(), [*"aaaab"], "the jobs")


@_controlled
def a_job_that_outlives_the_work_queues_delivery_limit_keeps_its_expiration(s):
    s.declare_way_back(is_quorum=True, delivery_limit=1)
    worker = s.start()
    for body, own, given in ("a", "900000", None), ("b", "900000", "600000"), ("c", None, "600000"):
        if s.is_packaged and given:
            s.forward(body, expiration=given, headers={"x-harbinger-ttl": f"{own or ''}/{given}"})
        else:
            s.forward(body, expiration=own)
        for delivery in range(1, 4):
            _expect(worker.job(body, delivery), expiration=own)
            worker.do(*(["reject", body, "requeue"] if delivery < 3 else ["ack", body]))


@_controlled
def a_job_that_a_policy_has_pushed_out_of_the_work_queue_runs(s):
    s.declare_way_back()
    harness.ctl("set_policy", s.work, f"^{s.work}$", '{"max-length": 1}')
    s.callback(harness.ctl, "clear_policy", s.work)
    for body in "ab":
        s.forward(body, expiration="900000")
    worker = s.start("serve")
    for body in "ab":
        _expect(worker.job(body), exchange="", expiration="900000")
        equal([name for name in worker.job(body)["headers"] if "death" in name], [], "the headers about deaths")
    equal(s.count_sent_back() > 0, s.is_packaged, "whether a job has left the work queue")


@_controlled
def a_dead_letter_that_is_replayed_to_the_exchange_in_its_history_runs(s):
    s.declare_way_back()
    s.forward("a")
    worker = s.start()
    worker.job("a")
    worker.do("reject", "a")
    _, properties, body = way_back.take(s.channel, s.other)
    latest = properties.headers["x-death"][0]
    s.channel.basic_publish(latest["exchange"], s.intake, body, properties)
    worker.job("a", 2)
    worker.do("ack", "a")
    latest.update(queue=f"harbinger.back.{s.intake}", reason="expired")  # as after the detour around a full intake
    s.channel.basic_publish(latest["exchange"], s.intake, body, properties)
    worker.job("a", 3)


@_packaged
def without_a_twin_a_dead_job_is_rejected_unless_it_was_acked_automatically(s):
    s.declare_way_back()
    worker = s.start("exclusive", twins=0)
    s.warns_of = None
    s.send_dead("x")
    s.expect_dead("x")
    worker.do("cancel", worker.tag)
    worker.do("consume", s.intake, "auto_ack")
    s.send_dead("y")
    _expect(worker.job("y"), exchange="", routing_key=s.intake)
    s.expect_jobs(worker, "y")


# --- rule 12: jobs that are set aside ---

def _forward_ordered(s, body, sequence, **headers):
    """An update is short, and any other job has the last level. The queues ignore or agree with the priorities."""
    level, priority = (0, 5) if body.startswith("update") else (2, 0)
    s.forward(body, priority=priority if s.is_packaged else None,
              headers={"x-harbinger-id": f"a-{sequence:x}-{level}-x", **headers})


def _requeue_until(worker, wanted, n_seen=0, commits=False):
    """Requeues the jobs after the first `n_seen` until the wanted one comes. Returns how many the handler has got by then."""
    while (body := worker.wait_event("job", n_seen + 1)["body"]) != wanted:
        assert worker.bodies().count(body) < 10, f"{body} keeps {wanted} from running"
        worker.do("nack" if n_seen % 2 else "reject", body, "requeue")
        if commits:
            worker.do("tx", "commit")
        n_seen += 1
    return n_seen + 1


def _start_overtaken(s, arguments=None, commits=False):
    """Three updates have overtaken the import that they wait for."""
    s.declare_all(arguments)
    worker = s.start(qos=1)
    if commits:
        worker.do("tx", "select")
    jobs = [("import", 1), *((f"update{number}", 2 + number) for number in range(3))]
    for body, sequence in jobs[1:] + jobs[:1] if s.is_packaged else jobs:
        _forward_ordered(s, body, sequence)
    return worker, _requeue_until(worker, "import", commits=commits)


def _finish_overtaken(s, arguments=None, commits=False):
    worker, n_seen = _start_overtaken(s, arguments, commits)
    for number in range(n_seen, n_seen + 4):
        worker.do("ack", worker.wait_event("job", number)["body"], "multiple")
        if commits:
            worker.do("tx", "commit")
    equal(sorted(worker.bodies()[n_seen:]), ["update0", "update1", "update2"], "the jobs after the import")
    equal(set(s.wire.prefetches(s.work)) - {1}, set(), "wider twins")
    s.wait_settled()


@_controlled
def a_requeued_job_lets_the_older_one_run_that_it_has_overtaken(s):
    _finish_overtaken(s)


@_controlled
def a_requeued_job_stays_below_a_quorum_queues_delivery_limit(s):
    _finish_overtaken(s, {**QUORUM, "x-delivery-limit": 10})


@_controlled
def a_requeued_job_lets_the_older_one_run_in_transactions(s):
    if not s.driver.has_transactions:
        raise harness.Skip("the library has no transactions")
    _finish_overtaken(s, commits=True)


@_controlled
def a_requeued_job_whose_nack_was_rolled_back_is_still_unsettled(s):
    if not s.driver.has_transactions:
        raise harness.Skip("the library has no transactions")
    s.declare_all()
    worker = s.start(qos=1)
    worker.do("tx", "select")
    _forward_ordered(s, "update", 2)
    for delivery, end in (1, "commit"), (2, "rollback"):
        worker.job("update", delivery)
        worker.do("nack", "update", "requeue")
        worker.do("tx", end)
    worker.do("ack", "update")
    worker.do("tx", "commit")
    s.expect_left(worker, [])


@_controlled
def a_requeued_job_returns_although_no_other_job_comes(s):
    s.declare_all()
    worker = s.start(qos=1)
    _forward_ordered(s, "update", 2)
    for delivery in range(1, 4):
        worker.job("update", delivery)
        worker.do("nack", "update", "requeue")
    worker.job("update", 4)
    worker.do("ack", "update")
    s.expect_left(worker, [])


@_controlled
def a_requeued_job_outlasts_a_multiple_ack_and_the_workers_end(s):
    worker, _ = _start_overtaken(s)
    worker.do("ack", "import", "multiple")
    s.expect_left(worker, ["update0", "update1", "update2"])


@_controlled
def a_cancel_returns_each_requeued_job(s):
    worker, _ = _start_overtaken(s)
    worker.do("cancel", worker.tag)
    s.wait_ready(3)
    worker.do("ack", "import", "multiple")
    s.expect_left(worker, ["update0", "update1", "update2"])


@_packaged
def a_requeued_job_has_its_turn_once_no_job_waits_although_the_worker_is_busy(s):
    """A return at the deadline would be no turn, so the package would keep the third rejection back too."""
    s.declare_all({**QUORUM, "x-delivery-limit": 10})
    _forward_ordered(s, "update", 2)
    _forward_ordered(s, "update-that-runs", 3)
    worker = s.start(qos=1)
    for delivery in 1, 2:
        worker.job("update", delivery)
        worker.do("reject", "update", "requeue")
    worker.job("update-that-runs")
    s.wait_ready(1)
    worker.do("ack", "update-that-runs")
    worker.job("update", 3)
    worker.do("reject", "update", "requeue")
    worker.job("update", 4)
    equal((len(s.wire.frames("Basic.Reject")), len(s.wire.frames("Basic.Nack"))), (3, 0), "the rejections and the returns")


@_packaged
def after_slow_failures_a_requeued_job_goes_aside_unseen_and_runs_at_its_turn(s):
    """Six jobs fail for a second each, which causes the longest backoff."""
    s.declare_all()
    updates, imports = [f"update{number}" for number in range(7)], [f"import{number}" for number in range(8)]
    for body in updates + imports:
        _forward_ordered(s, body, 2 if body in updates else 1)
    tags = [s.channel.basic_get(s.work)[0].delivery_tag for _ in updates]
    s.channel.basic_nack(tags[-1], multiple=True)
    s.wait_ready(15)
    worker = s.start(qos=6)
    worker.job("update5")
    time.sleep(1)
    worker.do("nack", "update5", "multiple", "requeue")
    equal(worker.wait_event("job", 7)["body"], "import0", "the job after the failures")
    for number in range(7, 22):
        worker.do("ack", worker.wait_event("job", number)["body"], "multiple")
    equal(sorted(worker.bodies()[6:]), imports + updates, "the later jobs")
    s.expect_left(worker, [])


@_packaged
def a_rejection_that_was_set_aside_reaches_rabbitmq_as_one(s):
    """RabbitMQ 4.3 counts only a basic.reject towards the delivery limit."""
    s.declare_all()
    worker = s.start(qos=1)
    _forward_ordered(s, "update", 1)
    for delivery in 1, 2:  # the second goes aside, until a count shows that no job waits
        worker.job("update", delivery)
        worker.do("reject", "update", "requeue")
    worker.job("update", 3)
    equal((len(s.wire.frames("Basic.Reject")), len(s.wire.frames("Basic.Nack"))), (2, 0), "the rejections and the nacks")


@_packaged
def a_requeued_job_returns_at_once_if_it_has_had_its_turn_or_overtaken_nothing(s):
    s.declare_all()
    worker = s.start(qos=1)
    for body, sequence, headers in (("update-in-shadow", 1, {"x-harbinger-reason": "shadow"}), ("import", 3, {}),
                                    ("update-of-before", 2, {})):
        _forward_ordered(s, body, sequence, **headers)
        for delivery in range(1, 4):
            worker.job(body, delivery)
            worker.do("reject", body, "requeue")
        worker.job(body, 4)
        worker.do("ack", body)
    equal((len(s.wire.frames("Basic.Reject")), s.wire.prefetches(s.work)), (9, [1]), "the rejections and the twins")


WORKERS = {**drivers.INSTALLERS, **drivers.EXAMPLES}
if len(sys.argv) < 2 or sys.argv[1] not in WORKERS:
    sys.exit(f"usage: test_contract.py {'|'.join(WORKERS)} [PART-OF-NAME...]")
LIBRARY = sys.argv.pop(1)
SAFETY = {name: globals()[name] for names in safety.SCENARIOS.values() for name in names}
with tempfile.TemporaryDirectory(prefix="harbinger-contract.") as folder:
    DRIVER = WORKERS[LIBRARY](pathlib.Path(folder))
    harness.main(SAFETY if LIBRARY in drivers.EXAMPLES else globals())
