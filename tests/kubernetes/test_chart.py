"""What the Helm chart renders, and which values it refuses. Needs neither RabbitMQ nor a cluster."""
import hashlib
import pathlib
import re
import sys
import tempfile

import yaml

import chart
from chart import (CHART, EXAMPLES, IN_POD, PROXY, PROXY_IN_POD, SIDECAR, WITH_TOKEN, config_of, container_of, harness, helm,
                   pod_of, render, run)

import frozen
import kubelet

equal = harness.equal


def helm_lint_accepts_the_examples():
    for example in EXAMPLES:
        said = helm("lint", "--strict", CHART, example=example, values=WITH_TOKEN)
        assert "1 chart(s) linted, 0 chart(s) failed" in said, said


def the_chart_has_the_daemons_version():
    version = run(harness.DAEMON, "--version").split()[1]
    equal(yaml.safe_load((CHART / "Chart.yaml").read_text(encoding="utf-8"))["version"], version, "the chart's version")
    equal(container_of(render())["image"], f"registry.example/harbinger:{version}", "the image")


def the_daemon_accepts_the_configuration_and_finds_its_secrets():
    values = {**WITH_TOKEN, "shutdownSeconds": 600, "config": {
        "broker": {"max_messages": 2000000}, "management": {"uri": "http://rabbitmq:15672"}}}
    for example in EXAMPLES:
        with tempfile.TemporaryDirectory() as root:
            file = chart.config_file(render(example, values), pathlib.Path(root))
            assert run(harness.DAEMON, "--check", "--config", file).startswith(f"{file}: ok\n")
            read = yaml.safe_load(run(harness.DAEMON, "--print-config", "--config", file))
        equal((read["broker"]["max_messages"], read["shutdown"]["timeout"], read["rpc"]["listen"]), (2000000, "10min", ""))
        assert read["http"]["token_file"] and read["amqp"]["password_file"], read


def the_service_and_the_probes_lead_to_the_daemons_ports():
    only_http = {"http": "http"}
    for example, open_sections in (PROXY, {"amqp": "proxy", **only_http}), (PROXY_IN_POD, only_http), (SIDECAR, only_http):
        parts = render(example)
        container, service, config = container_of(parts), parts["Service"]["spec"], config_of(parts)
        addresses = {port["name"]: f"0.0.0.0:{port['containerPort']}" for port in container["ports"]}
        equal({port["name"]: addresses[port["targetPort"]] for port in service["ports"]},
              {name: config[section]["listen"] for name, section in open_sections.items()}, "the Service's ports")
        equal({addresses[container[f"{kind}Probe"]["httpGet"]["port"]] for kind in ("startup", "liveness", "readiness")},
              {config["http"]["listen"]}, "the probes' port")
        labels = parts["Deployment"]["spec"]["template"]["metadata"]["labels"]
        equal([service["selector"], parts["PodDisruptionBudget"]["spec"]["selector"]["matchLabels"]], [labels] * 2, "selectors")


def a_rollout_waits_for_the_running_jobs():
    parts = render(values={"shutdownSeconds": 600})
    pause_s = container_of(parts)["lifecycle"]["preStop"]["sleep"]["seconds"]
    assert pod_of(parts)["terminationGracePeriodSeconds"] > pause_s + 600 + 5, "a stalled disk adds five seconds"
    equal(parts["Deployment"]["spec"]["strategy"]["rollingUpdate"]["maxUnavailable"], 0, "pods that a rollout takes away")
    equal(parts["Service"]["spec"]["sessionAffinity"], "ClientIP", "who gets the events of Celery's workers")


def in_a_workers_pod_harbinger_starts_first_and_listens_on_loopback():
    own = {"initContainers": [{"name": "migrate", "image": "shop"}], "volumes": [{"name": "tmp", "emptyDir": {}}]}
    parts = render(PROXY_IN_POD, {"podSpec": own})
    pod = pod_of(parts)
    equal([(one["name"], one.get("restartPolicy")) for one in pod["initContainers"] + pod["containers"]],
          [("harbinger", "Always"), ("migrate", None), ("worker", None)], "containers")
    equal(pod["volumes"][-1], own["volumes"][0], "the worker's volume")
    equal(config_of(parts)["proxy"]["listen"], "127.0.0.1:5673")
    assert "replicas" not in parts["Deployment"]["spec"], "an upgrade would undo the autoscaler's work"


def the_sidecar_has_no_proxy_in_either_layout():
    for parts in render(SIDECAR), render(IN_POD):
        container, service, config = container_of(parts), parts["Service"]["spec"], config_of(parts)
        equal((config["backend"], config["mode"]), ("sidecar", "shadow"))
        said = yaml.safe_dump([container, service, config])
        assert not re.search("5673|proxy|preStop|sessionAffinity", said), said
        assert service["publishNotReadyAddresses"], "the autoscaler would be blind while the sidecar cannot forward"


