/* SPDX-License-Identifier: Apache-2.0 */
/* locations.c - which member has, and which uses, each segment */
#include "segments/locations.h"

/* A node that has stopped is expected back for so long, unless another process joins before. */
#define RESTART_MS 60000

#define UNTOLD 1 /* keeps a name in SegmentPeer.untold */

/* ---- names ---- */

/* They are random, and no client chooses them. */
guint
locations_hash_name(gconstpointer name)
{
	Reader in = {.rest = {name, sizeof(VmqSegmentName)}};

	return (guint) wire_take(&in);
}

gboolean
locations_are_names_equal(gconstpointer a, gconstpointer b)
{
	return memcmp(a, b, sizeof(VmqSegmentName)) == 0;
}

/* ---- peers ---- */

bool
segment_peer_is_up(const SegmentPeer *peer)
{
	return peer->is_heard && peer->is_known;
}

bool
segment_peer_has_disk(const SegmentPeer *peer)
{
	return peer->member != NULL && peer->member->has_disk;
}

bool
segment_peer_has_copy(const SegmentPeer *peer, const VmqSegmentName *name)
{
	return (names_get(&peer->names, name) & (LOCATION_HAS | LOCATION_DAMAGED)) == LOCATION_HAS;
}

uint32_t
segment_peer_rank(const SegmentPeer *peer, const VmqSegmentName *name)
{
	return (uint32_t) ((peer->disk ^ locations_hash_name(name)) *
	                           UINT64_C(0x9e3779b97f4a7c15) >>
	                   32);
}

static SegmentPeer *
add_peer(Locations *locations, uint64_t disk)
{
	SegmentPeer *peer = g_new(SegmentPeer, 1);

	*peer = (SegmentPeer){.disk = disk};
	g_ptr_array_add(locations->peers, peer);
	if (disk != 0)
		g_hash_table_insert(locations->by_disk, &peer->disk, peer);
	return peer;
}

static void
free_peer(void *data)
{
	SegmentPeer *peer = data;

	names_clear(&peer->names);
	names_clear(&peer->untold);
	g_clear_pointer(&peer->news, g_byte_array_unref);
	g_free(peer);
}

/* Both tell each other everything again. */
static void
begin_anew(Locations *locations, SegmentPeer *peer, uint64_t its_token)
{
	locations->has_all_changed |= segment_peer_is_up(peer);
	peer->its_token = its_token;
	peer->taken_id = 0;
	peer->is_known = peer->is_greeted = false;
	g_clear_pointer(&peer->news, g_byte_array_unref);
	names_clear(&peer->names);
	for (NameEntry own = {0}; names_next(&locations->self->names, NAMES_ANY, &own);)
		names_put(&peer->untold, &own.name, UNTOLD);
	locations->n_membership_changes++;
}

static void
follow_map(Locations *locations, const Map *map)
{
	for (unsigned i = 0; i < map->n_members; i++) {
		const MapMember *member = &map->members[i];

		if (member->disk != locations->self->disk &&
		    !g_hash_table_contains(locations->by_disk, &member->disk))
			add_peer(locations, member->disk);
	}
	for (guint i = locations->peers->len; i-- > 0;) {
		SegmentPeer *peer = locations->peers->pdata[i];
		bool         had_disk = segment_peer_has_disk(peer);

		peer->member = map_find_disk(map, peer->disk);
		locations->has_all_changed |=
			segment_peer_is_up(peer) && had_disk != segment_peer_has_disk(peer);
		if (peer == locations->self || peer->member != NULL)
			continue;
		locations->has_all_changed |= segment_peer_is_up(peer);
		g_hash_table_remove(locations->by_disk, &peer->disk);
		g_ptr_array_remove_index_fast(locations->peers, i);
	}
	map_set(&locations->map, map);
	locations->n_membership_changes++;
}

static void
look_at(Locations *locations, SegmentPeer *peer)
{
	bool     is_stopping = false;
	uint64_t process = locations->ops->find(locations->data, peer->member, &is_stopping);

	if (process != 0 && process != peer->process) {
		g_assert(peer != locations->self);
		peer->process = process;
		peer->own_token = ++locations->last_id;
		begin_anew(locations, peer, 0);
	}
	if (peer->is_heard != (process != 0) || peer->is_stopping != is_stopping) {
		locations->n_membership_changes++;
		locations->has_all_changed |= peer->is_known;
	}
	peer->is_heard = process != 0;
	peer->is_stopping = is_stopping;
	peer->is_slow = locations->ops->is_disk_slow(locations->data, peer->member);
	if (is_stopping && peer != locations->self && peer->names.n > 0) {
		g_free(locations->awaited);
		locations->awaited = g_strdup(peer->member->name);
		locations->awaited_until_ms = locations->now_ms + RESTART_MS;
	}
}

