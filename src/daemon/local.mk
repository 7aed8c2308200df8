# src/daemon: the daemon vibemqd
sbin_PROGRAMS += vibemqd
noinst_LTLIBRARIES += libsettings.la
libsettings_la_SOURCES = src/daemon/cmdline.c src/daemon/cmdline.h src/daemon/settings.c src/daemon/settings.h
libsettings_la_LIBADD = libconf.la libmqtt.la libbase.la $(GLIB_LIBS)
vibemqd_SOURCES = $(PLUGIN_HOST_SOURCES) \
	src/daemon/auto_limits.c src/daemon/auto_limits.h \
	src/daemon/broker.c src/daemon/broker.h \
	src/daemon/check_addresses.c src/daemon/check_addresses.h \
	src/daemon/check_sync.c src/daemon/check_sync.h \
	src/daemon/check_config.c src/daemon/check_config.h \
	src/daemon/drain.c src/daemon/drain.h \
	src/daemon/file_watch.c src/daemon/file_watch.h \
	src/daemon/in_force.c src/daemon/in_force.h \
	src/daemon/in_use.c src/daemon/in_use.h \
	src/daemon/listener_guard.c src/daemon/listener_guard.h \
	src/daemon/notify.c src/daemon/notify.h \
	src/daemon/old_confs.c src/daemon/old_confs.h \
	src/daemon/operate.c src/daemon/operate.h \
	src/daemon/relief.c src/daemon/relief.h \
	src/daemon/reload_guard.c src/daemon/reload_guard.h \
	src/daemon/reload_health.c src/daemon/reload_health.h \
	src/daemon/reload_queue.c src/daemon/reload_queue.h \
	src/daemon/signals.c src/daemon/signals.h \
	src/daemon/stranded.c src/daemon/stranded.h \
	src/daemon/version.h \
	src/daemon/main.c
nodist_vibemqd_SOURCES = version.c
# Plugins may call functions that the daemon itself does not use. So it is linked with all object files:
# from a library, the linker would take only those that the daemon needs.
vibemqd_LDADD = $(libsettings_la_OBJECTS) $(libcontrol_la_OBJECTS) $(libnet_la_OBJECTS) $(libsession_la_OBJECTS) \
	$(libgroup_la_OBJECTS) $(libqueue_la_OBJECTS) $(libcore_la_OBJECTS) $(libroute_la_OBJECTS) \
	$(libsegment_la_OBJECTS) $(libjournal_la_OBJECTS) \
	$(librun_la_OBJECTS) $(libmqtt_la_OBJECTS) $(libconf_la_OBJECTS) $(libbase_la_OBJECTS) \
	$(YAML_LIBS) $(GLIB_LIBS) $(JSON_LIBS) $(SSL_LIBS) $(CRYPTO_LIBS) $(ZSTD_LIBS)
vibemqd_LDFLAGS = $(AM_LDFLAGS) -Wl,--export-dynamic
check_LTLIBRARIES += tests/plugins/own_config.la
tests_plugins_own_config_la_LDFLAGS = $(PLUGIN_TEST_LDFLAGS)

# The file is written only if its text changes. A tarball may lie in the repository of another project, so
# git is asked only if the source has a .git of its own.
version.c: ask-git
	@commit=$$(cd $(top_srcdir) && test -e .git && git rev-parse --verify -q --short HEAD 2>/dev/null); \
	text=$$(printf '%s\n' '#include "daemon/version.h"' "const char version_commit[] = \"$$commit\";" \
		"const char version_text[] = \"$(PACKAGE_VERSION)$${commit:+ ($$commit)}\";"); \
	test "$$text" = "$$(cat $@ 2>/dev/null)" || echo "$$text" >$@
.PHONY: ask-git
CLEANFILES += version.c

if HAVE_CHECK
SETTINGS_TEST_LIBS = libsettings.la libnet.la libconf.la libmqtt.la libbase.la $(UNIT_LIBS)
check_PROGRAMS += tests/unit/test-cmdline tests/unit/test-settings
tests_unit_test_cmdline_LDADD = $(SETTINGS_TEST_LIBS)
tests_unit_test_cmdline_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_settings_LDADD = $(SETTINGS_TEST_LIBS)
tests_unit_test_settings_CFLAGS = $(UNIT_CFLAGS)
endif

check_PROGRAMS += tests/fuzz/fuzz-yaml
tests_fuzz_fuzz_yaml_LDADD = $(FUZZ_MAIN) libsettings.la libnet.la libconf.la libmqtt.la libbase.la $(GLIB_LIBS)
tests_fuzz_fuzz_yaml_LDFLAGS = $(FUZZ_LINKING)
