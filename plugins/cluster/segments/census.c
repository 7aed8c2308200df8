/* SPDX-License-Identifier: Apache-2.0 */
/* census.c - which member has, and which uses, each segment */
#include "segments/census.h"

/* A node that has stopped is expected back for so long, unless another process joins before. */
#define RESTART_MS 60000

#define UNTOLD 1 /* keeps a name in Fellow.untold */

/* ---- names ---- */

/* They are random, and no client chooses them. */
guint
census_hash_name(gconstpointer name)
{
	Reader in = {.rest = {name, sizeof(VmqSegmentName)}};

	return (guint) wire_take(&in);
}

gboolean
census_are_names_equal(gconstpointer a, gconstpointer b)
{
	return memcmp(a, b, sizeof(VmqSegmentName)) == 0;
}

/* ---- fellows ---- */

bool
fellow_is_up(const Fellow *fellow)
{
	return fellow->is_heard && fellow->is_known;
}

bool
fellow_has_disk(const Fellow *fellow)
{
	return fellow->member != NULL && fellow->member->has_disk;
}

bool
fellow_has_copy(const Fellow *fellow, const VmqSegmentName *name)
{
	return (names_get(&fellow->names, name) & (CENSUS_HAS | CENSUS_DAMAGED)) == CENSUS_HAS;
}

uint32_t
fellow_rank(const Fellow *fellow, const VmqSegmentName *name)
{
	return (uint32_t) ((fellow->disk ^ census_hash_name(name)) * UINT64_C(0x9e3779b97f4a7c15) >>
	                   32);
}

static Fellow *
add_fellow(Census *census, uint64_t disk)
{
	Fellow *fellow = g_new(Fellow, 1);

	*fellow = (Fellow){.disk = disk};
	g_ptr_array_add(census->fellows, fellow);
	if (disk != 0)
		g_hash_table_insert(census->by_disk, &fellow->disk, fellow);
	return fellow;
}

static void
free_fellow(void *data)
{
	Fellow *fellow = data;

	names_clear(&fellow->names);
	names_clear(&fellow->untold);
	g_clear_pointer(&fellow->news, g_byte_array_unref);
	g_free(fellow);
}

/* Both tell each other everything again. */
static void
begin_anew(Census *census, Fellow *fellow, uint64_t its_token)
{
	census->has_all_changed |= fellow_is_up(fellow);
	fellow->its_token = its_token;
	fellow->taken_id = 0;
	fellow->is_known = fellow->is_greeted = false;
	g_clear_pointer(&fellow->news, g_byte_array_unref);
	names_clear(&fellow->names);
	for (NameEntry own = {0}; names_next(&census->self->names, NAMES_ANY, &own);)
		names_put(&fellow->untold, &own.name, UNTOLD);
	census->n_upheavals++;
}

static void
follow_map(Census *census, const Map *map)
{
	for (unsigned i = 0; i < map->n_members; i++) {
		const MapMember *member = &map->members[i];

		if (member->disk != census->self->disk && map_knows_segments(member) &&
		    !g_hash_table_contains(census->by_disk, &member->disk))
			add_fellow(census, member->disk);
	}
	for (guint i = census->fellows->len; i-- > 0;) {
		Fellow *fellow = census->fellows->pdata[i];
		bool    had_disk = fellow_has_disk(fellow);

		fellow->member = map_find_disk(map, fellow->disk);
		census->has_all_changed |=
			fellow_is_up(fellow) && had_disk != fellow_has_disk(fellow);
		if (fellow == census->self ||
		    (fellow->member != NULL && map_knows_segments(fellow->member)))
			continue;
		census->has_all_changed |= fellow_is_up(fellow);
		g_hash_table_remove(census->by_disk, &fellow->disk);
		g_ptr_array_remove_index_fast(census->fellows, i);
	}
	map_set(&census->map, map);
	census->n_upheavals++;
}

static void
look_at(Census *census, Fellow *fellow)
{
	bool     is_stopping = false;
	uint64_t process = census->ops->find(census->data, fellow->member, &is_stopping);

	if (process != 0 && process != fellow->process) {
		g_assert(fellow != census->self);
		fellow->process = process;
		fellow->own_token = ++census->last_id;
		begin_anew(census, fellow, 0);
	}
	if (fellow->is_heard != (process != 0) || fellow->is_stopping != is_stopping) {
		census->n_upheavals++;
		census->has_all_changed |= fellow->is_known;
	}
	fellow->is_heard = process != 0;
	fellow->is_stopping = is_stopping;
	fellow->is_slow = census->ops->is_disk_slow(census->data, fellow->member);
	if (is_stopping && fellow != census->self && fellow->names.n > 0) {
		g_free(census->awaited);
		census->awaited = g_strdup(fellow->member->name);
		census->awaited_until_ms = census->now_ms + RESTART_MS;
	}
}

