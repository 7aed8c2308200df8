/* SPDX-License-Identifier: Apache-2.0 */
/* archive.c - writes and reads the file of a backup */
#include "tools/ctl/archive.h"

#include <errno.h>
#include <fcntl.h>
#include <signal.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#define MAGIC_BYTES (sizeof(BACKUP_MAGIC) - 1)
#define START_BYTES (MAGIC_BYTES + sizeof(uint32_t))
#define END_BYTES   (BACKUP_HEAD_BYTES + BACKUP_CHECKSUM_BYTES)
#define BLOCK_BYTES (64 * 1024)

static bool
fail(GError **error, const char *why)
{
	g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_INVAL, why);
	return false;
}

static bool
fail_system(GError **error, const char *what)
{
	int status = errno;

	g_set_error(error, G_FILE_ERROR, (int) g_file_error_from_errno(status), "cannot %s: %s",
	            what, g_strerror(status));
	return false;
}

static void
make_end(uint8_t end[END_BYTES], GChecksum *sum)
{
	static const uint8_t head[BACKUP_HEAD_BYTES] = {BACKUP_END, 0, 0, 0, BACKUP_CHECKSUM_BYTES};
	gsize                size = BACKUP_CHECKSUM_BYTES;

	memcpy(end, head, sizeof(head));
	g_checksum_get_digest(sum, end + sizeof(head), &size);
}

/* ---- writing ---- */

struct ArchiveWriter {
	FILE      *file;
	char      *path; /* NULL: the standard output */
	GChecksum *sum;
};

static char *volatile temporary; /* NULL: there is none */

static void
on_signal(int number)
{
	if (temporary != NULL)
		unlink(temporary);
	signal(number, SIG_DFL);
	raise(number);
}

static void
forget_temporary(void)
{
	char *name = temporary;

	temporary = NULL;
	g_free(name);
}

static bool
may_replace(const char *path, GError **error)
{
	struct stat status;
	char        magic[MAGIC_BYTES];

	if (stat(path, &status) != 0)
		return errno == ENOENT || fail_system(error, "look at it");
	if (!S_ISREG(status.st_mode))
		return fail(error, "this is not a file; \"-\" stands for the standard output");
	if (status.st_size == 0)
		return true;

	FILE *file = fopen(path, "rbe");

	if (file == NULL)
		return fail_system(error, "read the file that it would replace");

	bool is_backup = fread(magic, sizeof(magic), 1, file) == 1 &&
	                 memcmp(magic, BACKUP_MAGIC, sizeof(magic)) == 0;

	fclose(file);
	return is_backup || fail(error, "this file exists and is no backup; choose another name");
}

/* A symbolic link stays, and its target is replaced. */
static bool
open_temporary(ArchiveWriter *writer, const char *path, GError **error)
{
	static const int signals[] = {SIGINT, SIGTERM, SIGHUP};

	if (!may_replace(path, error))
		return false;
	writer->path = realpath(path, NULL);
	if (writer->path == NULL)
		writer->path = g_strdup(path);

	g_autofree char *name = g_strconcat(writer->path, ".part-XXXXXX", NULL);
	int              fd = g_mkstemp_full(name, O_WRONLY | O_CLOEXEC, 0600);

	if (fd < 0)
		return fail_system(error, "create a file in its folder");
	temporary = g_steal_pointer(&name);
	for (size_t i = 0; i < G_N_ELEMENTS(signals); i++)
		if (signal(signals[i], on_signal) == SIG_IGN) /* as under nohup */
			signal(signals[i], SIG_IGN);
	signal(SIGXFSZ, SIG_IGN); /* writing fails instead */
	writer->file = fdopen(fd, "wb");
	return true;
}

ArchiveWriter *
archive_create(const char *path, GError **error)
{
	ArchiveWriter *writer = g_new0(ArchiveWriter, 1);
	bool           is_open;

	writer->sum = g_checksum_new(G_CHECKSUM_SHA256);
	if (g_str_equal(path, "-")) {
		writer->file = stdout;
		is_open = !isatty(STDOUT_FILENO) ||
		          fail(error, "a backup is not written to a terminal; name a file");
	} else {
		is_open = open_temporary(writer, path, error);
	}
	if (!is_open)
		g_clear_pointer(&writer, archive_close);
	return writer;
}

bool
archive_begin(ArchiveWriter *writer, GError **error)
{
	uint32_t version = GUINT32_TO_BE(BACKUP_VERSION);

	return archive_write(writer, vmq_bytes(BACKUP_MAGIC), error) &&
	       archive_write(writer, (VmqBytes){(const uint8_t *) &version, sizeof(version)},
	                     error);
}

