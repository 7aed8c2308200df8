# tests/sim: whole brokers in lock step. The simulator of the failover agent is in plugins/cluster/store/local.mk.
EXTRA_DIST += tests/sim/README.md tests/sim/clients.py tests/sim/ledger.py tests/sim/network.py \
	tests/sim/device.py tests/sim/pulse.py tests/sim/story.py tests/sim/world.py

check_LTLIBRARIES += tests/sim/lockstep.la
tests_sim_lockstep_la_SOURCES = tests/sim/lockstep.c tests/sim/lockstep.h \
	tests/sim/lockstep_sockets.c tests/sim/lockstep_threads.c
tests_sim_lockstep_la_CFLAGS = $(AM_CFLAGS) $(NO_LTO) -fno-sanitize=all
tests_sim_lockstep_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version -rpath /nowhere
tests_sim_lockstep_la_LIBADD = $(GLIB_LIBS)

check_LTLIBRARIES += tests/sim/no_wait.la
tests_sim_no_wait_la_CFLAGS = $(tests_sim_lockstep_la_CFLAGS)
tests_sim_no_wait_la_LDFLAGS = $(tests_sim_lockstep_la_LDFLAGS)
tests_sim_no_wait_la_LIBADD = $(GLIB_LIBS)

check_LTLIBRARIES += tests/sim/no_throttle.la
tests_sim_no_throttle_la_CFLAGS = $(tests_sim_lockstep_la_CFLAGS)
tests_sim_no_throttle_la_LDFLAGS = $(tests_sim_lockstep_la_LDFLAGS)
tests_sim_no_throttle_la_LIBADD = $(GLIB_LIBS)

check_LTLIBRARIES += tests/sim/no_sharing.la
tests_sim_no_sharing_la_CFLAGS = $(tests_sim_lockstep_la_CFLAGS)
tests_sim_no_sharing_la_LDFLAGS = $(tests_sim_lockstep_la_LDFLAGS)
tests_sim_no_sharing_la_LIBADD = $(GLIB_LIBS)

check_LTLIBRARIES += tests/sim/overwrite.la
tests_sim_overwrite_la_CFLAGS = $(tests_sim_lockstep_la_CFLAGS)
tests_sim_overwrite_la_LDFLAGS = $(tests_sim_lockstep_la_LDFLAGS)
tests_sim_overwrite_la_LIBADD = $(GLIB_LIBS)
