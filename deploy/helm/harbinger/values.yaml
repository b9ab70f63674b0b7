# Where Harbinger runs. Both layouts work with both values of config.backend.
# deployment: Harbinger has its own pods. The proxy is port 5673 of its Service.
# sidecar:    the in-pod layout. Harbinger runs in each pod of `worker`. The proxy is 127.0.0.1:5673.
layout: deployment

# The number of pods. With the in-pod layout these are the workers' pods, and `autoscaling` overrides it.
replicas: 2

image:
  # Required. There is no public image: push the one that scripts/package builds to your registry.
  repository: ""
  # The default is the chart's appVersion.
  tag: ""
  pullPolicy: IfNotPresent

# The daemon's configuration; see harbinger.yaml(5). A change replaces the pods.
# The chart sets proxy.listen, http.listen, http.token_file, amqp.password_file and shutdown.timeout.
config:
  # Required. Choose sidecar unless you need what only the proxy does.
  # sidecar: Workers stay connected to RabbitMQ, and also consume a work queue. See examples/keda.yaml.
  # proxy:   Workers connect to Harbinger instead of to RabbitMQ. See examples/proxy.yaml.
  backend: ""
  # Harbinger learns, but does not reorder jobs until you set `predictive`.
  mode: shadow
  amqp:
    # Required, without the password. For example: amqp://harbinger@rabbitmq/
    uri: ""
  # Harbinger orders a queue only while it knows the queue's policies. It reads them from RabbitMQ's management API, for which
  # its user needs the tag monitoring. Give the API's address if it is not the usual port on the host of amqp.uri:
  #   management: {uri: "http://rabbitmq:15672"}
  # Without the API, you can state that no policy applies to the queues:
  #   intake: {ignore_rules: [policies]}
  # The sidecar needs each queue by name, as in [{name: jobs}]. Only the proxy can find the queues for a match.
  queues:
    - match: "*"
  log:
    format: json

# An existing Secret with the password for config.amqp.uri. A new password is read at the next login.
passwordSecret:
  name: harbinger
  key: password

# An existing Secret with the token for the HTTP port. Without a name, the chart generates a token and keeps it on upgrades.
# Set the name if you use `helm template` or Argo CD. They cannot read the old token, so each rendering would replace the pods.
tokenSecret:
  name: ""
  key: token

# How long running jobs may take when a pod stops. Set it to more than your longest job.
# The sidecar waits for no running job, so with it this matters only in the in-pod layout.
shutdownSeconds: 30

# Only for the in-pod layout: the worker's container, as in a pod's spec. See examples/in-pod.yaml.
worker: {}

# For Harbinger's container. Do not limit its CPU: a throttled daemon delays every worker and can fail its liveness probe.
resources:
  requests: {cpu: 100m, memory: 128Mi}
# Further mounts for Harbinger's container, such as certificates. Add their volumes to podSpec.volumes.
volumeMounts: []
# Environment variables for Harbinger's container, as in a pod's spec. They override `config`, and can come from a Secret.
env: []

# Further fields of the pod's spec, such as imagePullSecrets, nodeSelector, tolerations and volumes.
podSpec: {}
podAnnotations: {}
podLabels: {}

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# These two need the Prometheus Operator. `labels` are those by which your Prometheus selects them.
serviceMonitor:
  enabled: false
  labels: {}
  # Further fields of the endpoint, such as tlsConfig.
  endpoint:
    interval: 15s
# The alerts cover every Harbinger that a Prometheus scrapes, so enable them in one release only.
alerts:
  enabled: false
  labels: {}

# Scales the workers to harbinger_wanted_slots / slotsPerPod.
autoscaling:
  # none, keda, or hpa. An HPA needs the ServiceMonitor, and the rule in examples/prometheus-adapter.yaml.
  kind: none
  # Only for the deployment layout: the name of your workers' Deployment, in this namespace.
  target: ""
  # The number of jobs that one worker pod runs at once.
  slotsPerPod: 1
  # 0 needs keda, the deployment layout, and a queue that config.queues lists by name.
  minReplicas: 1
  maxReplicas: 10
  # The queue that these workers consume. The default is the sum over all queues.
  queue: ""
  vhost: ""
  # Only for keda: the workers that run while Harbinger does not answer. It needs KEDA 2.17, and 2.19 to start them from zero.
  # Disable it with an older KEDA, which does not know `behavior` and would also scale down to `replicas`.
  fallback:
    enabled: true
    failureThreshold: 3
    replicas: 1
    behavior: currentReplicasIfHigher
  # Only for keda: further fields of the ScaledObject's spec, such as cooldownPeriod and advanced. `triggers` are added to the chart's.
  scaledObject: {}
