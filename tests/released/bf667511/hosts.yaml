# As defaults.yaml, with loopback addresses in hexadecimal. The digests take them for other hosts.
workers: 1
status_file: "@DIR@/status"
control: {path: "@DIR@/control.sock"}
limits:
  clients: [{user: "a*", max_inflight: 10}]
  groups: [{name: "c*", strategy: by_topic}]
listeners: [{address: "127.0.0.1:0"}, {address: "[::ffff:7f00:2]:0"}]
plugins:
  - {name: guard, label: guard, file: "@PLUGINS@/../tests/plugins/.libs/on_authorize.so"}
  - {name: subscriptions, label: subscriptions, file: "@PLUGINS@/../tests/plugins/.libs/on_subscribe.so"}
  - name: auth
    acl: "@DIR@/<roles.yaml|mosquitto.acl>"
    sources:
      - users: "@DIR@/passwd"
      - jwt: {secret: "@DIR@/cluster.secret"}
      - http: {url: "http://[::ffff:7f53:1]:11883/"}
    listeners:
      - address: "[::ffff:7f00:2]:0"
        sources:
          - postgresql: {url: "postgresql://[::ffff:7f53:1]:11883/a", login_query: "SELECT password_hash FROM users WHERE name = $username"}
  - name: export
    to:
      - {postgresql: "postgresql://[::ffff:7f53:1]:11883/a"}
      - {influx: "http://[::ffff:7f53:1]:11883/write?db=a"}
      - {webhook: "http://[::ffff:7f53:1]:11883/"}
      - {kafka: "[::ffff:7f53:1]:11883"}
      - {republish: "out/+", topics: [in/+]}
  - name: bridge
    remotes:
      - {address: "mqtt://[::ffff:7f53:1]:11883", topics: [{out: "c/#"}]}
      - {name: empty, address: "mqtt://[::ffff:7f53:1]:11883", topics: [{both: "c/#", prefix: "", local_prefix: ""}]}
      - {name: half, address: "mqtt://[::ffff:7f53:1]:11883", topics: [{in: d, qos: 0}, {out: "c/#", qos: 1, prefix: p/}]}
  - name: cluster
    node_id: node1
    gossip_addr: "@GOSSIP@"
    peer_addr: "@PEER@"
    seeds: ["@GOSSIP@"]
    join_timeout: 100ms
    secret_mode: none  # options.yaml has the modes that need a secret
