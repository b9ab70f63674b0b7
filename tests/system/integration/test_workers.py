"""The example workers, beside plain queues that stand in for the daemon's."""
import contextlib
import json
import os
import pathlib
import shlex
import signal
import subprocess
import sys
import tempfile
import time

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
from harness import equal, wait_until  # noqa: E402
import packaged  # noqa: E402
import pika  # noqa: E402

EXAMPLES = harness.ROOT / "deploy/examples"
QUEUE, WORK, REPORTS, DEAD = harness.INTAKE, harness.WORK, harness.REPORTS_EXCHANGE, "dead"


def _python():
    return ["/usr/bin/python3", str(EXAMPLES / "python/worker.py")]


def _node():
    return [harness.nodejs(), str(harness.node_modules("deploy/examples/node", "node") / "worker.mjs")]


def _c():
    return [str(harness.BUILD / "deploy/examples/c/worker")]


# A gate replaces the sleep that is an example's job. It prints "begun", waits until the worker has handled SIGTERM, and
# prints "finished". So the signal always arrives during the job. Each function returns a command and its environment.

def _gated_python(_folder):
    python, script = _python()
    return [python, "-c", """
import runpy, signal, sys, time
def gate(seconds, sleep=time.sleep):
    if seconds < 1:
        return sleep(seconds)
    signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
    print("begun", flush=True)
    signal.sigwait([signal.SIGTERM])
    signal.pthread_sigmask(signal.SIG_UNBLOCK, [signal.SIGTERM])
    signal.raise_signal(signal.SIGTERM)
    print("finished", flush=True)
time.sleep = gate
runpy.run_path(sys.argv.pop(1), run_name="__main__")
""", script], {}


def _gated_node(folder):
    (folder / "gate.cjs").write_text("""
const timers = require('node:timers/promises');
timers.setTimeout = async (ms) => {
  if (ms < 1000) return;
  if (process.listenerCount('SIGTERM') === 0) console.log('unhandled'); // the gate's listener would hide this
  const signalled = require('node:events').once(process, 'SIGTERM');
  console.log('begun');
  await signalled;
  await timers.setImmediate();
  console.log('finished');
};
require('node:module').syncBuiltinESMExports();
""", encoding="ascii")
    node, script = _node()
    return [node, "--require", str(folder / "gate.cjs"), script], {}


def _gated_c(folder):
    """The signal interrupts the sleep, as it does a real one. The job is finished only if the worker resumes the sleep."""
    source = r"""
#include <signal.h>
#include <stdio.h>
#include <time.h>
int nanosleep(const struct timespec *wanted, struct timespec *left)
{
    static int interrupted;
    sigset_t term, before;
    if (wanted->tv_sec == 0)
        return 0;
    if (interrupted) {
        interrupted = 0;
        dprintf(1, "finished\n");
        return 0;
    }
    sigemptyset(&term);
    sigaddset(&term, SIGTERM);
    sigprocmask(SIG_BLOCK, &term, &before);
    dprintf(1, "begun\n");
    interrupted = sigsuspend(&before);
    sigprocmask(SIG_SETMASK, &before, NULL);
    return -1;
}
"""
    compiler = shlex.split(os.environ.get("CC", "cc"))
    subprocess.run([*compiler, "-shared", "-fPIC", "-o", folder / "gate.so", "-xc", "-"], input=source, text=True, check=True)
    return _c(), harness.preload(folder / "gate.so")


