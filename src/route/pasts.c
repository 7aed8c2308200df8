/* SPDX-License-Identifier: Apache-2.0 */
/* pasts.c - when shared groups existed that have ended */
#include "route/pasts.h"

#include <stdlib.h>

#include <vibemq/hash.h>

typedef struct {
	uint32_t begin, end;
} Span;

static GArray *
find(const Pasts *pasts, const char *group)
{
	return pasts->spans != NULL ? g_hash_table_lookup(pasts->spans, group) : NULL;
}

void
pasts_add(Pasts *pasts, const char *group, uint32_t begin, uint32_t end)
{
	GArray *spans = find(pasts, group);
	Span    span = {begin, end};

	if (pasts->spans == NULL)
		pasts->spans = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free,
		                                     (GDestroyNotify) g_array_unref);
	if (spans == NULL) {
		spans = g_array_new(FALSE, FALSE, sizeof(Span));
		g_hash_table_insert(pasts->spans, g_strdup(group), spans);
	}
	g_array_append_val(spans, span);
}

static int
compare(const void *key, const void *item)
{
	uint32_t    time = *(const uint32_t *) key;
	const Span *span = item;

	return ((int32_t) (time - span->end) >= 0) - ((int32_t) (time - span->begin) < 0);
}

bool
pasts_have(const Pasts *pasts, const char *group, uint32_t time)
{
	const GArray *spans = find(pasts, group);

	return spans != NULL &&
	       bsearch(&time, spans->data, spans->len, sizeof(Span), compare) != NULL;
}

void
pasts_clear(Pasts *pasts)
{
	g_clear_pointer(&pasts->spans, g_hash_table_unref);
}
