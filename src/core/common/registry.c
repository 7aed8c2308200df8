/* SPDX-License-Identifier: Apache-2.0 */
/* registry.c - the table of users, roles and bans that all nodes share */
#include "core/common/registry.h"

#include "base/clock.h"
#include "base/hash.h"
#include "core/common/core.h"
#include "core/common/hold.h"
#include "journal/journal.h"
#include "run/brlock.h"
#include "run/worker.h"

#include <internal/operators.h>
#include <vibemq/hash.h>
#include <vibemq/log.h>

/* How often entries are forgotten whose time has come, and how many in one turn. */
#define FORGET_MS      1000
#define FORGET_AT_ONCE 500

typedef struct {
	VmqEntry       entry; /* first, so that the pointers are the same */
	GDestroyNotify free_object;
	char           texts[];
} Stored;

typedef struct {
	const VmqRegistryKind *ops;
	void                  *state;
} Kind;

static struct {
	Brlock     *lock;                      /* for `parts` */
	GHashTable *parts[VMQ_REGISTRY_PARTS]; /* key -> Stored; NULL: it was never needed */
	uint64_t    sums[VMQ_REGISTRY_PARTS];
	GTree      *by_key;  /* key -> Stored */
	GTree      *by_time; /* a set of Stored that have a forget_ms */
	GTreeNode  *found;   /* of `by_key`, by the last vmq_registry_next(); may be NULL */
	Timer       forget;
	GArray     *kinds;
	bool        is_open;
	uint64_t    n_changes;

	const VmqRegistryCarrier *carrier;
	void                     *carrier_state;
} registry;

/* ---- parts ---- */

/* The same on all nodes. */
static const uint64_t common_key[2] = {UINT64_C(0xa4093822299f31d0), UINT64_C(0x082efa98ec4e6c89)};

static unsigned
part_of(const char *key)
{
	return (unsigned) (hash_bytes_with(common_key, vmq_bytes(key)) % VMQ_REGISTRY_PARTS);
}

static uint64_t
checksum_of(const VmqEntry *entry)
{
	uint64_t words[] = {
		GUINT64_TO_LE(hash_bytes_with(common_key, vmq_bytes(entry->key))),
		GUINT64_TO_LE(entry->added), GUINT64_TO_LE(entry->stamp),
		GUINT64_TO_LE(hash_bytes_with(common_key, record_string(entry->value)))};

	return hash_bytes_with(common_key, (VmqBytes){(const uint8_t *) words, sizeof(words)});
}

const uint64_t *
vmq_registry_get_sums(void)
{
	return registry.sums;
}

unsigned
vmq_registry_get_part(const VmqEntry *entry)
{
	return part_of(entry->key);
}

void
vmq_registry_foreach(unsigned part, void (*each)(const VmqEntry *entry, void *data), void *data)
{
	GHashTableIter iter;
	gpointer       entry;

	g_assert(part < VMQ_REGISTRY_PARTS);
	if (registry.parts[part] == NULL)
		return;
	g_hash_table_iter_init(&iter, registry.parts[part]);
	while (g_hash_table_iter_next(&iter, NULL, &entry))
		each(entry, data);
}

/* ---- reading ---- */

const VmqEntry *
vmq_registry_find(const char *prefix, const char *name)
{
	/* This is asked for each message. Only a long name needs an allocation. */
	size_t           n_prefix = strlen(prefix), n_name = strlen(name) + 1;
	char             on_stack[256];
	g_autofree char *on_heap =
		n_prefix + n_name > sizeof(on_stack) ? g_malloc(n_prefix + n_name) : NULL;
	char           *key = on_heap != NULL ? on_heap : on_stack;
	unsigned        worker = vmq_worker_here(), part;
	const VmqEntry *entry = NULL;

	memcpy(g_stpcpy(key, prefix), name, n_name);
	part = part_of(key);
	brlock_read(registry.lock, worker);
	if (registry.parts[part] != NULL)
		entry = g_hash_table_lookup(registry.parts[part], key);
	brlock_read_done(registry.lock, worker);
	return entry;
}

