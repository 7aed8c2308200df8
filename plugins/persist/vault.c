/* SPDX-License-Identifier: Apache-2.0 */
/* vault.c - keeps replicas of other journals, and a node's state, beside the broker's journal */
#include "vault.h"

#include "catalog.h"

#include <errno.h>
#include <stdatomic.h>
#include <unistd.h>

#include <internal/threads.h>
#include <vibemq/log.h>
#include <vibemq/segment.h>

#define REPLICA_PREFIX "replica-"
#define JOURNAL_FORMAT "%016" G_GINT64_MODIFIER "x"

/* An empty replica has two files of this size. */
#define FIRST_FILE_BYTES (UINT64_C(64) * 1024)

typedef struct {
	char             *path;
	Folders          *folders;
	Scrubber         *scrubber;
	WalConfig         most;
	_Atomic uint64_t *leave_bytes;
	_Atomic uint64_t  last_number;

	VmqSerial *serial; /* runs all that uses the next two, once the vault is open */
	Catalog    catalog;
	Disk      *disk; /* of the catalog; NULL: it could not be created yet */
} Vault;

typedef struct {
	Vault   *vault;
	uint64_t journal;
	uint64_t number;     /* of the replica; 0: there is none */
	uint64_t new_number; /* the same of the new copy */

	/* The new copy, or else the replica. NULL: it is not open. */
	Disk    *disk;
	Wal     *wal;
	bool     is_in_round;
	uint64_t noted_segment; /* the catalog says that the log reaches into it */

	ScrubLog *scrub; /* NULL unless the open log is the replica */
} Handle;

/* ---- folders ---- */

static char *
name_folder(uint64_t journal, uint64_t number)
{
	return g_strdup_printf(REPLICA_PREFIX JOURNAL_FORMAT "-%" G_GUINT64_FORMAT, journal,
	                       number);
}

/* False: it is not the folder of a replica. */
static bool
parse_folder(const char *name, CatalogEntry *entry)
{
	char *end;

	if (!g_str_has_prefix(name, REPLICA_PREFIX))
		return false;
	*entry = (CatalogEntry){.journal =
	                                g_ascii_strtoull(name + strlen(REPLICA_PREFIX), &end, 16)};
	entry->number = *end == '-' ? g_ascii_strtoull(end + 1, NULL, 10) : 0;

	g_autofree char *right = name_folder(entry->journal, entry->number);

	return entry->number > 0 && entry->number < UINT64_MAX / 2 && g_str_equal(name, right);
}

static char *
name_aside(const char *what)
{
	g_autoptr(GDateTime) now = g_date_time_new_now_utc();
	g_autofree char *time = g_date_time_format(now, "%Y%m%dT%H%M%SZ");

	return g_strdup_printf("aside-%s-%s", time, what);
}

static void
remove_folder(Vault *vault, uint64_t journal, uint64_t number)
{
	g_autofree char *name = name_folder(journal, number);
	g_autoptr(GError) error = NULL;

	if (number != 0 && !vault->folders->remove(vault->folders, name, &error))
		vmq_warn("persist", "%s; the folder is not needed, and the next start tries again",
		         error->message);
}

void
vault_keep_segments(const char *path)
{
	g_autofree char *shelf = g_build_filename(path, VMQ_SHELF_FOLDER, NULL);
	g_autofree char *aside = g_build_filename(path, VMQ_SHELF_ASIDE_FOLDER, NULL);
	g_autoptr(GDir) dir = g_dir_open(shelf, 0, NULL);
	unsigned n = 0;

	for (const char *name; dir != NULL && (name = g_dir_read_name(dir)) != NULL;) {
		g_autofree char *from = g_build_filename(shelf, name, NULL);
		g_autofree char *to = g_build_filename(aside, name, NULL);

		if (g_mkdir_with_parents(aside, 0700) == 0 && link(from, to) == 0)
			n++;
		else if (errno != EEXIST && errno != ENOENT)
			vmq_warn_limited(
				60000, "persist",
				"cannot link %s: %s. The cluster deletes the segments that "
				"it does not use, so copy them now if you need them",
				to, g_strerror(errno));
	}
	if (n > 0)
		vmq_warn("persist",
		         "%u segments are also kept in %s, as a journal that is damaged or set "
		         "aside may name them. Remove that folder when you do not need it",
		         n, aside);
}

