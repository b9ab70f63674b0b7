"""The definitions that RabbitMQ exports beside Harbinger can be imported."""
import json

import pika

from group import JOBS, Group, Vhost, harness, wait_for

equal = harness.equal


def _cli(group, *words):
    return group.vhost.cli(*words, settings={"backend": "proxy"})


def _export(group, vhost):
    """The vhost's part of what `rabbitmqctl export_definitions` writes."""
    path = group.folder / "export.json"
    harness.evaluate(f'ok = file:write_file("{path}", rabbit_json:encode('
                     "maps:with([queues, exchanges, bindings], rabbit_definitions:all_definitions()))).")
    whole = json.loads(path.read_text(encoding="utf-8"))
    return {part: [one for one in entries if one["vhost"] == vhost.name] for part, entries in whole.items()}


def _import(group, definitions, vhost):
    path = group.folder / "import.json"
    moved = {part: [{**one, "vhost": vhost.name} for one in entries] for part, entries in definitions.items()}
    path.write_text(json.dumps(moved), encoding="utf-8")
    equal(harness.evaluate(f'rabbit_definitions:import_raw(element(2, file:read_file("{path}"))).'), "ok", "the import")


def _marker_bindings(group):
    return [one for one in _export(group, group.vhost)["bindings"] if one["source"].startswith("harbinger.bypass")]


def restored_inboxes_are_bounded_and_expire_whatever_the_defaults_and_policies():
    with Group() as group:
        vhost, restored = (group.enter_context(Vhost("quorum")) for _ in range(2))
        vhost.channel.exchange_declare("celeryev", "topic", durable=True)
        vhost.declare(JOBS)
        daemon = group.daemon(backend="sidecar", uri=vhost.uri())
        vhost.channel.basic_consume(harness.WORK, lambda *_: None)
        vhost.channel.basic_publish("", JOBS, b"", pika.BasicProperties(correlation_id="1", headers={"task": "t"}))
        daemon.wait_log("event=celery.events")
        wait_for(daemon, "replicas.connected", True)

        restored.policy("harbinger.events.*", {"max-length": 1, "overflow": "reject-publish", "dead-letter-exchange": "",
                                               "dead-letter-routing-key": restored.declare("dead", {"x-queue-type": "classic"})})
        _import(group, _export(group, vhost), restored)
        inboxes = {name: shape for name, shape in restored.queues().items() if ".replicas." in name or ".events." in name}
        equal([(kind, arguments["x-expires"], arguments["x-max-length"]) for kind, arguments in inboxes.values()],
              [("classic", 60000, 10000)] * 2)
        for _ in range(3):
            restored.channel.basic_publish("celeryev", "task.multi", b"")  # a nack would raise
        equal((restored.depth(min(inboxes)), restored.depth("dead")), (1, 0))
        daemon.kill()
        harness.wait_until(lambda: not inboxes.keys() & vhost.queues().keys(), what="the end of the inboxes")


def an_export_during_a_pause_and_a_bypass_can_be_imported_and_no_marker_is_left():
    with Group() as group:
        wait_for(group.daemon(), "replicas.connected", True)
        for words in ("pause", "a"), ("pause", "b"), ("resume", "a"), ("bypass", JOBS):
            _cli(group, *words)
        _import(group, _export(group, group.vhost), group.enter_context(Vhost()))
        for words in ("bypass", JOBS, "--off"), ("resume", "b"):
            _cli(group, *words)
        equal(_marker_bindings(group), [])


def markers_stay_until_the_resumed_jobs_have_run_even_across_a_crash():
    with Group() as group:
        daemon = group.daemon()
        worker = group.worker(daemon)
        wait_for(daemon, "hold.state", "holding")
        wait_for(daemon, "replicas.connected", True)
        _cli(group, "pause", "job")
        group.publish(3)
        wait_for(daemon, "fairness.paused_jobs", 3)
        _cli(group, "resume", "job")
        worker.take()
        daemon.kill()
        assert _marker_bindings(group)

        worker = group.worker(group.daemon())
        bodies = set()
        while len(bodies) < 3:
            _, tag, body = worker.take()
            worker.channel.basic_ack(tag)
            bodies.add(body)
        harness.wait_until(lambda: not _marker_bindings(group), what="the end of the markers")


harness.main(globals())
