# vibemqd.yaml - configuration of vibemqd(8), described in vibemqd.yaml(5)
#
# The options below are commented out. Most have their default values; a few, and some of the
# plugins, have examples. The manual pages have further options. To change an option, remove the "#"
# from its line and from the line of its section.
#
# Files in the folder conf.d beside this file are merged into it, in the order of their names. A value
# can contain variables of the environment, ${NAME} or ${NAME:-default}; $$ is a dollar sign. The
# environment can also override an option: VIBEMQ__LIMITS__MAX_INFLIGHT=64 sets limits.max_inflight.
#
# "vibemqd --check-config -c FILE" checks a file. SIGHUP (systemctl reload vibemqd) reads it again;
# changes of options marked "restart" need a restart of the broker.

# The addresses at which clients connect. By default only this machine can connect, at 127.0.0.1 and ::1;
# in a list of your own, localhost:1883 stands for both. To accept clients from anywhere, write
# 0.0.0.0:1883, or "[::]:1883" for IPv4 and IPv6, and add the plugin auth.
#listeners:
#  - address: 127.0.0.1:1883
    # An address can be a Unix socket, such as unix:/run/vibemq/mqtt.sock, to which the broker's user and group
    # can connect.
#    mode: 0660
    # Encryption: cert and key are PEM files. With client_ca, clients may have certificates, too.
    #tls: { cert: /etc/vibemq/tls/cert.pem, key: /etc/vibemq/tls/key.pem }
    # WebSocket, for browsers. Any path is accepted unless path is set; origins lists the sites of its pages.
    # Behind an HTTP proxy, trusted_proxies lists the networks whose X-Forwarded-For names the client.
    #websocket: { path: /mqtt, origins: [https://app.example.org] }
    # Whether a proxy tells the addresses of its clients with the PROXY protocol, and the networks of such
    # proxies, such as [10.0.0.0/8]. By default these are loopback and private networks.
#    proxy_protocol: false
#    from: []
    # Whether the user name is the Common Name of a certificate that such a proxy has verified.
#    proxy_identity: false
    # The versions of MQTT that clients of this listener may use.
#    protocol_versions: [3.1, 3.1.1, 5.0]
    # Limits for this listener, in addition to those in the section limits: connections (0: no limit),
    # the highest QoS, and topic aliases from and to each client.
#    max_connections: 0
#    max_qos: 2
#    topic_alias_maximum: 65535
#    topic_alias_maximum_out: 65535
    # A prefix for all topics of the clients of this listener; by default none.
#    mount_point: tenant1/
    # Whether that is plain text. Otherwise %u in it stands for the user name.
#    literal_mount_point: false
    # true admits everybody, unless a plugin such as auth decides. false refuses clients without a user name.
    # By default, only a listener on loopback admits clients that nothing has checked.
#    allow_anonymous: false
    # Whether clients without a client identifier are assigned one, and how it begins.
#    allow_empty_client_id: true
#    assigned_id_prefix: auto-
    # Whether a client's user name replaces its client identifier. Clients without one are refused.
#    username_as_client_id: false

# The number of threads that serve clients (restart): 1 to 64. auto: one per core, but in a container no
# more than its CPU quota allows.
#workers: auto

# The longest time that the broker takes to stop: 100ms to 10m.
#drain_timeout: 10s

# A file with one line that says whether the broker is starting, waiting, ready or stopping. By
# default there is none. With systemd, /run/vibemq/status is a suitable path.
#status_file: ""

# Files whose change causes a reload, such as a certificate that another program renews, and how often the
# broker looks at them: 50ms to 1h. By default there are none.
#watch_files:
#watch_interval: 5s

# The socket for vibemqctl (restart), and who may use it, as for chmod. With systemd, there is one at
# /run/vibemq/control.sock by default. A broker that is started by hand has /tmp/vibemq-UID/control.sock.
#control:
#  path:
#  mode: 0660

