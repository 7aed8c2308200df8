# plugins/cluster/segments: copies of the segments of long queues
#
# libdepot is pure, like libagent, which it needs. depot.h is its interface.
noinst_LTLIBRARIES += libdepot.la
libdepot_la_SOURCES = \
	plugins/cluster/segments/census.c plugins/cluster/segments/census.h \
	plugins/cluster/segments/depot.c plugins/cluster/segments/depot.h \
	plugins/cluster/segments/errands.c plugins/cluster/segments/errands.h \
	plugins/cluster/segments/memo.c plugins/cluster/segments/memo.h \
	plugins/cluster/segments/names.c plugins/cluster/segments/names.h \
	plugins/cluster/segments/repair.c plugins/cluster/segments/repair.h \
	plugins/cluster/segments/request.c plugins/cluster/segments/request.h \
	plugins/cluster/segments/sweep.c plugins/cluster/segments/sweep.h \
	plugins/cluster/segments/transfers.c plugins/cluster/segments/transfers.h \
	plugins/cluster/segments/host.h
libdepot_la_CFLAGS = $(CLUSTER_CFLAGS)
libdepot_la_LIBADD = $(GLIB_LIBS)

if HAVE_CHECK
check_PROGRAMS += tests/sim/test-segments
tests_sim_test_segments_SOURCES = tests/sim/test-segments.c tests/sim/depots.c tests/sim/depots.h
tests_sim_test_segments_LDADD = libdepot.la libagent.la $(UNIT_LIBS)
tests_sim_test_segments_CFLAGS = $(ENGINE_TEST_CFLAGS)
endif

check_PROGRAMS += tests/fuzz/fuzz-memo
tests_fuzz_fuzz_memo_SOURCES = tests/fuzz/fuzz-memo.c
tests_fuzz_fuzz_memo_LDADD = $(FUZZ_MAIN) libdepot.la libagent.la $(GLIB_LIBS)
tests_fuzz_fuzz_memo_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_memo_CFLAGS = $(FUZZ_ENGINE_CFLAGS)

dist_check_SCRIPTS += tests/cluster/backlogs.py tests/cluster/overflows.py
