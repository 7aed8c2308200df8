# tests/cost: checks that the cost of operations which clients can trigger grows linearly
#
# Not a test of its own: table.py runs it. Built without optimisation across files, as all tests are.
EXTRA_PROGRAMS += tests/cost/cost
check_DATA += tests/cost/cost$(EXEEXT)
tests_cost_cost_SOURCES = tests/cost/client.c
tests_cost_cost_SOURCES += tests/cost/client.h
tests_cost_cost_SOURCES += tests/cost/commands.c
tests_cost_cost_SOURCES += tests/cost/cost.c
tests_cost_cost_SOURCES += tests/cost/cost.h
tests_cost_cost_SOURCES += tests/cost/filters.c
tests_cost_cost_SOURCES += tests/cost/gossip.c
tests_cost_cost_SOURCES += tests/cost/journal.c
tests_cost_cost_SOURCES += tests/cost/linked_node.c
tests_cost_cost_SOURCES += tests/cost/linked_node.h
tests_cost_cost_SOURCES += tests/cost/links.c
tests_cost_cost_SOURCES += tests/cost/links.h
tests_cost_cost_SOURCES += tests/cost/map.c
tests_cost_cost_SOURCES += tests/cost/members.c
tests_cost_cost_SOURCES += tests/cost/members.h
tests_cost_cost_SOURCES += tests/cost/messages.c
tests_cost_cost_SOURCES += tests/cost/nodes.c
tests_cost_cost_SOURCES += tests/cost/peers.c
tests_cost_cost_SOURCES += tests/cost/sessions.c
tests_cost_cost_SOURCES += $(PLUGIN_HOST_SOURCES)
tests_cost_cost_SOURCES += tests/unit/gossip_setup.h
tests_cost_cost_SOURCES += tests/unit/turn.h
tests_cost_cost_CFLAGS = $(AM_CFLAGS) $(NO_LTO) -I$(top_srcdir)/tests -I$(top_srcdir)/tests/unit \
	-I$(top_srcdir)/plugins -I$(top_srcdir)/plugins/auth -I$(top_srcdir)/plugins/cluster $(JSON_CFLAGS)
# The engines come first, as libauth has a claims_free(), too.
tests_cost_cost_LDADD = $(FAKE_COMMITS) libcluster.la libengines.la libagent.la libauth.la libcontrol.la libconf.la libbase.la $(AUTH_LIBS)
