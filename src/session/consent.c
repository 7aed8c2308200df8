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
	return consent != NULL &&
	       (consent->has_left ||
	        (consent->withdrawn != NULL && g_hash_table_size(consent->withdrawn) > 0));
}

static bool
matches(const char *filter, VmqBytes topic)
{
	size_t group_size;

	worker_take_steps(worker_here(), 1);
	return vmq_filter_matches(vmq_filter_strip_share(filter, &group_size), topic);
}

static gboolean
is_match(gpointer filter, G_GNUC_UNUSED gpointer value, gpointer topic)
{
	return matches(filter, *(const VmqBytes *) topic);
}

bool
consent_covers(const Consent *consent, GTree *filters, VmqBytes topic)
{
	if (!consent_is_narrow(consent) ||
	    (!consent->has_left && g_hash_table_find(consent->withdrawn, is_match, &topic) == NULL))
		return true;
	for (GTreeNode *node = filters != NULL ? g_tree_node_first(filters) : NULL; node != NULL;
	     node = g_tree_node_next(node))
		if (matches(g_tree_node_key(node), topic) &&
		    !consent_is_withdrawn(consent, g_tree_node_key(node)))
			return true;
	return false;
}
