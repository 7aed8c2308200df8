# A cluster that is scaled by its CPU load, and is open to all clients; README.md explains it. The chart in
# contrib/helm makes the same objects, and adds users, TLS and more.
#
# Build the image with `docker build -t vibemq -f contrib/docker/Dockerfile .`, push it to your
# registry, and set its name at "image:" below. The nodes need a secret, which is not in this file:
#
#     kubectl create secret generic vibemq-cluster --from-literal=cluster.secret="$(openssl rand -base64 32)"

apiVersion: v1
kind: ConfigMap
metadata:
  name: vibemq
  labels:
    app: vibemq
data:
  vibemqd.yaml: |
    listeners:
      - address: "[::]:1883" # IPv4 and IPv6
        allow_anonymous: true # whoever reaches the Service may use every topic
    control:
      path: /run/vibemq/control.sock
    drain_timeout: 60s
    watch_files: [/run/secrets/vibemq/cluster.secret]
    plugins:
      - name: cluster
        # Without a node_id the host name is used. The pods of a StatefulSet keep theirs.
        gossip_advertise_addr: ${POD_IP}:7946
        peer_advertise_addr: ${POD_IP}:7947
        # This name has the addresses of all pods.
        seeds: [vibemq-headless:7946]
        seeds_refresh: 10s
        secret_file: /run/secrets/vibemq/cluster.secret
        replicas: 1
        zone: ${ZONE:-unknown}
        coordinator: kubernetes
        kubernetes:
          config_map: vibemq-map
      - name: persist
      - name: http
        address: 127.0.0.1:9883 # kubectl port-forward vibemq-0 9883
---
apiVersion: v1
kind: ServiceAccount
metadata:
  name: vibemq
  labels:
    app: vibemq
---
# The pods agree on a failover by the ConfigMap vibemq-map, which they create themselves. Kubernetes cannot
# limit "create" to a name.
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: vibemq
  labels:
    app: vibemq
rules:
  - apiGroups: [""]
    resources: [configmaps]
    verbs: [create]
  - apiGroups: [""]
    resources: [configmaps]
    resourceNames: [vibemq-map]
    verbs: [get, update]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: vibemq
  labels:
    app: vibemq
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: vibemq
subjects:
  - kind: ServiceAccount
    name: vibemq
---
# The nodes find each other by this name. They have to before they are ready, hence
# publishNotReadyAddresses.
apiVersion: v1
kind: Service
metadata:
  name: vibemq-headless
  labels:
    app: vibemq
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app: vibemq
  ports:
    - name: mqtt
      port: 1883
      targetPort: mqtt
    - name: gossip
      port: 7946
      targetPort: gossip
      protocol: UDP
    - name: peer
      port: 7947
      targetPort: peer
---
# Clients connect to this service. For clients outside of Kubernetes, add passwords, and make its type LoadBalancer.
apiVersion: v1
kind: Service
metadata:
  name: vibemq
  labels:
    app: vibemq
spec:
  type: ClusterIP
  selector:
    app: vibemq
  ports:
    - name: mqtt
      port: 1883
      targetPort: mqtt
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: vibemq
  labels:
    app: vibemq
