"""Fair share and limits for kinds hold behind any backlog, lose no job, and say when they do not apply."""
import contextlib
import re
import subprocess
import tempfile

import deep
from deep import CLASSIC, QUORUM, WINDOW, cli, equal, flood, harness, numbers, proxied, wait_until

FAIR = {"fair.tenant": "[header:tenant]"}
DEPTH = 400


def _start(stage, settings):
    lanes = harness.crowd_queues(stage.intake)
    stage.declare()
    stage.callback(harness.delete_queues, *lanes)
    deep.start(stage, settings)
    if "fair.tenant" in settings or "max_running.long" in settings:
        wait_until(lambda: deep.exists(lanes[-1]), what="the lanes for crowds")


def _fairness(stage):
    return stage.daemon.status()["fairness"]


def _submit(stage, bodies, **properties):
    """Returns when the scheduler has the jobs."""
    before = stage.daemon.status()["broker"]["submitted"]
    stage.publish(bodies, **properties)
    wait_until(lambda: stage.daemon.status()["broker"]["submitted"] >= before + len(bodies), what=stage.daemon.status)


@proxied()
def a_quiet_tenant_and_a_second_flood_get_their_turns_behind_a_spilled_flood(stage):
    _start(stage, FAIR)
    worker, job = stage.busy_worker()
    for count, tenant in enumerate("ab", 1):
        flood(stage, [tenant] * DEPTH, type="short", headers={"tenant": tenant})
        deep.wait_spilled(stage, count * DEPTH - 3 * WINDOW)
    stage.publish(["quiet"], type="long", headers={"tenant": "quiet"})
    wait_until(lambda: "quiet" in [tenant["name"] for tenant in _fairness(stage)["top_tenants"]], what=lambda: _fairness(stage))
    equal([_fairness(stage)["top_tenants"][0][member] for member in ("name", "waiting", "running")], ["quiet", 1, 0])
    job.ack()
    order = worker.work(2 * DEPTH + 1)
    equal(sorted(order[:3]), ["a", "b", "quiet"], "the first turns")
    assert order[:DEPTH].count("b") > 0.4 * DEPTH, f"the second flood had {order[:DEPTH].count('b')} of {DEPTH} turns"
    equal((order.count("a"), order.count("b")), (DEPTH, DEPTH))
    deep.expect_empty(stage)
    equal(_fairness(stage)["tenants"], 0)


@proxied()
def other_jobs_pass_a_deep_backlog_of_a_limited_kind(stage):
    _start(stage, {"max_running.long": 2})
    workers = [stage.worker() for _ in range(3)]
    wait_until(lambda: stage.daemon.status()["hold"]["state"] == "holding", what="holding")
    flood(stage, range(DEPTH), type="long")
    deep.wait_spilled(stage, DEPTH - 2 * WINDOW)
    wait_until(lambda: sum(bool(worker.poll()) for worker in workers) == 2, what="two running jobs")
    free = next(worker for worker in workers if not worker.poll())
    flood(stage, ["mail"] * DEPTH, type="short")
    equal(set(free.work(DEPTH)), {"mail"})
    equal([(row["kind"], row["limit"], row["running"]) for row in _fairness(stage)["limits"]], [("long", 2, 2)])
    done = [_next_job(workers).ack() for _ in range(DEPTH)]
    equal(sorted(done, key=int), numbers(DEPTH))


def _drain(worker):
    while worker.poll():
        yield worker.take()


def _next_job(workers):
    return wait_until(lambda: next((worker for worker in workers if worker.poll()), None), what="a delivery").take()


@proxied(CLASSIC)
def a_pause_moves_spilled_jobs_out_of_the_way_and_a_crash_loses_none(stage):
    _start(stage, {})
    worker, job = deep.backlog(stage, DEPTH)
    assert "'long' is paused on 1 replica" in cli(stage, "pause", "long")
    job.ack()
    wait_until(lambda: not any(map(stage.ready, deep.lanes(stage))), what=lambda: f"empty lanes by size: {deep.spill(stage)}")
    stage.publish(["other"], type="unheard-of")
    equal(worker.work(1), ["other"])
    equal(_fairness(stage)["paused_kinds"], 1)
    wait_until(lambda: not any(map(stage.unsettled, [stage.intake, *deep.lanes(stage)])), what="the acks at RabbitMQ")
    stage.daemon.process.kill()
    stage.daemon.process.wait()
    stage.daemon.start()
    worker, seen = stage.worker(), set()
    wait_until(lambda: stage.daemon.status()["hold"]["state"] == "holding", what="holding")
    cli(stage, "resume", "long")
    while len(seen) < DEPTH:
        seen.add(worker.take().ack())
    equal(sorted(seen, key=int), numbers(DEPTH))


@proxied(QUORUM)
def a_pause_outlasts_the_consumer_timeout_and_uses_up_no_delivery(stage):
    stage.enter_context(harness.delivery_timeout(3))
    stage.declare({"x-delivery-limit": 3})
    stage.start({"intake.delivery_timeout": "3s", "max_running.export": 0})
    worker, job = stage.busy_worker()
    job.ack()
    _submit(stage, numbers(20), type="export")

    def has_renewed_often():
        equal(worker.poll(), [], "jobs during the pause")
        intake = stage.daemon.status()["intake"]
        return intake["received"] > 20 * 6
    wait_until(has_renewed_often, 120, stage.daemon.status)
    cli(stage, "resume", "export")
    equal(sorted(worker.work(20), key=int), numbers(20))
    equal(stage.ready(stage.dead), 0, "dead letters")
    stage.expect_empty()