/* Returns whether the folder has gone from its place. */
static bool
move_aside(Vault *vault, const CatalogEntry *entry)
{
	g_autofree char *name = name_folder(entry->journal, entry->number);
	g_autofree char *to = name_aside(name + strlen(REPLICA_PREFIX));
	g_autoptr(GError) error = NULL;

	vault_keep_segments(vault->path);
	if (vault->folders->rename(vault->folders, name, to, &error))
		vmq_warn("persist",
		         "a replica was set aside as %s/%s, which vibemq-journal can read. "
		         "Remove it when you do not need it",
		         vault->path, to);
	else if (!g_error_matches(error, G_FILE_ERROR, G_FILE_ERROR_NOENT))
		vmq_warn("persist", "%s; the replica is set aside later", error->message);
	return error == NULL || error->code == G_FILE_ERROR_NOENT;
}

/* ---- the catalog ---- */

static CatalogEntry *
entry_at(const Vault *vault, unsigned i)
{
	return &g_array_index(vault->catalog.entries, CatalogEntry, i);
}

/* NULL: the journal has no replica. */
static CatalogEntry *
find_replica(const Vault *vault, uint64_t journal)
{
	for (unsigned i = 0; i < vault->catalog.entries->len; i++)
		if (entry_at(vault, i)->journal == journal && !entry_at(vault, i)->is_aside)
			return entry_at(vault, i);
	return NULL;
}

static void
move_all_aside(Vault *vault)
{
	for (unsigned i = vault->catalog.entries->len; i-- > 0;)
		if (entry_at(vault, i)->is_aside && move_aside(vault, entry_at(vault, i)))
			g_array_remove_index(vault->catalog.entries, i);
}

static bool
write_catalog(Vault *vault, GError **error)
{
	if (vault->disk == NULL)
		vault->disk = vault->folders->open(vault->folders, CATALOG_FOLDER, error);
	if (vault->disk == NULL || !catalog_write(&vault->catalog, vault->disk, error))
		return false;
	move_all_aside(vault);
	return true;
}

/* What another thread wants of the catalog. */
typedef struct {
	Vault       *vault;
	CatalogEntry entry;
	GBytes      *state;
	uint64_t     own;
	GError      *error;
} Call;

static bool
make_call(Call *call, VmqInvokeFunc func, GError **error)
{
	VmqSerial *serial = call->vault->serial;

	vmq_serial_wait(serial, vmq_serial_add(serial, func, NULL, call));
	if (call->error == NULL)
		return true;
	g_propagate_error(error, call->error);
	return false;
}

static void
on_find(void *data)
{
	Call               *call = data;
	const CatalogEntry *entry = find_replica(call->vault, call->entry.journal);

	if (entry != NULL)
		call->entry = *entry;
}

/* Replaces the entry of the journal. With number 0 it has none afterwards. */
static void
on_list(void *data)
{
	Call         *call = data;
	GArray       *entries = call->vault->catalog.entries;
	CatalogEntry *old = find_replica(call->vault, call->entry.journal);

	if (old != NULL)
		g_array_remove_index(entries, (guint) (old - entry_at(call->vault, 0)));
	if (call->entry.number != 0)
		g_array_append_val(entries, call->entry);
	write_catalog(call->vault, &call->error);
}

static void
on_save(void *data)
{
	Call    *call = data;
	Catalog *catalog = &call->vault->catalog;

	g_clear_pointer(&catalog->state, g_bytes_unref);
	catalog->state = call->state != NULL ? g_bytes_ref(call->state) : NULL;
	catalog->own = call->own;
	write_catalog(call->vault, &call->error);
}

bool
vault_save(void *store, GBytes *state, uint64_t own, GError **error)
{
	return make_call(&(Call){.vault = store, .state = state, .own = own}, on_save, error);
}

/* Nothing depends on this copy, so a full disk may prevent it. */
static void
copy_catalog_aside(Vault *vault)
{
	g_autofree char *name = name_aside(CATALOG_FOLDER);
	Catalog          copy = vault->catalog;
	g_autoptr(GError) error = NULL;
	Disk *disk = vault->folders->open(vault->folders, name, &error);

	if (disk == NULL || !catalog_write(&copy, disk, &error))
		vmq_warn("persist", "%s; the node's old state in the cluster is not kept",
		         error->message);
	if (disk != NULL)
		disk->free(disk);
}

bool
vault_renew(void *store, GError **error)
{
	Vault *vault = store;

	if (vault->catalog.state != NULL)
		copy_catalog_aside(vault);
	for (unsigned i = 0; i < vault->catalog.entries->len; i++)
		entry_at(vault, i)->is_aside = true;
	return vault_save(vault, NULL, 0, error);
}

/* ---- reading a replica ---- */