spec:
  # The autoscaler sets the number of replicas. If it stood here, applying this file again would reset it.
  serviceName: vibemq-headless
  podManagementPolicy: Parallel # the nodes can start in any order
  selector:
    matchLabels:
      app: vibemq
  template:
    metadata:
      labels:
        app: vibemq
      annotations:
        cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: status,temporary
    spec:
      serviceAccountName: vibemq
      automountServiceAccountToken: true
      enableServiceLinks: false
      terminationGracePeriodSeconds: 90 # for the hook preStop, drain_timeout and stop_overtime
      securityContext:
        runAsNonRoot: true
        runAsUser: 1883
        runAsGroup: 1883
        fsGroup: 1883 # may read the secret, and write to the journal
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app: vibemq
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: topology.kubernetes.io/zone
                labelSelector:
                  matchLabels:
                    app: vibemq
      containers:
        - name: vibemqd
          image: vibemq:latest
          imagePullPolicy: IfNotPresent
          # Where the pod has no label with its zone, its machine counts as the zone.
          # To move clients to added pods, which publishes their wills, put this before "ZONE=":
          #     case $HOSTNAME in *-0) /usr/lib/vibemq/rebalance 20 & esac;
          command: [sh, -c, 'ZONE=${ZONE:-$MACHINE} exec vibemqd -c /etc/vibemq/vibemqd.yaml']
          env:
            - name: POD_IP
              valueFrom:
                fieldRef:
                  fieldPath: status.podIP
            - name: MACHINE
              valueFrom:
                fieldRef:
                  fieldPath: spec.nodeName
            - name: ZONE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.labels['topology.kubernetes.io/zone']
          ports:
            - name: mqtt
              containerPort: 1883
            - name: gossip
              containerPort: 7946
              protocol: UDP
            - name: peer
              containerPort: 7947
          # The broker listens when it has read its journal, which may take minutes if that is large.
          startupProbe:
            exec:
              command: [/usr/lib/vibemq/health, live]
            periodSeconds: 2
            timeoutSeconds: 3
            failureThreshold: 900
          # A node is ready when it knows the subscriptions and retained messages of the others and
          # accepts clients. `kubectl describe pod` shows what it is waiting for. The liveness probe
          # fails only if the broker does not react at all.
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
          lifecycle:
            preStop:
              exec:
                command: [/usr/lib/vibemq/drain, "10"]
          resources:
            requests:
              cpu: 500m # the autoscaler compares the load with this
              memory: 128Mi
            limits:
              # For the sessions of this node, and for its copies of other journals.
              memory: 512Mi
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          volumeMounts:
            - name: config
              mountPath: /etc/vibemq
              readOnly: true
            - name: secret-vibemq
              mountPath: /run/secrets/vibemq
              readOnly: true
            - name: status
              mountPath: /run/vibemq
            - name: temporary
              mountPath: /tmp
            - name: journal
              mountPath: /var/lib/vibemq
      volumes:
        - name: config
          configMap:
            name: vibemq
        - name: secret-vibemq
          secret:
            secretName: vibemq-cluster
            defaultMode: 0440
        - name: status
          emptyDir:
            medium: Memory
            sizeLimit: 1Mi
        # `vibemqctl restore -` copies the backup here. In memory it would count against the broker's limit.
        - name: temporary
          emptyDir: {}
  # A volume for each pod. If a pod is removed and later created again, it finds its sessions there.
  volumeClaimTemplates:
    - metadata:
        name: journal
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 2Gi
---
# Clients may connect from anywhere. Only the pods of this cluster reach the ports for gossip and links.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: vibemq
  labels:
    app: vibemq
spec:
  podSelector:
    matchLabels:
      app: vibemq
  policyTypes: [Ingress]
  ingress:
    - ports:
        - port: mqtt
    - from:
        - podSelector:
            matchLabels:
              app: vibemq
      ports:
        - port: gossip
          protocol: UDP
        - port: peer
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: vibemq
  labels:
    app: vibemq
spec:
  maxUnavailable: 1
  # With this, pods that are not ready never block a drain, although they may have all copies of some sessions:
  # unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app: vibemq
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: vibemq
  labels:
    app: vibemq
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: StatefulSet
    name: vibemq
  minReplicas: 3
  maxReplicas: 10
  metrics:
    - type: Resource
      resource:
        name: cpu
        target:
          type: Utilization
          # 90 % of a core, as even a light load takes all of the request. Stay below a CPU limit, if you set one.
          averageUtilization: 180
  behavior:
    # Clients of a removed pod have to reconnect. So remove only one pod per minute, and only when the
    # load has been low for five minutes.
    scaleDown:
      stabilizationWindowSeconds: 300
      policies:
        - type: Pods
          value: 1
          periodSeconds: 60
