# Two replicas of the sidecar. The workers stay connected to RabbitMQ, and consume both "jobs" and "harbinger.work.jobs".
# KEDA scales their Deployment "worker", whose pods run four jobs each, down to zero.
image:
  repository: registry.example/harbinger
config:
  backend: sidecar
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