void
census_look(Census *census, const Map *map, uint64_t own_disk)
{
	census->self->disk = own_disk;
	if (map != census->map)
		follow_map(census, map);
	for (guint i = 0; i < census->fellows->len; i++)
		if (((const Fellow *) census->fellows->pdata[i])->member != NULL)
			look_at(census, census->fellows->pdata[i]);
	if (census->awaited != NULL && census->now_ms >= census->awaited_until_ms) {
		g_clear_pointer(&census->awaited, g_free);
		census->n_upheavals++;
	}
}

Fellow *
census_find(const Census *census, uint64_t process)
{
	for (guint i = 0; i < census->fellows->len; i++)
		if (((const Fellow *) census->fellows->pdata[i])->process == process)
			return census->fellows->pdata[i];
	return NULL;
}

const char *
census_find_absent(const Census *census, const VmqSegmentName *name)
{
	const char *absent = census->map->n_lost > 0 ? census->map->lost[0].name : census->awaited;

	for (guint i = 0; i < census->fellows->len; i++) {
		const Fellow *fellow = census->fellows->pdata[i];

		if (fellow_is_up(fellow) || !fellow_has_disk(fellow))
			continue;
		absent = fellow->member->name;
		if (name != NULL && fellow_has_copy(fellow, name))
			break;
	}
	return absent;
}

bool
census_has_newcomer(const Census *census)
{
	for (guint i = 0; i < census->fellows->len; i++) {
		const Fellow *fellow = census->fellows->pdata[i];

		if (fellow->is_heard && !fellow->is_known && !fellow->is_stopping &&
		    fellow_has_disk(fellow))
			return true;
	}
	return false;
}

/* ---- news ---- */

void
census_send(Census *census, uint64_t process, Memo memo)
{
	memo.version = census->map->version;

	g_autoptr(GBytes) message = memo_pack(&memo);

	if (process != census->self->process) {
		census->ops->send(census->data, process, wire_view(message));
		return;
	}
	g_queue_push_tail(&census->loopback, g_steal_pointer(&message));
	census->ops->wake(census->data);
}

static void
set_bits(Census *census, Fellow *fellow, const VmqSegmentName *name, unsigned bits)
{
	names_put(&fellow->names, name, bits & (CENSUS_ENDED - 1));
	if (fellow_is_up(fellow))
		names_put(&census->changed, name, NAMES_ANY);
}

void
census_change(Census *census, const VmqSegmentName *name, unsigned set, unsigned clear)
{
	set_bits(census, census->self, name,
	         (names_get(&census->self->names, name) & ~clear) | set);
	for (guint i = 0; i < census->fellows->len; i++) {
		Fellow *fellow = census->fellows->pdata[i];

		if (fellow == census->self || fellow->process == 0)
			continue;
		names_put(&fellow->untold, name,
		          names_get(&fellow->untold, name) | UNTOLD | (set & CENSUS_ENDED));

		/* The changes for a node that stays away must not pile up. */
		if (!fellow->is_heard &&
		    fellow->untold.n > census->self->names.n + MEMO_MAX_NAMES) {
			names_clear(&fellow->untold);
			fellow->process = 0;
		}
	}
	census->ops->wake(census->data);
}

void
census_remove_copy(Census *census, const VmqSegmentName *name)
{
	if (!(names_get(&census->self->names, name) & CENSUS_HAS))
		return;
	census->ops->remove(census->data, name);
	census_change(census, name, 0, CENSUS_HAS | CENSUS_DAMAGED);
}

void
census_note_read(Census *census, const VmqSegmentName *name, VmqSegmentResult result,
                 const char *why)
{
	bool is_bad = result == VMQ_SEGMENT_DAMAGED || result == VMQ_SEGMENT_MISSING;

	/* Other failures may pass, so such a copy counts until a node that stays can replace it. */
	for (guint i = 0; result != VMQ_SEGMENT_OK && i < census->fellows->len; i++) {
		const Fellow *other = census->fellows->pdata[i];

		is_bad |= other != census->self && !census->self->is_stopping &&
		          fellow_is_up(other) && !other->is_stopping &&
		          fellow_has_copy(other, name);
	}
	if (is_bad && fellow_has_copy(census->self, name)) {
		census_change(census, name, CENSUS_DAMAGED, 0);
		census->ops->on_damaged(census->data, why);
	} else if (result == VMQ_SEGMENT_OK &&
	           (names_get(&census->self->names, name) & CENSUS_DAMAGED)) {
		census_change(census, name, 0, CENSUS_DAMAGED);
	}
}

