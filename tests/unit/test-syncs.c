/* SPDX-License-Identifier: Apache-2.0 */
/*
 * test-syncs.c - what is synced on a real file system, at which moment, and that a failure is reported
 *
 * This program has its own fsync() and fdatasync(), which note what a power cut would leave.
 */
#include "end_note.h"
#include "segment/block.h"
#include "segment/file.h"
#include "tools/ctl/archive.h"
#include "tools/passwd/userfile.h"
#include "unit.h"

#include <dirent.h>
#include <errno.h>
#include <ftw.h>
#include <unistd.h>

static const VmqSegmentName segment = {{1}};

static char    *top;
static GString *synced; /* "./file:SIZE " or "./folder{NAME,NAME,} " for each sync */
static unsigned n_syncs, failing_sync;

static int
is_named(const struct dirent *entry)
{
	return !g_str_equal(entry->d_name, ".") && !g_str_equal(entry->d_name, "..");
}

static int
note_sync(int fd)
{
	g_autofree char *link = g_strdup_printf("/proc/self/fd/%d", fd);
	g_autofree char *path = g_file_read_link(link, NULL);
	struct dirent  **entries;
	struct stat      status;
	int              n = scandir(path, &entries, is_named, alphasort);

	ck_assert(g_str_has_prefix(path, top));
	ck_assert_int_eq(fstat(fd, &status), 0);
	if (n < 0) {
		g_string_append_printf(synced, ".%s:%d ", path + strlen(top), (int) status.st_size);
	} else {
		g_string_append_printf(synced, ".%s{", path + strlen(top));
		for (int i = 0; i < n; i++) {
			g_string_append_printf(synced, "%s,", entries[i]->d_name);
			free(entries[i]);
		}
		g_string_append(synced, "} ");
		free(entries);
	}
	errno = EIO;
	return ++n_syncs == failing_sync ? -1 : 0;
}

int
fsync(int fd)
{
	return note_sync(fd);
}

int
fdatasync(int fildes)
{
	return note_sync(fildes);
}

static int
remove_one(const char *path, G_GNUC_UNUSED const struct stat *status, G_GNUC_UNUSED int type,
           G_GNUC_UNUSED struct FTW *place)
{
	return remove(path);
}

/* Runs the action in an empty folder. The sync with this number fails; the first one has 1. */
static bool
attempt(bool (*action)(void), unsigned failing)
{
	g_autofree char *folder = g_dir_make_tmp("vibemq-syncs-XXXXXX", NULL);

	ck_assert_int_eq(chdir(folder), 0);
	top = realpath(".", NULL);
	g_string_truncate(synced, 0);
	n_syncs = 0;
	failing_sync = failing;

	bool is_done = action();

	ck_assert_int_eq(chdir(".."), 0);
	ck_assert_int_eq(nftw(top, remove_one, 4, FTW_DEPTH | FTW_PHYS), 0);
	free(top);
	return is_done;
}

/* The syncs of the action must match the regular expression, and it must fail if any of them does. */
static void
check(bool (*action)(void), const char *pattern)
{
	synced = g_string_new(NULL);
	ck_assert(attempt(action, 0));
	ck_assert_msg(g_regex_match_simple(pattern, synced->str, 0, 0), "synced: %s", synced->str);
	for (unsigned i = n_syncs; i > 0; i--)
		ck_assert_msg(!attempt(action, i), "the failure of sync %u is ignored: %s", i,
		              synced->str);
	g_string_free(synced, true);
}

/* ---- the journal ---- */

static bool
write_file(void)
{
	Disk *disk = disk_posix_open("log", NULL);

	if (disk == NULL)
		return false;

	DiskFile *file = disk->open(disk, "a", true, NULL);
	bool      is_done = disk->write(file, 0, "abc", 3, NULL) && disk->sync(file, NULL) &&
	               disk->sync_names(disk, NULL);

	disk->close(file);
	disk->free(disk);
	return is_done;
}

