"""harbinger_celery.use_work_queue, with Celery 5.2 and 5.6, and with classic and quorum queues."""
import contextlib
import os
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from celery_shop import LIMIT, SETTINGS, WORK, Shop, celery_5_6  # noqa: E402
from harness import Daemon, equal, wait_until  # noqa: E402
from restricted import application_user, user_without  # noqa: E402

QUORUM = {"x-queue-type": "quorum"}
ALONE = ("--without-mingle", "--without-gossip")


def _declare(queue, arguments=None):
    with harness.connect() as connection:
        connection.channel().queue_declare(queue, durable=True, arguments=arguments)


def _wait_for_consumers(counts):
    """Counts only the worker's, because the daemon adds consumers of its own to raise its prefetch."""
    def found():
        return {queue: len(harness.prefetches(queue, "^(?!harbinger[.])")) for queue in counts}
    wait_until(lambda: found() == counts, what=lambda: f"the worker's consumers {counts}, not {found()}")


def _wait_for_notes(shop, notes):
    wait_until(lambda: len(shop.notes()) >= len(notes), what=lambda: f"{notes}, not {shop.notes()}")
    wait_until(lambda: harness.message_count("celery") + harness.message_count(WORK) == 0, what="empty queues")
    equal(shop.notes(), notes, "runs")


def a_worker_follows_the_daemon_and_the_commands_for_its_queue():
    with Shop(SETTINGS) as shop:
        shop.work(harness.AMQP, "-Q", "celery", *ALONE)
        with Daemon(queue="celery") as daemon:
            _wait_for_consumers({"celery": 1, WORK: 1})
            daemon.wait_room(1)
            shop.run("note.delay('first').id")
            _wait_for_notes(shop, ["first ordered"])
        equal(daemon.process.returncode, -9, "the daemon's end")
        wait_until(lambda: not harness.prefetches("celery", "^harbinger[.]"), what="the end of the daemon's consumers")
        _wait_for_consumers({"celery": 1, WORK: 1})
        stats = shop.run("[note.delay('second').get(timeout=50), app.control.inspect(limit=1, timeout=50).stats(),"
                         " app.control.cancel_consumer('celery', reply=True, limit=1, timeout=50)][1]")
        equal([worker["prefetch_count"] for worker in stats.values()], [4], "Celery's own prefetch")
        _wait_for_notes(shop, ["first ordered", "second plain"])
        _wait_for_consumers({"celery": 0, WORK: 0})
        shop.run("app.control.add_consumer('celery', reply=True, limit=1, timeout=50)")
        _wait_for_consumers({"celery": 1, WORK: 1})
        harness.delete_queues(WORK)
        _declare(WORK)
        _wait_for_consumers({"celery": 1, WORK: 1})
        assert "Connection to broker lost" not in (shop.dir / "log").read_text(errors="replace")


def delayed_and_retried_tasks_run_once_on_a_quorum_queue():
    """For delayed delivery, Celery binds each of task_queues to the exchange. With the work queue in there, tasks ran twice."""
    settings = "app.conf.update(task_default_queue_type='quorum', task_default_exchange='shop',"
    # Celery declares 28 queues for the delays, which takes seconds if they are quorum queues.
    settings += " task_default_exchange_type='topic', broker_native_delayed_delivery_queue_type='classic')\n"
    with Shop(SETTINGS + settings, celery_5_6()) as shop:
        _declare("celery", QUORUM)
        with Daemon(queue="celery") as daemon:
            shop.work(harness.AMQP, *ALONE)
            _wait_for_consumers({"celery": 1, WORK: 1})
            daemon.wait_room(1)
            shop.run("[note.delay('now').id, note.apply_async(['later'], countdown=1).id, note.delay('retried', 1).id]")
            wait_until(lambda: len(shop.notes()) >= 4, what=shop.notes)
            # While the daemon's consumer is busy, the worker may get a task from the intake.
            equal(sorted(note.split()[0] for note in shop.notes()), ["later", "now", "retried", "retried"], "runs")
            equal(harness.evaluate(f"""length([S || {{binding, {{resource, _, _, <<"shop">> = S}}, _, _, _}}
                <- rabbit_binding:list_for_destination(rabbit_misc:r(<<"/">>, queue, <<"{WORK}">>))])."""), "0", "bindings")