# The server that MQTT 5 clients should use when this broker stops, such as other.example.org:1883, and
# whether they should keep using it. By default they are only told that the broker shuts down.
#server_reference:
#server_moved: false

# The Response Information for MQTT 5 clients that request it, such as answers/%c. %c is the client
# identifier. It gives clients no rights.
#response_information:

# How long nodes of a cluster remember that a retained message was cleared: 1m to 365d. The time
# during which a node is absent does not count.
#retained_tombstone_ttl: 24h

# Whether connects and disconnects are published to $SYS/brokers/NODE/clients/ID/connected and disconnected.
#client_events: false

# How often the broker publishes its state in $SYS/broker/#, see vibemqd(8). 0: never.
#sys_interval: 10s

#log:
  # The least important lines that are written: error, warn, info or debug.
#  level: info
  # text, or json: an object for each line.
#  format: text
  # Whether a line is written when a client connects or disconnects.
#  connections: true

#limits:
  # -- limits for clients
  # The largest packet that a client may send, 1KiB to 256MiB, and the largest before it is connected, 256
  # bytes to 1MiB.
#  max_packet_size: 1MiB
#  max_connect_size: 64KiB
  # The largest payload that a client may publish, up to 256MiB. A larger one is dropped. 0: no limit.
#  max_payload_size: 0
  # The longest client identifier, and the longest user name, up to 64KiB. 0: no limit.
#  max_name_size: 4KiB
  # The longest time from accepting a connection to the end of its handshake, and for authenticating
  # again: 100ms to 1h.
#  connect_timeout: 30s
  # Keep Alive does not run out while a packet moves at so many bytes per second. 0: at any rate.
#  min_transfer_rate: 100
  # Connections in all, connections from one IP address, and new connections from one address per
  # second. 0: no limit. For IPv6, an address is a network of 64 bits.
#  max_connections: 0
#  max_connections_per_address: 0
#  max_connect_rate_per_address: 0
  # QoS 2 messages from a client that it has not released yet: 1 to 65535.
#  receive_maximum: 1000
  # The longest keep alive of MQTT 5 clients, up to 65535s. 0: no limit.
#  keep_alive_max: 0s
  # Topic aliases of a connection, in each direction: 0 to 65535.
#  topic_alias_maximum: 16
  # Levels of a topic or topic filter, which are the parts between its slashes: 1 to 65535.
#  max_topic_levels: 128
  # Whether clients wait or are only disconnected while the broker restarts, its disk is full, or the
  # HTTP service is down. Otherwise they get a reason code, which many libraries take as final.
#  hide_outages: true
  # Whether topics and properties may contain control characters, for which some subscribers disconnect.
#  allow_control_characters: false
  # Subscriptions of a client. 0: no limit.
#  max_subscriptions: 0
  # The highest QoS that clients may use: 0 to 2.
#  max_qos: 2
  # Whether topic filters may contain wildcards, and whether subscriptions may be shared and may have
  # identifiers.
#  wildcard_available: true
#  shared_available: true
#  subscription_id_available: true
  # Whether $queue/FILTER is a shared subscription, as in EMQX 4 and 5.
#  queue_prefix_shared: false
  # Messages and bytes per second from one connection. A faster client is slowed down. 0: no limit.
#  max_publish_rate: 0
#  max_publish_bytes_rate: 0
  # Whether a slowed client gets PINGRESP when its PINGREQ may be too far behind. Set false for the library MQTT-C.
#  unasked_pingresp: true

  # -- limits for messages on their way to clients
  # QoS 1 and 2 messages that were sent to a client and not acknowledged yet: 1 to 65535.
  # Unless this is set, a client that names a Receive Maximum gets that many.
#  max_inflight: 32
  # The bytes of these messages. The last one may exceed the limit. 0: no limit.
  # Unless this is set, it holds back only the messages beyond max_inflight.
