"""The prefetch that harbinger_celery gives a worker of the sidecar."""
import contextlib
import json
import pathlib
import sys
import tempfile
import types

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from celery_fleet import Fleet  # noqa: E402
from celery_shop import SETTINGS, WORK, Shop, celery_5_6  # noqa: E402
from harness import equal, wait_until  # noqa: E402
from restricted import user_without_temporary_queues  # noqa: E402

sys.path.insert(0, str(harness.ROOT / "deploy/clients/python"))
import celery  # noqa: E402
import kombu  # noqa: E402
from harbinger_celery._rate_limits import is_reached, room_for_limited  # noqa: E402
from harbinger_celery._sharing import Sharing, find_sharing  # noqa: E402

ALONE = ("--without-mingle", "--without-gossip")
QUORUM = {"x-queue-type": "quorum"}

# The file `wide` stands in for the rule, so that the machine's speed decides nothing.
STEERED = """
def resize(window, least, slots, most, now):
    window.size = most if os.path.exists("wide") else min(least, most)
harbinger_celery._window.Window.resize = resize
"""
GATED = """
@app.task(name="gated", bind=True)
def gated(self, name):
    while not os.path.exists("open"):
        time.sleep(0.02)
    note(f"{name}:{self.request.delivery_info['redelivered']}")
"""


def _declare(arguments):
    with harness.connect() as connection:
        for queue in "celery", WORK:
            connection.channel().queue_declare(queue, durable=True, arguments=arguments)


def _work(shop, arguments, *options, uri=harness.AMQP, no_declare=False):
    _declare(arguments)
    with open(shop.dir / "shop.py", "a", encoding="ascii") as file:
        file.write(f"app.conf.task_queues = [kombu.Queue('celery', queue_arguments={arguments}, no_declare={no_declare})]\n")
    shop.work(uri, "-c", "2", *ALONE, *options)


def _send(queue, task, count, first=0, job_id="a-1", **options):
    with celery.Celery(broker=harness.AMQP, broker_transport_options={"confirm_publish": True}) as app:
        for number in range(first, first + count):
            app.send_task(task, [number], queue=kombu.Queue(queue, no_declare=True), headers={"x-harbinger-id": job_id},
                          ignore_result=True, **options)


def _wait_for_length(queue, count):
    with harness.connect() as connection:
        channel = connection.channel()

        def ready():
            return channel.queue_declare(queue, passive=True).method.message_count
        wait_until(lambda: ready() == count, what=lambda: f"{count} ready tasks, not {ready()}")


def a_wide_multiplier_stays_unless_the_prefetch_is_auto():
    with Shop(SETTINGS) as shop:
        got = shop.run("[os.environ.update(HARBINGER_WORKER_PREFETCH=value) or"
                       " [(one := app.WorkController(prefetch_multiplier=own)).prefetch_multiplier,"
                       " hasattr(one, 'harbinger_may_narrow')] for own, value in ((2, ''), (8, ''), (8, 'auto'), (0, 'auto'))]")
        equal(got, [[2, True], [8, False], [8, True], [16, True]], "the highest multiplier, and whether the worker narrows it")


def only_a_multiplier_that_defeats_the_order_gets_a_warning():
    counting = """
import warnings
def n_warnings(multiplier):
    with warnings.catch_warnings(record=True) as said:
        warnings.simplefilter("always")
        app.WorkController(prefetch_multiplier=multiplier)
    return sum("cannot be reordered" in str(warning.message) for warning in said)
"""
    with Shop(SETTINGS + counting) as shop:
        equal(shop.run("[n_warnings(multiplier) for multiplier in (1, 4, 16, 17, 0)]"), [0, 0, 0, 1, 1], "the warnings")


def _wait_for_status(connection, tap, prefetch):
    def says_so():
        statuses = (json.loads(body).get("harbinger", {}) for _, _, body in harness.get_all(channel, tap))
        return any(entry["prefetch"] == prefetch for status in statuses for entry in status.get("queues", ()))

    with connection.channel() as channel:
        harness.get_all(channel, tap)
        wait_until(says_so, what=f"a status with a prefetch of {prefetch}")


