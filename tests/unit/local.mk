# tests/unit: one program for each source file. Most are listed in the local.mk of the folder that they test.
UNIT_CFLAGS = $(AM_CFLAGS) $(NO_LTO) $(CHECK_CFLAGS) -I$(top_srcdir)/tests -I$(top_srcdir)/tests/unit
UNIT_LIBS = $(GLIB_LIBS) $(CHECK_LIBS)
EXTRA_DIST += tests/fake/clock.h tests/fake/outlet.h tests/fake/plugin-host.h
EXTRA_DIST += tests/unit/core_fixture.h
EXTRA_DIST += tests/unit/messages.h
EXTRA_DIST += tests/unit/routes.h
EXTRA_DIST += tests/unit/turn.h
EXTRA_DIST += tests/unit/unit.h

include tests/sim/local.mk
