listeners:
  - address: 0.0.0.0:1883
    allow_anonymous: true # no passwords, so compose.yaml publishes the port on 127.0.0.1 only

drain_timeout: 25s # to hand over the sessions; compose.yaml waits longer

control:
  path: /run/vibemq/control.sock # for vibemqctl

plugins:
  - name: cluster
    enabled: true
    node_id: node3             # must be unique in the cluster
    gossip_addr: 0.0.0.0:7946  # UDP: finds nodes, tells them the subscriptions
    peer_addr: 0.0.0.0:7947    # TCP: messages between nodes
    seeds: [node1:7946, node2:7946, node3:7946] # nodes to contact first; may include this one
    secret_file: /run/secrets/vibemq/cluster.secret # compose.yaml makes it
  - name: persist              # sessions and messages survive a restart
  - name: http                 # the console
    address: 0.0.0.0:9883
    tokens:
      - name: admin
        file: /run/secrets/vibemq/console.token
        rights: [read, change, payloads]
