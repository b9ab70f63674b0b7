"""The examples set the sidecar up as `harbinger init` does, and the Compose example runs its tasks.

No container engine runs. The test follows the worker's Dockerfile in a virtual environment that sees this machine's Celery.
"""
import contextlib
import json
import pathlib
import re
import shutil
import subprocess
import sys
import tempfile
from typing import Any

import yaml

sys.path += [str(pathlib.Path(__file__).resolve().parents[2] / folder) for folder in ("kubernetes", "system/integration")]
import chart  # noqa: E402
from chart import harness, run  # noqa: E402
from vhost import Vhost  # noqa: E402

equal, wait_until = harness.equal, harness.wait_until
CLI = harness.BUILD / "src/cli/harbinger"
CONTAINER = harness.ROOT / "deploy/container"
MANAGEMENT = f"http://127.0.0.1:{harness.fact('http')}"
# These options depend on where the daemon runs.
LOCAL = (("amqp", "uri"), ("amqp", "password_file"), ("http", "listen"), ("http", "token_file"),
         ("log", "format"), ("snapshot", "path"))


def _load(file: pathlib.Path) -> Any:
    return yaml.safe_load(file.read_text(encoding="utf-8"))


def _settings(text: str) -> dict[str, Any]:
    """Every option that the daemon would run with, except the addresses, paths and queue names."""
    read = yaml.safe_load(run(harness.DAEMON, "--print-config", "--config=/dev/stdin", input=text))
    for section, option in LOCAL:
        del read[section][option]
    read["management"]["uri"] = bool(read["management"]["uri"])
    read["queues"] = [{**entry, "name": bool(entry["name"])} for entry in read["queues"]]
    return read


def _assert_like_init(text: str) -> None:
    with Vhost() as v:
        written = run(CLI, "init", "--backend=sidecar", f"--uri={v.uri()}", f"--management={MANAGEMENT}",
                      f"--queue={v.declare('jobs')}", "--out=-")
    got, wanted = _settings(text), _settings(written)
    equal({name: (got[name], value) for name, value in wanted.items() if got[name] != value}, {}, "the example and init")
    equal(yaml.safe_load(text)["backend"], "sidecar")


def the_minimal_file_has_the_settings_of_init() -> None:
    _assert_like_init((harness.ROOT / "config/harbinger-minimal.yaml").read_text(encoding="utf-8"))


def the_compose_example_has_the_settings_of_init() -> None:
    service = _load(CONTAINER / "compose.yaml")["services"]["harbinger"]
    equal((list(service["environment"]), service.get("command")), (["HARBINGER_AMQP_URI"], None), "overrides of the file")
    equal(service["volumes"], ["./harbinger.yaml:/etc/harbinger/harbinger.yaml:ro", "learned:/var/lib/harbinger"])
    _assert_like_init((CONTAINER / "harbinger.yaml").read_text(encoding="utf-8"))


def the_chart_has_the_settings_of_init() -> None:
    for example in chart.SIDECAR, chart.IN_POD:
        _assert_like_init(chart.render(example)["ConfigMap"]["data"]["harbinger.yaml"])


def the_plain_manifest_has_the_settings_of_init() -> None:
    config_map = next(yaml.safe_load_all((harness.ROOT / "deploy/kubernetes/harbinger.yaml").read_text(encoding="utf-8")))
    _assert_like_init(config_map["data"]["harbinger.yaml"])


