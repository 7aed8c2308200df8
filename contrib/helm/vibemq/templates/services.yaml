{{- $ports := include "vibemq.ports" . | fromYaml -}}
# The pods find each other by this name, before they are ready. While DNS caches old answers, new pods may be ready
# before they have met. Meanwhile the others do not know a new user, `vibemqctl restore` fails, and clients with a
# persistent session may have to wait for their CONNACK.
apiVersion: v1
kind: Service
metadata:
  {{- include "vibemq.metadata" (list . "-headless") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "vibemq.selector" . | nindent 4 }}
  ports:
    {{- range $name, $port := $ports }}
    - {name: {{ $name }}, port: {{ $port }}, targetPort: {{ $name }}}
    {{- end }}
    - {name: gossip, port: 7946, targetPort: gossip, protocol: UDP}
    - {name: peer, port: 7947, targetPort: peer}
---
apiVersion: v1
kind: Service
metadata:
  {{- include "vibemq.metadata" (list . "") | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ .Values.service.spec.type | default .Values.service.type }}
  {{- with omit .Values.service.spec "type" "ports" "selector" }}
  {{- toYaml . | nindent 2 }}
  {{- end }}
  selector:
    {{- include "vibemq.selector" . | nindent 4 }}
  ports:
    {{- range include "vibemq.servicePorts" . | fromYaml }}
    - {{ toJson . }}
    {{- end }}
{{- if eq .Values.console.access "token" }}
---
# Apart from the Service for clients, which may be public. It also leads to pods that are not ready: that is
# when the console is needed most.
apiVersion: v1
kind: Service
metadata:
  {{- include "vibemq.metadata" (list . "-console") | nindent 2 }}
    app.kubernetes.io/component: console
spec:
  publishNotReadyAddresses: true
  selector:
    {{- include "vibemq.selector" . | nindent 4 }}
  ports:
    - {name: console, port: 9883, targetPort: console}
{{- end }}
