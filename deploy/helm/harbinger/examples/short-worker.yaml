# A short worker for the queue in keda.yaml. This is a manifest for `kubectl apply`, not values for the chart.
# It is a copy of your Deployment "worker" with one more variable, one slot, and a fixed number of pods.
#
# It works like the other workers in shadow mode, and while none of them runs. So add these values to those of keda.yaml:
#   config: {mode: predictive}
#   autoscaling: {minReplicas: 1}
apiVersion: apps/v1
kind: Deployment
metadata:
  name: short-worker
spec:
  replicas: 1
  # The selector of the Deployment "worker" must not match these labels.
  selector:
    matchLabels: {app.kubernetes.io/name: short-worker}
  template:
    metadata:
      labels: {app.kubernetes.io/name: short-worker}
    spec:
      # It can run a long job at times, so give it as long to stop as the other workers.
      terminationGracePeriodSeconds: 30
      containers:
        - name: worker
          # The image has the wheel harbinger-worker.
          image: registry.example/shop:1.0
          command: [celery, --app=shop, worker, --queues=jobs, --concurrency=1]
          env:
            - name: HARBINGER_WORKER_QUEUES
              value: jobs
            - name: HARBINGER_WORKER_ONLY
              value: short
            - name: PASSWORD
              valueFrom: {secretKeyRef: {name: shop, key: rabbitmq-password}}
            - name: CELERY_BROKER_URL
              value: amqp://shop:$(PASSWORD)@rabbitmq/
          securityContext:
            runAsNonRoot: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
