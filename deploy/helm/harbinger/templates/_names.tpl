{{- define "harbinger.name" -}}
{{- contains "harbinger" .Release.Name | ternary .Release.Name (print .Release.Name "-harbinger") | trunc 63 | trimSuffix "-" -}}
{{- end -}}

{{- define "harbinger.selector" -}}
app.kubernetes.io/name: harbinger
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "harbinger.metadata" -}}
name: {{ include "harbinger.name" . }}
labels:
  {{- include "harbinger.selector" . | nindent 2 }}
{{- end -}}

{{- define "harbinger.scheme" -}}
{{- if dig "http" "certificate" "" .Values.config }}https{{ else }}http{{ end -}}
{{- end -}}

{{/* The Deployment that has the workers. */}}
{{- define "harbinger.workers" -}}
{{- .Values.autoscaling.target | default (include "harbinger.name" .) -}}
{{- end -}}

{{/* The queues that the configuration lists by name, as a JSON array. */}}
{{- define "harbinger.namedQueues" -}}
{{- $names := list -}}
{{- range .Values.config.queues }}{{ with .name }}{{ $names = append $names . }}{{ end }}{{ end -}}
{{- toJson $names -}}
{{- end -}}