bool
archive_write(ArchiveWriter *writer, VmqBytes entries, GError **error)
{
	g_checksum_update(writer->sum, entries.data, (gssize) entries.size);
	return fwrite(entries.data, 1, entries.size, writer->file) == entries.size ||
	       fail_system(error, "write");
}

static bool
sync_folder(const char *path, GError **error)
{
	g_autofree char *folder = g_path_get_dirname(path);
	int              fd = open(folder, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0) /* a folder may allow writing but not reading */
		return true;

	bool is_synced = fsync(fd) == 0 || errno == EINVAL || fail_system(error, "sync its folder");

	close(fd);
	return is_synced;
}

bool
archive_commit(ArchiveWriter *writer, GError **error)
{
	uint8_t end[END_BYTES];

	make_end(end, writer->sum);

	bool is_written = fwrite(end, sizeof(end), 1, writer->file) == 1 &&
	                  fflush(writer->file) == 0 &&
	                  (writer->path == NULL || fsync(fileno(writer->file)) == 0);

	if (!is_written)
		return fail_system(error, "write");
	if (writer->path == NULL)
		return true;
	if (rename(temporary, writer->path) != 0)
		return fail_system(error, "give the file its name");
	forget_temporary();
	return sync_folder(writer->path, error);
}

void
archive_close(ArchiveWriter *writer)
{
	if (writer == NULL)
		return;
	if (writer->file != NULL && writer->file != stdout)
		fclose(writer->file);
	if (temporary != NULL)
		unlink(temporary);
	forget_temporary();
	g_checksum_free(writer->sum);
	g_free(writer->path);
	g_free(writer);
}

/* ---- reading ---- */

static FILE *
copy_to_temporary(FILE *in, GError **error)
{
	g_autofree char *name = NULL, *block = g_malloc(BLOCK_BYTES);
	int              fd = g_file_open_tmp("vibemqctl-XXXXXX", &name, error);
	size_t           size;

	if (fd < 0)
		return NULL;
	unlink(name);

	FILE *copy = fdopen(fd, "w+b");

	do
		size = fread(block, 1, BLOCK_BYTES, in);
	while (size > 0 && fwrite(block, 1, size, copy) == size);
	if (size == 0 && !ferror(in) && fflush(copy) == 0)
		return copy;
	fail_system(error, ferror(in) ? "read" : "copy it into $TMPDIR");
	fclose(copy);
	return NULL;
}

FILE *
archive_open(const char *path, GError **error)
{
	FILE *file = g_str_equal(path, "-") ? fdopen(dup(STDIN_FILENO), "rb") : fopen(path, "rbe");
	FILE *copy = NULL;
	struct stat status;

	if (file == NULL) {
		fail_system(error, "open it");
		return NULL;
	}
	if (fstat(fileno(file), &status) != 0)
		fail_system(error, "look at it");
	else if (S_ISREG(status.st_mode))
		return file;
	else if (S_ISFIFO(status.st_mode) || S_ISSOCK(status.st_mode))
		copy = copy_to_temporary(file, error);
	else
		fail(error, "this is neither a file nor a pipe");
	fclose(file);
	return copy;
}

static bool
read_bytes(FILE *file, uint8_t *to, size_t size, GError **error)
{
	if (fread(to, 1, size, file) == size)
		return true;
	return ferror(file) ? fail_system(error, "read") : fail(error, "it is cut off");
}

static bool
seek(FILE *file, uint64_t offset, GError **error)
{
	return fseeko(file, (off_t) offset, SEEK_SET) == 0 || fail_system(error, "read");
}

static bool
measure(FILE *file, uint64_t *size, GError **error)
{
	off_t end = fseeko(file, 0, SEEK_END) == 0 ? ftello(file) : -1;

	*size = end > 0 ? (uint64_t) end : 0;
	return end >= 0 || fail_system(error, "read");
}

static bool
check_start(FILE *file, uint64_t size, GError **error)
{
	uint8_t  start[START_BYTES] = {0};
	size_t   n = (size_t) MIN(size, sizeof(start));
	uint32_t version;

	if (size == 0)
		return fail(error, "it is empty");
	if (!seek(file, 0, error) || !read_bytes(file, start, n, error))
		return false;
	if (memcmp(start, BACKUP_MAGIC, MIN(n, MAGIC_BYTES)) != 0)
		return fail(error, "this is not a backup of vibemq");
	memcpy(&version, start + MAGIC_BYTES, sizeof(version));
	version = GUINT32_FROM_BE(version);
	if (n == sizeof(start) && version > BACKUP_VERSION) {
		g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL,
		            "it has the format %u of a later version of vibemq; this one reads "
		            "formats up to %d",
		            version, BACKUP_VERSION);
		return false;
	}
	if (size < START_BYTES + END_BYTES)
		return fail(error, "it is cut off");
	return version > 0 || fail(error, "it is damaged: it has no version");
}

