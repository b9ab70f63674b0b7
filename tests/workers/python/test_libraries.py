"""The ways to use pika and aio-pika that tests/workers/contract does not play. The test forwards the jobs itself."""
import functools
import json
import os
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "lib"))
import harness  # noqa: E402
import packaged  # noqa: E402
import pika  # noqa: E402
from harness import equal  # noqa: E402

STYLES = pathlib.Path(__file__).with_name("styles.py")
INTAKE, WORK, REPORTS = "styles", "harbinger.work.styles", "styles.reports"
IMPATIENT = {"x-queue-type": "quorum", "x-consumer-timeout": 1000}


def _launch(*arguments, limit="", launcher=(), **more):
    variables = {**packaged.variables(INTAKE), "HARBINGER_WORKER_REPORTS": REPORTS, "HARBINGER_WORKER_PREFETCH": limit, **more}
    done = subprocess.run([*launcher, sys.executable, *arguments],
                          env={**os.environ, **variables}, capture_output=True, text=True, timeout=60)
    equal(done.returncode, 0, done.stderr)
    return done


def _play(style, direct="abc", forwarded="uvwxyz", left="", warning=None, limit="", first_line="", launch=_launch):
    """Each letter is a job. All but those in `left` must run once, and be reported if they were forwarded."""
    with harness.connect() as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        try:
            channel.exchange_declare(REPORTS, "fanout")
            for queue, bodies in (INTAKE, direct), (WORK, forwarded), (REPORTS, ""):
                channel.queue_declare(queue, durable=True)
                for body in bodies:
                    channel.basic_publish("", queue, body, pika.BasicProperties(headers={"x-harbinger-id": body}))
            channel.queue_bind(REPORTS, REPORTS)
            # The bound of the last flush is not what is tested here, so a slow machine must not reach it.
            patient = f"import harbinger_worker._reporter as r; r.FLUSH_SECONDS = 60; exec(open({str(STYLES)!r}).read())"
            done = launch("-c", f"{first_line}\n{patient}",
                          style, harness.AMQP, INTAKE, str(len(direct + forwarded)), limit=limit)
            equal(sorted(done.stdout.splitlines()), [f"{INTAKE} {body}" for body in direct + forwarded if body not in left])
            equal([bool(warning) and warning in line for line in done.stderr.splitlines()], [True] * bool(warning), done.stderr)
            reports = [report for _, _, batch in harness.get_all(channel, REPORTS) for report in json.loads(batch)]
            equal(sorted((report["id"], report["outcome"]) for report in reports),
                  [(body, "ok") for body in forwarded if body not in left])
            harness.wait_until(lambda: harness.ready_count(channel, INTAKE) + harness.ready_count(channel, WORK) == len(left))
        finally:
            harness.delete_queues(INTAKE, WORK, REPORTS, exchanges=[REPORTS])


def a_generator_whose_jobs_are_acked_from_threads_is_served():
    _play("thread_pool")


def jobs_that_a_generator_never_yielded_are_no_errors():
    _play("generator_left_early", direct="", left="vwxyz")


def a_recover_frees_the_prefetch():
    _play("recovering", direct="")


def a_forked_child_probes_and_flushes_its_own_reports():
    _play("forked", direct="")


def an_erased_login_leaves_the_worker_alone():
    _play("erased_login", forwarded="", warning="erase_on_connect")


def pikas_asynchronous_adapters_never_see_the_twin():
    _play("select_adapter", limit="1")
    _play("asyncio_adapter")


def an_automatic_prefetch_stays_narrow_if_pika_runs_the_handlers_in_its_own_thread():
    if hasattr(pika, "Connection"):
        _play("threaded_connection", direct="", limit="auto")
    else:
        _play("handlers_in_a_thread", direct="", limit="auto",
              first_line=f"import sys; sys.path.append({str(STYLES.parent)!r}); import threaded_pika")


def aio_pikas_iterators_are_served():
    _play("iterator", limit="1")
    _play("robust_iterator")


def a_limit_lets_no_job_arrive_before_consume_returns():
    _play("once_started", limit="2")


def a_held_job_does_not_inherit_another_jobs_context_variables():
    _play("context_variables", direct="a", forwarded="z")
    _play("context_variables_with_pika", direct="a", forwarded="z")


