{{/* The daemon's configuration file. */}}
{{- define "harbinger.config" -}}
{{- $own := dict
  "amqp" (dict "password_file" "/run/secrets/harbinger/password")
  "http" (dict "listen" "0.0.0.0:9690" "token_file" "/run/secrets/harbinger/token")
  "shutdown" (dict "timeout" (printf "%ds" (int .Values.shutdownSeconds))) -}}
{{- if include "harbinger.hasProxy" . -}}
  {{- $_ := set $own "proxy" (dict "listen" (eq .Values.layout "sidecar" | ternary "127.0.0.1:5673" "0.0.0.0:5673")) -}}
{{- end -}}
{{- mergeOverwrite (deepCopy .Values.config) $own | toYaml -}}
{{- end -}}
