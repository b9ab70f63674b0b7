"""The build under test. Its files are found by where they are installed, so they may move in the source tree."""
import contextlib
import functools
import json
import os
import pathlib
import re
import socket
import subprocess

import harness

# Variables such as HARBINGER_HTTP would change what the programs do.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("HARBINGER_")}


def _meson_info(name):
    return json.loads((harness.BUILD / f"meson-info/intro-{name}.json").read_text(encoding="utf-8"))


@functools.cache
def installed():
    """{installed path: file in the build or source tree}. A path begins with the meson option that places it.

    This reads meson's plan, because `meson install` would overwrite the install log that another test uses.
    """
    options = {option["name"]: option["value"] for option in _meson_info("buildoptions")}
    prefix = pathlib.Path(options["prefix"])
    folders = {name: prefix / options[name] for name in ("mandir", "bindir", "includedir", "datadir")}
    files = {}
    for source, target in _meson_info("installed").items():
        source, target = pathlib.Path(source), pathlib.Path(target)
        # The libdir may be plain "lib", where the systemd unit goes in any case.
        libraries = {"libdir": prefix / options["libdir"]} if "systemd" not in target.parts else {}
        option, folder = next(item for item in {**folders, **libraries, "prefix": prefix}.items()
                              if target.is_relative_to(item[1]))
        for file in [path for path in source.rglob("*") if path.is_file()] if source.is_dir() else [source]:
            files[str(option / target.relative_to(folder) / file.relative_to(source))] = file
    return files


def example(path):
    return installed()[f"datadir/doc/harbinger/examples/{path}"]


def worker_package(language):
    """{path within the installed package: file}"""
    folder = f"datadir/harbinger/clients/{language}/"
    return {path.removeprefix(folder): file for path, file in installed().items() if path.startswith(folder)}


def library(name):
    return next(file for path, file in installed().items() if re.fullmatch(rf"libdir/{name}\.so(\.\d+){{3}}", path))


def run(*words, statuses=(0,), env=None):
    """Runs a program to its end and returns its standard output."""
    done = subprocess.run([str(word) for word in words], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                          env={**ENVIRONMENT, "LC_ALL": "C", **(env or {})}, timeout=120, check=False)
    assert done.returncode in statuses, f"{' '.join(map(str, words))}: exit status {done.returncode}:\n{done.stderr}"
    return done.stdout


def harbingerd(*words, **options):
    return run(harness.DAEMON, *words, **options)


def harbinger(*words, **options):
    return run(installed()["bindir/harbinger"], *words, **options)


def harbinger_json(*words, **options):
    return json.loads(harbinger(*words, "--json", **options))


def address(daemon, listener):
    """HOST:PORT of the daemon's "http", "rpc" or "proxy" listener."""
    daemon.wait_log(f"event={listener}.up")
    return re.search(rf"event={listener}\.up address=(\S+)", daemon.log())[1]


def proxy_port(daemon):
    return int(address(daemon, "proxy").split(":")[1])


def http_json(daemon, path):
    return json.loads(daemon.http(path)[1])


def samples_by_key(daemon, query=""):
    return {key["key"]: key["samples"] for key in http_json(daemon, "/keys" + query)["keys"]}


def fields_by_key(rows):
    """The name of each chosen field among the rows of /keys or of `harbinger keys`."""
    return {row["key"]: row["field"]["name"] for row in rows if row["field"]}


def listeners(backend):
    """Settings that choose a backend and put its listeners on free ports."""
    proxy = {"proxy.listen": "127.0.0.1:0"} if backend == "harbinger" else {}
    return {"backend": backend, "rpc.listen": "127.0.0.1:0", **proxy}


@contextlib.contextmanager
def running_daemon(settings=None, kind=harness.Daemon, **options):
    """A daemon that ends with a clean stop, which is also when a sanitizer reports leaks."""
    with kind(settings, **options) as daemon:
        yield daemon
        harness.equal(daemon.stop(), 0, "the daemon's exit status")


@contextlib.contextmanager
def offline_daemon(settings=None, **options):
    """A daemon without RabbitMQ: its URI names a port that is ours and refuses connections."""
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        uri = f"amqp://guest:guest@127.0.0.1:{closed.getsockname()[1]}/%2f"
        with running_daemon(settings, uri=uri, wait=False, **options) as daemon:
            daemon.wait_log("link.down")
            yield daemon
