"""`harbinger bypass` on replicas, and what the commands say about a queue that is not ordered."""
import json
import re
import signal
import subprocess

import pika

from group import JOBS, Group, harness, meet, value, wait_for
from listed import QueuesWorker, Site, publish

equal = harness.equal

SETTINGS = {"backend": "proxy"}
PROXY = {"backend": "proxy", "proxy.listen": "127.0.0.1:0"}
NO_MARKERS = r"^(jobs|amq\.default|harbinger\.(?!bypass).*)$"


def _cli(group, *words, settings=None, **options):
    return group.vhost.cli(*words, settings={**SETTINGS, **(settings or {})}, **options)


def _exists(group, exchange):
    try:
        with group.vhost.connection.channel() as channel:
            channel.exchange_declare(exchange, passive=True)
        return True
    except pika.exceptions.ChannelClosedByBroker:
        return False


def _warnings(group):
    return [one["what"] for one in json.loads(_cli(group, "check", "--json", code=None))["warnings"]]


def _state(daemon):
    hold = value(daemon, "hold")
    return hold["state"], hold["obstacle"]


def _wait_balanced(daemons, count):
    """Waits until two replicas with a worker each have no more reason to move jobs, and returns their number of requeues.

    RabbitMQ favours the replica whose prefetch grows first. If that one gets 1.5 times its share, it gives the excess back.
    That takes a requeue if its latest count of the queue has shown ready jobs.
    """
    def state():
        return [(one["intake"]["held"], one["replicas"]["given_back"] - one["intake"]["republished"])
                for one in (daemon.status() for daemon in daemons)]

    def is_balanced():
        before = state()
        held = [n for n, _ in before]
        if sum(held) != count or max(held) > 1.5 * count / 2:
            return False
        for daemon, heard in [(daemon, value(daemon, "replicas.messages.received")) for daemon in daemons]:
            wait_for(daemon, "replicas.messages.received", lambda n, heard=heard: n >= heard + 2)
        return state() == before
    harness.wait_until(is_balanced, what=state)
    return sum(requeued for _, requeued in state())


def a_bypass_covers_all_replicas_and_a_restart_until_it_is_ended():
    with Group() as group:
        daemons = [group.daemon({"instance": name}) for name in "ab"]
        meet(*daemons)
        workers = [group.worker(daemon) for daemon in daemons]
        for daemon in daemons:
            wait_for(daemon, "hold.state", "holding")
        group.publish(100)
        running = [worker.take() for worker in workers]
        n_requeued = _wait_balanced(daemons, 100)

        assert "is bypassed on 2 replicas" in _cli(group, "bypass", JOBS)
        equal(group.ready(), 96, "ready jobs when the command returns")  # a passed worker gets its prefetch anew
        running += [worker.take() for worker in workers]
        equal([_state(daemon) for daemon in daemons], [("passing", "bypass")] * 2)
        equal(_cli(group, "bypass"), f"queue 'jobs' in vhost '{group.vhost.name}' is bypassed\n")
        got = [group.channel.basic_get(JOBS, auto_ack=True) for _ in range(96)]
        marked = [body for method, _, body in got if method.redelivered]
        assert len(marked) <= n_requeued, f"{n_requeued} jobs were requeued before the bypass, but these are marked: {marked}"
        equal(sorted(int(job[2]) for job in got + running), list(range(100)))

        for worker, (_, tag, _) in zip(workers * 2, running):
            worker.channel.basic_ack(tag)
        group.publish(2)
        running = [worker.take() for worker in workers]  # before any ack, or one worker could get both
        for worker, (_, tag, _) in zip(workers, running):
            worker.channel.basic_ack(tag)
            equal(worker.cancelled, 0)

        workers.pop().close()
        equal(daemons.pop().stop(), 0)
        daemons.append(group.daemon({"instance": "c"}))
        workers.append(group.worker(daemons[1]))
        group.publish(10)
        for worker in workers:
            worker.take()
        equal((_state(daemons[1]), value(daemons[1], "intake.held"), group.ready()), (("passing", "bypass"), 0, 8))
        assert "event=queue.holds" not in daemons[1].log()

        assert "is not bypassed on 2 replicas" in _cli(group, "bypass", JOBS, "--off")
        for daemon in daemons:
            wait_for(daemon, "hold.state", "holding")
        group.vhost.wait_depth(JOBS, 0)
        equal((_cli(group, "bypass"), _exists(group, "harbinger.bypass")), ("", False))


def a_bypass_needs_no_daemon_and_can_be_ended_while_the_queue_is_missing():
    with Group() as group:
        assert "no daemon serves it now" in _cli(group, "bypass", JOBS)
        equal(_warnings(group), ["a bypass is recorded for it"])
        group.channel.queue_delete(JOBS)
        daemon = group.daemon(declare=False, wait=False)
        daemon.wait_log("event=intake.missing")
        assert JOBS not in group.vhost.queues()
        _cli(group, "bypass", JOBS, "--off")
        group.vhost.declare(JOBS)
        daemon.wait_log("event=intake.found")


