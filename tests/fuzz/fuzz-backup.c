/* SPDX-License-Identifier: Apache-2.0 */
/*
 * fuzz-backup.c - the file of a backup
 *
 * The input is read as a file, and then as the entries of a file with the right checksum. Each part
 * of a session that passes the checks must be one that a broker can load, both with its shared messages
 * and with placeholders for them.
 */
#include "journal/image.h"
#include "tools/ctl/archive.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void
load_part(const BackupEntry *part)
{
	Image       *image = image_new();
	Buf          unit = {0};
	BackupCounts before = {0}, after = {0};

	backup_expand(&unit, part);
	g_assert_null(backup_check(part, &before));
	g_assert_null(backup_check(&(BackupEntry){part->kind, buf_bytes(&unit)}, &after));
	g_assert_cmpmem(&before, sizeof(before), &after, sizeof(after));
	g_assert_true(image_apply(image, buf_bytes(&unit)));
	image_finish_copy(image);
	g_assert_cmpuint(g_hash_table_size(image->sessions), ==, 1);
	g_assert_cmpuint(g_hash_table_size(image->retained), ==, 0);
	image_free(image);
	buf_free(&unit);
}

/* Each reference has got the entry with its digest. */
static void
compare_digests(const BackupEntry *part, VmqBytes shared)
{
	VmqBytes    records = backup_get_records(part);
	Record      reference;
	BackupEntry entry;

	while (backup_cut_reference(&records, &reference)) {
		g_assert_true(backup_cut(&shared, &entry));
		g_assert_true(backup_digest_equal(reference.key.data, entry.content.data));
	}
	g_assert_cmpuint(shared.size, ==, 0);
}

static bool
on_entry(const BackupEntry *entry, uint64_t offset, const GArray *places, void *file,
         GError **error)
{
	(void) offset;
	if (entry->kind == BACKUP_SETTING) {
		BackupSetting setting = backup_read_setting(entry);

		g_assert_cmpuint(strlen(setting.key) + strlen(setting.value) + 10, ==,
		                 entry->content.size);
	} else if (entry->kind == BACKUP_SESSION || entry->kind == BACKUP_MORE) {
		Buf shared = {0};

		g_assert_true(archive_read_shared(file, places, &shared, error));
		compare_digests(entry, buf_bytes(&shared));
		load_part(entry);
		buf_free(&shared);
	}
	return true;
}

static void
read_file(VmqBytes bytes)
{
	FILE          *file = fmemopen((void *) bytes.data, bytes.size, "rb");
	ArchiveSummary summary;
	g_autoptr(GError) error = NULL;

	if (archive_check(file, &summary, &error))
		g_assert_true(archive_foreach(file, on_entry, file, NULL));
	else
		g_assert_nonnull(error);
	fclose(file);
}

int
LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	g_autoptr(GChecksum) sum = g_checksum_new(G_CHECKSUM_SHA256);
	uint8_t digest[BACKUP_CHECKSUM_BYTES];
	gsize   digest_size = sizeof(digest);
	Buf     file = {0};

	if (size > 0)
		read_file((VmqBytes){data, size});
	buf_append_bytes(&file, vmq_bytes(BACKUP_MAGIC));
	buf_append_be32(&file, BACKUP_VERSION);
	buf_append(&file, data, size);
	backup_put_times(&file, 1, 2);
	g_checksum_update(sum, buf_bytes(&file).data, (gssize) buf_size(&file));
	g_checksum_get_digest(sum, digest, &digest_size);
	backup_put(&file, BACKUP_END, (VmqBytes){digest, digest_size});
	read_file(buf_bytes(&file));
	buf_free(&file);
	return 0;
}