void
locations_look(Locations *locations, const Map *map, uint64_t own_disk)
{
	locations->self->disk = own_disk;
	if (map != locations->map)
		follow_map(locations, map);
	for (guint i = 0; i < locations->peers->len; i++)
		if (((const SegmentPeer *) locations->peers->pdata[i])->member != NULL)
			look_at(locations, locations->peers->pdata[i]);
	if (locations->awaited != NULL && locations->now_ms >= locations->awaited_until_ms) {
		g_clear_pointer(&locations->awaited, g_free);
		locations->n_membership_changes++;
	}
}

SegmentPeer *
locations_find(const Locations *locations, uint64_t process)
{
	for (guint i = 0; i < locations->peers->len; i++)
		if (((const SegmentPeer *) locations->peers->pdata[i])->process == process)
			return locations->peers->pdata[i];
	return NULL;
}

const char *
locations_find_absent(const Locations *locations, const VmqSegmentName *name)
{
	const char *absent =
		locations->map->n_lost > 0 ? locations->map->lost[0].name : locations->awaited;

	for (guint i = 0; i < locations->peers->len; i++) {
		const SegmentPeer *peer = locations->peers->pdata[i];

		if (segment_peer_is_up(peer) || !segment_peer_has_disk(peer))
			continue;
		absent = peer->member->name;
		if (name != NULL && segment_peer_has_copy(peer, name))
			break;
	}
	return absent;
}

bool
locations_has_newcomer(const Locations *locations)
{
	for (guint i = 0; i < locations->peers->len; i++) {
		const SegmentPeer *peer = locations->peers->pdata[i];

		if (peer->is_heard && !peer->is_known && !peer->is_stopping &&
		    segment_peer_has_disk(peer))
			return true;
	}
	return false;
}

/* ---- news ---- */

void
locations_send(Locations *locations, uint64_t process, SegmentMessage msg)
{
	msg.version = locations->map->version;

	g_autoptr(GBytes) packed = segment_message_pack(&msg);

	if (process != locations->self->process) {
		locations->ops->send(locations->data, process, wire_view(packed));
		return;
	}
	g_queue_push_tail(&locations->loopback, g_steal_pointer(&packed));
	locations->ops->wake(locations->data);
}

static void
set_bits(Locations *locations, SegmentPeer *peer, const VmqSegmentName *name, unsigned bits)
{
	names_put(&peer->names, name, bits & (LOCATION_ENDED - 1));
	if (segment_peer_is_up(peer))
		names_put(&locations->changed, name, NAMES_ANY);
}

void
locations_change(Locations *locations, const VmqSegmentName *name, unsigned set, unsigned clear)
{
	set_bits(locations, locations->self, name,
	         (names_get(&locations->self->names, name) & ~clear) | set);
	for (guint i = 0; i < locations->peers->len; i++) {
		SegmentPeer *peer = locations->peers->pdata[i];

		if (peer == locations->self || peer->process == 0)
			continue;
		names_put(&peer->untold, name,
		          names_get(&peer->untold, name) | UNTOLD | (set & LOCATION_ENDED));

		/* The changes for a node that stays away must not pile up. */
		if (!peer->is_heard &&
		    peer->untold.n > locations->self->names.n + SEGMENT_MAX_NAMES) {
			names_clear(&peer->untold);
			peer->process = 0;
		}
	}
	locations->ops->wake(locations->data);
}

void
locations_remove_copy(Locations *locations, const VmqSegmentName *name)
{
	if (!(names_get(&locations->self->names, name) & LOCATION_HAS))
		return;
	locations->ops->remove(locations->data, name);
	locations_change(locations, name, 0, LOCATION_HAS | LOCATION_DAMAGED);
}

void
locations_note_read(Locations *locations, const VmqSegmentName *name, VmqSegmentResult result,
                    const char *why)
{
	bool is_bad = result == VMQ_SEGMENT_DAMAGED || result == VMQ_SEGMENT_MISSING;

	/* Other failures may pass, so such a copy counts until a node that stays can replace it. */
	for (guint i = 0; result != VMQ_SEGMENT_OK && i < locations->peers->len; i++) {
		const SegmentPeer *other = locations->peers->pdata[i];

		is_bad |= other != locations->self && !locations->self->is_stopping &&
		          segment_peer_is_up(other) && !other->is_stopping &&
		          segment_peer_has_copy(other, name);
	}
	if (is_bad && segment_peer_has_copy(locations->self, name)) {
		locations_change(locations, name, LOCATION_DAMAGED, 0);
		locations->ops->on_damaged(locations->data, why);
	} else if (result == VMQ_SEGMENT_OK &&
	           (names_get(&locations->self->names, name) & LOCATION_DAMAGED)) {
		locations_change(locations, name, 0, LOCATION_DAMAGED);
	}
}