def a_glob_that_takes_a_bypassed_queue_on_does_not_hold_it():
    with Site() as site:
        names = [site.home.declare(name) for name in ("jobs.a", "jobs." + "b" * 200, "jobs.c")]
        site.start([{"name": names[2]}, {"match": "jobs.*"}])
        command = [*site.home.command("bypass", names[1], settings={**PROXY, "queues": None}),
                   f"--config={site.folder}/harbinger.yaml"]
        subprocess.check_output(command)
        for name in names:
            site.worker(name)
            publish(site.home, name, range(3))
        for name in names[0], names[2]:
            site.home.wait_depth(name, 0)
        harness.wait_until(lambda: site.status(names[1])["hold"]["obstacle"] == "bypass", what="the bypass")
        equal(site.status(names[1])["intake"]["held"], 0)
        site.home.wait_depth(names[1], 2)


def a_daemon_that_does_not_answer_is_no_success():
    with Group() as group:
        daemon = group.daemon()
        group.worker(daemon)
        wait_for(daemon, "hold.state", "holding")
        wait_for(daemon, "replicas.connected", True)
        daemon.signal(signal.SIGSTOP)
        try:
            assert "no answer from 1 of the queue's daemons" in _cli(group, "bypass", JOBS, "--timeout=1", code=1)
        finally:
            daemon.signal(signal.SIGCONT)
        wait_for(daemon, "hold.obstacle", "bypass")


def a_daemon_that_cannot_be_called_reads_the_marker_on_sighup():
    with Group() as group:
        alone = {"reports.share": "false"}
        daemon = group.daemon(alone)
        harness.wait_until(lambda: group.channel.queue_declare(harness.REPORTS, passive=True).method.consumer_count,
                           what="the daemon's consumer")
        assert "use reports.share: true" in _cli(group, "bypass", JOBS, settings=alone, code=1)
        elsewhere = {"name": JOBS, "reports": {"queue": "another-replicas-reports"}}
        assert "use reports.share: true" in _cli(group, "bypass", JOBS, settings=alone, queue=elsewhere, code=1)
        daemon.signal(signal.SIGHUP)
        wait_for(daemon, "hold.obstacle", "bypass")


def a_refusal_names_its_fix_and_changes_nothing():
    with Group() as group:
        for permissions in (NO_MARKERS, ".*", ".*"), (".*", NO_MARKERS, ".*"), (".*", ".*", NO_MARKERS):
            uri = group.vhost.uri(group.vhost.user(*permissions))
            assert "names that begin with harbinger.bypass" in _cli(group, "bypass", JOBS, uri=uri, code=1)
        assert "cannot be bypassed" in _cli(group, "bypass", JOBS, settings={"backend": "sidecar"}, code=1)
        for words in ["other"], ["--off"], [JOBS, "more"], [JOBS, "--timeout=0"]:
            _cli(group, "bypass", *words, code=2)
        equal([_exists(group, name) for name in ("harbinger.bypass", "harbinger.bypass.jobs")], [False, False])


def spilled_jobs_without_a_daemon_are_no_success():
    with Group() as group:
        group.publish(3, queue=group.vhost.declare(harness.spill_queues(JOBS)[0]))
        said = _cli(group, "bypass", JOBS, code=1)
        assert "3 jobs are in spill queues" in said and "harbinger spill restore" in said, said


def check_and_status_name_the_workers_that_have_gone_past_the_proxy():
    with Group() as group:
        daemon = group.daemon({"instance": "a", "rpc.listen": "127.0.0.1:0"})
        worker = group.worker(daemon)
        wait_for(daemon, "hold.state", "holding")
        wait_for(daemon, "replicas.connected", True)
        equal(_warnings(group), [])
        assert "state: holding, daemon a\n" in _cli(group, "check", code=None)
        worker.close()
        group.callback(QueuesWorker(group.vhost.uri(), [JOBS]).close)
        wait_for(daemon, "hold.obstacle", "foreign")
        wait_for(daemon, "hold.state", "passing")
        (warning,) = _warnings(group)
        assert warning.startswith("the daemon 'a' does not order its jobs (foreign): "), warning
        for option, server in ("--http", "http"), ("--connect", "rpc"):
            address = re.search(rf"event={server}.up address=(\S+)", daemon.log()).group(1)
            said = subprocess.check_output([harness.BUILD / "src/cli/harbinger", "status", option, address], text=True)
            assert re.search(r"(?s)state +passed on.*obstacle +foreign", said) and "passing" in said, said


harness.main(globals())