/* A loop passes the key that it has just got, which needs no search. */
static GTreeNode *
find_after(const char *key)
{
	return registry.found != NULL && g_tree_node_key(registry.found) == key
	               ? g_tree_node_next(registry.found)
	               : g_tree_upper_bound(registry.by_key, key);
}

const VmqEntry *
vmq_registry_next(const char *prefix, const char *after)
{
	GTreeNode *node = after != NULL && strcmp(after, prefix) >= 0
	                          ? find_after(after)
	                          : g_tree_lower_bound(registry.by_key, prefix);

	registry.found = node;
	return node != NULL && g_str_has_prefix(g_tree_node_key(node), prefix)
	               ? g_tree_node_value(node)
	               : NULL;
}

char *
vmq_registry_get_field(const char *value, const char *field)
{
	size_t size = strlen(field);

	while (*value != '\0') {
		size_t line = strcspn(value, "\n");

		if (strncmp(value, field, size) == 0 && value[size] == '=')
			return g_strndup(value + size + 1, line - size - 1);
		value += line + (value[line] == '\n');
	}
	return NULL;
}

unsigned
registry_count(void)
{
	return (unsigned) g_tree_nnodes(registry.by_key);
}

uint64_t
registry_count_changes(void)
{
	return registry.n_changes;
}

/* ---- kinds ---- */

static const Kind *
find_kind(const char *key)
{
	for (unsigned i = 0; i < registry.kinds->len; i++) {
		const Kind *kind = &g_array_index(registry.kinds, Kind, i);

		if (g_str_has_prefix(key, kind->ops->prefix))
			return kind;
	}
	return NULL;
}

void
vmq_registry_add_kind(const VmqRegistryKind *kind, void *state)
{
	g_assert(vmq_registry_next(kind->prefix, NULL) == NULL);
	g_array_append_val(registry.kinds, ((Kind){kind, state}));
}

static void
clear_object(Stored *stored)
{
	if (stored->entry.object != NULL)
		stored->free_object(g_steal_pointer(&stored->entry.object));
}

void
vmq_registry_remove_kind(const VmqRegistryKind *kind)
{
	for (const VmqEntry *entry = vmq_registry_next(kind->prefix, NULL); entry != NULL;
	     entry = vmq_registry_next(kind->prefix, entry->key))
		clear_object((Stored *) entry);
	for (unsigned i = registry.kinds->len; i > 0; i--)
		if (g_array_index(registry.kinds, Kind, i - 1).ops == kind)
			g_array_remove_index(registry.kinds, i - 1);
}

/* ---- storing ---- */

static void
stored_free(void *stored)
{
	clear_object(stored);
	g_free(stored);
}

static Stored *
stored_new(const VmqEntry *entry, const Kind *kind)
{
	size_t  n_key = strlen(entry->key) + 1;
	size_t  n_value = entry->value != NULL ? strlen(entry->value) + 1 : 0;
	Stored *stored = g_malloc0(sizeof(Stored) + n_key + n_value);
	g_autoptr(GError) error = NULL;

	stored->entry = *entry;
	stored->entry.object = NULL;
	stored->entry.key = memcpy(stored->texts, entry->key, n_key);
	if (entry->value == NULL)
		return stored;
	stored->entry.value = memcpy(stored->texts + n_key, entry->value, n_value);
	if (kind == NULL)
		return stored;
	stored->free_object = kind->ops->free;
	stored->entry.object =
		kind->ops->parse(entry->key + strlen(kind->ops->prefix), entry->value, &error);
	if (stored->entry.object == NULL)
		vmq_warn_limited(10000, "registry",
		                 "an entry in %s is not understood; a later version may have made "
		                 "it. Remove it, or upgrade this node",
		                 kind->ops->prefix);
	return stored;
}

