# The values of the chart, with their defaults. docs/kubernetes.md has examples.
#
# An entry of auth.options or cluster.options wins over the value that sets the same option. The notes of
# `helm install` warn of values that have no effect.

# The name of the objects. Default: that of the release, and "-vibemq" unless it has this word.
fullnameOverride: ""

# Build it with `./dev image`, and push it to your registry.
image:
  repository: vibemq
  tag: latest
  pullPolicy: IfNotPresent
  pullSecrets: []

# The number of pods, unless the autoscaler is enabled. A removed pod's volume stays.
replicaCount: 3

cluster:
  # Copies of each pod's journal in other pods: so many pods may die at once. They go to other zones if there
  # are any. A pod's zone is its label topology.kubernetes.io/zone, which Kubernetes copies from the machine if the
  # feature gate PodTopologyLabelsAdmission is on. Without that label each machine counts as a zone.
  replicas: 1
  # A Secret with the key cluster.secret. Default: one is generated, and kept over upgrades. That one is immutable.
  # To change the secret, name a copy here, and follow the section SECURITY of vibemq-cluster(7); the pods reload
  # each step.
  existingSecret: ""
  # More options of vibemq-cluster(7), such as takeover_after: 5s.
  options: {}

auth:
  # false: every client may connect, and do everything. Each listener then gets allow_anonymous: true.
  enabled: true
  allowAnonymous: false
  # Each has a name, and a password or a passwordHash from vibemq-passwd(1). A password gets another salt
  # each time the chart is rendered, so tools such as Argo CD need passwordHash.
  users: []
  # Instead of users: a Secret with a password file as the key passwd.
  existingSecret: ""
  # The content of a file of roles, see vibemq-auth(7). Without it these users may use every topic;
  # to make roles with vibemqctl beside them, set all_topics in `options`.
  acl: {}
  # More options of vibemq-auth(7). The users above come before its sources.
  options: {}
  # A Secret with the passwords and certificates of those sources. It is at /run/secrets/sources. Changes of the
  # files of the source postgresql need no restart.
  sourcesSecret: ""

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

# For MQTT clients. The pods may have IPv4 or IPv6 addresses.
service:
  type: ClusterIP
  annotations: {}
  # More fields of its spec, such as externalTrafficPolicy or ipFamilyPolicy. An item of ports changes the
  # port mqtt, mqtts, ws or wss, as in {name: mqtt, nodePort: 31883}, or adds one for config.listeners, as in
  # {name: plant, port: 1884}.
  spec: {}

# The console, the API and the metrics, on port 9883.
console:
  # token: it has a Service of its own, and asks for a token.
  # loopback: only `kubectl port-forward` reaches it. With auth it needs a login; without, it is read-only.
  access: token
  # A Secret with two different tokens of at least 32 characters: the key token has all rights, and the key
  # metrics only reads. Default: one is generated, and kept over upgrades.
  existingSecret: ""
  # The routes of EMQX's REST API; see vibemq-emqx-api(7). Applications log in as admin, with the token.
  emqxApi:
    enabled: false
    defaultRoles: []
    superuserRoles: []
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

# A volume for each pod. Without one, the pods lack the plugin persist. They still fail over, but sessions and
# messages are lost when all their copies stop at once.
# Kubernetes refuses to change these values later: use `vibemqctl backup FILE`, and restore into a new release.
persistence:
  enabled: true
  size: 2Gi
  storageClass: ""

# Messages go to databases, web services and Kafka, or are published again. Each export can have a query in SQL.
exports:
  # The list `to` of vibemq-export(7). Helm does not expand templates in it, but the broker expands ${NAME} and $$.
  to: []
  # A Secret with their passwords and certificates. It is at /run/secrets/exports; changes need no restart.
  existingSecret: ""

# The broker publishes what became of each message with these topic filters, such as ["cmd/#"]. None: it is off.
receipts:
  topics: []
  # More options of vibemq-receipts(7), such as id_property.
  options: {}

# A pod that stops waits 3 s for the load balancers, sends its clients away within `seconds`, and then has
# `handoverSeconds` to give its sessions to the other pods. A pod that is deleted with --force may be killed
# earlier. While it still holds the volume, the new pod fails with "is in use", and is started again.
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
  # In percent of the CPU that is requested; it may exceed 100. 0 stands for 180, which is 90 % of a core with the
  # request above. So that a busy pod can reach it, 0 never means more than 90 % of a core or 70 % of a CPU limit,
  # unless that is below 70 % of the request.
  targetCPUUtilization: 0

# When the cluster has grown, clients of the full pods are disconnected until the new ones have their share.
# That publishes their wills. The first pod does this when more pods than before have been ready for 30 s, where
# an absence of less than three minutes does not count. It misses growth during its own restart, and may also
# rebalance when all pods have started at once.
rebalance:
  enabled: false
  # The most clients in a second.
  rate: 20

podDisruptionBudget:
  enabled: true
  maxUnavailable: 1
  # AlwaysAllow: pods that are not ready never block the drain of a machine, although they may have all
  # copies of some sessions. It needs Kubernetes 1.27.
  unhealthyPodEvictionPolicy: ""

# Only pods of this cluster reach the ports for gossip and links. Those of the Service are open, and those of
# listeners in config or extraEnv that are not on loopback. If such a port comes from a Secret or a mounted file,
# it needs an item in service.spec.ports.
networkPolicy:
  enabled: true

serviceAccount:
  annotations: {}

# More of vibemqd.yaml(5), such as limits and log. Items of listeners, plugins and watch_files are added; auth stays last.
config: {}

# The pods meet the Pod Security Standard "restricted".
# null removes a field. OpenShift assigns the numbers itself, so there those that are 1883 are left out.
podSecurityContext:
  runAsUser: 1883
  runAsGroup: 1883
  fsGroup: 1883

# To let the Cluster Autoscaler evict pods with an emptyDir of your own, add its name to "status,temporary" in
# cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes.
podAnnotations: {}
podLabels: {}
nodeSelector: {}
affinity: {} # default: the pods prefer different zones
tolerations: []
priorityClassName: ""
extraEnv: []
extraVolumes: []
extraVolumeMounts: []
