# tests/docs: the documents say what the code does
dist_check_SCRIPTS += tests/docs/advice.py
dist_check_SCRIPTS += tests/docs/counters.py
dist_check_SCRIPTS += tests/docs/examples.py
dist_check_SCRIPTS += tests/docs/manual.py
dist_check_SCRIPTS += tests/docs/one_node.py
dist_check_SCRIPTS += tests/docs/package.py
dist_check_SCRIPTS += tests/docs/pages.py
dist_check_SCRIPTS += tests/docs/programs.py
dist_check_SCRIPTS += tests/docs/readme.py
dist_check_SCRIPTS += tests/docs/rules.py
dist_check_SCRIPTS += tests/docs/settings.py
dist_check_SCRIPTS += tests/docs/tables.py
# `./dev compose` runs the first of these, which needs Docker.
EXTRA_DIST += tests/contrib/one_node.py tests/contrib/postgres/Dockerfile tests/contrib/postgres/start
EXTRA_DIST += tests/lib/guide.py

# Of settings.c the linker keeps only the tables, so the plugin needs nothing of what its functions call.
check_LTLIBRARIES += tests/docs/options.la
tests_docs_options_la_SOURCES = tests/docs/options.c src/daemon/settings.c
tests_docs_options_la_CFLAGS = $(AM_CFLAGS) -ffunction-sections -fdata-sections
tests_docs_options_la_LDFLAGS = $(PLUGIN_TEST_LDFLAGS) -Wl,--gc-sections