#  max_inflight_bytes: 16MiB
  # Messages queued for a client, whether it is connected or not, and their bytes. 0: no limit.
  # With the plugin persist, a persistent session, a group, a bridge or an export by default has any
  # number of messages, and 1GiB or a third of the disk. Setting these options replaces that default.
  # For other queues, it is 100000 messages until a client has been away for two minutes.
#  max_queued_messages: 1000
#  max_queued_bytes: 16MiB
  # The same for all clients together: the largest queue loses messages. 0: no limit.
#  max_queued_messages_total: 0
#  max_queued_bytes_total: 0
  # What is dropped when a queue is full: the newest message, the oldest ones, or the newest message and
  # the connection (disconnect).
#  drop_policy: newest
  # Whether QoS 0 messages are queued for clients that are not connected.
#  queue_qos0: false
  # Whether a shared group keeps messages while none of its members is connected, even if their sessions have
  # ended. It ends when its last member unsubscribes; in a cluster, each node decides that for itself.
#  durable_groups: false
  # Another window, queue, drop_policy or rate for some clients. The first entry that matches applies.
  # An important client counts for the health status also while it is offline.
#  clients:
    #- { client_id: "$share/*", max_queued_messages: 1000000 }
    #- { user: telegraf, max_inflight: 1000, max_queued_messages: 100000, important: true }
    #- { client_id: "sensor-*", max_publish_rate: 10 }
  # How a shared group chooses a member: prefer_local (the default), round_robin, by_publisher or by_topic.
  # A job becomes a dead letter after max_deliveries, and a member that hangs is disconnected after ack_timeout.
  # An entry can also set durable_groups.
#  groups:
    #- { name: billing, strategy: by_publisher, durable_groups: true }
    #- { name: thumbnails, max_deliveries: 10, ack_timeout: 5m }
  # With the plugin persist: the memory for queues. The rest goes to disk, and publishers wait for that.
  # 0: a quarter of memory_limit, or 256MiB if there is none.
#  queue_memory: 0
  # Messages to $delayed/SECONDS/TOPIC that wait at this node, up to 1000000. 0: $delayed/ is an ordinary topic level.
#  max_delayed_messages: 1000000
  # Their size in memory, up to 16GiB. 0: no limit. Unless you set one of these two options, even to its
  # default, more than 10000 messages get at most an eighth of the memory.
#  max_delayed_bytes: 64MiB
  # The bytes of messages that one worker has sent to another and that are not processed yet. Above this
  # limit the broker throttles their publishers: 64KiB to 16GiB.
#  max_handover_bytes: 8MiB
  # The bytes that wait to be written to the journal. Above this limit the broker throttles their
  # publishers: 64KiB to 16GiB.
#  max_journal_bytes: 64MiB
  # Bytes kept in memory for a connection whose client does not read them: 64KiB to 16GiB.
#  max_unsent_bytes: 4MiB
  # Memory that all subscribers share when a burst exceeds the defaults of max_unsent_bytes, max_queued_bytes
  # or max_queued_messages. It is at most an eighth of memory_limit. 0: none.
#  max_burst_bytes: 256MiB
  # How long a subscriber may use that memory before it has to catch up: 1s to 24h.
#  max_burst_time: 1m
  # Memory for the live values of topics, while somebody watches them. 0: no limit. The default is
  # at most an eighth of memory_limit.
#  max_traffic_bytes: 64MiB
  # Operators who watch the message stream at a time, in the console or with vibemqctl. 0: no limit.
#  max_viewers: 16
  # Sessions that may move to or from one worker during a backup. With more, it fails. 0: no limit.
#  max_backup_moves: 500000
  # The health status is degraded if a message for a group, an export, a bridge, or a client that is important or
  # connected with a persistent session, has waited longer than this, or if its queue is so full. 0: never.
#  health_max_wait: 5m
#  health_queue_percent: 80
  # It also is for health_window after a loss, a refusal for lack of room, or so many dead letters.
#  health_window: 5m
#  health_dead_letters: 10
  # The longest time that a session lasts without a connection. 0: as long as the client requests.
