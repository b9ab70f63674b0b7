"""Applies and installs the chart in a real kube-apiserver. The custom resources are the stand-ins of crds.py."""
import pathlib
import shutil
import tempfile

import yaml

import crds
from apiserver import Apiserver
from chart import CHART, LAYOUTS, SIDECAR, WITH_TOKEN, config_of, container_of, harness, helm, program, render, run

equal = harness.equal
KINDS = "configmaps,services,deployments,pdb,hpa,servicemonitors,prometheusrules,scaledobjects,triggerauthentications"
COMMON = {"ConfigMap", "Service", "Deployment", "PodDisruptionBudget"}


def _namespace(name):
    """It enforces the strictest Pod Security Standard. No controller runs that would create its service account."""
    labels = {f"pod-security.kubernetes.io/{mode}": "restricted" for mode in ("enforce", "warn")}
    cluster.apply(name, [{"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}},
                         {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "default"}}])
    return name


def _kinds(namespace):
    return {item["kind"] for item in cluster.get(namespace, KINDS)["items"]}


def both_layouts_pass_strict_validation_and_their_pods_are_admitted():
    for layout, further in (("deployment", {"ServiceMonitor", "PrometheusRule", "ScaledObject", "TriggerAuthentication"}),
                            ("sidecar", {"ServiceMonitor", "HorizontalPodAutoscaler"})):
        namespace, parts = _namespace(layout), render(layout, WITH_TOKEN)
        template = parts["Deployment"]["spec"]["template"]
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "one"}, "spec": template["spec"]}
        cluster.apply(namespace, [*parts.values(), pod])
        equal(_kinds(namespace), COMMON | further, "objects")
        # A server silently drops the fields of a feature that is switched off.
        stored, sent = container_of({"Deployment": cluster.get(namespace, "deployment/harbinger")}), container_of(parts)
        equal([stored.get(name) for name in ("lifecycle", "restartPolicy")],
              [sent.get(name) for name in ("lifecycle", "restartPolicy")])
        equal(stored["livenessProbe"], {**sent["livenessProbe"], "successThreshold": 1}, "the liveness probe")


def the_plain_manifest_passes_strict_validation():
    namespace = _namespace("plain")
    cluster.apply(namespace, yaml.safe_load_all((harness.ROOT / "deploy/kubernetes/harbinger.yaml").read_text(encoding="utf-8")))
    equal(_kinds(namespace), COMMON, "objects")


def the_server_refuses_a_misspelled_field_and_a_privileged_pod():
    namespace, parts = _namespace("wrong"), render()
    for kind in "Deployment", "ServiceMonitor", "PrometheusRule", "ScaledObject":
        wrong = {**parts[kind], "spec": {**parts[kind]["spec"], "misspelled": 1}}
        assert "misspelled" in cluster.apply(namespace, [wrong], succeeds=False), kind
    del container_of(parts)["securityContext"]
    assert "PodSecurity" in cluster.apply(namespace, [parts["Deployment"]], succeeds=False)


def helm_installs_upgrades_and_uninstalls():
    addresses = "shop-harbinger.helm-deployment.svc:5673", "127.0.0.1:5673", "harbinger.work.jobs"
    for layout, address in zip((*LAYOUTS, SIDECAR), addresses):
        namespace = _namespace(f"helm-{layout}")

        def deploy(values):
            notes = helm("upgrade", "--install", "shop", CHART, f"--namespace={namespace}", example=layout, values=values,
                         kubeconfig=cluster.kubeconfig)
            assert address in notes, notes
            return cluster.get(namespace, "deployment/shop-harbinger")["spec"]["template"]
        first = deploy({})
        assert deploy({"podDisruptionBudget": {"maxUnavailable": "50%"}}) == first, "the pods are replaced for nothing"
        assert deploy({"config": {"mode": "predictive"}}) != first, "the pods keep the old configuration"
        run(program("helm"), "uninstall", "shop", f"--namespace={namespace}", f"--kubeconfig={cluster.kubeconfig}")
        equal(_kinds(namespace), set(), "objects that are left")


def an_upgrade_gives_the_new_defaults_only_to_a_new_sidecar():
    recommended = {"wait_for_workers": True, "routing_key": "original"}

    def deploy(namespace, folder, example=SIDECAR, **work):
        helm("upgrade", "--install", "shop", folder, f"--namespace={namespace}", example=example,
             values={"config": {"work": work}} if work else {}, kubeconfig=cluster.kubeconfig)
        return config_of({"ConfigMap": cluster.get(namespace, "configmap/shop-harbinger")}).get("work")
    with tempfile.TemporaryDirectory() as name:
        # Up to release 0.5.0 the chart had no defaults for the section `work`.
        old = shutil.copytree(CHART, pathlib.Path(name, "harbinger"))
        template = old / "templates/_config.tpl"
        template.write_text(template.read_text(encoding="utf-8").replace("toJson $defaults", "toJson dict"), encoding="utf-8")
        namespace = _namespace("old-sidecar")
        equal([deploy(namespace, folder) for folder in (old, CHART, CHART)], [None] * 3, "an existing sidecar")
        equal(deploy(namespace, CHART, routing_key="original"), {"routing_key": "original"}, "one that opts in")
    namespace = _namespace("new-sidecar")
    equal([deploy(namespace, CHART) for _ in range(2)], [recommended] * 2, "a new sidecar, and its upgrade")
    namespace = _namespace("old-proxy")
    equal([deploy(namespace, CHART, example) for example in ("deployment", SIDECAR)], [None, recommended], "a change of backend")


with Apiserver() as cluster:
    cluster.apply("default", crds.definitions())
    cluster.kubectl("wait", "--for=condition=Established", "--timeout=120s", "crd", "--all")
    print("# kube-apiserver", yaml.safe_load(cluster.kubectl("get", "--raw=/version"))["gitVersion"])
    harness.main(globals())
