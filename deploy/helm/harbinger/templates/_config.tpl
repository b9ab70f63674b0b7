{{/* The daemon's configuration file. */}}
{{- define "harbinger.config" -}}
{{- $own := dict
  "backend" "harbinger"
  "amqp" (dict "password_file" "/run/secrets/harbinger/password")
  "proxy" (dict "listen" (eq .Values.layout "sidecar" | ternary "127.0.0.1:5673" "0.0.0.0:5673"))
  "http" (dict "listen" "0.0.0.0:9690")
  "shutdown" (dict "timeout" (printf "%ds" (int .Values.shutdownSeconds))) -}}
{{- if .Values.tokenSecret.name }}{{ $_ := set $own.http "token_file" "/run/secrets/harbinger/token" }}{{ end -}}
{{- mergeOverwrite (deepCopy .Values.config) $own | toYaml -}}
{{- end -}}