def _widen_and_narrow(shop, narrow, wide, statuses, n_early_acks=0):
    """The first two numbers are how many tasks the worker takes of a new backlog, while none ends. A third task blocks the event
    loop of the gevent pool, so the backlog comes after the acks of the running ones."""
    def take(count, prefetch):
        done = len(shop.notes())
        _wait_for_status(connection, tap, prefetch)
        _send(WORK, "gated", n_early_acks)
        if n_early_acks:
            wait_until(lambda: (shop.dir / f"ack_{done + n_early_acks}").exists(), what="the early acks")
        _send(WORK, "gated", 20 - n_early_acks, first=n_early_acks)
        _wait_for_length(WORK, 20 - count)
        (shop.dir / "open").touch()
        wait_until(lambda: len(shop.notes()) >= done + 20, what=shop.notes)
        equal(sorted(note.split()[0] for note in shop.notes()[done:]), sorted(f"{n}:False" for n in range(20)), "the runs")
        (shop.dir / "open").unlink()

    with harness.connect() as connection:
        with connection.channel() as channel:
            tap = channel.queue_declare("", exclusive=True).method.queue
            channel.queue_bind(tap, "celeryev", "worker.heartbeat")
        take(narrow, statuses[0])
        (shop.dir / "wide").touch()
        take(wide, statuses[1])
        (shop.dir / "wide").unlink()
        take(narrow, statuses[0])
    assert "Traceback" not in (shop.dir / "log").read_text(errors="replace")


def with_early_acks_the_window_ranges_from_one_task_to_celerys_own_prefetch():
    counting = """
import itertools
def note_ack(*arguments, original=harbinger_celery._window.Ledger.note_ack, numbers=itertools.count(1)):
    original(*arguments)
    open(f"ack_{next(numbers)}", "w").close()
harbinger_celery._window.Ledger.note_ack = note_ack
"""
    for pool in "prefork", "threads", "gevent":
        with Shop(SETTINGS + STEERED + GATED + counting) as shop:
            _work(shop, None, "--pool", pool)
            _widen_and_narrow(shop, 2 + 1, 2 + 8, (3, 10), n_early_acks=2)


def with_late_acks_it_begins_at_the_size_of_the_pool():
    with Shop(SETTINGS + STEERED + GATED + "app.conf.task_acks_late = True\n", celery_5_6()) as shop:
        _work(shop, QUORUM)
        _widen_and_narrow(shop, 2, 8, (2, 8))


def a_narrower_consumer_adds_one_task_to_those_that_wait():
    with Shop(SETTINGS + STEERED + GATED, celery_5_6()) as shop:
        (shop.dir / "wide").touch()
        _work(shop, QUORUM)
        _send(WORK, "gated", 20)
        _wait_for_length(WORK, 20 - 2 - 8)
        (shop.dir / "wide").unlink()
        _wait_for_length(WORK, 20 - 2 - 8 - 1)


def a_wider_consumer_adds_one_task_to_those_that_the_worker_has_not_read():
    """The event loop stands still while a burst fills the old consumer. It then widens the window before it reads anything."""
    stalling = """
app.conf.task_acks_late = True
def resize(window, least, slots, most, now):
    if os.path.exists("stall"):
        os.rename("stall", "stalled")
    while os.path.exists("stalled"):
        time.sleep(0.02)
    window.size = most if os.path.exists("wide") else 2
harbinger_celery._window.Window.resize = resize
"""
    for pool in "solo", "prefork":
        with Shop(SETTINGS + stalling + GATED, celery_5_6()) as shop:
            _work(shop, QUORUM, "--pool", pool, "-c", "1")
            _send(WORK, "note", 1)
            wait_until(shop.notes, what="a consumer of the work queue")
            (shop.dir / "stall").touch()
            wait_until((shop.dir / "stalled").exists, what="the stall")
            _send(WORK, "gated", 20)
            _wait_for_length(WORK, 20 - 2)
            (shop.dir / "stalled").rename(shop.dir / "wide")
            _wait_for_length(WORK, 20 - 2 - 1)
            (shop.dir / "open").touch()
            wait_until(lambda: len(shop.notes()) == 21, what=shop.notes)


