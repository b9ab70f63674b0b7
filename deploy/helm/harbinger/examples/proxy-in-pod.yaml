# The in-pod layout: Celery workers with the proxy in their pods. An HPA scales them, with the rule in prometheus-adapter.yaml.
layout: sidecar
image:
  repository: registry.example/harbinger
config:
  backend: proxy
  amqp:
    uri: amqp://harbinger@rabbitmq/
  # The management API shows the policies of your queues. Harbinger's user needs the tag monitoring.
  management:
    uri: http://rabbitmq:15672
  queues:
    - name: celery
worker:
  image: registry.example/shop:1.0
  # The image has the wheel harbinger-worker, which brings a worker back from its second address, RabbitMQ's.
  command: [celery, --app=shop, worker, --concurrency=4, --task-events, --include=harbinger_celery]
  env:
    - name: PASSWORD
      valueFrom: {secretKeyRef: {name: shop, key: rabbitmq-password}}
    - name: CELERY_BROKER_URL
      value: amqp://shop:$(PASSWORD)@127.0.0.1:5673/;amqp://shop:$(PASSWORD)@rabbitmq/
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