def the_definitions_and_the_manual_page_grant_what_init_prints() -> None:
    definitions = _load(harness.ROOT / "deploy/rabbitmq/definitions.json")
    granted, = definitions["permissions"]
    with Vhost() as v, tempfile.TemporaryDirectory() as folder:
        user = v.user("^$", "^$", "^$")
        harness.ctl("set_user_tags", user, definitions["users"][0]["tags"])
        done = subprocess.run([CLI, "init", "--backend=sidecar", f"--uri={v.uri(user)}",
                               f"--management={MANAGEMENT}", f"--queue={v.declare('jobs')}"],
                              cwd=folder, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    commands = [re.findall("'(.*?)'", line) for line in done.stdout.splitlines() if "set_permissions" in line]
    equal(len(commands), 2, f"the commands for the daemon and for the workers in {done.stdout}")
    equal([granted[kind] for kind in ("configure", "write", "read")], commands[0], "the definitions")
    page = (harness.ROOT / "deploy/man/harbingerd.8").read_text(encoding="utf-8").replace("\\e", "\\")
    shown = re.findall(r"^rabbitmqctl set_permissions(.*?)^\.Ed", page, re.M | re.S)
    equal([re.findall("'(.*?)'", command) for command in shown], commands, "harbingerd(8)")


def _build(dockerfile: pathlib.Path, folder: pathlib.Path) -> tuple[list[str], dict[str, Any]]:
    """Follows the instructions, with a folder for each stage. Returns the command, and the options with which to run it."""
    run(sys.executable, "-m", "venv", "--system-site-packages", "--without-pip", folder / "venv")
    (folder / "venv/bin/pip").write_text('#!/bin/sh\nexec python -m pip "$@"\n', encoding="ascii")
    (folder / "venv/bin/pip").chmod(0o755)
    # pip reads this value of PIP_NO_BUILD_ISOLATION as "do not isolate".
    env = {"PATH": f"{folder}/venv/bin:/usr/bin:/bin", "PIP_NO_INDEX": "1", "PIP_NO_BUILD_ISOLATION": "0", "HOME": str(folder)}
    root = here = folder
    command = []
    for instruction, rest in re.findall(r"^([A-Z]+) (.*)", dockerfile.read_text(encoding="utf-8"), re.M):
        words = rest.split()
        if instruction == "FROM":
            root = folder / (words[2] if len(words) > 1 else "image")
        elif instruction == "WORKDIR":
            here = root / rest.lstrip("/")
            here.mkdir(parents=True)
        elif instruction == "COPY":
            context = folder / words[0].removeprefix("--from=") if len(words) > 2 else harness.ROOT
            source = context / words[-2].lstrip("/")
            if source.is_dir():
                shutil.copytree(source, here / words[-1], dirs_exist_ok=True)
            else:
                shutil.copy(source, here / words[-1])
        elif instruction == "RUN":
            run("sh", "-c", rest, cwd=here, env=env)
        elif instruction == "ENV":
            env.update(word.split("=", 1) for word in words)
        elif instruction == "CMD":
            command = json.loads(rest)
        else:
            equal(instruction, "USER", "the only instruction that the test leaves out")
    return command, {"cwd": here, "env": env}


def the_composed_worker_runs_its_tasks_through_the_sidecar() -> None:
    worker = _load(CONTAINER / "compose.yaml")["services"]["worker"]
    equal((CONTAINER / worker["build"]["context"]).resolve(), harness.ROOT, "the build's context")
    with contextlib.ExitStack() as stack:
        folder = pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        command, options = _build(harness.ROOT / worker["build"]["dockerfile"], folder)
        stack.enter_context(harness.permitted("transient_nonexcl_queues"))
        v = stack.enter_context(Vhost())
        variable, = worker["environment"]
        options["env"][variable] = v.uri()
        daemon = stack.enter_context(harness.Daemon({"management.uri": MANAGEMENT}, uri=v.uri(), wait=False,
                                                    config=CONTAINER / "harbinger.yaml"))
        process = stack.enter_context(subprocess.Popen(command, stdin=subprocess.DEVNULL, stdout=sys.stderr, **options))
        stack.callback(process.terminate)
        daemon.wait_log("event=ready")
        wait_until(lambda: sum(harness.prefetches("celery", "^harbinger[.]", v.name)) >= 250, what="room for the tasks")
        assert run("python", "photos.py", **options).endswith("All tasks are done.\n")
        # The worker also consumes the queue "celery", so it may get some of the 250 tasks directly.
        wait_until(lambda: daemon.status()["predictor"]["learned"] >= 125, what=lambda: daemon.status()["predictor"])


harness.main(globals())
