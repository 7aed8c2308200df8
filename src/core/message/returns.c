/* SPDX-License-Identifier: Apache-2.0 */
/* returns.c - how often a job of a shared group has come back from members */
#include "core/message/returns.h"

#include "run/lock.h"

#include <vibemq/broker.h>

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

/* ---- counting returns ---- */

/* With more filters, every return counts. */
#define MOST_WATCHED 16

static _Atomic uint64_t n_counted;

static _Thread_local struct {
	GPtrArray *filters; /* NULL: none */
	bool       has_ignored;
} watch;

static bool
is_watched(const VmqMsg *msg)
{
	for (guint i = 0; watch.filters != NULL && i < watch.filters->len; i++)
		if (i == MOST_WATCHED ||
		    vmq_filter_matches(watch.filters->pdata[i], msg_topic(msg)))
			return true;
	return false;
}

bool
returns_may_be_wanted(const VmqMsg *msg)
{
	return watch.filters == NULL || is_watched(msg);
}

void
returns_count(const VmqMsg *msg)
{
	if (is_watched(msg))
		n_counted++;
	else
		watch.has_ignored = true;
}

void
returns_watch(const char *filter)
{
	if (watch.filters == NULL)
		watch.filters = g_ptr_array_new_with_free_func(g_free);
	if (watch.filters->len > MOST_WATCHED ||
	    g_ptr_array_find_with_equal_func(watch.filters, filter, g_str_equal, NULL))
		return;
	g_ptr_array_add(watch.filters, g_strdup(filter));
	n_counted += watch.has_ignored;
	watch.has_ignored = false;
}

void
returns_unwatch_all(void)
{
	g_clear_pointer(&watch.filters, g_ptr_array_unref);
}

uint64_t
returns_get_count(void)
{
	return n_counted;
}
