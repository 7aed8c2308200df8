# plugins/cluster/segments: copies of the segments of long queues
#
# libdepot is pure, like libagent, which it needs. depot.h is its interface.
noinst_LTLIBRARIES += libdepot.la
libdepot_la_SOURCES = \
	plugins/cluster/segments/census.c plugins/cluster/segments/census.h \
	plugins/cluster/segments/depot.c plugins/cluster/segments/depot.h \
	plugins/cluster/segments/errands.c plugins/cluster/segments/errands.h \
	plugins/cluster/segments/memo.c plugins/cluster/segments/memo.h \
	plugins/cluster/segments/repair.c plugins/cluster/segments/repair.h \
	plugins/cluster/segments/request.c plugins/cluster/segments/request.h \
	plugins/cluster/segments/sweep.c plugins/cluster/segments/sweep.h \
	plugins/cluster/segments/transfers.c plugins/cluster/segments/transfers.h \
	plugins/cluster/segments/host.h
libdepot_la_CFLAGS = $(CLUSTER_CFLAGS)
libdepot_la_LIBADD = $(GLIB_LIBS)
