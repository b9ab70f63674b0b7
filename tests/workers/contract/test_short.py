"""test_short.py LIBRARY [PART-OF-NAME...]: plays the contract's rule 13, the short worker, against one library's package.

The scenarios mostly wait for the worker's next question, so they play side by side. Each also makes the checks of
Scene.check_end. ../role_events.txt has the rule's longer time limits.
"""
import concurrent.futures
import functools
import pathlib
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import drivers  # noqa: E402
import harness  # noqa: E402
import pika  # noqa: E402
import way_back  # noqa: E402
from harness import equal  # noqa: E402
from puppet import LIMIT  # noqa: E402
from scene import PASSWORD, QUORUM, wait_until  # noqa: E402
from short_scene import ShortScene  # noqa: E402

SCENARIOS, RUNS = {}, {}


def _side_by_side(scenario):
    SCENARIOS[scenario.__name__] = scenario
    return functools.wraps(scenario)(lambda: RUNS[scenario.__name__].result())


def _play(scenario):
    ShortScene(DRIVER).play(scenario)


def _declare(s, arguments=None, is_open=True):
    s.declare_all(arguments)
    s.declare_short(arguments)
    if is_open:
        s.open_marker()


def _expect(job, **fields):
    equal({name: job[name] for name in fields}, fields, f"the job {job['body']}")


def _deaths(job):
    return sorted((death["queue"], death["reason"], death["count"]) for death in job["headers"]["x-death"])


def _run_short(s, worker, body):
    s.forward_short(body)
    worker.finish(body)


def _run_from_both(s, worker, body):
    s.send(f"{body}-intake")
    s.forward(f"{body}-work")
    worker.finish(f"{body}-intake", f"{body}-work")


# --- the two roles ---

@_side_by_side
def only_short_jobs_run_while_the_marker_is_open_and_all_within_10_s_of_its_close(s):
    _declare(s, is_open=False)
    worker = s.start_worker()
    s.wait_ordinary()
    s.wait_entry(only="short", is_short=None, consumers=1)
    _run_from_both(s, worker, "before")
    s.open_marker()
    s.wait_short()
    s.wait_entry(only="short", is_short=True, consumers=1)
    s.send("long-intake")
    s.forward("long-work")
    _run_short(s, worker, "short")
    s.wait_reports("short")
    equal(worker.bodies()[2:], ["short"], "the jobs in the short role")
    s.wait_ready(2)
    s.close_marker()
    closed_at = time.monotonic()
    s.wait_ordinary()
    assert time.monotonic() < closed_at + 10, f"the return took {time.monotonic() - closed_at:.1f} s"
    worker.finish("long-intake", "long-work")
    s.wait_entry(only="short", is_short=None, consumers=1)
    equal([status for status in s.statuses if "rests" in status], [], "statuses that rest")
    s.expect_balance()
    s.expect_unnoticed(worker)
    s.expect_left(worker, [])


@_side_by_side
def a_quorum_intake_never_counts_more_workers_than_its_work_queue(s):
    """A quorum queue counts a cancelled consumer until its jobs are settled, so the twin must outlast a job from the intake."""
    _declare(s, QUORUM, is_open=False)
    worker = s.start_worker()
    s.send("long")
    worker.job("long")
    s.open_marker()
    s.wait_questions(4)
    assert s.consumers(s.intake) <= s.consumers(s.work), "the intake has more workers than the work queue"
    worker.do("ack", "long")
    s.wait_short()
    _run_short(s, worker, "short")
    s.close_marker()
    s.wait_ordinary()
    _run_from_both(s, worker, "after")
    s.expect_balance()
    s.expect_unnoticed(worker)
    equal([job["body"] for job in worker.events("job") if job["redelivered"]], [], "redeliveries")