class _Case:
    """A fresh queue and work queue with a dead-letter queue, the reports exchange, and one worker process."""

    def __init__(self, command):
        self.connection = harness.connect()
        self.channel = self.connection.channel()
        self.channel.confirm_delivery()  # what is published is in its queue
        for queue in (QUEUE, WORK, REPORTS, DEAD):
            self.channel.queue_delete(queue)
        self.channel.queue_declare(DEAD, durable=True)
        for queue in QUEUE, WORK:
            self.channel.queue_declare(queue, durable=True, arguments={
                "x-dead-letter-exchange": "", "x-dead-letter-routing-key": DEAD})
        self.channel.exchange_declare(REPORTS, "fanout", durable=True)
        self.channel.queue_declare(REPORTS, durable=True)
        self.channel.queue_bind(REPORTS, REPORTS)
        self.command = command
        self.process = None
        self.batch_bytes, self.batches = [], []

    def consumers(self, queue):
        return self.channel.queue_declare(queue, passive=True).method.consumer_count

    def wait_for_consumer(self, queue):
        wait_until(lambda: self.consumers(queue) > 0, what=f"a consumer of {queue}")

    def run_job(self, queue, number):
        """Publishes a job, and waits for its report."""
        self.publish(b'{"ms": 0}', number, queue)
        equal([report["id"] for report in self.reports(1)], [f"t-{number:x}/-/t"], "reports")
        wait_until(lambda: harness.message_count(queue) == 0, what="the ack")

    def publish(self, body, number=None, queue=WORK):
        headers = {"job_type": "t"}
        if number is not None:
            headers["x-harbinger-id"] = f"t-{number:x}/-/t"
        self.channel.basic_publish("", queue, body, pika.BasicProperties(headers=headers, delivery_mode=2))

    def start(self, env=None, **options):
        """The worker gets no queue, because QUEUE is its default."""
        self.process = subprocess.Popen([*self.command, harness.AMQP], stdin=subprocess.DEVNULL,
                                        env={**os.environ, **packaged.variables(QUEUE), **(env or {})}, **options)

    def ready(self, queue):
        return harness.ready_count(self.channel, queue)

    def n_batches(self):
        """Returns how many batches of reports have arrived that reports() has not returned."""
        for method, properties, body in harness.get_all(self.channel, REPORTS):
            assert properties.delivery_mode != 2, "reports are transient"
            equal((method.exchange, method.routing_key), (REPORTS, ""), "published to")
            if body != b"[]":  # a status has no reports
                self.batches.append(body)
        return len(self.batches)

    def reports(self, count):
        """Waits for so many reports, in batches of any size, and returns them."""
        found = []

        def arrived():
            while self.n_batches():
                body = self.batches.pop(0)
                self.batch_bytes.append(len(body))
                found.extend(json.loads(body))
            return len(found) >= count
        wait_until(arrived, what=lambda: f"{count} reports: {found}")
        return found

    def __enter__(self):
        return self

    def __exit__(self, *_):
        if self.process and self.process.poll() is None:
            self.process.kill()
        if self.process:
            self.process.wait()
        self.connection.close()


def _reports_each_job_once_and_only_those_that_passed_the_sidecar(command):
    with _Case(command) as case:
        times = [30.5, 0, 12.5]
        for number, ms in enumerate(times):
            case.publish(json.dumps({"ms": ms}).encode(), number)
        case.publish(b'{"ms": 1}')
        case.publish(b'{"ms": 1}', 99)
        started = time.monotonic()
        case.start()
        reports = case.reports(4)
        took_ms = 1000 * (time.monotonic() - started)
        equal(len(reports), 4, "reports")
        durations = [report["duration_ms"] for report in reports]
        assert sum(durations) <= took_ms, f"one after the other, in {took_ms} ms: {durations}"
        for number, fields in enumerate(reports[:3]):
            equal(set(fields), {"id", "duration_ms", "outcome", "ended_ago_ms"}, "fields")
            assert 0 <= fields["ended_ago_ms"] <= took_ms, fields
            equal(fields["id"], f"t-{number:x}/-/t", "id")
            equal(fields["outcome"], "ok", "outcome")
            # Node's timers drop the fraction and count from a clock that is up to a millisecond old.
            assert times[number] - 2 <= fields["duration_ms"], fields
        wait_until(lambda: case.ready(WORK) == 0, what="an empty queue")
        case.process.send_signal(signal.SIGTERM)
        equal(case.process.wait(60), 0, "exit code")
        equal((case.ready(WORK), case.n_batches(), case.ready(DEAD)), (0, 0, 0), "left over")


def _dead_letters_what_fails_and_reports_an_error(command):
    with _Case(command) as case:
        case.publish(b"no job", 1)
        case.publish(b'{"ms": 1}', 2)
        case.start()
        outcomes = [report["outcome"] for report in case.reports(2)]
        equal(outcomes, ["error", "ok"], "outcomes")
        wait_until(lambda: case.ready(DEAD) == 1, what="the bad job among the dead letters")


def _stall_reports():
    """Suspends the worker's channel for reports until the worker closes it or disconnects, as a busy RabbitMQ may."""
    harness.evaluate("""
        [Channel] = [P || [{pid, P}, {consumer_count, 0}, {confirm, false}]
                          <- rabbit_channel:info_all([pid, consumer_count, confirm])],
        Wait = fun Again() ->
                   {messages, Inbox} = process_info(Channel, messages),
                   Ends = lists:keymember('EXIT', 1, Inbox) orelse length([M || {'$gen_cast', M} <- Inbox]) > 1,
                   Ends orelse begin timer:sleep(10), Again() end
               end,
        Caller = self(),
        spawn(fun() -> erlang:suspend_process(Channel), Caller ! suspended, Wait() end),
        receive suspended -> ok end.""")


def _n_connections():
    return int(harness.evaluate("length(rabbit_networking:connections())."))