typedef struct {
	VmqUnitFunc func; /* NULL: it is only checked */
	void       *data;
	uint64_t    next_unit;
	bool        has_begun, is_complete, is_later;
	char       *damage; /* the first one; NULL: none */
} Reading;

static void
on_unit(uint64_t number, VmqBytes unit, void *data)
{
	Reading *reading = data;

	reading->next_unit = number + 1;
	reading->is_later |= unit.size > 0 && unit.data[0] > vmq_journal_format_read();
	reading->has_begun |= vmq_journal_begins_round(unit);
	reading->is_complete |= reading->has_begun && vmq_journal_ends_round(unit);
	if (reading->func != NULL)
		reading->func(unit, reading->data);
}

static void
on_damage(const WalDamage *damage, void *data)
{
	Reading *reading = data;

	if (reading->damage == NULL)
		reading->damage = wal_damage_describe(damage);
}

static bool
on_progress(uint64_t n_bytes, uint64_t n_all_bytes, void *data)
{
	const Reading *reading = data;

	(void) n_bytes;
	(void) n_all_bytes;
	return reading->damage == NULL || reading->func != NULL;
}

static const WalEvents events = {on_unit, on_damage, on_progress, NULL};

/* Frees the damage. The error is G_FILE_ERROR_IO if units are missing. */
static bool
judge(Reading *reading, uint64_t next_unit, GError *problem, GError **error)
{
	g_autofree char *damage = reading->damage;
	g_autoptr(GError) first = problem;

	if (reading->is_later)
		g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_INVAL,
		                    "it was written by a later version of vibemqd, which is needed "
		                    "to read it");
	else if (damage != NULL)
		g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_IO, damage);
	else if (first != NULL)
		g_propagate_error(error, g_steal_pointer(&first));
	else if (!reading->is_complete || reading->next_unit < next_unit)
		g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_IO, "its end is missing");
	else
		return true;
	return false;
}

static bool
read_replica(Vault *vault, const CatalogEntry *entry, Reading *reading, GError **error)
{
	g_autofree char *name = name_folder(entry->journal, entry->number);
	GError          *problem = NULL;
	Disk            *disk = vault->folders->open(vault->folders, name, &problem);
	WalStats         stats;

	if (disk != NULL) {
		wal_inspect(disk, &events, reading, &stats, &problem);
		disk->free(disk);
	}
	if (judge(reading, entry->next_unit, problem, error))
		return true;
	g_prefix_error(error, "%s/%s: ", vault->path, name);
	return false;
}

/* ---- one journal ---- */

static bool
list_replica(Handle *handle, GError **error)
{
	Call call = {.vault = handle->vault,
	             .entry = {handle->journal, handle->number, wal_get_next_unit(handle->wal)}};

	handle->noted_segment = wal_get_segment(handle->wal);
	return make_call(&call, on_list, error);
}

static void
close_log(Handle *handle)
{
	g_clear_pointer(&handle->scrub, scrub_log_end);
	g_clear_pointer(&handle->wal, wal_close);
	if (handle->disk != NULL)
		handle->disk->free(handle->disk);
	handle->disk = NULL;
	handle->is_in_round = false;
}

/* Afterwards no log is open. Without the note, damage to the last commit would look like a crash. */
static void
delete_new_copy(Handle *handle)
{
	if (handle->wal != NULL && handle->new_number == 0)
		list_replica(handle, NULL);
	close_log(handle);
	remove_folder(handle->vault, handle->journal, handle->new_number);
	handle->new_number = 0;
}

static bool
open_log(Handle *handle, GError **error)
{
	Vault           *vault = handle->vault;
	bool             is_new = handle->new_number != 0;
	g_autofree char *name =
		name_folder(handle->journal, is_new ? handle->new_number : handle->number);
	WalConfig config = {.segment_bytes = MIN(FIRST_FILE_BYTES, vault->most.segment_bytes),
	                    .round_bytes = vault->most.round_bytes,
	                    .leave_bytes = *vault->leave_bytes};
	Reading   reading = {.is_complete = is_new};
	GError   *problem = NULL;

	handle->disk = vault->folders->open(vault->folders, name, &problem);
	if (handle->disk != NULL)
		handle->wal = wal_open(handle->disk, &config, &events, &reading, &problem);
	if (judge(&reading, 0, problem, error))
		return true;
	close_log(handle);
	return false;
}

