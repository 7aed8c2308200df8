# contrib: part of the tarball, but not installed
EXTRA_DIST += \
	.dockerignore \
	contrib/auth-service/README.md \
	contrib/auth-service/auth_service.py \
	contrib/cluster/README.md \
	contrib/cluster/compose.etcd.yaml \
	contrib/cluster/compose.yaml \
	contrib/cluster/etcd/Dockerfile \
	contrib/cluster/etcd/coordinator.yaml \
	contrib/cluster/proxy/Dockerfile \
	contrib/cluster/kubernetes.yaml \
	contrib/cluster/node1.yaml \
	contrib/cluster/node2.yaml \
	contrib/cluster/node3.yaml \
	contrib/dashboard.png \
	contrib/debian/auth.yaml \
	contrib/debian/bridge.yaml \
	contrib/debian/changelog \
	contrib/debian/cluster.yaml \
	contrib/debian/control \
	contrib/debian/copyright \
	contrib/debian/export.yaml \
	contrib/debian/http.yaml \
	contrib/debian/not-installed \
	contrib/debian/persist.yaml \
	contrib/debian/receipts.yaml \
	contrib/debian/rules \
	contrib/debian/source/format \
	contrib/debian/source/lintian-overrides \
	contrib/debian/sparkplug.yaml \
	contrib/debian/tests/control \
	contrib/debian/tests/smoke \
	contrib/debian/vibemq-auth.install \
	contrib/debian/vibemq-bench.install \
	contrib/debian/vibemq-bridge.install \
	contrib/debian/vibemq-cluster.install \
	contrib/debian/vibemq-auth.lintian-overrides \
	contrib/debian/vibemq-cluster.lintian-overrides \
	contrib/debian/vibemq-dev.examples \
	contrib/debian/vibemq-dev.install \
	contrib/debian/vibemq-export.install \
	contrib/debian/vibemq-http.install \
	contrib/debian/vibemq-receipts.install \
	contrib/debian/vibemq-sparkplug.install \
	contrib/debian/vibemqd.docs \
	contrib/debian/vibemqd.examples \
	contrib/debian/vibemqd.install \
	contrib/debian/vibemqd.links \
	contrib/debian/vibemq-export.lintian-overrides \
	contrib/debian/vibemqd.lintian-overrides \
	contrib/debian/vibemqd.postinst \
	contrib/debian/vibemqd.postrm \
	contrib/debian/vibemqd.preinst \
	contrib/debian/vibemqd.yaml \
	contrib/debian/watch \
	contrib/docker/Dockerfile \
	contrib/docker/drain \
	contrib/docker/health \
	contrib/docker/make-base.sh \
	contrib/docker/vibemqd.yaml \
	contrib/grafana/vibemq.json \
	contrib/hello/Makefile \
	contrib/hello/README.md \
	contrib/hello/hello.c \
	contrib/homeassistant/README.md \
	contrib/homeassistant/acl.yaml \
	contrib/homeassistant/homeassistant.yaml \
	contrib/local-cluster/run \
	contrib/mosquitto2vibemq/OPTIONS.md \
	contrib/mosquitto2vibemq/README.md \
	contrib/mosquitto2vibemq/mosquitto2vibemq \
	contrib/mosquitto2vibemq/mosquittodb2vibemq \
	contrib/mosquitto2vibemq/translator/__init__.py \
	contrib/mosquitto2vibemq/translator/bridges.py \
	contrib/mosquitto2vibemq/translator/broker.py \
	contrib/mosquitto2vibemq/translator/conversion.py \
	contrib/mosquitto2vibemq/translator/listeners.py \
	contrib/mosquitto2vibemq/translator/main.py \
	contrib/mosquitto2vibemq/translator/output.py \
	contrib/mosquitto2vibemq/translator/reading.py \
	contrib/mosquitto2vibemq/translator/report.py \
	contrib/mosquitto2vibemq/translator/security.py \
	contrib/mosquitto2vibemq/translator/values.py \
	contrib/prometheus/vibemq.yaml \
	tests/contrib/mosquitto/debian.conf \
	tests/contrib/mosquitto/edge.conf \
	tests/contrib/mosquitto/factory.acl \
	tests/contrib/mosquitto/factory.conf \
	tests/contrib/mosquitto/home.conf

EXTRA_DIST += contrib/allowlist/Makefile contrib/allowlist/allowlist.c
EXTRA_DIST += contrib/inbox/Makefile contrib/inbox/inbox.c
EXTRA_DIST += contrib/quota/Makefile contrib/quota/quota.c
EXTRA_DIST += contrib/timestamp/Makefile contrib/timestamp/timestamp.c
EXTRA_DIST += contrib/validate/Makefile contrib/validate/validate.c

EXTRA_DIST += tests/contrib/backups.py
EXTRA_DIST += tests/contrib/mosquitto_translation.py
EXTRA_DIST += tests/hosts/boot.sh tests/hosts/host.py tests/hosts/make-base.sh tests/hosts/packages.py \
	tests/hosts/service.py tests/hosts/upgrade.py

include contrib/docker/mosquitto/local.mk
include contrib/helm/local.mk
