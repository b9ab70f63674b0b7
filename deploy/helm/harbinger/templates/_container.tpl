{{- define "harbinger.probe" -}}
httpGet: {path: {{ index . 1 }}, port: harbinger-http, scheme: {{ include "harbinger.scheme" (first .) | upper }}}
{{- end -}}

{{- define "harbinger.container" -}}
name: harbinger
image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- with .Values.env }}
env:
  {{- toYaml . | nindent 2 }}
{{- end }}
ports:
  - {name: harbinger-http, containerPort: 9690}
{{- if eq .Values.layout "sidecar" }}
# This makes it a native sidecar container, which starts before the worker and stops after it.
restartPolicy: Always
{{- else if include "harbinger.hasProxy" . }}
  - {name: amqp, containerPort: 5673}
# The Service needs a moment to stop sending workers here. The pod serves as usual meanwhile.
lifecycle: {preStop: {sleep: {seconds: 5}}}
{{- end }}
# The probes need no token. Loading the snapshots may take a while.
# /livez does not depend on RabbitMQ, so an outage restarts no pod.
startupProbe:
  {{ include "harbinger.probe" (list . "/livez") }}
  periodSeconds: 1
  timeoutSeconds: 2
  failureThreshold: 120
  terminationGracePeriodSeconds: 1
# A frozen daemon holds its jobs and its workers, so it is killed within 11 s: 2 s until the next probe, three timeouts,
# 1 s of preStop, and the 2 s that the kubelet always allows after SIGTERM.
livenessProbe:
  {{ include "harbinger.probe" (list . "/livez") }}
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: 3
  terminationGracePeriodSeconds: 1
readinessProbe:
  {{ include "harbinger.probe" (list . "/readyz") }}
  periodSeconds: 2
  timeoutSeconds: 2
  failureThreshold: 2
resources:
  {{- toYaml .Values.resources | nindent 2 }}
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
  {{- with .Values.volumeMounts }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
{{- end -}}