def after_a_rollback_a_worker_without_permissions_on_harbinger_retries_restored_tasks():
    """The tasks come through a topic exchange, with a routing key that is not their queue's name."""
    settings = "app.conf.task_queues = [kombu.Queue('celery', kombu.Exchange('shop', 'topic'), routing_key='task.#')]\n"
    names = [str(number) for number in range(20)]
    for python in _pythons():
        with application_user() as uri, contextlib.ExitStack() as stack, Shop(settings, python) as shop:
            stack.callback(harness.delete_queues, exchanges=["shop"])
            shop.run(f"[note.apply_async([name, 0], exchange='shop', routing_key='task.mail', ignore_result=True).id"
                     f" for name in {names}]")
            with harness.idle_workers(), Daemon(queue="celery") as daemon:
                wait_until(lambda: harness.message_count(WORK) == len(names), what="the tasks in the work queue")
                equal(daemon.stop(), 0, "the daemon's exit code")
            subprocess.run([harness.BUILD / "src/cli/harbinger", "work", "restore", "--config=/dev/null",
                            f"--set=amqp.uri={harness.AMQP}",
                            *(f"--set={key}={value}" for key, value in harness.listing("celery").items())],
                           stdout=sys.stderr, check=True)
            shop.work(uri, *ALONE)
            wait_until(lambda: len(shop.notes()) >= 2 * len(names), what=lambda: f"each task twice, not {shop.notes()}")
            equal(sorted(shop.notes()), sorted(f"{name} plain" for name in 2 * names), "runs")


def a_task_with_an_eta_does_not_block_a_quorum_work_queue():
    """Celery 5.2 knows no quorum queues, and asks for a global prefetch."""
    with Shop(SETTINGS) as shop:
        _declare(WORK, QUORUM)
        shop.run(f"[note.apply_async([name], exchange='', routing_key={WORK!r}, declare=[], countdown=countdown,"
                 f" queue=kombu.Queue({WORK!r}, no_declare=True)).id"
                 " for name, countdown in [('never', 3600), ('now', None)]]")
        shop.work(harness.AMQP, *ALONE)
        wait_until(lambda: shop.notes() == ["now plain"], what="the task behind the one that waits")


def _send(shop, queue, *names):
    shop.run(f"[note.apply_async([name], exchange='', routing_key={queue!r}, declare=[],"
             f" queue=kombu.Queue({queue!r}, no_declare=True)).id for name in {names!r}]")


def a_worker_takes_nothing_from_harbinger_work_and_its_warning_says_how_to_name_that():
    """That queue may have another application's tasks."""
    other = "harbinger.work"
    with contextlib.ExitStack() as stack, Shop(SETTINGS) as shop:
        stack.callback(harness.delete_queues, other)
        _declare(other)
        _send(shop, other, "foreign")
        shop.work(harness.AMQP, *ALONE)
        wait_until(lambda: "use_work_queue as work=" in (shop.dir / "log").read_text(errors="replace"), what="the warning")
        _declare(WORK)
        _send(shop, WORK, "own")
        _wait_for_notes(shop, ["own plain"])
        equal(harness.message_count(other), 1, f"tasks in {other}")


def a_worker_goes_on_with_its_intake_if_its_work_queue_is_forbidden():
    with user_without(WORK) as uri, Shop(SETTINGS) as shop:
        shop.work(uri, *ALONE)
        _declare(WORK)
        wait_until(lambda: "read permission" in (shop.dir / "log").read_text(errors="replace"), what="the refusal")
        _send(shop, "celery", "still")
        _wait_for_notes(shop, ["still plain"])


