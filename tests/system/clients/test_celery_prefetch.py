"""The prefetch that harbinger_celery gives a worker of the sidecar."""
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from celery_shop import SETTINGS, Shop  # noqa: E402
from harness import equal, wait_until  # noqa: E402

sys.path.insert(0, str(harness.ROOT / "deploy/examples/celery"))
import celery  # noqa: E402
import harbinger_celery  # noqa: E402
import kombu  # noqa: E402

WORK = "harbinger.work"
ALONE = ("--without-mingle", "--without-gossip")
QUORUM = {"x-queue-type": "quorum"}

# A file stands in for the rule once a task has been timed, so that the machine's speed decides nothing.
STEERED = """
def choose(rule, current, *_):
    if rule.durations and current == 3:
        open("was_wide", "w").close()
    elif os.path.exists("was_wide"):
        open("narrowed", "w").close()
    return 3 if rule.durations and os.path.exists("wide") else 1
harbinger_celery._PrefetchRule.choose = choose

@app.task(name="gated", bind=True)
def gated(self, name):
    while not os.path.exists("open"):
        time.sleep(0.02)
    note(f"{name}:{self.request.delivery_info['redelivered']}")
"""


def _work(shop, arguments):
    with harness.connect() as connection:
        for queue in "celery", WORK:
            connection.channel().queue_declare(queue, durable=True, arguments=arguments)
    with open(shop.dir / "shop.py", "a", encoding="ascii") as file:
        file.write(f"app.conf.task_queues = [kombu.Queue('celery', queue_arguments={arguments})]\n")
    shop.work(harness.AMQP, "-c", "2", *ALONE)


def _send(queue, task, count, **options):
    with celery.Celery(broker=harness.AMQP, broker_transport_options={"confirm_publish": True}) as app:
        for number in range(count):
            app.send_task(task, [number], queue=kombu.Queue(queue, no_declare=True), headers={"x-harbinger-id": "a-1"},
                          ignore_result=True, **options)


def _wait_for_length(queue, count):
    with harness.connect() as connection:
        channel = connection.channel()

        def ready():
            return channel.queue_declare(queue, passive=True).method.message_count
        wait_until(lambda: ready() == count, what=lambda: f"{count} ready tasks, not {ready()}")


def the_multiplier_follows_the_durations():
    for durations_ms, current, wanted in [([1] * 15, 1, 1), ([1] * 16, 1, 2), ([1] * 63, 2, 2), ([1] * 64, 2, 4),
                                          ([1] * 255 + [50], 4, 2), ([50] + [1] * 256, 2, 4), ([11] * 64, 2, 2),
                                          ([19] * 64, 4, 4), ([21] * 64, 4, 2), ([249] * 16, 1, 2), ([251] * 16, 1, 1),
                                          ([319] * 16, 2, 2), ([321] * 16, 2, 1)]:
        rule = harbinger_celery._PrefetchRule(4)
        rule.durations.extend(ms / 1000 for ms in durations_ms)
        equal(rule.choose(current, 0.0045, 0), wanted, f"the multiplier after {current} and {durations_ms}")


def it_narrows_at_once_and_widens_once_a_second():
    rule = harbinger_celery._PrefetchRule(4)
    rule.durations.extend([0.001] * 16)
    equal(rule.choose(1, 0.005, 0), 2, "the first step")
    rule.durations.extend([0.001] * 48)
    equal([rule.choose(2, 0.005, now) for now in (0.9, 1)], [2, 4], "the second step")
    rule.durations.append(60)
    equal(rule.choose(4, 0.005, 1), 1, "after a long task")


def an_explicit_multiplier_stays_unless_the_prefetch_is_auto():
    with Shop(SETTINGS) as shop:
        got = shop.run("[os.environ.update(HARBINGER_WORKER_PREFETCH=value) or"
                       " [(one := app.WorkController(prefetch_multiplier=8)).prefetch_multiplier,"
                       " getattr(one, 'harbinger_max_multiplier', None)] for value in ('', 'auto')]")
        equal(got, [[8, None], [1, 8]], "the first and the highest multiplier")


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


def _widen_and_narrow(shop, queue, narrow, wide, narrowed):
    """The numbers are how many tasks the worker has taken at each stage, while none ends."""
    _send(queue, "note", 1)
    wait_until(shop.notes, what="the first task")
    _send(queue, "gated", 20)
    _wait_for_length(queue, 20 - narrow)
    (shop.dir / "wide").touch()
    wait_until((shop.dir / "was_wide").exists, what="a wide prefetch")
    _wait_for_length(queue, 20 - wide)
    (shop.dir / "wide").unlink()
    wait_until((shop.dir / "narrowed").exists, what="a narrow prefetch")
    _wait_for_length(queue, 20 - narrowed)
    (shop.dir / "open").touch()
    wait_until(lambda: len(shop.notes()) >= 21, what=shop.notes)
    equal(sorted(note.split()[0] for note in shop.notes()[1:]), sorted(f"{n}:False" for n in range(20)), "runs and redeliveries")
    (shop.dir / "open").unlink()
    _send(queue, "gated", 20)
    _wait_for_length(queue, 20 - narrow)
    assert "Traceback" not in (shop.dir / "log").read_text(errors="replace")


def a_classic_intake_follows_with_early_acks():
    full_reserve = "harbinger_celery._Pacer.choose_reserve = lambda _: None\n"  # however long the gated tasks take
    with Shop(SETTINGS + STEERED + full_reserve) as shop, kombu.Connection(harness.AMQP) as connection:
        is_global = [int(part) for part in connection.connection.server_properties["version"].split(".")[:2]] < [4, 3]
        _work(shop, None)
        _widen_and_narrow(shop, "celery", *((4, 8, 8) if is_global else (4, 10, 11)))


