"""Runs the programs under test with the names that the stored set-ups had."""
import contextlib
import json
import os
import re
import socket
import subprocess
import tempfile

import harness
from topology import INTAKE, PARKED, REPORTS, WORK

# Variables such as HARBINGER_HTTP would change what the programs do.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("HARBINGER_")}
PROXY = {"backend": "proxy", "proxy.listen": "127.0.0.1:0"}


def run(*words, env=None):
    """Runs a program to its end and returns its standard output."""
    done = subprocess.run([str(word) for word in words], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                          env={**ENVIRONMENT, "LC_ALL": "C", **(env or {})}, timeout=120, check=False)
    assert done.returncode == 0, f"{' '.join(map(str, words))}: exit status {done.returncode}:\n{done.stderr}"
    return done.stdout


def harbinger(*words, **options):
    return run(harness.BUILD / "src/cli/harbinger", *words, **options)


def harbinger_json(*words):
    return json.loads(harbinger(*words, "--json"))


def listing(queue=INTAKE, snapshot=""):
    """A configuration's text. Its entry has the full names, like the entry that replaces a set-up without a list."""
    entry = {"name": queue, "work": {"queue": WORK, "routing_key": "original"}, "parked": {"queue": PARKED},
             "reports": {"queue": REPORTS}, "snapshot": {"path": str(snapshot)}}
    return f"queues: {json.dumps([entry])}\nreports: {{exchange: {REPORTS}}}\n"


@contextlib.contextmanager
def _file(text):
    with tempfile.NamedTemporaryFile("w", encoding="utf-8", suffix=".yaml") as file:
        print(text or listing(), file=file, flush=True)
        yield file.name


def command(*words, backend="sidecar", text=None):
    """A command that talks to the test's RabbitMQ."""
    with _file(text) as config:
        return harbinger(*words, "-c", config, "--set", f"amqp.uri={harness.AMQP}", "--set", f"backend={backend}",
                         "--set", "intake.ignore_rules=[policies]")


@contextlib.contextmanager
def daemon(settings=None, text=None, **options):
    """A daemon that ends with a clean stop, which is also when a sanitizer reports leaks."""
    with _file(text) as config, harness.Daemon({"rpc.listen": "", **(settings or {})}, config=config, **options) as running:
        yield running
        harness.equal(running.stop(), 0, "the daemon's exit status")


@contextlib.contextmanager
def offline_daemon(settings=None, text=None, **options):
    """A daemon without RabbitMQ: its URI names a port that is ours and refuses connections."""
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        uri = f"amqp://guest:guest@127.0.0.1:{closed.getsockname()[1]}/%2f"
        with daemon(settings, text, uri=uri, wait=False, **options) as running:
            running.wait_log("link.down")
            yield running


def address(running, listener):
    """HOST:PORT of the daemon's "http" or "proxy" listener."""
    running.wait_log(f"event={listener}.up")
    return re.search(rf"event={listener}\.up address=(\S+)", running.log())[1]


def proxy_port(running):
    return int(address(running, "proxy").split(":")[1])


def http_json(running, path):
    return json.loads(running.http(path)[1])


def keys(running):
    return harbinger_json("keys", "--sort", "key", "--http", address(running, "http"))


def samples_by_key(rows):
    return {row["key"]: row["samples"] for row in rows}


def fields_by_key(rows):
    return {row["key"]: row["field"]["name"] for row in rows if row["field"]}


def wait_until_holding(running):
    harness.wait_until(lambda: running.status()["hold"]["state"] == "holding", what="holding")
