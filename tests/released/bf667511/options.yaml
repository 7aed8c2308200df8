# Every option of this release. <a|b> are values that are tried in turn. The test fills in @NAMES@.
workers: <2|auto>
drain_timeout: 1s
status_file: "@DIR@/status"
server_reference: other.example
server_moved: false
response_information: answers/%c
retained_tombstone_ttl: 24h
client_events: true
sys_interval: 10s
watch_files: ["@DIR@/server.pem"]
watch_interval: 5s
log:
  level: <info|debug|warn|error>
  format: <text|json>
  connections: true
control:
  path: "@DIR@/control.sock"
  mode: "0660"
limits:
  max_packet_size: 1MiB
  max_payload_size: <0|64KiB>
  max_connect_size: 64KiB
  max_name_size: 4KiB
  connect_timeout: 10s
  min_transfer_rate: <100|0>
  max_connections: 0
  max_connections_per_address: 0
  max_connect_rate_per_address: 0
  receive_maximum: 1000
  keep_alive_max: 0s
  topic_alias_maximum: 16
  max_topic_levels: 128
  hide_outages: <true|false>
  max_subscriptions: 0
  max_qos: 2
  max_inflight: 32
  max_inflight_bytes: 0
  max_queued_messages: 1000
  max_queued_bytes: 16MiB
  max_queued_messages_total: 0
  max_queued_bytes_total: 0
  max_handover_bytes: 8MiB
  max_journal_bytes: 64MiB
  max_unsent_bytes: 4MiB
  session_expiry_max: 0s
  wildcard_available: true
  shared_available: true
  subscription_id_available: true
  queue_qos0: false
  durable_groups: false
  retained_available: true
  check_retain_source: true
  drop_policy: <newest|oldest|disconnect>
  memory_limit: <auto|0|64GiB>
  max_retained_messages: 0
  max_delayed_messages: <10000|0>
  max_delayed_bytes: <64MiB|0>
  flapping_count: 15
  flapping_window: 1m
  flapping_ban_time: 0s
  flapping_by_address: false
  max_recent_clients: 5000
  max_registry_entries: 1000000
  allow_control_characters: false
  max_backup_moves: 500000
  max_burst_bytes: <256MiB|0>
  max_burst_time: 1m
  max_traffic_bytes: 64MiB
  max_viewers: <16|0>
  queue_prefix_shared: true
  queue_memory: <0|64MiB>
  health_max_wait: <5m|0s>
  health_queue_percent: <80|0>
  health_dead_letters: <10|0>
  health_window: <5m|0s>
  unasked_pingresp: <true|false>
  max_publish_rate: 1000
  max_publish_bytes_rate: 1MiB
  clients:
    - {user: "a*", max_inflight: 10, max_inflight_bytes: 1MiB, max_queued_messages: 10, max_queued_bytes: 1MiB}
    - {client_id: "b*", drop_policy: <newest|oldest|disconnect>, max_publish_rate: 10, max_publish_bytes_rate: 1KiB}
    - {client_id: archive, important: <true|false>}
  groups: [{name: "c*", durable_groups: <true|false>, strategy: <prefer_local|round_robin|by_publisher|by_topic>, max_deliveries: 10, ack_timeout: 5m}]
listeners:
  - address: 127.0.0.1:0
    protocol_versions: [3.1, 3.1.1, <5.0|5>]
    max_connections: 0
    max_qos: 2
    topic_alias_maximum: 65535
    topic_alias_maximum_out: 65535
    mount_point: "<tenant/|%u/|a/%user/|100%/|caf%C3%A9/>"
    allow_anonymous: <true|yes|on>
    allow_empty_client_id: <false|no|off>
    assigned_id_prefix: auto-
    username_as_client_id: <true|false>
  - address: "unix:@DIR@/mqtt.sock"
    mode: "0660"
  - address: 127.0.0.2:0
    proxy_protocol: true
    from: [127.0.0.0/8]
    websocket:
      path: /mqtt
      trusted_proxies: [127.0.0.0/8]
      origins: ["<https://example.org|*>"]
    tls:
      cert: "@DIR@/server.pem"
      key: "@DIR@/server.key"
      certificates: [{cert: "@DIR@/server.pem", key: "@DIR@/server.key"}]
      client_ca: "@DIR@/ca.pem"
      require_client_cert: true
      identity: <none|cn|san>
      crl: "@DIR@/crl.pem"
      min_version: <1.2|1.3>
      ignore_uid: false
      ciphers: ECDHE+AESGCM
      ciphers_tls13: TLS_AES_256_GCM_SHA384
  - address: 127.0.0.3:0
    tls:
      psk_file: "@DIR@/psk"
  - address: 127.0.0.4:0
    mount_point: "%u/"
    literal_mount_point: true
  - address: 127.0.0.5:0
  - {address: "127.0.0.6:0", proxy_protocol: true, proxy_identity: true, from: [127.0.0.0/8]}
  - address: 127.0.0.7:0
  - address: 127.0.0.8:0
  - address: 127.0.0.10:0
  - address: 127.0.0.11:0
