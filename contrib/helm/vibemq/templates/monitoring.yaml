{{- if .Values.metrics.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  {{- include "vibemq.metadata" (list . "") | nindent 2 }}
    {{- with .Values.metrics.serviceMonitor.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  selector:
    matchLabels:
      {{- include "vibemq.selector" . | nindent 6 }}
      app.kubernetes.io/component: console
  endpoints:
    - port: console
      interval: {{ .Values.metrics.serviceMonitor.interval }}
      authorization:
        credentials:
          name: {{ include "vibemq.consoleSecret" . | quote }}
          key: metrics
{{- end }}
{{- if .Values.metrics.alerts.enabled }}
{{- /* Each series is limited to the pods of this release; the job has the name of the Service. */}}
{{- $own := printf "{job=\"%s-console\",namespace=\"%s\"}" (include "vibemq.name" .) .Release.Namespace }}
{{- $alerts := .Files.Get "files/alerts.yaml" | fromYaml }}
{{- range $alerts.groups }}
{{- range .rules }}
{{- $limited := regexReplaceAll "\\bvibemq_\\w+" .expr (print "${0}" $own) }}
{{- $_ := set . "expr" ($limited | replace "{job=\"vibemq\"}" $own | replace "}{" ",") }}
{{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "vibemq.metadata" (list . "") | nindent 2 }}
    {{- with .Values.metrics.alerts.labels }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
spec:
  {{- toYaml $alerts | nindent 2 }}
{{- end }}
