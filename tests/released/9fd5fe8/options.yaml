# Every option of this release. <a|b> are values that are tried in turn. The test fills in @NAMES@.
workers: <2|auto>
drain_timeout: 1s
status_file: "@DIR@/status"
server_reference: other.example
server_moved: false
response_information: answers/%c
retained_tombstone_ttl: 24h
sys_interval: 10s
log:
  level: <info|debug|warn|error>
limits:
  max_packet_size: 1MiB
  max_connect_size: 64KiB
  max_inflight: 32
  receive_maximum: 1000
  max_queued_messages: 1000
  max_queued_bytes: 16MiB
  max_queued_messages_total: 0
  max_queued_bytes_total: 0
  max_inflight_bytes: 0
  memory_limit: 0
  max_handover_bytes: 8MiB
  max_unsent_bytes: 4MiB
  drop_policy: <newest|oldest|disconnect>
  queue_qos0: false
  max_connections: 0
  max_connections_per_address: 0
  max_connect_rate_per_address: 0
  max_subscriptions: 0
  max_retained_messages: 0
  max_topic_levels: 128
  topic_alias_maximum: 16
  keep_alive_max: 0s
  session_expiry_max: 0s
  connect_timeout: 10s
  max_qos: 2
  retained_available: true
  check_retain_source: true
  wildcard_available: true
  shared_available: true
  subscription_id_available: true
listeners:
  - address: 127.0.0.1:0
    protocol_versions: [3.1, 3.1.1, <5.0|5>]
    max_connections: 0
    max_qos: 2
    topic_alias_maximum: 65535
    topic_alias_maximum_out: 65535
    mount_point: tenant/
    allow_anonymous: <true|yes|on>
    allow_empty_client_id: <false|no|off>
    assigned_id_prefix: auto-
plugins:
  - name: auth
    path: "@PLUGINS@/auth.so"
    users: "@DIR@/passwd"
    acl: "@DIR@/acl.yaml"
    allow_anonymous: false
    max_pending: 1000
  - name: cluster
    enabled: true
    node_id: node1
    cluster_id: vibemq
    gossip_addr: "@GOSSIP@"
    gossip_advertise_addr: "@GOSSIP@"
    peer_addr: "@PEER@"
    peer_advertise_addr: "@PEER@"
    seeds: ["@GOSSIP@"]
    seeds_refresh: 60s
    join_timeout: 100ms
    gossip_interval: 1s
    dead_node_grace_period: 24h
    max_unsent_bytes: 16MiB
    stuck_timeout: 500ms
    max_spool_messages: 10000
