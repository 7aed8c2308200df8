/* SPDX-License-Identifier: Apache-2.0 */
/* map.c - the cluster map in memory */
#include "store/map.h"

#include "store/wire.h"

#define SUM_BYTES 4

GQuark
map_error_quark(void)
{
	return g_quark_from_static_string("vibemq-map-error");
}

static GBytes *
ref_bytes(GBytes *bytes)
{
	return bytes != NULL ? g_bytes_ref(bytes) : NULL;
}

static void
clear_member(MapMember *member)
{
	g_ref_string_release(member->name);
	g_ref_string_release(member->zone);
	g_bytes_unref(member->unknown);
}

static void
clear_journal(MapJournal *journal)
{
	g_ref_string_release(journal->origin);
	g_bytes_unref(journal->unknown);
}

static void
clear_map(void *data)
{
	Map *map = data;

	for (unsigned i = 0; i < map->n_members; i++)
		clear_member(&map->members[i]);
	for (unsigned i = 0; i < map->n_journals; i++)
		clear_journal(&map->journals[i]);
	g_free(map->members);
	g_free(map->journals);
	g_free(map->overruled);
	g_bytes_unref(map->ancestors);
	g_bytes_unref(map->unknown);
	g_bytes_unref(map->encoded);
}

Map *
map_new(uint64_t cluster, uint64_t founded_ms)
{
	Map *map = g_rc_box_new0(Map);

	map->cluster = cluster;
	map->version = 1;
	map->founded_ms = founded_ms;
	return map;
}

Map *
map_edit(const Map *map)
{
	Map *draft = g_rc_box_dup(sizeof(*map), (Map *) map);

	draft->version++;
	draft->encoded = NULL;
	draft->members = g_memdup2(map->members, map->n_members * sizeof(MapMember));
	draft->journals = g_memdup2(map->journals, map->n_journals * sizeof(MapJournal));
	draft->overruled = g_memdup2(map->overruled, map->n_overruled * sizeof(MapOverruled));
	ref_bytes(map->ancestors);
	ref_bytes(map->unknown);
	for (unsigned i = 0; i < map->n_members; i++) {
		g_ref_string_acquire(map->members[i].name);
		g_ref_string_acquire(map->members[i].zone);
		ref_bytes(map->members[i].unknown);
	}
	for (unsigned i = 0; i < map->n_journals; i++) {
		g_ref_string_acquire(map->journals[i].origin);
		ref_bytes(map->journals[i].unknown);
	}
	return draft;
}

Map *
map_ref(const Map *map)
{
	return map != NULL ? g_rc_box_acquire((Map *) map) : NULL;
}

void
map_unref(Map *map)
{
	if (map != NULL)
		g_rc_box_release_full(map, clear_map);
}

void
map_set(Map **place, const Map *map)
{
	Map *old = *place;

	*place = map_ref(map);
	map_unref(old);
}

MapMember *
map_find_disk(const Map *map, uint64_t disk)
{
	for (unsigned i = 0; i < map->n_members; i++)
		if (map->members[i].disk == disk)
			return &map->members[i];
	return NULL;
}

MapMember *
map_find_name(const Map *map, const char *name)
{
	for (unsigned i = 0; i < map->n_members; i++)
		if (strcmp(map->members[i].name, name) == 0)
			return &map->members[i];
	return NULL;
}

MapJournal *
map_find_journal(const Map *map, uint64_t id)
{
	for (unsigned i = 0; i < map->n_journals; i++)
		if (map->journals[i].id == id)
			return &map->journals[i];
	return NULL;
}

bool
map_is_overruled(const Map *map, uint64_t journal, uint64_t disk)
{
	for (unsigned i = 0; i < map->n_overruled; i++)
		if (map->overruled[i].journal == journal && map->overruled[i].disk == disk)
			return true;
	return false;
}

static uint64_t
get_sum(const Map *map)
{
	Reader in = {.rest = wire_view(map->encoded)};

	reader_take(&in, in.rest.size - WIRE_CHECKSUM_BYTES);
	return reader_take_le(&in, SUM_BYTES);
}

