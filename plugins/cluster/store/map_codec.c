/* SPDX-License-Identifier: Apache-2.0 */
/* map_codec.c - the cluster map as bytes */
#include "store/map_codec.h"

#include "store/wire.h"

#define MAGIC          "VMQM"
#define MAGIC_BYTES    4
#define FORMAT         1
#define FIRST_OPTIONAL 128
#define HEAD_BYTES     3 /* of a field */

enum {
	TOP_CLUSTER = 1,
	TOP_VERSION,
	TOP_FOUNDED,
	TOP_SHARED,
	TOP_MEMBER,
	TOP_JOURNAL,
	TOP_OVERRULED,
	TOP_ANCESTORS = FIRST_OPTIONAL + 1,
	TOP_LOST, /* a disk of eight bytes, and a name */
	TOP_FULL_SIZE,
	TOP_CALL = 140,
	TOP_ANSWERER,
	TOP_TIEBREAKER = 143,
	TOP_SKIPPED, /* the four numbers of a MapSkipped, of eight bytes each */
};

enum {
	MEMBER_NAME = 1,
	MEMBER_ZONE,
	MEMBER_DISK,
	MEMBER_PROCESS,
	MEMBER_HAS_DISK,
	MEMBER_VOTES,
	MEMBER_LEAVING,
	MEMBER_HAS_SEGMENTS,
	N_MEMBER_TAGS, /* Never use 142: stored maps have it, with another meaning. */
};

enum {
	JOURNAL_ID = 1,
	JOURNAL_ORIGIN,
	JOURNAL_STATE,
	JOURNAL_EPOCH,
	JOURNAL_WRITER,
	JOURNAL_WRITER_DISK,
	JOURNAL_IN_SYNC, /* eight bytes for each disk */
	N_JOURNAL_TAGS
};

/* Reasons for refusals that are no damage. They are told from the others by their address. */
static const char is_later[] = "later", is_large[] = "large";

static bool
report(const char *why, GError **error)
{
	if (why == is_later)
		g_set_error_literal(error, MAP_ERROR, MAP_ERROR_LATER_VERSION,
		                    "the cluster map was written by a later version of vibemq: "
		                    "upgrade this node");
	else if (why == is_large)
		g_set_error(error, MAP_ERROR, MAP_ERROR_TOO_LARGE,
		            "the cluster map is too large (the limits are %d bytes, %d members, %d "
		            "journals and %d copies of each): remove nodes that are gone for good",
		            MAP_MAX_BYTES, MAP_MAX_MEMBERS, MAP_MAX_JOURNALS, MAP_MAX_COPIES);
	else if (why != NULL)
		g_set_error(error, MAP_ERROR, MAP_ERROR_DAMAGED,
		            "the cluster map is damaged (%s): make sure that nothing but vibemq "
		            "writes where it is kept, and put the latest map back "
		            "(in etcd or Kubernetes with `vibemqctl cluster restore`)",
		            why);
	return why == NULL;
}

/* ---- what is true of every map ---- */

static bool
is_name(const char *name)
{
	return wire_is_name(vmq_bytes(name), MAP_MAX_NAME);
}

static const char *
check_journal(const Map *map, const MapJournal *journal)
{
	MapCopies different = {0};

	if (journal->id == 0 || journal->writer == 0 || !is_name(journal->origin))
		return "a journal lacks its identity, its writer or its origin";
	if (map_find_journal(map, journal->id) != journal)
		return "a journal is listed twice";
	if (journal->epoch == 0 || journal->epoch > UINT32_MAX)
		return "an epoch is out of range";
	for (unsigned i = 0; i < journal->in_sync.n; i++)
		map_copies_add(&different, journal->in_sync.disks[i]);
	if (different.n != journal->in_sync.n || map_copies_has(&different, 0))
		return "a copy is listed twice, or has no identity";
	if (!map_copies_has(&different, journal->writer_disk))
		return "the copy of a writer is not in sync";
	return NULL;
}