#  session_expiry_max: 0s

  # The memory of the broker. At this limit it refuses new clients, subscriptions and retained messages,
  # and queues that cannot go to disk lose messages: see "When memory is short" in vibemqd.yaml(5).
  # auto: 80 % of the limit of the control group, such as a container or a service. Without one it is
  # 80 % of the machine's memory, and only refuses new retained topics, sessions and subscriptions. 0: no limit.
#  memory_limit: auto

  # -- retained messages
  # Whether clients may publish retained messages.
#  retained_available: true
  # Whether a new subscriber gets a retained message only if its publisher may still publish it.
#  check_retain_source: true
  # Topics with a retained message. 0: no limit.
#  max_retained_messages: 0

  # -- flapping clients, users and bans
  # A client that disconnects so often within the window is flapping, and is named in a warning. 0: none is.
#  flapping_count: 15
#  flapping_window: 1m
  # How long a flapping client is banned on all nodes. 0: it is not.
#  flapping_ban_time: 0s
  # Whether IP addresses are counted and banned, instead of client identifiers.
#  flapping_by_address: false
  # Clients whose last connections "vibemqctl client" shows. 0: none, and no client counts as flapping.
#  max_recent_clients: 5000
  # Users, roles and bans of the cluster, with removed ones. 0: no limit.
#  max_registry_entries: 1000000

# The plugins (restart), in the order in which they are asked. By default there are none. The name is that
# of a file in the folder of plugins. For a file elsewhere, add its path: FILE.
#plugins:
  # Users and their rights: vibemq-auth(7). Without it, a client that may connect may do everything. `users` and
  # `acl` also take the password_file and the acl_file of mosquitto.
#  - name: auth
#    users: /etc/vibemq/passwd
    # Or a list, if users do not only come from one password file: the first source that knows the user
    # decides. jwt are signed tokens, which clients send as passwords, and http is your own web service:
    # vibemq-auth-http(7).
    #sources:
    #  - users: /etc/vibemq/passwd
    #  - jwt: { keys: /etc/vibemq/jwks.json, acl_claim: acl }
    #  - jwt: { secret: /etc/vibemq/token-secret, clientid_claim: clientid, acl_claim: acl, allow_emqx_acl: true }
    #  - jwt: { keys: "https://id.example.org/jwks.json", audience: mqtt }
    #  - http: { url: "https://auth.example.org/mqtt", timeout: 2s, cache: 30s }
    # Instead of http, the last source may be a database: vibemq-auth-postgresql(7).
    #sources:
    #  - postgresql:
    #      url: postgresql://mqtt@127.0.0.1/iot
    #      hash: sha256
    #      login_query: SELECT password_hash, salt FROM mqtt_user WHERE username = $username
    #      rights_query: SELECT permission, action, topic FROM mqtt_acl WHERE username = $username ORDER BY id
    # Whether the users of "vibemqctl user add" are accepted, too.
#    cluster_users: true
#    acl: /etc/vibemq/acl.yaml
    # Whether a topic needs a grant of both the acl and a service or database, or of either.
#    combine_rights: both
#    allow_anonymous: false
    # Once a role exists: whether clients that nothing limits get every topic, or are refused.
    #all_topics: false
    # Other users, rights or allow_anonymous for clients of some listeners.
    #listeners: [{ address: 127.0.0.1:1883, allow_anonymous: true }]
    # By default, only time and memory limit the logins that wait for their check.
    #max_pending: 1000
    #max_pending_per_address: 100
#    max_pending_bytes: 64MiB
#    disconnect_on_password_change: true
#    replace_idle_sessions: false

  # Sessions and messages survive a restart: vibemq-persist(7). Without this plugin they are only in memory.
#  - name: persist
    # The folder for the files, which no other broker may use, and the size up to which they grow.
#    path: /var/lib/vibemq
#    file_size: 16MiB
    # How much is written until the files are cleaned, besides as much as the last cleaning has written.
