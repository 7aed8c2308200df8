# As options.yaml, but with nearly all options at their defaults. derived.py fills in @NAMES@.
workers: 1
status_file: "@DIR@/status"
control: {path: "@DIR@/control.sock"}
limits:
  clients: [{user: "a*", max_inflight: 10}]
  groups: [{name: "c*", strategy: by_topic}]
listeners: [{address: "127.0.0.1:0"}, {address: "127.0.0.2:0"}]
plugins:
  - {name: guard, label: guard, file: "@PLUGINS@/../tests/plugins/.libs/on_authorize.so"}
  - {name: subscriptions, label: subscriptions, file: "@PLUGINS@/../tests/plugins/.libs/on_subscribe.so"}
  - name: auth
    acl: "@DIR@/<roles.yaml|mosquitto.acl>"
    sources:
      - users: "@DIR@/passwd"
      - jwt: {secret: "@DIR@/cluster.secret"}
      - http: {url: "http://@CLOSED@/"}
    listeners:
      - address: 127.0.0.2:0
        sources:
          - postgresql: {url: "postgresql://@CLOSED@/a", login_query: "SELECT password_hash FROM users WHERE name = $username"}
  - name: export
    to:
      - {postgresql: "postgresql://@CLOSED@/a"}
      - {influx: "http://@CLOSED@/write?db=a"}
      - {webhook: "http://@CLOSED@/"}
      - {kafka: "@CLOSED@"}
      - {republish: "out/+", topics: [in/+]}
  - name: bridge
    remotes:
      - {address: "mqtt://@CLOSED@", topics: [{out: "c/#"}]}
      - {name: empty, address: "mqtt://@CLOSED@", topics: [{both: "c/#", prefix: "", local_prefix: ""}]}
      - {name: half, address: "mqtt://@CLOSED@", topics: [{in: d, qos: 0}, {out: "c/#", qos: 1, prefix: p/}]}
  - name: cluster
    node_id: node1
    gossip_addr: "@GOSSIP@"
    peer_addr: "@PEER@"
    seeds: ["@GOSSIP@"]
    join_timeout: 100ms
