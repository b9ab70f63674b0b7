{{- $scaling := .Values.autoscaling -}}
{{- if eq $scaling.kind "hpa" -}}
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  {{- include "harbinger.metadata" . | nindent 2 }}
spec:
  scaleTargetRef: {apiVersion: apps/v1, kind: Deployment, name: {{ include "harbinger.workers" . | quote }}}
  minReplicas: {{ int $scaling.minReplicas }}
  maxReplicas: {{ int $scaling.maxReplicas }}
  metrics:
    - type: External
      external:
        metric:
          name: harbinger_wanted_slots
          selector:
            matchLabels:
              service: {{ include "harbinger.name" . }}
              {{- with $scaling.queue }}
              queue: {{ quote . }}
              {{- end }}
              {{- with $scaling.vhost }}
              vhost: {{ quote . }}
              {{- end }}
        target: {type: AverageValue, averageValue: {{ quote $scaling.slotsPerPod }}}
{{- end }}
