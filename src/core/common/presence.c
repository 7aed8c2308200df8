/* SPDX-License-Identifier: Apache-2.0 */
/* presence.c - a will comes before what its client publishes on a later connection, or not at all */
#include "core/common/presence.h"

#include "base/clock.h"
#include "base/hash.h"
#include "core/common/core.h"
#include "run/brlock.h"
#include "run/worker.h"

#define MAX_NOTES      (UINT64_C(256) * 1024)
#define NOTE_BYTES     56 /* with its place in the table */
#define MEMORY_DIVISOR 64

/* Nodes that hear each other have closed one of two connections of a client long before. */
#define DECIDED_S 60

#define HERE 0 /* as Note.node */

G_STATIC_ASSERT(sizeof(ConnectionName) == VMQ_CONNECTION_BYTES);

/* A connection has published. */
typedef struct {
	ConnectionName name;
	uint64_t       position : 56;
	uint64_t       worker   : 8; /* which has heard of it first */
	uint32_t       node;         /* hash_node() */
	uint32_t       time_s;
	VmqStamp elsewhere; /* of the last connection that has published at another node; 0: none */
} Note;

static struct {
	Brlock          *lock;
	Note            *ring; /* by position; NULL before the first one */
	uint64_t         capacity;
	GHashTable      *latest;       /* a set of Note: one for each client */
	_Atomic uint64_t end, own_end; /* behind the last one, and the last one of this node */
	_Atomic VmqStamp newest;
} notes;

static _Thread_local uint64_t heard[WORKER_MAX];

static VmqStamp
stamp_of(ConnectionName name)
{
	return GUINT64_FROM_LE(name.stamp);
}

static uint32_t
hash_node(const char *origin)
{
	static const uint64_t key[2] = {UINT64_C(0x452821e638d01377), UINT64_C(0xbe5466cf34e90c6d)};

	return origin != NULL ? (uint32_t) hash_bytes_with(key, vmq_bytes(origin)) | 1 : HERE;
}

static guint
hash_client(gconstpointer client)
{
	return (guint) hash_bytes((VmqBytes){client, sizeof(uint64_t)});
}

/* ---- names ---- */

/* Returns a stamp above all earlier ones. */
static VmqStamp
advance(VmqStamp least)
{
	VmqStamp last = notes.newest;

	while (!atomic_compare_exchange_weak(&notes.newest, &last, MAX(last + 1, least)))
		continue;
	return MAX(last + 1, least);
}

VmqStamp
presence_new_stamp(VmqStamp least)
{
	if (core.node_id == NULL)
		return 0;

	VmqStamp now = clock_stamp_at(clock_wall_ms());

	return advance(MAX(now, least));
}

/* With SHA-256, no client can choose an identifier that outdates the will of another one. */
ConnectionName
presence_name(const char *mount, const char *client_id, const char *username, VmqStamp stamp)
{
	if (stamp == 0)
		return (ConnectionName){0};

	g_autoptr(GChecksum) sum = g_checksum_new(G_CHECKSUM_SHA256);
	const char *parts[] = {mount ? mount : "", client_id, username ? username : ""};
	uint64_t    digest[4];
	gsize       size = sizeof(digest);

	for (size_t i = 0; i < G_N_ELEMENTS(parts); i++)
		g_checksum_update(sum, (const guchar *) parts[i], (gssize) strlen(parts[i]) + 1);
	g_checksum_get_digest(sum, (guint8 *) digest, &size);
	return (ConnectionName){digest[0], GUINT64_TO_LE(stamp)};
}

/* ---- connections that have published ---- */

/* With the lock for writing. */
static void
add(ConnectionName name, uint32_t node)
{
	Note *known = g_hash_table_lookup(notes.latest, &name.client);

	if (known != NULL && known->node != node)
		known->elsewhere =
			MAX(known->elsewhere, MIN(stamp_of(known->name), stamp_of(name)));
	if (known != NULL && stamp_of(known->name) >= stamp_of(name))
		return;
	if (notes.ring == NULL)
		notes.ring = g_new(Note, notes.capacity);

	Note *note = &notes.ring[notes.end % notes.capacity];

	if (notes.end >= notes.capacity && g_hash_table_lookup(notes.latest, note) == note)
		g_hash_table_remove(notes.latest, note);
	*note = (Note){.name = name,
	               .position = notes.end & UINT64_MAX >> 8,
	               .worker = (uint8_t) vmq_worker_here(),
	               .node = node,
	               .time_s = (uint32_t) (vmq_now_ms() / 1000),
	               .elsewhere = known != NULL ? known->elsewhere : 0};
	g_hash_table_add(notes.latest, note);
	notes.end++;
	if (node == HERE)
		notes.own_end = notes.end;
	else if (stamp_of(name) > notes.newest)
		advance(stamp_of(name));
}

