{{/* Refuses values that cannot work together. values.schema.json checks each value by itself. */}}
{{- define "harbinger.checks" -}}
{{- $config := .Values.config -}}
{{- if not .Values.image.repository -}}
  {{- fail "Set image.repository to the place to which you have pushed the image that scripts/package builds." -}}
{{- end -}}
{{- if not $config.amqp.uri -}}
  {{- fail "Set config.amqp.uri to RabbitMQ's address, such as amqp://harbinger@rabbitmq/." -}}
{{- end -}}
{{- $backends := dict "config.backend" ($config.backend | default "") -}}
{{- range $i, $entry := $config.queues }}{{ with .backend }}{{ $_ := set $backends (printf "config.queues[%d].backend" $i) . }}{{ end }}{{ end -}}
{{- range $value, $backend := $backends -}}
  {{- with get (dict "rabbitmq" "sidecar" "harbinger" "proxy") $backend -}}
    {{- fail (printf "Set %s to %s, which is the new name of %s." $value . $backend) -}}
  {{- else -}}
    {{- if not (has $backend (list "sidecar" "proxy")) -}}
      {{- fail (printf "Set %s to sidecar or proxy. If you upgrade a release that did not set config.backend, it runs the proxy." $value) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- range $section, $advice := dict
  "amqp" "Put it into the Secret that passwordSecret names."
  "management" "Remove the login to use that of config.amqp.uri, or set HARBINGER_MANAGEMENT_URI from a Secret in env." -}}
  {{- if regexMatch "://[^/]*:[^/]+@" (get (get $config $section | default dict) "uri" | toString) -}}
    {{- fail (printf "config.%s.uri has a password, which would be stored in a ConfigMap. %s" $section $advice) -}}
  {{- end -}}
{{- end -}}
{{- range $label, $_ := include "harbinger.selector" . | fromYaml -}}
  {{- if hasKey ($.Values.podLabels | default dict) $label -}}
    {{- fail (printf "Remove %s from podLabels. The chart selects its pods by that label." $label) -}}
  {{- end -}}
{{- end -}}
{{- range $option, $advice := dict
  "proxy.listen" "The chart sets it."
  "http.listen" "The chart sets it."
  "http.token_file" "Set tokenSecret.name instead."
  "amqp.password_file" "Set passwordSecret.name instead."
  "shutdown.timeout" "Set shutdownSeconds instead."
  "intake.queue" "List the queue in config.queues instead." -}}
  {{- $path := splitList "." $option -}}
  {{- if hasKey (get $config (first $path) | default dict) (last $path) -}}
    {{- fail (printf "Remove config.%s. %s" $option $advice) -}}
  {{- end -}}
{{- end -}}
{{- range include "harbinger.sidecarQueues" . | fromJsonArray -}}
  {{- if not .name -}}
    {{- fail "With backend: sidecar, list each queue by name in config.queues, as in [{name: jobs}]. Only the proxy can find the queues for a match." -}}
  {{- end -}}
{{- end -}}
{{- range $config.queues -}}
  {{- $hasKey := dig "work" "routing_key" (dig "work" "routing_key" "" $config) . -}}
  {{- if and (eq (.backend | default $config.backend) "sidecar") (dig "work" "queue" "" .) (not $hasKey) -}}
    {{- fail (printf "The entry %q sets work.queue. Make sure that your dead-letter queue is bound with the jobs' own routing key, and not only with the work queue's name. Then set config.work.routing_key to original." .name) -}}
  {{- end -}}
{{- end -}}
{{- if eq .Values.layout "sidecar" -}}
  {{- if not .Values.worker.image }}{{ fail "With layout: sidecar, Harbinger runs in your worker's pod. Set worker.image." }}{{ end -}}
{{- else if .Values.worker -}}
  {{- fail "Only the in-pod layout runs a worker. Set layout to sidecar, or remove worker." -}}
{{- end -}}
{{- if ne .Values.autoscaling.kind "none" }}{{ include "harbinger.autoscalingChecks" . }}{{ end -}}
{{- end -}}

{{- define "harbinger.autoscalingChecks" -}}
{{- $scaling := .Values.autoscaling -}}
{{- $named := include "harbinger.namedQueues" . | fromJsonArray -}}
{{- if gt (int $scaling.minReplicas) (int $scaling.maxReplicas) -}}
  {{- fail "autoscaling.minReplicas must not exceed autoscaling.maxReplicas." -}}
{{- end -}}
{{- if and $scaling.vhost (not $scaling.queue) }}{{ fail "autoscaling.vhost needs autoscaling.queue." }}{{ end -}}
{{- if eq .Values.layout "sidecar" -}}
  {{- if $scaling.target }}{{ fail "The in-pod layout scales its own pods. Remove autoscaling.target." }}{{ end -}}
  {{- if eq (int $scaling.minReplicas) 0 -}}
    {{- fail "The in-pod layout cannot scale from zero, because no daemon would see the jobs. Set autoscaling.minReplicas to 1." -}}
  {{- end -}}
  {{- if gt (int $scaling.maxReplicas) 64 -}}
    {{- fail "At most 64 daemons can share a vhost. Lower autoscaling.maxReplicas, or use the deployment layout." -}}
  {{- end -}}
{{- else if not $scaling.target -}}
  {{- fail "Set autoscaling.target to the name of your workers' Deployment." -}}
{{- end -}}
{{- range $field, $value := dict "scaleTargetRef" "target" "minReplicaCount" "minReplicas" "maxReplicaCount" "maxReplicas" "fallback" "fallback" -}}
  {{- if hasKey ($scaling.scaledObject | default dict) $field -}}
    {{- fail (printf "Remove autoscaling.scaledObject.%s. Set autoscaling.%s instead." $field $value) -}}
  {{- end -}}
{{- end -}}
{{- if gt (int (get ($scaling.fallback | default dict) "replicas")) (int $scaling.maxReplicas) -}}
  {{- fail "autoscaling.fallback.replicas must not exceed autoscaling.maxReplicas." -}}
{{- end -}}
{{- if eq $scaling.kind "hpa" -}}
  {{- if $scaling.scaledObject }}{{ fail "Only KEDA reads autoscaling.scaledObject. Remove it, or set autoscaling.kind to keda." }}{{ end -}}
  {{- if eq (int $scaling.minReplicas) 0 }}{{ fail "An HPA cannot scale to zero. Set autoscaling.kind to keda." }}{{ end -}}
  {{- if not .Values.serviceMonitor.enabled }}{{ fail "An HPA gets its metric from Prometheus. Set serviceMonitor.enabled." }}{{ end -}}
  {{- range $key := list "queue" "vhost" -}}
    {{- if not (regexMatch "^([A-Za-z0-9]([\\w.-]{0,61}[A-Za-z0-9])?)?$" (get $scaling $key)) -}}
      {{- fail (printf "An HPA cannot select the %s %q, which is no valid label value. Remove autoscaling.%s, or use keda." $key (get $scaling $key) $key) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- if and (eq (int $scaling.minReplicas) 0) (not (has ($scaling.queue | default (first $named)) $named)) -}}
  {{- fail "To scale from zero, list the queue by name in config.queues. Harbinger finds a matching queue only when a worker consumes it." -}}
{{- end -}}
{{- end -}}
