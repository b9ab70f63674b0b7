"""With the values of a release, the Helm chart renders objects with the same names. Needs helm, but no RabbitMQ or cluster.

`helm upgrade` fails if a selector changes, and workers and Secrets depend on the names.
"""
import importlib
import os
import pathlib
import sys

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[1] / "lib"))
import harness  # noqa: E402
import product  # noqa: E402
from release import V0_3, V0_4, V0_5, assert_same  # noqa: E402


def _render(values):
    """{"KIND NAME": spec} of the chart's objects."""
    harness.need("yaml")
    yaml = importlib.import_module("yaml")
    folder = harness.from_conda("helm", "conda-kubernetes", "helm")
    text = product.run(f"{folder}/helm", "template", "shop", product.example("helm/harbinger/Chart.yaml").parent,
                       "--values", values, f"--kubeconfig={os.devnull}")
    return {f"{part['kind']} {part['metadata']['name']}": part.get("spec") for part in yaml.safe_load_all(text) if part}


def _assert_same_names(release, values):
    parts = _render(release.folder / values)
    deployment, service = parts["Deployment shop-harbinger"], parts["Service shop-harbinger"]
    secrets = [source["secret"] for volume in deployment["template"]["spec"]["volumes"]
               for source in volume.get("projected", {}).get("sources", ())]
    assert_same(release.expected(values), {
        "objects": dict.fromkeys(parts, True), "selector": sorted(map(list, deployment["selector"]["matchLabels"].items())),
        "ports": {port["name"]: port["port"] for port in service["ports"]},
        "secrets": {secret["name"]: secret["items"][0]["key"] for secret in secrets}})


def the_values_of_each_layout_give_the_same_names():
    _assert_same_names(V0_3, "helm-deployment.yaml")
    _assert_same_names(V0_3, "helm-sidecar.yaml")


def the_values_of_backend_rabbitmq_give_the_same_names():
    _assert_same_names(V0_4, "helm-rabbitmq.yaml")


def the_values_with_both_backends_give_the_same_names():
    _assert_same_names(V0_5, "helm-sidecar.yaml")


harness.main(globals())
