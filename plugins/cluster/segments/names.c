/* SPDX-License-Identifier: Apache-2.0 */
/* names.c - a sorted table from names of segments to eight bits */
#include "segments/names.h"

/* Returns the bits of the name, and sets `at` to the place that it has or would get. */
static unsigned
search(const GArray *bucket, const void *name, guint *at)
{
	*at = 0;
	for (guint end = bucket != NULL ? bucket->len : 0; *at < end;) {
		guint            middle = (*at + end) / 2;
		const NameEntry *entry = &g_array_index(bucket, NameEntry, middle);
		int              order = entry->name.bytes[1] - ((const uint8_t *) name)[1];

		if (order == 0)
			order = memcmp(&entry->name, name, sizeof(entry->name));
		if (order == 0) {
			*at = middle;
			return entry->bits;
		}
		if (order < 0)
			*at = middle + 1;
		else
			end = middle;
	}
	return 0;
}

unsigned
names_get(const Names *names, const void *name)
{
	guint at;

	return search(names->buckets[*(const uint8_t *) name], name, &at);
}

void
names_put(Names *names, const void *name, unsigned bits)
{
	NameEntry entry = {*(const VmqSegmentName *) name, (uint8_t) bits};
	GArray  **bucket = &names->buckets[entry.name.bytes[0]];
	guint     at;
	unsigned  old = search(*bucket, name, &at);

	if (bits == old)
		return;
	names->n = names->n + (old == 0) - (bits == 0);
	for (unsigned i = 0; i < G_N_ELEMENTS(names->n_with_bit); i++)
		names->n_with_bit[i] += (bits >> i & 1) - (old >> i & 1);
	if (*bucket == NULL)
		*bucket = g_array_new(false, false, sizeof(entry));
	if (old == 0)
		g_array_insert_val(*bucket, at, entry);
	else if (bits != 0)
		g_array_index(*bucket, NameEntry, at) = entry;
	else if (g_array_remove_index(*bucket, at)->len == 0)
		g_clear_pointer(bucket, g_array_unref);
}

unsigned
names_count(const Names *names, unsigned bit)
{
	return names->n_with_bit[__builtin_ctz(bit)];
}

bool
names_next(const Names *names, unsigned mask, NameEntry *cursor)
{
	unsigned i = cursor->bits != 0 ? cursor->name.bytes[0] : 0;
	guint    at = 0;

	if (cursor->bits != 0 && search(names->buckets[i], &cursor->name, &at) != 0)
		at++;
	for (; names->n > 0 && i < G_N_ELEMENTS(names->buckets); i++, at = 0) {
		for (; names->buckets[i] != NULL && at < names->buckets[i]->len; at++) {
			*cursor = g_array_index(names->buckets[i], NameEntry, at);
			if (cursor->bits & mask)
				return true;
		}
	}
	cursor->bits = 0;
	return false;
}

void
names_add_bucket(Names *set, const Names *from, unsigned bucket, unsigned mask)
{
	const GArray *entries = from->buckets[bucket];

	for (guint i = 0; entries != NULL && i < entries->len; i++)
		if (g_array_index(entries, NameEntry, i).bits & mask)
			names_put(set, &g_array_index(entries, NameEntry, i).name, NAMES_ANY);
}

void
names_clear(Names *names)
{
	if (names->n == 0)
		return;
	for (unsigned i = 0; i < G_N_ELEMENTS(names->buckets); i++)
		g_clear_pointer(&names->buckets[i], g_array_unref);
	*names = (Names){0};
}
