# src/segment: the files that have the middle of long queues; does not know sessions
noinst_LTLIBRARIES += libsegment.la
libsegment_la_SOURCES = src/segment/block.c src/segment/block.h src/segment/file.c src/segment/file.h \
	src/segment/shelf.c src/segment/shelf.h src/segment/store.c src/segment/store.h
libsegment_la_CFLAGS = $(AM_CFLAGS) $(ZSTD_CFLAGS)
libsegment_la_LIBADD = $(ZSTD_LIBS) $(GLIB_LIBS)
