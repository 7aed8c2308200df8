# src/group: which job of a shared group's queue goes to which member, and when; does not know sessions
noinst_LTLIBRARIES += libgroup.la
libgroup_la_SOURCES = \
	src/group/former_members.c src/group/former_members.h \
	src/group/key_index.c src/group/key_index.h \
	src/group/merge.c src/group/merge.h \
	src/group/ordering.c src/group/ordering.h \
	src/group/retry.c src/group/retry.h \
	src/group/scheduler.c src/group/scheduler.h \
	src/group/selection.c src/group/selection.h
libgroup_la_LIBADD = libqueue.la $(GLIB_LIBS)

if HAVE_CHECK
check_PROGRAMS += tests/unit/test-merge tests/unit/test-ordering tests/unit/test-scheduler
tests_unit_test_merge_LDADD = libgroup.la $(UNIT_LIBS)
tests_unit_test_merge_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_ordering_LDADD = $(tests_unit_test_scheduler_LDADD)
tests_unit_test_ordering_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_scheduler_SOURCES = tests/unit/test-scheduler.c tests/unit/group_fixture.h
tests_unit_test_scheduler_LDADD = $(FAKE_CLOCK) $(FAKE_COMMITS) libgroup.la $(UNIT_LIBS)
tests_unit_test_scheduler_CFLAGS = $(UNIT_CFLAGS)
endif
