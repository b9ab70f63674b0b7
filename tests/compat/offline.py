"""The public names that a build shows without RabbitMQ. Each function returns a set in the form of one list of a release."""
import functools
import json
import pathlib
import re
import tempfile
import tomllib
from xml.etree import ElementTree

import harness
import parse
import product
import released_client
from release import V0_1, V0_2, V0_3, V0_4


def commands(known=()):
    """A command may work although the first page of the help does not list it, so those in `known` are tried too."""
    found = {f"harbingerd {flag}" for flag in re.findall(r"(?<![\w-])--?[a-z][\w-]*", product.harbingerd("--help"))}
    listed = re.findall(r"^  ([a-z]+(?: [a-z]+)?)  +\S", product.harbinger("--help"), re.M)
    names = {f"harbinger {command}" for command in listed} | {line for line in known if re.fullmatch(r"harbinger( \w+)+", line)}
    for name in "harbinger", *names:
        text = product.harbinger(*name.split()[1:], "--help", statuses=(0, 2))
        if re.search(rf"^usage: {name}\b", text, re.M):
            flags = re.findall(r"^  (?:(-\w), )?(--[\w-]+)", text, re.M)
            found |= {name} | {f"{name} {flag}" for pair in flags for flag in pair if flag}
    return found


def symbols(name):
    path = product.library(name)
    soname = re.search(r"soname: \[(.*)\]", product.run("readelf", "-d", path))[1]
    return {f"SONAME {soname}"} | {line.split()[-1] for line in product.run("nm", "-D", "--defined-only", path).splitlines()}


def installed_paths():
    """Without the programs' private helpers in libexec, and the library files that are named for the full version."""
    return {path for path in product.installed() if not re.search(r"^prefix/libexec/|\.so(\.\d+){3}$", path)}


def by_meson_option(pattern):
    """Turns a pattern below the prefix, such as "share/man/man1/harbinger.1", into the form of installed_paths()."""
    folders = {"bin/": "bindir/", "include/": "includedir/", "share/man/": "mandir/", "share/": "datadir/",
               "lib*/**/systemd/": "prefix/lib/systemd/", "lib*/**/": "libdir/"}
    return next(option + pattern.removeprefix(start) for start, option in folders.items() if pattern.startswith(start))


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


def _stripped(program):
    """Without its symbols, because the name of a function can end in a public word."""
    with tempfile.TemporaryDirectory() as folder:
        product.run("strip", "-o", f"{folder}/program", program)
        return pathlib.Path(folder, "program").read_bytes()


def _programs():
    return _stripped(harness.DAEMON) + _stripped(product.installed()["bindir/harbinger"])


def header_names():
    """The AMQP headers among the programs' string constants, including those that only malformed messages get."""
    return {name.decode() for name in re.findall(rb"(x-harbinger-[a-z-]+)\0", _programs())}


def string_constants(words):
    """Those of `words` that end a string constant of the programs. The linker merges a constant with the end of a longer one."""
    code = _programs()
    return {word for word in words if word.encode() + b"\0" in code}


def _chart_file(name):
    return product.example(f"helm/harbinger/{name}").read_text(encoding="utf-8")


def alerts():
    return set(re.findall(r"alert: (\w+)", _chart_file("alerts.yaml")))


def helm_values():
    return parse.schema_values(json.loads(_chart_file("values.schema.json")))


def worker_calls():
    """The modules are parsed and not loaded, so this needs neither Celery nor Node."""
    parsers = {"celery/harbinger_celery.py": parse.python_calls, "python/harbinger_pika.py": parse.python_calls,
               "node/harbinger.mjs": parse.javascript_calls}
    return {f"{path} {line}" for path, calls in parsers.items()
            for line in calls(product.example(path).read_text(encoding="utf-8"))}


def package_names():
    """The names under which pip, npm and Maven know the worker packages."""
    def text(language, name):
        return product.worker_package(language)[name].read_text(encoding="utf-8")

    pom = ElementTree.fromstring(text("java", "pom.xml"))
    return {"pip": tomllib.loads(text("python", "pyproject.toml"))["project"]["name"],
            "npm": json.loads(text("node", "package.json"))["name"],
            "maven": [pom.findtext("{*}groupId"), pom.findtext("{*}artifactId")]}


def _file_commands(release, experiment, to_convert, more=None):
    """{command: its output} for the commands that work on the release's files."""
    trace = release.folder / "trace.hbt"
    with tempfile.TemporaryDirectory() as folder:
        commands_and_arguments = {
            "simulate": [trace, "--workers", "2", "--threads", "1"],
            "trace generate": ["prodflow", "--seconds", "5"],
            "trace convert": [*to_convert, "--out", f"{folder}/t.hbt"],
            "lab run": [release.folder / experiment, trace, "--threads", "1"],
            **(more or {}),
        }
        return {command: product.harbinger_json(*command.split(), *arguments)
                for command, arguments in commands_and_arguments.items()}


def json_of_file_commands_0_1():
    results = V0_1.folder / "lab/measured/seed-11/harbinger-fifo/messages.tsv"
    return parse.members_by_source(_file_commands(V0_1, "lab/simulated.yaml", ["--format", "results", results]), ": ")


@functools.cache
def json_of_file_commands_0_2():
    recording, = V0_2.folder.glob("recording-*")
    with tempfile.TemporaryDirectory() as folder:
        exported = pathlib.Path(folder, "log.csv")
        exported.write_text(product.harbinger("trace", "export", V0_2.folder / "trace.hbt"), encoding="utf-8")
        outputs = _file_commands(V0_2, "lab.yaml", [exported], {"advise": [recording, "--threads", "1"]})
    return parse.members_by_source({command.replace(" ", "-"): value for command, value in outputs.items()}, " ")


def json_of_file_commands_0_3():
    return parse.members_by_source({"simulate": product.harbinger_json(
        "simulate", V0_3.folder / "tenants.hbt", "--workers", "4", "--threads", "1", "-c", V0_3.folder / "fair.yaml")}, " ")


def json_of_file_commands_0_4():
    """The release also added members to the advice on the recording of 0.2.0."""
    simulated = product.harbinger_json("simulate", V0_4.folder / "fields.hbt", "--workers", "4", "--threads", "1")
    return json_of_file_commands_0_2() | parse.members_by_source({"simulate": simulated}, " ")


def json_of_daemon_commands():
    """With one dead letter and one learned key, so that no list is empty."""
    grpc = released_client.need_grpc()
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
            return parse.members_by_source({
                "/keys": json.loads(daemon.http("/keys?limit=1")[1]),
                "/why": json.loads(daemon.http(f"/why?key={key}")[1]),
                "keys": product.harbinger_json("keys", *http),
                "why": product.harbinger_json("why", key, *http),
                "status": product.harbinger_json("status", *rpc),
                "dlq list": product.harbinger_json("dlq", "list", *rpc),
                "dlq show": product.harbinger_json("dlq", "show", dead.message_id, *rpc),
                "drain": product.harbinger_json("drain", *rpc),
            }, ": ")