/* For an entry that other workers cannot find any more. */
static void
retire(Stored *old)
{
	registry.sums[part_of(old->entry.key)] -= checksum_of(&old->entry);
	registry.found = NULL;
	g_tree_remove(registry.by_key, old->entry.key);
	g_tree_remove(registry.by_time, old);
	vmq_retire(old, stored_free);
}

static void
on_forget(Timer *timer)
{
	GTreeNode *node;
	unsigned   n = 0;

	for (; n < FORGET_AT_ONCE && (node = g_tree_node_first(registry.by_time)) != NULL; n++) {
		Stored *old = g_tree_node_key(node);

		if (old->entry.forget_ms > clock_wall_ms())
			break;
		brlock_write(registry.lock);
		g_hash_table_remove(registry.parts[part_of(old->entry.key)], old->entry.key);
		brlock_write_done(registry.lock);
		if (journal_is_open())
			registry_write(&(VmqEntry){.key = old->entry.key});
		retire(old);
	}
	if (g_tree_nnodes(registry.by_time) > 0)
		worker_set_timer(worker_here(), timer,
		                 vmq_now_ms() + (n == FORGET_AT_ONCE ? 1 : FORGET_MS));
}

/* Replaces the version that is here. */
static const VmqEntry *
store(const VmqEntry *entry)
{
	const Kind *kind = find_kind(entry->key);
	Stored     *stored = stored_new(entry, kind);
	char       *key = stored->texts;
	Stored     *old = g_tree_lookup(registry.by_key, key);
	unsigned    part = part_of(key);

	brlock_write(registry.lock);
	if (registry.parts[part] == NULL)
		registry.parts[part] = g_hash_table_new(vmq_str_hash, g_str_equal);
	g_hash_table_replace(registry.parts[part], key, stored);
	brlock_write_done(registry.lock);
	if (old != NULL)
		retire(old);
	registry.sums[part] += checksum_of(&stored->entry);
	g_tree_insert(registry.by_key, key, stored);
	if (stored->entry.forget_ms != 0) {
		if (g_tree_nnodes(registry.by_time) == 0)
			worker_set_timer(worker_here(), &registry.forget, vmq_now_ms() + FORGET_MS);
		g_tree_insert(registry.by_time, stored, NULL);
	}
	if (kind != NULL)
		kind->ops->on_changed(kind->state, &stored->entry, old == NULL);
	return &stored->entry;
}

/* ---- records ---- */

static Record
record_of(const VmqEntry *entry)
{
	return (Record){.type = RECORD_ENTRY,
	                .key = vmq_bytes(entry->key),
	                .payload = record_string(entry->value),
	                .message = entry->added,
	                .stamp = entry->stamp,
	                .time_ms = (uint64_t) entry->forget_ms};
}

void
registry_write(const VmqEntry *entry)
{
	Record record = record_of(entry);

	journal_write(&record);
}

void
vmq_registry_pack(const VmqEntry *entry, GByteArray *out)
{
	Record record = record_of(entry);
	Buf    encoded = {0};

	record_encode(&encoded, &record);
	g_byte_array_append(out, buf_bytes(&encoded).data, (guint) buf_size(&encoded));
	buf_free(&encoded);
}

static bool
wins(const VmqEntry *entry, const VmqEntry *old)
{
	if (entry->added != old->added)
		return entry->added > old->added;
	if ((entry->value == NULL) != (old->value == NULL))
		return entry->value == NULL;
	if (entry->stamp != old->stamp)
		return entry->stamp > old->stamp;
	return g_strcmp0(entry->value, old->value) > 0;
}

/* Returns the new entry; NULL: the one that is here stays. */
static const VmqEntry *
take(const Record *record)
{
	g_autofree char *key = record_dup(record->key), *value = record_dup(record->payload);
	const VmqEntry  *old = g_tree_lookup(registry.by_key, key);
	VmqEntry         entry = {.key = key,
	                          .value = value,
	                          .added = record->message,
	                          .stamp = record->stamp,
	                          .forget_ms = (int64_t) MIN(record->time_ms, INT64_MAX)};

	if (old != NULL ? !wins(&entry, old)
	                : entry.forget_ms != 0 && entry.forget_ms <= clock_wall_ms())
		return NULL;
	clock_stamp_seen(entry.stamp);
	return store(&entry);
}