@_side_by_side
def the_prefetch_holds_across_both_changes_of_role(s):
    _declare(s, is_open=False)
    s.declare(s.other)
    worker = s.start_worker(qos=2)
    worker.do("qos", 7)
    s.forward(*"ab")
    worker.job("b")
    s.open_marker()
    s.wait_short()
    for body in "cd":
        s.forward_short(body)
    wait_until(lambda: s.wire.count_received("Basic.Deliver") == 4, "the delivery of the short jobs")
    s.expect_jobs(worker, "ab")
    worker.do("ack", "a")
    s.expect_jobs(worker, "abc")
    s.close_marker()
    s.wait_ordinary()
    s.send("e")
    wait_until(lambda: s.wire.count_received("Basic.Deliver") == 5, "the delivery from the intake")
    s.expect_jobs(worker, "abc")
    worker.do("ack", "c", "multiple")
    s.expect_jobs(worker, "abcde")
    worker.do("consume", s.other)
    equal([set(s.wire.prefetches(queue)) for queue in (s.intake, s.work, s.short, s.other)], [{2}, {2}, {2}, {7}], "prefetches")
    s.expect_left(worker, "e")
    equal(way_back.take(s.channel, s.short)[2], b"d", "the unsettled short job")


@_side_by_side
def the_worker_drains_the_short_queue_although_the_marker_is_closed(s):
    _declare(s, is_open=False)
    s.forward("long")
    for body in "abc":
        s.forward_short(body)
    worker = s.start_worker(qos=1)
    worker.finish("a")
    worker.job("b")
    s.wait_questions(2)
    s.wait_short()
    worker.finish("b", "c", "long")
    s.wait_ordinary()
    equal(worker.bodies(), [*"abc", "long"], "the jobs")
    s.expect_balance()


@_side_by_side
def no_start_cancel_or_reconnect_in_a_backlog_takes_a_long_job(s):
    _declare(s)
    s.warns_of = None  # the reports lose their connection too
    s.forward("long")
    worker = s.start_worker("named", qos=1)
    s.wait_short()
    _run_short(s, worker, "a")
    worker.do("cancel", "mine")
    s.wait_consumers(intake=0, work=0, short=0)
    s.forward_short("b")
    worker.do("consume", s.intake, "named")
    equal(worker.job("b")["consumer"], "mine")
    worker.do("close_channel")
    s.wait_consumers(intake=0, work=0, short=0)
    worker.do("open_channel")
    worker.do("qos", 1)
    worker.tag = worker.do("consume", s.intake)
    worker.job("b", 2)
    s.wait_short()
    equal((worker.bodies(), worker.events("cancelled")), ([*"abb"], []), "the jobs and the cancels")
    s.wire.cut()
    s.reconnect(worker)
    worker.job("b", 3)
    worker.do("ack", "b")
    s.wait_short()
    equal(worker.bodies(), [*"abbb"], "the jobs")
    s.close_marker()
    worker.finish("long")
    s.wait_ordinary()
    worker.do("cancel", worker.job("long")["consumer"])
    s.wait_consumers(intake=0, work=0, short=0)


@_side_by_side
def a_global_prefetch_ends_the_short_role_before_a_quorum_intake_would_refuse_the_consumer(s):
    s.enter_context(harness.permitted("global_qos"))
    _declare(s, QUORUM)
    worker = s.start_worker()
    s.wait_short()
    worker.do("qos", 5, "global")
    s.wait_consumers(intake=1, short=0)
    s.wait_warning(worker, s.intake)
    s.send("a")
    worker.finish("a")
    s.expect_unnoticed(worker)
    equal([frame.method.global_qos for frame in s.wire.frames("Basic.Qos") if frame.connection == 0][-1], True,
          "whether the latest prefetch is the global one, which a later one would lift")


# --- queues that are missing, forbidden or silent ---

@_side_by_side
def a_missing_marker_or_a_deleted_short_queue_leaves_an_ordinary_worker_without_a_warning(s):
    s.declare_all()
    worker = s.start_worker()
    _run_from_both(s, worker, "before")
    s.declare_short()
    s.open_marker()
    s.wait_short()
    s.forward_short("running")
    worker.job("running")
    s.channel.queue_delete(s.short)
    s.wait_consumers(intake=1, work=1)
    worker.do("ack", "running")
    _run_from_both(s, worker, "after")
    s.declare(s.short)
    s.wait_short()
    _run_short(s, worker, "short")
    s.expect_unnoticed(worker)


