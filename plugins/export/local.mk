# plugins/export: writes messages to databases, web services and Kafka
EXPORT_CFLAGS = $(AM_CFLAGS) -I$(top_srcdir)/plugins/export

noinst_LTLIBRARIES += libformats.la
libformats_la_CFLAGS = $(EXPORT_CFLAGS)
libformats_la_LIBADD = libjson.la
libformats_la_SOURCES = \
	plugins/export/evidence.c plugins/export/target_state.h \
	plugins/export/plan.c plugins/export/plan.h \
	plugins/export/common/censor.c plugins/export/common/censor.h \
	plugins/export/common/item.c plugins/export/common/item.h \
	plugins/export/common/json.c plugins/export/common/json.h \
	plugins/export/common/payload.c plugins/export/common/payload.h \
	plugins/export/drivers/influx_errors.c plugins/export/drivers/influx_errors.h \
	plugins/export/drivers/line.c plugins/export/drivers/line.h \
	plugins/export/drivers/rows.c plugins/export/drivers/rows.h

noinst_LTLIBRARIES += librules.la
librules_la_SOURCES = \
	plugins/export/common/driver.c plugins/export/common/driver.h \
	plugins/export/common/fence.c plugins/export/common/fence.h \
	plugins/export/rules/comparisons.c plugins/export/rules/comparisons.h \
	plugins/export/rules/mistakes.c plugins/export/rules/mistakes.h \
	plugins/export/rules/query.h \
	plugins/export/rules/rule.c plugins/export/rules/rule.h \
	plugins/export/rules/sql_aliases.c plugins/export/rules/sql_aliases.h \
	plugins/export/rules/sql_patterns.h \
	plugins/export/rules/sql_text.c plugins/export/rules/sql_text.h
librules_la_CFLAGS = $(EXPORT_CFLAGS) $(SQLITE_CFLAGS)
librules_la_LIBADD = $(SQLITE_LIBS)
if HAVE_SQLITE
librules_la_SOURCES += \
	plugins/export/rules/query.c \
	plugins/export/rules/sql_binary.c plugins/export/rules/sql_binary.h \
	plugins/export/rules/sql_functions.c plugins/export/rules/sql_functions.h \
	plugins/export/rules/sql_members.c plugins/export/rules/sql_members.h \
	plugins/export/rules/sql_table.c plugins/export/rules/sql_table.h
else
librules_la_CFLAGS += -DWITHOUT_SQLITE
endif

plugin_LTLIBRARIES += export.la
export_la_SOURCES = \
	plugins/export/peer_check.c plugins/export/peer_check.h \
	plugins/export/digests.c plugins/export/digests.h \
	plugins/export/engine.c plugins/export/engine.h \
	plugins/export/export.c \
	plugins/export/feed.c plugins/export/feed.h \
	plugins/export/letter.c plugins/export/letter.h \
	plugins/export/outbox.c plugins/export/outbox.h \
	plugins/export/sender.c plugins/export/sender.h \
	plugins/export/senders.c plugins/export/senders.h \
	plugins/export/settings.c plugins/export/settings.h \
	plugins/export/show.c plugins/export/show.h \
	plugins/export/similar.c plugins/export/similar.h \
	plugins/export/status.c plugins/export/status.h \
	plugins/export/tally.c plugins/export/tally.h \
	plugins/export/try.c plugins/export/try.h \
	plugins/export/bad_values.c plugins/export/bad_values.h \
	plugins/export/drivers/influx.c \
	plugins/export/drivers/republish.c \
	plugins/export/drivers/web.c plugins/export/drivers/web.h \
	plugins/export/drivers/webhook.c \
	src/base/nearest.c
export_la_CFLAGS = $(EXPORT_CFLAGS) $(CURL_CFLAGS) $(PQ_CFLAGS) $(KAFKA_CFLAGS) $(JSON_CFLAGS) \
	-I$(top_srcdir)/plugins/inside
if HAVE_PQ
export_la_SOURCES += \
	plugins/export/drivers/lookup.c plugins/export/drivers/lookup.h \
	plugins/export/drivers/postgresql.c \
	plugins/export/drivers/pq.c plugins/export/drivers/pq.h
else
export_la_CFLAGS += -DWITHOUT_PQ
endif
if HAVE_KAFKA
export_la_SOURCES += plugins/export/drivers/kafka.c
else
export_la_CFLAGS += -DWITHOUT_KAFKA
endif
# Its libraries cannot be unloaded.
export_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version -Wl,-z,nodelete
export_la_LIBADD = librules.la libformats.la libinside.la $(CURL_LIBS) $(PQ_LIBS) $(KAFKA_LIBS)

if HAVE_CHECK
check_PROGRAMS += tests/unit/test-export-plan
tests_unit_test_export_plan_CFLAGS = $(UNIT_CFLAGS) -I$(top_srcdir)/plugins/export
tests_unit_test_export_plan_LDADD = libformats.la libmqtt.la libbase.la $(UNIT_LIBS)
endif

if HAVE_SQLITE
if HAVE_CHECK
check_PROGRAMS += tests/unit/test-export-rule
tests_unit_test_export_rule_CFLAGS = $(UNIT_CFLAGS) -I$(top_srcdir)/plugins/export
tests_unit_test_export_rule_LDADD = librules.la libformats.la libmqtt.la libbase.la $(UNIT_LIBS)

check_PROGRAMS += tests/unit/test-export-mistakes
tests_unit_test_export_mistakes_CFLAGS = $(UNIT_CFLAGS) -I$(top_srcdir)/plugins/export
tests_unit_test_export_mistakes_LDADD = librules.la libformats.la libmqtt.la libbase.la $(UNIT_LIBS)
endif

check_PROGRAMS += tests/fuzz/fuzz-rule
tests_fuzz_fuzz_rule_CFLAGS = $(EXPORT_CFLAGS)
tests_fuzz_fuzz_rule_LDADD = $(FUZZ_MAIN) librules.la libformats.la libmqtt.la libbase.la $(GLIB_LIBS)
tests_fuzz_fuzz_rule_LDFLAGS = $(FUZZ_LINKING)
endif
EXTRA_DIST += tests/fuzz/corpus/rule.tar.xz
corpus/unpacked: tests/fuzz/corpus/rule.tar.xz

check_PROGRAMS += tests/fuzz/fuzz-export
tests_fuzz_fuzz_export_CFLAGS = $(EXPORT_CFLAGS)
tests_fuzz_fuzz_export_LDADD = $(FUZZ_MAIN) libformats.la libmqtt.la libbase.la $(GLIB_LIBS)
tests_fuzz_fuzz_export_LDFLAGS = $(FUZZ_LINKING)
EXTRA_DIST += tests/fuzz/corpus/export.tar.xz
corpus/unpacked: tests/fuzz/corpus/export.tar.xz

check_PROGRAMS += tests/fuzz/fuzz-answers
tests_fuzz_fuzz_answers_CFLAGS = $(EXPORT_CFLAGS)
tests_fuzz_fuzz_answers_LDADD = $(FUZZ_MAIN) libformats.la libmqtt.la libbase.la $(GLIB_LIBS)
tests_fuzz_fuzz_answers_LDFLAGS = $(FUZZ_LINKING)
EXTRA_DIST += tests/fuzz/corpus/answers.tar.xz
corpus/unpacked: tests/fuzz/corpus/answers.tar.xz

EXTRA_DIST += tests/lib/exports.py tests/bench/export.py tests/bench/rules.py