def the_chart_adds_no_option_for_the_work_queue_or_grpc():
    for example in EXAMPLES:
        equal({"work", "rpc"} & set(config_of(render(example))), set(), example)


def without_a_secret_of_the_user_all_parts_share_a_new_token():
    parts, again = render(SIDECAR), render(SIDECAR)
    wanted = {"name": "harbinger-http", "key": "token"}
    token = chart.secret(parts, **wanted)
    assert re.fullmatch(r"\w{48}", token) and token != chart.secret(again, **wanted), token
    with tempfile.TemporaryDirectory() as root:
        config = yaml.safe_load(chart.config_file(parts, pathlib.Path(root)).read_text(encoding="utf-8"))
        equal(pathlib.Path(config["http"]["token_file"]).read_text(encoding="ascii"), token, "the daemon's token")
    equal(parts["ServiceMonitor"]["spec"]["endpoints"][0]["authorization"], {"credentials": wanted})
    equal(parts["TriggerAuthentication"]["spec"]["secretTargetRef"], [{"parameter": "token", **wanted}])
    equal(parts["Deployment"]["spec"]["template"]["metadata"]["annotations"]["checksum/token"],
          hashlib.sha256(parts["Secret"]["data"]["token"].encode()).hexdigest(), "what replaces the pods with the token")
    notes = chart.notes(SIDECAR)
    assert "get secret harbinger-http" in notes and token not in notes, notes
    assert render(SIDECAR, WITH_TOKEN) == render(SIDECAR, WITH_TOKEN) and "Secret" not in render(SIDECAR, WITH_TOKEN)


def the_notes_explain_policies_until_the_values_settle_them():
    for config, is_explained in (({}, False), ({"management": None}, True),
                                 ({"management": None, "intake": {"ignore_rules": ["policies"]}}, False)):
        equal("config.intake.ignore_rules" in chart.notes(SIDECAR, {"config": config}), is_explained, str(config))


def one_entry_with_the_proxy_brings_its_port_back():
    values = {"config": {"queues": [{"name": "jobs"}, {"match": "mail.*", "backend": "proxy"}]}}
    parts, notes = render(SIDECAR, values), chart.notes(SIDECAR, values)
    equal([port["port"] for port in parts["Service"]["spec"]["ports"]], [9690, 5673])
    assert "harbinger.shop.svc:5673" in notes and notes.count("use_work_queue") == 1, notes
    with tempfile.TemporaryDirectory() as root:
        run(harness.DAEMON, "--check", "--config", chart.config_file(parts, pathlib.Path(root)))


def the_notes_tell_the_workers_what_to_do():
    notes = chart.notes(PROXY)
    assert notes.startswith("Give your workers the broker address harbinger.shop.svc:5673,") and "work queue" not in notes, notes
    notes = chart.notes(SIDECAR, {"config": {"work": {"queue": "sorted", "routing_key": "original"}, "queues": [
        {"name": "jobs"}, {"name": "mail", "work": {"queue": "post"}, "reports": {"exchange": "times"}},
        {"name": "x" * 250}]}})
    for words in ('use_work_queue(app, queue="jobs", work="sorted.jobs")', "Set work.queue in its entry",
                  '{name: HARBINGER_WORKER_QUEUES, value: "mail=post"}', '{name: HARBINGER_WORKER_REPORTS, value: "times"}'):
        assert words in notes, (words, notes)
    assert "5673" not in notes and notes.count("use_work_queue") == 2, notes


def the_notes_give_the_proxys_workers_their_way_to_rabbitmq():
    for example, uri, addresses in (
            (PROXY, "amqp://harbinger@rabbitmq/", "@harbinger.shop.svc:5673/;amqp://USER:PASSWORD@rabbitmq/'"),
            (PROXY_IN_POD, ["amqps://harbinger@one:5671/shop?heartbeat=5", "amqps://harbinger@two:5671/shop"],
             "@127.0.0.1:5673/shop;amqps://USER:PASSWORD@one:5671/shop'")):
        notes = chart.notes(example, {"config": {"amqp": {"uri": uri}}})
        assert f"{addresses} worker -E -I harbinger_celery" in notes, notes


def keda_keeps_the_workers_running_while_harbinger_is_down():
    def spec(**scaling):
        return render(values={"autoscaling": scaling})["ScaledObject"]["spec"]
    default = {"failureThreshold": 3, "replicas": 1, "behavior": "currentReplicasIfHigher"}
    equal(spec()["fallback"], default, "the fallback")
    equal(spec()["triggers"][0]["metricType"], "AverageValue", "the only type with which the fallback works without a ready pod")
    equal(spec(fallback={"replicas": 5, "failureThreshold": 0})["fallback"], {**default, "replicas": 5, "failureThreshold": 0})
    assert "fallback" not in spec(fallback={"enabled": False})