static const char *
check(const Map *map)
{
	const char *why = NULL;

	if (map->n_members > MAP_MAX_MEMBERS || map->n_journals > MAP_MAX_JOURNALS)
		return is_large;
	if (map->cluster == 0 || map->version == 0 || map->version > INT64_MAX)
		return "it lacks its identity or its version";
	for (unsigned i = 0; i < map->n_members; i++) {
		const MapMember *member = &map->members[i];

		if (!is_name(member->name) || !is_name(member->zone))
			return "a name or a zone is empty, too long, or not UTF-8";
		if (member->disk == 0 || member->process == 0)
			return "a member lacks its identity";
		if (map_find_name(map, member->name) != member ||
		    map_find_disk(map, member->disk) != member)
			return "a member is listed twice";
	}
	for (unsigned i = 0; i < map->n_journals && why == NULL; i++)
		why = check_journal(map, &map->journals[i]);
	return why;
}

/* ---- writing ---- */

typedef struct {
	GByteArray *bytes;
	bool        is_too_long; /* a field */
} Out;

static size_t
begin_field(Out *out, unsigned tag)
{
	wire_put(out->bytes, tag, HEAD_BYTES);
	return out->bytes->len;
}

static void
end_field(Out *out, size_t begin)
{
	size_t size = out->bytes->len - begin;

	out->is_too_long = out->is_too_long || size > UINT16_MAX;
	out->bytes->data[begin - 2] = (uint8_t) size;
	out->bytes->data[begin - 1] = (uint8_t) (size >> 8);
}

static void
put_raw(Out *out, VmqBytes bytes)
{
	if (bytes.size > 0)
		g_byte_array_append(out->bytes, bytes.data, (unsigned) bytes.size);
}

static void
put_number(Out *out, unsigned tag, uint64_t number)
{
	size_t size = 0;

	for (uint64_t rest = number; rest != 0; rest >>= 8)
		size++;
	if (size == 0)
		return;
	wire_put(out->bytes, tag | size << 8, HEAD_BYTES);
	wire_put(out->bytes, number, size);
}

static void
put_numbers(Out *out, unsigned tag, const uint64_t *numbers, size_t n)
{
	size_t begin = begin_field(out, tag);

	wire_put_numbers(out->bytes, numbers, n);
	end_field(out, begin);
}

static void
put_name(Out *out, unsigned tag, const char *name)
{
	size_t begin = begin_field(out, tag);

	put_raw(out, vmq_bytes(name));
	end_field(out, begin);
}

static void
put_member(Out *out, const MapMember *member)
{
	size_t begin = begin_field(out, TOP_MEMBER);

	put_name(out, MEMBER_NAME, member->name);
	put_name(out, MEMBER_ZONE, member->zone);
	put_number(out, MEMBER_DISK, member->disk);
	put_number(out, MEMBER_PROCESS, member->process);
	put_number(out, MEMBER_HAS_DISK, member->has_disk);
	put_number(out, MEMBER_VOTES, member->votes);
	put_number(out, MEMBER_LEAVING, member->is_leaving);
	put_number(out, MEMBER_HAS_SEGMENTS, member->has_segments);
	put_raw(out, wire_view(member->unknown));
	end_field(out, begin);
}

static void
put_journal(Out *out, const MapJournal *journal)
{
	size_t begin = begin_field(out, TOP_JOURNAL);

	put_number(out, JOURNAL_ID, journal->id);
	put_name(out, JOURNAL_ORIGIN, journal->origin);
	put_number(out, JOURNAL_STATE, journal->state);
	put_number(out, JOURNAL_EPOCH, journal->epoch);
	put_number(out, JOURNAL_WRITER, journal->writer);
	put_number(out, JOURNAL_WRITER_DISK, journal->writer_disk);
	put_numbers(out, JOURNAL_IN_SYNC, journal->in_sync.disks, journal->in_sync.n);
	put_raw(out, wire_view(journal->unknown));
	end_field(out, begin);
}

