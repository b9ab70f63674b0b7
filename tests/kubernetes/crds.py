"""Small stand-ins for the custom resources of the Prometheus Operator and of KEDA, written for this test.

They are not the projects' own definitions. They have only the fields that the chart uses, with the names and types that the
projects' Go types give them, so a cluster refuses any other field. Check a new field against those types before you add it.
"""
SECRET_KEY = {"name": str, "key": str}
SPECS = {
    ("monitoring.coreos.com/v1", "ServiceMonitor"): {
        "jobLabel": str, "selector": {"matchLabels": dict},
        "endpoints": [{"port": str, "path": str, "scheme": str, "interval": str, "authorization": {"credentials": SECRET_KEY}}]},
    ("monitoring.coreos.com/v1", "PrometheusRule"): {
        "groups": [{"name": str, "rules": [{"alert": str, "expr": str, "for": str, "labels": dict, "annotations": dict}]}]},
    ("keda.sh/v1alpha1", "ScaledObject"): {
        "scaleTargetRef": {"name": str}, "minReplicaCount": int, "maxReplicaCount": int, "pollingInterval": int,
        "fallback": {"failureThreshold": int, "replicas": int, "behavior": str},
        "triggers": [{"type": str, "metricType": str, "metadata": dict, "authenticationRef": {"name": str}}]},
    ("keda.sh/v1alpha1", "TriggerAuthentication"): {"secretTargetRef": [{"parameter": str, **SECRET_KEY}]},
}


def _schema(shape):
    if isinstance(shape, dict):
        return {"type": "object", "properties": {name: _schema(field) for name, field in shape.items()}}
    if isinstance(shape, list):
        return {"type": "array", "items": _schema(shape[0])}
    if shape is dict:
        return {"type": "object", "additionalProperties": _schema(str)}
    return {"type": {str: "string", int: "integer"}[shape]}


def definitions():
    for (api, kind), spec in SPECS.items():
        (group, version), plural = api.split("/"), kind.lower() + "s"
        yield {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition",
               "metadata": {"name": f"{plural}.{group}"},
               "spec": {"group": group, "scope": "Namespaced", "names": {"kind": kind, "plural": plural},
                        "versions": [{"name": version, "served": True, "storage": True,
                                      "schema": {"openAPIV3Schema": _schema({"spec": spec})}}]}}
