{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "vibemq.metadata" (list . "") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "vibemq.selector" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - ports:
        {{- range $name, $_ := include "vibemq.ports" . | fromYaml }}
        - port: {{ $name }}
        {{- end }}
        {{- $added := (include "vibemq.addedPorts" . | fromYaml).ports }}
        {{- range $name, $port := include "vibemq.servicePorts" . | fromYaml }}
        {{- if ne $name (toString $port.targetPort) }}
        {{- $added = append $added ($port.targetPort | default $port.port) }}
        {{- end }}
        {{- end }}
        {{- range uniq $added }}
        - port: {{ . }}
        {{- end }}
        {{- if eq .Values.console.access "token" }}
        - port: console
        {{- end }}
    - from:
        - podSelector:
            matchLabels:
              {{- include "vibemq.selector" . | nindent 14 }}
      ports:
        - {port: gossip, protocol: UDP}
        - port: peer
{{- end }}
{{- if .Values.podDisruptionBudget.enabled }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "vibemq.metadata" (list . "") | nindent 2 }}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  {{- with .Values.podDisruptionBudget.unhealthyPodEvictionPolicy }}
  unhealthyPodEvictionPolicy: {{ . }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "vibemq.selector" . | nindent 6 }}
{{- end }}
{{- if .Values.autoscaling.enabled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  {{- include "vibemq.metadata" (list . "") | nindent 2 }}
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: StatefulSet
    name: {{ include "vibemq.name" . | quote }}
  minReplicas: {{ .Values.autoscaling.minReplicas }}
  maxReplicas: {{ .Values.autoscaling.maxReplicas }}
  metrics:
    - type: Resource
      resource:
        name: cpu
        target:
          type: Utilization
          averageUtilization: {{ .Values.autoscaling.targetCPUUtilization | default (include "vibemq.cpuTarget" .) }}
  behavior:
    # The clients of a removed pod have to reconnect, so pods are removed slowly.
    scaleDown:
      stabilizationWindowSeconds: 300
      policies:
        - {type: Pods, value: 1, periodSeconds: 60}
{{- end }}
