{{- $v := .Values }}
{{- $name := include "vibemq.name" . }}
{{- /* The Secrets of the pod, by the name of their folder in /run/secrets. */}}
{{- $secrets := dict "vibemq" ($v.cluster.existingSecret | default (print $name "-cluster")) }}
{{- if $v.auth.enabled }}{{ $_ := set $secrets "users" ($v.auth.existingSecret | default (print $name "-users")) }}{{ end }}
{{- with $v.auth.sourcesSecret }}{{ $_ := set $secrets "sources" . }}{{ end }}
{{- with ($v.exports).existingSecret }}{{ $_ := set $secrets "exports" . }}{{ end }}
{{- if $v.tls.secretName }}{{ $_ := set $secrets "tls" $v.tls.secretName }}{{ end }}
{{- if eq $v.console.access "token" }}{{ $_ := set $secrets "console" (include "vibemq.consoleSecret" .) }}{{ end -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "vibemq.metadata" (list . "") | nindent 2 }}
spec:
  {{- if not $v.autoscaling.enabled }}
  replicas: {{ $v.replicaCount }}
  {{- end }}
  serviceName: {{ $name }}-headless
  # A pod may need the others to become ready.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "vibemq.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- include "vibemq.selector" . | nindent 8 }}
        {{- with $v.podLabels }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
      annotations:
        checksum/config: {{ include "vibemq.config" . | sha256sum | quote }}
        {{- $evictable := dict "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" "status,temporary" }}
        {{- mergeOverwrite $evictable ($v.podAnnotations | default dict) | toYaml | nindent 8 }}
    spec:
      serviceAccountName: {{ quote $name }}
      automountServiceAccountToken: {{ eq (include "vibemq.coordinator" .) "kubernetes" }}
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ add $v.drain.seconds $v.drain.handoverSeconds 20 }}
      {{- with $v.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      {{- range $key := list "nodeSelector" "tolerations" "priorityClassName" }}
      {{- with get $v $key }}
      {{- dict $key . | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      securityContext:
        {{- include "vibemq.podSecurityContext" . | nindent 8 }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "vibemq.selector" . | nindent 14 }}
      affinity:
        {{- with $v.affinity }}
        {{- toYaml . | nindent 8 }}
        {{- else }}
        # A second constraint above would turn off the first one for machines without a zone.
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels:
                    {{- include "vibemq.selector" . | nindent 20 }}
        {{- end }}
      containers:
        - name: vibemqd
          image: {{ printf "%s:%s" $v.image.repository $v.image.tag | quote }}
          imagePullPolicy: {{ $v.image.pullPolicy }}
          {{- $beside := "" }}
          {{- if ($v.rebalance).enabled }}
          {{- $beside = printf "case $HOSTNAME in *-0) /usr/lib/vibemq/rebalance %d & esac; " (int ($v.rebalance.rate | default 20)) }}
          {{- end }}
          # Where the pod has no label with its zone, its machine counts as the zone.
          command: [sh, -c, '{{ $beside }}ZONE=${ZONE:-$MACHINE} exec vibemqd -c /etc/vibemq/vibemqd.yaml']
          env:
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: MACHINE
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            - name: ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            {{- with $v.extraEnv }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            {{- range $port, $number := include "vibemq.ports" . | fromYaml }}
            - {name: {{ $port }}, containerPort: {{ $number }}}
            {{- end }}
            - {name: gossip, containerPort: 7946, protocol: UDP}
            - {name: peer, containerPort: 7947}
            {{- if eq $v.console.access "token" }}
            - {name: console, containerPort: 9883}
            {{- end }}
          # The broker listens when it has read its journal, which may take minutes if that is large.
          startupProbe:
            exec:
              command: [/usr/lib/vibemq/health, live]
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 900
          readinessProbe:
            exec:
              command: [/usr/lib/vibemq/health, ready]
            periodSeconds: 5
            timeoutSeconds: 3
          livenessProbe:
            exec:
              command: [/usr/lib/vibemq/health, live]
            periodSeconds: 10
            timeoutSeconds: 3
            failureThreshold: 6
            terminationGracePeriodSeconds: 5 # a broker that hangs hands nothing over
          {{- if $v.drain.seconds }}
          lifecycle:
            preStop:
              exec:
                command: [/usr/lib/vibemq/drain, {{ int $v.drain.seconds | quote }}]
          {{- end }}
          resources:
            {{- toYaml ($v.resources | default dict) | nindent 12 }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - {name: config, mountPath: /etc/vibemq, readOnly: true}
            {{- range $folder, $_ := $secrets }}
            - {name: secret-{{ $folder }}, mountPath: /run/secrets/{{ $folder }}, readOnly: true}
            {{- end }}
            - {name: status, mountPath: /run/vibemq}
            - {name: temporary, mountPath: /tmp}
            {{- if $v.persistence.enabled }}
            - {name: journal, mountPath: /var/lib/vibemq}
            {{- end }}
            {{- with $v.extraVolumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        - name: config
          configMap: {name: {{ quote $name }}}
        {{- range $folder, $secret := $secrets }}
        - name: secret-{{ $folder }}
          secret: {secretName: {{ quote $secret }}, defaultMode: 288} # 0440
        {{- end }}
        - name: status
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
        # `vibemqctl restore -` copies the backup here. In memory it would count against the broker's limit.
        - name: temporary
          emptyDir: {}
        {{- with $v.extraVolumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  {{- if $v.persistence.enabled }}
  volumeClaimTemplates:
    - metadata:
        name: journal
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $v.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ $v.persistence.size }}
  {{- end }}
