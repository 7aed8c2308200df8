/* SPDX-License-Identifier: Apache-2.0 */
/*
 * tree.h - a tree of topics or filters, with one node for each level
 *
 * The router keeps topic filters in such a tree, the store of retained messages keeps topics. "+"
 * and "#" are levels like others here: the search in router.c gives them their meaning.
 *
 * Owner:   a router or a store of retained messages.
 * Threads: the owner provides locking.
 * Memory:  levels are copied into the nodes. tree_prune() frees nodes that have neither a value
 *          nor children.
 */
#pragma once

#include <vibemq/types.h>

typedef struct TreeNode TreeNode;

typedef struct {
	uint32_t  hash;
	TreeNode *node;
} TreeEdge;

struct TreeNode {
	void     *value; /* belongs to the owner of the tree; NULL: none */
	TreeNode *parent;
	TreeEdge *edges; /* `room` entries: few children are a list, many are a hash table */
	TreeNode *plus, *hash_sign; /* the children "+" and "#", which are not among the edges */
	uint32_t  n_edges, room;
	uint32_t  hash;
	uint16_t  level_size;
	char      level[];
};

typedef struct {
	VmqBytes text;
	uint32_t hash;
} TreeLevel;

/* A topic or filter, divided into its levels. */
typedef struct {
	unsigned  n;
	TreeLevel levels[];
} TreePath;

/* How to make a TreePath. In a function, TREE_PATH() below does this. */
unsigned tree_count_levels(VmqBytes topic);
size_t   tree_path_bytes(unsigned n_levels);
void     tree_path_cut(TreePath *path, VmqBytes topic); /* the path has room for all levels */

TreeNode *tree_new(void);
void      tree_free(TreeNode *root, GDestroyNotify free_value);

TreeNode *tree_find(TreeNode *root, const TreePath *path);   /* NULL: not there */
TreeNode *tree_insert(TreeNode *root, const TreePath *path); /* finds or adds the node */
void      tree_prune(TreeNode *node);                        /* then its parent, and so on */

TreeNode *tree_child(const TreeNode *node, const TreeLevel *level); /* not "+" or "#" */

/*
 * Iterates over all children, "+" and "#" included. `previous` is NULL at first; returns NULL at
 * the end. The tree must not change between two calls.
 */
TreeNode *tree_next_child(const TreeNode *node, const TreeNode *previous);

/*
 * Iterates over the children without "+" and "#", while the tree may change between two calls.
 * Returns the first child after `level` in an order that never changes; a child with this level
 * need not exist any more. `level` is NULL at first.
 */
TreeNode *tree_child_after(const TreeNode *node, const TreeLevel *level);

/*
 * Whether an iteration over a tree comes to topic `a` later than to `b`. Hashes decide that, so
 * each process has another order. `key` is the `hash_key` of the process that is meant.
 */
bool tree_is_later(const uint64_t key[2], const TreePath *a, const TreePath *b);

/* The level of a node. It points into the node. */
TreeLevel tree_level(const TreeNode *node);

/* The topic or filter of a node. The caller frees it. */
char *tree_text(const TreeNode *node);

/*
 * Declares the path of a topic, on the stack if it is short, else on the heap:
 *
 *     TREE_PATH(path, topic);
 */
#define TREE_PATH_STACK_LEVELS 32
#define TREE_PATH_STACK_BYTES  (sizeof(TreePath) + TREE_PATH_STACK_LEVELS * sizeof(TreeLevel))
#define TREE_PATH(path_, topic_)                                                                \
	unsigned              path_##_n = tree_count_levels(topic_);                            \
	_Alignas(TreePath) uint8_t path_##_stack[TREE_PATH_STACK_BYTES];                        \
	g_autofree TreePath  *path_##_heap = path_##_n > TREE_PATH_STACK_LEVELS                 \
	                                             ? g_malloc(tree_path_bytes(path_##_n))     \
	                                             : NULL;                                    \
	TreePath *path_ = path_##_heap != NULL ? path_##_heap : (TreePath *) path_##_stack;     \
	tree_path_cut(path_, topic_)