def _holds_one_job_on_two_connections_and_finishes_it_at_sigterm(gated):
    with tempfile.TemporaryDirectory(prefix="harbinger-gate.") as folder:
        command, env = gated(pathlib.Path(folder))
        log = pathlib.Path(folder, "log")
        with _Case(command) as case, log.open("wb") as output:
            case.start(stdout=output, env=env)
            case.run_job(WORK, 9)  # the packages connect for their first report
            for number in range(3):
                case.publish(b'{"ms": 1500}', number)
            wait_until(log.read_bytes, what="a job that has begun")
            wait_until(lambda: _n_connections() == 3, 60, "the worker's two connections and ours")
            equal(case.ready(WORK), 2, "jobs that a prefetch of 1 leaves in the queue")
            _stall_reports()
            case.process.send_signal(signal.SIGTERM)
            equal(case.process.wait(60), 0, "exit code")
            equal(log.read_text(encoding="ascii").split(), ["begun", "finished"], "one whole job, and none after SIGTERM")
            wait_until(lambda: (case.n_batches(), case.ready(WORK)) == (1, 2),
                       what=lambda: f"one job done and two in the queue: {case.n_batches()}, {case.ready(WORK)}")
            equal([report["id"] for report in case.reports(1)], ["t-0/-/t"], "the finished job")
            equal(case.ready(DEAD), 0, "dead letters")


def _fails_when_its_queue_is_gone(command):
    """As when the node that has it goes down. Who waits on, or ends as if all were done, is not started again."""
    with _Case(command) as case:
        case.start()
        case.wait_for_consumer(QUEUE)
        case.channel.queue_delete(QUEUE)
        assert case.process.wait(60) > 0, "the worker's exit code"


def _sends_batches_that_the_daemon_accepts(command, may_drop=False):
    """The ids are as long as the daemon's can be, so one batch for all reports would be too large."""
    with _Case(command) as case:
        ids = [f"t-{number:x}/" + "%20" * 256 for number in range(330)]
        for job_id in ["bad\"id\\", 7, *ids]:
            case.channel.basic_publish("", WORK, b'{"ms": 0}', pika.BasicProperties(headers={"x-harbinger-id": job_id}))
        case.start()
        wait_until(lambda: harness.message_count(WORK) == 0, what="all acks")
        case.process.send_signal(signal.SIGTERM)
        equal(case.process.wait(60), 0, "exit code")
        reports = case.reports(1 if may_drop else len(ids))
        assert max(case.batch_bytes) <= 256 << 10, case.batch_bytes
        assert len(case.batch_bytes) < len(reports), "no batch has several reports"
        assert ids[0] in {report["id"] for report in reports} <= {*ids, "bad\"id\\"}, reports


def python_worker_sends_batches():
    _sends_batches_that_the_daemon_accepts(_python())


def node_worker_sends_batches():
    _sends_batches_that_the_daemon_accepts(_node())


def c_worker_sends_batches():
    _sends_batches_that_the_daemon_accepts(_c(), may_drop=True)  # its buffer holds fewer


def workers_go_on_and_stop_during_an_alarm():
    """All three at once, because each waits for its last reports. Each has its own queue."""
    commands = {"jobs.python": _python(), "jobs.node": _node(), "jobs.c": _c()}
    with _Case(None) as case, contextlib.ExitStack() as stack:
        for queue in commands:
            case.channel.queue_declare(queue, durable=True)
            stack.callback(harness.delete_queues, queue)
            for number in range(40):
                case.publish(b'{"ms": 10}', number, queue)
        harness.evaluate("rabbit_alarm:set_alarm({{resource_limit, memory, node()}, []}).")
        stack.callback(harness.evaluate, "rabbit_alarm:clear_alarm({resource_limit, memory, node()}).")
        workers = []
        for queue, command in commands.items():
            workers.append(stack.enter_context(subprocess.Popen([*command, harness.AMQP, queue], stdin=subprocess.DEVNULL,
                                                                env={**os.environ, **packaged.variables(queue)})))
            stack.callback(workers[-1].kill)
        wait_until(lambda: not any(map(harness.message_count, commands)), what="all acks")
        for worker in workers:
            worker.terminate()
        equal([worker.wait(60) for worker in workers], [0, 0, 0], "exit codes")


def workers_fail_when_the_first_login_is_refused():
    for command in _python(), _node():
        done = subprocess.run([*command, harness.AMQP.replace(":guest@", ":wrong@")], stderr=subprocess.PIPE, text=True,
                              timeout=60, check=False)
        assert done.returncode > 0 and "ACCESS_REFUSED" in done.stderr, done.stderr


def python_worker_reports_each_job_once():
    _reports_each_job_once_and_only_those_that_passed_the_sidecar(_python())