bool
vmq_registry_merge(VmqBytes packed)
{
	bool is_whole = true;

	while (packed.size > 0) {
		Record record;

		if (!record_decode(&packed, &record))
			return false;
		if (record.type != RECORD_ENTRY || record_find_fault(&record) != NULL ||
		    record.stamp == 0 ||
		    !clock_stamp_is_possible(MAX(record.stamp, record.message))) {
			is_whole = false;
			continue;
		}

		unsigned        n_before = registry_count();
		const VmqEntry *entry = take(&record);

		/* After a restart, the other nodes send again what a full journal did not get. */
		if (entry != NULL && journal_is_open() &&
		    (registry_count() == n_before || !journal_is_full()))
			registry_write(entry);
	}
	return is_whole;
}

void
registry_restore(const Image *image)
{
	GHashTableIter iter;
	gpointer       stored;

	g_hash_table_iter_init(&iter, image->entries);
	while (g_hash_table_iter_next(&iter, NULL, &stored)) {
		Record record = image_read(stored);

		take(&record);
	}
}

/* ---- changes at this node ---- */

/* Always returns false. */
static bool
refuse(GError **error, const char *why)
{
	g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_INVAL, why);
	return false;
}

bool
vmq_registry_check(const char *key, const char *value, GError **error)
{
	const Kind *kind = find_kind(key);
	void       *object;

	if (*key == '\0' || !g_utf8_validate(key, -1, NULL) || !g_utf8_validate(value, -1, NULL))
		return refuse(error, "the name is empty, or a text is not UTF-8");
	if (strlen(key) > VMQ_REGISTRY_MAX_KEY)
		return refuse(error, "the name is too long: it may have about 8 KiB");
	if (strlen(value) > VMQ_REGISTRY_MAX_VALUE)
		return refuse(error, "the texts are too long: together they may have about 16 KiB");
	if (kind == NULL)
		return true;
	object = kind->ops->parse(key + strlen(kind->ops->prefix), value, error);
	if (object == NULL)
		return false;
	kind->ops->free(object);
	return true;
}

bool
registry_is_open(void)
{
	return registry.is_open && !core.is_stopping;
}

static bool
check_open(GError **error)
{
	const char *hold = hold_explain();

	if (registry_is_open())
		return true;
	if (hold == NULL || core.is_stopping)
		return refuse(error,
		              "this node is starting or stopping: try again, or at another node");
	g_set_error(error, G_FILE_ERROR, G_FILE_ERROR_INVAL, "nothing was changed: %s", hold);
	return false;
}

static bool
refuse_for_room(GError **error, const char *why)
{
	g_set_error_literal(error, G_FILE_ERROR, G_FILE_ERROR_NOSPC, why);
	return false;
}

static bool
check_room(GError **error)
{
	uint32_t most = core_limits()->max_registry_entries;

	if (journal_is_open() && journal_is_full())
		return refuse_for_room(error, "the disk of the journal is full: free some space");
	if (most == 0 || registry_count() < most)
		return true;
	vmq_counter_add(core.counters.entries_refused, 1);
	vmq_warn_limited(10000, "registry",
	                 "a user, role or ban was refused: limits.max_registry_entries is reached");
	return refuse_for_room(error,
	                       "limits.max_registry_entries is reached: raise it, and reload");
}

static void
commit(const VmqEntry *draft)
{
	const VmqEntry *entry = store(draft);

	registry.n_changes++;
	if (journal_is_open())
		registry_write(entry);
	if (registry.carrier != NULL)
		registry.carrier->on_changed(registry.carrier_state, entry);
}