def one_task_with_a_late_ack_gives_every_process_a_place():
    with Shop(SETTINGS + STEERED + GATED.replace("bind=True", "bind=True, acks_late=True")) as shop:
        _work(shop, None)
        _send(WORK, "gated", 20)
        _wait_for_length(WORK, 20 - 2)


def a_rate_limit_that_is_not_reached_leaves_the_window_narrow():
    with Shop(SETTINGS + STEERED + GATED.replace("bind=True", "bind=True, rate_limit='1000/s'")) as shop:
        _work(shop, None)
        _send(WORK, "gated", 20)
        _wait_for_length(WORK, 20 - 2 - 1)


def tasks_that_are_requeued_again_and_again_lead_back_to_celerys_own_prefetch():
    failing = """
@app.task(name="requeued", acks_late=True)
def requeued(_):
    time.sleep(0.05)
    raise celery.exceptions.Reject(requeue=True)
"""
    with Shop(SETTINGS + failing) as shop:
        _work(shop, None)
        _send(WORK, "requeued", 7)
        _send(WORK, "note", 5)
        wait_until(lambda: len(shop.notes()) == 5, what="the tasks behind the requeued ones")


def a_requeued_task_lets_the_older_one_run_that_it_has_overtaken():
    needy = """
app.conf.update(task_acks_late=True, worker_prefetch_multiplier=1)
@app.task(name="needy")
def needy(number):
    if not os.path.exists("notes"):
        raise celery.exceptions.Reject(requeue=True)
    note(f"needy{number}")
"""
    # The queues have no priorities, so the order of the publishes stands in for them.
    for arguments, python, pool in (None, "/usr/bin/python3", "prefork"), (QUORUM, celery_5_6(), "threads"):
        with Shop(SETTINGS + needy, python) as shop:
            _declare(arguments)
            _send(WORK, "needy", 7, job_id="a-2-0-x", priority=4)
            _send(WORK, "note", 1, job_id="a-1-2-x")
            _work(shop, arguments, "--pool", pool)
            wait_until(lambda: len(shop.notes()) >= 8, what=shop.notes)
            equal(sorted(note.split()[0] for note in shop.notes()), ["0", *(f"needy{n}" for n in range(7))], "the runs")


def after_a_slow_failure_a_requeued_task_goes_aside_unseen_and_runs_at_its_turn():
    """A quorum queue counts the tasks' returns, so each is shown once first. Without their turn they would then stay aside for
    half a minute at a time."""
    needy = """
app.conf.update(task_acks_late=True, worker_prefetch_multiplier=1)
@app.task(name="needy")
def needy(number):
    is_first = not os.path.exists("notes")
    note(f"needy{number}")
    time.sleep(5 * is_first)
    raise celery.exceptions.Reject(requeue=True)
"""
    for arguments, first in (None, ["needy0", "0"]), ({**QUORUM, "x-delivery-limit": 8}, ["needy0", "needy1", "0"]):
        with Shop(SETTINGS + needy, celery_5_6()) as shop:
            _declare(arguments)
            _send(WORK, "needy", 2, job_id="a-2-0-x", priority=4)
            _send(WORK, "note", 1, job_id="a-1-2-x")
            with harness.connect() as connection:
                channel = connection.channel()
                for method, _, _ in [channel.basic_get(WORK) for _ in range(2)]:
                    channel.basic_reject(method.delivery_tag, requeue=True)
            _wait_for_length(WORK, 3)
            _work(shop, arguments, "--pool", "threads", "-c", "1")
            wait_until(lambda: len(shop.notes()) >= 8, what=shop.notes)
            equal([note.split()[0] for note in shop.notes()[:len(first)]], first, "the first runs")