plugins:
  - name: auth
    file: "@PLUGINS@/auth.so"
    users: "@DIR@/passwd"
    acl: "@DIR@/acl.yaml"
    allow_anonymous: false
    max_pending: 1000
    max_pending_bytes: 64MiB
    disconnect_on_password_change: <true|false>
    cluster_users: true
    replace_idle_sessions: false
    max_pending_per_address: 100
    listeners:
      - {address: "127.0.0.3:0", users: "@DIR@/passwd", acl: "@DIR@/acl.yaml", allow_anonymous: true, allow_unknown_users: true}
      - address: 127.0.0.2:0
        sources:
          - users: "@DIR@/passwd"
          - jwt: {keys: "@DIR@/public.pem", user_claim: sub, acl_claim: acl, issuer: a, audience: b, clientid_claim: cid, allow_emqx_acl: <true|false>, allow_other_username: <true|false>}
          - jwt: {keys: "https://@CLOSED@/", ca: "@DIR@/ca.pem", refresh: 5m, min_refresh: 10s, timeout: 2s, issuer: a, audience: c}
          - jwt: {secret: "@DIR@/cluster.secret", from: <password|username>}
          - http: {url: "https://@CLOSED@/", ca: "@DIR@/ca.pem", timeout: 2s, cache: 30s, max_connections: 4}
      - {address: "127.0.0.4:0", sources: [{http: {url: "https://@CLOSED@/a", verdict_member: data.allow, verdict_value: "1"}}]}
      - {address: "127.0.0.5:0", sources: [{http: {url: "https://@CLOSED@/b", allow_204: true, ignore_body: true}}]}
      - {address: "127.0.0.6:0", users: "@DIR@/passwd", sources: [{http: {rights_url: "https://@CLOSED@/rights"}}]}
      - address: 127.0.0.7:0
        sources:
          - http:
              url: "https://@CLOSED@/c"
              form: <vibemq|emqx|emqx4|go-auth-status|go-auth-text|go-auth-json|vernemq|vernemq-m5>
              rights_url: "https://@CLOSED@/rights"
              subscribe_url: "https://@CLOSED@/subscribe"
              rights_cache: <1m|0s>
              rights_cache_size: 4096
              rights_rate: 100
              send_group: <true|false>
              rights_grace: <10m|0s>
      - address: 127.0.0.8:0
        sources:
          - http:
              url: "https://@CLOSED@/d"
              form: emqx4
              send_attributes: <true|false>
              send_certificate: <true|false>
              encoding: <json|form|query>
              check_certified: <true|false>
              check_passwordless: <true|false>
              mount_point_attribute: <team|none>
              rights_url: "https://@CLOSED@/rights"
              superuser_url: "https://@CLOSED@/superuser"
              members: [{name: username, rename: user}, {name: site, value: a}, {name: key, value_file: "@DIR@/token"}]
              headers: [{name: Authorization, value: "Bearer ", value_file: "@DIR@/token"}]
      - address: 127.0.0.10:0
        combine_rights: <both|either>
        sources:
          - postgresql:
              url: "postgresql://mqtt@@CLOSED@/a"
              password_file: "@DIR@/token"
              ca: "@DIR@/ca.pem"
              cert: "@DIR@/server.pem"
              key: "@DIR@/server.key"
              login_query: "SELECT password_hash, salt FROM users WHERE name = $username"
              rights_query: "SELECT permission, action, topic FROM rules WHERE name = $username"
              hash: <auto|plain|md5|sha|sha256|sha512>
              salt_position: <suffix|prefix>
              salt_encoding: <base64|text>
              timeout: 3s
              max_connections: 2
              max_rows: 100
              rights_cache: <1m|0s>
              rights_cache_size: 4096
              rights_rate: 100
              rights_grace: <10m|0s>
      - address: 127.0.0.11:0
        sources:
          - postgresql:
              url: "postgresql://@CLOSED@/b"
              login_query: "SELECT password_hash, salt FROM users WHERE name = $username AND device = $cert_common_name"
              hash: <pbkdf2-md5|pbkdf2-sha|pbkdf2-sha224|pbkdf2-sha256|pbkdf2-sha384|pbkdf2-sha512>
              iterations: 1000
  - name: persist
    path: "@DIR@/journal"
    sync: <always|1s|1s>
    file_size: 64KiB
    clean_after: 64KiB
    hang_timeout: 20s
    max_segment_bytes: 1GiB
  - name: export
    to:
      - name: rows
        postgresql: "postgresql://@CLOSED@/a"
        topics: ["a/#"]
        exclude: ["a/b/#"]
        dead_letter_topic: dead
        dead_letter_expiry: 7d
        max_refusals: <100|0>
        retry_for: 1m
        time_member: b.time
        time_in_key: true
        allow_duplicates: <false|true>
        batch_size: 10
        threads: <1|4>
        timeout: 2s
        username: a
        password_file: "@DIR@/token"
        ca_file: "@DIR@/ca.pem"
        cert: "@DIR@/server.pem"
        key: "@DIR@/server.key"
        table: a.b
        columns:
          - {name: a, level: 1, type: <text|bigint|numeric>}
          - {name: b, member: b.c, type: <boolean|timestamptz|jsonb>}
          - {name: c, type: double precision}
      - influx: "http://@CLOSED@/write?db=a"
        measurement: a
        tags: [{name: a, level: 1}, {name: b, member: c}]
        strings: false
        token_file: "@DIR@/token"
      - {webhook: "http://@CLOSED@/", secret_file: "@DIR@/token", connections: 2, headers: ["X-A: b"],
         method: <POST|PUT|PATCH>, second_signature: <true|false>, batch: <true|false>, partition_by: <clientid|topic>, format: <event|payload>}
      - {kafka: "@CLOSED@", kafka_topic: a, partition_by: <clientid|topic>, format: <event|payload>, tls: true, properties: [linger.ms=5]}
      - {republish: "out/+", topics: [in/+], select: "SELECT 'out/a' AS out_topic, data /* all */ FROM message;"}
      - name: frames
        republish: "frames/#"
        topics: [frames]
        select: "SELECT 'frames/decoded' AS out_topic, unpack(unbase64(data->>'a'), 0, 'int16be') AS a, unpack(unhex(data->>'b'), 0, 'uint8') AS b FROM message"
  - name: bridge
    remotes:
      - name: first
        address: "mqtts://@CLOSED@"
        other_addresses: ["mqtts://@CLOSED@"]
        min_version: <1.2|1.3>
        client_id: a
        username: a
        password_file: "@DIR@/cluster.secret"
        ca_file: "@DIR@/ca.pem"
        cert: "@DIR@/server.pem"
        key: "@DIR@/server.key"
        protocol_version: <5.0|5|3.1.1>
        keep_alive: 60s
        clean_session: false
        alpn: mqtt
        check_hostname: <true|false>
        try_private: true
        state_topic: state
        local_state_topic: local/state
        retain: true
        max_qos: 1
        max_packet_size: 64KiB
        max_payload_size: 32KiB
        max_rate: 50
        max_inflight: 10
        service: <auto|aws|azure|other>
        topics:
          - {out: "a/#", qos: 2, prefix: there/, local_prefix: here/}
          - {in: "b/#"}
      - {name: second, address: "mqtt://@CLOSED@", username: b, password: b, topics: [{both: "c/#"}]}
  - name: http
    address: 127.0.0.1:0
    token_file: "@DIR@/token"
    tokens:
      - {name: admin, file: "@DIR@/admin.token", rights: [read, change, payloads]}
      - {name: device, file: "@DIR@/device.token", rights: [publish], topics: ["a/#"]}
    max_body_size: 1MiB
    tls: {cert: "@DIR@/server.pem", key: "@DIR@/server.key"}
    show_payloads: false
    trust_proxies: false
    require_login: <true|false>
    failed_login_delay: 2s
    login_lifetime: 12h
    emqx_api: {default_roles: [open], superuser_roles: [super]}
  - name: receipts
    topics: ["cmd/#"]
    id_property: id
    max_payload_size: <1KiB|0>
  - name: sparkplug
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
    max_spool_bytes: 64MiB
    max_spool_disk_bytes: 1GiB
    max_filter_bytes: 512MiB
    secret_file: "@DIR@/cluster.secret"
    secret_mode: <enforce|accept|send>
    claim_timeout: 2s
    move_sessions: <true|false|false>
    copy: <true|false|false>
    ack_timeout: 1s
    max_copy_backlog: 256MiB
    takeover: <true|false|false>
    takeover_after: 10s
    stop_overtime: 1s
    replicas: 1
    zone: east
    catch_up_timeout: 30s
    coordinator: builtin
