{{- if not .Values.cluster.existingSecret }}
---
# Pods with different secrets do not know each other. So a tool that renders the chart without seeing the
# cluster, and thus draws a new secret each time, must fail to change this.
apiVersion: v1
kind: Secret
metadata:
  {{- include "vibemq.metadata" (list . "-cluster") | nindent 2 }}
  annotations:
    helm.sh/resource-policy: keep
immutable: true
data:
  cluster.secret: {{ include "vibemq.keptSecret" (list . "-cluster" "cluster.secret") }}
{{- end }}
{{- if and (eq .Values.console.access "token") (not .Values.console.existingSecret) }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "vibemq.metadata" (list . "-console") | nindent 2 }}
data:
  token: {{ include "vibemq.keptSecret" (list . "-console" "token") }}
  metrics: {{ include "vibemq.keptSecret" (list . "-console" "metrics") }}
{{- end }}
{{- if and .Values.auth.enabled (not .Values.auth.existingSecret) }}
{{- $passwd := "" }}
{{- range .Values.auth.users }}
{{- if gt (len (.password | default "")) 72 }}
{{- fail (printf "auth.users: the password of %s has more than 72 bytes: set a passwordHash instead" .name) }}
{{- end }}
{{- $passwd = printf "%s%s:%s\n" $passwd .name (.passwordHash | default (bcrypt (.password | default ""))) }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  {{- include "vibemq.metadata" (list . "-users") | nindent 2 }}
data:
  passwd: {{ print "# From the value auth.users of the chart.\n" $passwd | b64enc | quote }}
{{- end }}
