"""Both backends order a queue only while they know its policies."""
import concurrent.futures
import contextlib
import http.server
import json
import pathlib
import signal
import socket
import subprocess
import sys
import tempfile
import threading

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "sidecar"))
from rig import INTAKE, WORK, Application, Worker, equal, erlang, harness, side_by_side, wait_until  # noqa: E402
from proxy import Proxy  # noqa: E402
from relay import own_host, relay  # noqa: E402
import workers as fleet  # noqa: E402

BACKENDS = "sidecar", "proxy"
UNTOLD = {"intake.ignore_rules": None}
TOLD = {"intake.ignore_rules": "[policies]"}


class Site(Application):
    """An intake whose dead letters go to the queue `dead` by a policy."""

    def __init__(self, backend, **policy):
        super().__init__()
        self.is_proxy, self.address = backend == "proxy", fleet.free_address()
        self.v.declare("dead")
        self.v.policy(INTAKE, {"dead-letter-exchange": "", "dead-letter-routing-key": "dead", **policy})
        self.declare_intake()

    def start(self, settings, **options):
        """Returns a worker that takes one job at a time from each of its queues."""
        own = {"backend": "proxy", "proxy.listen": self.address, "rpc.listen": ""} if self.is_proxy else {}
        self.start_daemon({**own, **settings}, **options)
        if not self.is_proxy:
            return self.subscribe()
        worker = self.enter_context(Worker(f"amqp://guest:guest@{self.address}/{self.v.name}", 1))
        worker.consume(INTAKE)
        return worker

    def await_ordering(self):
        if self.is_proxy:
            self.daemon.wait_serving()
        else:
            self.await_obstacle("")
            equal(self.await_decision(), "")

    def obstacle(self):
        return self.daemon.status()["hold" if self.is_proxy else "work"]["obstacle"]

    def await_left_alone(self):
        wanted = "rule" if self.is_proxy else "unseen_policies"
        wait_until(lambda: self.obstacle() == wanted and not self.consumers().daemons_prefetches, 120, self.daemon.log)

    def problems(self):
        return json.dumps(self.daemon.status()["problems"])

    def expect_no_warning(self):
        equal(([line for line in self.daemon.log().splitlines() if "level=warn" in line or "problem.found" in line],
               self.problems()), ([], "[]"), "warnings and problems")

    def expect_expiry(self, worker):
        """Jobs that outlive the policy's TTL behind a busy worker become dead letters, and none runs."""
        self.enqueue(["first"])
        first = worker.take()
        self.enqueue(["late"] * 5)
        self.let_pass(2.5)
        worker.finish(first)
        while self.v.depth("dead") < 5:
            worker.until(lambda: worker.poll() or self.v.depth("dead") == 5, self.daemon.log)
            equal(worker.bodies(), [], "expired jobs that reach the worker")


def _on_both(scenario, *arguments):
    side_by_side([(scenario, backend, *arguments) for backend in BACKENDS])


def _unseen(backend):
    with Site(backend, **{"message-ttl": 2000}) as site:
        worker = site.start(UNTOLD)
        site.await_left_alone()
        site.expect_expiry(worker)
        checked = site.v.cli("check", settings={**UNTOLD, "backend": backend}, code=1)
        warnings = "".join(line for line in site.daemon.log().splitlines() if "level=warn" in line)
        for said in site.problems(), warnings, checked:
            assert "management.uri" in said and "add policies to intake.ignore_rules" in said, said
        equal(site.daemon.http("/readyz")[0], 200)


def a_queue_with_unseen_policies_is_left_alone_and_the_fix_is_named():
    _on_both(_unseen)