#    clean_after: 32MiB
#    hang_timeout: 20s
    # The disk space for all long queues; by default half of the room on the disk.
#    max_segment_bytes: 10GiB
    # When they are written: before each acknowledgement (always), or once a second, so that a crash loses the
    # last second (1s). A cluster whose sessions move between nodes refuses 1s.
#    sync: always

  # Messages go to other brokers, and theirs to clients here: vibemq-bridge(7).
#  - name: bridge
#    remotes:
#      - name: factory
#        address: mqtts://broker.example.org:8883
        # Further nodes of the same broker, which are tried in turn after a failure.
        #other_addresses: ["mqtts://broker2.example.org:8883"]
        # The client identifier there, by default site1.factory, and the user name.
#        client_id: site1
#        username: site1
#        password_file: /etc/vibemq/factory.password
        # With TLS: the authorities that are trusted, if not those of the system, and the certificate of this broker.
        #ca_file: /etc/vibemq/ca.pem
        #cert: /etc/vibemq/site1.pem
        #key: /etc/vibemq/site1.key
#        protocol_version: 5.0
#        keep_alive: 60s
#        clean_session: false
        # A topic there that is 1 while the bridge is connected, and else 0.
        #state_topic: factory/site1/state
        # A topic here that tells the same.
        #local_state_topic: bridges/factory/state
        # With TLS: its lowest version, and the protocol that is named in the handshake.
        #min_version: 1.2
        #alpn: mqtt
        # The limits of the other broker, if it does not announce them: those of aws or azure, or your own.
        #service: auto
        #retain: true
        #max_qos: 2
        #max_packet_size: 0
        #max_payload_size: 0
        #max_rate: 0
        #max_inflight: 20
        # The largest packet that the other broker may send, as on a metered line; 0: any.
        #max_incoming_size: 0
        # With MQTT 3.1.1: whether the protocol level of bridges is tried.
        #try_private: true
        # What is forwarded: out, in or both. The prefix is for the topics there, local_prefix for those here.
#        topics: [{ out: "site1/#", qos: 2, prefix: factory/ }, { in: "commands/#" }]

  # The console, metrics for Prometheus, health checks and commands: vibemq-http(7).
#  - name: http
    # Where HTTP requests are accepted. Other addresses than loopback need tokens or the plugin auth.
#    address: 127.0.0.1:9883
    # A file with a token in each line. Who has one may read and change everything, but not see payloads.
    # Without tokens, require_login and the plugin auth, every user of this machine may read all but payloads.
#    token_file: /etc/vibemq/http.token
    # Tokens with a name for the log, and with rights: read, change, payloads, or publish with topics.
#    tokens:
      #- { name: anna, file: /etc/vibemq/anna.token, rights: [read, change, payloads] }
    # Without tokens: answer only users who have logged in. "vibemqctl user console" gives them the rights.
#    require_login: false
    # After this time a user has to log in again.
#    login_lifetime: 12h
    # Without tokens: whether every user of this machine may see payloads, too.
#    show_payloads: false
    # With this, only HTTPS is answered.
    #tls: { cert: /etc/vibemq/console.pem, key: /etc/vibemq/console.key }
    # Without tokens: whether a proxy on this machine, which checks who asks, may pass answers on.
#    trust_proxies: false

  # What became of each message with these topics is published below $receipts/: vibemq-receipts(7).
#  - name: receipts
#    topics: ["cmd/#", "firmware/#"]
    # The User Property that identifies a message. Without it, the Correlation Data does.
#    id_property: id
    # Receipts quote payloads up to this size; 0: none.
#    max_payload_size: 0

  # Birth certificates of Sparkplug are retained: vibemq-sparkplug(7).
#  - name: sparkplug

  # Messages go to databases, web services and Kafka: vibemq-export(7) has the other options.
#  - name: export
#    to:
#      - { name: history, topics: ["sensors/#"], postgresql: "postgresql://mqtt@localhost/iot" }
      # A rule filters and reshapes messages with SQL, for any target. republish sends them to other topics.
