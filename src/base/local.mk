# src/base: floor 1, GLib, json-glib and libc only
READER_FILES = src/base/text.c src/base/text.h src/base/text_priv.h src/base/text_artifacts.c \
	src/base/text_file.c src/base/text_pem.c src/base/denial.c src/base/nearest.c \
	src/base/json.c src/base/json_tree.c src/base/base64.c include/internal/base64.h

noinst_LTLIBRARIES += libbase.la
libbase_la_SOURCES = src/base/aligned.h src/base/blocks.c src/base/blocks.h \
	src/base/buf.c src/base/buf.h src/base/clock.c src/base/clock.h \
	src/base/container.h src/base/control_group.c src/base/control_group.h \
	src/base/hash.c src/base/hash.h \
	src/base/loopback.c include/internal/loopback.h \
	src/base/log.c src/base/log.h src/base/log_record.h src/base/metrics.c src/base/metrics.h \
	src/base/options.h src/base/quote.c src/base/quote.h src/base/real_time.h \
	src/base/numbers.h src/base/rate.h src/base/user_socket.c include/internal/user_socket.h $(READER_FILES)
libbase_la_CFLAGS = $(AM_CFLAGS) $(JSON_CFLAGS)
libbase_la_LIBADD = $(GLIB_LIBS) $(JSON_LIBS)

# For programs and tests that link the code of a plugin, which otherwise finds the readers in the daemon.
noinst_LTLIBRARIES += libtext.la
libtext_la_SOURCES = src/base/loopback.c $(READER_FILES)
libtext_la_CFLAGS = $(libbase_la_CFLAGS)
libtext_la_LIBADD = $(GLIB_LIBS) $(JSON_LIBS)

noinst_LTLIBRARIES += libjson.la
libjson_la_SOURCES = src/base/json.c src/base/json.h

check_PROGRAMS += tests/fuzz/fuzz-base64
tests_fuzz_fuzz_base64_LDADD = $(FUZZ_MAIN) libtext.la $(GLIB_LIBS)
tests_fuzz_fuzz_base64_LDFLAGS = $(FUZZ_LINKING)

check_PROGRAMS += tests/fuzz/fuzz-json
tests_fuzz_fuzz_json_CFLAGS = $(AM_CFLAGS) $(JSON_CFLAGS)
tests_fuzz_fuzz_json_LDADD = $(FUZZ_MAIN) libtext.la $(GLIB_LIBS) $(JSON_LIBS)
tests_fuzz_fuzz_json_LDFLAGS = $(FUZZ_LINKING)

check_PROGRAMS += tests/fuzz/fuzz-text
tests_fuzz_fuzz_text_LDADD = $(FUZZ_MAIN) libtext.la $(GLIB_LIBS)
tests_fuzz_fuzz_text_LDFLAGS = $(FUZZ_LINKING)

if HAVE_CHECK
BASE_TEST_LIBS = libbase.la $(UNIT_LIBS)
check_PROGRAMS += tests/unit/test-blocks tests/unit/test-buf tests/unit/test-clock \
	tests/unit/test-control_group \
	tests/unit/test-hash tests/unit/test-json tests/unit/test-log tests/unit/test-metrics tests/unit/test-text
tests_unit_test_blocks_LDADD = $(BASE_TEST_LIBS)
tests_unit_test_blocks_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_buf_LDADD = $(BASE_TEST_LIBS)
tests_unit_test_buf_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_clock_LDADD = $(BASE_TEST_LIBS)
tests_unit_test_clock_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_control_group_LDADD = $(BASE_TEST_LIBS)
tests_unit_test_control_group_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_hash_LDADD = $(BASE_TEST_LIBS)
tests_unit_test_hash_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_json_LDADD = $(BASE_TEST_LIBS)
tests_unit_test_json_CFLAGS = $(UNIT_CFLAGS) $(JSON_CFLAGS)
tests_unit_test_log_LDADD = $(BASE_TEST_LIBS)
tests_unit_test_log_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_metrics_LDADD = $(BASE_TEST_LIBS)
tests_unit_test_metrics_CFLAGS = $(UNIT_CFLAGS)
tests_unit_test_text_LDADD = $(BASE_TEST_LIBS)
tests_unit_test_text_CFLAGS = $(UNIT_CFLAGS)

check_PROGRAMS += tests/unit/test-base64
tests_unit_test_base64_LDADD = $(BASE_TEST_LIBS)
tests_unit_test_base64_CFLAGS = $(UNIT_CFLAGS)

check_PROGRAMS += tests/unit/test-rate
tests_unit_test_rate_LDADD = $(UNIT_LIBS)
tests_unit_test_rate_CFLAGS = $(UNIT_CFLAGS)
endif
