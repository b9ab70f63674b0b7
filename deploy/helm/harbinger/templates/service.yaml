apiVersion: v1
kind: Service
metadata:
  {{- include "harbinger.metadata" . | nindent 2 }}
spec:
  selector:
    {{- include "harbinger.selector" . | nindent 4 }}
  ports:
    - {name: http, port: 9690, targetPort: harbinger-http}
  {{- if not (include "harbinger.hasProxy" .) }}
  # While the sidecar cannot forward jobs, the workers take them from the intake, and the autoscaler still needs /scale.
  publishNotReadyAddresses: true
  {{- else if eq .Values.layout "deployment" }}
    - {name: amqp, port: 5673, targetPort: amqp}
  # A Celery worker sends its events on a second connection, which must reach the same pod.
  sessionAffinity: ClientIP
  {{- end }}