static void
take_news(Locations *locations, SegmentPeer *from, const SegmentMessage *msg)
{
	from->taken_id = msg->id;
	for (size_t at = 0; at < msg->bytes.size; at += SEGMENT_NEWS_SIZE) {
		const VmqSegmentName *name = (const VmqSegmentName *) (msg->bytes.data + at);
		unsigned              bits = msg->bytes.data[at + sizeof(*name)];

		set_bits(locations, from, name, bits);
		if (bits & LOCATION_ENDED)
			locations_remove_copy(locations, name);
	}
	if (from->is_known || msg->bytes.size == SEGMENT_MAX_NAMES * SEGMENT_NEWS_SIZE)
		return;
	from->is_known = locations->has_all_changed = true;
	locations->awaited_until_ms = 0;
	locations->n_membership_changes++;
}

void
locations_take(Locations *locations, SegmentPeer *from, const SegmentMessage *msg)
{
	if (msg->kind == SEGMENT_NOTED && msg->id == from->news_id)
		g_clear_pointer(&from->news, g_byte_array_unref);
	if (msg->kind != SEGMENT_NEWS)
		return;
	if (msg->own_token > from->its_token)
		begin_anew(locations, from, msg->own_token);
	if (msg->own_token != from->its_token || msg->your_token != from->own_token)
		return;
	if (msg->id > from->taken_id)
		take_news(locations, from, msg);
	locations_send(locations, from->process, (SegmentMessage){SEGMENT_NOTED, msg->id});
}

/* The first news that are not full end the list of all names. */
static void
gather_news(Locations *locations, SegmentPeer *peer)
{
	unsigned n = 0;

	peer->news = g_byte_array_new();
	peer->news_id = ++locations->last_id;
	peer->repeat_ms = 0;
	for (NameEntry one = {0};
	     n < SEGMENT_MAX_NAMES && names_next(&peer->untold, NAMES_ANY, &one); n++) {
		g_byte_array_append(peer->news, one.name.bytes, sizeof(one.name));
		wire_put(peer->news,
		         names_get(&locations->self->names, &one.name) |
		                 (one.bits & LOCATION_ENDED),
		         1);
		names_put(&peer->untold, &one.name, 0);
	}
	peer->is_greeted |= n < SEGMENT_MAX_NAMES;
}

void
locations_run(Locations *locations)
{
	for (guint i = 0; i < locations->peers->len; i++) {
		SegmentPeer *peer = locations->peers->pdata[i];

		if (peer == locations->self || !peer->is_heard)
			continue;
		if (peer->news == NULL && (!peer->is_greeted || peer->untold.n > 0))
			gather_news(locations, peer);
		if (peer->news == NULL || locations->now_ms < peer->repeat_ms)
			continue;
		peer->repeat_ms = locations->now_ms + SEGMENT_REPEAT_MS;
		locations_send(locations, peer->process,
		               (SegmentMessage){SEGMENT_NEWS, peer->news_id,
		                                .own_token = peer->own_token,
		                                .your_token = peer->its_token,
		                                .bytes = wire_view_array(peer->news)});
	}
}

/* ---- life ---- */

void
locations_init(Locations *locations, uint64_t process, const ReplicatorOps *ops, void *data)
{
	*locations = (Locations){ops, data, .peers = g_ptr_array_new_with_free_func(free_peer),
	                         .by_disk = g_hash_table_new(g_int64_hash, g_int64_equal),
	                         .requests = g_hash_table_new(g_int64_hash, g_int64_equal)};
	locations->self = add_peer(locations, 0);
	locations->self->process = process;
	locations->self->is_heard = true;
}

void
locations_start(Locations *locations)
{
	locations->self->is_known = locations->has_all_changed = true;
	locations->n_membership_changes++;
	locations->ops->wake(locations->data);
}

void
locations_clear(Locations *locations)
{
	g_queue_clear_full(&locations->loopback, (GDestroyNotify) g_bytes_unref);
	g_hash_table_unref(locations->by_disk);
	g_hash_table_unref(locations->requests);
	names_clear(&locations->changed);
	g_ptr_array_unref(locations->peers);
	map_unref(locations->map);
	g_free(locations->awaited);
}
