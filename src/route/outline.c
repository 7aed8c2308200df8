/* SPDX-License-Identifier: Apache-2.0 */
/* outline.c - a few plain filters that match every topic which very many others match */
#include "route/outline.h"

#include "mqtt/topic.h"

#include <string.h>

static bool
contains(const char *outer, const char *inner)
{
	return mqtt_filter_contains(vmq_bytes(outer), vmq_bytes(inner));
}

/*
 * The narrowest filter with the same levels that contains both; NULL if there is none. *n_opened
 * counts the levels in which they differ.
 */
static char *
merge(const char *old, const char *added, unsigned *n_opened)
{
	g_autoptr(GString) merged = g_string_new(NULL);

	for (*n_opened = 0;; old++, added++) {
		size_t old_size = strcspn(old, "/"), size = strcspn(added, "/");

		if (old_size == size && memcmp(old, added, size) == 0) {
			g_string_append_len(merged, old, (gssize) size);
		} else if (*old == '#' || *added == '#' ||
		           (merged->len == 0 && (*old == '$' || *added == '$'))) {
			return NULL;
		} else {
			g_string_append_c(merged, '+');
			++*n_opened;
		}
		old += old_size;
		added += size;
		if (*old != *added)
			return NULL;
		if (*old == '\0')
			return g_string_free(g_steal_pointer(&merged), FALSE);
		g_string_append_c(merged, '/');
	}
}

static unsigned
count_contained(const Outline *outline, const char *filter)
{
	unsigned n = 0;

	for (unsigned i = 0; i < outline->n; i++)
		n += contains(filter, outline->filters[i]);
	return n;
}

/* Of the merges that open the fewest levels, the one that replaces the most filters; or NULL. */
static char *
find_best_merge(const Outline *outline, const char *filter)
{
	char    *best = NULL;
	unsigned least_opened = UINT_MAX, most_replaced = 0;

	for (unsigned i = 0; i < outline->n; i++) {
		unsigned         n_opened;
		g_autofree char *merged = merge(outline->filters[i], filter, &n_opened);

		if (merged == NULL || n_opened > least_opened)
			continue;

		unsigned n_replaced = count_contained(outline, merged);

		if (n_opened == least_opened && n_replaced <= most_replaced)
			continue;
		least_opened = n_opened;
		most_replaced = n_replaced;
		g_free(best);
		best = g_steal_pointer(&merged);
	}
	return best;
}

OutlineChange
outline_add(Outline *outline, const char *filter)
{
	unsigned n = 0;

	if (strlen(filter) > OUTLINE_MAX_FILTER)
		return OUTLINE_REFUSED;
	for (unsigned i = 0; i < outline->n; i++)
		if (contains(outline->filters[i], filter))
			return OUTLINE_SAME;

	char *wide = outline->n >= OUTLINE_EXACT ? find_best_merge(outline, filter) : NULL;

	if (wide == NULL && outline->n == OUTLINE_MAX)
		return OUTLINE_REFUSED;
	if (wide == NULL)
		wide = g_strdup(filter);
	for (unsigned i = 0; i < outline->n; i++)
		if (contains(wide, outline->filters[i]))
			g_free(outline->filters[i]);
		else
			outline->filters[n++] = outline->filters[i];
	g_assert(n < OUTLINE_MAX);
	outline->filters[n] = wide;
	outline->n = n + 1;
	return OUTLINE_WIDENED;
}

void
outline_clear(Outline *outline)
{
	while (outline->n > 0)
		g_free(outline->filters[--outline->n]);
}