def only_an_answer_about_the_work_queue_can_cause_a_warning():
    """The question waits until the worker has had three occasions to warn."""
    slow = """
import itertools, threading, harbinger_celery as h
rounds, may_ask = itertools.count(), threading.Event()
def run(*arguments, original=h._scout._Scout.run):
    may_ask.wait()
    original(*arguments)
def follow_intakes(*arguments, original=h._work_queues.WorkQueues.follow_intakes):
    original(*arguments)
    if next(rounds) == 2:
        may_ask.set()
h._scout._Scout.run, h._work_queues.WorkQueues.follow_intakes, h._scout.ANSWER_S = run, follow_intakes, 0
"""
    warning = "is missing, forbidden or down"
    with Shop(SETTINGS + slow) as shop:
        _declare(WORK)
        shop.work(harness.AMQP, *ALONE)
        _wait_for_consumers({WORK: 1})
        assert warning not in (shop.dir / "log").read_text(errors="replace")
        harness.delete_queues(WORK)
        wait_until(lambda: warning in (shop.dir / "log").read_text(errors="replace"), what="the warning")


def a_solo_worker_consumes_both_queues_before_its_first_task():
    with Shop(SETTINGS + f"import harbinger_celery\nharbinger_celery.ANSWER_S = {LIMIT}\n") as shop:
        _declare(WORK)
        shop.run("sleep.delay(3600).id")
        shop.work(harness.AMQP, "-P", "solo", *ALONE, until=b"received")
        _wait_for_consumers({"celery": 1, WORK: 1})


def a_worker_obeys_a_sigterm_that_interrupts_the_search_for_its_work_queue():
    """The signal arrives after RabbitMQ has closed the spare channel, and before py-amqp has reopened it.

    Plain Celery 5.2 acts in the signal handler, and can hang. The package waits for the next turn of the loop, as 5.6 does.
    """
    interrupt = """
import amqp, signal
def revive(channel, original=amqp.Channel._do_revive):
    if os.path.exists("stop"):
        os.remove("stop")
        signal.raise_signal(signal.SIGTERM)
    original(channel)
amqp.Channel._do_revive = revive
"""
    with Shop(SETTINGS + interrupt) as shop:
        shop.work(harness.AMQP, *ALONE)
        (shop.dir / "stop").touch()
        equal(shop.process.wait(LIMIT), 0, "the worker's exit code")


def _pythons():
    yield "/usr/bin/python3"
    yield celery_5_6()


FAMILY = """
app.conf.update(task_queue_max_priority=10, task_inherit_parent_priority=True)

@app.task(name="family", bind=True)
def family(self, name):
    note(f"{name}:{self.request.delivery_info['priority']}:{bool(self.request.get('x-harbinger-id'))}")
    if name == "parent":
        family.delay("child")
    elif name == "child":
        raise self.retry(["retry"], countdown=0)
    elif name == "retry":
        raise self.retry(["raised"], countdown=0, priority=7)
"""


CONFIRMED = """
app.conf.broker_transport_options = {"confirm_publish": True}

@app.task(name="overfill", ignore_result=True)
def overfill():
    try:
        note.apply_async(["lost"], exchange="amq.direct", routing_key="full", retry=False, ignore_result=True)
    except Exception as error:  # newer versions of kombu wrap it
        note(type(error.__cause__ or error).__name__)
"""


def nacked_events_stop_no_worker_and_its_tasks_keep_their_confirms():
    """A full queue makes RabbitMQ nack each event, as the daemon's queue does while its node is down."""
    for python in _pythons():
        with Shop(SETTINGS + CONFIRMED, python) as shop, harness.connect() as connection:
            channel = connection.channel()
            channel.exchange_declare("celeryev", "topic", durable=True)
            channel.queue_declare("full", exclusive=True, arguments={"x-max-length": 0, "x-overflow": "reject-publish"})
            channel.queue_bind("full", "celeryev", "#")
            channel.queue_bind("full", "amq.direct", "full")
            channel.queue_declare("events", exclusive=True)
            channel.queue_bind("events", "celeryev", "worker.heartbeat")
            _declare(WORK)
            shop.work(harness.AMQP, *ALONE, "--heartbeat-interval", "1")
            wait_until(lambda: harness.ready_count(channel, "events") >= 2, what="two heartbeats")
            shop.run("[overfill.delay().id, note.delay('after').id]")
            _wait_for_notes(shop, ["MessageNacked plain", "after plain"])
            for queue in "full", "events":  # RabbitMQ would delete them only some time after the connection
                channel.queue_delete(queue)


