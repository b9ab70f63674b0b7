"""Renders the Helm chart, and runs the daemon of a rendered pod."""
import base64
import functools
import os
import pathlib
import shutil
import subprocess
import sys
import tempfile

import yaml

TESTS = pathlib.Path(__file__).resolve().parents[1]
sys.path += [str(TESTS / folder) for folder in ("lib", "system/replicas", "packages")]
import harness  # noqa: E402
import workers  # noqa: E402

CHART = harness.ROOT / "deploy/helm/harbinger"
EXAMPLES = SIDECAR, IN_POD, PROXY, PROXY_IN_POD = "keda", "in-pod", "proxy", "proxy-in-pod"
PROXIES = PROXY, PROXY_IN_POD
TOKEN = "0123456789abcdef0123456789abcdef"
SECRETS = {("harbinger", "password"): "guest", ("http", "token"): TOKEN}
WITH_TOKEN = {"tokenSecret": {"name": "http"}}


@functools.cache
def program(name):
    """The path of helm, or of a program of the cluster."""
    found = harness.from_conda(name, "conda-kubernetes", "helm" if name == "helm" else "cluster")
    return f"{found}/{name}"


def run(*command, succeeds=True, **options):
    """Returns the standard output, or all the output of a command that must fail."""
    done = subprocess.run(list(map(str, command)), capture_output=True, text=True, check=False, timeout=300, **options)
    assert (done.returncode == 0) == succeeds, f"{command}: exit code {done.returncode}: {done.stderr}{done.stdout}"
    return done.stdout if succeeds else done.stderr + done.stdout


def helm(*words, example=None, values=None, kubeconfig=os.devnull, succeeds=True):
    """`values` override those of the example, which is one of EXAMPLES."""
    files = ["--values", CHART / f"examples/{example}.yaml"] if example else []
    return run(program("helm"), *words, *files, "--values=-", f"--kubeconfig={kubeconfig}", input=yaml.safe_dump(values or {}),
               succeeds=succeeds)


def render(example=PROXY, values=None):
    """Returns {kind: object} of the release "harbinger" in the namespace "shop"."""
    text = helm("template", "harbinger", CHART, "--namespace=shop", example=example, values=values)
    return {part["kind"]: part for part in yaml.safe_load_all(text) if part}


def notes(example: str, values: "dict | None" = None) -> str:
    """What `helm install` prints. `helm template` leaves that out, so a copy of the chart renders it as an object."""
    with tempfile.TemporaryDirectory() as folder:
        copy = shutil.copytree(CHART, pathlib.Path(folder) / "harbinger")
        template = 'text: {{ include "harbinger/templates/NOTES.txt" . | toJson }}'
        (copy / "templates/notes.yaml").write_text(template, encoding="utf-8")
        return yaml.safe_load(helm("template", "harbinger", copy, "--namespace=shop", "--show-only=templates/notes.yaml",
                                   example=example, values=values))["text"]


def short_worker() -> dict:
    """The example's Deployment of a short worker, which the user applies beside the chart."""
    return yaml.safe_load((CHART / "examples/short-worker.yaml").read_text(encoding="utf-8"))


def pod_of(parts):
    return parts["Deployment"]["spec"]["template"]["spec"]


def container_of(parts):
    pod = pod_of(parts)
    return next(one for one in pod.get("initContainers", []) + pod["containers"] if one["name"] == "harbinger")


def config_of(parts):
    return yaml.safe_load(parts["ConfigMap"]["data"]["harbinger.yaml"])


def secret(parts, name, key):
    """The value in the chart's own Secret, or in one that the user has created."""
    if parts.get("Secret", {}).get("metadata", {}).get("name") == name:
        return base64.b64decode(parts["Secret"]["data"][key]).decode()
    return SECRETS[name, key]


def mount_volumes(parts, root):
    """Fills the mount points of Harbinger's container below `root`, as the kubelet would."""
    volumes = {volume["name"]: volume for volume in pod_of(parts)["volumes"]}
    for mount in container_of(parts)["volumeMounts"]:
        volume, files = volumes[mount["name"]], {}
        if "configMap" in volume:
            harness.equal(volume["configMap"]["name"], parts["ConfigMap"]["metadata"]["name"], "the ConfigMap")
            files = parts["ConfigMap"]["data"]
        elif "projected" in volume:
            files = {item["path"]: secret(parts, source["secret"]["name"], item["key"])
                     for source in volume["projected"]["sources"] for item in source["secret"]["items"]}
        folder = root / mount["mountPath"].lstrip("/")
        folder.mkdir(parents=True, exist_ok=True)
        for name, text in files.items():
            (folder / name).write_text(text, encoding="utf-8")


def config_file(parts, root):
    """Mounts the volumes for a daemon that runs outside `root`, and returns its configuration file."""
    mount_volumes(parts, root)
    file = root / "etc/harbinger/harbinger.yaml"
    file.write_text(file.read_text(encoding="utf-8").replace("/run/secrets/", f"{root}/run/secrets/"), encoding="utf-8")
    return file


def start_daemon(group, parts, uri=None, **options):
    """The pod's daemon, in the vhost of `group`. It has other addresses, logs text, and needs no management API."""
    settings = {f"{section}.listen": workers.free_address() for section in ("proxy", "http") if section in config_of(parts)}
    settings.update({"log.format": "text", "management.uri": "", "intake.ignore_rules": "[policies]"})
    uri = (uri or group.vhost.uri()).replace(":guest@", "@")
    return group.enter_context(harness.Daemon(settings, uri=uri, config=config_file(parts, group.folder), **options))
