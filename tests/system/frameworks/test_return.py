"""Workers fall back to RabbitMQ while the daemon is down, and return to the proxy when it is up, with the set-ups in
deploy/examples: the module harbinger_celery for Celery, and HAProxy for the other frameworks.

The daemon keeps no snapshot, so what it knows after a start it has learned from the workers that returned.
"""
import dataclasses
import functools
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time

import frameworks
import harness
from frameworks import BY_NAME
from harness import equal
from ordering import MILLISECONDS, check_order, warm_up
from workers import free_address

EXAMPLES = harness.ROOT / "deploy/examples"
SUPERVISOR = ["/bin/sh", "-c", 'while :; do "$@"; sleep 1; done', "supervisor"]


def _changed(name, before=(), after=(), **env):
    """The framework, with words around its worker's command and more variables."""
    def prepare():
        programs = BY_NAME[name].prepare()
        return frameworks.Programs([*before, *programs.worker, *after], programs.producer, {**programs.env, **env})
    return dataclasses.replace(BY_NAME[name], prepare=prepare)


def _with_module(name, *options, **env):
    return _changed(name, after=["-I", "harbinger_celery", *options],
                    PYTHONPATH=str(harness.ROOT / "deploy/clients/python"), **env)


class TwoAddresses(frameworks.Deployment):
    def __init__(self, framework):
        super().__init__(framework, proxied=True)

    def _worker_uri(self, stack, address):
        return f"{super()._worker_uri(stack, address)};{harness.AMQP}"


class TwoAddressesOnQuorumQueue(TwoAddresses):
    queue_arguments = {"x-queue-type": "quorum"}


class BehindHaproxy(frameworks.Deployment):
    def __init__(self, framework):
        # The order is checked after backlogs. On a starved machine, they can make an event loop look like a pool.
        super().__init__(framework, proxied=True, settings={"proxy.max_window": 1} if framework.name == "nestjs" else {})
        self._http = free_address()

    def _daemon(self, address):
        return harness.Daemon({"backend": "proxy", "proxy.listen": address, "rpc.listen": "", "http.listen": self._http,
                               **self.settings}, queue=self.framework.queue)

    def _worker_uri(self, stack, address):
        front, text = free_address(), (EXAMPLES / "haproxy/haproxy.cfg").read_text(encoding="ascii")
        for usual, private in {"127.0.0.1:5672": f"127.0.0.1:{harness.amqp_port()}", "127.0.0.1:5673": address,
                               "127.0.0.1:5674": front, "port 9690": f"port {self._http.split(':')[1]}"}.items():
            equal(text.count(usual), 1, f"mentions of {usual}")
            text = text.replace(usual, private)
        config = stack.enter_context(tempfile.NamedTemporaryFile("w", suffix=".cfg"))
        config.write(text)
        config.flush()
        program = shutil.which("haproxy") or "/usr/sbin/haproxy"
        haproxy = stack.enter_context(subprocess.Popen([program, "-db", "-f", config.name], stdout=sys.stderr))
        stack.callback(haproxy.kill)

        def listens():
            assert haproxy.poll() is None, "HAProxy has ended"
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", int(front.split(":")[1]))) == 0
        harness.wait_until(listens, what="HAProxy")
        return super()._worker_uri(stack, front)


# --- steps --------------------------------------------------------------------------------------

def _hold(deployment):
    return deployment.daemon.status()["hold"]


def _run_jobs(deployment, count=8):
    numbers = set(deployment.send(["long"] * count, MILLISECONDS))
    deployment.wait(lambda: numbers.isdisjoint(deployment.lost()), "the end of the new jobs")


def _wait_holding(deployment):
    """Keeps the worker busy meanwhile, so that it has jobs when it moves."""
    def holds():
        if len(deployment.lost()) < 8 * deployment.framework.concurrency:
            deployment.send(["long"] * 8 * deployment.framework.concurrency, MILLISECONDS)
        return _hold(deployment)["state"] == "holding"
    deployment.wait(holds, "the state holding")
    deployment.wait_done()


def _start_and_check_order(deployment, what):
    deployment.daemon.start()
    began = time.monotonic()
    _wait_holding(deployment)
    print(f"# {deployment.framework.name}: holding again {time.monotonic() - began:.1f} s after {what}", flush=True)
    milliseconds = warm_up(deployment)
    if deployment.framework.name != "laravel-loop":  # a worker that sleeps can get a window as large as the check's backlog
        check_order(deployment, milliseconds)