def the_short_worker_serves_the_examples_queue_and_is_not_scaled():
    deployment, parts = chart.short_worker(), render(SIDECAR)
    container, = deployment["spec"]["template"]["spec"]["containers"]
    env = {each["name"]: each["value"] for each in container["env"] if "value" in each}
    code = "import os; from harbinger_worker._settings import parse; s = parse(os.environ)\n"
    code += "print(*s.work_queues, s.is_only_short)"
    equal(run(sys.executable, "-Bc", code, env=env, cwd=harness.ROOT / "deploy/clients/python").split(),
          [*(queue["name"] for queue in config_of(parts)["queues"]), "True"], "what the package reads")
    assert deployment["metadata"]["name"] != parts["ScaledObject"]["spec"]["scaleTargetRef"]["name"], "KEDA scales it"
    labels = deployment["spec"]["template"]["metadata"]["labels"].items()
    assert deployment["spec"]["selector"]["matchLabels"].items() <= labels, deployment
    assert not parts["Service"]["spec"]["selector"].items() <= labels, "Harbinger's Service leads to the worker"


def values_pass_through_to_the_scaled_object_and_the_pod():
    cron = {"type": "cron", "metadata": {"timezone": "UTC", "start": "0 8 * * *", "end": "0 18 * * *", "desiredReplicas": "2"}}
    env = [{"name": "HARBINGER_MANAGEMENT_URI", "valueFrom": {"secretKeyRef": {"name": "harbinger", "key": "management"}}}]
    parts = render(values={**WITH_TOKEN, "env": env, "podLabels": {"team": "shop"}, "autoscaling": {
        "scaledObject": {"pollingInterval": 1, "cooldownPeriod": 0, "triggers": [cron]}}})
    spec = parts["ScaledObject"]["spec"]
    equal((spec["pollingInterval"], spec["cooldownPeriod"], spec["triggers"][1:]), (1, 0, [cron]))
    equal(spec["triggers"][0]["authenticationRef"]["name"], parts["TriggerAuthentication"]["metadata"]["name"])
    equal(container_of(parts)["env"], env)
    deployment = parts["Deployment"]["spec"]
    equal(deployment["template"]["metadata"]["labels"], {**deployment["selector"]["matchLabels"], "team": "shop"})
    assert "team" not in deployment["selector"]["matchLabels"], "an upgrade cannot change a selector"


def the_probes_replace_a_frozen_daemon_in_time():
    for example in EXAMPLES:
        container = container_of(render(example))
        assert kubelet.longest_freeze_s(container) + frozen.RESTART_S <= frozen.LIMIT_S, container


def the_probes_follow_a_certificate():
    parts = render(values={"config": {"http": {"certificate": "/tls/tls.crt", "key": "/tls/tls.key"}}})
    equal({probe["httpGet"]["scheme"] for name, probe in container_of(parts).items() if name.endswith("Probe")}, {"HTTPS"})
    equal(parts["ServiceMonitor"]["spec"]["endpoints"][0]["scheme"], "https")


def prometheus_gets_the_job_label_and_the_token():
    parts = render(values={**WITH_TOKEN, "serviceMonitor": {"labels": {"release": "monitoring"}}})
    monitor, labels = parts["ServiceMonitor"]["spec"], parts["Service"]["metadata"]["labels"]
    assert monitor["selector"]["matchLabels"].items() <= labels.items(), monitor
    equal(labels[monitor["jobLabel"]], "harbinger", "the job")
    equal(monitor["endpoints"][0]["authorization"], {"credentials": {"name": "http", "key": "token"}})
    equal(parts["ServiceMonitor"]["metadata"]["labels"], {**labels, "release": "monitoring"})


def the_alerts_are_those_for_prometheus_with_the_names_of_the_queues():
    source = yaml.safe_load((harness.ROOT / "deploy/prometheus/alerts.yaml").read_text(encoding="utf-8"))
    equal(render()["PrometheusRule"]["spec"], source, "the rules for the queue 'jobs'")
    queues = [{"name": "a.b"}, {"match": "c*"}, {"name": "d"}]
    rules = render(values={"config": {"queues": queues}, "autoscaling": {"kind": "none"}})["PrometheusRule"]["spec"]
    expressions = "".join(rule["expr"] for group in rules["groups"] for rule in group["rules"])
    equal(set(re.findall(r'queue=~"(.*?)\|harbinger', expressions)), {r"a\\.b|d"}, "the queues in the rules")
    with tempfile.NamedTemporaryFile("w", encoding="utf-8") as file:
        yaml.safe_dump(rules, file)
        file.flush()
        run("promtool", "check", "rules", file.name)


