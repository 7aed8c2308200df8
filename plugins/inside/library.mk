# plugins/inside: what the plugins bridge and export need as clients of this broker. Besides <vibemq/*.h> they
# have a copy of the codec: src/mqtt and the buffers that this needs.
noinst_LTLIBRARIES += libinside.la
libinside_la_SOURCES = plugins/inside/queue_stats.c plugins/inside/queue_stats.h \
	plugins/inside/orphans.c plugins/inside/orphans.h \
	plugins/inside/startup.c plugins/inside/startup.h \
	src/base/buf.c src/mqtt/decode.c src/mqtt/encode.c src/mqtt/packet.c src/mqtt/property.c src/mqtt/reason.c \
	src/mqtt/topic.c src/mqtt/utf8.c
libinside_la_CFLAGS = $(AM_CFLAGS) $(JSON_CFLAGS)
libinside_la_LIBADD = libsurvey.la $(GLIB_LIBS) $(JSON_LIBS)
