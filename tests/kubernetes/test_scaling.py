"""Asks two real replicas what the chart's ScaledObject and HPA would ask. Neither KEDA nor prometheus-adapter runs."""
import json
import math
import urllib.parse
import urllib.request

import yaml

import chart
from chart import CHART, SECRETS, SIDECAR, WITH_TOKEN, harness, render, start_daemon
from prometheus import Prometheus, job

from group import JOBS, Group

equal, wait_until = harness.equal, harness.wait_until


def _ask_as_keda(parts, daemon):
    """Returns None while the daemon cannot tell."""
    metadata = parts["ScaledObject"]["spec"]["triggers"][0]["metadata"]
    secret, = parts["TriggerAuthentication"]["spec"]["secretTargetRef"]
    url = urllib.parse.urlsplit(metadata["url"])
    equal((url.netloc, metadata["authMode"], secret["parameter"]), ("harbinger.shop.svc:9690", "bearer", "token"))
    request = urllib.request.Request(url._replace(netloc=daemon.settings["http.listen"]).geturl(),
                                     headers={"Authorization": f"Bearer {chart.secret(parts, secret['name'], secret['key'])}"})
    try:
        with urllib.request.urlopen(request, timeout=60) as answer:
            return json.load(answer)[metadata["valueLocation"]]
    except urllib.error.HTTPError as error:
        equal(error.code, 503, "the status")
        return None


def _hpa_query(parts):
    """The query that prometheus-adapter makes of the shipped rule and the HPA's selector."""
    rule, = yaml.safe_load((CHART / "examples/prometheus-adapter.yaml").read_text(encoding="utf-8"))["rules"]["external"]
    metric = parts["HorizontalPodAutoscaler"]["spec"]["metrics"][0]["external"]["metric"]
    assert rule["seriesQuery"].startswith(metric["name"] + "{"), rule
    labels = {**metric["selector"]["matchLabels"], "namespace": "shop"}
    return rule["metricsQuery"].replace("<<.Series>>", metric["name"]).replace(
        "<<.LabelMatchers>>", ",".join(f'{name}="{value}"' for name, value in labels.items()))


def keda_sees_work_without_any_worker_at_each_replica():
    with Group() as group:
        queue = group.vhost.declare("mail & more")
        parts = render(values={**WITH_TOKEN, "config": {"queues": [{"name": JOBS}, {"name": queue}]},
                               "autoscaling": {"queue": queue, "vhost": group.vhost.name}})
        daemons = [start_daemon(group, parts) for _ in range(2)]

        def answers():
            return [_ask_as_keda(parts, daemon) for daemon in daemons]
        group.publish(100)  # to the other queue
        wait_until(lambda: answers() == [0, 0], what=answers)
        group.publish(1, queue=queue)
        wait_until(lambda: all(answers()), what=answers)


def keda_scales_the_workers_of_the_sidecar_from_zero_and_back():
    with Group() as group:
        parts = render(SIDECAR)
        daemons = [start_daemon(group, parts) for _ in range(2)]

        def answers():
            return [_ask_as_keda(parts, daemon) for daemon in daemons]
        wait_until(lambda: answers() == [0, 0], what=answers)
        group.publish(1)
        wait_until(lambda: all(answers()), what=answers)
        method, properties, _ = next(group.channel.consume(f"harbinger.work.{JOBS}", inactivity_timeout=60))
        report = {"id": properties.headers["x-harbinger-id"], "duration_ms": 10, "outcome": "ok"}
        group.channel.basic_publish("harbinger.reports", "", json.dumps(report))
        group.channel.basic_ack(method.delivery_tag)
        wait_until(lambda: answers() == [0, 0], what=answers)  # although the idle worker is still there


def an_hpa_counts_a_queue_once_whatever_the_replicas():
    with Group() as group:
        other = group.vhost.declare("other")
        values = {**WITH_TOKEN, "config": {"queues": [{"name": JOBS}, {"name": other}]}}
        keda, hpa = render(values=values), render(values={**values, "autoscaling": {"kind": "hpa", "minReplicas": 1}})
        daemons = [start_daemon(group, hpa) for _ in range(2)]
        secret = hpa["ServiceMonitor"]["spec"]["endpoints"][0]["authorization"]["credentials"]
        # The Prometheus Operator adds these two labels.
        scrape = job("harbinger", [daemon.settings["http.listen"] for daemon in daemons],
                     {"namespace": "shop", "service": hpa["Service"]["metadata"]["name"]},
                     authorization={"credentials": SECRETS[secret["name"], secret["key"]]})
        prometheus = group.enter_context(Prometheus([scrape]))
        group.publish(120)
        group.publish(60, queue=other)
        prometheus.wait_for("count(harbinger_wanted_slots > 0) == 4")

        def figures():
            return prometheus.query(_hpa_query(hpa))[0], _ask_as_keda(keda, daemons[0]) or 0
        wait_until(lambda: math.isclose(*figures(), rel_tol=0.01), what=figures)


harness.main(globals())
