/* SPDX-License-Identifier: Apache-2.0 */
/* intern.c - a table of queued messages by content, so that sessions which arrive here share them */
#include "core/message/intern.h"

#include "base/hash.h"
#include "run/lock.h"

#include <vibemq/loop.h>

/* They take about 4 MiB. Beyond that, the one that was found least recently goes. */
#define MAX_ENTRIES 32768

/* intern_offer() looks no further for a free occurrence. */
#define MAX_OFFERED_OCCURRENCES 64

typedef struct {
	InternKey    key;  /* first, as the key of `by_key` */
	GList        link; /* its data is the message */
	InternSource source;
	InternUse   *uses; /* one for each worker; NULL: none was noted */
} Entry;

/* The hash tables exist while there are entries. */
static struct {
	Lock        lock;
	GHashTable *by_key, *by_msg;
	GQueue      by_age;
} table = {.lock = LOCK_INIT};

/* ---- content ---- */

bool
intern_accepts(const VmqMsg *msg)
{
	return !msg->is_will && (!msg->has_group || *msg_group(msg) == '\0');
}

/* Topic, properties and payload. */
static VmqBytes
get_body(const VmqMsg *msg)
{
	return (VmqBytes){msg->body, msg_topic_field(msg).size + msg_rest(msg).size};
}

typedef struct {
	uint64_t qos, retain, sender, stamp, expires_s;
} Header;

static Header
get_header(const VmqMsg *msg)
{
	return (Header){msg->qos, msg->retain, msg->sender, msg->stamp,
	                (uint64_t) (msg->expires_ms + 999) / 1000};
}

bool
intern_is_equal(const VmqMsg *a, const VmqMsg *b)
{
	Header   headers[] = {get_header(a), get_header(b)};
	VmqBytes x = get_body(a), y = get_body(b);

	return a == b || (memcmp(&headers[0], &headers[1], sizeof(Header)) == 0 &&
	                  x.size == y.size && memcmp(x.data, y.data, x.size) == 0);
}

/* ---- with the lock ---- */

static guint
hash_key_of_entry(gconstpointer data)
{
	const InternKey *key = data;

	return key->hash + key->occurrence * UINT32_C(0x9e3779b1);
}

static gboolean
is_same_key(gconstpointer a, gconstpointer b)
{
	return memcmp(a, b, sizeof(InternKey)) == 0;
}

static Entry *
look_up(GHashTable *index, gconstpointer key)
{
	return index != NULL ? g_hash_table_lookup(index, key) : NULL;
}

static void
remove_message(const VmqMsg *msg)
{
	Entry *entry = look_up(table.by_msg, msg);

	if (entry == NULL)
		return;
	g_hash_table_remove(table.by_key, entry);
	g_hash_table_remove(table.by_msg, msg);
	g_queue_unlink(&table.by_age, &entry->link);
	g_free(entry->uses);
	g_free(entry);
	if (table.by_age.length == 0) {
		g_clear_pointer(&table.by_key, g_hash_table_unref);
		g_clear_pointer(&table.by_msg, g_hash_table_unref);
	}
}

/* Without the lock. */
static void
on_last_unref(const VmqMsg *msg)
{
	lock_take(&table.lock);
	remove_message(msg);
	lock_release(&table.lock);
}

static bool
add_message(InternKey key, VmqMsg *msg, InternSource source)
{
	if (msg->is_interned || look_up(table.by_key, &key) != NULL)
		return false;
	msg_set_interned(msg, on_last_unref);
	if (table.by_age.length == 0) {
		table.by_key = g_hash_table_new(hash_key_of_entry, is_same_key);
		table.by_msg = g_hash_table_new(NULL, NULL);
	}

	Entry *entry = g_new(Entry, 1);

	*entry = (Entry){.key = key, .link.data = msg, .source = source};
	g_hash_table_add(table.by_key, entry);
	g_hash_table_insert(table.by_msg, msg, entry);
	g_queue_push_tail_link(&table.by_age, &entry->link);
	if (table.by_age.length > MAX_ENTRIES)
		remove_message(g_queue_peek_head(&table.by_age));
	return true;
}

/* False: another thread has dropped the last reference, and waits for the lock. */
static bool
try_to_ref(VmqMsg *msg)
{
	for (gint refs; (refs = g_atomic_int_get(&msg->refs)) > 0;)
		if (g_atomic_int_compare_and_exchange(&msg->refs, refs, refs + 1))
			return true;
	return false;
}

/* ---- the table ---- */

InternKey
intern_get_key(const VmqMsg *msg)
{
	Header   header = get_header(msg);
	uint32_t hash = 0;

	if (msg->is_interned) { /* a loan comes with thousands of sessions, and may be large */
		lock_take(&table.lock);
		const Entry *entry = look_up(table.by_msg, msg);

		hash = entry != NULL ? entry->key.hash : 0;
		lock_release(&table.lock);
	}
	if (hash == 0)
		hash = (uint32_t) (hash_bytes(get_body(msg)) +
		                   hash_bytes((VmqBytes){(uint8_t *) &header, sizeof(header)}));
	return (InternKey){.hash = hash};
}

VmqMsg *
intern_find(InternKey key, InternSource *source)
{
	VmqMsg *msg = NULL;

	lock_take(&table.lock);
	Entry *entry = look_up(table.by_key, &key);

	if (entry != NULL && try_to_ref(entry->link.data)) {
		msg = entry->link.data;
		*source = entry->source;
		g_queue_unlink(&table.by_age, &entry->link);
		g_queue_push_tail_link(&table.by_age, &entry->link);
	} else if (entry != NULL) {
		remove_message(entry->link.data);
	}
	lock_release(&table.lock);
	return msg;
}

bool
intern_add(InternKey key, VmqMsg *msg)
{
	g_assert(intern_accepts(msg) && !msg->is_interned);
	lock_take(&table.lock);
	bool is_added = add_message(key, msg, INTERN_ARRIVED);

	lock_release(&table.lock);
	return is_added;
}

void
intern_offer(VmqMsg *msg)
{
	if (msg->is_interned || !intern_accepts(msg))
		return;

	InternKey key = intern_get_key(msg);

	lock_take(&table.lock);
	while (key.occurrence < MAX_OFFERED_OCCURRENCES && look_up(table.by_key, &key) != NULL)
		key.occurrence++;
	if (!add_message(key, msg, INTERN_ROUTED))
		msg_set_interned(msg, on_last_unref); /* or each further queue would try again */
	lock_release(&table.lock);
}

InternUse
intern_swap_use(const VmqMsg *msg, InternUse use)
{
	InternUse before = {0};

	lock_take(&table.lock);
	Entry *entry = look_up(table.by_msg, msg);

	if (entry != NULL) {
		if (entry->uses == NULL)
			entry->uses = g_new0(InternUse, vmq_workers());
		before = entry->uses[vmq_worker_here()];
		entry->uses[vmq_worker_here()] = use;
	}
	lock_release(&table.lock);
	return before;
}

void
intern_find_by_size(size_t payload_size, GPtrArray *found)
{
	lock_take(&table.lock);
	for (const GList *link = table.by_age.head; link != NULL; link = link->next)
		if (((VmqMsg *) link->data)->payload_size == payload_size && try_to_ref(link->data))
			g_ptr_array_add(found, link->data);
	lock_release(&table.lock);
}