def a_new_consumer_leaves_room_for_the_tasks_that_run_with_a_late_ack():
    settings = "app.conf.update(task_acks_late=True, worker_prefetch_multiplier=1)\n"
    with Shop(SETTINGS + GATED + settings, celery_5_6()) as shop:
        _work(shop, QUORUM)
        _send(WORK, "gated", 1)
        _send(WORK, "note", 1, countdown=3600)
        _send(WORK, "gated", 20, first=1)
        _wait_for_length(WORK, 20 - 1)
        (shop.dir / "open").touch()
        wait_until(lambda: len(shop.notes()) == 21, what=shop.notes)


def the_room_for_tasks_with_a_rate_limit_is_bounded():
    got = [room_for_limited(buckets)
           for buckets in ([], [(40, 2)], [(500, 2), (3, 1)], [(9, 1 / 3600)], [(5000, 100)])]
    equal(got, [0, 40, 363, 0, 1000], "extra tasks")


def a_rate_limit_is_reached_when_a_task_has_to_wait_noticeably():
    got = [is_reached(types.SimpleNamespace(contents=[None] * waiting, fill_rate=rate))
           for waiting, rate in ((0, 0.01), (1, 4), (9, 100), (10, 100))]
    equal(got, [False, True, False, True], "which limits are reached")


def a_rate_limit_that_is_reached_leads_back_to_celerys_own_prefetch_before_a_slot_idles():
    with Shop(SETTINGS + GATED + "@app.task(name='limited', rate_limit='1/h')\ndef limited(_): note('limited')\n") as shop:
        _work(shop, None)
        _send(WORK, "limited", 1)
        wait_until(shop.notes, what="the task that takes the only token")
        _send(WORK, "gated", 2)
        _send(WORK, "limited", 1)
        _send(WORK, "gated", 20)
        with harness.connect() as connection:
            channel = connection.channel()
            wait_until(lambda: harness.ready_count(channel, WORK) <= 20 - 7, what="a prefetch of 8")


def tasks_that_wait_for_a_rate_limit_do_not_block_the_others():
    limited = """
import kombu.utils.limits
kombu.utils.limits.TokenBucket.can_consume = lambda *_: False
kombu.utils.limits.TokenBucket.expected_time = lambda *_: 3600
@app.task(name="limited", rate_limit="2/s")
def limited(_): pass
"""
    for arguments, python in (None, "/usr/bin/python3"), (QUORUM, None):
        with Shop(SETTINGS + limited, python or celery_5_6()) as shop:
            _work(shop, arguments)
            _send(WORK, "note", 1)
            _send(WORK, "limited", 12)
            _send(WORK, "note", 1)
            wait_until(lambda: len(shop.notes()) == 2, what="the task behind the limited ones")


def tasks_that_wait_for_their_eta_fill_no_consumer_of_a_work_queue():
    for python, pool in ("/usr/bin/python3", "prefork"), ("/usr/bin/python3", "gevent"), (celery_5_6(), "threads"):
        with Shop(SETTINGS + STEERED, python) as shop:
            _work(shop, QUORUM, "--pool", pool)
            _send(WORK, "note", 40, countdown=3600)
            _send(WORK, "note", 1)
            wait_until(shop.notes, what="the task behind those with an ETA")
            equal(shop.notes(), ["0 ordered"], "the tasks that ran")


def a_quorum_intake_keeps_one_consumer_with_celerys_own_prefetch():
    with Shop(SETTINGS + STEERED, celery_5_6()) as shop, harness.connect() as connection:
        _work(shop, QUORUM)
        _send("celery", "note", 7, countdown=3600)
        _send("celery", "note", 1)
        wait_until(shop.notes, what="the task behind those with an ETA")
        _send("celery", "note", 2, countdown=3600)
        _wait_for_length("celery", 1)
        equal(connection.channel().queue_declare("celery", passive=True).method.consumer_count, 1, "the intake's consumers")


