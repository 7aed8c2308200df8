# The values of the chart, with their defaults. docs/kubernetes.md has examples.

# The name of the objects. Default: that of the release, and "-vibemq" unless it has this word.
fullnameOverride: ""

# Build it with `./dev image`, and push it to your registry.
image:
  repository: vibemq
  tag: latest
  pullPolicy: IfNotPresent
  pullSecrets: []

# The number of pods, unless the autoscaler is enabled.
replicaCount: 3

cluster:
  # Copies of each pod's journal in other pods: so many pods may die at once.
  replicas: 1
  # A Secret with the key cluster.secret. Default: one is generated, and kept over upgrades.
  existingSecret: ""
  # More options of vibemq-cluster(7), such as takeover_after: 5s.
  options: {}

auth:
  # false: every client may connect, and do everything.
  enabled: true
  allowAnonymous: false
  # Each has a name, and a password or a passwordHash from vibemq-passwd(1). A password gets another salt
  # each time the chart is rendered, so tools such as Argo CD need passwordHash.
  users: []
  # Instead of users: a Secret with a password file as the key passwd.
  existingSecret: ""
  # The content of a file of roles, see vibemq-auth(7). Without it every user may use every topic.
  acl: {}
  # More options of vibemq-auth(7). The users above come before its sources.
  options: {}

# MQTT without encryption, on port 1883.
mqtt:
  enabled: true

# MQTT over TLS, on port 8883. A Secret of the type kubernetes.io/tls; changes need no restart.
tls:
  secretName: ""
  # More options of a listener's section tls, see vibemqd.yaml(5). The Secret is at /run/secrets/tls.
  options: {}

# MQTT over WebSocket: on port 8083 if mqtt is enabled, and on 8084 with tls.
websocket:
  enabled: false
  # The section websocket of these listeners.
  options:
    path: /mqtt

# For MQTT clients.
service:
  type: ClusterIP
  annotations: {}
  # More fields of its spec, such as externalTrafficPolicy or ipFamilyPolicy. An item of ports changes the
  # port mqtt, mqtts, ws or wss, as in {name: mqtt, nodePort: 31883}, or adds one for config.listeners.
  spec: {}

# The console, the API and the metrics, on port 9883.
console:
  # token: it has a Service of its own, and asks for a token.
  # loopback: only `kubectl port-forward` reaches it, and changes need a login.
  access: token
  # A Secret with two different tokens of at least 32 characters: the key token has all rights, and the key
  # metrics only reads. Default: one is generated, and kept over upgrades.
  existingSecret: ""
  ingress:
    enabled: false
    className: ""
    host: ""
    # The Secret with the certificate of the host. Without TLS, the token crosses the network unencrypted.
    tlsSecretName: ""
    annotations: {}

# These need the Prometheus operator.
metrics:
  serviceMonitor:
    enabled: false
    interval: 30s
    labels: {}
  alerts:
    enabled: false
    labels: {}

# A volume for each pod. Without one, sessions and messages are lost when all their copies stop at once.
persistence:
  enabled: true
  size: 2Gi
  storageClass: ""

# Messages go to databases, web services and Kafka.
exports:
  # The list `to` of vibemq-export(7).
  to: []
  # A Secret with their passwords and certificates. It is at /run/secrets/exports; changes need no restart.
  existingSecret: ""

# A pod that stops sends its clients away within `seconds`, and then has `handoverSeconds` to give its
# sessions to the other pods.
drain:
  seconds: 10
  handoverSeconds: 60

# The memory is for the sessions of the pod and for its copies of other journals. The autoscaler compares
# the load with the CPU that is requested.
resources:
  requests:
    cpu: 500m
    memory: 128Mi
  limits:
    memory: 512Mi

autoscaling:
  enabled: false
  minReplicas: 3
  maxReplicas: 10
  targetCPUUtilization: 70

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# Only pods of this cluster reach the ports for gossip and links. Those of all listeners are open.
networkPolicy:
  enabled: true

serviceAccount:
  annotations: {}

# More of vibemqd.yaml(5), such as limits and log. Items of listeners, plugins and watch_files are appended.
config: {}

# null removes a field. OpenShift assigns the numbers itself, so there those that are 1883 are left out.
podSecurityContext:
  runAsUser: 1883
  runAsGroup: 1883
  fsGroup: 1883

podAnnotations: {}
podLabels: {}
nodeSelector: {}
affinity: {} # default: the pods prefer different zones
tolerations: []
priorityClassName: ""
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