def _count_connections():
    return int(harness.evaluate("length(rabbit_networking:local_connections())."))


def an_idle_worker_has_as_many_connections_as_plain_celery():
    """While a task waits for its ETA beside a quorum queue, the module asks for the work queue's length on another connection."""
    with Shop() as shop:
        shop.work(harness.AMQP)
        n_plain = _count_connections()
    with Shop(SETTINGS + "app.conf.task_queues = [kombu.Queue('celery', queue_arguments={'x-queue-type': 'quorum'})]\n") as shop:
        _declare(WORK, QUORUM)
        shop.work(harness.AMQP)
        _wait_for_consumers({WORK: 1})
        wait_until(lambda: _count_connections() == n_plain, what=f"{n_plain} connections")
        shop.run("note.apply_async(['later'], countdown=4, ignore_result=True).id")
        _wait_for_notes(shop, ["later plain"])
        wait_until(lambda: _count_connections() == n_plain, what=f"{n_plain} connections again")


def children_and_retries_inherit_the_producers_priority():
    """In the work queue, priority 2 becomes 7. The last retry asks for that very number."""
    for python in _pythons():
        with Shop(SETTINGS + FAMILY, python) as shop:
            _declare("celery", {"x-max-priority": 10})
            with Daemon(queue="celery") as daemon:
                shop.work(harness.AMQP, *ALONE)
                _wait_for_consumers({"celery": 1, WORK: 1})
                daemon.wait_room(4)
                shop.run("family.apply_async(['parent'], priority=2).id")
                wait_until(lambda: len(shop.notes()) == 4, what=shop.notes)
                equal([note.split()[0] for note in shop.notes()],
                      ["parent:2:True", "child:2:True", "retry:2:True", "raised:7:True"], "name, priority and whether forwarded")


def a_task_without_a_usable_header_has_no_priority():
    seen = "@app.task(name='seen', bind=True)\ndef seen(self):\n    return self.request.delivery_info['priority']\n"
    forwarded = {"x-harbinger-id": "a-1"}
    unusable = [forwarded, *({**forwarded, "x-harbinger-priority": value} for value in ("", "3", "-1/2", "256/2", 3, ["3/2"]))]
    unchanged = [{}, {**forwarded, "x-harbinger-reason": "producer_priority"}]
    with Shop(SETTINGS + seen) as shop:
        _declare(WORK)
        shop.work(harness.AMQP, *ALONE)
        got = shop.run(f"[seen.apply_async(headers=headers, priority=2, queue=kombu.Queue({WORK!r}, no_declare=True))"
                       f".get(timeout=50) for headers in {unusable + unchanged}]")
        equal(got, [None] * len(unusable) + [2] * len(unchanged), "priorities")


def with_another_broker_the_line_only_warns():
    send = """
@celery.signals.worker_ready.connect
def send(sender, **_):
    note.apply_async([f"{sender.initial_prefetch_count} {sender.controller.task_events}"], ignore_result=True)
"""
    for python in _pythons():
        with Shop(SETTINGS + send, python) as shop:
            shop.work("memory://", "-P", "solo", "--purge", *ALONE)
            equal(wait_until(shop.notes, what="a task"), ["4 False plain"], "prefetch and events")
            equal((shop.dir / "log").read_text(errors="replace").count("The broker is not RabbitMQ"), 1, "warnings")


def _fill(counts):
    with harness.connect() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        for queue, count in counts.items():
            channel.queue_declare(queue, durable=True)
            for _ in range(count):
                channel.basic_publish("", queue, b"")


