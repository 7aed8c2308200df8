/* SPDX-License-Identifier: Apache-2.0 */
/* consent.c - what the rights service has said about the subscriptions that a session had already */
#include "session/consent.h"

#include "run/worker.h"

#include <vibemq/broker.h>
#include <vibemq/hash.h>

#include <string.h>

void
consent_free(Consent *consent)
{
	if (consent == NULL)
		return;
	g_clear_pointer(&consent->withdrawn, g_hash_table_unref);
	g_free(consent->reached);
	g_free(consent);
}

void
consent_begin_round(Consent *consent)
{
	consent->is_in_round = true;
	g_clear_pointer(&consent->reached, g_free);
}

bool
consent_set_withdrawn(Consent *consent, const char *filter, bool is_withdrawn)
{
	if (is_withdrawn == consent_is_withdrawn(consent, filter))
		return false;
	if (consent->withdrawn == NULL)
		consent->withdrawn = g_hash_table_new_full(vmq_str_hash, g_str_equal, g_free, NULL);
	return is_withdrawn ? g_hash_table_add(consent->withdrawn, g_strdup(filter))
	                    : g_hash_table_remove(consent->withdrawn, filter);
}

bool
consent_is_doubted(const Consent *consent, const char *filter)
{
	return consent != NULL && consent->is_in_round && g_strcmp0(filter, consent->reached) > 0;
}

bool
consent_is_withdrawn(const Consent *consent, const char *filter)
{
	return consent != NULL && consent->withdrawn != NULL &&
	       g_hash_table_contains(consent->withdrawn, filter);
}

bool
consent_is_narrow(const Consent *consent)
{
	return consent != NULL && consent->withdrawn != NULL &&
	       g_hash_table_size(consent->withdrawn) > 0;
}

typedef struct {
	GTree      *filters;
	VmqBytes    topic;
	ConsentFunc is_granted;
	void       *data;
} Search;

/* Returns `node` if its filter has this prefix. */
static GTreeNode *
if_begins(GTreeNode *node, const char *prefix)
{
	return node != NULL && g_str_has_prefix(g_tree_node_key(node), prefix) ? node : NULL;
}

static bool
grants(const Search *search, const char *filter)
{
	size_t group_size;

	return g_tree_lookup_node(search->filters, filter) != NULL &&
	       vmq_filter_matches(vmq_filter_strip_share(filter, &group_size), search->topic) &&
	       search->is_granted(search->data, filter);
}

/* Among the filters that begin with `start`, which matches the levels of the topic before `rest`. NULL: all. */
static bool
search_below(const Search *search, GString *start, const char *rest)
{
	size_t at = start->len, size = rest != NULL ? strcspn(rest, "/") : 0;

	if (if_begins(g_tree_lower_bound(search->filters, start->str), start->str) == NULL)
		return false;
	if (grants(search, g_string_append_c(start, '#')->str))
		return true;
	for (unsigned i = 0; rest != NULL && i < 2; i++) {
		const char *next = rest[size] != '\0' ? rest + size + 1 : NULL;

		g_string_truncate(start, at);
		g_string_append_len(start, i == 0 ? rest : "+", i == 0 ? (gssize) size : 1);
		if ((next == NULL && grants(search, start->str)) ||
		    search_below(search, g_string_append_c(start, '/'), next))
			return true;
	}
	return false;
}

bool
consent_covers(GTree *filters, VmqBytes topic, ConsentFunc is_granted, void *data)
{
	const Search     search = {filters, topic, is_granted, data};
	g_autofree char *name = g_strndup((const char *) topic.data, topic.size);
	g_autoptr(GString) start = g_string_new(NULL);

	if (filters == NULL || search_below(&search, start, name))
		return filters != NULL;
	for (GTreeNode *node = g_tree_lower_bound(filters, "$share/");
	     if_begins(node, "$share/") != NULL; node = g_tree_node_next(node)) {
		worker_take_steps(worker_here(), 1);
		if (grants(&search, g_tree_node_key(node)))
			return true;
	}
	return false;
}