def a_quorum_work_queue_follows_with_late_acks():
    with Shop(SETTINGS + STEERED + "app.conf.task_acks_late = True\n", harness.from_conda("Celery 5.6", "conda-celery")) as shop:
        _work(shop, QUORUM)
        _widen_and_narrow(shop, WORK, 2, 8, 9)


def the_reserve_follows_the_durations():
    for durations_s, current, processes, round_trip, wanted in [
            ([9] * 15, 4, 4, 0, 4), ([9] * 16, 4, 4, 0, 1), ([0.39] * 16, 2, 4, 0, 4), ([0.45] * 16, 2, 4, 0, 2),
            ([0.45] * 16, 4, 4, 0, 4), ([0.51] * 16, 4, 4, 0, 2), ([1.1] * 16, 2, 4, 0, 1), ([0] * 16, 1, 6, 0, 6),
            ([3] * 16, 64, 64, 0, 8), ([3] * 16, 4, 4, 0.05, 4), ([60] * 16, 1, 1, 0, 1)]:
        rule = harbinger_celery._PrefetchRule(4)
        rule.durations.extend(durations_s)
        equal(rule.reserve(current, processes, round_trip), wanted, f"the reserve after {current} and {durations_s}")


# The worker's history consists of long tasks while the file `long` exists, and of short ones otherwise.
LONG_OR_SHORT = """
def adapt(pacer, original=harbinger_celery._Pacer.adapt):
    is_long = os.path.exists("long")
    pacer.rule.durations.extend([3600 if is_long else 0.1] * 256)
    original(pacer)
    open("was_long" if is_long else "was_short", "w").close()
harbinger_celery._Pacer.adapt = adapt
harbinger_celery._PrefetchRule.choose = lambda *_: 1
"""


def _pretend(shop, length):
    (shop.dir / f"was_{length}").unlink(missing_ok=True)
    if length == "long":
        (shop.dir / "long").touch()
    else:
        (shop.dir / "long").unlink()
    wait_until((shop.dir / f"was_{length}").exists, what=f"a history of {length} tasks")


def with_early_acks_a_worker_reserves_less_while_tasks_are_long():
    for arguments, settings in (None, ""), (QUORUM, "app.conf.worker_prefetch_multiplier = 1\n"):
        with Shop(SETTINGS + STEERED + LONG_OR_SHORT + settings) as shop, kombu.Connection(harness.AMQP) as connection:
            version = [int(part) for part in connection.connection.server_properties["version"].split(".")[:2]]
            _work(shop, arguments)
            _pretend(shop, "long")
            _send(WORK, "note", 3, countdown=3600)
            _send(WORK, "gated", 20)
            _wait_for_length(WORK, 20 - 2 - 1)
            _pretend(shop, "short")
            _wait_for_length(WORK, 20 - 2 - (3 if arguments or version >= [4, 3] else 2))


def with_a_late_ack_every_process_gets_a_long_task():
    with Shop(SETTINGS + STEERED.replace("bind=True", "bind=True, acks_late=True") + LONG_OR_SHORT) as shop:
        _work(shop, None)
        _pretend(shop, "long")
        _send(WORK, "gated", 20)
        _wait_for_length(WORK, 20 - 2)


def the_room_for_tasks_with_a_rate_limit_is_bounded():
    got = [harbinger_celery._room_for_limited(buckets)
           for buckets in ([], [(40, 2)], [(500, 2), (3, 1)], [(9, 1 / 3600)], [(5000, 100)])]
    equal(got, [0, 40, 363, 0, 1000], "extra tasks")


def tasks_that_wait_for_a_rate_limit_do_not_block_the_others():
    limited = """
import kombu.utils.limits
kombu.utils.limits.TokenBucket.can_consume = lambda *_: False
kombu.utils.limits.TokenBucket.expected_time = lambda *_: 3600
@app.task(name="limited", rate_limit="2/s")
def limited(_): pass
"""
    for arguments, python in (None, "/usr/bin/python3"), (QUORUM, None):
        with Shop(SETTINGS + limited, python or harness.from_conda("Celery 5.6", "conda-celery")) as shop:
            _work(shop, arguments)
            _send(WORK, "note", 1)
            _send(WORK, "limited", 12)
            _send(WORK, "note", 1)
            wait_until(lambda: len(shop.notes()) == 2, what="the task behind the limited ones")


# The check that runs once a second is off, so only the prompt replacement can make room.
NEVER_STARVED = "harbinger_celery.ConsumeWorkQueues.is_starved = lambda *_: False\n"


def tasks_that_wait_for_their_eta_fill_no_consumer():
    for queue, python in (WORK, "/usr/bin/python3"), ("celery", harness.from_conda("Celery 5.6", "conda-celery")):
        with Shop(SETTINGS + NEVER_STARVED, python) as shop:
            _work(shop, QUORUM)
            _send(queue, "note", 200, countdown=3600)
            _send(queue, "note", 1)
            wait_until(shop.notes, what="the task behind those with an ETA")
            equal(shop.notes(), ["0 ordered"], "the tasks that ran")


def tasks_whose_eta_has_passed_count_against_the_prefetch():
    with Shop(SETTINGS + STEERED) as shop:
        _work(shop, QUORUM)
        _send(WORK, "gated", 20, countdown=-60)
        wait_until(lambda: (shop.dir / "log").read_text(errors="replace").count("] received") >= 4, what="four tasks")
        _wait_for_length(WORK, 16)
        assert "Traceback" not in (shop.dir / "log").read_text(errors="replace")


harness.main(globals())
