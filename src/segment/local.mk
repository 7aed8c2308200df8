# src/segment: the files that have the middle of long queues; does not know sessions
noinst_LTLIBRARIES += libsegment.la
libsegment_la_SOURCES = src/segment/block.c src/segment/block.h src/segment/file.c src/segment/file.h \
	src/segment/cursor.c src/segment/cursor.h \
	src/segment/shelf.c src/segment/shelf.h \
	src/segment/space.c src/segment/space.h src/segment/store.c src/segment/store.h
libsegment_la_CFLAGS = $(AM_CFLAGS) $(ZSTD_CFLAGS)
libsegment_la_LIBADD = $(ZSTD_LIBS) $(GLIB_LIBS)

if HAVE_CHECK
check_PROGRAMS += tests/unit/test-block
tests_unit_test_block_LDADD = libsegment.la libjournal.la $(UNIT_LIBS)
tests_unit_test_block_CFLAGS = $(UNIT_CFLAGS)
endif

check_PROGRAMS += tests/fuzz/fuzz-block
tests_fuzz_fuzz_block_CFLAGS = $(AM_CFLAGS) $(ZSTD_CFLAGS)
tests_fuzz_fuzz_block_LDADD = $(FUZZ_MAIN) libsegment.la libjournal.la $(GLIB_LIBS)
tests_fuzz_fuzz_block_LDFLAGS = $(FUZZ_LINKING)

check_LTLIBRARIES += tests/fake/crashing_shelf.la
tests_fake_crashing_shelf_la_CFLAGS = $(AM_CFLAGS) -fno-sanitize=all
tests_fake_crashing_shelf_la_LDFLAGS = $(tests_fake_clock_back_la_LDFLAGS)

EXTRA_DIST += tests/lib/disks.py tests/lib/shelves.py
