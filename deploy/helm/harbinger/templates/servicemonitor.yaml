{{- if .Values.serviceMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "harbinger.metadata" . | nindent 2 }}
    {{- with .Values.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  # The alerts and the dashboard expect job="harbinger".
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels:
      {{- include "harbinger.selector" . | nindent 6 }}
  endpoints:
    {{- $endpoint := dict "port" "http" "path" "/metrics" "scheme" (include "harbinger.scheme" .) }}
    {{- $_ := set $endpoint "authorization" (dict "credentials" (include "harbinger.tokenSecret" . | fromJson)) }}
    {{- mergeOverwrite $endpoint .Values.serviceMonitor.endpoint | list | toYaml | nindent 4 }}
{{- end }}