def node_worker_reports_each_job_once():
    _reports_each_job_once_and_only_those_that_passed_the_sidecar(_node())


def c_worker_reports_each_job_once():
    _reports_each_job_once_and_only_those_that_passed_the_sidecar(_c())


def python_worker_dead_letters_what_fails():
    _dead_letters_what_fails_and_reports_an_error(_python())


def node_worker_dead_letters_what_fails():
    _dead_letters_what_fails_and_reports_an_error(_node())


def c_worker_dead_letters_what_fails():
    _dead_letters_what_fails_and_reports_an_error(_c())


def python_worker_finishes_its_job_at_sigterm():
    _holds_one_job_on_two_connections_and_finishes_it_at_sigterm(_gated_python)


def node_worker_finishes_its_job_at_sigterm():
    _holds_one_job_on_two_connections_and_finishes_it_at_sigterm(_gated_node)


def c_worker_finishes_its_job_at_sigterm():
    _holds_one_job_on_two_connections_and_finishes_it_at_sigterm(_gated_c)


def workers_fail_when_their_queue_is_gone():
    for command in _python(), _node(), _c():
        _fails_when_its_queue_is_gone(command)


def python_and_node_workers_declare_their_queue():
    for command in _python(), _node():
        with _Case(command) as case:
            case.channel.queue_delete(QUEUE)
            case.start()
            case.run_job(WORK, 1)
            equal(case.consumers(QUEUE), 1, "consumers of the new queue")


def c_worker_goes_on_without_its_work_queue():
    with _Case(_c()) as case:
        case.channel.queue_delete(WORK)
        case.start(stderr=subprocess.PIPE, text=True)
        assert "NOT_FOUND" in case.process.stderr.readline()
        for number in 0, 2:
            case.run_job(QUEUE, number)
            case.channel.queue_declare(WORK, durable=True)
            case.run_job(WORK, number + 1)
            case.channel.queue_delete(WORK)  # RabbitMQ cancels the consumer
        case.process.terminate()
        equal(case.process.wait(60), 0, "exit code")


def c_worker_prefetches_short_jobs_from_both_queues():
    with _Case(_c()) as case:
        case.start()
        for number in range(300):
            case.publish(b'{"ms": 0}', number, WORK)
        case.reports(300)
        wait_until(lambda: case.consumers(QUEUE) == case.consumers(WORK) == 2, what="an extra consumer of each queue")
        case.channel.queue_delete(WORK)
        case.channel.queue_declare(WORK, durable=True)
        case.run_job(WORK, 300)
        wait_until(lambda: case.consumers(WORK) == 2, what="both consumers of the new work queue")


def c_worker_does_not_wait_for_a_silent_work_queue():
    """A suspended queue stands in for one whose node is down."""
    process = f'amqqueue:get_pid(element(2, rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"{WORK}">>))))'
    with _Case(_c()) as case:
        harness.evaluate(f"sys:suspend({process}).")
        try:
            case.start()
            case.run_job(QUEUE, 1)
        finally:
            harness.evaluate(f"sys:resume({process}).")
        case.run_job(WORK, 2)


def c_worker_rejects_dead_jobs_and_runs_the_living_ones():
    back = f"harbinger.back.{QUEUE}"
    with _Case(_c()) as case:
        case.channel.exchange_declare(back, "fanout", durable=True, auto_delete=True)
        case.channel.queue_bind(QUEUE, back)
        dead = [[{"queue": WORK, "reason": reason}] for reason in ("expired", "rejected")]
        living = [[{"queue": WORK, "reason": "maxlen"}], [{"queue": WORK, "reason": "delivery_limit"}],
                  [{"queue": QUEUE, "reason": "rejected"}], [{"queue": back, "reason": "expired"}], [], [7], None]
        for number, deaths in enumerate(dead + living):
            headers = {"x-harbinger-id": str(number), "x-death": deaths}
            case.channel.basic_publish(back, QUEUE, b'{"ms": 0}', pika.BasicProperties(headers=headers))
        case.start()
        equal([int(report["id"]) for report in case.reports(len(living))], list(range(2, 9)), "the jobs that have run")
        wait_until(lambda: case.ready(DEAD) == len(dead), what="the dead letters")


def c_worker_names_what_is_not_there():
    for arguments, words in (([harness.AMQP, "t.none"], "queue 't.none'"),
                             ([harness.AMQP.replace(":guest@", ":wrong@")], "no login as guest to '/'"),
                             (["amqp://guest:guest@127.0.0.1:1/%2f"], "127.0.0.1 port 1: ")):
        done = subprocess.run([*_c(), *arguments], stderr=subprocess.PIPE, text=True, timeout=60, check=False)
        assert done.returncode > 0 and words in done.stderr, done.stderr


harness.main(globals())