void *
vault_hold(void *store, uint64_t journal)
{
	Handle *handle = g_new(Handle, 1);
	Call    call = {.vault = store, .entry.journal = journal};

	make_call(&call, on_find, NULL);
	*handle = (Handle){.vault = store, .journal = journal, .number = call.entry.number};
	return handle;
}

void
vault_release(void *handle)
{
	delete_new_copy(handle);
	g_free(handle);
}

bool
vault_has_replica(void *handle)
{
	return ((const Handle *) handle)->number != 0;
}

bool
vault_begin(void *data, GError **error)
{
	Handle *handle = data;

	delete_new_copy(handle);
	handle->new_number = ++handle->vault->last_number;
	return open_log(handle, error);
}

static bool
commit_all(Handle *handle, const VmqBytes *units, size_t n_units, GError **error)
{
	Wal     *wal = handle->wal;
	uint64_t n_bytes = 0;

	for (size_t i = 0; i < n_units; i++)
		n_bytes += units[i].size;
	wal_set_leave(wal, *handle->vault->leave_bytes);
	wal_expect(wal, n_bytes, handle->vault->most.segment_bytes);
	for (size_t done = 0, n; done < n_units; done += n) {
		n = wal_fit(wal, units + done, n_units - done);
		if (!wal_commit(wal, units + done, n, error))
			return false;
	}
	if (handle->is_in_round)
		wal_round_copied(wal, n_bytes);
	return true;
}

static void
update_scrub(Handle *handle)
{
	const Vault *vault = handle->vault;

	if (handle->scrub == NULL && handle->new_number == 0 && vault->scrubber != NULL) {
		g_autofree char *name = name_folder(handle->journal, handle->number);
		g_autofree char *path = g_build_filename(vault->path, name, NULL);

		handle->scrub = scrub_log_begin(vault->scrubber, path, handle->journal);
	}
	scrub_log_update(handle->scrub, handle->wal);
}

/* A log whose last file is gone looks as if it ended earlier. So the catalog hears of each file. */
bool
vault_add(void *data, const VmqBytes *units, size_t n, GError **error)
{
	Handle *handle = data;

	if (handle->number == 0 && handle->new_number == 0) {
		g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_NOENT, "there is none");
		return false;
	}
	if (handle->wal == NULL && !open_log(handle, error))
		return false;
	if (vmq_journal_begins_round(units[0])) {
		wal_round_begin_anew(handle->wal);
		handle->is_in_round = true;
	}
	if (!commit_all(handle, units, n, error))
		return false;
	if (handle->is_in_round && vmq_journal_ends_round(units[n - 1])) {
		handle->is_in_round = false;
		wal_round_end(handle->wal);
		update_scrub(handle);
		if (!wal_trim(handle->wal, error))
			return false;
	}
	update_scrub(handle);
	return handle->new_number != 0 || wal_get_segment(handle->wal) == handle->noted_segment ||
	       list_replica(handle, error);
}

bool
vault_replace(void *data, GError **error)
{
	Handle  *handle = data;
	uint64_t old = handle->number;

	g_assert(handle->new_number != 0 && handle->wal != NULL);
	handle->number = handle->new_number;
	handle->new_number = 0;
	update_scrub(handle);
	if (!list_replica(handle, error))
		return false;
	remove_folder(handle->vault, handle->journal, old);
	return true;
}

bool
vault_read(void *data, VmqUnitFunc func, void *func_data, GError **error)
{
	Handle *handle = data;
	Call    call = {.vault = handle->vault, .entry.journal = handle->journal};

	delete_new_copy(handle);
	make_call(&call, on_find, NULL);
	if (call.entry.number != 0)
		return read_replica(handle->vault, &call.entry,
		                    &(Reading){.func = func, .data = func_data}, error);
	g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_NOENT, "there is none");
	return false;
}

bool
vault_discard(void *data, bool sets_aside, GError **error)
{
	Handle  *handle = data;
	uint64_t old = handle->number;
	Call     call = {.vault = handle->vault,
	                 .entry = {handle->journal, sets_aside ? old : 0, 0, sets_aside}};

	close_log(handle);
	delete_new_copy(handle);
	handle->number = 0;
	if (old == 0)
		return true;
	if (!make_call(&call, on_list, error))
		return false;
	if (!sets_aside)
		remove_folder(handle->vault, handle->journal, old);
	return true;
}

/* ---- start and end ---- */

