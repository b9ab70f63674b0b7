"""How harbinger_celery shares a worker's time between its queues. The tests stand in for the daemon, and write its headers."""
import contextlib
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from celery_shop import Shop, celery_5_6  # noqa: E402
from harness import equal, wait_until  # noqa: E402

import celery  # noqa: E402
import kombu  # noqa: E402

MAILS, EXPORTS = "harbinger.work.celery", "harbinger.work.bulk"
QUEUES = ("bulk", "other", MAILS, EXPORTS)
WARNING = "short tasks do not overtake"

# The file `open` ends the gated tasks. The file `wide` stands in for slots that have waited.
APPLICATION = """
import harbinger_celery; harbinger_celery.use_work_queue(app, queue=["celery", "bulk"])
def resize(window, least, slots, most, now):
    window.size = min(3 if os.path.exists("wide") else least, most)
harbinger_celery._window.Window.resize = resize

@app.task(name="gated")
def gated(name):
    with open("notes", "a") as file:
        print(name, file=file)
    while not os.path.exists("open"):
        time.sleep(0.02)
"""
LATE_ACKS = "app.conf.task_acks_late = True\n"
RATE_LIMIT = "@app.task(name='limited', rate_limit='1/s')\ndef limited(): pass\n"
MULTIPLIER_1 = "app.conf.worker_prefetch_multiplier = 1\n"


@contextlib.contextmanager
def _worker(changes="", python="/usr/bin/python3"):
    harness.delete_queues(*QUEUES)
    with contextlib.ExitStack() as stack:
        stack.callback(harness.delete_queues, *QUEUES)
        shop = stack.enter_context(Shop(APPLICATION + changes, python))
        with harness.connect() as connection:
            for queue in MAILS, EXPORTS:
                connection.channel().queue_declare(queue, durable=True)
        shop.work(harness.AMQP, "-Q", "celery,bulk,other", "--without-mingle", "--without-gossip")
        yield shop
        equal(shop.process.poll(), None, "the worker's exit code")


def _log(shop):
    return (shop.dir / "log").read_text(errors="replace")


def _send(queue, *names, reason=None, **options):
    estimate_us = 100_000 if queue == MAILS else 60_000_000
    headers = {"x-harbinger-id": f"a-1-0-{estimate_us:x}/key", **({"x-harbinger-reason": reason} if reason else {})}
    with celery.Celery(broker=harness.AMQP, broker_transport_options={"confirm_publish": True}) as app:
        for name in names:
            app.send_task("gated", [name], queue=kombu.Queue(queue, no_declare=True), headers=dict(headers), ignore_result=True,
                          **options)


def _wait_for_received(shop, count):
    wait_until(lambda: _log(shop).count("] received") == count, what=lambda: f"{count} received tasks in {_log(shop)[-2000:]}")


def _wait_for_starts(shop, count):
    wait_until(lambda: len(shop.notes()) >= count, what=shop.notes)


def _order(shop, waiting, reason=None):
    """A task keeps the only process busy while the others arrive one by one. Returns the order in which those start."""
    _send("celery", "first")
    _wait_for_starts(shop, 1)
    for count, (queue, name) in enumerate(waiting, 2):
        _send(queue, name, reason=reason)
        _wait_for_received(shop, count)
    (shop.dir / "open").touch()
    _wait_for_starts(shop, 1 + len(waiting))
    return shop.notes()[1:]


def _export_and_mail(shop, reason=None):
    return _order(shop, [(EXPORTS, "export"), (MAILS, "mail")], reason)


def _has_global_prefetch():
    with kombu.Connection(harness.AMQP) as connection:
        return [int(part) for part in connection.connection.server_properties["version"].split(".")[:2]] < [4, 3]


def a_short_task_overtakes_a_long_one_of_another_queue():
    for changes, python in ("", "/usr/bin/python3"), (RATE_LIMIT, celery_5_6()), (LATE_ACKS, celery_5_6()):
        with _worker(changes, python) as shop:
            equal(_export_and_mail(shop), ["mail", "export"], f"the order with {changes!r}")
            assert WARNING not in _log(shop)


