/* SPDX-License-Identifier: Apache-2.0 */
/* similar.c - whether a topic would match a filter but for a typing mistake */
#include "control/clients/similar.h"

#include <vibemq/broker.h>

#include <limits.h>
#include <string.h>

/* Longer filters are not looked at for slips. */
#define MAX_SIMILAR 200

static bool
matches(const char *filter, const char *topic)
{
	return vmq_filter_matches(filter, vmq_bytes(topic));
}

/* Levels of a topic that are longer are not looked at for slips, which would take long. */
#define MAX_LEVEL 64

/* A slip may add, leave out or replace one character of three, and so many at most. */
#define MAX_SLIP 2

/* Returns the level at *at, and moves on to the next one; NULL: there is none. */
static VmqBytes
take_level(const char **at)
{
	const char *end = strchrnul(*at, '/');
	VmqBytes    level = {(const uint8_t *) *at, (size_t) (end - *at)};

	*at = *end == '/' ? end + 1 : NULL;
	return level;
}

/* How many characters must be added, removed or replaced until one level is the other. */
static unsigned
count_changes(VmqBytes one, VmqBytes other)
{
	unsigned row[MAX_LEVEL + 1];

	if (MAX(one.size, other.size) > MAX_LEVEL)
		return UINT_MAX;
	for (unsigned k = 0; k <= other.size; k++)
		row[k] = k;
	for (unsigned i = 1; i <= one.size; i++) {
		unsigned before = row[0];

		row[0] = i;
		for (unsigned k = 1; k <= other.size; k++) {
			unsigned replaced = before + (one.data[i - 1] != other.data[k - 1]);

			before = row[k];
			row[k] = MIN(replaced, MIN(before, row[k - 1]) + 1);
		}
	}
	return row[other.size];
}

static bool
is_slip(VmqBytes one, VmqBytes other)
{
	return count_changes(one, other) <= MIN(MAX_SLIP, MIN(one.size, other.size) / 3);
}

/* Whether they would match if one level were written in another way. */
static bool
is_misspelt(const char *filter, const char *topic)
{
	unsigned n_slips = 0;

	while (filter != NULL && topic != NULL) {
		VmqBytes wanted = take_level(&filter), level = take_level(&topic);

		if (wanted.size == 1 && *wanted.data == '#')
			return n_slips > 0;
		if (wanted.size == 1 && *wanted.data == '+')
			continue;
		if (wanted.size == level.size && memcmp(wanted.data, level.data, level.size) == 0)
			continue;
		if (n_slips++ > 0 || !is_slip(wanted, level))
			return false;
	}
	return filter == topic && n_slips > 0;
}

bool
similar_matches(const char *filter, const char *topic)
{
	if (strlen(filter) > MAX_SIMILAR || strlen(topic) > MAX_SIMILAR || *topic == '$')
		return false;

	g_autofree char *wanted = g_ascii_strdown(filter, -1);
	g_autofree char *small = g_ascii_strdown(topic, -1);
	g_autofree char *with_slash = g_strconcat("/", small, NULL);
	g_autofree char *before_slash = g_strconcat(small, "/", NULL);

	return matches(wanted, small) || matches(wanted, with_slash) ||
	       matches(wanted, before_slash) || (*small == '/' && matches(wanted, small + 1)) ||
	       is_misspelt(wanted, small);
}
