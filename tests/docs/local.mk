# tests/docs: the documents say what the code does
dist_check_SCRIPTS += tests/docs/manual.py
dist_check_SCRIPTS += tests/docs/package.py
dist_check_SCRIPTS += tests/docs/pages.py

# Of settings.c the linker keeps only the tables, so the plugin needs nothing of what its functions call.
check_LTLIBRARIES += tests/docs/options.la
tests_docs_options_la_SOURCES = tests/docs/options.c src/daemon/settings.c
tests_docs_options_la_CFLAGS = $(AM_CFLAGS) -ffunction-sections -fdata-sections
tests_docs_options_la_LDFLAGS = $(PLUGIN_TEST_LDFLAGS) -Wl,--gc-sections
