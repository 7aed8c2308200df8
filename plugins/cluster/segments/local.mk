# plugins/cluster/segments: copies of the segments of long queues
#
# libreplicator is pure, like libagent, which it needs. replicator.h is its interface.
noinst_LTLIBRARIES += libreplicator.la
libreplicator_la_SOURCES = \
	plugins/cluster/segments/locations.c plugins/cluster/segments/locations.h \
	plugins/cluster/segments/jobs.c plugins/cluster/segments/jobs.h \
	plugins/cluster/segments/message.c plugins/cluster/segments/message.h \
	plugins/cluster/segments/names.c plugins/cluster/segments/names.h \
	plugins/cluster/segments/repair.c plugins/cluster/segments/repair.h \
	plugins/cluster/segments/replicator.c plugins/cluster/segments/replicator.h \
	plugins/cluster/segments/request.c plugins/cluster/segments/request.h \
	plugins/cluster/segments/sweep.c plugins/cluster/segments/sweep.h \
	plugins/cluster/segments/transfers.c plugins/cluster/segments/transfers.h \
	plugins/cluster/segments/host.h
libreplicator_la_CFLAGS = $(CLUSTER_CFLAGS)
libreplicator_la_LIBADD = $(GLIB_LIBS)

if HAVE_CHECK
check_PROGRAMS += tests/sim/test-segments
tests_sim_test_segments_SOURCES = tests/sim/test-segments.c tests/sim/replicators.c tests/sim/replicators.h
tests_sim_test_segments_LDADD = libreplicator.la libagent.la $(UNIT_LIBS)
tests_sim_test_segments_CFLAGS = $(ENGINE_TEST_CFLAGS)
endif

check_PROGRAMS += tests/fuzz/fuzz-segment_message
tests_fuzz_fuzz_segment_message_LDADD = $(FUZZ_MAIN) libreplicator.la libagent.la $(GLIB_LIBS)
tests_fuzz_fuzz_segment_message_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_segment_message_CFLAGS = $(FUZZ_ENGINE_CFLAGS)
