"""Celery's remote control, and the events that it turns on, in a worker with harbinger_celery."""
import contextlib
import json
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from celery_shop import LIMIT, SETTINGS, WORK, Shop, celery_5_6  # noqa: E402
from harness import equal, wait_until  # noqa: E402

sys.path.insert(0, str(harness.ROOT / "deploy/clients/python"))
import celery  # noqa: E402
import kombu  # noqa: E402
from harbinger_celery._discretion import without_data  # noqa: E402

DEBIAN = "/usr/bin/python3"
FOREIGN_WORK = "harbinger.work.media"  # as another worker's active_queues lists it
TASKS = """
app.conf.worker_pool_restarts = True

@app.task(name="held")
def held():
    time.sleep(3600)

@app.task(name="echo")
def echo(word, again):
    return word

@app.task(name="broken", bind=True)
def broken(self, word):
    raise self.retry(exc=OSError(word), countdown=0, max_retries=1)

@app.task(name="commands")
def commands():
    import celery.worker.control
    with open("commands.new", "w") as file:
        print(*celery.worker.control.Panel.meta, file=file)
    os.rename("commands.new", "commands")
"""
QUESTIONS = ("active", "active_queues", "clock", "conf", "memdump", "memsample", "ping", "registered", "report", "reserved",
             "revoked", "scheduled", "stats")


class _Operator(contextlib.ExitStack):
    """Starts a worker whose work queue has arguments, as the daemon's has. `asked` has the commands that it has been given."""

    def __init__(self, python, *options):
        super().__init__()
        self.python, self.options, self.asked = python, options, set()

    def __enter__(self):
        with contextlib.ExitStack() as stack:
            stack.callback(harness.delete_queues, FOREIGN_WORK)
            self.shop = stack.enter_context(Shop(SETTINGS + TASKS, self.python))
            self.app = stack.enter_context(celery.Celery(broker=harness.AMQP))
            self.channel = stack.enter_context(harness.connect()).channel()
            for queue in WORK, FOREIGN_WORK:
                self.channel.queue_declare(queue, durable=True, arguments={"x-max-priority": 9})
            self.shop.work(harness.AMQP, "--without-mingle", "--without-gossip", *self.options)
            self.await_queues("celery", WORK)
            self.push(stack.pop_all())
        return self

    def tell(self, command, **arguments):
        self.asked.add(command)
        self.app.control.broadcast(command, arguments=arguments)

    def ask(self, command, **arguments):
        self.asked.add(command)
        replies = self.app.control.broadcast(command, arguments=arguments, reply=True, limit=1, timeout=LIMIT)
        assert replies, f"no reply to {command} {arguments}"
        reply, = replies[0].values()
        assert not (isinstance(reply, dict) and "error" in reply), f"{command} {arguments}: {reply}"
        return reply

    def send(self, task, *arguments, **options):
        return self.app.send_task(task, arguments, queue=kombu.Queue(WORK, no_declare=True), **options).id

    def queues(self):
        return sorted(queue["name"] for queue in self.ask("active_queues"))

    def await_queues(self, *names):
        wait_until(lambda: self.queues() == sorted(names), what=lambda: f"the queues {names}, not {self.queues()}")

    def await_ids(self, command, count):
        def ids():
            return [task.get("request", task)["id"] for task in self.ask(command)]
        return wait_until(lambda: len(found := ids()) == count and found, what=f"{count} tasks in the answer to {command}")

    def run_a_task(self):
        before = len(self.shop.notes())
        self.send("note", "probe")
        wait_until(lambda: len(self.shop.notes()) > before, what="a task from the work queue")


def _pause_and_resume(operator):
    listed = sorted(operator.ask("active_queues"), key=lambda queue: queue["name"])
    for order in listed, listed[::-1]:
        for queue in order:
            operator.ask("cancel_consumer", queue=queue["name"])
        operator.await_queues()
        for queue in order:
            operator.ask("add_consumer", queue=queue["name"], exchange=queue["exchange"]["name"],
                         routing_key=queue["routing_key"])
        operator.await_queues("celery", WORK)
        operator.run_a_task()


def _name_only_work_queues(operator):
    for name in WORK, FOREIGN_WORK:
        for command in "add_consumer", "cancel_consumer":
            operator.ask(command, queue=name)
    wait_until(lambda: (operator.shop.dir / "log").read_text(errors="replace").count(f"command for '{FOREIGN_WORK}'") == 2,
               what="the ignored commands")
    equal(operator.queues(), ["celery", WORK], "the queues")


