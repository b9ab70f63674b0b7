"""Applies and installs the chart in a real kube-apiserver. The custom resources are the stand-ins of crds.py."""
import yaml

import crds
from apiserver import Apiserver
from chart import CHART, PROXIES, PROXY, PROXY_IN_POD, SIDECAR, container_of, harness, helm, program, render, run, short_worker

equal = harness.equal
KINDS = "secrets,configmaps,services,deployments,pdb,hpa,servicemonitors,prometheusrules,scaledobjects,triggerauthentications"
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
    for layout, further in ((PROXY, {"ServiceMonitor", "PrometheusRule", "ScaledObject", "TriggerAuthentication"}),
                            (PROXY_IN_POD, {"ServiceMonitor", "HorizontalPodAutoscaler"})):
        namespace, parts = _namespace(layout), render(layout)
        template = parts["Deployment"]["spec"]["template"]
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "one"}, "spec": template["spec"]}
        cluster.apply(namespace, [*parts.values(), pod])
        equal(_kinds(namespace), COMMON | further | {"Secret"}, "objects")
        # A server silently drops the fields of a feature that is switched off.
        stored, sent = container_of({"Deployment": cluster.get(namespace, "deployment/harbinger")}), container_of(parts)
        equal([stored.get(name) for name in ("lifecycle", "restartPolicy")],
              [sent.get(name) for name in ("lifecycle", "restartPolicy")])
        equal(stored["livenessProbe"], {**sent["livenessProbe"], "successThreshold": 1}, "the liveness probe")


def the_plain_manifest_passes_strict_validation():
    namespace = _namespace("plain")
    cluster.apply(namespace, yaml.safe_load_all((harness.ROOT / "deploy/kubernetes/harbinger.yaml").read_text(encoding="utf-8")))
    equal(_kinds(namespace), COMMON, "objects")


def the_short_workers_deployment_passes_strict_validation():
    namespace = _namespace("short")
    cluster.apply(namespace, [short_worker()])
    equal(_kinds(namespace), {"Deployment"}, "objects")


def the_server_refuses_a_misspelled_field_and_a_privileged_pod():
    namespace, parts = _namespace("wrong"), render()
    for kind in "Deployment", "ServiceMonitor", "PrometheusRule", "ScaledObject":
        wrong = {**parts[kind], "spec": {**parts[kind]["spec"], "misspelled": 1}}
        assert "misspelled" in cluster.apply(namespace, [wrong], succeeds=False), kind
    del container_of(parts)["securityContext"]
    assert "PodSecurity" in cluster.apply(namespace, [parts["Deployment"]], succeeds=False)


def helm_installs_upgrades_and_uninstalls():
    addresses = "shop-harbinger.helm-proxy.svc:5673", "127.0.0.1:5673", "harbinger.work.jobs"
    for layout, address in zip((*PROXIES, SIDECAR), addresses):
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


def an_upgrade_keeps_the_generated_token():
    namespace = _namespace("token")

    def deploy(*words, **config):
        helm("upgrade", "--install", "shop", CHART, f"--namespace={namespace}", *words, example=SIDECAR,
             values={"config": config}, kubeconfig=cluster.kubeconfig)
        return cluster.get(namespace, "secret/shop-harbinger-http")["data"]["token"]
    first = deploy()
    equal([deploy(mode="predictive"), deploy("--reuse-values"), deploy("--reset-then-reuse-values")], [first] * 3, "the token")
    assert "oken" not in run(program("helm"), "get", "values", "shop", f"--namespace={namespace}",
                             f"--kubeconfig={cluster.kubeconfig}")
    cluster.kubectl("delete", f"--namespace={namespace}", "secret/shop-harbinger-http")
    assert deploy() != first, "a deleted token has come back"


with Apiserver() as cluster:
    cluster.apply("default", crds.definitions())
    cluster.kubectl("wait", "--for=condition=Established", "--timeout=120s", "crd", "--all")
    print("# kube-apiserver", yaml.safe_load(cluster.kubectl("get", "--raw=/version"))["gitVersion"])
    harness.main(globals())
