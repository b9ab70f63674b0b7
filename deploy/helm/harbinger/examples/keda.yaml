# Two replicas of the sidecar. The workers stay connected to RabbitMQ, and consume both "jobs" and "harbinger.work.jobs".
# KEDA scales their Deployment "worker", whose pods run four jobs each, down to zero. short-worker.yaml adds a worker for short jobs.
image:
  repository: registry.example/harbinger
config:
  backend: sidecar
  amqp:
    uri: amqp://harbinger@rabbitmq/
  # The management API shows the policies of your queues. Harbinger's user needs the tag monitoring.
  management:
    uri: http://rabbitmq:15672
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
