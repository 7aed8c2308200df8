/* SPDX-License-Identifier: Apache-2.0 */
/* rejoin.c - lets a message stream outlast the restarts of other nodes */
#include "control/common/rejoin.h"

#include <vibemq/loop.h>

/* How often a stream asks the nodes that have joined, or whose answer has ended. */
#define REJOIN_MS 1000

struct RejoinNode {
	enum { NODE_ENDED, NODE_JOINS, NODE_ANSWERS } state;
};

struct Rejoin {
	const OtherNodes *others;
	char             *request;
	unsigned          flags;
	RejoinFunc        ask_node;
	void             *data;
	GHashTable       *nodes; /* name -> RejoinNode */
	VmqTimer         *timer;
	bool              is_running; /* The stream has begun, so nodes that are asked join it. */
};

static void
on_name(const char *name, void *data)
{
	const Rejoin     *rejoin = data;
	const RejoinNode *node = g_hash_table_lookup(rejoin->nodes, name);

	if (node == NULL || node->state == NODE_ENDED)
		rejoin->ask_node(rejoin->data, name, vmq_bytes(rejoin->request), rejoin->flags);
}

static void
on_timer(void *data)
{
	Rejoin *rejoin = data;

	rejoin->is_running = true;
	if (rejoin->others->ops != NULL)
		rejoin->others->ops->names(rejoin->others->state, on_name, rejoin);
	vmq_timer_set(rejoin->timer, REJOIN_MS);
}

Rejoin *
rejoin_new(const OtherNodes *others, VmqBytes request, unsigned flags, RejoinFunc ask_node,
           void *data)
{
	Rejoin *rejoin = g_new(Rejoin, 1);

	*rejoin = (Rejoin){
		.others = others,
		.request = g_strndup((const char *) request.data, request.size),
		.flags = flags,
		.ask_node = ask_node,
		.data = data,
		.nodes = g_hash_table_new_full(g_str_hash, g_str_equal, g_free, g_free),
		.timer = vmq_timer_new(on_timer, rejoin),
	};
	vmq_timer_set(rejoin->timer, REJOIN_MS);
	return rejoin;
}

void
rejoin_free(Rejoin *rejoin)
{
	if (rejoin == NULL)
		return;
	vmq_timer_free(rejoin->timer);
	g_hash_table_unref(rejoin->nodes);
	g_free(rejoin->request);
	g_free(rejoin);
}

RejoinNode *
rejoin_note_asked(Rejoin *rejoin, const char *name)
{
	if (rejoin == NULL)
		return NULL;

	RejoinNode *node = g_hash_table_lookup(rejoin->nodes, name);

	if (node == NULL) {
		node = g_new(RejoinNode, 1);
		g_hash_table_insert(rejoin->nodes, g_strdup(name), node);
	}
	node->state = rejoin->is_running ? NODE_JOINS : NODE_ANSWERS;
	return node;
}

VmqBytes
rejoin_take(RejoinNode *node, VmqBytes lines, bool is_last)
{
	if (node == NULL)
		return lines;
	if (node->state == NODE_JOINS && is_last)
		lines = (VmqBytes){0};
	node->state = is_last ? NODE_ENDED : NODE_ANSWERS;
	return lines;
}