def tasks_whose_eta_has_passed_count_against_the_prefetch():
    with Shop(SETTINGS + STEERED + GATED) as shop:
        _work(shop, QUORUM)
        _send(WORK, "gated", 20, countdown=-60)
        wait_until(lambda: (shop.dir / "log").read_text(errors="replace").count("] received") >= 3, what="three tasks")
        _wait_for_length(WORK, 17)
        assert "Traceback" not in (shop.dir / "log").read_text(errors="replace")


def _sharing(uri=harness.AMQP, steps=()):
    with kombu.Connection(uri) as connection:
        return find_sharing(types.SimpleNamespace(connection=connection, steps=steps, task_consumer=kombu.Consumer(None)))


def the_prefetch_is_global_if_celery_asks_for_that_and_rabbitmq_grants_it():
    with harness.permitted("global_qos"):
        equal(_sharing(), Sharing.GLOBAL)
        equal(_sharing(steps=[types.SimpleNamespace(qos_global=lambda _: False)]), Sharing.EACH)
    with harness.denied("global_qos"):
        equal(_sharing(), Sharing.EACH)


def a_trial_that_is_refused_distorted_or_blocked_decides_nothing():
    with user_without_temporary_queues() as uri:
        equal(_sharing(uri), Sharing.UNKNOWN, "without the permission")
    with contextlib.ExitStack() as stack:
        harness.ctl("set_policy", "one", "^amq[.]gen", '{"max-length": 1}')
        stack.callback(harness.ctl, "clear_policy", "one")
        equal(_sharing(), Sharing.UNKNOWN, "under a length limit")
    with contextlib.ExitStack() as stack:
        alarm = "{resource_limit, memory, node()}"
        harness.evaluate(f"rabbit_alarm:set_alarm({{{alarm}, []}}), rabbit_alarm:get_alarms().")
        stack.callback(harness.evaluate, f"rabbit_alarm:clear_alarm({alarm}), rabbit_alarm:get_alarms().")
        equal(_sharing(), Sharing.UNKNOWN, "during an alarm")


def with_either_setting_of_global_qos_the_window_is_narrow_and_etas_do_not_fill_it():
    with user_without_temporary_queues() as in_doubt:
        for setting, uri in (harness.permitted, in_doubt), (harness.denied, in_doubt), (harness.denied, harness.AMQP):
            with setting("global_qos"), Shop(SETTINGS + STEERED + GATED) as shop:
                _work(shop, None, uri=uri)
                _send(WORK, "gated", 20)
                _wait_for_length(WORK, 20 - 2 - 1)
                (shop.dir / "open").touch()
                _send(WORK, "note", 12, countdown=3600)
                _send(WORK, "note", 1)
                wait_until(lambda: len(shop.notes()) == 21, what="the task behind those with an ETA")


def in_doubt_a_consumer_that_cannot_be_replaced_has_only_the_global_prefetch():
    with user_without_temporary_queues() as uri, harness.permitted("global_qos"), Shop(SETTINGS + STEERED) as shop:
        _work(shop, None, uri=uri, no_declare=True)
        _send("celery", "note", 12, countdown=3600)
        _send("celery", "note", 1)
        wait_until(shop.notes, what="the task behind those with an ETA")


def a_warm_shutdown_acks_the_task_that_was_running():
    """That late ack is sent after the pool has gone."""
    line = "import harbinger_celery\nharbinger_celery.use_work_queue(app, queue='warm')\napp.conf.task_acks_late = True"
    with (harness.permitted("transient_nonexcl_queues"), tempfile.TemporaryDirectory() as folder,
          Fleet(pathlib.Path(folder), harness.AMQP) as fleet, harness.connect() as connection):
        channel = connection.channel()
        fleet.start("a", line, queues="warm", held=True)
        fleet.finish(fleet.send(["mail"], "warm"))
        fleet.stop("a")
        wait_until(lambda: channel.queue_declare("warm", passive=True).method.consumer_count == 0, what="the worker's end")
        equal(channel.queue_delete("warm").method.message_count, 0, "the tasks that came back")


harness.main(globals())