def the_proxys_wait_for_its_subscription_is_no_problem():
    with Proxy(harness.amqp_port()) as between, Site("proxy") as site:
        with site.running_daemon():  # it declares the queue for reports, which the proxy would otherwise wait for
            site.await_count()
        site.start_daemon({"backend": "proxy", "proxy.listen": site.address, "rpc.listen": "",
                           "amqp.uri": site.v.uri(port=between.port)})
        worker = site.enter_context(Worker(f"amqp://guest:guest@{site.address}/{site.v.name}", 1))
        between("delay all down 200")  # so that RabbitMQ's answer has not come before it is held
        with concurrent.futures.ThreadPoolExecutor() as pool:
            subscribed = pool.submit(worker.consume, INTAKE)
            site.daemon.wait_log("event=intake.wakes")
            between("hold all down")
            site.let_pass(1.5)  # the daemon logs its problems once a second
            between("delay all down 0")
            between("resume all down")
            subscribed.result()
        site.await_ordering()
        assert 'what="the intake queue is' not in site.daemon.log(), site.daemon.log()


def _seen(backend, settings):
    with Site(backend, **{"message-ttl": 2000}) as site:
        worker = site.start(settings, is_managed=True)
        site.await_ordering()
        site.await_policy("message-ttl")
        site.expect_no_warning()
        site.expect_expiry(worker)


def a_healthy_start_has_no_warning_and_a_policy_counts_whatever_the_operator_says():
    side_by_side([(_seen, backend, settings) for backend in BACKENDS for settings in (UNTOLD, TOLD)])


def _set_tags(user, tags):
    harness.evaluate(f'rabbit_auth_backend_internal:set_tags({erlang(user)}, [{tags}], <<"test">>).')


def _refused(backend, settings):
    with Site(backend) as site:
        user = site.v.user(".*", ".*", ".*", tags="monitoring")
        worker = site.start(settings, user=user, is_managed=True)
        site.await_ordering()
        site.await_policy("dead-letter-exchange")
        site.enqueue(["a", "b", "c"])
        wait_until(lambda: site.v.depth(INTAKE) == 0, what="jobs that Harbinger has taken")
        _set_tags(user, "")
        wait_until(lambda: "the management API refuses the user" in site.problems(), what=site.problems)
        equal(site.obstacle(), "", "the obstacle within the first minute")
        wait_until(lambda: site.obstacle() != "", 120, site.daemon.log)
        worker.reject(1)
        for _ in range(2):
            while (job := worker.take()).method.exchange.startswith("harbinger.back."):  # as the packages do
                worker.channel.basic_reject(job.tag, requeue=False)
            worker.finish(job)
        equal(sorted(job.body for job in worker.done), [b"b", b"c"], "the jobs that had waited")
        site.await_left_alone()
        for job in list(worker.poll()):
            worker.channel.basic_reject(worker.take().tag, requeue=not job.method.exchange.startswith("harbinger.back."))
        equal([letter.body for letter in site.dead_letters(1, worker)], ["a"])
        site.enqueue(["d"])
        equal(worker.take().queue, INTAKE)
        equal(site.is_proxy or site.v.depth(WORK) == 0, True, "an empty work queue")
        _set_tags(user, "monitoring")
        site.daemon.signal(signal.SIGHUP)
        wait_until(lambda: site.obstacle() == "" and "management" not in site.problems(), what=site.problems)
        worker.close()


def an_api_that_refuses_the_daemon_is_reported_and_after_a_minute_the_queue_is_left_alone():
    side_by_side([(_refused, backend, settings) for backend in BACKENDS for settings in (UNTOLD, TOLD)])


# ---- the guess

@contextlib.contextmanager
def _own_api(host):
    with relay(host, 15672, harness.management_port()):
        yield


@contextlib.contextmanager
def _foreign_api(host):
    """Another RabbitMQ, on which every queue has a TTL."""
    class Api(http.server.BaseHTTPRequestHandler):
        def do_GET(self):
            body = json.dumps({"cluster_name": "other", "arguments": {}, "effective_policy_definition": {"message-ttl": 1}})
            self.send_response(200)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body.encode())

        def log_message(self, *_):
            pass
    with http.server.ThreadingHTTPServer((host, 15672), Api) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,)).start()
        try:
            yield
        finally:
            server.shutdown()


def _silent_api(host):
    return socket.create_server((host, 15672))


@contextlib.contextmanager
def _closed_api(host):
    with socket.socket() as reserved:
        reserved.bind((host, 15672))
        yield