static bool
check_end(FILE *file, uint64_t size, GError **error)
{
	g_autoptr(GChecksum) sum = g_checksum_new(G_CHECKSUM_SHA256);
	g_autofree uint8_t *block = g_malloc(BLOCK_BYTES);
	uint8_t             end[END_BYTES];

	if (!seek(file, 0, error))
		return false;
	for (uint64_t left = size - END_BYTES; left > 0;) {
		size_t n = (size_t) MIN(left, BLOCK_BYTES);

		if (!read_bytes(file, block, n, error))
			return false;
		g_checksum_update(sum, block, (gssize) n);
		left -= n;
	}
	if (!read_bytes(file, block, END_BYTES, error))
		return false;
	make_end(end, sum);
	if (memcmp(block, end, BACKUP_HEAD_BYTES) != 0)
		return fail(error, "it is cut off, or something was appended to it");
	return memcmp(block, end, END_BYTES) == 0 ||
	       fail(error, "it is damaged: its checksum is wrong");
}

static bool
fail_at(GError **error, uint64_t offset, const char *fault)
{
	g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL,
	            "the entry at byte %" G_GUINT64_FORMAT " cannot be used: %s", offset, fault);
	return false;
}

/* The size comes from the file, so a lack of memory is an error of the input. */
static bool
make_room(Buf *bytes, size_t size)
{
	if (size <= bytes->room)
		return true;

	uint8_t *data = g_try_realloc(bytes->data, size);

	if (data == NULL)
		return false;
	bytes->data = data;
	bytes->room = size;
	return true;
}

/* Each entry is checked whenever it is read, since somebody may write to the file meanwhile. */
static bool
read_entry(FILE *file, uint64_t offset, uint64_t end, Buf *bytes, BackupEntry *entry,
           BackupCounts *counts, GError **error)
{
	buf_clear(bytes);
	if (!read_bytes(file, buf_reserve(bytes, BACKUP_HEAD_BYTES), BACKUP_HEAD_BYTES, error))
		return false;
	buf_added(bytes, BACKUP_HEAD_BYTES);

	uint64_t size = backup_measure(buf_bytes(bytes).data);
	size_t   content_size = (size_t) (size - BACKUP_HEAD_BYTES);

	if (size > end - offset || content_size > BACKUP_MAX_BYTES)
		return fail_at(error, offset, "its size is wrong");
	if (!make_room(bytes, (size_t) size))
		return fail_at(error, offset,
		               "its size is wrong, or there is too little memory for it");
	if (!read_bytes(file, buf_reserve(bytes, content_size), content_size, error))
		return false;
	buf_added(bytes, content_size);

	VmqBytes rest = buf_bytes(bytes);

	backup_cut(&rest, entry);

	const char *fault = backup_check(entry, counts);

	return fault == NULL || fail_at(error, offset, fault);
}

bool
archive_read_shared(FILE *file, const GArray *places, Buf *out, GError **error)
{
	uint64_t    before = (uint64_t) ftello(file);
	Buf         bytes = {0};
	BackupEntry entry;
	bool        is_good = true;

	for (unsigned i = 0; is_good && i < places->len; i++) {
		ArchivePlace place = g_array_index(places, ArchivePlace, i);

		is_good = seek(file, place.offset, error) &&
		          read_entry(file, place.offset, place.offset + place.size, &bytes, &entry,
		                     &(BackupCounts){0}, error) &&
		          (entry.kind == BACKUP_SHARED ||
		           fail_at(error, place.offset, "it has changed meanwhile"));
		buf_append_bytes(out, buf_bytes(&bytes));
	}
	buf_free(&bytes);
	return is_good && seek(file, before, error);
}

typedef struct {
	BackupDigest digest; /* first, as the key of `by_digest` */
	ArchivePlace place;
	uint64_t     session; /* the last one that has referred to it */
} Shared;

/* The last BACKUP_MAX_SHARED shared entries. */
typedef struct {
	Shared     *ring; /* NULL: there was none yet */
	GHashTable *by_digest;
	uint64_t    n_shared, n_sessions;
	GArray     *places; /* for the references of the last entry */
} Index;