static void
take_news(Census *census, Fellow *from, const Memo *memo)
{
	from->taken_id = memo->id;
	for (size_t at = 0; at < memo->bytes.size; at += MEMO_NEWS_SIZE) {
		const VmqSegmentName *name = (const VmqSegmentName *) (memo->bytes.data + at);
		unsigned              bits = memo->bytes.data[at + sizeof(*name)];

		set_bits(census, from, name, bits);
		if (bits & CENSUS_ENDED)
			census_remove_copy(census, name);
	}
	if (from->is_known || memo->bytes.size == MEMO_MAX_NAMES * MEMO_NEWS_SIZE)
		return;
	from->is_known = census->has_all_changed = true;
	census->awaited_until_ms = 0;
	census->n_upheavals++;
}

void
census_take(Census *census, Fellow *from, const Memo *memo)
{
	if (memo->kind == MEMO_NOTED && memo->id == from->news_id)
		g_clear_pointer(&from->news, g_byte_array_unref);
	if (memo->kind != MEMO_NEWS)
		return;
	if (memo->own_token > from->its_token)
		begin_anew(census, from, memo->own_token);
	if (memo->own_token != from->its_token || memo->your_token != from->own_token)
		return;
	if (memo->id > from->taken_id)
		take_news(census, from, memo);
	census_send(census, from->process, (Memo){MEMO_NOTED, memo->id});
}

/* The first news that are not full end the list of all names. */
static void
gather_news(Census *census, Fellow *fellow)
{
	unsigned n = 0;

	fellow->news = g_byte_array_new();
	fellow->news_id = ++census->last_id;
	fellow->repeat_ms = 0;
	for (NameEntry one = {0};
	     n < MEMO_MAX_NAMES && names_next(&fellow->untold, NAMES_ANY, &one); n++) {
		g_byte_array_append(fellow->news, one.name.bytes, sizeof(one.name));
		wire_put(fellow->news,
		         names_get(&census->self->names, &one.name) | (one.bits & CENSUS_ENDED), 1);
		names_put(&fellow->untold, &one.name, 0);
	}
	fellow->is_greeted |= n < MEMO_MAX_NAMES;
}

void
census_run(Census *census)
{
	for (guint i = 0; i < census->fellows->len; i++) {
		Fellow *fellow = census->fellows->pdata[i];

		if (fellow == census->self || !fellow->is_heard)
			continue;
		if (fellow->news == NULL && (!fellow->is_greeted || fellow->untold.n > 0))
			gather_news(census, fellow);
		if (fellow->news == NULL || census->now_ms < fellow->repeat_ms)
			continue;
		fellow->repeat_ms = census->now_ms + MEMO_REPEAT_MS;
		census_send(census, fellow->process,
		            (Memo){MEMO_NEWS, fellow->news_id, .own_token = fellow->own_token,
		                   .your_token = fellow->its_token,
		                   .bytes = wire_view_array(fellow->news)});
	}
}

/* ---- life ---- */

void
census_init(Census *census, uint64_t process, const DepotOps *ops, void *data)
{
	*census = (Census){ops, data, .fellows = g_ptr_array_new_with_free_func(free_fellow),
	                   .by_disk = g_hash_table_new(g_int64_hash, g_int64_equal),
	                   .requests = g_hash_table_new(g_int64_hash, g_int64_equal)};
	census->self = add_fellow(census, 0);
	census->self->process = process;
	census->self->is_heard = true;
}

void
census_start(Census *census)
{
	census->self->is_known = census->has_all_changed = true;
	census->n_upheavals++;
	census->ops->wake(census->data);
}

void
census_clear(Census *census)
{
	g_queue_clear_full(&census->loopback, (GDestroyNotify) g_bytes_unref);
	g_hash_table_unref(census->by_disk);
	g_hash_table_unref(census->requests);
	names_clear(&census->changed);
	g_ptr_array_unref(census->fellows);
	map_unref(census->map);
	g_free(census->awaited);
}
