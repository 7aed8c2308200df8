/* SPDX-License-Identifier: Apache-2.0 */
/* walk.c - finds the filters of a tree that match a topic */
#include "route/walk.h"

#define BATCH 16

/*
 * The stack is sorted by depth, and a batch is taken from its deep end. So all steps of one depth come
 * from one batch, and each step of that leads to two at most: "+", and the level of the topic.
 */
#define STEPS_OF_LEVEL (2 * BATCH)

/* A node that the first `depth` levels of the topic match. */
typedef struct {
	const TreeNode *node;
	unsigned        depth;
} Step;

static void
take(const TreeNode *node, WalkFunc func, void *data)
{
	if (node != NULL && node->value != NULL)
		func(data, node->value);
}

static Step *
push(Step *top, const TreeNode *node, unsigned depth)
{
	if (node == NULL)
		return top;
	__builtin_prefetch(node);
	__builtin_prefetch(&node->level_size);
	*top = (Step){node, depth};
	return top + 1;
}

static bool
is_system_topic(const TreePath *topic)
{
	return topic->levels[0].text.size > 0 && topic->levels[0].text.data[0] == '$';
}

uint64_t
walk_matching(const TreeNode *root, const TreePath *topic, WalkFunc func, void *data)
{
	Step             small[TREE_PATH_STACK_LEVELS * STEPS_OF_LEVEL], batch[BATCH];
	g_autofree Step *large = topic->n > TREE_PATH_STACK_LEVELS
	                                 ? g_new(Step, (size_t) topic->n * STEPS_OF_LEVEL)
	                                 : NULL;
	Step            *stack = large != NULL ? large : small;
	uint64_t         n_visited = 0;

	/* Wildcards at the first level do not match "$…" [MQTT-4.7.2-1]. */
	Step *top = is_system_topic(topic) ? push(stack, tree_child(root, &topic->levels[0]), 1)
	                                   : push(stack, root, 0);

	while (top > stack) {
		size_t n = MIN((size_t) (top - stack), BATCH);

		top -= n;
		for (size_t i = 0; i < n; i++) {
			batch[i] = top[i];
			__builtin_prefetch(batch[i].node->edges);
			__builtin_prefetch(batch[i].node->value);
		}
		for (const Step *step = batch; step < batch + n; step++) {
			const TreeNode *node = step->node;

			take(node->hash_sign, func, data);
			if (step->depth == topic->n) {
				take(node, func, data);
				continue;
			}
			top = push(top, node->plus, step->depth + 1);
			if (node->n_edges > 0)
				top = push(top, tree_child(node, &topic->levels[step->depth]),
				           step->depth + 1);
		}
		n_visited += n;
	}
	return n_visited;
}
