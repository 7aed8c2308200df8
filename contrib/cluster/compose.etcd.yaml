# The cluster of compose.yaml, with its map in etcd:
#
#     docker compose -f compose.yaml -f compose.etcd.yaml up --build

x-node: &node
  volumes:
    - ./etcd/coordinator.yaml:/etc/vibemq/conf.d/coordinator.yaml:ro
  # So etcd stops last.
  depends_on:
    etcd:
      condition: service_started

services:
  # One member without a password, which only these containers reach. While it is away there is no failover.
  etcd:
    build: ./etcd
    restart: unless-stopped
    environment:
      ETCD_LISTEN_CLIENT_URLS: http://0.0.0.0:2379
      ETCD_ADVERTISE_CLIENT_URLS: http://etcd:2379
      ETCD_AUTO_COMPACTION_RETENTION: 24h
    volumes:
      - etcd:/var/lib/etcd

  node1: *node
  node2: *node
  node3: *node

volumes:
  etcd:
