# src/core: publishing, retaining and delivering messages; does not know sessions
noinst_LTLIBRARIES += libcore.la
libcore_la_SOURCES = src/core/backlog.c src/core/backlog.h src/core/batch.c src/core/batch.h \
	src/core/client.c src/core/client.h src/core/client_workers.h \
	src/core/core.c src/core/core.h src/core/counters.c \
	src/core/counters.h src/core/slow_consumers.c src/core/slow_consumers.h \
	src/core/deliver.c src/core/deliver.h src/core/durable.c src/core/durable.h \
	src/core/hold.c src/core/hold.h src/core/losses.c src/core/losses.h src/core/presence.c src/core/presence.h \
	src/core/hooks.c src/core/hooks.h src/core/limits.h \
	src/core/reserve.c src/core/reserve.h src/core/returns.c src/core/returns.h \
	src/core/memory.c src/core/memory.h src/core/message.c src/core/message.h src/core/publish.c \
	src/core/publish.h src/core/registry.c src/core/registry.h \
	src/core/retained_sums.c src/core/retained_sums.h \
	src/core/retained.c src/core/retained.h src/core/sink.c src/core/sink.h src/core/start.c \
	src/core/sys.c src/core/sys.h src/core/throttle.c src/core/throttle.h src/core/trace.c src/core/trace.h
libcore_la_SOURCES += src/core/access.c src/core/access.h
libcore_la_SOURCES += src/core/gate_queue.c src/core/gate_queue.h src/core/gate.c src/core/gate.h
libcore_la_SOURCES += src/core/publish_hook.c src/core/publish_hook.h src/core/subscribe_hook.c src/core/subscribe_hook.h
libcore_la_SOURCES += src/core/bulk.c src/core/bulk.h
libcore_la_SOURCES += src/core/traffic.c src/core/traffic.h src/core/capture.c src/core/capture.h
libcore_la_SOURCES += src/core/denial_stats.c src/core/denial_stats.h
libcore_la_SOURCES += src/core/growth.c src/core/growth.h
libcore_la_SOURCES += src/core/intern.c src/core/intern.h
libcore_la_SOURCES += src/core/replica_filter.c
libcore_la_SOURCES += src/core/limits.c
libcore_la_SOURCES += src/core/journal_identity.c src/core/journal_identity.h
libcore_la_SOURCES += src/core/tap.c src/core/tap.h
libcore_la_SOURCES += src/core/timeline.c src/core/timeline.h
libcore_la_LIBADD = libroute.la libsegment.la libjournal.la libmqtt.la librun.la $(GLIB_LIBS)

if HAVE_CHECK
check_PROGRAMS += tests/unit/test-backlog tests/unit/test-batch tests/unit/test-core \
	tests/unit/test-counters tests/unit/test-deliver tests/unit/test-hooks tests/unit/test-memory \
	tests/unit/test-message tests/unit/test-publish tests/unit/test-retained tests/unit/test-sink \
	tests/unit/test-sys tests/unit/test-throttle
tests_unit_test_backlog_LDADD = $(FAKE_OUTLET) $(SESSION_TEST_LIBS)
tests_unit_test_backlog_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_batch_LDADD = $(SESSION_TEST_LIBS)
tests_unit_test_batch_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_core_LDADD = $(SESSION_TEST_LIBS)
tests_unit_test_core_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_counters_LDADD = $(SESSION_TEST_LIBS)
tests_unit_test_counters_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_deliver_LDADD = $(SESSION_TEST_LIBS)
tests_unit_test_deliver_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_hooks_LDADD = $(SESSION_TEST_LIBS)
tests_unit_test_hooks_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_memory_LDADD = $(FAKE_CLOCK) $(SESSION_TEST_LIBS)
tests_unit_test_memory_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_message_LDADD = $(FAKE_CLOCK) $(SESSION_TEST_LIBS)
tests_unit_test_message_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_publish_LDADD = $(FAKE_CLOCK) $(SESSION_TEST_LIBS)
tests_unit_test_publish_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_retained_LDADD = $(FAKE_CLOCK) $(SESSION_TEST_LIBS)
tests_unit_test_retained_CFLAGS = $(UNIT_CFLAGS)
check_PROGRAMS += tests/unit/test-replica_filter
tests_unit_test_replica_filter_LDADD = $(SESSION_TEST_LIBS)
tests_unit_test_replica_filter_CFLAGS = $(UNIT_CFLAGS)
check_PROGRAMS += tests/unit/test-registry
tests_unit_test_registry_LDADD = $(SESSION_TEST_LIBS)
tests_unit_test_registry_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_sink_LDADD = $(SESSION_TEST_LIBS)
tests_unit_test_sink_CFLAGS = $(UNIT_CFLAGS)
check_PROGRAMS += tests/unit/test-gate
tests_unit_test_gate_LDADD = $(FAKE_CLOCK) $(SESSION_TEST_LIBS)
tests_unit_test_gate_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_sys_LDADD = $(FAKE_CLOCK) $(SESSION_TEST_LIBS)
tests_unit_test_sys_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_throttle_LDADD = $(FAKE_CLOCK) $(FAKE_OUTLET) $(SESSION_TEST_LIBS)
tests_unit_test_throttle_CFLAGS = $(UNIT_CFLAGS)
endif
