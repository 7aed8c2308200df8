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

{{/* The ports of the Service for clients, by name. An item of service.spec.ports may name one by its number. */}}
{{- define "vibemq.servicePorts" -}}
{{- $ports := dict -}}
{{- $names := dict -}}
{{- range $name, $port := include "vibemq.ports" . | fromYaml -}}
  {{- $_ := set $ports $name (dict "name" $name "port" $port "targetPort" $name) -}}
  {{- $_ := set $names (toString $port) $name -}}
{{- end -}}
{{- range .Values.service.spec.ports -}}
  {{- $name := hasKey $ports (toString .name) | ternary .name (get $names (toString .port) | default .name) | default "" -}}
  {{- $port := mergeOverwrite (get $ports $name | default dict) . -}}
  {{- if and $name $port.port }}{{ $_ := set $ports $name $port }}{{ end -}}
{{- end -}}
{{- toYaml $ports -}}
{{- end }}

{{/*
The listeners from config and extraEnv that other machines can reach: their `ports`, and the addresses whose port is `unknown`
before the pod starts.
*/}}
{{- define "vibemq.addedPorts" -}}
{{- $ports := list -}}
{{- $unknown := list -}}
{{- $env := dict -}}
{{- range .Values.extraEnv }}{{ $_ := set $env .name (empty .valueFrom | ternary (.value | default "" | toString) "?") }}{{ end -}}
{{- $listeners := (.Values.config).listeners | default list -}}
{{- with $env.VIBEMQ__LISTENERS }}{{ $listeners = fromYamlArray . }}{{ end -}}
{{- range $listeners -}}
  {{- $written := "in VIBEMQ__LISTENERS" -}}
  {{- if kindIs "map" . }}{{ $written = toString .address }}{{ end -}}
  {{- $address := $written -}}
  {{- range regexFindAll "[$][{][^}]*[}]" $address -1 -}}
    {{- $parts := trimPrefix "${" . | trimSuffix "}" | splitn ":-" 2 -}}
    {{- $address = replace . (get $env $parts._0 | default $parts._1 | default "?") $address -}}
  {{- end -}}
  {{- if not (regexMatch "^(unix:|localhost:|127[.]|\\[::1\\])" $address) -}}
    {{- with regexFind ":[0-9]+$" $address | trimPrefix ":" | atoi -}}
      {{- $ports = append $ports . -}}
    {{- else -}}
      {{- $unknown = append $unknown $written -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- dict "ports" $ports "unknown" $unknown | toYaml -}}
{{- end }}

{{- define "vibemq.podSecurityContext" -}}
{{- $context := dict "runAsNonRoot" true "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") -}}
{{- $isOpenShift := .Capabilities.APIVersions.Has "security.openshift.io/v1" -}}
{{- range $key, $value := .Values.podSecurityContext -}}
  {{- if or (kindIs "invalid" $value) (and $isOpenShift (eq (toString $value) "1883")) -}}
    {{- $_ := unset $context $key -}}
  {{- else -}}
    {{- $_ := set $context $key $value -}}
  {{- end -}}
{{- end -}}
{{- toYaml $context -}}
{{- end }}

{{/* A quantity of CPU, such as 500m or 1.5, in thousandths of a core. */}}
{{- define "vibemq.millicores" -}}
{{ mulf (toString . | trimSuffix "m") (toString . | hasSuffix "m" | ternary 1 1000) | ceil | int }}
{{- end }}

{{/* The autoscaler's default target, in percent of the request. values.yaml has the rule. */}}
{{- define "vibemq.cpuTarget" -}}
{{- $request := include "vibemq.millicores" (((.Values.resources).requests).cpu | default 0) | int | max 1 -}}
{{- $limit := include "vibemq.millicores" (((.Values.resources).limits).cpu | default 2) -}}
{{ div (min 90000 (mul 70 $limit)) $request | max 70 | min 180 }}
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
{{- if and (not $v.auth.enabled) (or $v.auth.users $v.auth.existingSecret $v.auth.acl $v.auth.options $v.auth.sourcesSecret) }}
{{- fail "with auth.enabled: false every client may do everything: enable it, or remove the other values of auth" }}
{{- end }}
{{- if and $v.auth.users $v.auth.existingSecret }}
{{- fail "set auth.users or auth.existingSecret, not both" }}
{{- end }}
{{- if and (ne $v.console.access "token") (or $v.console.ingress.enabled $v.metrics.serviceMonitor.enabled) }}
{{- fail "an Ingress and a ServiceMonitor need console.access: token" }}
{{- end }}
{{- if and (ne $v.console.access "token") ($v.console.emqxApi).enabled }}
{{- fail "console.emqxApi needs console.access: token" }}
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

{{/* Values without effect, a line for each. Earlier charts rendered them, so they are not refused. */}}
{{- define "vibemq.warnings" -}}
{{- $v := .Values -}}
{{- /* Each row: a value, whether it is set, the option that replaces it, and what the value makes of that. */}}
{{- range list
  (list "auth.acl" $v.auth.acl "auth" "acl" "/etc/vibemq/acl.yaml")
  (list "auth.allowAnonymous" $v.auth.allowAnonymous "auth" "allow_anonymous" true)
  (list "cluster.replicas" (gt (int $v.cluster.replicas) 1) "cluster" "replicas" $v.cluster.replicas) }}
{{- $options := (get $v (index . 2)).options }}
{{- if and (index . 1) (ne (dig (index . 3) (last .) $options | toString) (last . | toString)) }}
WARNING: {{ first . }} has no effect, because {{ index . 2 }}.options.{{ index . 3 }} replaces it. Remove one of them.
{{- end }}
{{- end }}
{{- if and $v.cluster.existingSecret (not (hasPrefix "/run/secrets/vibemq/" ($v.cluster.options.secret_file | default "/run/secrets/vibemq/"))) }}
WARNING: cluster.existingSecret has no effect, because cluster.options.secret_file replaces it. Remove one of them.
{{- end }}
{{- if and ($v.receipts).options (not ($v.receipts).topics) }}
WARNING: receipts.options has no effect without receipts.topics.
{{- end }}
{{- if $v.service.spec.selector }}
WARNING: service.spec.selector has no effect, because the chart selects the pods. Remove it.
{{- end }}
{{- if and (ne $v.console.access "token") $v.console.existingSecret }}
WARNING: console.existingSecret has no effect without console.access: token.
{{- end }}
{{- $ports := include "vibemq.servicePorts" . | fromYaml | values }}
{{- range $item := $v.service.spec.ports }}
{{- $isUsed := false }}
{{- range $ports }}
{{- $isUsed = or $isUsed (eq (toString .name) (toString $item.name)) (eq (toString .port) (toString $item.port)) }}
{{- end }}
{{- if not $isUsed }}
WARNING: {{ toJson $item }} in service.spec.ports has no effect. It is none of the enabled ports, so it needs a name and a port.
{{- end }}
{{- end }}
{{- if $v.networkPolicy.enabled }}
{{- range (include "vibemq.addedPorts" . | fromYaml).unknown }}
WARNING: the chart cannot tell the port of the listener {{ . }}. The NetworkPolicy blocks it, unless it is in service.spec.ports.
{{- end }}
{{- end }}
{{- end }}
