{{- $scaling := .Values.autoscaling -}}
{{- if eq $scaling.kind "keda" -}}
{{- /* Every replica answers for the whole queue, so it does not matter which one the Service picks. */ -}}
{{- $url := printf "%s://%s.%s.svc:9690/scale" (include "harbinger.scheme" .) (include "harbinger.name" .) .Release.Namespace -}}
{{- with $scaling.queue }}{{ $url = print $url "?queue=" (urlquery . | replace "+" "%20") }}{{ end -}}
{{- with $scaling.vhost }}{{ $url = print $url "&vhost=" (urlquery . | replace "+" "%20") }}{{ end -}}
{{- /* While there are no workers, the first job waits for the next poll. */ -}}
{{- $spec := mergeOverwrite (dict "pollingInterval" 5) (omit ($scaling.scaledObject | default dict) "triggers") -}}
{{- if dig "fallback" "enabled" false $scaling }}{{ $_ := set $spec "fallback" (omit $scaling.fallback "enabled") }}{{ end -}}
{{- $token := include "harbinger.tokenSecret" . | fromJson -}}
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  {{- include "harbinger.metadata" . | nindent 2 }}
spec:
  scaleTargetRef:
    name: {{ include "harbinger.workers" . | quote }}
  minReplicaCount: {{ int $scaling.minReplicas }}
  maxReplicaCount: {{ int $scaling.maxReplicas }}
  {{- toYaml $spec | nindent 2 }}
  triggers:
    - type: metrics-api
      metricType: AverageValue
      metadata:
        url: {{ quote $url }}
        valueLocation: wanted_slots
        targetValue: {{ quote $scaling.slotsPerPod }}
        authMode: bearer
      authenticationRef:
        name: {{ include "harbinger.name" . }}
    {{- with dig "scaledObject" "triggers" list $scaling }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
---
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata:
  {{- include "harbinger.metadata" . | nindent 2 }}
spec:
  secretTargetRef:
    - {parameter: token, name: {{ quote $token.name }}, key: {{ quote $token.key }}}
{{- end }}
