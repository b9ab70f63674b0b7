# Two replicas of the proxy behind a Service. KEDA scales the Deployment "worker", whose pods run four jobs each, down to zero.
image:
  repository: registry.example/harbinger
config:
  backend: proxy
  amqp:
    uri: amqp://harbinger@rabbitmq/
  queues:
    - name: jobs
serviceMonitor:
  enabled: true
alerts:
  enabled: true
autoscaling:
  kind: keda
  target: worker
  queue: jobs
  slotsPerPod: 4
  minReplicas: 0
  maxReplicas: 50