static void
add_shared(Index *index, const BackupEntry *entry, ArchivePlace place)
{
	if (index->ring == NULL)
		index->ring = g_new0(Shared, BACKUP_MAX_SHARED);

	Shared *shared = &index->ring[index->n_shared++ % BACKUP_MAX_SHARED];

	if (g_hash_table_lookup(index->by_digest, shared) == shared)
		g_hash_table_remove(index->by_digest, shared);
	*shared = (Shared){.place = place};
	memcpy(&shared->digest, entry->content.data, sizeof(BackupDigest));
	g_hash_table_add(index->by_digest, shared);
}

static bool
find_places(Index *index, const BackupEntry *entry, uint64_t offset, GError **error)
{
	VmqBytes records = backup_get_records(entry);
	uint64_t size = entry->content.size;
	Record   reference;

	while (backup_cut_reference(&records, &reference)) {
		Shared *shared = g_hash_table_lookup(index->by_digest, reference.key.data);

		if (shared == NULL)
			return fail_at(error, offset,
			               "it refers to a shared message that is missing");
		if (shared->session == index->n_sessions)
			return fail_at(error, offset,
			               "its session refers to a shared message twice");
		if ((size += shared->place.size) > BACKUP_MAX_BYTES)
			return fail_at(error, offset, "it is too large with its shared messages");
		shared->session = index->n_sessions;
		g_array_append_val(index->places, shared->place);
	}
	return true;
}

static bool
read_entries(FILE *file, BackupCounts *counts, ArchiveFunc func, void *data, GError **error)
{
	uint64_t    size, offset = START_BYTES;
	Buf         bytes = {0};
	BackupEntry entry;
	Index       index = {.by_digest = g_hash_table_new(backup_digest_hash, backup_digest_equal),
	                     .places = g_array_new(FALSE, FALSE, sizeof(ArchivePlace))};
	bool        is_good = measure(file, &size, error) && seek(file, offset, error);

	while (is_good && offset + END_BYTES < size) {
		uint64_t n_references = counts->references;

		is_good = read_entry(file, offset, size - END_BYTES, &bytes, &entry, counts, error);
		if (!is_good)
			break;
		index.n_sessions += entry.kind == BACKUP_SESSION;
		g_array_set_size(index.places, 0);
		if (entry.kind == BACKUP_SHARED)
			add_shared(&index, &entry, (ArchivePlace){offset, buf_size(&bytes)});
		else if (counts->references > n_references)
			is_good = find_places(&index, &entry, offset, error);
		offset += buf_size(&bytes);
		is_good = is_good && func(&entry, offset, index.places, data, error);
	}
	g_free(index.ring);
	g_hash_table_unref(index.by_digest);
	g_array_unref(index.places);
	buf_free(&bytes);
	return is_good;
}

bool
archive_foreach(FILE *file, ArchiveFunc func, void *data, GError **error)
{
	return read_entries(file, &(BackupCounts){0}, func, data, error);
}

typedef struct {
	ArchiveSummary *summary;
	BackupKind
		kind; /* of the last entry, where a further part or a shared one counts as a session */
	BackupKey session; /* of that one */
} Order;

static bool
check_order(const BackupEntry *entry, uint64_t offset, G_GNUC_UNUSED const GArray *shared,
            void *data, GError **error)
{
	Order     *order = data;
	BackupKind kind = entry->kind == BACKUP_MORE ? BACKUP_SESSION : entry->kind;
	BackupKey  key = {""};

	if (kind == BACKUP_SHARED) {
		kind = BACKUP_SESSION;
		key = order->session;
	} else if (kind == BACKUP_SESSION) {
		Record first = backup_first_record(entry);

		key = backup_key(first.client_id, first.mount);
	}
	if (kind < order->kind || order->kind == BACKUP_TIMES ||
	    (entry->kind == BACKUP_MORE && !g_str_equal(key.text, order->session.text)))
		return fail_at(error, offset - entry->content.size - BACKUP_HEAD_BYTES,
		               "it is in the wrong place");
	order->kind = kind;
	order->session = key;
	if (kind == BACKUP_TIMES)
		backup_read_times(entry, &order->summary->began_ms, &order->summary->ended_ms);
	return true;
}

bool
archive_check(FILE *file, ArchiveSummary *summary, GError **error)
{
	Order order = {.summary = summary, .kind = BACKUP_SETTING};

	*summary = (ArchiveSummary){0};
	return measure(file, &summary->size, error) && check_start(file, summary->size, error) &&
	       check_end(file, summary->size, error) &&
	       read_entries(file, &summary->counts, check_order, &order, error) &&
	       (order.kind == BACKUP_TIMES || fail(error, "it does not say when it was taken"));
}
