# Two Harbinger replicas between AMQP workers and the RabbitMQ service "rabbitmq". Workers connect to harbinger:5673 and
# consume the queue `jobs`. Producers do not change.
#   kubectl create secret generic harbinger --from-literal=password=...
#   kubectl apply -f deploy/kubernetes/harbinger.yaml
# A changed ConfigMap or Secret reaches the pods after about a minute. A new password is read at the next login. To apply a new
# configuration, run `kubectl exec POD -- sh -c 'kill -HUP 1'` for each pod, or `kubectl rollout restart deployment/harbinger`.
# The pods share the backlog and what they learn, and a rollout does not idle the workers. See clusters.md.
# To inspect a pod, run `kubectl exec POD -- harbinger top` or `harbinger check`. Prometheus scrapes each pod on port 9690.
# gRPC is off. The other two ports are open to the cluster without TLS, and port 9690 has no token, so the daemon logs
# port.exposed. Restrict them with a NetworkPolicy, or add a token and certificates as security.md shows.
apiVersion: v1
kind: ConfigMap
metadata: {name: harbinger}
data:
  harbinger.yaml: |
    mode: shadow
    backend: harbinger
    amqp:
      uri: amqp://harbinger@rabbitmq/
      password_file: /run/secrets/harbinger/password
    intake:
      queue: jobs
      create: false # declare the queue at RabbitMQ; the pods are not ready until it exists
    proxy:
      listen: 0.0.0.0:5673
    rpc:
      listen: ""
    http:
      listen: 0.0.0.0:9690
    log:
      format: json
---
apiVersion: v1
kind: Service
metadata: {name: harbinger}
spec:
  selector: {app: harbinger}
  sessionAffinity: ClientIP # a Celery worker sends its events on a second connection, which must reach the same pod
  ports: [{name: amqp, port: 5673}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: harbinger}
spec:
  replicas: 2
  strategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}} # a new pod is ready before an old one stops
  selector: {matchLabels: {app: harbinger}}
  template:
    metadata: {labels: {app: harbinger}}
    spec:
      terminationGracePeriodSeconds: 45 # longer than the preStop pause and shutdown.timeout together
      automountServiceAccountToken: false
      securityContext: {runAsNonRoot: true, fsGroup: 65534, seccompProfile: {type: RuntimeDefault}}
      containers:
        - name: harbinger
          image: registry.example/harbinger # yours, from deploy/container/Containerfile
          ports: [{name: amqp, containerPort: 5673}, {name: http, containerPort: 9690}]
          livenessProbe: {httpGet: {path: /livez, port: http}, timeoutSeconds: 5}
          readinessProbe: {httpGet: {path: /readyz, port: http}, timeoutSeconds: 5} # not while RabbitMQ is away
          # The Service needs a moment to stop sending workers here. The pod serves as usual meanwhile.
          lifecycle: {preStop: {exec: {command: [sleep, "5"]}}}
          securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
          volumeMounts:
            - {name: configuration, mountPath: /etc/harbinger}
            - {name: password, mountPath: /run/secrets/harbinger}
            - {name: learned, mountPath: /var/lib/harbinger}
      volumes:
        - {name: configuration, configMap: {name: harbinger}}
        - {name: password, secret: {secretName: harbinger}}
        - {name: learned, emptyDir: {}} # a new pod learns from the others
