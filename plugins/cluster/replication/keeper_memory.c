/* SPDX-License-Identifier: Apache-2.0 */
/* keeper_memory.c - keeps the replicas of a node without a disk in memory, even across execve() */
#include "replication/keeper_priv.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#define FD_FOLDER "/proc/self/fd"

#define CHUNK_BYTES ((size_t) 64 * 1024)

static const char *const prefixes[KEEPER_N_KINDS] = {"vibemq-state-", "vibemq-own-",
                                                     "vibemq-replica-"};

bool
keeper_take_unit(VmqBytes *packed, VmqBytes *unit)
{
	uint32_t size;

	if (packed->size < KEEPER_HEAD_BYTES)
		return false;
	memcpy(&size, packed->data, sizeof(size));
	size = GUINT32_FROM_LE(size);
	if (packed->size - KEEPER_HEAD_BYTES < size)
		return false;
	*unit = (VmqBytes){packed->data + KEEPER_HEAD_BYTES, size};
	*packed = (VmqBytes){unit->data + size, packed->size - KEEPER_HEAD_BYTES - size};
	return true;
}

/* ---- keeper_memory_ops ---- */

typedef struct {
	size_t  size, room;
	uint8_t packed[];
} Chunk;

typedef struct {
	GQueue chunks;
	Chunk *round; /* the first chunk of the unfinished snapshot, or NULL if there is none */
} Copy;

typedef struct {
	Copy *replica, *new_copy; /* either may be NULL; a new copy will replace the replica */
} Handle;

static void
copy_free(Copy *copy)
{
	g_queue_clear_full(&copy->chunks, g_free);
	g_free(copy);
}

static void
append(Copy *copy, VmqBytes unit)
{
	Chunk   *chunk = g_queue_peek_tail(&copy->chunks);
	size_t   size = KEEPER_HEAD_BYTES + unit.size;
	uint32_t head = GUINT32_TO_LE((uint32_t) unit.size);

	if (chunk == NULL || chunk->room - chunk->size < size || vmq_journal_begins_round(unit)) {
		size_t room = size > CHUNK_BYTES / 8 ? size : CHUNK_BYTES;

		chunk = g_malloc(sizeof(Chunk) + room);
		*chunk = (Chunk){.room = room};
		g_queue_push_tail(&copy->chunks, chunk);
	}
	memcpy(chunk->packed + chunk->size, &head, sizeof(head));
	memcpy(chunk->packed + chunk->size + sizeof(head), unit.data, unit.size);
	chunk->size += size;
	if (vmq_journal_begins_round(unit))
		copy->round = chunk;
	if (copy->round == NULL || !vmq_journal_ends_round(unit))
		return;
	while (g_queue_peek_head(&copy->chunks) != copy->round)
		g_free(g_queue_pop_head(&copy->chunks));
	copy->round = NULL;
}

static bool
check_exists(const Copy *copy, GError **error)
{
	if (copy == NULL)
		g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_NOENT, "there is none");
	return copy != NULL;
}

static void *
on_hold(void *store, uint64_t journal)
{
	(void) store;
	(void) journal;
	return g_new0(Handle, 1);
}

static bool
on_has_replica(void *data)
{
	return ((const Handle *) data)->replica != NULL;
}

static bool
on_begin(void *data, GError **error)
{
	Handle *handle = data;

	(void) error;
	g_clear_pointer(&handle->new_copy, copy_free);
	handle->new_copy = g_new0(Copy, 1);
	return true;
}

static bool
on_add(void *data, const VmqBytes *units, size_t n, GError **error)
{
	const Handle *handle = data;
	Copy         *copy = handle->new_copy != NULL ? handle->new_copy : handle->replica;

	if (!check_exists(copy, error))
		return false;
	for (size_t i = 0; i < n; i++)
		append(copy, units[i]);
	return true;
}

static bool
on_replace(void *data, GError **error)
{
	Handle *handle = data;

	(void) error;
	g_clear_pointer(&handle->replica, copy_free);
	handle->replica = g_steal_pointer(&handle->new_copy);
	return true;
}

static bool
on_read(void *data, VmqUnitFunc func, void *func_data, GError **error)
{
	Handle *handle = data;

	g_clear_pointer(&handle->new_copy, copy_free);
	if (!check_exists(handle->replica, error))
		return false;
	for (const GList *link = handle->replica->chunks.head; link != NULL; link = link->next) {
		const Chunk *chunk = link->data;
		VmqBytes     packed = {chunk->packed, chunk->size}, unit;

		while (keeper_take_unit(&packed, &unit))
			func(unit, func_data);
	}
	return true;
}

