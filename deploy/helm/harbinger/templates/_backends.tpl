{{/* "true" if the top level or any entry selects the proxy, and otherwise empty. */}}
{{- define "harbinger.hasProxy" -}}
{{- $backends := list .Values.config.backend -}}
{{- range .Values.config.queues }}{{ $backends = append $backends .backend }}{{ end -}}
{{- if has "proxy" $backends }}true{{ end -}}
{{- end -}}

{{/* The entries that the sidecar serves, as a JSON array, with the names that the daemon derives for each. */}}
{{- define "harbinger.sidecarQueues" -}}
{{- $config := .Values.config -}}
{{- $queues := list -}}
{{- range $config.queues -}}
  {{- if eq (.backend | default $config.backend | toString) "sidecar" -}}
    {{- $prefix := dig "work" "queue" "harbinger.work" $config -}}
    {{- $queues = append $queues (dict
      "name" .name
      "work" (dig "work" "queue" (print $prefix "." .name) .)
      "reports" (dig "reports" "exchange" (dig "reports" "exchange" "harbinger.reports" $config) .)) -}}
  {{- end -}}
{{- end -}}
{{- toJson $queues -}}
{{- end -}}
