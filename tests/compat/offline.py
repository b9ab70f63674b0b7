"""The public names that a build shows without RabbitMQ. Each function returns a set in the form of one list of a release."""
import json
import pathlib
import re
import tempfile

import grpc

import harness
import parse
import product
import release
import released_client


def commands():
    found = {f"harbingerd {flag}" for flag in re.findall(r"(?<![\w-])--?[a-z][\w-]*", product.harbingerd("--help"))}
    for command in ["", *re.findall(r"^  ([a-z]+(?: [a-z]+)?)  +\S", product.harbinger("--help"), re.M)]:
        name = f"harbinger {command}".strip()
        found.add(name)
        for flags in re.findall(r"^  (?:(-\w), )?(--[\w-]+)", product.harbinger(*command.split(), "--help"), re.M):
            found |= {f"{name} {flag}" for flag in flags if flag}
    return found


def symbols(name):
    path = product.library(name)
    soname = re.search(r"soname: \[(.*)\]", product.run("readelf", "-d", path))[1]
    return {f"SONAME {soname}"} | {line.split()[-1] for line in product.run("nm", "-D", "--defined-only", path).splitlines()}


def installed_paths():
    """Without the programs' private helpers in libexec, and the library files that are named for the full version."""
    return {path for path in product.installed() if not re.search(r"^prefix/libexec/|\.so(\.\d+){3}$", path)}


def _sources():
    return (path.read_text(encoding="utf-8") for path in (harness.ROOT / "src").rglob("*.[ch]"))


def log_events():
    """The words in quotes in every statement that logs. Most events need a fault, so this reads the source code."""
    found = set()
    for text in _sources():
        code = re.sub(r"/\*.*?\*/", "", text, flags=re.S)
        for arguments in re.findall(r"(?:\blog_event\(|\bLOG_(?:ERROR|WARN|INFO|DEBUG)\b)([^;=]*)", code):
            found.update(re.findall(r'"([a-z_.]+)"', arguments))
    return found


def header_names():
    """The AMQP headers that the source code names, including those that only malformed messages get."""
    return {name for text in _sources() for name in re.findall(r'"(x-harbinger-[a-z-]+)"', text)}


def _members(outputs):
    return {f"{name}: {member}" for name, value in outputs.items() for member in parse.json_members(value)}


def json_of_file_commands():
    trace, lab = release.FOLDER / "trace.hbt", release.FOLDER / "lab"
    with tempfile.TemporaryDirectory() as folder:
        out = pathlib.Path(folder)
        commands_and_arguments = {
            "simulate": [trace, "--workers", "2", "--threads", "1"],
            "trace generate": ["prodflow", "--seconds", "5"],
            "trace convert": ["--format", "results", lab / "measured/seed-11/harbinger-fifo/messages.tsv", "--out", out / "t"],
            "lab run": [lab / "simulated.yaml", trace, "--threads", "1"],
        }
        return _members({command: product.harbinger_json(*command.split(), *arguments)
                         for command, arguments in commands_and_arguments.items()})


def json_of_daemon_commands():
    """With one dead letter and one learned key, so that no list is empty."""
    with tempfile.TemporaryDirectory() as folder:
        admin = f"{folder}/admin.sock"
        with product.offline_daemon({"backend": "harbinger", "rpc.listen": "127.0.0.1:0", "admin.socket": admin,
                                     "broker.max_attempts": 1}) as daemon:
            with grpc.insecure_channel(f"unix:{admin}") as channel:
                client = released_client.Client(channel)
                client.ack(client.submit_and_pull())
                dead = client.submit_and_pull()
                client.nack(dead)
            rpc, http = ("--connect", f"unix:{admin}"), ("--http", product.address(daemon, "http"))
            key = json.loads(daemon.http("/keys")[1])["keys"][-1]["key"]
            return _members({
                "/keys": json.loads(daemon.http("/keys?limit=1")[1]),
                "/why": json.loads(daemon.http(f"/why?key={key}")[1]),
                "keys": product.harbinger_json("keys", *http),
                "why": product.harbinger_json("why", key, *http),
                "status": product.harbinger_json("status", *rpc),
                "dlq list": product.harbinger_json("dlq", "list", *rpc),
                "dlq show": product.harbinger_json("dlq", "show", dead.message_id, *rpc),
                "drain": product.harbinger_json("drain", *rpc),
            })