static bool
on_discard(void *data, bool sets_aside, GError **error)
{
	Handle *handle = data;

	(void) sets_aside;
	(void) error;
	g_clear_pointer(&handle->new_copy, copy_free);
	g_clear_pointer(&handle->replica, copy_free);
	return true;
}

static void
on_release(void *handle)
{
	on_discard(handle, false, NULL);
	g_free(handle);
}

const VmqReplicasOps keeper_memory_ops = {
	.hold = on_hold,
	.release = on_release,
	.has_replica = on_has_replica,
	.begin = on_begin,
	.add = on_add,
	.replace = on_replace,
	.read = on_read,
	.discard = on_discard,
};

/* ---- files in memory ---- */

static bool
set_errno(GError **error)
{
	g_set_error_literal(error, G_FILE_ERROR, (int) g_file_error_from_errno(errno),
	                    g_strerror(errno));
	return false;
}

static void
write_unit(VmqBytes unit, void *file)
{
	uint32_t head = GUINT32_TO_LE((uint32_t) unit.size);

	if (fwrite(&head, sizeof(head), 1, file) == 1)
		fwrite(unit.data, 1, unit.size, file);
}

bool
keeper_write_file(const VmqReplicasOps *ops, void *handle, KeeperFilter filter, int to,
                  GError **error)
{
	g_autofree char *buffer = g_malloc(CHUNK_BYTES);
	int              fd = to >= 0 ? fcntl(to, F_DUPFD_CLOEXEC, 0) : -1;
	FILE            *file = fd >= 0 ? fdopen(fd, "w") : NULL;

	if (file == NULL) {
		if (fd >= 0)
			close(fd);
		g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_MFILE,
		                    "no file can be created in memory");
		return false;
	}
	setvbuf(file, buffer, _IOFBF, CHUNK_BYTES);

	bool is_written = (filter != NULL ? filter(ops, handle, write_unit, file, error)
	                                  : ops->read(handle, write_unit, file, error)) &&
	                  ((fflush(file) == 0 && !ferror(file)) || set_errno(error));

	fclose(file);
	return is_written && (lseek(to, 0, SEEK_SET) == 0 || set_errno(error));
}

int
keeper_create_bequest(KeeperKind kind, uint64_t journal)
{
	g_autofree char *name = g_strdup_printf("%s%" G_GUINT64_FORMAT, prefixes[kind], journal);

	return memfd_create(name, 0);
}

bool
keeper_hand_over_state(GBytes *bytes, uint64_t own, GError **error)
{
	size_t      size;
	const void *state = g_bytes_get_data(bytes, &size);
	int         fd = -1;

	if (keeper_create_bequest(KEEPER_OWN, own) >= 0)
		fd = keeper_create_bequest(KEEPER_STATE, 0);
	if (fd >= 0 && write(fd, state, size) == (ssize_t) size)
		return true;
	set_errno(error);
	if (fd >= 0)
		close(fd);
	return false;
}

static bool
inherit_file(const char *fd_name, KeeperInheritFunc func, void *data, GError **error)
{
	g_autofree char *path = g_build_filename(FD_FOLDER, fd_name, NULL);
	g_autofree char *target = g_file_read_link(path, NULL);
	int              fd = (int) g_ascii_strtoll(fd_name, NULL, 10);

	for (KeeperKind kind = 0; target != NULL && kind < KEEPER_N_KINDS; kind++) {
		g_autofree char *prefix = g_strconcat("/memfd:", prefixes[kind], NULL);

		if (!g_str_has_prefix(target, prefix))
			continue;

		g_autoptr(GMappedFile) file = g_mapped_file_new_from_fd(fd, FALSE, error);

		close(fd);
		if (file == NULL)
			return false;
		func(kind, g_ascii_strtoull(target + strlen(prefix), NULL, 10),
		     (VmqBytes){(const uint8_t *) g_mapped_file_get_contents(file),
		                g_mapped_file_get_length(file)},
		     data);
	}
	return true;
}

/* If /proc is not mounted, this finds no memfds, and the node joins as if it had lost its state. */
bool
keeper_inherit(KeeperInheritFunc func, void *data, GError **error)
{
	g_autoptr(GDir) dir = g_dir_open(FD_FOLDER, 0, NULL);

	for (const char *name; dir != NULL && (name = g_dir_read_name(dir)) != NULL;)
		if (!inherit_file(name, func, data, error))
			return false;
	return true;
}