def _expect_purge(shop, uri, arguments, *wanted):
    said = subprocess.run([shop.python, "-m", "celery", "-A", "shop", "purge", "-f", *arguments], cwd=shop.dir, text=True,
                          env={**os.environ, "SHOP_BROKER": uri}, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=True,
                          timeout=LIMIT).stdout
    assert all(words in said for words in wanted), said


def each_way_to_purge_covers_the_work_queue():
    for python in _pythons():
        with Shop(SETTINGS, python) as shop:
            _fill({"celery": 1})
            equal(shop.run("app.control.purge()"), 1, "purged without a work queue")
            _fill({"celery": 1, WORK: 2})
            equal(shop.run("[app.connection().channel().queue_purge('celery'), app.control.purge()]"), [1, 2],
                  "purged by kombu, and then by Celery")
            _fill({"celery": 1, WORK: 2})
            _expect_purge(shop, harness.AMQP, [], "Purged 3 messages from 1 known")
            _fill({"celery": 1, WORK: 2})
            shop.work(harness.AMQP, "--purge", *ALONE)
            wait_until(lambda: b"Erased 3 messages" in (shop.dir / "log").read_bytes(), what="the worker's purge")


def a_purge_spares_the_work_queues_of_other_intakes():
    calls = SETTINGS + "harbinger_celery.use_work_queue(app, 'media')\n"
    of_media = "harbinger.work.media"
    with user_without(WORK) as uri, contextlib.ExitStack() as stack, Shop(calls) as shop:
        stack.callback(harness.delete_queues, "media", of_media)
        _fill({"celery": 2, "media": 3, WORK: 4})
        _expect_purge(shop, harness.AMQP, ["-Q", "celery,media", "-X", "celery"], "Purged 3 messages")
        _fill({of_media: 10})
        _expect_purge(shop, uri, [], "Purged 2 messages", f"'{WORK}' were not purged")
        _expect_purge(shop, harness.AMQP, [], "Purged 4 messages")
        equal(harness.message_count(of_media), 10, "tasks in the other work queue")


def work_queues_for_the_whole_process_yield_to_an_applications_own_line():
    calls = f"""import harbinger_celery
harbinger_celery.use_work_queues_everywhere({{'celery': 'overruled', 'media': 'sorted'}})
harbinger_celery.use_work_queue(app, work={WORK!r})
"""
    with contextlib.ExitStack() as stack, Shop(calls) as shop:
        stack.callback(harness.delete_queues, "media", "sorted", "overruled")
        _fill({WORK: 0, "sorted": 0, "overruled": 2})
        shop.work(harness.AMQP, "-Q", "celery,media", *ALONE)
        _wait_for_consumers({WORK: 1, "sorted": 1, "overruled": 0})
        equal(shop.run("[one.control.purge() for one in (app, celery.Celery(broker=app.conf.broker_url))]"), [0, 2],
              "purged by the application, and by one without a line")


def each_queue_needs_a_work_queue_of_its_own():
    sys.path.insert(0, str(harness.ROOT / "deploy/clients/python"))
    import celery
    from harbinger_celery import use_work_queue
    app = celery.Celery()
    use_work_queue(app)
    use_work_queue(app, "orders")
    use_work_queue(app, "media")
    use_work_queue(app, ["orders", "media"])
    use_work_queue(app, "old", "harbinger.work")
    use_work_queue(app, ["bulk"], "sorted")
    wanted = {"celery": WORK, "orders": "harbinger.work.orders", "media": "harbinger.work.media", "old": "harbinger.work",
              "bulk": "sorted.bulk"}
    for queue, work in [("mail", WORK), ("celery", "other"), ("mail", "mail"), ("mail", "orders"), (WORK, "other"), ([], WORK),
                        ("", WORK), ("mail", ""), (["x" * 250], WORK), ("x" * 250, None)]:
        try:
            use_work_queue(app, queue, work)
        except ValueError:
            continue
        raise AssertionError(f"{queue!r} and {work!r} were accepted")
    equal(app.harbinger_work_queues, wanted, "work queues")


harness.main(globals())
