{{/* vibemqd.yaml. Each file that may change while the pod runs is among the watch_files. */}}
{{- define "vibemq.config" -}}
{{- $v := .Values -}}
{{- $watched := list "/run/secrets/vibemq/cluster.secret" -}}

{{- /* The probes connect to port 1883. */ -}}
{{- $listeners := list (dict "address" ($v.mqtt.enabled | ternary "[::]:1883" "127.0.0.1:1883")) -}}
{{- $tls := mergeOverwrite (dict "cert" "/run/secrets/tls/tls.crt" "key" "/run/secrets/tls/tls.key") (deepCopy $v.tls.options) -}}
{{- range $name, $port := omit (include "vibemq.ports" . | fromYaml) "mqtt" -}}
  {{- $listener := dict "address" (printf "[::]:%d" (int $port)) -}}
  {{- if ne $name "ws" }}{{ $_ := set $listener "tls" $tls }}{{ end -}}
  {{- if ne $name "mqtts" }}{{ $_ := set $listener "websocket" $v.websocket.options }}{{ end -}}
  {{- $listeners = append $listeners $listener -}}
{{- end -}}
{{- if $v.tls.secretName }}{{ $watched = concat $watched (list $tls.cert $tls.key) }}{{ end -}}
{{- range compact (values (pick $tls "client_ca" "crl" "psk_file") | sortAlpha) }}{{ $watched = append $watched . }}{{ end -}}

{{- $plugins := list -}}
{{- /* A plugin of config.plugins that decides on clients must come before auth. */ -}}
{{- $last := list -}}
{{- if $v.auth.enabled -}}
  {{- $auth := dict "name" "auth" "allow_anonymous" $v.auth.allowAnonymous -}}
  {{- if not $v.auth.options.sources }}{{ $_ := set $auth "users" "/run/secrets/users/passwd" }}{{ end -}}
  {{- $watched = append $watched "/run/secrets/users/passwd" -}}
  {{- if $v.auth.acl -}}
    {{- $_ := set $auth "acl" "/etc/vibemq/acl.yaml" -}}
    {{- $watched = append $watched $auth.acl -}}
  {{- end -}}
  {{- $auth = mergeOverwrite $auth (deepCopy $v.auth.options) -}}
  {{- /* The chart's users come first, unless the options give them a place. */ -}}
  {{- if and (or $v.auth.users $v.auth.existingSecret) (not (contains "\"users\":\"/run/secrets/users/" (toJson $auth))) -}}
    {{- $others := concat (list (pick $auth "users") | compact) ($auth.sources | default list) -}}
    {{- $auth = set (omit $auth "users") "sources" (prepend $others (dict "users" "/run/secrets/users/passwd")) -}}
  {{- end -}}
  {{- range (kindIs "slice" $auth.sources | ternary $auth.sources list) -}}
    {{- with .postgresql -}}
      {{- $files := values (pick . "password_file" "ca" "cert" "key") | sortAlpha -}}
      {{- $watched = concat $watched $files | uniq -}}
    {{- end -}}
  {{- end -}}
  {{- $last = list $auth -}}
{{- end -}}

{{- $cluster := dict "name" "cluster" "gossip_advertise_addr" "${POD_IP}:7946" "peer_advertise_addr" "${POD_IP}:7947" -}}
{{- $_ := set $cluster "seeds" (list (print (include "vibemq.name" .) "-headless:7946")) -}}
{{- $_ := set $cluster "seeds_refresh" "10s" -}}
{{- $_ := set $cluster "secret_file" "/run/secrets/vibemq/cluster.secret" -}}
{{- $_ := set $cluster "replicas" (int $v.cluster.replicas) -}}
{{- $_ := set $cluster "zone" "${ZONE:-unknown}" -}}
{{- $_ := set $cluster "coordinator" (include "vibemq.coordinator" .) -}}
{{- if eq $cluster.coordinator "kubernetes" -}}
  {{- $_ := set $cluster "kubernetes" (dict "config_map" (include "vibemq.configMap" .)) -}}
{{- end -}}
{{- $plugins = append $plugins (mergeOverwrite $cluster (deepCopy $v.cluster.options)) -}}

{{- if $v.persistence.enabled }}{{ $plugins = append $plugins (dict "name" "persist") }}{{ end -}}

{{- with ($v.exports).to -}}
  {{- $plugins = append $plugins (dict "name" "export" "to" .) -}}
  {{- range . -}}
    {{- $files := values (pick . "password_file" "token_file" "secret_file" "ca_file" "cert" "key") | sortAlpha -}}
    {{- $watched = concat $watched $files | uniq -}}
  {{- end -}}
{{- end -}}

{{- with ($v.receipts).topics -}}
  {{- $plugins = append $plugins (mergeOverwrite (deepCopy ($v.receipts.options | default dict)) (dict "name" "receipts" "topics" .)) -}}
{{- end -}}

{{- if eq $v.console.access "token" -}}
  {{- $admin := dict "name" "admin" "file" "/run/secrets/console/token" "rights" (list "read" "change" "payloads") -}}
  {{- $metrics := dict "name" "metrics" "file" "/run/secrets/console/metrics" "rights" (list "read") -}}
  {{- $http := dict "name" "http" "address" "[::]:9883" "tokens" (list $admin $metrics) -}}
  {{- $emqx := $v.console.emqxApi | default dict -}}
  {{- if $emqx.enabled -}}
    {{- $_ := set $http "emqx_api" (dict "default_roles" ($emqx.defaultRoles | default list) "superuser_roles" ($emqx.superuserRoles | default list)) -}}
  {{- end -}}
  {{- $plugins = append $plugins $http -}}
  {{- $watched = concat $watched (list $admin.file $metrics.file) -}}
{{- else -}}
  {{- $plugins = append $plugins (dict "name" "http" "address" "127.0.0.1:9883") -}}
{{- end -}}

{{- $more := deepCopy ($v.config | default dict) -}}
{{- $config := dict "control" (dict "path" "/run/vibemq/control.sock") "drain_timeout" (printf "%ds" (int $v.drain.handoverSeconds)) -}}
{{- $config = mergeOverwrite $config $more -}}
{{- range $key, $own := dict "listeners" $listeners "plugins" $plugins "watch_files" $watched -}}
  {{- $_ := set $config $key (concat $own (get $more $key | default list)) -}}
{{- end -}}
{{- $_ := set $config "plugins" (concat $config.plugins $last) -}}
{{- if not $v.auth.enabled -}}
  {{- range $config.listeners -}}
    {{- if and (kindIs "map" .) (not (hasKey . "allow_anonymous")) }}{{ $_ := set . "allow_anonymous" true }}{{ end -}}
  {{- end -}}
{{- end -}}
{{- toYaml $config -}}
{{- end }}