def wrong_values_are_refused_with_the_fix():
    hpa = {"kind": "hpa", "minReplicas": 1}
    for example, values, words in [
            (None, {}, "Set image.repository"),
            (None, {"image": {"repository": "r"}}, "Set config.amqp.uri"),
            (PROXY, {"config": {"amqp": {"uri": "amqp://user:secret@rabbitmq/"}}}, "has a password"),
            (PROXY, {"config": {"management": {"uri": "http://me@shop:secret@rabbitmq"}}}, "HARBINGER_MANAGEMENT_URI"),
            (PROXY, {"config": {"mode": "predictve"}}, "predictive"),
            (PROXY, {"config": {"queues": [{"name": "jobs", "mode": "shaddow"}]}}, "predictive"),
            (PROXY, {"podLabels": {"app.kubernetes.io/name": "shop"}}, "from podLabels"),
            (PROXY, {"autoscaling": {"scaledObject": {"minReplicaCount": 2}}}, "Set autoscaling.minReplicas"),
            (PROXY, {"autoscaling": {"fallback": {"replicas": 51}}}, "fallback.replicas must not exceed"),
            (PROXY_IN_POD, {"autoscaling": {"scaledObject": {"cooldownPeriod": 60}}}, "Only KEDA"),
            (PROXY, {"config": {"shutdown": {"timeout": "1h"}}}, "Set shutdownSeconds"),
            (PROXY, {"config": {"intake": {"queue": "jobs"}}}, "List the queue in config.queues"),
            (None, {"image": {"repository": "r"}, "config": {"amqp": {"uri": "amqp://r/"}}}, "Set config.backend to sidecar or"),
            (PROXY, {"config": {"backend": None}}, "Set config.backend to sidecar or proxy"),
            (PROXY, {"config": {"backend": "redis"}}, "Set config.backend to sidecar or proxy"),
            (PROXY, {"config": {"backend": "harbinger"}}, "Set config.backend to proxy,"),
            (PROXY, {"config": {"queues": [{"name": "jobs", "backend": "rabbitmq"}]}}, "config.queues[0].backend to sidecar,"),
            (SIDECAR, {"config": {"queues": [{"name": "jobs"}, {"match": "*"}]}}, "list each queue by name"),
            (SIDECAR, {"config": {"queues": [{"name": "jobs", "work": {"queue": "w"}}]}}, "set config.work.routing_key"),
            (PROXY, {"layout": "daemonset"}, "layout"),
            (PROXY, {"replicaCount": 3}, "replicaCount"),
            (PROXY, {"layout": "sidecar"}, "Set worker.image"),
            (PROXY, {"worker": {"image": "shop"}}, "Set layout to sidecar"),
            (PROXY, {"autoscaling": {"target": ""}}, "Set autoscaling.target"),
            (PROXY, {"autoscaling": {"slotsPerPod": 0}}, "slotsPerPod"),
            (PROXY, {"autoscaling": {"minReplicas": 51}}, "must not exceed"),
            (PROXY, {"autoscaling": {"queue": "", "vhost": "shop"}}, "needs autoscaling.queue"),
            (PROXY, {"autoscaling": {"kind": "hpa"}}, "An HPA cannot scale to zero"),
            (PROXY, {"autoscaling": {**hpa, "vhost": "/"}}, "Remove autoscaling.vhost"),
            (PROXY, {"autoscaling": hpa, "serviceMonitor": {"enabled": False}}, "Set serviceMonitor.enabled"),
            (PROXY, {"config": {"queues": [{"match": "*"}]}}, "list the queue by name"),
            (PROXY, {"config": {"queues": [{"match": "*"}]}, "autoscaling": {"queue": ""}}, "list the queue by name"),
            (PROXY_IN_POD, {"autoscaling": {"kind": "keda", "minReplicas": 0}}, "cannot scale from zero"),
            (PROXY_IN_POD, {"autoscaling": {"target": "worker"}}, "Remove autoscaling.target"),
            (PROXY_IN_POD, {"autoscaling": {"maxReplicas": 65}}, "At most 64")]:
        said = helm("template", "harbinger", CHART, example=example, values=values, succeeds=False)
        assert words in said and "secret@" not in said, f"{values}: {said}"


def the_plain_manifest_is_what_the_chart_renders():
    chart.program("helm")
    kept = (harness.ROOT / "deploy/kubernetes/harbinger.yaml").read_text(encoding="utf-8")
    equal(list(yaml.safe_load_all(kept)), list(yaml.safe_load_all(run(harness.ROOT / "scripts/lib/manifest"))),
          "run scripts/lib/manifest > deploy/kubernetes/harbinger.yaml")


harness.main(globals())