def shadow_mode_keeps_the_order_of_delivery():
    with _worker() as shop:
        equal(_export_and_mail(shop, "shadow"), ["export", "mail"], "the order")


def a_task_of_a_queue_that_harbinger_does_not_serve_is_not_overtaken():
    with _worker() as shop:
        order = _order(shop, [("other", "urgent"), (EXPORTS, "export"), (MAILS, "mail")])
        equal(order, ["urgent", "mail", "export"], "the order")


def _wait_for_length(queue, count):
    with harness.connect() as connection:
        channel = connection.channel()

        def ready():
            return channel.queue_declare(queue, passive=True).method.message_count
        wait_until(lambda: ready() == count, what=lambda: f"{count} ready tasks in {queue}, not {ready()}")


def _wait_for_size(shop, size):
    """Waits until the worker has replaced the consumers that it can, and the old ones have ended."""
    wait_until(lambda: (shop.dir / f"size_{size}").exists(), what=f"consumers with a prefetch of {size}")
    with harness.connect() as connection:
        channel = connection.channel()
        for queue in QUEUES:
            wait_until(lambda q=queue: channel.queue_declare(q, passive=True).method.consumer_count == 1, what="one consumer")


def _keeps_the_turns_of_rabbitmq(shop):
    _send("celery", "first")
    _wait_for_starts(shop, 1)
    _send(EXPORTS, "export")
    _wait_for_received(shop, 2)  # until the first task's ack, both would wait in RabbitMQ, which may then deliver either
    _send(MAILS, "mail")
    _wait_for_length(MAILS, 1 if _has_global_prefetch() else 0)
    _wait_for_received(shop, 2 if _has_global_prefetch() else 3)
    (shop.dir / "open").touch()
    _wait_for_starts(shop, 3)


def an_overdue_task_is_not_overtaken():
    with _worker("harbinger_celery._chooser.is_overdue = lambda *_: True\n") as shop:
        equal(_export_and_mail(shop), ["export", "mail"], "the order")


def all_queues_together_keep_to_celerys_own_prefetch():
    if not _has_global_prefetch():
        raise harness.Skip("RabbitMQ 4.3 gives each queue its own prefetch")
    with _worker() as shop:
        (shop.dir / "wide").touch()
        _send(EXPORTS, *["export"] * 20)
        wait_until(lambda: _log(shop).count("] received") >= 4, what="a wider consumer")
        _send(MAILS, *["mail"] * 20)
        _wait_for_received(shop, 1 + 4)
        _send("other", "other")
        _wait_for_length("other", 1)


def a_multiplier_of_1_leaves_no_room_for_a_choice():
    with _worker(MULTIPLIER_1) as shop:
        _keeps_the_turns_of_rabbitmq(shop)
        equal((shop.notes(), _log(shop).count(WARNING)), (["first", "export", "mail"], 0), "the order and the warnings")


def an_unknown_semaphore_turns_the_rule_off_with_one_warning():
    other = """
from kombu.asynchronous.semaphore import LaxBoundedSemaphore
def create(self, value, original=LaxBoundedSemaphore.__init__):
    original(self, value)
    self._pop_waiter = lambda: self._waiting.popleft()
LaxBoundedSemaphore.__init__ = create
"""
    with _worker(other) as shop:
        _keeps_the_turns_of_rabbitmq(shop)
        equal((shop.notes(), _log(shop).count(WARNING)), (["first", "export", "mail"], 1), "the order and the warnings")


def unknown_entries_turn_the_rule_off_with_one_warning():
    other = """
from celery.worker import WorkController
WorkController._process_task_sem = lambda self, request: self._quick_acquire(self._process_task, req=request)
"""
    with _worker(other) as shop:
        equal((_export_and_mail(shop), _log(shop).count(WARNING)), (["export", "mail"], 1), "the order and the warnings")


def with_late_acks_and_a_multiplier_of_1_no_task_waits_in_the_worker():
    if not _has_global_prefetch():
        raise harness.Skip("RabbitMQ 4.3 gives each queue its own prefetch")
    with _worker(LATE_ACKS + MULTIPLIER_1) as shop:
        _send(EXPORTS, "export")
        _wait_for_starts(shop, 1)
        _send(MAILS, "mail")
        _wait_for_length(MAILS, 1)


