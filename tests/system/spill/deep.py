"""What the tests of spilling share: a stage whose small window is soon outgrown."""
import json
import pathlib
import subprocess
import sys

sys.path[:0] = [str(pathlib.Path(__file__).resolve().parents[1] / folder) for folder in ("rules", "replicas")]
from stage import CLASSIC, QUORUM, everywhere, harness, pika, proxied  # noqa: E402
from group import REPORTS_ARGUMENTS  # noqa: E402
from harness import equal, wait_until  # noqa: E402

__all__ = ["CLASSIC", "QUORUM", "equal", "everywhere", "harness", "pika", "proxied", "wait_until"]

WINDOW, LANE_WINDOW, UNCONFIRMED = 60, 10, 20
SETTINGS = {"spill.enabled": "true", "intake.channels": 2, "intake.window": WINDOW // 2, "spill.window": LANE_WINDOW,
            "spill.unconfirmed": UNCONFIRMED}
MILLISECONDS = {"short": 2, "long": 20_000}


def lanes(stage):
    return harness.spill_queues(stage.intake)


def exists(queue):
    """RabbitMQ lists a quorum queue before the queue has started, so that kind must also have a leader."""
    return "true" in harness.evaluate(f"""
        case rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, <<"{queue}">>)) of
            {{error, _}} -> false;
            {{ok, Q}} -> case amqqueue:get_pid(Q) of
                             {{_, _}} = Server -> element(1, ra:members(Server, 1000)) == ok;
                             Pid -> is_pid(Pid)
                         end
        end.""")


def persistent_jobs(queues):
    """How many jobs of these classic queues a restart would keep."""
    names = ", ".join(f'<<"{queue}">>' for queue in queues)
    return int(harness.evaluate(f"""
        lists:sum([N || Name <- [{names}], {{ok, Q}} <- [rabbit_amqqueue:lookup(rabbit_misc:r(<<"/">>, queue, Name))],
                        {{_, N}} <- rabbit_amqqueue:info(Q, [messages_persistent])])."""))


def start(stage, settings=None, taught=True):
    """The proxy finds its reports queue, as after its first worker, so it can be taught at once."""
    stage.direct.queue_declare(stage.reports, durable=True, arguments=REPORTS_ARGUMENTS)
    stage.callback(harness.delete_queues, *lanes(stage))
    stage.start({**SETTINGS, **(settings or {})})
    if stage.daemon:
        wait_until(lambda: exists(lanes(stage)[-1]), what="the spill queues")
    if taught:
        teach(stage)


def teach(stage):
    """Reports tell the durations, so that they do not depend on the machine."""
    if not stage.daemon:
        return
    learned = stage.daemon.status()["predictor"]["learned"]
    reports = [{"key": f"-/{kind}", "duration_ms": ms} for _ in range(200) for kind, ms in MILLISECONDS.items()]
    stage.direct.basic_publish(harness.REPORTS_EXCHANGE, "", json.dumps(reports).encode())
    wait_until(lambda: stage.daemon.status()["predictor"]["learned"] >= learned + len(reports), what="the durations")


def flood(stage, bodies, exchange="", key=None, **properties):
    """Publishes jobs, by default persistent ones, and waits for one confirm at the end."""
    channel = stage.channel(harness.AMQP)
    channel.tx_select()
    properties.setdefault("delivery_mode", 2)
    for body in bodies:
        channel.basic_publish(exchange, key or stage.intake, str(body), pika.BasicProperties(**properties))
    channel.tx_commit()
    channel.connection.close()


def cli(stage, *words, code=0):
    options = [word for name, value in stage.daemon.settings.items() for word in ("--set", f"{name}={value}")]
    done = subprocess.run([str(harness.BUILD / "src/cli/harbinger"), *words, *options], text=True, check=False,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
    equal(done.returncode, code, f"exit code of {words} ({done.stdout})")
    return done.stdout


def spill(stage):
    return stage.daemon.status()["spill"]


def keys(stage):
    return json.loads(stage.daemon.http("/keys")[1])["keys"]


def wait_spilled(stage, count):
    """Waits until the intake has no ready job, and at least `count` jobs are in spill queues."""
    if stage.daemon:
        wait_until(lambda: stage.ready() == 0 and spill(stage)["unconfirmed"] == 0 and spill(stage)["jobs"] >= count,
                   what=lambda: f"{count} spilled jobs: {stage.ready()} ready, {spill(stage)}, {stage.daemon.status()['intake']}")


def backlog(stage, count, **properties):
    """Returns a worker and its job, with `count` long jobs behind it, most of them spilled."""
    worker, job = stage.busy_worker()
    flood(stage, range(count), type="long", **properties)
    wait_spilled(stage, count - 2 * WINDOW)
    return worker, job


def wait_settled(stage, count):
    """Waits until RabbitMQ has `count` jobs, and no delivery, copy or ack of the intake's jobs is on its way."""
    def is_settled():
        in_intake = stage.unsettled()
        return (in_intake == stage.daemon.status()["intake"]["held"] and spill(stage)["unconfirmed"] == 0
                and in_intake + sum(map(stage.unsettled, lanes(stage))) == count)
    wait_until(is_settled, what=lambda: f"the spilled jobs' acks: {stage.unsettled()} in the intake, {stage.daemon.status()}")


def crash(stage, count):
    """Kills the daemon when RabbitMQ has `count` jobs and delivers none, and returns how many of them are in the intake.

    A spilled job that is not yet acked would run twice.
    """
    wait_settled(stage, count)
    n_held = stage.unsettled()
    stage.daemon.kill()
    return n_held


def peek(stage, count):
    """Returns the bodies of the `count` jobs of a classic intake, and leaves each job in its place."""
    wait_until(lambda: stage.ready() == count, what=f"{count} jobs in the intake")
    channel = stage.channel(harness.AMQP)
    bodies = {channel.basic_get(stage.intake)[2].decode() for _ in range(count)}
    channel.connection.close()
    wait_until(lambda: stage.ready() == count, what="the jobs to be back")
    return bodies


def numbers(count):
    return [str(n) for n in range(count)]


def expect_empty(stage):
    stage.expect_empty()
    if stage.daemon:
        wait_until(lambda: spill(stage)["jobs"] == 0 and not any(map(stage.ready, lanes(stage))),
                   what=lambda: f"empty spill queues: {spill(stage)}")
