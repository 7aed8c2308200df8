# src/route: finds the sinks that subscribe to a topic; does not know sessions or connections
noinst_LTLIBRARIES += libroute.la
libroute_la_SOURCES = src/route/cache.c src/route/cache.h src/route/grants.c src/route/grants.h \
	src/route/matches.c src/route/matches.h src/route/members.c src/route/members.h \
	src/route/pasts.c src/route/pasts.h \
	src/route/router.c src/route/router.h src/route/tree.c src/route/tree.h
libroute_la_SOURCES += src/route/hashed.c src/route/hashed.h src/route/outline.c src/route/outline.h
libroute_la_SOURCES += src/route/router_interest.c src/route/router_priv.h
libroute_la_SOURCES += src/route/choice.c src/route/choice.h src/route/dispatch.c src/route/dispatch.h \
	src/route/job.h src/route/pool.c src/route/pool.h src/route/membership.c src/route/membership.h \
	src/route/capacity.h src/route/dispatch_members.c src/route/dispatch_priv.h
libroute_la_SOURCES += src/route/last_member.c src/route/last_member.h src/route/desertion.c src/route/desertion.h
libroute_la_LIBADD = libmqtt.la librun.la $(GLIB_LIBS)

if HAVE_CHECK
ROUTE_TEST_LIBS = libroute.la $(UNIT_LIBS)
check_PROGRAMS += tests/unit/test-cache tests/unit/test-grants tests/unit/test-matches \
	tests/unit/test-router tests/unit/test-tree
tests_unit_test_cache_LDADD = $(ROUTE_TEST_LIBS)
tests_unit_test_cache_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_grants_LDADD = $(ROUTE_TEST_LIBS)
tests_unit_test_grants_CFLAGS = $(UNIT_CFLAGS)
check_PROGRAMS += tests/unit/test-hashed
tests_unit_test_hashed_LDADD = $(ROUTE_TEST_LIBS)
tests_unit_test_hashed_CFLAGS = $(UNIT_CFLAGS)
check_PROGRAMS += tests/unit/test-last_member
tests_unit_test_last_member_LDADD = $(ROUTE_TEST_LIBS)
tests_unit_test_last_member_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_matches_LDADD = $(ROUTE_TEST_LIBS)
tests_unit_test_matches_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_router_LDADD = $(ROUTE_TEST_LIBS)
tests_unit_test_router_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_tree_LDADD = $(ROUTE_TEST_LIBS)
tests_unit_test_tree_CFLAGS = $(UNIT_CFLAGS)
endif
