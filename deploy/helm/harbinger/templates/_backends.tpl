{{/* The backend of the queues whose entry names none. Values that are reused from release 0.3 lack it. */}}
{{- define "harbinger.backend" -}}
{{- .Values.config.backend | default "proxy" -}}
{{- end -}}

{{/* "true" if the top level or any entry selects the proxy, and otherwise empty. */}}
{{- define "harbinger.hasProxy" -}}
{{- $backends := list (include "harbinger.backend" .) -}}
{{- range .Values.config.queues }}{{ $backends = append $backends .backend }}{{ end -}}
{{- if or (has "proxy" $backends) (has "harbinger" $backends) }}true{{ end -}}
{{- end -}}

{{/* The entries that the sidecar serves, as a JSON array, with the names that the daemon derives for each. */}}
{{- define "harbinger.sidecarQueues" -}}
{{- $config := .Values.config -}}
{{- $queues := list -}}
{{- range $config.queues -}}
  {{- if has (.backend | default (include "harbinger.backend" $)) (list "sidecar" "rabbitmq") -}}
    {{- $prefix := dig "work" "queue" "harbinger.work" $config -}}
    {{- $queues = append $queues (dict
      "name" .name
      "work" (dig "work" "queue" (print $prefix "." .name) .)
      "exchange" (dig "work" "exchange" (dig "work" "exchange" "" $config) .)
      "reports" (dig "reports" "exchange" (dig "reports" "exchange" "harbinger.reports" $config) .)) -}}
  {{- end -}}
{{- end -}}
{{- toJson $queues -}}
{{- end -}}
