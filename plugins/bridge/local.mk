# plugins/bridge: copies messages between this broker and others.
noinst_LTLIBRARIES += librelay.la
librelay_la_SOURCES = \
	plugins/bridge/echoes.c plugins/bridge/echoes.h \
	plugins/bridge/gate.c plugins/bridge/gate.h \
	plugins/bridge/handshake.c plugins/bridge/handshake.h \
	plugins/bridge/message.c plugins/bridge/message.h \
	plugins/bridge/overlaps.c plugins/bridge/overlaps.h \
	plugins/bridge/pace.c plugins/bridge/pace.h \
	plugins/bridge/probe.c plugins/bridge/probe.h \
	plugins/bridge/refusals.c plugins/bridge/refusals.h \
	plugins/bridge/relay.c plugins/bridge/relay.h \
	plugins/bridge/spacing.c plugins/bridge/spacing.h \
	plugins/bridge/subscriptions.c plugins/bridge/subscriptions.h \
	plugins/bridge/tag.c plugins/bridge/tag.h \
	plugins/bridge/topics.c plugins/bridge/topics.h \
	plugins/bridge/twins.c plugins/bridge/twins.h
librelay_la_CFLAGS = $(AM_CFLAGS)

plugin_LTLIBRARIES += bridge.la
bridge_la_SOURCES = plugins/bridge/bridge.c \
	plugins/bridge/crossings.c plugins/bridge/crossings.h \
	plugins/bridge/digests.c plugins/bridge/digests.h \
	plugins/bridge/leftovers.c plugins/bridge/leftovers.h \
	plugins/bridge/letters.c plugins/bridge/letters.h \
	plugins/bridge/lookup.c plugins/bridge/lookup.h \
	plugins/bridge/mirror.c plugins/bridge/mirror.h \
	plugins/bridge/overflow.c plugins/bridge/overflow.h \
	plugins/bridge/notes.c plugins/bridge/notes.h \
	plugins/bridge/proof.c plugins/bridge/proof.h \
	plugins/bridge/questions.c plugins/bridge/questions.h \
	plugins/bridge/relist.c plugins/bridge/relist.h \
	plugins/bridge/keep_alive.c plugins/bridge/keep_alive.h \
	plugins/bridge/remote.c plugins/bridge/remote.h \
	plugins/bridge/report.c plugins/bridge/report.h \
	plugins/bridge/settings.c plugins/bridge/settings.h \
	plugins/bridge/status.c plugins/bridge/status.h \
	plugins/bridge/sync.c plugins/bridge/sync.h \
	plugins/bridge/traffic.c plugins/bridge/traffic.h \
	plugins/bridge/upgrade.c plugins/bridge/upgrade.h
bridge_la_CFLAGS = $(AM_CFLAGS) $(JSON_CFLAGS) -D_GNU_SOURCE -I$(top_srcdir)/plugins/inside
bridge_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version
bridge_la_LIBADD = librelay.la libinside.la

if HAVE_CHECK
check_PROGRAMS += tests/unit/test-bridge-relay
tests_unit_test_bridge_relay_SOURCES = tests/unit/test-bridge-relay.c tests/unit/mqtt_text.h
tests_unit_test_bridge_relay_LDADD = librelay.la libmqtt.la libconf.la libbase.la $(UNIT_LIBS)
tests_unit_test_bridge_relay_CFLAGS = $(UNIT_CFLAGS) -I$(top_srcdir)/plugins/bridge

check_PROGRAMS += tests/unit/test-bridge-gate
tests_unit_test_bridge_gate_SOURCES = tests/unit/test-bridge-gate.c tests/unit/bridge_sim.h
tests_unit_test_bridge_gate_LDADD = librelay.la libmqtt.la libconf.la libbase.la $(UNIT_LIBS)
tests_unit_test_bridge_gate_CFLAGS = $(UNIT_CFLAGS) -I$(top_srcdir)/plugins/bridge

check_PROGRAMS += tests/unit/test-bridge-services
tests_unit_test_bridge_services_SOURCES = tests/unit/test-bridge-services.c tests/unit/bridge_sim.h
tests_unit_test_bridge_services_LDADD = librelay.la libmqtt.la libconf.la libbase.la $(UNIT_LIBS)
tests_unit_test_bridge_services_CFLAGS = $(UNIT_CFLAGS) -I$(top_srcdir)/plugins/bridge

check_PROGRAMS += tests/unit/test-bridge-probe
tests_unit_test_bridge_probe_LDADD = librelay.la libmqtt.la libconf.la libbase.la $(UNIT_LIBS)
tests_unit_test_bridge_probe_CFLAGS = $(UNIT_CFLAGS) -I$(top_srcdir)/plugins/bridge
endif

check_PROGRAMS += tests/fuzz/fuzz-salvage
tests_fuzz_fuzz_salvage_CFLAGS = $(AM_CFLAGS) -I$(top_srcdir)/plugins/bridge
tests_fuzz_fuzz_salvage_LDADD = $(FUZZ_MAIN) librelay.la libmqtt.la libbase.la $(GLIB_LIBS)
tests_fuzz_fuzz_salvage_LDFLAGS = $(FUZZ_LINKING)
EXTRA_DIST += tests/fuzz/corpus/salvage.tar.xz
corpus/unpacked: tests/fuzz/corpus/salvage.tar.xz

EXTRA_DIST += tests/lib/bridges.py tests/lib/cloud.py tests/lib/paired.py tests/lib/stalls.py
