# src/tools/offline: the program vibemq-journal; it shares the write-ahead log with the persist plugin
bin_PROGRAMS += vibemq-journal
noinst_LTLIBRARIES += liboffline.la
liboffline_la_SOURCES = \
	src/tools/offline/line.c src/tools/offline/line.h \
	src/tools/offline/load.c src/tools/offline/load.h \
	src/tools/offline/repack.c src/tools/offline/repack.h \
	src/tools/offline/unpack.c src/tools/offline/unpack.h
liboffline_la_CFLAGS = $(AM_CFLAGS) $(JSON_CFLAGS) -I$(top_srcdir)/plugins/persist
liboffline_la_LIBADD = libsegment.la libjournal.la libwal.la libmqtt.la $(GLIB_LIBS) $(JSON_LIBS)
vibemq_journal_SOURCES = src/tools/offline/main.c
vibemq_journal_CFLAGS = $(AM_CFLAGS) -I$(top_srcdir)/plugins/persist
vibemq_journal_LDADD = liboffline.la libtext.la $(GLIB_LIBS)

check_PROGRAMS += tests/fuzz/fuzz-line
tests_fuzz_fuzz_line_LDADD = $(FUZZ_MAIN) liboffline.la libtext.la $(GLIB_LIBS)
tests_fuzz_fuzz_line_LDFLAGS = $(FUZZ_LINKING)
