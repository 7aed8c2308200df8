# A cluster of three nodes; README.md explains it. Works with `docker compose`, and with docker-compose
# since version 1.29.

x-image: &image
  build:
    context: ../..
    dockerfile: contrib/docker/Dockerfile

x-node: &node
  <<: *image
  restart: unless-stopped
  stop_grace_period: 45s
  tmpfs: [/run/vibemq] # otherwise each container would leave an unused volume behind
  depends_on:
    secret:
      condition: service_completed_successfully

services:
  # Makes the secret that the nodes share and the token of the console at the first start, and ends.
  secret:
    <<: *image
    user: root
    network_mode: none
    tmpfs: [/var/lib/vibemq, /run/vibemq]
    working_dir: /run/secrets/vibemq
    entrypoint: [sh, -euc]
    command:
      - |
        umask 027
        for file in cluster.secret console.token; do
          [ ! -s $$file ] || continue
          head -c 32 /dev/urandom | base64 >new
          chgrp 1883 new
          mv new $$file
        done
    volumes:
      - secret:/run/secrets/vibemq

  node1:
    <<: *node
    ports:
      - "127.0.0.1:1883:1883"
      - "127.0.0.1:9883:9883"
    volumes:
      - ./node1.yaml:/etc/vibemq/vibemqd.yaml:ro
      - secret:/run/secrets/vibemq:ro
      - journal1:/var/lib/vibemq

  # This service can be scaled: it has no node_id, so each replica goes by its host name. Each has its own
  # port of the host; clients use node2-proxy.
  node2:
    <<: *node
    # So it stops first, and the nodes with volumes get its sessions.
    depends_on:
      node1:
        condition: service_started
      node3:
        condition: service_started
    tmpfs: [/var/lib/vibemq, /run/vibemq] # so the image does not add the plugin persist
    ports:
      - "127.0.0.1:1886-1895:1883"
    volumes:
      - ./node2.yaml:/etc/vibemq/vibemqd.yaml:ro
      - secret:/run/secrets/vibemq:ro

  # Forwards port 1884 to the replicas of node2. node2 cannot use this port itself: from a range Docker
  # takes the next port each time a container starts.
  node2-proxy:
    build: ./proxy
    ports:
      - "127.0.0.1:1884:1883"
    depends_on:
      - node2
    restart: unless-stopped

  node3:
    <<: *node
    ports:
      - "127.0.0.1:1885:1883"
      - "127.0.0.1:9885:9883"
    volumes:
      - ./node3.yaml:/etc/vibemq/vibemqd.yaml:ro
      - secret:/run/secrets/vibemq:ro
      - journal3:/var/lib/vibemq

volumes:
  journal1:
  journal3:
  secret:
