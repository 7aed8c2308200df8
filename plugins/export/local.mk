# plugins/export: writes messages to databases, web services and Kafka
noinst_LTLIBRARIES += libformats.la
libformats_la_LIBADD = libjson.la
libformats_la_SOURCES = plugins/export/item.c plugins/export/item.h \
	plugins/export/json.c plugins/export/json.h \
	plugins/export/line.c plugins/export/line.h \
	plugins/export/payload.c plugins/export/payload.h \
	plugins/export/rows.c plugins/export/rows.h

libformats_la_SOURCES += plugins/export/censor.c plugins/export/censor.h \
	plugins/export/complaint.c plugins/export/complaint.h \
	plugins/export/evidence.c plugins/export/evidence.h \
	plugins/export/plan.c plugins/export/plan.h

noinst_LTLIBRARIES += librules.la
librules_la_SOURCES = plugins/export/driver.c plugins/export/driver.h \
	plugins/export/fence.c plugins/export/fence.h \
	plugins/export/sql_text.c plugins/export/sql_text.h \
	plugins/export/mistakes.c plugins/export/mistakes.h \
	plugins/export/rule.c plugins/export/rule.h plugins/export/query.h
librules_la_CFLAGS = $(AM_CFLAGS) $(SQLITE_CFLAGS)
librules_la_LIBADD = $(SQLITE_LIBS)
if HAVE_SQLITE
librules_la_SOURCES += plugins/export/query.c \
	plugins/export/sql_binary.c plugins/export/sql_binary.h \
	plugins/export/sql_members.c plugins/export/sql_members.h \
	plugins/export/sql_functions.c plugins/export/sql_functions.h \
	plugins/export/sql_table.c plugins/export/sql_table.h
else
librules_la_CFLAGS += -DWITHOUT_SQLITE
endif

plugin_LTLIBRARIES += export.la
export_la_SOURCES = plugins/export/export.c \
	plugins/export/census.c plugins/export/census.h \
	plugins/export/digests.c plugins/export/digests.h \
	plugins/export/engine.c plugins/export/engine.h \
	plugins/export/feed.c plugins/export/feed.h \
	plugins/export/letter.c plugins/export/letter.h \
	plugins/export/outbox.c plugins/export/outbox.h \
	plugins/export/sender.c plugins/export/sender.h \
	plugins/export/senders.c plugins/export/senders.h \
	plugins/export/settings.c plugins/export/settings.h \
	plugins/export/show.c plugins/export/show.h \
	plugins/export/similar.c plugins/export/similar.h src/base/nearest.c \
	plugins/export/status.c plugins/export/status.h \
	plugins/export/tally.c plugins/export/tally.h \
	plugins/export/try.c plugins/export/try.h \
	plugins/export/unfit.c plugins/export/unfit.h \
	plugins/export/web.c plugins/export/web.h \
	plugins/export/influx.c plugins/export/republish.c plugins/export/webhook.c
export_la_CFLAGS = $(AM_CFLAGS) $(CURL_CFLAGS) $(PQ_CFLAGS) $(KAFKA_CFLAGS) $(JSON_CFLAGS) \
	-I$(top_srcdir)/plugins/inside
if HAVE_PQ
export_la_SOURCES += plugins/export/postgresql.c plugins/export/pq.c plugins/export/pq.h \
	plugins/export/lookup.c plugins/export/lookup.h
else
export_la_CFLAGS += -DWITHOUT_PQ
endif
if HAVE_KAFKA
export_la_SOURCES += plugins/export/kafka.c
else
export_la_CFLAGS += -DWITHOUT_KAFKA
endif
# Its libraries cannot be unloaded.
export_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version -Wl,-z,nodelete
export_la_LIBADD = librules.la libformats.la libinside.la $(CURL_LIBS) $(PQ_LIBS) $(KAFKA_LIBS)

if HAVE_CHECK
check_PROGRAMS += tests/unit/test-export-plan
tests_unit_test_export_plan_SOURCES = tests/unit/test-export-plan.c
tests_unit_test_export_plan_CFLAGS = $(UNIT_CFLAGS) -I$(top_srcdir)/plugins/export
tests_unit_test_export_plan_LDADD = libformats.la libmqtt.la libbase.la $(UNIT_LIBS)
endif

if HAVE_SQLITE
if HAVE_CHECK
check_PROGRAMS += tests/unit/test-export-rule
tests_unit_test_export_rule_SOURCES = tests/unit/test-export-rule.c
tests_unit_test_export_rule_CFLAGS = $(UNIT_CFLAGS) -I$(top_srcdir)/plugins/export
tests_unit_test_export_rule_LDADD = librules.la libformats.la libmqtt.la libbase.la $(UNIT_LIBS)

check_PROGRAMS += tests/unit/test-export-mistakes
tests_unit_test_export_mistakes_SOURCES = tests/unit/test-export-mistakes.c
tests_unit_test_export_mistakes_CFLAGS = $(UNIT_CFLAGS) -I$(top_srcdir)/plugins/export
tests_unit_test_export_mistakes_LDADD = librules.la libformats.la libmqtt.la libbase.la $(UNIT_LIBS)
endif

check_PROGRAMS += tests/fuzz/fuzz-rule
tests_fuzz_fuzz_rule_SOURCES = tests/fuzz/fuzz-rule.c
tests_fuzz_fuzz_rule_CFLAGS = $(AM_CFLAGS) -I$(top_srcdir)/plugins/export
tests_fuzz_fuzz_rule_LDADD = $(FUZZ_MAIN) librules.la libformats.la libmqtt.la libbase.la $(GLIB_LIBS)
tests_fuzz_fuzz_rule_LDFLAGS = $(FUZZ_LINKING)
endif
EXTRA_DIST += tests/fuzz/corpus/rule.tar.xz
corpus/unpacked: tests/fuzz/corpus/rule.tar.xz

check_PROGRAMS += tests/fuzz/fuzz-export
tests_fuzz_fuzz_export_SOURCES = tests/fuzz/fuzz-export.c
tests_fuzz_fuzz_export_CFLAGS = $(AM_CFLAGS) -I$(top_srcdir)/plugins/export
tests_fuzz_fuzz_export_LDADD = $(FUZZ_MAIN) libformats.la libmqtt.la libbase.la $(GLIB_LIBS)
tests_fuzz_fuzz_export_LDFLAGS = $(FUZZ_LINKING)
EXTRA_DIST += tests/fuzz/corpus/export.tar.xz
corpus/unpacked: tests/fuzz/corpus/export.tar.xz

check_PROGRAMS += tests/fuzz/fuzz-answers
tests_fuzz_fuzz_answers_SOURCES = tests/fuzz/fuzz-answers.c
tests_fuzz_fuzz_answers_CFLAGS = $(AM_CFLAGS) -I$(top_srcdir)/plugins/export
tests_fuzz_fuzz_answers_LDADD = $(FUZZ_MAIN) libformats.la libmqtt.la libbase.la $(GLIB_LIBS)
tests_fuzz_fuzz_answers_LDFLAGS = $(FUZZ_LINKING)
EXTRA_DIST += tests/fuzz/corpus/answers.tar.xz
corpus/unpacked: tests/fuzz/corpus/answers.tar.xz

EXTRA_DIST += tests/lib/exports.py tests/bench/export.py tests/bench/rules.py
dist_check_SCRIPTS += tests/plugins/export_blame.py
dist_check_SCRIPTS += tests/plugins/export_clock.py
dist_check_SCRIPTS += tests/plugins/export_cluster.py
dist_check_SCRIPTS += tests/plugins/export_explained.py
dist_check_SCRIPTS += tests/plugins/export_operation.py
dist_check_SCRIPTS += tests/plugins/export_postgresql.py
dist_check_SCRIPTS += tests/plugins/export_receipts.py tests/plugins/export_republish.py
dist_check_SCRIPTS += tests/plugins/export_rules.py
dist_check_SCRIPTS += tests/plugins/export_rules_cluster.py
dist_check_SCRIPTS += tests/plugins/export_skips.py
dist_check_SCRIPTS += tests/plugins/export_targets.py
dist_check_SCRIPTS += tests/plugins/export_timestamps.py
dist_check_SCRIPTS += tests/plugins/export_values.py
dist_check_SCRIPTS += tests/plugins/inside_clients.py
