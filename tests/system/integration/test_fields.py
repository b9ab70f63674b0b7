"""With nothing configured, both backends find the field that tells a job's duration, and keep none of its values.

No job really takes time: the sidecar's durations are reported, and the broker's come in gRPC acks.
"""
import json
import pathlib
import random
import re
import shutil
import signal
import subprocess
import tempfile

import pika
from vhost import INTAKE, WORK, Daemon, Vhost, harness
import rpc

equal = harness.equal
MILLISECONDS = {"shrimp": 10, "minnow": 12, "guppy": 8, "walrus": 2000}
KIND, FIELD = "-/export", "json:1.customer"


def _customers(count):
    return random.Random(1).choices(list(MILLISECONDS), k=count)


def _publish(v, customers):
    for number, customer in enumerate(customers):
        v.channel.basic_publish("", INTAKE, json.dumps([[number], {"customer": customer}]),
                                pika.BasicProperties(headers={"task": "export"}))


def _customer_of(body):
    return json.loads(body)[1]["customer"]


def _forwarded(v, customers):
    """Returns (customer, properties) for each job, in the work queue's order."""
    _publish(v, customers)
    v.wait_depth(WORK, len(customers))
    return [(_customer_of(body), properties) for _, properties, body in
            (v.channel.basic_get(WORK, auto_ack=True) for _ in customers)]


def _teach(v, *daemons):
    """One cold burst, whose jobs are all forwarded before any is reported."""
    jobs = _forwarded(v, _customers(200))
    for customer, properties in jobs:
        v.channel.basic_publish("harbinger.reports", "", json.dumps(
            {"id": properties.headers["x-harbinger-id"], "duration_ms": MILLISECONDS[customer]}))
    for daemon in daemons:
        harness.wait_until(lambda daemon=daemon: daemon.status()["predictor"]["learned"] == len(jobs), what=daemon.status)


def _order_of_a_burst(v):
    return [customer for customer, _ in _forwarded(v, ["walrus"] * 3 + ["shrimp"])]


def _key_of(v, customer):
    return re.search(r"~[0-9a-f]{8}", _forwarded(v, [customer])[0][1].headers["x-harbinger-id"].replace("%7E", "~"))[0]


def _cli(daemon, *words):
    address = re.findall(r"event=http.up address=(\S+)", daemon.log())[-1]
    return subprocess.run([str(harness.BUILD / "src/cli/harbinger"), *words, "--http", address], encoding="utf-8", check=True,
                          timeout=60, stdout=subprocess.PIPE).stdout


def the_sidecar_orders_the_second_burst_and_shows_one_row():
    with Vhost() as v, Daemon(uri=v.uri()) as daemon:
        _teach(v, daemon)
        equal(_order_of_a_burst(v)[0], "shrimp")
        assert re.search(f'event=key.field_chosen .*kind="?{KIND}"? field="?{FIELD}', daemon.log()), daemon.log()
        equal([value for name, value in daemon.metrics().items() if name.startswith("harbinger_split_kinds")], [1])
        keys = json.loads(_cli(daemon, "keys", "--json", "--sort", "key"))
        equal([(key["key"], key["field"] and key["field"]["name"]) for key in keys], [("-/", None), (KIND, FIELD)])
        field = keys[1]["field"]
        assert field["explains"] > 0.8 and field["shortest_ms"] < 20 and field["longest_ms"] > 1000, field
        assert re.search(rf"^\(all\) .*\nexport .*\n  split by {FIELD}: .* to .*, explains \d+ %$",
                         _cli(daemon, "keys", "--sort", "key"), re.M)
        assert f"\nfield       {FIELD}: " in _cli(daemon, "why", KIND)
        kinds = json.loads(_cli(daemon, "gain", "--json"))["queues"][0]["kinds"]
        equal([(kind["key"], kind["field"]["name"]) for kind in kinds], [(KIND, FIELD)])