static bool
read_catalog(Vault *vault, GPtrArray *names, GError **error)
{
	GError *problem = NULL;

	if (!g_ptr_array_find_with_equal_func(names, CATALOG_FOLDER, g_str_equal, NULL))
		return true;
	vault->disk = vault->folders->open(vault->folders, CATALOG_FOLDER, &problem);
	if (vault->disk != NULL && catalog_read(&vault->catalog, vault->disk, &problem))
		return true;
	if (vault->disk != NULL && problem->code == G_FILE_ERROR_IO)
		g_set_error(
			error, G_FILE_ERROR, G_FILE_ERROR_IO,
			"%s/" CATALOG_FOLDER
			": %s, so this node does not know what it has promised "
			"to its cluster. Check the disk. If you move that folder away, the node "
			"joins with a new disk, and its replicas are set aside",
			vault->path, problem->message);
	else
		g_set_error(error, G_FILE_ERROR, problem->code, "%s/" CATALOG_FOLDER ": %s",
		            vault->path, problem->message);
	g_error_free(problem);
	return false;
}

static bool
is_listed(const Vault *vault, const CatalogEntry *entry)
{
	for (unsigned i = 0; i < vault->catalog.entries->len; i++)
		if (entry_at(vault, i)->number == entry->number &&
		    entry_at(vault, i)->journal == entry->journal)
			return true;
	return false;
}

/* Without a catalog nobody knows which folders are replicas, so none is removed. */
static void
sort_out(Vault *vault, const GPtrArray *names)
{
	CatalogEntry entry;

	for (unsigned i = 0; i < vault->catalog.entries->len; i++)
		vault->last_number = MAX(vault->last_number, entry_at(vault, i)->number);
	for (unsigned i = 0; i < names->len; i++) {
		if (!parse_folder(names->pdata[i], &entry) || is_listed(vault, &entry))
			continue;
		vault->last_number = MAX(vault->last_number, entry.number);
		entry.is_aside = true;
		if (vault->catalog.sequence == 0)
			g_array_append_val(vault->catalog.entries, entry);
		else
			remove_folder(vault, entry.journal, entry.number);
	}
	move_all_aside(vault);
}

static bool
check_replica(Vault *vault, const CatalogEntry *entry, GPtrArray *names, VmqReplicasFound *found,
              GError **error)
{
	g_autofree char *name = name_folder(entry->journal, entry->number);
	GError          *problem = NULL;

	if (!g_ptr_array_find_with_equal_func(names, name, g_str_equal, NULL))
		g_set_error(&problem, G_FILE_ERROR, G_FILE_ERROR_IO, "%s/%s is missing",
		            vault->path, name);
	else if (read_replica(vault, entry, &(Reading){0}, &problem))
		g_array_append_val(found->whole, entry->journal);
	if (problem == NULL)
		return true;
	if (problem->code != G_FILE_ERROR_IO) {
		g_propagate_error(error, problem);
		return false;
	}
	vmq_error("persist", "%s; its writer has to send this replica again. Check the disk",
	          problem->message);
	g_array_append_val(found->lost, entry->journal);
	g_error_free(problem);
	return true;
}

static bool
load(Vault *vault, VmqReplicasFound *found, GError **error)
{
	g_autoptr(GPtrArray) names = vault->folders->list(vault->folders, error);

	if (names == NULL || !read_catalog(vault, names, error))
		return false;
	sort_out(vault, names);
	for (unsigned i = 0; i < vault->catalog.entries->len; i++)
		if (!entry_at(vault, i)->is_aside &&
		    !check_replica(vault, entry_at(vault, i), names, found, error))
			return false;
	found->state = vault->catalog.state != NULL ? g_bytes_ref(vault->catalog.state) : NULL;
	found->own = vault->catalog.own;
	return true;
}

void *
vault_open(const VaultSetup *setup, VmqReplicasFound *found, GError **error)
{
	Vault *vault = g_new0(Vault, 1);

	vault->path = g_strdup(setup->path);
	vault->folders = setup->folders;
	vault->scrubber = setup->scrubber;
	vault->most = setup->most;
	vault->leave_bytes = g_atomic_rc_box_acquire((void *) setup->leave_bytes);
	vault->serial = vmq_serial_new_named("catalog");
	catalog_init(&vault->catalog);
	if (load(vault, found, error))
		return vault;
	vault_close(vault);
	return NULL;
}

void
vault_close(void *store)
{
	Vault *vault = store;

	scrubber_free(vault->scrubber);
	vmq_serial_free(vault->serial);
	catalog_clear(&vault->catalog);
	if (vault->disk != NULL)
		vault->disk->free(vault->disk);
	vault->folders->free(vault->folders);
	g_atomic_rc_box_release((void *) vault->leave_bytes);
	g_free(vault->path);
	g_free(vault);
}