START_TEST(a_journal_syncs_the_name_of_its_folder_its_files_and_their_names)
{
	check(write_file, "^.{log,} ./log/a:3 ./log{a,lock,} $");
}
END_TEST

static bool
open_and_rename_folder(void)
{
	ck_assert_int_eq(mkdir("old", 0700), 0);

	Folders *folders = disk_posix_folders(".");
	Disk    *disk = folders->open(folders, "old", NULL);
	bool     is_done = disk != NULL && folders->rename(folders, "old", "new", NULL);

	if (disk != NULL)
		disk->free(disk);
	folders->free(folders);
	return is_done;
}

START_TEST(the_name_of_a_folder_is_synced_when_it_is_found_and_when_it_has_changed)
{
	check(open_and_rename_folder, "^.{old,} .{new,} $");
}
END_TEST

static bool
write_end_note(void)
{
	Disk *disk = disk_posix_open(".", NULL);
	bool  is_done = end_note_write(disk, &(EndNote){.next_unit = 1}, NULL);

	disk->free(disk);
	return is_done;
}

START_TEST(the_note_of_the_end_of_a_journal_is_synced)
{
	check(write_end_note, "^./lock:72 $");
}
END_TEST

/* ---- segments ---- */

static bool
write_segment(void)
{
	BlockWriter     *writer = block_writer_new(&segment);
	g_autofree char *why = NULL;

	block_writer_add(writer,
	                 (Record){.type = RECORD_MESSAGE, .qos = 1, .topic = vmq_bytes("t")},
	                 (Record){.type = RECORD_RECEIVER, .qos = 1});

	g_autoptr(GBytes) file = block_writer_finish(writer);

	return segment_file_write("shelf", &segment, file, &why) == VMQ_SEGMENT_OK;
}

START_TEST(a_segment_is_synced_before_it_gets_its_name_and_the_names_afterwards)
{
	check(write_segment, "^./shelf/010+.new:[1-9][0-9]+ .{shelf,} ./shelf{010+.seg,} $");
}
END_TEST

static bool
set_segment_aside(void)
{
	g_autofree char *why = NULL;

	return write_segment() &&
	       segment_file_remove("shelf", &segment, "aside", &why) == VMQ_SEGMENT_OK;
}

START_TEST(the_new_name_of_a_segment_that_is_set_aside_is_synced)
{
	check(set_segment_aside, " .{aside,shelf,} ./aside{010+.seg,} $");
}
END_TEST

/* ---- the tools ---- */

static bool
write_backup(void)
{
	ArchiveWriter *writer = archive_create("backup", NULL);
	bool           is_done = archive_commit(writer, NULL);

	archive_close(writer);
	return is_done;
}

START_TEST(a_backup_is_synced_before_it_gets_its_name_and_the_name_afterwards)
{
	check(write_backup, "^./(?!backup:)[^:]+:[1-9][0-9]* .{backup,} $");
}
END_TEST

static bool
write_passwords(void)
{
	g_autoptr(UserFile) file = userfile_create("users", NULL);

	userfile_set(file, "ann", "hash");
	return userfile_save(file, NULL);
}

START_TEST(a_password_file_is_synced_before_it_gets_its_name_and_the_name_afterwards)
{
	check(write_passwords, "^./(?!users:)[^:]+:9 .{users,} $");
}
END_TEST

UNIT_MAIN("syncs", a_journal_syncs_the_name_of_its_folder_its_files_and_their_names,
          the_name_of_a_folder_is_synced_when_it_is_found_and_when_it_has_changed,
          the_note_of_the_end_of_a_journal_is_synced,
          a_segment_is_synced_before_it_gets_its_name_and_the_names_afterwards,
          the_new_name_of_a_segment_that_is_set_aside_is_synced,
          a_backup_is_synced_before_it_gets_its_name_and_the_name_afterwards,
          a_password_file_is_synced_before_it_gets_its_name_and_the_name_afterwards)
