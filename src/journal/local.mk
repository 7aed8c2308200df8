# src/journal: what has to survive a restart, as records; does not know where they are kept
noinst_LTLIBRARIES += libjournal.la
libjournal_la_SOURCES = src/journal/copy.c src/journal/copy.h src/journal/follow.c src/journal/follow.h \
	src/journal/fault.c src/journal/image.c src/journal/image.h src/journal/image_priv.h src/journal/messages.c src/journal/journal.c \
	src/journal/journal.h src/journal/record.c src/journal/record.h \
	src/journal/records.c src/journal/records.h src/journal/steady.c src/journal/steady.h \
	src/journal/timekeeper.c src/journal/timekeeper.h src/journal/times.c src/journal/waits.c
libjournal_la_SOURCES += src/journal/backup.c src/journal/backup.h src/journal/stall.c src/journal/stall.h src/journal/waits.h
libjournal_la_SOURCES += src/journal/deliveries.c src/journal/pool.c src/journal/pool.h
libjournal_la_SOURCES += src/journal/thinning.c src/journal/thinning.h
libjournal_la_SOURCES += src/journal/capacity.c src/journal/capacity.h src/journal/segments.c
libjournal_la_SOURCES += src/journal/haste.c src/journal/haste.h
libjournal_la_LIBADD = libmqtt.la librun.la $(GLIB_LIBS)

if HAVE_CHECK
check_PROGRAMS += tests/unit/test-image
tests_unit_test_image_LDADD = libjournal.la $(UNIT_LIBS)
tests_unit_test_image_CFLAGS = $(UNIT_CFLAGS)
check_PROGRAMS += tests/unit/test-copy
tests_unit_test_copy_LDADD = libjournal.la $(UNIT_LIBS)
tests_unit_test_copy_CFLAGS = $(UNIT_CFLAGS)
check_PROGRAMS += tests/unit/test-journal
tests_unit_test_journal_LDADD = libjournal.la $(UNIT_LIBS)
tests_unit_test_journal_CFLAGS = $(UNIT_CFLAGS)
check_PROGRAMS += tests/unit/test-follow
tests_unit_test_follow_LDADD = $(SESSION_TEST_LIBS)
tests_unit_test_follow_CFLAGS = $(UNIT_CFLAGS)
check_PROGRAMS += tests/unit/test-thinning
tests_unit_test_thinning_LDADD = libjournal.la $(UNIT_LIBS)
tests_unit_test_thinning_CFLAGS = $(UNIT_CFLAGS)
check_PROGRAMS += tests/unit/test-record
tests_unit_test_record_LDADD = libjournal.la $(UNIT_LIBS)
tests_unit_test_record_CFLAGS = $(UNIT_CFLAGS) -D_GNU_SOURCE
endif

check_PROGRAMS += tests/fuzz/fuzz-record
tests_fuzz_fuzz_record_LDADD = $(FUZZ_MAIN) libjournal.la $(GLIB_LIBS)
tests_fuzz_fuzz_record_LDFLAGS = $(FUZZ_LINKING)

check_LTLIBRARIES += tests/fake/clock_set.la
tests_fake_clock_set_la_CFLAGS = $(AM_CFLAGS) -fno-sanitize=all
tests_fake_clock_set_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version -rpath /nowhere