@proxied(CLASSIC)
def the_operator_is_told_while_a_worker_bypasses_the_limits(stage):
    stage.declare()
    stage.start({"max_running.export": 1})
    worker, job = stage.busy_worker()
    equal(_fairness(stage)["suspended"], False)
    with contextlib.closing(stage.worker(uri=harness.AMQP)):
        stage.daemon.wait_log("event=fairness.suspended")
        equal(stage.daemon.metrics()["harbinger_fairness_suspended"], 1)
        assert "passes its workers to RabbitMQ" in cli(stage, "pause", "export", code=1)
    wait_until(lambda: stage.daemon.status()["hold"]["state"] == "holding" and not _fairness(stage)["suspended"])
    stage.publish(["export"], type="export")
    wait_until(lambda: _fairness(stage)["paused_jobs"] == 1, what="the paused job")
    _submit(stage, ["mail"], type="mail")
    job.ack()
    equal(worker.work(1), ["mail"])
    cli(stage, "resume", "export")
    equal(worker.work(1), ["export"])
    equal(_fairness(stage)["limits"][0]["limit"], 1)


@proxied(CLASSIC)
def top_shows_tenants_and_limits_as_text(stage):
    stage.declare()
    stage.start({**FAIR, "max_running.export": 0})
    stage.busy_worker()
    _submit(stage, [1, 2], type="export", headers={"tenant": "ac\u009bme"})
    address = re.findall(r"event=http.up address=(\S+)", stage.daemon.log())[-1]
    shown = subprocess.run([str(harness.BUILD / "src/cli/harbinger"), "status", "--http", address],
                           text=True, check=True, stdout=subprocess.PIPE).stdout
    rows = [" ".join(line.split()) for line in shown.splitlines() if line.startswith(("paused", "tenant"))]
    equal(rows[0], "paused export 0 of 0 running, 2 held")
    assert "0 running, 2 held" in rows[1] and "\u009b" not in shown, rows


@proxied()
def the_first_worker_gets_no_job_of_a_paused_kind(stage):
    stage.declare()
    stage.publish(numbers(20), type="export")
    stage.publish(["mail"], type="mail")
    stage.start({"max_running.export": 0})
    equal(stage.worker(prefetch=5).work(1), ["mail"])


@proxied(CLASSIC)
def a_pause_reaches_all_replicas_which_go_on_with_other_jobs(stage):
    stage.declare()
    daemons, workers = [], []
    for name in "ab":
        stage.start({"instance": name})
        daemons.append(stage.daemon)
        workers.append(stage.worker())
    wait_until(lambda: all(d.status()["hold"]["state"] == "holding" and d.status()["replicas"]["peers"] for d in daemons))
    assert "is paused on 2 replicas" in cli(stage, "pause", "export")
    flood(stage, ["export"] * 50, type="export")
    flood(stage, ["mail"] * 50, type="mail")
    done = []

    def have_run(count):
        done.extend(job.ack() for worker in workers for job in _drain(worker))
        return len(done) >= count
    wait_until(lambda: have_run(50) and _fairness(stage)["weak"])
    equal(done, ["mail"] * 50)
    cli(stage, "resume", "export")
    wait_until(lambda: have_run(100))
    equal(done[50:], ["export"] * 50)


@proxied(CLASSIC)
def a_key_names_its_kind_and_a_name_that_no_job_has_had_gets_a_warning(stage):
    stage.declare()
    stage.start({"max_running.shop/export": 0, "max_running.exprot": 1})
    worker, job = stage.busy_worker()
    _submit(stage, ["export"], type="export", app_id="shop")
    _submit(stage, ["daily"], type="reports/daily")
    _submit(stage, ["invoice"], type="orders.invoice")
    for name, kind in ("-/orders.invoice", "orders.invoice"), ("reports/daily", "reports/daily"):
        said = cli(stage, "pause", name)
        assert f"'{kind}' is paused" in said and "no job has had" not in said, said
    assert "no job has had this kind" in cli(stage, "resume", "invioce")
    _submit(stage, ["mail"] * 100, type="mail")
    job.ack()
    equal(set(worker.work(100)), {"mail"})
    stage.daemon.wait_log("event=kind.unknown")
    equal(re.findall(r"event=kind.unknown .* kind=(\S+)", stage.daemon.log().replace('"', "")), ["exprot"])
    for name, body in ("shop/export", "export"), ("-/reports/daily", "daily"), ("orders.invoice", "invoice"):
        cli(stage, "resume", name)
        equal(worker.work(1), [body])


def a_label_may_be_in_both_tables_but_only_once_in_each():
    for limits, is_valid in ("{export: 2}", True), ("{mail: 1, mail: 2}", False):
        with tempfile.NamedTemporaryFile("w", suffix=".yaml", encoding="utf-8") as file:
            print(f"backend: proxy\nproxy: {{listen: '127.0.0.1:0'}}\nqueues: [{{name: jobs}}]\n"
                  f"static: {{export: 0}}\nmax_running: {limits}", file=file, flush=True)
            done = subprocess.run([str(harness.BUILD / "src/daemon/harbingerd"), "-c", file.name, "--check"], text=True,
                                  check=False, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, timeout=30)
        equal((done.returncode == 0, "duplicate key" in done.stdout), (is_valid, not is_valid), done.stdout)


def the_sidecar_refuses_limits():
    done = subprocess.run([str(harness.DAEMON), "--set", "queues=[{name: jobs}]", "--set", "max_running.export=2",
                           "--set", f"amqp.uri={harness.AMQP}"], text=True, check=False, stderr=subprocess.PIPE, timeout=30)
    assert done.returncode != 0 and "needs backend: proxy" in done.stderr, done.stderr


harness.main(globals())
