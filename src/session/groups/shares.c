/* SPDX-License-Identifier: Apache-2.0 */
/* shares.c - the sessions of a worker that are in shared groups, and how much each was sent */
#include "session/groups/shares.h"

#include "route/router.h"
#include "session/session_priv.h"

typedef struct {
	uint64_t       key;
	const Session *session;
	uint64_t       n_sent;
} Entry;

static _Thread_local GTree *entries; /* &Entry.key -> Entry; NULL: there is none */

static uint64_t
key_of(const Session *session, uint32_t group)
{
	return (uint64_t) group << 32 | session->addr.slot;
}

static gint
compare_keys(gconstpointer a, gconstpointer b, G_GNUC_UNUSED gpointer unused)
{
	const uint64_t *one = a, *other = b;

	return (*one > *other) - (*one < *other);
}

void
shares_add(const Session *session, const char *filter)
{
	uint64_t key = key_of(session, router_find_group(core.router, filter));

	if (entries == NULL)
		entries = g_tree_new_full(compare_keys, NULL, NULL, g_free);
	if (g_tree_lookup(entries, &key) != NULL)
		return;

	Entry *entry = g_memdup2(&(Entry){.key = key, .session = session}, sizeof(Entry));

	g_tree_insert(entries, &entry->key, entry);
}

void
shares_remove(const Session *session, const char *filter)
{
	uint64_t key = key_of(session, router_find_group(core.router, filter));

	if (entries != NULL && g_tree_remove(entries, &key) && g_tree_nnodes(entries) == 0)
		g_clear_pointer(&entries, g_tree_unref);
}

void
shares_count(const Session *session, uint32_t group)
{
	uint64_t key = key_of(session, group);
	Entry   *entry = entries != NULL ? g_tree_lookup(entries, &key) : NULL;

	if (entry != NULL) /* else the client has unsubscribed meanwhile */
		entry->n_sent++;
}

bool
shares_next(GroupMember *member)
{
	for (GTreeNode *node = entries != NULL ? g_tree_upper_bound(entries, &member->key) : NULL;
	     node != NULL; node = g_tree_node_next(node)) {
		const Entry *entry = g_tree_node_value(node);

		if (entry->session->left != NULL) /* its new node lists it */
			continue;
		*member = (GroupMember){.key = entry->key,
		                        .group = (uint32_t) (entry->key >> 32),
		                        .session = entry->session,
		                        .n_sent = entry->n_sent,
		                        .is_group_queue =
		                                entry->session->kind == SESSION_GROUP_QUEUE};
		if (entry->session->rare->scheduler != NULL)
			member->n_postponed =
				scheduler_count_postponed(entry->session->rare->scheduler);
		return true;
	}
	return false;
}
