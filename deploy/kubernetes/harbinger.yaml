# Two replicas of the sidecar for the queue "jobs", beside the RabbitMQ service "rabbitmq". Workers need the package.
# scripts/lib/manifest renders this file from the Helm chart; see containers.md. In your copy, set the image, amqp.uri,
# management.uri and the queues. Then run:
#   kubectl create secret generic harbinger --from-literal=password=... --from-literal=token=$(openssl rand -hex 32)
#   kubectl apply -f harbinger.yaml
# After a change to the ConfigMap, run `kubectl rollout restart deployment/harbinger`.
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: harbinger
  labels:
    app.kubernetes.io/name: harbinger
    app.kubernetes.io/instance: "harbinger"
data:
  harbinger.yaml: |
    amqp:
      password_file: /run/secrets/harbinger/password
      uri: amqp://harbinger@rabbitmq/
    backend: sidecar
    http:
      listen: 0.0.0.0:9690
      token_file: /run/secrets/harbinger/token
    log:
      format: json
    management:
      uri: http://rabbitmq:15672
    mode: shadow
    queues:
    - name: jobs
    shutdown:
      timeout: 30s
---
apiVersion: v1
kind: Service
metadata:
  name: harbinger
  labels:
    app.kubernetes.io/name: harbinger
    app.kubernetes.io/instance: "harbinger"
spec:
  selector:
    app.kubernetes.io/name: harbinger
    app.kubernetes.io/instance: "harbinger"
  ports:
    - {name: http, port: 9690, targetPort: harbinger-http}
  # While the sidecar cannot forward jobs, the workers take them from the intake, and the autoscaler still needs /scale.
  publishNotReadyAddresses: true
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: harbinger
  labels:
    app.kubernetes.io/name: harbinger
    app.kubernetes.io/instance: "harbinger"
spec:
  replicas: 2
  # A new pod is ready, and has learned from the others, before an old one stops.
  strategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  selector:
    matchLabels:
      app.kubernetes.io/name: harbinger
      app.kubernetes.io/instance: "harbinger"
  template:
    metadata:
      labels:
        app.kubernetes.io/name: harbinger
        app.kubernetes.io/instance: "harbinger"
      annotations:
        checksum/config: "007eab86cb41aac6a1f63f2ff01c8b4e1a953cceb099d3b4ad79d981a344a699"
    spec:
      # This covers the preStop pause, shutdown.timeout and the last snapshot.
      terminationGracePeriodSeconds: 45
      automountServiceAccountToken: false
      enableServiceLinks: false
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/instance: harbinger
            app.kubernetes.io/name: harbinger
        maxSkew: 1
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: ScheduleAnyway
      containers:
        - name: harbinger
          image: "registry.example/harbinger:0.8.0"
          imagePullPolicy: IfNotPresent
          ports:
            - {name: harbinger-http, containerPort: 9690}
          # The probes need no token. Loading the snapshots may take a while.
          # /livez does not depend on RabbitMQ, so an outage restarts no pod.
          startupProbe:
            httpGet: {path: /livez, port: harbinger-http, scheme: HTTP}
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 120
            terminationGracePeriodSeconds: 1
          # A frozen daemon holds its jobs and its workers, so it is killed within 11 s: 2 s until the next probe, three timeouts,
          # 1 s of preStop, and the 2 s that the kubelet always allows after SIGTERM.
          livenessProbe:
            httpGet: {path: /livez, port: harbinger-http, scheme: HTTP}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
            terminationGracePeriodSeconds: 1
          readinessProbe:
            httpGet: {path: /readyz, port: harbinger-http, scheme: HTTP}
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 2
          resources:
            requests:
              cpu: 100m
              memory: 128Mi
          securityContext:
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          volumeMounts:
            - {name: harbinger-config, mountPath: /etc/harbinger, readOnly: true}
            - {name: harbinger-secrets, mountPath: /run/secrets/harbinger, readOnly: true}
            - {name: harbinger-state, mountPath: /var/lib/harbinger}
      volumes:
        - name: harbinger-config
          configMap: {name: harbinger}
        - name: harbinger-secrets
          projected:
            sources:
              - secret: {name: "harbinger", items: [{key: "password", path: password}]}
              - secret: {name: "harbinger", items: [{key: "token", path: token}]}
        - name: harbinger-state
          emptyDir: {}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: harbinger
  labels:
    app.kubernetes.io/name: harbinger
    app.kubernetes.io/instance: "harbinger"
spec:
  maxUnavailable: 1
  # No pod is ready while RabbitMQ is down, and that must not block the drain of a node.
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/name: harbinger
      app.kubernetes.io/instance: "harbinger"
