# Debian's etcd, for compose.etcd.yaml.
FROM debian:bookworm-slim

RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends etcd-client etcd-server \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/*

USER etcd
VOLUME /var/lib/etcd
ENV ETCD_DATA_DIR=/var/lib/etcd/default
EXPOSE 2379
ENTRYPOINT ["etcd"]
