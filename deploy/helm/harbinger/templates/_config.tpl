{{/*
The options of the section `work` that `harbinger init` writes for a new sidecar, as JSON.

A release that already runs the sidecar gets only those that its configuration has. Its dead-letter bindings may match the name
of the work queue, and its autoscaler may read only that queue, so the others could lose or strand its jobs.
*/}}
{{- define "harbinger.workDefaults" -}}
{{- $defaults := dict "wait_for_workers" true "routing_key" "original" -}}
{{- if .Release.IsUpgrade -}}
  {{- $old := lookup "v1" "ConfigMap" .Release.Namespace (include "harbinger.name" .) | dig "data" "harbinger.yaml" "" | fromYaml -}}
  {{- if include "harbinger.sidecarQueues" (dict "Values" (dict "config" $old)) | fromJsonArray -}}
    {{- range $option := keys $defaults -}}
      {{- if not (hasKey ($old.work | default dict) $option) }}{{ $_ := unset $defaults $option }}{{ end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- toJson $defaults -}}
{{- end -}}

{{/* The daemon's configuration file. */}}
{{- define "harbinger.config" -}}
{{- $own := dict
  "backend" (include "harbinger.backend" .)
  "amqp" (dict "password_file" "/run/secrets/harbinger/password")
  "http" (dict "listen" "0.0.0.0:9690")
  "shutdown" (dict "timeout" (printf "%ds" (int .Values.shutdownSeconds))) -}}
{{- if include "harbinger.hasProxy" . -}}
  {{- $_ := set $own "proxy" (dict "listen" (eq .Values.layout "sidecar" | ternary "127.0.0.1:5673" "0.0.0.0:5673")) -}}
{{- end -}}
{{- if .Values.tokenSecret.name }}{{ $_ := set $own.http "token_file" "/run/secrets/harbinger/token" }}{{ end -}}
{{- $config := deepCopy .Values.config -}}
{{- if include "harbinger.sidecarQueues" . | fromJsonArray -}}
  {{- $work := $config.work | default dict -}}
  {{- range $option, $value := include "harbinger.workDefaults" . | fromJson -}}
    {{- if not (hasKey $work $option) }}{{ $_ := set $config "work" (set $work $option $value) }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- mergeOverwrite $config $own | toYaml -}}
{{- end -}}