static uint64_t
find_ancestor(const Map *map, uint64_t version)
{
	Reader   in = {.rest = wire_view(map->ancestors)};
	uint64_t latest = wire_take(&in);

	if (version > latest || latest - version >= in.rest.size / SUM_BYTES)
		return 0;
	reader_take(&in, (size_t) (latest - version) * SUM_BYTES);
	return reader_take_le(&in, SUM_BYTES);
}

void
map_set_parent(Map *draft, const Map *parent)
{
	GByteArray *out = g_byte_array_new();

	g_assert(draft->encoded == NULL && draft->version == parent->version + 1);
	wire_put_numbers(out, &parent->version, 1);
	wire_put(out, get_sum(parent), SUM_BYTES);
	for (uint64_t back = 1; back < MIN(parent->version, MAP_MAX_ANCESTORS); back++)
		wire_put(out, find_ancestor(parent, parent->version - back), SUM_BYTES);
	g_bytes_unref(draft->ancestors);
	draft->ancestors = g_byte_array_free_to_bytes(out);
}

bool
map_is_of_other_history(const Map *later, const Map *earlier)
{
	uint64_t sum = find_ancestor(later, earlier->version);

	return sum != 0 && sum != get_sum(earlier);
}

bool
map_is_orphan(const Map *map, const MapJournal *journal)
{
	for (unsigned i = 0; i < journal->in_sync.n; i++)
		if (map_find_disk(map, journal->in_sync.disks[i]) != NULL)
			return false;
	return true;
}

MapMember *
map_add_member(Map *draft, const char *name, const char *zone)
{
	g_assert(draft->encoded == NULL);
	draft->members = g_renew(MapMember, draft->members, draft->n_members + 1);
	draft->members[draft->n_members] =
		(MapMember){.name = g_ref_string_new(name), .zone = g_ref_string_new(zone)};
	return &draft->members[draft->n_members++];
}

void
map_remove_member(Map *draft, MapMember *member)
{
	g_assert(draft->encoded == NULL);
	clear_member(member);
	draft->n_members--;
	memmove(member, member + 1,
	        (size_t) (draft->members + draft->n_members - member) * sizeof(*member));
}

MapJournal *
map_add_journal(Map *draft, uint64_t id, const char *origin)
{
	g_assert(draft->encoded == NULL);
	draft->journals = g_renew(MapJournal, draft->journals, draft->n_journals + 1);
	draft->journals[draft->n_journals] = (MapJournal){
		.id = id, .origin = g_ref_string_new(origin), .state = MAP_ACTIVE, .epoch = 1};
	return &draft->journals[draft->n_journals++];
}

void
map_remove_journal(Map *draft, MapJournal *journal)
{
	g_assert(draft->encoded == NULL);
	clear_journal(journal);
	draft->n_journals--;
	memmove(journal, journal + 1,
	        (size_t) (draft->journals + draft->n_journals - journal) * sizeof(*journal));
}

void
map_overrule(Map *draft, uint64_t journal, uint64_t disk)
{
	g_assert(draft->encoded == NULL);
	if (draft->n_overruled == MAP_MAX_OVERRULED)
		memmove(draft->overruled, draft->overruled + 1,
		        --draft->n_overruled * sizeof(MapOverruled));
	draft->overruled = g_renew(MapOverruled, draft->overruled, draft->n_overruled + 1);
	draft->overruled[draft->n_overruled++] = (MapOverruled){journal, disk};
}

bool
map_copies_has(const MapCopies *copies, uint64_t disk)
{
	for (unsigned i = 0; i < copies->n; i++)
		if (copies->disks[i] == disk)
			return true;
	return false;
}

bool
map_copies_add(MapCopies *copies, uint64_t disk)
{
	if (map_copies_has(copies, disk))
		return true;
	if (copies->n == MAP_MAX_COPIES)
		return false;
	copies->disks[copies->n++] = disk;
	return true;
}

bool
map_copies_equal(const MapCopies *a, const MapCopies *b)
{
	for (unsigned i = 0; i < a->n; i++)
		if (!map_copies_has(b, a->disks[i]))
			return false;
	return a->n == b->n;
}
