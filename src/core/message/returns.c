/* SPDX-License-Identifier: Apache-2.0 */
/* returns.c - how often a job of a shared group has come back from members */
#include "core/message/returns.h"

#include "run/lock.h"

typedef struct {
	uintptr_t msg;
	uint32_t  group;
	Returns   returns;
} Entry;

static Lock   lock = LOCK_INIT;
static GTree *entries; /* each is its own key */

static gint
compare(gconstpointer a, gconstpointer b, G_GNUC_UNUSED gpointer unused)
{
	const Entry *one = a, *other = b;

	if (one->msg != other->msg)
		return one->msg < other->msg ? -1 : 1;
	return (one->group > other->group) - (one->group < other->group);
}

Returns
returns_get(const VmqMsg *msg, uint32_t group)
{
	if (!(msg->marks & MSG_RETURNED))
		return (Returns){0};
	lock_take(&lock);
	const Entry *entry = g_tree_lookup(entries, &(Entry){(uintptr_t) msg, .group = group});
	Returns      returns = entry != NULL ? entry->returns : (Returns){0};

	lock_release(&lock);
	return returns;
}

static void
forget(const VmqMsg *msg)
{
	Entry first = {.msg = (uintptr_t) msg};

	lock_take(&lock);
	for (GTreeNode *node; (node = g_tree_lower_bound(entries, &first)) != NULL &&
	                      ((const Entry *) g_tree_node_key(node))->msg == first.msg;)
		g_tree_remove(entries, g_tree_node_key(node));
	lock_release(&lock);
}

void
returns_set(VmqMsg *msg, uint32_t group, Returns returns)
{
	Entry *entry = g_memdup2(&(Entry){(uintptr_t) msg, group, returns}, sizeof(Entry));

	lock_take(&lock);
	if (entries == NULL)
		entries = g_tree_new_full(compare, NULL, g_free, NULL);
	g_tree_replace(entries, entry, entry);
	lock_release(&lock);
	msg_set_returned(msg, forget);
}