#      - { name: alarms, topics: ["cold/+"], republish: "alarms/+", select: "SELECT data FROM message WHERE data->>'deg' > 30" }
#      - { name: legacy, topics: ["air/#"], postgresql: "postgresql://mqtt@localhost/iot", allow_duplicates: true }
#      - { name: states, topics: ["state/#"], webhook: "http://localhost:8080/state", method: PUT }

  # Several nodes that work as one broker: vibemq-cluster(7). Each node can have the same section.
#  - name: cluster
#    enabled: true
    # The name of this node, which no other node may have. By default the name of the host.
#    node_id:
    # The name of the cluster. Nodes of other clusters are ignored.
#    cluster_id: vibemq
    # Addresses of nodes, which may include this one. One that answers is enough to join a cluster; most must answer
    # to found one. A name stands for all of its addresses, and is resolved again after each seeds_refresh.
#    seeds: [node1:7946]
#    seeds_refresh: 60s
    # A file with the secret of the cluster, the same on every node. It encrypts gossip and messages between
    # nodes, and keeps out everybody who does not have it. "openssl rand -base64 32" makes one.
#    secret_file: /etc/vibemq/cluster.secret
    # accept and send are the steps in which a running cluster gets a secret. none lets any machine join.
#    secret_mode: enforce
    # The addresses for gossip (UDP) and for messages from other nodes (TCP), and the addresses that other
    # nodes should use instead. By default they use the address from which this node reaches them.
#    gossip_addr: 0.0.0.0:7946
#    gossip_advertise_addr:
#    peer_addr: 0.0.0.0:7947
#    peer_advertise_addr:
    # How long a node that was started waits for peers that do not answer before it reports that it is ready.
#    join_timeout: 5s
#    gossip_interval: 1s
    # How long a dead node is remembered.
#    dead_node_grace_period: 24h
    # How long a client that connects waits until other nodes have closed its older connections and sent its
    # session. Without takeover, the default is 2s.
#    claim_timeout: 30s
    # Whether a session moves with a client that connects to another node. All nodes need it, and a secret. This,
    # copy and takeover are true if there is a secret_file.
#    move_sessions: true
    # Bytes kept for a node that does not read them, and how long such a node throttles publishers; messages
    # kept for a node whose link is down, and their bytes.
#    max_unsent_bytes: 16MiB
#    stuck_timeout: 500ms
#    catch_up_timeout: 30s
#    max_spool_messages: 100000
#    max_spool_bytes: 64MiB
    # With persist, further messages for a member go to disk: so much, but at most half of its
    # max_segment_bytes.
#    max_spool_disk_bytes: 1GiB
    # Memory for the topic filters of other nodes, mostly 12 to 24 bytes for each. Above this limit, the node
    # with the most filters gets every message instead.
#    max_filter_bytes: 512MiB
    # Whether the nodes agree on a cluster map, and keep replicas of each other's journals. It needs secret_file.
#    copy: true
    # How many other nodes have this node's journal, from 1 to 3. Replicas go to other zones; by default each node
    # is a zone.
#    replicas: 1
#    zone:
    # How long a replica may be silent before it is replaced, and the bytes that may wait for it.
#    ack_timeout: 1s
#    max_copy_backlog: 256MiB
    # Whether the journal of a dead node fails over, which needs copy and move_sessions, and how long a node is
    # silent before it counts as dead.
#    takeover: true
#    takeover_after: 5s
    # What is added to drain_timeout if the nodes that stay still depend on this one.
#    stop_overtime: 15s
    # Where the cluster map is kept: by the nodes (builtin), in etcd, or in a ConfigMap (kubernetes).
#    coordinator: builtin
    #etcd: { endpoints: ["https://etcd1:2379"], user: vibemq, password_file: /etc/vibemq/etcd.password }
    # A pod needs none of these.
    #kubernetes: { config_map: vibemq-map, namespace: default, timeout: 5s }
