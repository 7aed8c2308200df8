# src/tools/bench: the load generator vibemq-bench; it uses src/base and src/mqtt
bin_PROGRAMS += vibemq-bench
noinst_LTLIBRARIES += libbench.la
libbench_la_SOURCES = \
	src/tools/bench/client.c src/tools/bench/load.h \
	src/tools/bench/measure.c src/tools/bench/measure.h \
	src/tools/bench/plan.c src/tools/bench/plan.h \
	src/tools/bench/publisher.c \
	src/tools/bench/report.c src/tools/bench/report.h \
	src/tools/bench/run.c \
	src/tools/bench/scan.h \
	src/tools/bench/scenario.c src/tools/bench/scenario.h \
	src/tools/bench/subscriber.c \
	src/tools/bench/topics.c src/tools/bench/topics.h \
	src/tools/bench/transport.c src/tools/bench/transport.h \
	src/tools/bench/verify.c src/tools/bench/verify.h \
	src/tools/bench/websocket.c src/tools/bench/websocket.h
libbench_la_LIBADD = libmqtt.la libbase.la $(GLIB_LIBS) $(SSL_LIBS) $(CRYPTO_LIBS) -lm
vibemq_bench_SOURCES = src/tools/bench/main.c
vibemq_bench_LDADD = libbench.la $(GLIB_LIBS)

# The lower limit that ./dev bench compares brokers with. It is not a test.
check_DATA += tests/bench/floor$(EXEEXT)
EXTRA_PROGRAMS += tests/bench/floor
tests_bench_floor_LDADD = $(GLIB_LIBS)
# The generator of ./dev bench --backlog.
check_DATA += tests/bench/sequence$(EXEEXT)
EXTRA_PROGRAMS += tests/bench/sequence
tests_bench_sequence_LDADD = libmqtt.la libbase.la $(GLIB_LIBS)
EXTRA_DIST += tests/bench/backlog.py tests/bench/noise.py tests/bench/pressure.py tests/bench/rabbitmq.py tests/bench/rights.py
EXTRA_DIST += tests/bench/ceilings.py tests/bench/viewers.py
EXTRA_DIST += tests/bench/features.py tests/bench/feature_groups/commands.py tests/bench/feature_groups/engine.py \
	tests/bench/feature_groups/forwarding.py tests/bench/feature_groups/publishing.py tests/bench/feature_groups/sessions.py \
	tests/bench/feature_groups/traffic.py tests/bench/feature_groups/users.py
EXTRA_DIST += tests/bench/scale.py tests/bench/everyday.py tests/bench/sizing.py
EXTRA_DIST += tests/bench/broker.py tests/bench/brokers.py tests/bench/compare.py tests/bench/confine.py \
	tests/bench/backends.py tests/bench/failover.py tests/bench/flame.py tests/bench/fleet.py tests/bench/logins.py tests/bench/moves.py \
	tests/bench/machine.py tests/bench/report.py tests/bench/scenarios.py

if HAVE_CHECK
BENCH_TEST_LIBS = libbench.la $(UNIT_LIBS)
check_PROGRAMS += tests/unit/test-histogram tests/unit/test-plan tests/unit/test-scan tests/unit/test-subscriber \
	tests/unit/test-topics tests/unit/test-verify tests/unit/test-bench-websocket
tests_unit_test_histogram_LDADD = $(BENCH_TEST_LIBS)
tests_unit_test_histogram_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_plan_LDADD = $(BENCH_TEST_LIBS)
tests_unit_test_plan_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_scan_LDADD = $(BENCH_TEST_LIBS)
tests_unit_test_scan_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_subscriber_LDADD = $(BENCH_TEST_LIBS)
tests_unit_test_subscriber_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_topics_LDADD = $(BENCH_TEST_LIBS)
tests_unit_test_topics_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_verify_LDADD = $(BENCH_TEST_LIBS)
tests_unit_test_verify_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_bench_websocket_LDADD = $(BENCH_TEST_LIBS)
tests_unit_test_bench_websocket_CFLAGS = $(UNIT_CFLAGS)
endif
