# src/tools/ctl: the program vibemqctl
bin_PROGRAMS += vibemqctl
vibemqctl_SOURCES = src/tools/ctl/connection.c src/tools/ctl/connection.h src/tools/ctl/main.c src/tools/ctl/table.c src/tools/ctl/table.h \
	src/tools/ctl/password.c src/tools/ctl/password.h src/tools/ctl/warnings.c src/tools/ctl/warnings.h \
	src/tools/passwd/prompt.c \
	src/tools/ctl/exports.c src/tools/ctl/exports.h \
	src/tools/ctl/groups.c src/tools/ctl/groups.h src/tools/ctl/top.c src/tools/ctl/top.h
vibemqctl_SOURCES += src/tools/ctl/archive.c src/tools/ctl/archive.h src/tools/ctl/arguments.c src/tools/ctl/arguments.h \
	src/tools/ctl/backup.c src/tools/ctl/backup.h src/tools/ctl/nodes.c src/tools/ctl/nodes.h src/tools/ctl/report.c \
	src/tools/ctl/report.h src/tools/ctl/restore.c
vibemqctl_SOURCES += src/tools/ctl/status.c src/tools/ctl/status.h
vibemqctl_SOURCES += src/tools/ctl/help.c src/tools/ctl/help.h
vibemqctl_SOURCES += src/tools/ctl/history.c src/tools/ctl/history.h
vibemqctl_SOURCES += src/base/user_socket.c
vibemqctl_SOURCES += src/tools/ctl/reload.c src/tools/ctl/reload.h
vibemqctl_SOURCES += src/tools/ctl/changes.c src/tools/ctl/changes.h src/tools/ctl/lists.c src/tools/ctl/lists.h \
	src/tools/ctl/terminal.c src/tools/ctl/terminal.h
USER_FILE_READER = src/tools/ctl/user_rows.c src/tools/ctl/user_rows.h src/tools/ctl/user_table.c \
	src/tools/ctl/user_table.h
vibemqctl_SOURCES += src/tools/ctl/import.c src/tools/ctl/import.h $(USER_FILE_READER)
vibemqctl_CFLAGS = $(AM_CFLAGS) $(JSON_CFLAGS) $(CRYPTO_CFLAGS) -I$(top_srcdir)/plugins/auth
vibemqctl_LDADD = libauth.la libjournal.la libtext.la $(GLIB_LIBS) $(JSON_LIBS) $(ARGON2_LIBS) $(CRYPTO_LIBS) $(XCRYPT_LIBS)

EXTRA_DIST += tests/lib/backups.py

check_PROGRAMS += tests/fuzz/fuzz-backup
tests_fuzz_fuzz_backup_SOURCES = tests/fuzz/fuzz-backup.c src/tools/ctl/archive.c
tests_fuzz_fuzz_backup_LDADD = $(FUZZ_MAIN) libjournal.la $(GLIB_LIBS)
tests_fuzz_fuzz_backup_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_backup_CFLAGS = $(AM_CFLAGS)

check_PROGRAMS += tests/fuzz/fuzz-users
tests_fuzz_fuzz_users_SOURCES = tests/fuzz/fuzz-users.c $(USER_FILE_READER) plugins/auth/common/json.c \
	plugins/auth/password/salted.c
tests_fuzz_fuzz_users_LDADD = $(FUZZ_MAIN) libtext.la $(GLIB_LIBS) $(JSON_LIBS) $(CRYPTO_LIBS)
tests_fuzz_fuzz_users_LDFLAGS = $(FUZZ_LINKING)
tests_fuzz_fuzz_users_CFLAGS = $(vibemqctl_CFLAGS)
EXTRA_DIST += tests/fuzz/corpus/users.tar.xz
corpus/unpacked: tests/fuzz/corpus/users.tar.xz