def _begin_backlog(deployment):
    first = deployment.send(["long"] * 20 * deployment.framework.concurrency, MILLISECONDS)[0]
    deployment.wait(lambda: first in deployment.begun, "the start of the backlog")


def _outage(deployment, number=signal.SIGTERM):
    _begin_backlog(deployment)
    deployment.daemon.signal(number)
    deployment.daemon.process.wait(frameworks.LIMIT_S)
    _run_jobs(deployment)  # only RabbitMQ can deliver these
    _start_and_check_order(deployment, f"an outage by {number.name}")


def _outage_by_crash(deployment):
    _outage(deployment, signal.SIGKILL)


def _restart(deployment):
    _begin_backlog(deployment)
    equal(deployment.daemon.stop(), 0, "the exit code")
    _start_and_check_order(deployment, "a restart")


def _crash(deployment):
    _begin_backlog(deployment)
    deployment.daemon.kill()
    _start_and_check_order(deployment, "a crash")


def _survives(kind, framework, *faults):
    def test():
        with kind(framework) as deployment:
            _wait_holding(deployment)
            may_repeat = kind is BehindHaproxy
            for fault in faults:
                fault(deployment)
                may_repeat |= fault in (_crash, _outage_by_crash)
                if not may_repeat:
                    equal(deployment.duplicated(), [], f"jobs that ran twice after {fault.__name__}")
            deployment.finish()
            equal(deployment.lost(), [], "lost jobs")
            print(f"# {framework.name}: {len(deployment.duplicated())} of {len(deployment.kinds)} jobs ran twice", flush=True)
    return test


def _fall_back(deployment):
    _wait_holding(deployment)
    deployment.daemon.stop()
    _run_jobs(deployment)


def _assert_stays_on_rabbitmq(deployment):
    foreign = f'harbinger_intake_foreign_consumers{{vhost="/",queue="{deployment.framework.queue}"}}'
    deployment.wait(lambda: deployment.daemon.metrics()[foreign] == 1, "a foreign consumer")
    _run_jobs(deployment)
    equal((_hold(deployment)["state"], deployment.received()), ("passing", 0), "the state, and the jobs that the daemon took")


# --- tests --------------------------------------------------------------------------------------

def _stays_away_without_the_module(name):
    """The control, which shows why the module is needed."""
    with TwoAddresses(BY_NAME[name]) as deployment:
        _fall_back(deployment)
        deployment.daemon.start()
        time.sleep(4)  # twice the time after which the module would have moved the worker
        _assert_stays_on_rabbitmq(deployment)


def _long_task_postpones_the_move(name):
    with TwoAddresses(_with_module(name, HARBINGER_RETURN_TIMEOUT="1")) as deployment:
        _fall_back(deployment)
        endless = deployment.send(["long"], {"long": 3_600_000})[0]
        deployment.wait(lambda: endless in deployment.begun, "the start of the long task")
        deployment.daemon.start()
        deployment.wait(lambda: "Staying on" in deployment.output(), "the worker's decision to stay")
        _assert_stays_on_rabbitmq(deployment)


def _tests(long):
    every_fault = (_outage, _restart, _crash, _outage_by_crash)
    celeries = {"celery-5.2-events": (_restart, _crash), "celery-5.6-late-acks": (_outage,)}
    others = {"go": (_outage,)}
    if long:
        celeries = {name: every_fault for name in BY_NAME if name.startswith("celery-5")}
        others = {name: every_fault for name in ("aio-pika", "nestjs", "java", "symfony", "laravel-loop", "go", "pika")}
    for name, faults in celeries.items():
        yield f"returns_with_{name}", _survives(TwoAddresses, _with_module(name), *faults)
    for name, faults in others.items():
        framework = BY_NAME[name] if name in ("aio-pika", "nestjs") else _changed(name, before=SUPERVISOR)
        yield f"returns_behind_haproxy_with_{name}", _survives(BehindHaproxy, framework, *faults)
    for name in celeries if long else ["celery-5.2-events"]:
        yield f"stays_away_without_the_module_with_{name}", functools.partial(_stays_away_without_the_module, name)
    for name in celeries if long else []:
        yield f"a_long_task_postpones_the_move_with_{name}", functools.partial(_long_task_postpones_the_move, name)
    if long:
        on_quorum = _with_module("celery-5.6-late-acks", JOBS_QUORUM="1")
        yield "returns_on_a_quorum_queue", _survives(TwoAddressesOnQuorumQueue, on_quorum, *every_fault)


# harness.main() runs only functions of this module, which a functools.partial is not.
harness.main({name: lambda test=test: test() for name, test in _tests(harness.LONG)})
