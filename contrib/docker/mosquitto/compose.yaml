# Three nodes in place of one mosquitto; see docs/switching.md. They share its folders config and data.
# Before the first start, stop the single broker, and put two secrets into the file .env:
#
#     printf 'CLUSTER_SECRET=%s\nCONSOLE_TOKEN=%s\n' $(openssl rand -hex 32) $(openssl rand -hex 32) >>.env

x-node: &node
  image: vibemq:mosquitto
  restart: unless-stopped
  stop_grace_period: 45s # to hand over the sessions
  environment:
    VIBEMQ_CLUSTER_NODES: node1,node2,node3
    VIBEMQ_CLUSTER_SECRET: ${CLUSTER_SECRET}
    VIBEMQ_CONSOLE_TOKEN: ${CONSOLE_TOKEN}
  volumes:
    - ./config:/mosquitto/config:ro
    - ./data:/mosquitto/data

services:
  node1:
    <<: *node
    hostname: node1
    ports: ["1883:1883", "127.0.0.1:9883:9883"]
  node2:
    <<: *node
    hostname: node2
    ports: ["1884:1883"]
  node3:
    <<: *node
    hostname: node3
    ports: ["1885:1883"]