/* The old version may come from a node whose clock is ahead. */
static VmqStamp
stamp_after(const VmqEntry *old)
{
	VmqStamp now = clock_stamp_new();

	return old != NULL ? MAX(now, MAX(old->stamp, old->added) + 1) : now;
}

bool
vmq_registry_add(const char *key, const char *value, int64_t forget_ms, GError **error)
{
	const VmqEntry *old = g_tree_lookup(registry.by_key, key);
	VmqEntry        entry = {.key = key, .value = value, .forget_ms = MAX(forget_ms, 0)};

	if (!check_open(error) || !vmq_registry_check(key, value, error) ||
	    (old == NULL && !check_room(error)))
		return false;
	/* As long as some node may have the old version, this one has to keep it out. */
	if (old != NULL && entry.forget_ms != 0)
		entry.forget_ms = old->forget_ms == 0 ? 0 : MAX(old->forget_ms, forget_ms);
	entry.added = entry.stamp = stamp_after(old);
	commit(&entry);
	return true;
}

static bool
change(const VmqEntry *entry, const char *value, VmqStamp stamp, GError **error)
{
	VmqEntry changed = *entry;

	g_assert(entry->value != NULL && g_tree_lookup(registry.by_key, entry->key) == entry);
	if (!check_open(error) || (value != NULL && !vmq_registry_check(entry->key, value, error)))
		return false;
	changed.value = value;
	changed.stamp = stamp;
	commit(&changed);
	return true;
}

bool
vmq_registry_change(const VmqEntry *entry, const char *value, GError **error)
{
	return change(entry, value, stamp_after(entry), error);
}

bool
vmq_registry_amend(const VmqEntry *entry, const char *value, GError **error)
{
	return change(entry, value, entry->stamp + 1, error);
}

/* ---- other nodes ---- */

void
vmq_registry_set_carrier(const VmqRegistryCarrier *carrier, void *state)
{
	registry.carrier = carrier;
	registry.carrier_state = state;
}

static struct {
	bool (*run)(void *state);
	void *state;
} behind_check;

void
vmq_registry_set_behind_check(bool (*is_behind)(void *state), void *state)
{
	behind_check.run = is_behind;
	behind_check.state = state;
}

bool
vmq_registry_is_behind(void)
{
	return behind_check.run != NULL && behind_check.run(behind_check.state);
}

char *
registry_name_unreached(void)
{
	GString *names = g_string_new(NULL);

	if (registry.carrier != NULL)
		registry.carrier->name_unreached(registry.carrier_state, names);
	return g_string_free(names, names->len == 0);
}

/* ---- start and stop ---- */

static int
compare_keys(gconstpointer a, gconstpointer b)
{
	return strcmp(a, b);
}

static int
compare_times(gconstpointer a, gconstpointer b)
{
	const VmqEntry *x = a, *y = b;

	if (x->forget_ms != y->forget_ms)
		return x->forget_ms < y->forget_ms ? -1 : 1;
	return strcmp(x->key, y->key);
}

void
registry_start(unsigned n_workers)
{
	registry.lock = brlock_new(n_workers);
	registry.by_key = g_tree_new(compare_keys);
	registry.by_time = g_tree_new(compare_times);
	registry.kinds = g_array_new(FALSE, FALSE, sizeof(Kind));
	registry.forget.func = on_forget;
}

void
registry_open(void)
{
	registry.is_open = true;
}

static void
free_entry(const VmqEntry *entry, G_GNUC_UNUSED void *unused)
{
	stored_free((Stored *) entry);
}

void
registry_stop(void)
{
	if (registry.lock == NULL)
		return;
	for (unsigned i = 0; i < VMQ_REGISTRY_PARTS; i++) {
		vmq_registry_foreach(i, free_entry, NULL);
		g_clear_pointer(&registry.parts[i], g_hash_table_unref);
	}
	registry.found = NULL;
	g_tree_unref(registry.by_key);
	g_tree_unref(registry.by_time);
	g_array_unref(registry.kinds);
	brlock_free(registry.lock);
	memset(&registry, 0, sizeof(registry));
}
