# The in-pod layout: Celery workers with the sidecar in their pods. An HPA scales them, with the rule in prometheus-adapter.yaml.
layout: sidecar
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
    - name: celery
worker:
  # The image has the wheel harbinger-worker.
  image: registry.example/shop:1.0
  command: [celery, --app=shop, worker, --concurrency=4]
  env:
    - name: HARBINGER_WORKER_QUEUES
      value: celery
    - name: PASSWORD
      valueFrom: {secretKeyRef: {name: shop, key: rabbitmq-password}}
    - name: CELERY_BROKER_URL
      value: amqp://shop:$(PASSWORD)@rabbitmq/
  securityContext:
    runAsNonRoot: true
    allowPrivilegeEscalation: false
    capabilities: {drop: [ALL]}
    seccompProfile: {type: RuntimeDefault}
serviceMonitor:
  enabled: true
autoscaling:
  kind: hpa
  queue: celery
  slotsPerPod: 4
  maxReplicas: 20
