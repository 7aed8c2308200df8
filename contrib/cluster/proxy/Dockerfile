# A TCP proxy that distributes connections over the replicas of node2.
FROM debian:bookworm-slim

RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends socat \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/*

USER nobody
EXPOSE 1883
# With "fork" socat looks the name up for each connection, and Docker shuffles the replicas.
ENTRYPOINT ["socat", "TCP-LISTEN:1883,fork,reuseaddr"]
CMD ["TCP:node2:1883"]