static void
put_lost(Out *out, const MapLost *lost)
{
	size_t begin = begin_field(out, TOP_LOST);

	wire_put_numbers(out->bytes, &lost->disk, 1);
	put_raw(out, vmq_bytes(lost->name));
	end_field(out, begin);
}

static void
put_skipped(Out *out, const MapSkipped *skipped)
{
	uint64_t numbers[] = {skipped->journal, skipped->disk, skipped->round, skipped->n_units};

	put_numbers(out, TOP_SKIPPED, numbers, G_N_ELEMENTS(numbers));
}

bool
map_seal(Map *draft, GError **error)
{
	g_assert(draft->encoded == NULL);
	map_reindex(draft);
	if (!report(check(draft), error))
		return false;

	Out out = {.bytes = g_byte_array_sized_new(1024)};

	put_raw(&out, vmq_bytes(MAGIC));
	wire_put(out.bytes, FORMAT, 1);
	put_number(&out, TOP_CLUSTER, draft->cluster);
	put_number(&out, TOP_VERSION, draft->version);
	put_number(&out, TOP_FOUNDED, draft->founded_ms);
	put_number(&out, TOP_SHARED, draft->was_shared);
	put_number(&out, TOP_CALL, draft->call);
	put_number(&out, TOP_ANSWERER, draft->answerer);
	put_number(&out, TOP_TIEBREAKER, draft->tiebreaker);
	for (unsigned i = 0; i < draft->n_members; i++)
		put_member(&out, &draft->members[i]);
	for (unsigned i = 0; i < draft->n_journals; i++)
		put_journal(&out, &draft->journals[i]);
	for (unsigned i = 0; i < draft->n_overruled; i++)
		put_numbers(&out, TOP_OVERRULED,
		            (uint64_t[]){draft->overruled[i].journal, draft->overruled[i].disk}, 2);
	if (draft->ancestors != NULL) {
		size_t begin = begin_field(&out, TOP_ANCESTORS);

		put_raw(&out, wire_view(draft->ancestors));
		end_field(&out, begin);
	}
	for (unsigned i = 0; i < draft->n_lost; i++)
		put_lost(&out, &draft->lost[i]);
	put_number(&out, TOP_FULL_SIZE, draft->full_size);
	for (unsigned i = 0; i < draft->n_skipped; i++)
		put_skipped(&out, &draft->skipped[i]);
	put_raw(&out, wire_view(draft->unknown));
	wire_put_checksum(out.bytes);
	if (out.is_too_long || out.bytes->len > MAP_MAX_BYTES) {
		g_byte_array_unref(out.bytes);
		return report(is_large, error);
	}
	draft->encoded = g_byte_array_free_to_bytes(out.bytes);
	return true;
}

/* ---- reading ---- */

static bool
is_top_option(unsigned tag)
{
	return (tag >= TOP_ANCESTORS && tag <= TOP_FULL_SIZE) || tag == TOP_CALL ||
	       tag == TOP_ANSWERER || tag == TOP_TIEBREAKER || tag == TOP_SKIPPED;
}

/* The next field with a known tag; false at the end. Others go to `unknown`. */
static bool
next_field(Reader *in, unsigned n_tags, bool is_top, unsigned *tag, VmqBytes *value,
           GByteArray **unknown)
{
	while (in->rest.size > 0) {
		const uint8_t *begin = in->rest.data;

		*tag = (unsigned) reader_take_le(in, 1);
		*value = reader_take(in, reader_take_le(in, 2));
		if (in->why != NULL)
			break;
		if (*tag > 0 && (*tag < n_tags || (is_top && is_top_option(*tag))))
			return true;
		if (*tag < FIRST_OPTIONAL) {
			reader_refuse(in, is_later);
			break;
		}
		if (*unknown == NULL)
			*unknown = g_byte_array_new();
		g_byte_array_append(*unknown, begin, (unsigned) (HEAD_BYTES + value->size));
	}
	return false;
}