@contextlib.contextmanager
def _at_usual_ports(backend, *apis):
    """Yields a site, and the setting for a cluster with a node for each of these APIs."""
    with contextlib.ExitStack() as stack:
        hosts = [own_host() for _ in apis]
        for host, api in zip(hosts, apis):
            stack.enter_context(relay(host, 5672, harness.amqp_port()))
            stack.enter_context(api(host))
        site = stack.enter_context(Site(backend))
        yield site, {"amqp.uri": "[" + ",".join(f"amqp://guest:guest@{host}/{site.v.name}" for host in hosts) + "]"}


def _found(backend):
    with _at_usual_ports(backend, _own_api) as (site, uri):
        site.start({**UNTOLD, **uri})
        site.await_ordering()
        site.await_policy("dead-letter-exchange")
        site.expect_no_warning()
        equal(site.v.findings(INTAKE, settings={**UNTOLD, **uri, "backend": backend}), "")
        said = site.v.findings(INTAKE, settings={**UNTOLD, **uri, "backend": backend, "management.uri": ""})
        assert "cannot see its policies" in said, said


def the_api_is_found_at_its_usual_port_unless_that_is_turned_off():
    _on_both(_found)


def the_guess_moves_on_to_a_node_that_answers():
    with _at_usual_ports("sidecar", _closed_api, _own_api) as (site, uri):
        site.start({**UNTOLD, **uri})
        site.await_ordering()
        site.await_policy("dead-letter-exchange")
        site.expect_no_warning()


def _foreign(backend):
    with _at_usual_ports(backend, _foreign_api) as (site, uri):
        site.start({**UNTOLD, **uri})
        site.await_left_alone()
        assert "belongs to another RabbitMQ" in site.problems(), site.problems()


def the_api_of_another_rabbitmq_is_not_believed():
    _on_both(_foreign)


def _failed_guess(backend, api):
    with _at_usual_ports(backend, api) as (site, uri):
        site.start({**TOLD, **uri})
        site.await_ordering()
        site.let_pass(3)
        site.expect_no_warning()
        assert "event=check.policy" not in site.daemon.log(), site.daemon.log()
        equal(site.v.findings(INTAKE, settings={**uri, "backend": backend}), "")


def a_failed_guess_causes_no_warning_if_no_policy_applies():
    side_by_side([(_failed_guess, backend, api) for backend in BACKENDS for api in (_foreign_api, _silent_api, _closed_api)])


def _init(backend, uri, *words):
    """Returns what the command prints, the file, and what `harbinger check` finds with that."""
    def run(*command):
        return subprocess.run([harness.BUILD / "src/cli/harbinger", *command], cwd=folder, text=True, capture_output=True,
                              check=False)
    with tempfile.TemporaryDirectory() as folder:
        done = run("init", f"--backend={backend}", f"--uri={uri['amqp.uri']}", f"--queue={INTAKE}", *words)
        equal(done.returncode, 0, done.stderr)
        findings = json.loads(run("check", "--json", "-c", "harbinger.yaml").stdout)["findings"]
        return done.stdout, (pathlib.Path(folder) / "harbinger.yaml").read_text(), json.dumps(findings)


def _init_looks_for_the_api(backend):
    with _at_usual_ports(backend, _own_api) as (_, uri):
        said, text, findings = _init(backend, uri)
        equal(("management API shows the policies" in said, "ignore_rules" in text, findings), (True, False, "[]"), said)
    for api in _foreign_api, _closed_api:
        with _at_usual_ports(backend, api) as (_, uri):
            said, text, findings = _init(backend, uri)
            assert "leaves every queue alone" in said and "--no-policies" in said, said
            assert "#   ignore_rules: [policies]" in text and "cannot see its policies" in findings, (text, findings)
            said, text, findings = _init(backend, uri, "--no-policies")
            equal(("alone" in said, "\n  ignore_rules: [policies]" in text, findings), (False, True, "[]"), said)


def init_finds_the_api_or_names_the_fix():
    """Before RabbitMQ 3.13, a node answers status 500 to one of its first two listings if they overlap."""
    for backend in BACKENDS:
        _init_looks_for_the_api(backend)


harness.main(globals())
