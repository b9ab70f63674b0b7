"""What an AMQP 1.0 worker gets of an AMQP 1.0 producer's message that the sidecar has forwarded (docs/protocol.md)."""
import json
import subprocess

from vhost import INTAKE, WORK, Daemon, Vhost, harness

equal = harness.equal


def _through(v, to, source):
    if harness.rabbitmq_major() < 4:
        raise harness.Skip("RabbitMQ speaks AMQP 1.0 without a plugin from 4.0 on")
    folder = harness.node_modules("tests/system/integration/amqp10", "amqp10")
    command = [harness.nodejs(), str(folder / "main.js"), str(harness.amqp_port()), v.name, to, source]
    return json.loads(subprocess.run(command, stdout=subprocess.PIPE, text=True, timeout=60, check=True).stdout)


def the_fields_that_are_lost_are_those_that_check_names():
    with Vhost() as v:
        plain = _through(v, v.declare("plain"), "plain")
        with Daemon(uri=v.uri()):
            forwarded = _through(v, INTAKE, WORK)
        lost = [name.replace("_", "-") for name in plain if name not in forwarded]
        equal(lost, ["to", "subject", "absolute-expiry-time", "group-sequence", "reply-to-group-id"], "lost fields")
        rules = json.loads(v.cli("check", "--json", code=None))["rules"]
        equal([rule["detail"] for rule in rules if rule["rule"] == "AMQP 1.0 messages"],
              [f"AMQP 1.0 workers lose {', '.join(lost[:-1])} and {lost[-1]}"])

        equal(forwarded.pop("message_annotations")["x-trace"], "abc")
        equal({name: value for name, value in forwarded.items() if plain.get(name) != value},
              {"priority": 0, "correlation_id": "42", "creation_time": "2023-11-14T22:13:20.000Z"}, "changed fields")


if __name__ == "__main__":
    harness.main(globals())
