{{- include "vibemq.check" . -}}
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "vibemq.metadata" (list . "") | nindent 2 }}
data:
  vibemqd.yaml: |
    {{- include "vibemq.config" . | nindent 4 }}
  {{- with .Values.auth.acl }}
  acl.yaml: |
    {{- toYaml . | nindent 4 }}
  {{- end }}
