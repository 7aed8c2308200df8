# src/control: commands for operators
noinst_LTLIBRARIES += libcontrol.la
libcontrol_la_SOURCES = src/control/answer.c src/control/answer.h src/control/ask.c src/control/ask.h src/control/clients.c \
	src/control/clients.h src/control/commands.c src/control/commands.h src/control/control.h \
	src/control/history.c src/control/history.h src/control/messages.c src/control/messages.h src/control/socket.c src/control/top.c \
	src/control/top.h src/control/watch.c src/control/watch.h \
	src/control/banning.c src/control/banning.h src/control/confirm.c src/control/confirm.h src/control/facts.c src/control/facts.h \
	src/control/why.c src/control/why.h
libcontrol_la_SOURCES += src/control/backup.c src/control/backup.h src/control/restore.c src/control/restore.h
libcontrol_la_SOURCES += src/control/history_commands.c src/control/history_commands.h \
	src/control/history_copies.c src/control/history_copies.h \
	src/control/past.c src/control/past.h src/control/past_file.c src/control/past_file.h
libcontrol_la_SOURCES += src/control/compose.c src/control/compose.h src/control/publishing.c src/control/publishing.h
libcontrol_la_SOURCES += src/control/audit.c src/control/audit.h src/control/find.c src/control/find.h \
	src/control/live.c src/control/live.h src/control/paging.c src/control/paging.h \
	src/control/publisher.c src/control/publisher.h src/control/similar.c src/control/similar.h \
	src/control/topics.c src/control/topics.h src/control/value.c src/control/value.h
libcontrol_la_SOURCES += src/control/groups.c src/control/groups.h src/control/deserted_groups.c src/control/deserted_groups.h
libcontrol_la_SOURCES += src/control/queue.c src/control/queue.h src/control/queues.c src/control/queues.h
libcontrol_la_SOURCES += src/control/health.c src/control/health.h src/control/survey.c
libcontrol_la_SOURCES += src/control/findings.c src/control/findings.h src/control/sweep.c src/control/sweep.h \
	src/control/health_events.c src/control/health_events.h src/control/damage.c src/control/damage.h
libcontrol_la_SOURCES += src/control/aside.c src/control/aside.h src/control/drift.c src/control/drift.h
libcontrol_la_SOURCES += src/control/balance.c src/control/balance.h src/control/rebalance.c src/control/rebalance.h
libcontrol_la_SOURCES += src/control/letters.c src/control/letters.h src/control/resend.c src/control/resend.h
libcontrol_la_SOURCES += src/control/viewer.c src/control/viewer.h src/control/denials.c src/control/denials.h
libcontrol_la_SOURCES += src/control/properties.c src/control/properties.h
libcontrol_la_CFLAGS = $(AM_CFLAGS) $(JSON_CFLAGS)
libcontrol_la_LIBADD = libnet.la $(GLIB_LIBS) $(JSON_LIBS)

# For plugins that use <internal/survey.h>.
noinst_LTLIBRARIES += libsurvey.la
libsurvey_la_SOURCES = src/control/survey.c src/base/quote.c
libsurvey_la_CFLAGS = $(AM_CFLAGS) $(JSON_CFLAGS)

dist_check_SCRIPTS += tests/cluster/why.py tests/wire/browse.py tests/wire/why.py tests/wire/why_predictions.py
dist_check_SCRIPTS += tests/cluster/message_stream.py tests/plugins/message_stream.py tests/plugins/denials.py
dist_check_SCRIPTS += tests/cluster/small_stack.py
dist_check_SCRIPTS += tests/wire/queue_commands.py tests/cluster/queue_commands.py tests/plugins/dead_letters.py
dist_check_SCRIPTS += tests/cluster/rebalance.py tests/cluster/verdict.py tests/cluster/safe_changes.py
dist_check_SCRIPTS += tests/wire/consumer_health.py tests/cluster/drift.py tests/sim/drift.py
dist_check_SCRIPTS += tests/cluster/drift_rights.py
EXTRA_DIST += tests/lib/digests.py
EXTRA_DIST += tests/lib/verdicts.py
check_LTLIBRARIES += tests/plugins/gives_up.la
tests_plugins_gives_up_la_LDFLAGS = $(PLUGIN_TEST_LDFLAGS)

if HAVE_CHECK
check_PROGRAMS += tests/unit/test-answers
tests_unit_test_answers_SOURCES = tests/unit/test-answers.c
tests_unit_test_answers_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_answers_LDADD = libcontrol.la libconf.la $(UNIT_LIBS)

check_PROGRAMS += tests/unit/test-balance
tests_unit_test_balance_SOURCES = tests/unit/test-balance.c
tests_unit_test_balance_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_balance_LDADD = libcontrol.la $(UNIT_LIBS)
endif

dist_check_SCRIPTS += tests/wire/history.py tests/cluster/history.py tests/cluster/history_copies.py
EXTRA_DIST += tests/lib/history.py
check_PROGRAMS += tests/fuzz/fuzz-history
tests_fuzz_fuzz_history_SOURCES = tests/fuzz/fuzz-history.c
tests_fuzz_fuzz_history_LDADD = $(FUZZ_MAIN) libcontrol.la $(GLIB_LIBS)
tests_fuzz_fuzz_history_LDFLAGS = $(FUZZ_LINKING)

if HAVE_CHECK
check_PROGRAMS += tests/unit/test-past_file
tests_unit_test_past_file_SOURCES = tests/unit/test-past_file.c
tests_unit_test_past_file_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_past_file_LDADD = libcontrol.la $(UNIT_LIBS)

check_PROGRAMS += tests/unit/test-denial_stats
tests_unit_test_denial_stats_SOURCES = tests/unit/test-denial_stats.c src/core/denial_stats.c src/base/quote.c \
	src/mqtt/utf8.c
tests_unit_test_denial_stats_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_denial_stats_LDADD = $(GLIB_LIBS) $(UNIT_LIBS)
endif