def _name_tasks(operator):
    for name in operator.ask("registered", builtins=True):
        operator.ask("rate_limit", task_name=name.split()[0], rate_limit="1000/s")
        operator.ask("time_limit", task_name=name.split()[0], soft=3000, hard=3600)
    operator.send("held", countdown=3600)
    later = operator.await_ids("scheduled", 1)
    operator.send("held")
    ids = operator.await_ids("active", 1)
    operator.send("held")
    ids += operator.await_ids("reserved", 1)
    assert set(operator.ask("query_task", ids=ids + later)) >= set(ids)
    for question in QUESTIONS:
        operator.ask(question)
    operator.ask("revoke", task_id=later + ids[1:])
    operator.ask("terminate", signal="KILL", task_id=ids)
    equal(sorted(operator.ask("revoked")), sorted(ids + later), "the revoked tasks")
    operator.ask("hello", from_node="other@shop", revoked=operator.ask("revoked"))


def every_command_takes_the_names_that_others_return_and_ends_no_worker():
    """The command objgraph needs a library, and writes a picture. Celery refuses `autoscale` without that option."""
    for python in DEBIAN, celery_5_6():
        with _Operator(python) as operator:
            operator.send("commands")
            known = operator.shop.dir / "commands"
            wait_until(known.exists, what="the list of commands")
            known = set(known.read_text(encoding="ascii").split())
            _pause_and_resume(operator)
            _name_only_work_queues(operator)
            for command in "enable_events", "disable_events", "heartbeat":
                operator.ask(command)
            operator.tell("election", id="1", topic="none")  # with gossip, plain Celery exits at an election without peers
            if "revoke_by_stamped_headers" in known:
                operator.ask("revoke_by_stamped_headers", headers=["stamp=none"])
            _name_tasks(operator)
            operator.run_a_task()
            for command in "pool_grow", "pool_restart":
                operator.ask(command)
                operator.run_a_task()
            operator.tell("pool_shrink")  # which Celery refuses while it still counts each process as busy
            operator.tell("autoscale", max=2, min=1)
            operator.ask("ping")
            equal(known - operator.asked, {"objgraph", "shutdown"}, "the commands that were left out")


def an_autoscaled_worker_follows_new_bounds_and_obeys_a_shutdown():
    with _Operator(celery_5_6(), "--autoscale=1,1") as operator:
        operator.ask("autoscale", max=2, min=2)
        operator.run_a_task()
        operator.tell("shutdown")
        equal(operator.shop.process.wait(LIMIT), 0, "the worker's exit code")


def _fields_with_data(operator):
    """Runs a task that succeeds and one that fails twice. Returns the fields of their events that show a task's data."""
    channel, events = operator.channel, []
    tap = channel.queue_declare("", exclusive=True).method.queue
    channel.queue_bind(tap, "celeryev", "task.#")
    operator.send("echo", "secret", kwargs={"again": "secret"})
    operator.send("broken", "secret")

    def have_ended():
        for _, _, body in harness.get_all(channel, tap):
            events.extend(batch if isinstance(batch := json.loads(body), list) else [batch])
        return {"task-succeeded", "task-retried", "task-failed"} <= {event["type"] for event in events}
    wait_until(have_ended, what=lambda: f"the tasks' events, not {events}")
    channel.queue_delete(tap)
    return sorted({name for event in events for name, value in event.items() if "secret" in str(value) or name == "traceback"})


def events_show_a_tasks_data_only_where_plain_celery_sends_them():
    """With the threads pool, Celery itself can lose an event that comes while it sends the earlier ones."""
    whole = ["args", "exception", "kwargs", "result", "traceback"]
    for python in DEBIAN, celery_5_6():
        with _Operator(python) as operator:
            equal(_fields_with_data(operator), [], "from the start")
            equal(operator.ask("enable_events"), {"ok": "task events enabled"})
            equal(_fields_with_data(operator), whole, "after enable_events")
            equal(operator.ask("disable_events"), {"ok": "task events disabled"})
            equal(_fields_with_data(operator), [], "after disable_events")
    with _Operator(celery_5_6(), "-E") as operator:
        equal(_fields_with_data(operator), whole, "with -E")


def an_exception_is_reduced_to_its_class_and_a_poll_stays_one():
    for exception, wanted in (("OSError('secret')", "OSError()"), ("secret has failed", "Exception()"), ("None", "None"),
                              ("Retry(Retry(...), None, 0)", "None"), ("Retry(Retry(...), OSError('secret'), 0)", "Retry()")):
        equal(without_data({"uuid": "1", "exception": exception, "traceback": ""}), {"uuid": "1", "exception": wanted})


harness.main(globals())
