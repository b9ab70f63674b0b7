"""How each library's puppet is started, with its package and without."""
import dataclasses
import os
import pathlib
import shutil
import subprocess
import sys

import harness
import packaged

PUPPETS = pathlib.Path(__file__).resolve().parent / "puppets"
CLIENTS = harness.ROOT / "deploy/clients"
JARS = [f"/usr/share/java/{name}.jar" for name in ("amqp-client", "slf4j-api", "slf4j-nop")]


@dataclasses.dataclass
class Driver:
    """The two commands, and what the library itself can do."""
    plain: list
    packaged: list
    recovers: bool = False  # it reconnects and subscribes again by itself
    has_transactions: bool = True
    tells_of_cancels: bool = True
    has_synchronous_handlers: bool = True
    refuses_settings_at_start: bool = True  # or else at its first consumer
    no_priority: int | None = None  # what the handler sees if a job has none


def python(folder, puppet, interpreter=sys.executable, clients=CLIENTS, **abilities):
    packaged.pip_install(folder, interpreter, clients / "python")
    plain = [interpreter, PUPPETS / puppet]
    return Driver(plain, ["env", f"PYTHONUSERBASE={folder}", *plain], refuses_settings_at_start=False, **abilities)


def _pika(folder):
    return python(folder, "pika_puppet.py")


def _aio_pika(folder):
    harness.need("aio_pika")
    return python(folder, "aio_pika_puppet.py", recovers=True, tells_of_cancels=False, no_priority=0,
                  has_synchronous_handlers=False)


def celery(folder):
    """Its puppet cannot play the contract, so it is not among the INSTALLERS. Quorum queues need Celery 5.5 or later."""
    return python(folder, "celery_puppet.py", harness.from_conda("Celery 5.6", "conda-celery"))


def _amqplib(folder):
    shutil.copytree(harness.node_modules("deploy/examples/node", "node") / "node_modules", folder / "node_modules")
    shutil.copytree(CLIENTS / "node", folder / "node_modules/harbinger-worker", ignore=shutil.ignore_patterns("node_modules"))
    node, puppet = ["env", f"--chdir={folder}", harness.nodejs()], shutil.copy(PUPPETS / "amqplib_puppet.js", folder)
    return Driver([*node, puppet], [*node, "--require", "harbinger-worker/register", puppet], has_transactions=False)


def _java(folder):
    harness.need("java")
    quick_start = ["-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"]
    path = ":".join([str(folder), *JARS])
    subprocess.run(["javac", *(f"-J{option}" for option in quick_start), "-cp", path, "-d", folder, PUPPETS / "Puppet.java",
                    *CLIENTS.glob("java/src/main/java/**/*.java")], stdout=sys.stderr, check=True)
    java = ["java", *quick_start, "-cp", path, "Puppet"]
    return Driver([*java, "com.rabbitmq.client.ConnectionFactory"], [*java, "harbinger.worker.HarbingerConnectionFactory"],
                  recovers=True)


def build_go(sources, folder):
    """Builds the Go files of `sources` with Debian's amqp091-go, and returns the program."""
    harness.need("go")
    settings = {"GO111MODULE": "off", "GOPATH": "/usr/share/gocode", "GOCACHE": str(harness.BUILD / "frameworks/go-cache")}
    subprocess.run(["/usr/bin/go", "build", "-o", folder / "worker"], cwd=sources, env={**os.environ, **settings},
                   stdout=sys.stderr, check=True)
    return folder / "worker"


def _go(folder):
    program = build_go(PUPPETS / "go", folder)
    return Driver([program, "plain"], [program], has_transactions=False, no_priority=0)


# Each function installs its package into an empty folder, and returns a Driver.
INSTALLERS = {"pika": _pika, "aio-pika": _aio_pika, "amqplib": _amqplib, "java": _java}
# These are no packages, and play only the scenarios that safety.py lists.
EXAMPLES = {"go": _go}