def tasks_with_an_eta_block_no_queue_of_a_busy_worker():
    with _worker(python=celery_5_6()) as shop:
        _send(EXPORTS, "running", "waiting")
        _wait_for_received(shop, 2)
        queues = ("celery", MAILS, "other") if _has_global_prefetch() else (MAILS,)  # whose consumers the worker replaces
        for queue in queues:
            _send(queue, *["later"] * 10, countdown=3600)
            _send(queue, "now", "next")
        _wait_for_received(shop, 2 + len(queues) * 11)
        for queue in queues:
            _wait_for_length(queue, 1)


def a_changing_prefetch_does_not_collect_long_tasks():
    changes = """
os.environ["HARBINGER_WORKER_PREFETCH"] = "auto"
app.conf.worker_prefetch_multiplier = 16
def renew(consumers, *arguments, original=harbinger_celery._consumers.Consumers.renew):
    has_replaced = original(consumers, *arguments)
    if has_replaced:
        open(f"size_{consumers.size}", "w").close()
    return has_replaced
harbinger_celery._consumers.Consumers.renew = renew
"""
    with _worker(changes) as shop:
        _send(EXPORTS, *[f"export{number}" for number in range(20)])
        _wait_for_length(EXPORTS, 20 - 2)
        (shop.dir / "wide").touch()
        _wait_for_length(EXPORTS, 20 - 2 - 3)
        _wait_for_size(shop, 3)
        _send(MAILS, *["mail"] * 20)
        _wait_for_length(MAILS, 20 - 3)
        (shop.dir / "wide").unlink()
        _wait_for_length(MAILS, 20 - 3 - 1)
        _wait_for_length(EXPORTS, 20 - 2 - 3 - 1)
        _wait_for_size(shop, 1)
        _send("other", *["other"] * 20)
        is_replaced = _has_global_prefetch()  # or else that consumer keeps Celery's prefetch
        _wait_for_length("other", 20 - (1 if is_replaced else 16))
        (shop.dir / "wide").touch()
        _wait_for_length("other", 20 - (1 + 3 if is_replaced else 16))
        _wait_for_length(EXPORTS, 20 - 2 - 3 - 1)  # the tasks of its earlier consumers still wait
        (shop.dir / "open").touch()
        _wait_for_starts(shop, 60)
        equal(len(set(shop.notes())), 22, "the different tasks that ran")


def the_budget_follows_this_workers_share_of_the_backlog():
    spy = """
def backlogs(census, original=harbinger_celery._scout.Census.backlogs):
    with open("backlogs", "w") as file:
        print(sorted(original(census).items()), file=file)
    return original(census)
harbinger_celery._scout.Census.backlogs = backlogs
def count(chooser, queues, original=harbinger_celery._chooser.Chooser.count_backlogs):
    original(chooser, queues)
    chooser.census.backlogs()
harbinger_celery._chooser.Chooser.count_backlogs = count
"""
    with _worker(spy) as shop, harness.connect() as connection:
        _send(EXPORTS, *["export"] * 13)
        _wait_for_length(EXPORTS, 11)
        channel = connection.channel()
        channel.basic_qos(prefetch_count=1)
        channel.basic_consume(EXPORTS, lambda *_: None)
        path = shop.dir / "backlogs"
        wait_until(lambda: path.exists() and path.read_text() == "[('bulk', 5.0), ('celery', 0.0)]\n", what="half of the backlog")


def the_rule_outlives_a_reconnect():
    command = """
from celery.worker.control import control_command
@control_command()
def reconnect(state):
    harbinger_celery._internals.end_socket(state.consumer)
"""
    with _worker(command, celery_5_6()) as shop:
        shop.run("app.control.broadcast('reconnect')")
        wait_until(lambda: _log(shop).count("Connected to") == 2, what="a new connection")
        equal(_export_and_mail(shop), ["mail", "export"], "the order")


harness.main(globals())
