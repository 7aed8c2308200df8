# plugins/persist: the journal of the broker on disk; includes <vibemq/*.h> only
noinst_LTLIBRARIES += libwal.la
libwal_la_SOURCES = \
	plugins/persist/calls.c plugins/persist/calls.h \
	plugins/persist/catalog.c plugins/persist/catalog.h \
	plugins/persist/commit.c plugins/persist/commit.h \
	plugins/persist/crc32c.c plugins/persist/crc32c.h \
	plugins/persist/disk.h plugins/persist/disk_posix.c \
	plugins/persist/end_note.c plugins/persist/end_note.h \
	plugins/persist/growth.c plugins/persist/recovery.c plugins/persist/space.c \
	plugins/persist/wal.c plugins/persist/wal.h plugins/persist/wal_priv.h
libwal_la_CFLAGS = $(AM_CFLAGS) -D_GNU_SOURCE $(ISAL_CFLAGS)
libwal_la_LIBADD = $(GLIB_LIBS) $(ISAL_LIBS)

# Its calls to the broker's functions are resolved when the broker loads the plugin.
plugin_LTLIBRARIES += persist.la
persist_la_SOURCES = plugins/persist/persist.c plugins/persist/vault.c plugins/persist/vault.h \
	plugins/persist/permissions.c plugins/persist/permissions.h \
	plugins/persist/repair.c plugins/persist/repair.h \
	plugins/persist/scrub.c plugins/persist/scrub.h \
	plugins/persist/watchdog.c plugins/persist/watchdog.h
persist_la_CFLAGS = $(AM_CFLAGS)
persist_la_LDFLAGS = $(AM_LDFLAGS) -module -avoid-version
persist_la_LIBADD = libwal.la $(GLIB_LIBS)

if HAVE_CHECK
WAL_TEST_CFLAGS = $(UNIT_CFLAGS) -I$(top_srcdir)/plugins/persist
WAL_TEST_LIBS = libwal.la $(UNIT_LIBS)

check_PROGRAMS += tests/unit/test-cleaning
tests_unit_test_cleaning_LDADD = $(FAKE_CLOCK) $(FAKE_COMMITS) $(FAKE_LISTENER) $(FAKE_MACHINE) $(FAKE_DISK) $(FAKE_OUTLET) libwal.la libnet.la $(UNIT_LIBS)
tests_unit_test_cleaning_CFLAGS = $(WAL_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-crc32c tests/unit/test-disk tests/unit/test-wal tests/unit/test-wal-crash \
	tests/unit/test-wal-full tests/unit/test-wal-starts
tests_unit_test_crc32c_LDADD = $(WAL_TEST_LIBS)
tests_unit_test_crc32c_CFLAGS = $(WAL_TEST_CFLAGS)
tests_unit_test_disk_LDADD = $(WAL_TEST_LIBS)
tests_unit_test_disk_CFLAGS = $(WAL_TEST_CFLAGS)
tests_unit_test_wal_LDADD = $(FAKE_DISK) $(WAL_TEST_LIBS)
tests_unit_test_wal_CFLAGS = $(WAL_TEST_CFLAGS)
tests_unit_test_wal_crash_LDADD = $(FAKE_DISK) $(WAL_TEST_LIBS)
tests_unit_test_wal_crash_CFLAGS = $(WAL_TEST_CFLAGS)
tests_unit_test_wal_full_LDADD = $(FAKE_DISK) $(WAL_TEST_LIBS)
tests_unit_test_wal_full_CFLAGS = $(WAL_TEST_CFLAGS)
tests_unit_test_wal_starts_LDADD = $(FAKE_DISK) $(WAL_TEST_LIBS)
tests_unit_test_wal_starts_CFLAGS = $(WAL_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-syncs
tests_unit_test_syncs_SOURCES = tests/unit/test-syncs.c src/tools/ctl/archive.c src/tools/passwd/userfile.c
tests_unit_test_syncs_LDADD = libsegment.la libjournal.la $(vibemq_passwd_LDADD) $(WAL_TEST_LIBS)
tests_unit_test_syncs_CFLAGS = $(WAL_TEST_CFLAGS) $(XCRYPT_CFLAGS) -I$(top_srcdir)/plugins/auth
check_PROGRAMS += tests/unit/test-growth
tests_unit_test_growth_LDADD = $(FAKE_DISK) $(WAL_TEST_LIBS)
tests_unit_test_growth_CFLAGS = $(WAL_TEST_CFLAGS)
check_PROGRAMS += tests/unit/test-feeds
tests_unit_test_feeds_LDADD = libagent.la libengines.la $(WAL_TEST_LIBS)
tests_unit_test_feeds_CFLAGS = $(WAL_TEST_CFLAGS) -I$(top_srcdir)/plugins/cluster
check_PROGRAMS += tests/unit/test-keeper tests/unit/test-vault
tests_unit_test_keeper_SOURCES = tests/unit/test-keeper.c plugins/persist/scrub.c plugins/persist/vault.c
tests_unit_test_keeper_LDADD = libcluster.la libjournal.la $(WAL_TEST_LIBS)
tests_unit_test_keeper_CFLAGS = $(WAL_TEST_CFLAGS) -I$(top_srcdir)/plugins/cluster
tests_unit_test_vault_SOURCES = tests/unit/test-vault.c plugins/persist/scrub.c plugins/persist/vault.c
tests_unit_test_vault_LDADD = $(FAKE_DISK) libjournal.la $(WAL_TEST_LIBS)
tests_unit_test_vault_CFLAGS = $(WAL_TEST_CFLAGS)
endif

check_PROGRAMS += tests/fuzz/fuzz-wal
tests_fuzz_fuzz_wal_LDADD = $(FAKE_DISK) $(FUZZ_MAIN) libwal.la $(GLIB_LIBS)
tests_fuzz_fuzz_wal_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_wal_CFLAGS = $(AM_CFLAGS) -I$(top_srcdir)/plugins/persist -I$(top_srcdir)/tests

check_PROGRAMS += tests/fuzz/fuzz-catalog
tests_fuzz_fuzz_catalog_LDADD = $(FAKE_DISK) $(FUZZ_MAIN) libwal.la $(GLIB_LIBS)
tests_fuzz_fuzz_catalog_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_catalog_CFLAGS = $(tests_fuzz_fuzz_wal_CFLAGS)

check_LTLIBRARIES += tests/fake/slow_segments.la
tests_fake_slow_segments_la_LDFLAGS = $(tests_fake_clock_back_la_LDFLAGS)

check_LTLIBRARIES += tests/fake/hanging_disk.la
tests_fake_hanging_disk_la_LDFLAGS = $(tests_fake_clock_back_la_LDFLAGS)
