# tests/unit: one program for each source file. Most are listed in the local.mk of the folder that they test.
UNIT_CFLAGS = $(AM_CFLAGS) $(NO_LTO) $(CHECK_CFLAGS) -I$(top_srcdir)/tests -I$(top_srcdir)/tests/unit
UNIT_LIBS = $(GLIB_LIBS) $(CHECK_LIBS)

# Each fake is compiled once. A test names its object first in LDADD, so that it replaces the real part; nothing
# links the library itself.
EXTRA_LTLIBRARIES += libfakes.la
libfakes_la_SOURCES = tests/fake/clock.c tests/fake/clock.h tests/fake/commits.c tests/fake/commits.h \
	tests/fake/conf.c tests/fake/listener.c tests/fake/listener.h tests/fake/machine.c tests/fake/machine.h \
	tests/fake/memory-disk.c tests/fake/memory-disk.h tests/fake/outlet.c tests/fake/outlet.h \
	tests/fake/plugin-host.c tests/fake/plugin-host.h
libfakes_la_CFLAGS = $(UNIT_CFLAGS) $(JSON_CFLAGS) -I$(top_srcdir)/plugins -I$(top_srcdir)/plugins/persist
FAKE_CLOCK = tests/fake/libfakes_la-clock.lo
FAKE_COMMITS = tests/fake/libfakes_la-commits.lo
FAKE_CONF = tests/fake/libfakes_la-conf.lo
FAKE_LISTENER = tests/fake/libfakes_la-listener.lo
FAKE_MACHINE = tests/fake/libfakes_la-machine.lo
FAKE_DISK = tests/fake/libfakes_la-memory-disk.lo
FAKE_OUTLET = tests/fake/libfakes_la-outlet.lo
FAKE_PLUGIN_HOST = tests/fake/libfakes_la-plugin-host.lo

EXTRA_DIST += tests/unit/core_fixture.h
EXTRA_DIST += tests/unit/messages.h
EXTRA_DIST += tests/unit/routes.h
EXTRA_DIST += tests/unit/turn.h
EXTRA_DIST += tests/unit/unit.h

include tests/sim/local.mk
