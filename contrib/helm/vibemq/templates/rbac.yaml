apiVersion: v1
kind: ServiceAccount
metadata:
  {{- include "vibemq.metadata" (list . "") | nindent 2 }}
  {{- with .Values.serviceAccount.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
{{- if eq (include "vibemq.coordinator" .) "kubernetes" }}
---
# The pods create the ConfigMap with the cluster map themselves, so that no upgrade or rollback changes it.
# Kubernetes cannot limit "create" to a name.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  {{- include "vibemq.metadata" (list . "") | nindent 2 }}
rules:
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [create]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [{{ include "vibemq.configMap" . | quote }}]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  {{- include "vibemq.metadata" (list . "") | nindent 2 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "vibemq.name" . | quote }}
subjects:
  - kind: ServiceAccount
    name: {{ include "vibemq.name" . | quote }}
{{- end }}
