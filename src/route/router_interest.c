/* SPDX-License-Identifier: Apache-2.0 */
/* router_interest.c - which filters the clients of this node have subscribed to */
#include "route/router_priv.h"
#include "run/worker.h"

static Filter
read_filter(Router *router, const char *filter)
{
	unsigned worker = vmq_worker_here();
	Filter   copy = {0};

	TREE_PATH(path, vmq_bytes(filter));
	brlock_read(router->lock, worker);
	const TreeNode *node = tree_find(router->root, path);

	if (node != NULL && node->value != NULL)
		copy = *(const Filter *) node->value;
	brlock_read_done(router->lock, worker);
	return copy;
}

bool
router_has_local_interest(Router *router, const char *filter)
{
	return read_filter(router, filter).n_local > 0;
}

bool
router_has_plain_interest(Router *router, const char *filter)
{
	return read_filter(router, filter).n_plain > 0;
}

void
router_foreach_local_interest(Router *router, RouterFilterFunc func, void *data)
{
	g_autoptr(GPtrArray) filters = g_ptr_array_new_with_free_func(g_free);
	g_autoptr(GPtrArray) nodes = g_ptr_array_new();
	unsigned worker = vmq_worker_here();

	brlock_read(router->lock, worker);
	g_ptr_array_add(nodes, router->root);
	while (nodes->len > 0) {
		const TreeNode *node = g_ptr_array_steal_index(nodes, nodes->len - 1);
		const Filter   *filter = node->value;

		if (filter != NULL && filter->n_local > 0)
			g_ptr_array_add(filters, tree_text(node));
		for (TreeNode *child = NULL; (child = tree_next_child(node, child)) != NULL;)
			g_ptr_array_add(nodes, child);
	}
	brlock_read_done(router->lock, worker);

	for (guint i = 0; i < filters->len; i++)
		func(filters->pdata[i], data);
}