@_side_by_side
def the_worker_returns_to_the_intake_although_the_work_queue_is_missing(s):
    _declare(s)
    worker = s.start_worker()
    s.wait_short()
    s.channel.queue_delete(s.work)
    s.close_marker()
    s.send("a")
    worker.finish("a")
    s.wait_warning(worker, s.work)
    s.declare(s.work)
    s.wait_ordinary()
    s.expect_unnoticed(worker)


@_side_by_side
def the_worker_returns_to_an_intake_that_it_may_consume_but_not_declare(s):
    _declare(s)
    worker = s.start_worker()
    s.wait_short()
    s.wire.guarded_queue = s.intake
    s.close_marker()
    s.wait_ordinary()
    _run_from_both(s, worker, "a")
    s.expect_balance()
    s.expect_unnoticed(worker)


@_side_by_side
def an_intake_that_was_deleted_meanwhile_cancels_the_consumer_and_spares_the_channel(s):
    _declare(s)
    worker = s.start_worker()
    s.wait_short()
    s.channel.queue_delete(s.intake)
    s.close_marker()
    wait_until(lambda: sum(frame.method.consumer_tag == worker.tag for frame in s.wire.frames("Basic.Cancel")) == 2,
               "the end of the consumer, after the cancel with which it has left the intake")
    if s.driver.tells_of_cancels:
        worker.wait_event("cancelled")
    s.wait_consumers(work=0, short=0)
    s.declare(s.intake)
    worker.do("consume", s.intake)
    _run_from_both(s, worker, "a")
    s.wait_ordinary()
    equal([event["consumer"] for event in worker.events("cancelled")], [worker.tag] * s.driver.tells_of_cancels, "the cancels")


def _stay_ordinary_until_permitted(s):
    worker = s.start_worker()
    s.wait_warning(worker, s.short)
    _run_from_both(s, worker, "a")
    s.wait_ordinary()
    s.permit()
    s.wait_short()
    _run_short(s, worker, "b")
    s.expect_unnoticed(worker)


@_side_by_side
def a_forbidden_short_queue_gets_one_warning(s):
    _declare(s)
    s.use_own_user(read=f"^(?!{s.short}$)", write=f"^(?!{s.short}$)")
    _stay_ordinary_until_permitted(s)


@_side_by_side
def a_forbidden_marker_gets_one_warning(s):
    _declare(s)
    s.use_own_user(read=f"^(?!{s.marker}$)", write=f"^(?!{s.marker}$)")
    with pika.BlockingConnection(pika.URLParameters(harness.AMQP.replace("guest:guest", f"{s.name}:{PASSWORD}"))) as connection:
        try:
            connection.channel().queue_declare(s.marker, passive=True)
            raise harness.Skip("this RabbitMQ needs no permission for a passive declare")
        except pika.exceptions.ChannelClosedByBroker as refusal:
            equal(refusal.reply_code, 403)
    _stay_ordinary_until_permitted(s)


@_side_by_side
def no_twin_job_or_exit_waits_for_an_unanswered_question(s):
    _declare(s)
    s.wire.silent_queue = s.marker
    worker = s.start_worker()
    _run_from_both(s, worker, "a")
    equal(s.wire.subscriptions(s.short), [], "the twins of the short queue")
    consuming = {frame.connection for frame in s.wire.subscriptions(s.intake)}
    asking = {frame.connection for frame in s.wire.frames("Queue.Declare") if frame.method.queue in (s.short, s.marker)}
    assert asking and asking.isdisjoint(consuming), "the questions have no connection of their own"
    s.expect_left(worker, [])


# --- the jobs of the short queue ---