def _trace(first_line="", launcher=(), has_pth=False):
    """Each library runs a job from the intake and a held one, and replies to both."""
    conda = pathlib.Path(harness.from_conda("OpenTelemetry", "conda-opentelemetry"))
    agents, = conda.parents[1].glob("lib/python3.12/site-packages")  # they also run without their compiled parts
    with packaged.installed() as (base, site):
        if not has_pth:
            (site / "harbinger_worker.pth").unlink()
        metadata = site / "tracing_agent-1.dist-info"
        metadata.mkdir()
        (metadata / "METADATA").write_text("Name: tracing_agent\nVersion: 1\n")
        (metadata / "entry_points.txt").write_text("[opentelemetry_instrumentor]\nagent = tracing_agent:Instrumentor\n")
        launch = functools.partial(_launch, launcher=launcher, PYTHONUSERBASE=base, PYTHONPATH=f"{agents}:{STYLES.parent}",
                                   SPANS=str(site / "spans"))
        job, reply = [f"{INTAKE} receive", ""], ["replies send", f"{INTAKE} receive"]
        inner = ["replies send", "replies send"]  # of the Channel under a BlockingChannel, as without the package
        for style, spans in ("replying", [job, reply, inner]), ("context_variables", [job, reply]):
            _play(style, direct="a", forwarded="z", first_line=first_line, launch=launch)
            equal(sorted(json.loads((site / "spans").read_text())), sorted(2 * spans), style)


def a_tracing_agent_sees_only_the_applications_messages_in_either_order():
    agent = "import tracing_agent; tracing_agent.Instrumentor().instrument()"
    package = "import harbinger_worker; harbinger_worker.instrument()"
    _trace(f"{agent}; {package}")
    _trace(f"{package}; {agent}")


def opentelemetrys_launcher_needs_only_the_variable():
    _trace(launcher=[sys.executable, "-c", "from opentelemetry.instrumentation.auto_instrumentation import run; run()"],
           has_pth=True)


def _cancel(event, expected, work_arguments=None):
    if work_arguments and harness.rabbitmq_version() < (4, 3):
        raise harness.Skip("before RabbitMQ 4.3, a consumer timeout closes the channel")
    for library in "pika", "aiormq":
        try:
            with harness.connect() as connection:
                connection.channel().queue_declare(INTAKE, durable=True)
                connection.channel().queue_declare(WORK, durable=True, arguments=work_arguments)
            equal(_launch(STYLES.with_name("cancels.py"), library, event, harness.AMQP, INTAKE).stdout.strip(), expected, library)
        finally:
            harness.delete_queues(INTAKE, WORK)


def an_overdue_job_ends_the_consumer_in_the_library_and_at_rabbitmq():
    _cancel("overdue", "mine cancelled [] 0", IMPATIENT)


def a_held_job_that_timed_out_runs_only_when_it_is_delivered_again():
    _cancel("held_overdue", "z again", IMPATIENT)


def a_held_job_outlives_its_deleted_work_queue():
    _cancel("held_deleted", "z first")


def aiormq_sends_nothing_after_a_channels_close():
    _play("closing_as_the_probe_is_answered", direct="", forwarded="")
    _play("closing_during_a_cancel", direct="", forwarded="z")
    _play("closing_during_a_multiple_ack", forwarded="")


def a_consumer_whose_cancel_was_interrupted_still_gets_jobs():
    _play("interrupted_cancel", direct="")


def a_dropped_connection_is_collected_and_returns_its_job():
    _play("dropped_connection", direct="a", forwarded="")


def a_probe_that_outlasts_its_consumer_is_ignored():
    _play("cancelling_during_a_probe", direct="", forwarded="z", left="z")


def a_count_that_ends_while_the_connection_closes_raises_nothing():
    _play("closing_during_a_count", direct="", forwarded="z", left="z")


def threads_start_from_inside_gevents_hub():
    harness.need("gevent")
    _play("gevent_adapter", first_line="from gevent import monkey; monkey.patch_all()")


def a_child_under_gevent_does_not_repeat_its_parents_reports():
    harness.need("gevent")
    _play("idle_child", direct="", first_line="from gevent import monkey; monkey.patch_all()")


def a_child_under_gevent_inherits_no_address_lookup():
    harness.need("gevent")
    _play("child_during_a_lookup", direct="", forwarded="a", first_line="from gevent import monkey; monkey.patch_all()")


def celery_gets_the_queues_whatever_is_imported_first():
    for modules in "harbinger_celery, celery.apps.worker", "celery.apps.worker", "celery.bin.celery":
        done = _launch("-c", f"import {modules}, harbinger_celery; print(harbinger_celery.work_queues_of(celery.Celery()))")
        equal((done.stdout.strip(), done.stderr), (str({INTAKE: WORK}), ""), modules)


harness.main(globals())