/* The fields of a member or a journal, by their tags. Returns the others, or NULL. */
static GBytes *
take_fields(Reader *outer, VmqBytes record, VmqBytes *values, unsigned n_tags)
{
	Reader      in = {.rest = record};
	GByteArray *unknown = NULL;
	VmqBytes    value;

	for (unsigned tag; next_field(&in, n_tags, false, &tag, &value, &unknown);) {
		if (values[tag].data != NULL)
			reader_refuse(&in, "a field occurs twice");
		values[tag] = value;
	}
	if (in.why != NULL)
		reader_refuse(outer, in.why);
	return unknown != NULL ? g_byte_array_free_to_bytes(unknown) : NULL;
}

static uint64_t
to_number(Reader *in, VmqBytes value)
{
	if (value.size <= 8)
		return reader_take_le(&(Reader){.rest = value}, value.size);
	reader_refuse(in, "a number is too long");
	return 0;
}

/* Empty if it is no name, which check() refuses. */
static const char *
to_name(VmqBytes value, char name[MAP_MAX_NAME + 1])
{
	if (value.data == NULL || !wire_is_name(value, MAP_MAX_NAME))
		return "";
	memcpy(name, value.data, value.size);
	name[value.size] = '\0';
	return name;
}

static void
take_member(Reader *in, VmqBytes record, Map *map)
{
	VmqBytes   values[N_MEMBER_TAGS] = {{0}};
	GBytes    *unknown = take_fields(in, record, values, N_MEMBER_TAGS);
	char       name[MAP_MAX_NAME + 1], zone[MAP_MAX_NAME + 1];
	MapMember *member = map_add_member(map, to_name(values[MEMBER_NAME], name),
	                                   to_name(values[MEMBER_ZONE], zone));

	member->unknown = unknown;
	member->disk = to_number(in, values[MEMBER_DISK]);
	member->process = to_number(in, values[MEMBER_PROCESS]);
	member->has_disk = to_number(in, values[MEMBER_HAS_DISK]) != 0;
	member->votes = to_number(in, values[MEMBER_VOTES]) != 0;
	member->is_leaving = to_number(in, values[MEMBER_LEAVING]) != 0;
	member->has_segments = to_number(in, values[MEMBER_HAS_SEGMENTS]) != 0;
	if (map->n_members > MAP_MAX_MEMBERS)
		reader_refuse(in, is_large);
}

static void
take_journal(Reader *in, VmqBytes record, Map *map)
{
	VmqBytes    values[N_JOURNAL_TAGS] = {{0}};
	GBytes     *unknown = take_fields(in, record, values, N_JOURNAL_TAGS);
	char        origin[MAP_MAX_NAME + 1];
	MapJournal *journal = map_add_journal(map, to_number(in, values[JOURNAL_ID]),
	                                      to_name(values[JOURNAL_ORIGIN], origin));
	uint64_t    state = to_number(in, values[JOURNAL_STATE]);
	Reader      disks = {.rest = values[JOURNAL_IN_SYNC]};

	journal->unknown = unknown;
	journal->state = state == MAP_ACTIVE ? MAP_ACTIVE : MAP_DRAINING;
	journal->epoch = to_number(in, values[JOURNAL_EPOCH]);
	journal->writer = to_number(in, values[JOURNAL_WRITER]);
	journal->writer_disk = to_number(in, values[JOURNAL_WRITER_DISK]);
	while (disks.rest.size > 0 && journal->in_sync.n < MAP_MAX_COPIES)
		journal->in_sync.disks[journal->in_sync.n++] = wire_take(&disks);
	if (state == 0 || disks.why != NULL)
		reader_refuse(in, "a journal lacks its state, or a part of a copy");
	if (state > MAP_DRAINING)
		reader_refuse(in, is_later);
	if (disks.rest.size > 0 || map->n_journals > MAP_MAX_JOURNALS)
		reader_refuse(in, is_large);
}

