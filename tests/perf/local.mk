# tests/perf: the instructions of single operations, and flame graphs
#
# Unlike other tests, micro is built with link-time optimisation, so that it runs the same code as vibemqd.
check_PROGRAMS += tests/perf/micro
tests_perf_micro_SOURCES = tests/perf/micro.c tests/perf/micro.h tests/perf/micro_cluster.c \
	tests/perf/micro_core.c tests/perf/micro_mqtt.c tests/unit/core_fixture.h tests/unit/messages.h \
	tests/unit/simulation.c tests/unit/simulation.h tests/unit/turn.h
tests_perf_micro_SOURCES += tests/perf/micro_client.h tests/perf/micro_relay.c tests/perf/micro_tls.c \
	tests/cost/linked_node.c tests/cost/links.c tests/cost/members.c $(PLUGIN_HOST_SOURCES)
tests_perf_micro_CFLAGS = $(AM_CFLAGS) -I$(top_srcdir)/tests -I$(top_srcdir)/tests/unit \
	-I$(top_srcdir)/plugins/cluster $(JSON_CFLAGS)
tests_perf_micro_LDADD = $(tests_cost_cost_LDADD)

EXTRA_DIST += tests/perf/__init__.py
EXTRA_DIST += tests/perf/flamegraph.py
EXTRA_DIST += tests/perf/instructions.py
EXTRA_DIST += tests/perf/recorded.txt
EXTRA_DIST += tests/perf/stacks.py
