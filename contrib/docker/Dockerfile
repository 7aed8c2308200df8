# The Docker image of vibemqd. Build it in the top folder of the source:
#
#     docker build -t vibemq -f contrib/docker/Dockerfile .
#
# If Docker cannot download the base image, build that with contrib/docker/make-base.sh first.

FROM debian:bookworm-slim AS build

RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
        autoconf automake gcc libargon2-dev libc6-dev libcrypt-dev libcurl4-openssl-dev libglib2.0-dev \
        libisal-dev libjson-glib-dev libpq-dev librdkafka-dev libsqlite3-dev libssl-dev libtool libyaml-dev \
        libzstd-dev make pkg-config \
 && rm -rf /var/lib/apt/lists/*

COPY . /src
WORKDIR /src/build
RUN cd .. && ./bootstrap && cd build \
 && ../configure -q --enable-lto --with-postgresql --with-kafka --with-sqlite \
        --prefix=/usr --sysconfdir=/etc --localstatedir=/var \
 && make -s -j"$(nproc)" \
 && make -s install-strip DESTDIR=/out \
 && rm -rf /out/usr/share \
 && (cd /out && rm -r etc/vibemq/conf.d) \
 && find /out -name '*.la' -delete


FROM debian:bookworm-slim AS runtime

RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
        ca-certificates libargon2-1 libcrypt1 libcurl4 libglib2.0-0 libisal2 libjson-glib-1.0-0 libpq5 \
        librdkafka1 libsqlite3-0 libssl3 libyaml-0-2 libzstd1 \
 && rm -rf /var/lib/apt/lists/* /var/cache/apt/* /var/log/*.log /var/log/apt \
 && groupadd --gid 1883 vibemq \
 && useradd --uid 1883 --gid vibemq --no-create-home --home-dir /nonexistent \
        --shell /usr/sbin/nologin vibemq \
 && install -d -o vibemq -g vibemq -m 1777 /var/lib/vibemq /run/vibemq # for any `docker run --user`

# With the headers and vibemq.pc, against which users build plugins: docs/writing-a-plugin.md.
COPY --from=build /out/ /
COPY contrib/docker/health contrib/docker/drain contrib/docker/rebalance /usr/lib/vibemq/

# The health check reads this file. The variable overrides the option status_file.
ENV VIBEMQ__STATUS_FILE=/run/vibemq/status
# The folder of the socket for vibemqctl, unless the configuration names one.
ENV RUNTIME_DIRECTORY=/run/vibemq

STOPSIGNAL SIGTERM
HEALTHCHECK --interval=10s --timeout=3s --start-period=30s --retries=3 \
        CMD ["/usr/lib/vibemq/health"]


# In place of eclipse-mosquitto: docker build -t vibemq:mosquitto --target mosquitto -f contrib/docker/Dockerfile .
FROM runtime AS mosquitto

# Of Debian's mosquitto only mosquitto_passwd is installed, so that password files stay readable for mosquitto.
# Health checks and scripts were written for Alpine: busybox supplies the missing tools, though in Debian it
# lacks pgrep and nc -z. Debian's own pidof and ps would not show the broker, and its sh knows less than ash.
RUN apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
        busybox mosquitto-clients netcat-openbsd procps python3 \
 && cd /tmp && apt-get download mosquitto \
 && dpkg-deb --extract mosquitto_*.deb package \
 && install package/usr/bin/mosquitto_passwd /usr/lib/vibemq/ \
 && install -D -m 644 package/usr/share/doc/mosquitto/copyright /usr/share/doc/mosquitto/copyright \
 && rm -rf /tmp/* /var/lib/apt/lists/* /var/cache/apt/* /var/log/*.log /var/log/apt \
 && ln -sf bash /bin/sh && ln -s bash /bin/ash && ln -s certs/ca-certificates.crt /etc/ssl/cert.pem \
 && for tool in $(busybox --list); do command -v "$tool" >/dev/null || ln -s busybox "/bin/$tool"; done \
 && ln -s /bin/busybox /usr/local/bin/pidof && ln -s /bin/busybox /usr/local/bin/ps \
 && usermod --login mosquitto vibemq && groupmod --new-name mosquitto vibemq \
 && install -d -o mosquitto -g mosquitto /mosquitto /mosquitto/config \
 && install -d -o mosquitto -g mosquitto -m 1777 /mosquitto/data /mosquitto/log # for any `user:`

COPY contrib/mosquitto2vibemq /usr/lib/vibemq/mosquitto2vibemq
COPY contrib/docker/mosquitto /usr/lib/vibemq/docker/mosquitto
RUN cd /usr/lib/vibemq/docker/mosquitto \
 && ln -s "$PWD/mosquitto" /usr/sbin/ \
 && install mosquitto_passwd /usr/bin/ \
 && cp docker-entrypoint.sh mosquitto-no-auth.conf / \
 && install -o mosquitto -g mosquitto -m 644 mosquitto.conf /mosquitto/config/ \
 && python3 -m compileall -q /usr/lib/vibemq

# /dev/shm can be written in a read-only container, too.
ENV RUNTIME_DIRECTORY=/dev/shm/vibemq \
    VIBEMQ__STATUS_FILE=/dev/shm/vibemq/status \
    VIBEMQ_CONTROL=/dev/shm/vibemq/control.sock

VOLUME ["/mosquitto/data", "/mosquitto/log"]
EXPOSE 1883
# It starts as root, and the command mosquitto gives that up.
ENTRYPOINT ["/docker-entrypoint.sh"]
CMD ["/usr/sbin/mosquitto", "-c", "/mosquitto/config/mosquitto.conf"]


# The last target is the default.
FROM runtime AS vibemq

COPY contrib/docker/vibemqd.yaml /etc/vibemq/
COPY contrib/docker/start /usr/lib/vibemq/

# Sessions and messages, which survive a restart. Give the volume a name to use it in another container,
# for example of a newer image: docker run -v vibemq:/var/lib/vibemq
VOLUME /var/lib/vibemq

# A volume can be written in a read-only container, and a tmpfs at /run does not hide it. Compose passes it on to
# the next container, which may have another user. Without the sticky bit, that user can remove the old socket.
RUN chmod 0777 /run/vibemq
VOLUME /run/vibemq

# A number, because Kubernetes cannot check for runAsNonRoot with a name.
USER 1883:1883
EXPOSE 1883 7946/udp 7947 9883
ENTRYPOINT ["/usr/lib/vibemq/start"]
CMD ["-c", "/etc/vibemq/vibemqd.yaml"]
