/* SPDX-License-Identifier: Apache-2.0 */
/* hashed.c - a set of plain filters, of which only hashes are kept */
#include "route/hashed.h"

#include "base/hash.h"

/* A shape has a bit for each level that is "+", above them the number of levels, and this flag. */
#define SHAPE_IS_OPEN (UINT32_C(1) << 31) /* "#" follows the levels */

/* A tag has the index of the filter's shape, and this flag. */
#define TAG_MARK 0x80

#define MIN_ROOM 16

/* A table with linear probing, at most three quarters full. */
struct Hashed {
	uint64_t *hashes; /* 0: the place is free */
	uint8_t  *tags;
	size_t    room, n, n_marked;
	unsigned  n_shapes; /* no later one has filters */
	struct {
		uint32_t shape;
		size_t   n;
	} shapes[HASHED_MAX_SHAPES];
};

/* ---- hashes ---- */

static unsigned
count_levels(uint32_t shape)
{
	return (shape & ~SHAPE_IS_OPEN) >> HASHED_MAX_LEVELS;
}

static uint64_t
hash_levels(uint32_t shape, const uint64_t *levels)
{
	uint64_t hash = hash_fold(hash_key[0] ^ shape, hash_key[1]);

	for (unsigned i = 0; i < count_levels(shape); i++)
		if (!(shape >> i & 1))
			hash = hash_fold(hash ^ levels[i], hash_key[1]);
	return hash != 0 ? hash : 1;
}

bool
hashed_read_filter(const char *text, HashedFilter *filter)
{
	uint64_t levels[HASHED_MAX_LEVELS];
	uint32_t shape = 0, n = 0;

	for (const char *at = text; at != NULL;) {
		size_t size = strcspn(at, "/");

		if (*at == '#') {
			shape |= SHAPE_IS_OPEN;
			break;
		}
		if (n == HASHED_MAX_LEVELS)
			return false;
		shape |= (uint32_t) (*at == '+') << n;
		levels[n++] = hash_bytes((VmqBytes){(const uint8_t *) at, size});
		at = at[size] == '/' ? at + size + 1 : NULL;
	}
	shape |= n << HASHED_MAX_LEVELS;
	*filter = (HashedFilter){hash_levels(shape, levels), shape};
	return true;
}

void
hashed_read_topic(VmqBytes text, HashedTopic *topic)
{
	const uint8_t *at = text.data, *end = text.data + text.size;

	topic->is_special = text.size > 0 && text.data[0] == '$';
	for (topic->n = 1; topic->n <= HASHED_MAX_LEVELS; topic->n++) {
		const uint8_t *slash = at < end ? memchr(at, '/', (size_t) (end - at)) : NULL;

		topic->levels[topic->n - 1] =
			hash_bytes((VmqBytes){at, (size_t) ((slash != NULL ? slash : end) - at)});
		if (slash == NULL)
			return;
		at = slash + 1;
	}
}

/* ---- the table ---- */

/* The place of the hash, or the free one that it would get. */
static size_t
find(const Hashed *set, uint64_t hash)
{
	size_t mask = set->room - 1, i = (size_t) (hash >> 32) & mask;

	while (set->hashes[i] != 0 && set->hashes[i] != hash)
		i = (i + 1) & mask;
	return i;
}

/* Makes a new table for `n` filters, and moves those there whose tags have all bits of `wanted`. */
static void
rebuild(Hashed *set, size_t n, uint8_t wanted)
{
	g_autofree uint64_t *hashes = set->hashes;
	g_autofree uint8_t  *tags = set->tags;
	size_t               old_room = set->room;

	for (set->room = MIN_ROOM; set->room < 2 * n; set->room *= 2)
		continue;
	set->hashes = g_new0(uint64_t, set->room);
	set->tags = g_new0(uint8_t, set->room);
	for (size_t i = 0; i < old_room; i++) {
		if (hashes[i] == 0)
			continue;
		if ((tags[i] & wanted) != wanted) {
			set->shapes[tags[i] & ~TAG_MARK].n--;
			set->n--;
			continue;
		}

		size_t place = find(set, hashes[i]);

		set->hashes[place] = hashes[i];
		set->tags[place] = tags[i];
	}
}

