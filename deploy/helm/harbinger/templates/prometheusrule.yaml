{{- if .Values.alerts.enabled -}}
{{- /* The rules on RabbitMQ's metrics name the queue "jobs". A backslash must be doubled in a PromQL string. */ -}}
{{- $queues := "" -}}
{{- range include "harbinger.namedQueues" . | fromJsonArray -}}
  {{- $queues = printf "%s%s|" $queues (regexQuoteMeta . | replace "\\" "\\\\" | replace "\"" "\\\"") -}}
{{- end -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "harbinger.metadata" . | nindent 2 }}
    {{- with .Values.alerts.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- .Files.Get "alerts.yaml" | required "The chart's alerts.yaml is missing. Copy the chart with cp -rL, because that file is a link."
    | replace "queue=~\"jobs|" (print "queue=~\"" $queues) | fromYaml | toYaml | nindent 2 }}
{{- end }}
