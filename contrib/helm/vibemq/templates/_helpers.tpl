{{/* Short enough for the suffixes of objects, and for the label that names a pod's revision. */}}
{{- define "vibemq.name" -}}
{{- $release := .Release.Name | replace "." "-" -}}
{{- .Values.fullnameOverride | default (contains "vibemq" $release | ternary $release (print $release "-vibemq")) | trunc 50 | trimSuffix "-" -}}
{{- end }}

{{- define "vibemq.selector" -}}
app: {{ include "vibemq.name" . | quote }}
{{- end }}

{{/* The metadata of an object. Arguments: the root, and the suffix of the name. It ends in the labels. */}}
{{- define "vibemq.metadata" -}}
{{- $root := first . -}}
name: {{ print (include "vibemq.name" $root) (last .) | quote }}
namespace: {{ $root.Release.Namespace | quote }}
labels:
  {{- include "vibemq.selector" $root | nindent 2 }}
  app.kubernetes.io/name: vibemq
  app.kubernetes.io/instance: {{ $root.Release.Name | quote }}
  app.kubernetes.io/managed-by: {{ $root.Release.Service }}
  helm.sh/chart: {{ $root.Chart.Name }}-{{ $root.Chart.Version | replace "+" "_" }}
{{- end }}

{{/* The ports for MQTT clients, by name. */}}
{{- define "vibemq.ports" -}}
{{- if .Values.mqtt.enabled }}
mqtt: 1883
{{- if .Values.websocket.enabled }}
ws: 8083
{{- end }}
{{- end }}
{{- if .Values.tls.secretName }}
mqtts: 8883
{{- if .Values.websocket.enabled }}
wss: 8084
{{- end }}
{{- end }}
{{- end }}

{{- define "vibemq.coordinator" -}}
{{ .Values.cluster.options.coordinator | default "kubernetes" }}
{{- end }}

{{- define "vibemq.configMap" -}}
{{ dig "kubernetes" "config_map" (print (include "vibemq.name" .) "-map") .Values.cluster.options }}
{{- end }}

{{- define "vibemq.consoleSecret" -}}
{{ .Values.console.existingSecret | default (print (include "vibemq.name" .) "-console") }}
{{- end }}

{{/* A random value in base 64, or the one that the Secret has. Arguments: the root, its suffix, the key. */}}
{{- define "vibemq.keptSecret" -}}
{{- $root := first . -}}
{{- $old := lookup "v1" "Secret" $root.Release.Namespace (print (include "vibemq.name" $root) (index . 1)) -}}
{{- dig "data" (last .) (randAlphaNum 44 | b64enc) $old | quote -}}
{{- end }}

{{/* Values that contradict each other. */}}
{{- define "vibemq.check" -}}
{{- $v := .Values -}}
{{- if not (or $v.mqtt.enabled $v.tls.secretName) }}
{{- fail "no client could connect: set mqtt.enabled or tls.secretName" }}
{{- end }}
{{- if and $v.tls.options (not $v.tls.secretName) }}
{{- fail "tls.options needs tls.secretName" }}
{{- end }}
{{- if and (not $v.auth.enabled) (or $v.auth.users $v.auth.existingSecret $v.auth.acl $v.auth.options) }}
{{- fail "with auth.enabled: false every client may do everything: enable it, or remove the other values of auth" }}
{{- end }}
{{- if and $v.auth.users $v.auth.existingSecret }}
{{- fail "set auth.users or auth.existingSecret, not both" }}
{{- end }}
{{- if and (ne $v.console.access "token") (or $v.console.ingress.enabled $v.metrics.serviceMonitor.enabled) }}
{{- fail "an Ingress and a ServiceMonitor need console.access: token" }}
{{- end }}
{{- if and $v.console.ingress.enabled (not $v.console.ingress.host) }}
{{- fail "console.ingress.enabled needs console.ingress.host" }}
{{- end }}
{{- if and $v.metrics.alerts.enabled (not $v.metrics.serviceMonitor.enabled) }}
{{- fail "metrics.alerts.enabled needs metrics.serviceMonitor.enabled" }}
{{- end }}
{{- if gt (int $v.autoscaling.minReplicas) (int $v.autoscaling.maxReplicas) }}
{{- fail "autoscaling.minReplicas is above autoscaling.maxReplicas" }}
{{- end }}
{{- if and $v.autoscaling.enabled (not (dig "requests" "cpu" "" ($v.resources | default dict))) }}
{{- fail "the autoscaler needs resources.requests.cpu" }}
{{- end }}
{{- if hasKey ($v.podLabels | default dict) "app" }}
{{- fail "the label app selects the pods: remove it from podLabels" }}
{{- end }}
{{- end }}
