# tests/docs: the documents say what the code does
# `./dev compose` runs the first of these, which needs Docker.
EXTRA_DIST += tests/contrib/one_node.py tests/contrib/postgres/Dockerfile tests/contrib/postgres/start
EXTRA_DIST += tests/lib/guide.py

# Of settings.c the linker keeps only the tables, so the plugin needs nothing of what its functions call.
check_LTLIBRARIES += tests/docs/options.la
tests_docs_options_la_SOURCES = tests/docs/options.c src/daemon/settings.c
tests_docs_options_la_CFLAGS = $(AM_CFLAGS) -ffunction-sections -fdata-sections
tests_docs_options_la_LDFLAGS = $(PLUGIN_TEST_LDFLAGS) -Wl,--gc-sections