void
presence_note(ConnectionName name)
{
	brlock_write(notes.lock);
	add(name, HERE);
	brlock_write_done(notes.lock);
}

void
vmq_presence_add(const char *origin, VmqBytes connections)
{
	uint32_t       node = hash_node(origin);
	ConnectionName name;

	brlock_write(notes.lock);
	for (size_t at = 0; at + sizeof(name) <= connections.size; at += sizeof(name)) {
		memcpy(&name, connections.data + at, sizeof(name));
		if (clock_stamp_is_possible(stamp_of(name)))
			add(name, node);
	}
	brlock_write_done(notes.lock);
}

GByteArray *
vmq_presence_read(uint64_t *position, size_t max_bytes)
{
	if (*position >= notes.own_end)
		return NULL;

	GByteArray *names = g_byte_array_new();
	size_t      most = max_bytes - max_bytes % sizeof(ConnectionName);

	brlock_read(notes.lock, vmq_worker_here());
	if (notes.end - *position > notes.capacity)
		*position = notes.end - notes.capacity;
	for (; *position < notes.end; ++*position) {
		const Note *note = &notes.ring[*position % notes.capacity];

		if (note->node == HERE)
			g_byte_array_append(names, (const guint8 *) &note->name,
			                    sizeof(note->name));
	}
	brlock_read_done(notes.lock, vmq_worker_here());
	if (names->len > most)
		g_byte_array_remove_range(names, 0, names->len - (guint) most);
	return names;
}

uint64_t
presence_position(void)
{
	return notes.end;
}

void
presence_hear(unsigned worker, uint64_t position)
{
	heard[worker] = position;
}

/* ---- wills ---- */

static bool
find_later(ConnectionName name, Note *later)
{
	if (name.stamp == 0)
		return false;
	brlock_read(notes.lock, vmq_worker_here());

	const Note *note = g_hash_table_lookup(notes.latest, &name.client);

	*later = note != NULL ? *note : (Note){0};
	brlock_read_done(notes.lock, vmq_worker_here());
	return stamp_of(later->name) > stamp_of(name);
}

void
presence_end(ConnectionName *name)
{
	Note later;

	if (find_later(*name, &later) && vmq_now_ms() / 1000 - later.time_s > DECIDED_S)
		*name = later.name;
}

bool
presence_forbids_publishing(ConnectionName name)
{
	Note later;

	if (!find_later(name, &later))
		return false;
	vmq_counter_add(core.counters.wills_outdated, 1);
	return true;
}

bool
presence_forbids_delivery(const VmqMsg *will)
{
	ConnectionName name = connection_name_read(vmq_msg_get_connection(will));
	Note           later;

	/* News may overtake messages, but those of one client at one node stay in their order. */
	if (!find_later(name, &later))
		return false;
	if (later.elsewhere <= stamp_of(name) &&
	    (later.node == hash_node(vmq_msg_get_origin(will)) ||
	     (later.worker != vmq_worker_here() && later.position >= heard[later.worker])))
		return false;
	vmq_counter_add(core.counters.wills_outdated, 1);
	return true;
}

/* ---- life ---- */

void
presence_start(unsigned n_workers, uint64_t memory_limit)
{
	notes.lock = brlock_new(n_workers);
	notes.latest = g_hash_table_new(hash_client, g_int64_equal);
	notes.capacity = memory_limit != 0
	                         ? MIN(memory_limit / MEMORY_DIVISOR / NOTE_BYTES + 1, MAX_NOTES)
	                         : MAX_NOTES;
	notes.end = notes.own_end = 0;
}

void
presence_stop(void)
{
	g_clear_pointer(&notes.lock, brlock_free);
	g_clear_pointer(&notes.latest, g_hash_table_unref);
	g_clear_pointer(&notes.ring, g_free);
}
