{{- include "harbinger.checks" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "harbinger.metadata" . | nindent 2 }}
data:
  harbinger.yaml: |
    {{- include "harbinger.config" . | nindent 4 }}