static void
take_overruled(Reader *in, VmqBytes value, Map *map)
{
	Reader   pair = {.rest = value};
	uint64_t journal = wire_take(&pair);

	map_overrule(map, journal, wire_take(&pair));
	if (pair.why != NULL || pair.rest.size > 0)
		reader_refuse(in, "an overruled copy has the wrong size");
}

static void
take_skipped(Reader *in, VmqBytes value, Map *map)
{
	Reader     numbers = {.rest = value};
	MapSkipped skipped;

	skipped.journal = wire_take(&numbers);
	skipped.disk = wire_take(&numbers);
	skipped.round = wire_take(&numbers);
	skipped.n_units = wire_take(&numbers);
	map_add_skipped(map, skipped);
	if (numbers.why != NULL || numbers.rest.size > 0)
		reader_refuse(in, "a skipped copy has the wrong size");
}

static void
take_lost(Reader *in, VmqBytes value, Map *map)
{
	Reader   lost = {.rest = value};
	uint64_t disk = wire_take(&lost);
	char     name[MAP_MAX_NAME + 1];

	if (lost.why != NULL || disk == 0 || *to_name(lost.rest, name) == '\0')
		reader_refuse(in, "a lost node lacks its identity or its name");
	else if (map->n_lost == MAP_MAX_MEMBERS)
		reader_refuse(in, is_large);
	else
		map_add_lost(map, name, disk);
}

static const char *
take_map(VmqBytes bytes, Map *map)
{
	GByteArray *unknown = NULL;
	VmqBytes    value;

	if (bytes.size > MAP_MAX_BYTES)
		return is_large;
	if (bytes.size < MAGIC_BYTES || memcmp(bytes.data, MAGIC, MAGIC_BYTES) != 0)
		return "it does not begin with " MAGIC;
	if (!wire_take_checksum(&bytes))
		return "its checksum is wrong";

	Reader in = {.rest = bytes};

	reader_take(&in, MAGIC_BYTES);
	if (reader_take_le(&in, 1) != FORMAT)
		reader_refuse(&in, is_later);
	for (unsigned tag; next_field(&in, TOP_OVERRULED + 1, true, &tag, &value, &unknown);) {
		if (tag == TOP_CLUSTER)
			map->cluster = to_number(&in, value);
		else if (tag == TOP_VERSION)
			map->version = to_number(&in, value);
		else if (tag == TOP_FOUNDED)
			map->founded_ms = to_number(&in, value);
		else if (tag == TOP_SHARED)
			map->was_shared = to_number(&in, value) != 0;
		else if (tag == TOP_CALL)
			map->call = to_number(&in, value);
		else if (tag == TOP_ANSWERER)
			map->answerer = to_number(&in, value);
		else if (tag == TOP_TIEBREAKER)
			map->tiebreaker = to_number(&in, value);
		else if (tag == TOP_MEMBER)
			take_member(&in, value, map);
		else if (tag == TOP_JOURNAL)
			take_journal(&in, value, map);
		else if (tag == TOP_OVERRULED)
			take_overruled(&in, value, map);
		else if (tag == TOP_SKIPPED)
			take_skipped(&in, value, map);
		else if (tag == TOP_LOST)
			take_lost(&in, value, map);
		else if (tag == TOP_FULL_SIZE)
			map->full_size = (unsigned) MIN(to_number(&in, value), MAP_MAX_MEMBERS);
		else if (map->ancestors == NULL)
			map->ancestors = g_bytes_new(value.data, value.size);
	}
	map->unknown = unknown != NULL ? g_byte_array_free_to_bytes(unknown) : NULL;
	return in.why != NULL ? in.why : check(map);
}

Map *
map_decode(VmqBytes bytes, GError **error)
{
	g_autoptr(Map) map = map_new(0, 0);

	map->version = 0;
	if (!report(take_map(bytes, map), error))
		return NULL;
	map->encoded = g_bytes_new(bytes.data, bytes.size);
	return g_steal_pointer(&map);
}