Hashed *
hashed_new(void)
{
	Hashed *set = g_new0(Hashed, 1);

	rebuild(set, 0, 0);
	return set;
}

void
hashed_free(Hashed *set)
{
	if (set == NULL)
		return;
	g_free(set->hashes);
	g_free(set->tags);
	g_free(set);
}

size_t
hashed_count(const Hashed *set)
{
	return set->n;
}

bool
hashed_has(const Hashed *set, HashedFilter filter)
{
	return set->hashes[find(set, filter.hash)] != 0;
}

static bool
fits(uint32_t shape, const HashedTopic *topic)
{
	unsigned n = count_levels(shape);

	if (topic->is_special && (n == 0 || shape & 1)) /* [MQTT-4.7.2-1] */
		return false;
	return shape & SHAPE_IS_OPEN ? topic->n >= n : topic->n == n;
}

bool
hashed_matches(const Hashed *set, const HashedTopic *topic)
{
	for (unsigned i = 0; i < set->n_shapes; i++) {
		uint32_t shape = set->shapes[i].shape;

		if (set->shapes[i].n > 0 && fits(shape, topic) &&
		    set->hashes[find(set, hash_levels(shape, topic->levels))] != 0)
			return true;
	}
	return false;
}

/* ---- changes ---- */

/* The index of the shape, or else one that is not in use, or else HASHED_MAX_SHAPES. */
static unsigned
find_shape(const Hashed *set, uint32_t shape)
{
	unsigned unused = set->n_shapes;

	for (unsigned i = 0; i < set->n_shapes; i++) {
		if (set->shapes[i].shape == shape)
			return i;
		if (set->shapes[i].n == 0)
			unused = i;
	}
	return unused;
}

bool
hashed_has_room(const Hashed *set, HashedFilter filter)
{
	return find_shape(set, filter.shape) < HASHED_MAX_SHAPES;
}

void
hashed_add(Hashed *set, HashedFilter filter)
{
	unsigned index = find_shape(set, filter.shape);

	if (set->n >= set->room / 4 * 3)
		rebuild(set, set->n, 0);

	size_t place = find(set, filter.hash);

	g_assert(index < HASHED_MAX_SHAPES && set->hashes[place] == 0);
	set->hashes[place] = filter.hash;
	set->tags[place] = (uint8_t) (index | TAG_MARK);
	set->shapes[index].shape = filter.shape;
	set->shapes[index].n++;
	set->n_shapes = MAX(set->n_shapes, index + 1);
	set->n++;
	set->n_marked++;
}

void
hashed_remove(Hashed *set, HashedFilter filter)
{
	size_t mask = set->room - 1, hole = find(set, filter.hash);

	g_assert(set->hashes[hole] != 0);
	set->shapes[set->tags[hole] & ~TAG_MARK].n--;
	set->n_marked -= (set->tags[hole] & TAG_MARK) != 0;
	set->n--;
	for (size_t i = (hole + 1) & mask; set->hashes[i] != 0; i = (i + 1) & mask) {
		/* An entry must not move to a place before the one that its hash gives it. */
		if (((i - (size_t) (set->hashes[i] >> 32)) & mask) >= ((i - hole) & mask)) {
			set->hashes[hole] = set->hashes[i];
			set->tags[hole] = set->tags[i];
			hole = i;
		}
	}
	set->hashes[hole] = 0;
	if (set->room > MIN_ROOM && set->n < set->room / 8)
		rebuild(set, set->n, 0);
}

/* ---- marks ---- */

void
hashed_clear_marks(Hashed *set)
{
	for (size_t i = 0; i < set->room; i++)
		set->tags[i] &= (uint8_t) ~TAG_MARK;
	set->n_marked = 0;
}

bool
hashed_mark(Hashed *set, HashedFilter filter)
{
	size_t place = find(set, filter.hash);

	if (set->hashes[place] == 0)
		return false;
	set->n_marked += !(set->tags[place] & TAG_MARK);
	set->tags[place] |= TAG_MARK;
	return true;
}

bool
hashed_is_all_marked(const Hashed *set)
{
	return set->n_marked == set->n;
}

void
hashed_sweep(Hashed *set)
{
	rebuild(set, set->n_marked, TAG_MARK);
}