@_side_by_side
def a_short_job_looks_as_its_producer_sent_it_and_goes_aside_when_it_is_requeued(s):
    _declare(s)
    worker = s.start_worker(qos=1)
    s.forward_short("a", {"x-harbinger-exchange": "shop", "x-harbinger-routing-key": "paid", "x-harbinger-priority": "1/5",
                          "x-harbinger-user-id": "alice", "x-harbinger-ttl": "900000/600000"}, priority=5, expiration="600000")
    _expect(worker.job("a"), consumer=worker.tag, exchange="shop", routing_key="paid", priority=1, user_id="alice",
            expiration="900000")
    worker.do("ack", "a")
    s.send("forged", queue=s.short, headers={"x-harbinger-exchange": "shop", "x-harbinger-user-id": "alice"})
    _expect(worker.job("forged"), exchange="", routing_key=s.intake, user_id=None)
    worker.do("ack", "forged")

    deaths = [{"queue": queue, "reason": "rejected", "count": count, "original-expiration": "600000"}
              for queue, count in ((s.work, 1), (s.short, 2))]
    s.forward_short("retried", {"x-death": deaths, "x-harbinger-ttl": "900000/600000"})
    job = worker.job("retried")
    equal((_deaths(job), job["headers"]["x-death"][0]["original-expiration"]), ([(s.intake, "rejected", 3)], "900000"), "x-death")
    worker.do("ack", "retried")

    # In the work queue, a job of the last level and without a priority would not go aside.
    n_counts = s.questions(s.work)
    for sequence, body in enumerate(["update", "next"], 1):
        s.forward_short(body, {"x-harbinger-id": f"a-{sequence}-2-x"})
    for delivery in 1, 2:
        worker.job("update", delivery)
        worker.do("reject", "update", "requeue")
    wait_until(lambda: s.questions(s.work) > n_counts, "a count of the work queue")
    for number in 6, 7:
        worker.do("ack", worker.wait_event("job", number)["body"])
    equal(sorted(worker.bodies()[5:]), ["next", "update"], "the jobs after the failures")
    equal((len(s.wire.frames("Basic.Reject")), len(s.wire.frames("Basic.Nack"))), (1, 1), "the rejections and the returns")
    equal(s.wire.subscriptions(s.work), [], "the twins of the work queue")


# --- the setting ---

@_side_by_side
def without_the_setting_nothing_changes_but_the_short_queues_name_in_a_jobs_deaths(s):
    s.declare_way_back(retries=True)
    s.declare_short({"x-dead-letter-exchange": s.back})
    s.open_marker()
    worker = s.start_worker(only="")
    s.wait_rest()
    s.wait_entry(only=None, is_short=None, consumers=1)
    s.forward_short("a")
    s.channel.basic_reject(way_back.take(s.channel, s.short)[0].delivery_tag, requeue=False)
    job = worker.job("a")
    equal(_deaths(job), [(s.intake, "rejected", 1), (s.other, "expired", 1)], "x-death")
    equal(job["headers"]["x-first-death-queue"], s.intake, "x-first-death-queue")
    s.forward("b", headers={"x-last-death-queue": s.short})
    equal(worker.job("b")["headers"]["x-last-death-queue"], s.intake, "x-last-death-queue")
    s.wait_ordinary()
    equal((s.questions(s.short), s.questions(s.marker)), (0, 0), "the questions")


@_side_by_side
def a_wrong_value_is_an_error_and_a_name_that_is_too_long_gets_a_warning(s):
    s.work = s.work.ljust(256 - len(".only-short.open"), "x")
    s.declare_all()
    worker = s.start_worker()
    s.wait_warning(worker, s.work)
    _run_from_both(s, worker, "a")
    commands = "" if s.driver.refuses_settings_at_start else f"connect {harness.AMQP}\nopen_channel\nconsume {s.intake}\n"
    done = subprocess.run(["env", "HARBINGER_WORKER_QUEUES=jobs", "HARBINGER_WORKER_ONLY=long", *s.driver.packaged],
                          input=commands, capture_output=True, text=True, timeout=LIMIT)
    assert done.returncode and all(word in done.stderr for word in ("HARBINGER_WORKER_ONLY", "long", "short")), done


if len(sys.argv) < 2 or sys.argv[1] not in drivers.INSTALLERS:
    sys.exit(f"usage: test_short.py {'|'.join(drivers.INSTALLERS)} [PART-OF-NAME...]")
LIBRARY = sys.argv.pop(1)
with (tempfile.TemporaryDirectory(prefix="harbinger-contract.") as folder,
      concurrent.futures.ThreadPoolExecutor(len(SCENARIOS)) as pool):
    DRIVER = drivers.INSTALLERS[LIBRARY](pathlib.Path(folder))
    RUNS.update({name: pool.submit(_play, scenario) for name, scenario in SCENARIOS.items()
                 if any(part in name for part in sys.argv[1:] or [""])})
    harness.main(globals())
