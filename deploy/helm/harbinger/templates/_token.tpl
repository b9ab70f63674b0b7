{{/* The name and key of the Secret with the HTTP port's token, as JSON. */}}
{{- define "harbinger.tokenSecret" -}}
{{- $name := .Values.tokenSecret.name | default (print (include "harbinger.name" .) "-http") -}}
{{- dict "name" $name "key" .Values.tokenSecret.key | toJson -}}
{{- end -}}

{{/* The chart's own token, in base64. An upgrade keeps it. A new one is noted in the values, so that every template gets the same. */}}
{{- define "harbinger.generatedToken" -}}
{{- if not .Values.generatedToken -}}
  {{- $secret := include "harbinger.tokenSecret" . | fromJson -}}
  {{- $kept := lookup "v1" "Secret" .Release.Namespace $secret.name | dig "data" $secret.key "" -}}
  {{- $_ := set .Values "generatedToken" ($kept | default (randAlphaNum 48 | b64enc)) -}}
{{- end -}}
{{- .Values.generatedToken -}}
{{- end -}}
