# src/run: threads, event loops and timers; does not know MQTT; only here are threads and locks used
noinst_LTLIBRARIES += librun.la
librun_la_SOURCES = src/run/agenda.c src/run/agenda.h src/run/barrier.c src/run/barrier.h \
	src/run/brlock.c src/run/brlock.h src/run/lock.h src/run/scanlock.h \
	src/run/commit.c src/run/commit.h src/run/delay_budget.c src/run/delay_budget.h \
	src/run/group_commit.c src/run/group_commit.h \
	src/run/loop.c src/run/mailbox.c src/run/mailbox.h src/run/offload.c src/run/offload.h \
	src/run/slots.c src/run/slots.h src/run/tally.c src/run/tally.h \
	src/run/timer.c src/run/timer.h src/run/worker.c src/run/worker.h
EXTRA_DIST += include/internal/threads.h
librun_la_LIBADD = libbase.la $(GLIB_LIBS)

if HAVE_CHECK
RUN_TEST_LIBS = librun.la $(UNIT_LIBS)
check_PROGRAMS += tests/unit/test-agenda tests/unit/test-brlock tests/unit/test-commit \
	tests/unit/test-loop tests/unit/test-mailbox tests/unit/test-offload \
	tests/unit/test-slots tests/unit/test-tally tests/unit/test-timer \
	tests/unit/test-worker
tests_unit_test_agenda_LDADD = $(RUN_TEST_LIBS)
tests_unit_test_agenda_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_brlock_LDADD = $(RUN_TEST_LIBS)
tests_unit_test_brlock_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_commit_SOURCES = tests/unit/test-commit.c tests/unit/turn.h
tests_unit_test_commit_LDADD = $(RUN_TEST_LIBS)
tests_unit_test_commit_CFLAGS = $(UNIT_CFLAGS)
check_PROGRAMS += tests/unit/test-bucket tests/unit/test-delay_budget tests/unit/test-group_commit
tests_unit_test_bucket_LDADD = $(UNIT_LIBS)
tests_unit_test_bucket_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_delay_budget_LDADD = $(RUN_TEST_LIBS)
tests_unit_test_delay_budget_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_group_commit_LDADD = $(RUN_TEST_LIBS)
tests_unit_test_group_commit_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_loop_SOURCES = tests/unit/test-loop.c tests/unit/turn.h
tests_unit_test_loop_LDADD = $(FAKE_CLOCK) $(RUN_TEST_LIBS)
tests_unit_test_loop_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_mailbox_LDADD = $(RUN_TEST_LIBS)
tests_unit_test_mailbox_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_offload_SOURCES = tests/unit/test-offload.c tests/unit/turn.h
tests_unit_test_offload_LDADD = $(RUN_TEST_LIBS)
tests_unit_test_offload_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_slots_LDADD = $(RUN_TEST_LIBS)
tests_unit_test_slots_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_tally_LDADD = $(RUN_TEST_LIBS)
tests_unit_test_tally_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_timer_LDADD = $(RUN_TEST_LIBS)
tests_unit_test_timer_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_worker_SOURCES = tests/unit/test-worker.c tests/unit/turn.h
tests_unit_test_worker_LDADD = $(FAKE_CLOCK) $(RUN_TEST_LIBS)
tests_unit_test_worker_CFLAGS = $(UNIT_CFLAGS)

check_PROGRAMS += tests/unit/test-scanlock
tests_unit_test_scanlock_LDADD = $(RUN_TEST_LIBS)
tests_unit_test_scanlock_CFLAGS = $(UNIT_CFLAGS)
endif
