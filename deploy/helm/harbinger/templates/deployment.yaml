{{- $inPod := eq .Values.layout "sidecar" -}}
{{- $token := include "harbinger.tokenSecret" . | fromJson -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "harbinger.metadata" . | nindent 2 }}
spec:
  {{- if not (and $inPod (ne .Values.autoscaling.kind "none")) }}
  replicas: {{ .Values.replicas }}
  {{- end }}
  # A new pod is ready, and has learned from the others, before an old one stops.
  strategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  selector:
    matchLabels:
      {{- include "harbinger.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "harbinger.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        checksum/config: {{ include "harbinger.config" . | sha256sum | quote }}
        {{- if not .Values.tokenSecret.name }}
        checksum/token: {{ include "harbinger.generatedToken" . | sha256sum | quote }}
        {{- end }}
        {{- with .Values.podAnnotations }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
    spec:
      # This covers the preStop pause, shutdown.timeout and the last snapshot.
      terminationGracePeriodSeconds: {{ add .Values.shutdownSeconds 15 }}
      {{- /* The variables of a Service named harbinger would look like options to the daemon. */}}
      {{- $defaults := dict "enableServiceLinks" false }}
      {{- if not $inPod }}
      {{- $selector := dict "matchLabels" (include "harbinger.selector" . | fromYaml) }}
      {{- $_ := set $defaults "automountServiceAccountToken" false }}
      {{- $_ := set $defaults "topologySpreadConstraints" (list (dict
        "maxSkew" 1 "topologyKey" "kubernetes.io/hostname" "whenUnsatisfiable" "ScheduleAnyway" "labelSelector" $selector)) }}
      {{- end }}
      {{- mergeOverwrite $defaults (omit .Values.podSpec "volumes" "initContainers") | toYaml | nindent 6 }}
      {{- if or $inPod .Values.podSpec.initContainers }}
      initContainers:
        {{- if $inPod }}
        - {{ include "harbinger.container" . | indent 10 | trim }}
        {{- end }}
        {{- with .Values.podSpec.initContainers }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      {{- end }}
      containers:
        {{- if $inPod }}
        {{- mergeOverwrite (dict "name" "worker") .Values.worker | list | toYaml | nindent 8 }}
        {{- else }}
        - {{ include "harbinger.container" . | indent 10 | trim }}
        {{- end }}
      volumes:
        - name: harbinger-config
          configMap: {name: {{ include "harbinger.name" . }}}
        - name: harbinger-secrets
          projected:
            sources:
              - secret: {name: {{ quote .Values.passwordSecret.name }}, items: [{key: {{ quote .Values.passwordSecret.key }}, path: password}]}
              - secret: {name: {{ quote $token.name }}, items: [{key: {{ quote $token.key }}, path: token}]}
        - name: harbinger-state
          emptyDir: {}
        {{- with .Values.podSpec.volumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
