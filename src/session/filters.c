/* SPDX-License-Identifier: Apache-2.0 */
/* filters.c - reads the table of a session's subscriptions */
#include "mqtt/topic.h"
#include "session/inspect.h"
#include "session/session_priv.h"

/*
 * The options of a subscription in the 32 bits that a pointer has everywhere: two flags, the QoS,
 * and the Subscription Identifier with its 28 bits.
 */
#define OPTION_FLAGS (VMQ_GRANT_NO_LOCAL | VMQ_GRANT_RETAIN_AS_PUBLISHED)

gpointer
session_pack_options(const SubscribeRequest *request)
{
	return GUINT_TO_POINTER(request->id << 4 | (uint32_t) request->qos << 2 |
	                        (request->flags & OPTION_FLAGS));
}

SubscribeRequest
session_read_filter(GTreeNode *entry)
{
	uint32_t packed = GPOINTER_TO_UINT(g_tree_node_value(entry));

	return (SubscribeRequest){.filter = g_tree_node_key(entry),
	                          .flags = packed & OPTION_FLAGS,
	                          .qos = packed >> 2 & 3,
	                          .id = packed >> 4};
}

uint32_t
session_count_filters(const Session *session)
{
	return session->filters != NULL ? (uint32_t) g_tree_nnodes(session->filters) : 0;
}

bool
session_next_filter(const Session *session, const char *after, SubscribeRequest *subscription)
{
	GTreeNode *node;

	if (session->filters == NULL)
		return false;
	node = after != NULL ? g_tree_upper_bound(session->filters, after)
	                     : g_tree_node_first(session->filters);
	if (node != NULL)
		*subscription = session_read_filter(node);
	return node != NULL;
}

bool
session_has_no_local_match(const Session *session, VmqBytes topic)
{
	if (session->n_no_local == 0)
		return false;
	for (GTreeNode *node = g_tree_node_first(session->filters); node != NULL;
	     node = g_tree_node_next(node)) {
		SubscribeRequest request = session_read_filter(node);

		if (request.flags & VMQ_GRANT_NO_LOCAL &&
		    mqtt_filter_matches(vmq_bytes(request.filter), topic))
			return true;
	}
	return false;
}