def a_restart_keeps_the_field_and_no_value_is_written():
    with Vhost() as v, tempfile.TemporaryDirectory() as folder:
        settings = {"snapshot.path": f"{folder}/snapshot", "journal.path": f"{folder}/journal", "log.level": "debug"}
        with Daemon(settings, uri=v.uri()) as daemon:
            _teach(v, daemon)
            key = _key_of(v, "walrus")
            written = [daemon.log(), str(_forwarded(v, ["walrus"])[0][1].headers),
                       *(daemon.http(path)[1] for path in ("/status", "/metrics", "/keys", f"/why?key={KIND}", "/gain", "/jobs"))]
        written += [path.read_text(encoding="latin-1") for path in pathlib.Path(folder).iterdir()]
        equal([text for text in written if re.search("|".join(MILLISECONDS), text)], [])
        with Daemon(settings, uri=v.uri()):
            equal((_key_of(v, "walrus"), _order_of_a_burst(v)[0]), (key, "shrimp"))
        with Daemon(uri=v.uri()) as daemon:
            _teach(v, daemon)
            assert _key_of(v, "walrus") != key, "the hash has no secret"


def the_frozen_snapshot_still_gives_each_value_its_estimate():
    """A change of the hash would keep the field, but lose what was learned about its values."""
    with Vhost() as v, tempfile.TemporaryDirectory() as folder:
        path = shutil.copy(harness.ROOT / "tests/stored/snapshots/version-2.snapshot", folder)
        with Daemon(uri=v.uri(), queue={"name": INTAKE, "snapshot": {"path": path}}):
            equal(_order_of_a_burst(v)[0], "shrimp")


def a_new_replica_takes_the_field_and_the_secret():
    with Vhost() as v, Daemon(uri=v.uri()) as first:
        _teach(v, first)
        key = _key_of(v, "walrus")
        with Daemon({"instance": "second"}, uri=v.uri()) as second:
            harness.wait_until(lambda: any(row["field"] for row in json.loads(second.http("/keys")[1])["keys"]),
                               what=second.status)
            equal(first.stop(), 0)
            equal((_key_of(v, "walrus"), _order_of_a_burst(v)[0]), (key, "shrimp"))


def off_reads_no_field_until_a_reload_turns_it_on():
    with Vhost() as v, tempfile.NamedTemporaryFile("w", suffix=".yaml") as config:
        pathlib.Path(config.name).write_text("key: {fields: off}\n", encoding="ascii")
        with Daemon(uri=v.uri(), config=config.name, queue=INTAKE) as daemon:
            _teach(v, daemon)
            equal(_order_of_a_burst(v)[0], "walrus")
            equal(json.loads(daemon.http(f"/why?key={KIND}")[1])["candidates"], None)
            pathlib.Path(config.name).write_text("key: {fields: auto}\n", encoding="ascii")
            daemon.signal(signal.SIGHUP)
            harness.wait_until(lambda: json.loads(daemon.http(f"/why?key={KIND}")[1])["candidates"] == [], what=daemon.log)
            assert "none tells its durations" in _cli(daemon, "why", KIND)


def _broker(v, settings):
    rpc.need_grpc()
    daemon = Daemon({"backend": "proxy", "intake.hold": "always", **settings}, uri=v.uri())
    daemon.wait_log("event=rpc.up")
    return daemon


def _serve(client, count):
    served = []
    for _ in range(count):
        message = client.pull()
        served.append(_customer_of(message.payload))
        client.ack(message, ms=MILLISECONDS[served[-1]])
    return served


def _client(daemon):
    return rpc.Client(re.findall(r"event=rpc.up address=(\S+)", daemon.log())[-1]).register()


def the_broker_orders_the_jobs_that_already_wait():
    with Vhost() as v, _broker(v, {}) as daemon, _client(daemon) as client:
        _publish(v, _customers(400))
        served = _serve(client, 1)  # nothing is held before a worker asks
        harness.wait_until(lambda: daemon.status()["intake"]["held"] == 399, what=daemon.status)
        served += _serve(client, 99)
        daemon.wait_log("event=key.field_chosen")

        def has_one_overtaken():
            """The waiting jobs get their new keys at the daemon's next tick, and keep their order until then."""
            served.extend(_serve(client, 1))
            return served != _customers(len(served))
        harness.wait_until(has_one_overtaken, what=daemon.status)
        equal(set(_serve(client, 400 - len(served))[-30:]), {"walrus"})


def a_limit_counts_all_values_of_its_kind():
    with Vhost() as v, _broker(v, {"max_running.export": 2}) as daemon, _client(daemon) as client:
        _publish(v, _customers(100))
        _serve(client, 100)
        daemon.wait_log("event=key.field_chosen")
        _publish(v, list(MILLISECONDS))
        running = [client.pull(), client.pull()]
        equal(client.pull(timeout_ms=200), None, "a third job of the kind")
        for message in running:
            client.ack(message)
        _serve(client, 2)


with harness.idle_workers():
    harness.main(globals())
