{{- if not .Values.tokenSecret.name -}}
{{- $secret := include "harbinger.tokenSecret" . | fromJson -}}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $secret.name }}
  labels:
    {{- include "harbinger.selector" . | nindent 4 }}
data:
  {{ quote $secret.key }}: {{ include "harbinger.generatedToken" . | quote }}
{{- end }}
