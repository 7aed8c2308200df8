# plugins/http: metrics, health checks, commands and the console; includes <vibemq/*.h> and base/json.h only
plugin_LTLIBRARIES += http.la
http_la_SOURCES = plugins/http/access.c plugins/http/access.h \
	plugins/http/api.c plugins/http/api.h \
	plugins/http/collect.c plugins/http/collect.h \
	plugins/http/form.c plugins/http/form.h \
	plugins/http/http.c \
	plugins/http/metrics.c plugins/http/metrics.h \
	plugins/http/page.h \
	plugins/http/server.c plugins/http/server.h
http_la_SOURCES += plugins/http/arguments.c plugins/http/arguments.h \
	plugins/http/login.c plugins/http/login.h \
	plugins/http/login_pace.c plugins/http/login_pace.h \
	plugins/http/login_token.c plugins/http/login_token.h \
	plugins/http/merge.c plugins/http/merge.h \
	plugins/http/openapi.c plugins/http/openapi.h \
	plugins/http/reply.c plugins/http/reply.h \
	plugins/http/schema.c plugins/http/schema.h \
	plugins/http/strict.c plugins/http/strict.h \
	plugins/http/v1.c plugins/http/v1.h
http_la_SOURCES += plugins/http/emqx.h plugins/http/emqx/routes.c plugins/http/emqx/settings.c \
	plugins/http/emqx/call.c plugins/http/emqx/call.h \
	plugins/http/emqx/clients.c plugins/http/emqx/clients.h \
	plugins/http/emqx/input.c plugins/http/emqx/input.h \
	plugins/http/emqx/publish.c plugins/http/emqx/publish.h \
	plugins/http/emqx/rules.c plugins/http/emqx/rules.h \
	plugins/http/emqx/users.c plugins/http/emqx/users.h
http_la_CFLAGS = $(AM_CFLAGS) $(CRYPTO_CFLAGS) $(JSON_CFLAGS) -I$(top_srcdir)/plugins/http
http_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version
http_la_LIBADD = libjson.la libsurvey.la $(GLIB_LIBS) $(CRYPTO_LIBS) $(JSON_LIBS)

EXTRA_DIST += tests/lib/emqx.py
EXTRA_DIST += tests/docs/picture.py tests/lib/browser.py tests/lib/console.py tests/lib/viewer.py tests/lib/web.py

check_PROGRAMS += tests/fuzz/fuzz-form
tests_fuzz_fuzz_form_SOURCES = tests/fuzz/fuzz-form.c plugins/http/form.c
tests_fuzz_fuzz_form_LDADD = $(FUZZ_MAIN) $(GLIB_LIBS) $(JSON_LIBS)
tests_fuzz_fuzz_form_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_form_CFLAGS = $(AM_CFLAGS) $(JSON_CFLAGS) -I$(top_srcdir)/plugins/http

check_PROGRAMS += tests/fuzz/fuzz-body
tests_fuzz_fuzz_body_SOURCES = tests/fuzz/fuzz-body.c plugins/http/arguments.c plugins/http/schema.c \
	plugins/http/strict.c
tests_fuzz_fuzz_body_LDADD = $(FUZZ_MAIN) libtext.la $(GLIB_LIBS) $(JSON_LIBS)
tests_fuzz_fuzz_body_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_body_CFLAGS = $(AM_CFLAGS) $(JSON_CFLAGS) -I$(top_srcdir)/plugins/http

check_PROGRAMS += tests/fuzz/fuzz-emqx
tests_fuzz_fuzz_emqx_SOURCES = tests/fuzz/fuzz-emqx.c plugins/http/emqx/input.c plugins/http/emqx/rules.c \
	plugins/http/strict.c plugins/auth/rights/filter.c
tests_fuzz_fuzz_emqx_LDADD = $(FUZZ_MAIN) libmqtt.la libtext.la $(GLIB_LIBS) $(JSON_LIBS)
tests_fuzz_fuzz_emqx_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_emqx_CFLAGS = $(AM_CFLAGS) $(JSON_CFLAGS) -I$(top_srcdir)/plugins/http -I$(top_srcdir)/plugins/auth

check_PROGRAMS += tests/fuzz/fuzz-login
tests_fuzz_fuzz_login_SOURCES = tests/fuzz/fuzz-login.c plugins/http/login_token.c
tests_fuzz_fuzz_login_LDADD = $(FUZZ_MAIN) $(GLIB_LIBS)
tests_fuzz_fuzz_login_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_login_CFLAGS = $(AM_CFLAGS) -I$(top_srcdir)/plugins/http

# The files of the console, as lists of numbers.
console_files = plugins/http/console/index.html plugins/http/console/api.js plugins/http/console/bans.js \
	plugins/http/console/base.css plugins/http/console/branch.js plugins/http/console/bridges.js \
	plugins/http/console/chart.js plugins/http/console/client.js plugins/http/console/clients.js \
	plugins/http/console/cluster.js plugins/http/console/dialogs.js plugins/http/console/dom.js \
	plugins/http/console/format.js plugins/http/console/health.js plugins/http/console/icons.js \
	plugins/http/console/groups.js plugins/http/console/exports.js plugins/http/console/letters.js \
	plugins/http/console/queue.js plugins/http/console/queues.js plugins/http/console/history.js \
	plugins/http/console/main.js plugins/http/console/overview.js plugins/http/console/pages.css \
	plugins/http/console/paging.js plugins/http/console/parts.js plugins/http/console/payload.js \
	plugins/http/console/poll.js plugins/http/console/publish.js plugins/http/console/roles.js \
	plugins/http/console/topic.js plugins/http/console/topics.js plugins/http/console/trace.js \
	plugins/http/console/remedy.js plugins/http/console/difference.js plugins/http/console/message.js \
	plugins/http/console/message_log.js plugins/http/console/stream.js \
	plugins/http/console/export.js plugins/http/console/export_settings.js plugins/http/console/trial.js \
	plugins/http/console/presence.js plugins/http/console/readout.js \
	plugins/http/console/login.js plugins/http/console/users.js plugins/http/console/why.js
EXTRA_DIST += $(console_files) plugins/http/embed.sh
nodist_http_la_SOURCES = plugins/http/page.c
CLEANFILES += plugins/http/page.c
plugins/http/page.c: $(console_files) plugins/http/embed.sh
	$(AM_V_GEN)$(MKDIR_P) plugins/http && \
		$(SHELL) $(top_srcdir)/plugins/http/embed.sh $(top_srcdir) $(console_files) > $@.tmp && mv $@.tmp $@
